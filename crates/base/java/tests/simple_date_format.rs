//! `SimpleDateFormat`: the results are those of Java's class. The tests of `connect-core` compare many more.

use ottla_java::SimpleDateFormat;

/// 1 September 2026.
const NOW: i64 = 1_788_220_800_000;

#[test]
fn times_are_written() {
    for (pattern, time, expected) in [
        ("yyyy-MM-dd HH:mm:ss.SSS", 1_580_465_130_123, "2020-01-31 10:05:30.123"),
        ("yyyy-MM-dd", -12_219_292_800_000, "1582-10-15"),
        ("yyyy-MM-dd", -12_219_292_800_001, "1582-10-04"),
        ("EEE, d MMM yy h:mm a z", -1, "Wed, 31 Dec 69 11:59 PM UTC"),
        ("YYYY-'W'ww", 1_609_459_199_999, "2021-W01"),
        ("'it''s' SSSSSS [X]", 5, "it's 000005 [Z]"),
    ] {
        assert_eq!(SimpleDateFormat::new(pattern).unwrap().format(time), expected, "{pattern}");
    }
}

#[test]
fn times_are_read_leniently() {
    for (pattern, text, expected) in [
        ("yyyy-MM-dd", "2020-01-31T10:05", Some(1_580_428_800_000)),
        ("yyyy-MM-dd", "2020-13-45", Some(1_613_260_800_000)),
        ("yyyy-MM-dd", "1500-03-01", Some(-14_825_808_000_000)),
        ("yyyyMMdd", "20200131", Some(1_580_428_800_000)),
        ("MM/dd/yy", "01/31/20", Some(1_580_428_800_000)),
        ("dd/MMM/yyyy:HH:mm:ss Z", "31/Jan/2020:10:05:30 +0200", Some(1_580_457_930_000)),
        ("yyyy-MM-dd", "31 January", None),
    ] {
        assert_eq!(SimpleDateFormat::new(pattern).unwrap().parse(text, NOW), expected, "{pattern} {text}");
    }
}

#[test]
fn years_of_two_digits_are_near_the_present() {
    let format = SimpleDateFormat::new("yyyy").unwrap();
    let year = |text| format.format(SimpleDateFormat::new("d/M/yy").unwrap().parse(text, NOW).unwrap());
    assert_eq!(["1/1/45", "1/1/46", "2/9/46", "1/1/47"].map(year), ["2045", "2046", "1946", "1947"]);
}

#[test]
fn invalid_patterns_are_refused() {
    for pattern in ["bad", "yyyy'x", "XXXX"] {
        assert!(SimpleDateFormat::new(pattern).is_err(), "{pattern}");
    }
}
