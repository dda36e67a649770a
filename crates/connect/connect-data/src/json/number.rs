//! Numbers in JSON without a schema, which become integers or floating-point numbers of 64 bits.

use std::str::FromStr;

use crate::{DataError, Decimal, Value};

/// A floating-point number of 64 bits keeps so many digits of any number.
const DIGITS_KEPT: usize = 15;

/// Some programs print each such number with so many digits, as in `0.10000000000000001`.
const DIGITS_PRINTED: usize = 17;

/// What follows the cause in an error of a converter.
pub(super) const REMEDY: &str = "; ottla.long.numbers=text keeps all its digits as text";

/// What becomes of a number without a schema that 64 bits cannot hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LongNumbers {
    /// It is an error.
    Fail,
    /// One with a point or an exponent is rounded, as in Java. An integer is an error.
    Round,
    /// It becomes text with all its digits.
    Text,
}

impl LongNumbers {
    /// The converter's setting.
    pub const KEY: &str = "ottla.long.numbers";
}

impl FromStr for LongNumbers {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        match name.to_ascii_lowercase().as_str() {
            "fail" => Ok(Self::Fail),
            "round" => Ok(Self::Round),
            "text" => Ok(Self::Text),
            _ => Err(()),
        }
    }
}

pub(super) fn is_integral(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
}

/// The value of a number as JSON has it.
pub(super) fn value(number: &str, long_numbers: LongNumbers) -> Result<Value, DataError> {
    let value = match is_integral(number) {
        true => number.parse().ok().map(Value::Int64),
        false => {
            let is_kept = |float: &f64| long_numbers == LongNumbers::Round || is_same(number, *float);
            number.parse().ok().filter(is_kept).map(Value::Float64)
        }
    };
    match value {
        Some(value) => Ok(value),
        None if long_numbers == LongNumbers::Text => Ok(number.into()),
        None => {
            let shown = number.get(..60).unwrap_or(number);
            let problem = format!("The number {shown} does not fit into 64 bits");
            Err(DataError::new(match long_numbers {
                LongNumbers::Fail => format!("{problem}{REMEDY}"),
                _ => problem,
            }))
        }
    }
}

/// Whether a floating-point number is the one that a text means.
pub(super) fn is_same(number: &str, float: f64) -> bool {
    if number.len() <= DIGITS_KEPT && !number.contains(['e', 'E']) {
        return true;
    }
    let exact = |text: &str| text.parse().ok().map(Decimal::without_trailing_zeros);
    let Some(number) = exact(number) else { return false };
    let is_printed = |text: String| exact(&text).as_ref() == Some(&number);
    // Java prints at least two digits.
    is_printed(format!("{float:e}"))
        || [1, DIGITS_KEPT, DIGITS_PRINTED - 1]
            .into_iter()
            .any(|fraction| is_printed(format!("{float:.fraction$e}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_fit() {
        for number in [
            "-0.0",
            "12.50",
            "1.500000000000000000000",
            "0.30000000000000004",
            "0.10000000000000001",
            "1.7976931348623157E308",
            "4.9E-324",
            "0E-18",
        ] {
            assert_eq!(
                value(number, LongNumbers::Fail),
                Ok(number.parse::<f64>().unwrap().into()),
                "{number}"
            );
        }
    }

    #[test]
    fn numbers_that_would_lose_digits() {
        for number in [
            "12345678901234567.89",
            "1.000000000000000001",
            "1234567890123456.75",
            "1e400",
            "1e-400",
            "18446744073709551615",
        ] {
            assert!(value(number, LongNumbers::Fail).is_err(), "{number}");
            assert_eq!(value(number, LongNumbers::Text), Ok(number.into()));
        }
        assert_eq!(value("1.000000000000000001", LongNumbers::Round), Ok(1.0.into()));
    }
}
