//! Floating-point numbers as Java prints them.

use ottla_java::number::{double, float};

#[test]
fn numbers_equal_javas() {
    let cases = [
        (0.0, "0.0"),
        (-0.0, "-0.0"),
        (1.0, "1.0"),
        (-2.5, "-2.5"),
        (0.001, "0.001"),
        (0.0009, "9.0E-4"),
        (9_999_999.0, "9999999.0"),
        (10_485_760.0, "1.048576E7"),
        (1e7, "1.0E7"),
        (1e10, "1.0E10"),
        (1e-5, "1.0E-5"),
        (100.0, "100.0"),
        (0.002, "0.002"),
        (1e23, "1.0E23"),
        (2e23, "2.0E23"),
        (5e-324, "4.9E-324"),
        (f64::MIN_POSITIVE, "2.2250738585072014E-308"),
        (f64::MAX, "1.7976931348623157E308"),
        (f64::INFINITY, "Infinity"),
        (f64::NEG_INFINITY, "-Infinity"),
        (f64::NAN, "NaN"),
    ];
    for (number, text) in cases {
        assert_eq!(double(number), text);
    }
}

#[test]
fn numbers_of_32_bits_equal_javas() {
    for (number, text) in [
        (1e-45, "1.4E-45"),
        (0.1, "0.1"),
        (1e10, "1.0E10"),
        (f32::MAX, "3.4028235E38"),
        (403.203_13, "403.20312"),
    ] {
        assert_eq!(float(number), text);
    }
}
