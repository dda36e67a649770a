//! Functions of numbers.

use super::super::{Call, Fault, Function};
use crate::types::{Decimal, Value};

/// A function of doubles.
macro_rules! of_double {
    ($name:literal, $help:literal, $example:literal, $value:literal, $call:expr) => {
        Function {
            name: $name,
            help: $help,
            signatures: &["(DOUBLE) DOUBLE"],
            examples: &[($example, $value)],
            call: Call::Strict(|values| {
                let work: fn(f64) -> f64 = $call;
                Ok(Value::Double(work(values[0].as_double().unwrap_or(f64::NAN))))
            }),
        }
    };
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "ABS",
        help: "Returns the absolute value of a number.",
        signatures: &["(N) N"],
        examples: &[("ABS(-5)", "5"), ("ABS(-1.50)", "1.50")],
        call: Call::Strict(|values| {
            Ok(match &values[0] {
                Value::Integer(number) => Value::Integer(number.wrapping_abs()),
                Value::Bigint(number) => Value::Bigint(number.wrapping_abs()),
                Value::Double(number) => Value::Double(number.abs()),
                Value::Decimal(number) => Value::Decimal(Decimal { digits: number.digits.abs(), ..*number }),
                other => other.clone(),
            })
        }),
    },
    Function {
        name: "CEIL",
        help: "Rounds a number up to the nearest integer.",
        signatures: &["(N) N"],
        examples: &[("CEIL(1.2e0)", "2.0"), ("CEIL(7)", "7")],
        call: Call::Strict(|values| towards(&values[0], f64::ceil, 1)),
    },
    Function {
        name: "FLOOR",
        help: "Rounds a number down to the nearest integer.",
        signatures: &["(N) N"],
        examples: &[("FLOOR(-1.2e0)", "-2.0"), ("FLOOR(1.9)", "1.0")],
        call: Call::Strict(|values| towards(&values[0], f64::floor, -1)),
    },
    Function {
        name: "ROUND",
        help: "Rounds a number half up, to an integer or to the given number of decimal places.",
        signatures: ROUNDING,
        examples: &[
            ("ROUND(2.5e0)", "3"),
            ("ROUND(-2.5e0)", "-2"),
            ("ROUND(1.005e0, 2)", "1.01"),
            ("ROUND(12.35, 1)", "12.40"),
        ],
        call: Call::Strict(|values| rounded(values, Rounding::HalfUp)),
    },
    Function {
        name: "TRUNC",
        help: "Truncates a number to an integer or to the given number of decimal places.",
        signatures: ROUNDING,
        examples: &[("TRUNC(-2.7e0)", "-2"), ("TRUNC(1.29e0, 1)", "1.2"), ("TRUNC(12.39)", "12")],
        call: Call::Strict(|values| rounded(values, Rounding::Truncate)),
    },
    Function {
        name: "SIGN",
        help: "Returns -1 for a negative number, 0 for zero, and 1 for a positive number.",
        signatures: &["(DOUBLE) INT"],
        examples: &[("SIGN(-3)", "-1"), ("SIGN(0)", "0")],
        call: Call::Strict(|values| {
            let number = values[0].as_double().unwrap_or_default();
            Ok(Value::Integer(i32::from(number > 0.0) - i32::from(number < 0.0)))
        }),
    },
    of_double!("SQRT", "Returns the square root of a number.", "SQRT(9)", "3.0", f64::sqrt),
    of_double!("CBRT", "Returns the cube root of a number.", "CBRT(27)", "3.0", f64::cbrt),
    of_double!("EXP", "Returns e raised to the power of a number.", "EXP(0)", "1.0", f64::exp),
    of_double!("LN", "Returns the natural logarithm of a number.", "LN(1)", "0.0", f64::ln),
    of_double!("SIN", "Returns the sine of an angle in radians.", "SIN(0)", "0.0", f64::sin),
    of_double!("COS", "Returns the cosine of an angle in radians.", "COS(0)", "1.0", f64::cos),
    of_double!("TAN", "Returns the tangent of an angle in radians.", "TAN(0)", "0.0", f64::tan),
    of_double!("ASIN", "Returns the arc sine of a number, in radians.", "ASIN(0)", "0.0", f64::asin),
    of_double!("ACOS", "Returns the arc cosine of a number, in radians.", "ACOS(1)", "0.0", f64::acos),
    of_double!("ATAN", "Returns the arc tangent of a number, in radians.", "ATAN(0)", "0.0", f64::atan),
    of_double!("SINH", "Returns the hyperbolic sine of a number.", "SINH(0)", "0.0", f64::sinh),
    of_double!("COSH", "Returns the hyperbolic cosine of a number.", "COSH(0)", "1.0", f64::cosh),
    of_double!("TANH", "Returns the hyperbolic tangent of a number.", "TANH(0)", "0.0", f64::tanh),
    of_double!("COT", "Returns the cotangent of an angle in radians.", "COT(0)", "\"Infinity\"", |angle| 1.0
        / angle.tan()),
    of_double!("DEGREES", "Converts an angle from radians to degrees.", "DEGREES(0)", "0.0", f64::to_degrees),
    of_double!("RADIANS", "Converts an angle from degrees to radians.", "RADIANS(0)", "0.0", f64::to_radians),
    Function {
        name: "ATAN2",
        help: "Returns the angle of the point (x, y), in radians. The first argument is y and the second is x.",
        signatures: &["(DOUBLE, DOUBLE) DOUBLE"],
        examples: &[("ATAN2(0, 1)", "0.0")],
        call: Call::Strict(|values| {
            let [y, x] = [0, 1].map(|index| values[index].as_double().unwrap_or(f64::NAN));
            Ok(Value::Double(y.atan2(x)))
        }),
    },
    Function {
        name: "LOG",
        help: "With one argument, returns the natural logarithm. With two arguments, returns the logarithm of the second \
               argument to the base given by the first.",
        signatures: &["(DOUBLE) DOUBLE", "(DOUBLE, DOUBLE) DOUBLE"],
        examples: &[("LOG(1)", "0.0"), ("LOG(2, 8)", "3.0")],
        call: Call::Strict(|values| {
            let number = |index: usize| values[index].as_double().unwrap_or(f64::NAN);
            Ok(Value::Double(match values.len() {
                1 => number(0).ln(),
                _ if number(0) <= 0.0 || number(0) == 1.0 => f64::NAN,
                _ => number(1).ln() / number(0).ln(),
            }))
        }),
    },
    Function {
        name: "PI",
        help: "Returns the constant pi.",
        signatures: &["() DOUBLE"],
        examples: &[("PI()", "3.141592653589793")],
        call: Call::Strict(|_| Ok(Value::Double(std::f64::consts::PI))),
    },
    Function {
        name: "POWER",
        help: "Returns the first argument raised to the power of the second.",
        signatures: &["(DOUBLE, DOUBLE) DOUBLE"],
        examples: &[("POWER(2, 10)", "1024.0")],
        call: Call::Strict(|values| {
            let [base, exponent] = [0, 1].map(|index| values[index].as_double().unwrap_or(f64::NAN));
            Ok(Value::Double(base.powf(exponent)))
        }),
    },
];

const ROUNDING: &[&str] =
    &["(BIGINT) BIGINT", "(D) WHOLE", "(DOUBLE) BIGINT", "(D, INT) D", "(DOUBLE, INT) DOUBLE"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rounding {
    /// Halves are rounded up, also negative ones.
    HalfUp,
    Truncate,
}

/// Rounds a number to the decimal places in the second argument. A decimal keeps its scale; without that argument its scale is 0.
fn rounded(values: &[Value], rounding: Rounding) -> Result<Value, Fault> {
    let places = values.get(1).and_then(Value::as_whole);
    Ok(match (&values[0], places) {
        (Value::Decimal(number), Some(places)) => Value::Decimal(to_places(*number, places, rounding)?),
        (Value::Decimal(number), None) => {
            let whole = to_places(*number, 0, rounding)?;
            Value::Decimal(Decimal { digits: whole.whole(), scale: 0 })
        }
        (Value::Double(number), None) => {
            let below = number.floor();
            let whole = match rounding {
                Rounding::HalfUp if number - below >= 0.5 => below + 1.0,
                Rounding::HalfUp => below,
                Rounding::Truncate => number.trunc(),
            };
            Value::Bigint(whole as i64)
        }
        (Value::Double(number), Some(places)) => Value::Double(double_to_places(*number, places, rounding)?),
        (other, _) => other.clone(),
    })
}

/// Rounds to decimal places, and sets the digits after them to 0.
fn to_places(number: Decimal, places: i64, rounding: Rounding) -> Result<Decimal, Fault> {
    let dropped = i64::from(number.scale) - places.min(i64::from(number.scale));
    let unit = u32::try_from(dropped).ok().and_then(|digits| 10_i128.checked_pow(digits));
    let Some(unit) = unit else { return Ok(Decimal { digits: 0, ..number }) };
    let too_long = || Fault::new("the number has too many digits");
    let units = match rounding {
        Rounding::HalfUp => {
            let doubled = number.digits.checked_mul(2).ok_or_else(too_long)?;
            doubled
                .checked_add(unit)
                .ok_or_else(too_long)?
                .div_euclid(unit.checked_mul(2).ok_or_else(too_long)?)
        }
        Rounding::Truncate => number.digits / unit,
    };
    Ok(Decimal { digits: units.checked_mul(unit).ok_or_else(too_long)?, ..number })
}

/// Rounds by the digits of the number as text: 1.005 becomes 1.01, although the double is slightly smaller.
fn double_to_places(number: f64, places: i64, rounding: Rounding) -> Result<f64, Fault> {
    if !number.is_finite() {
        return Err(Fault::new(format!("cannot round {number}, which is not finite")));
    }
    match Decimal::parse(&format!("{number:?}")) {
        Some(decimal) => to_places(decimal, places, rounding).map(Decimal::to_f64),
        // The number is too small to have a digit in these places, or so large that it has no others.
        None => Ok(if number.abs() < 1.0 { 0.0 } else { number }),
    }
}

/// Rounds up or down to a whole number. A decimal keeps its scale.
fn towards(value: &Value, of_double: fn(f64) -> f64, direction: i128) -> Result<Value, Fault> {
    Ok(match value {
        Value::Double(number) => Value::Double(of_double(*number)),
        Value::Decimal(number) => {
            let unit = 10_i128.pow(number.scale);
            let rest = number.digits % unit;
            let step = if rest != 0 && rest.signum() == direction { direction * unit } else { 0 };
            let digits = number.digits - rest + step;
            Value::Decimal(Decimal { digits, ..*number })
        }
        other => other.clone(),
    })
}
