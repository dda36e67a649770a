//! JSON numbers of any length, compared without rounding.

use std::cmp::Ordering;

use ottla_decimal::Number;
use ottla_json::{Dialect, Kind, Tokenizer};

/// The maximum number of digits for a floating-point number: 0.3 may be written as 0.29999999999999999. Longer numbers are exact.
const DOUBLE_DIGITS_MAX: usize = 17;

/// Digits that all spellings of a floating-point number have in common, except for a carry.
const COMMON_DIGITS: usize = 14;

/// The maximum number of zeros in a needle.
const ZEROS_MAX: i64 = 40;

/// A number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Numeral {
    text: String,
}

impl Numeral {
    /// Parses a JSON number.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut tokens = Tokenizer::new(text, Dialect::Strict);
        let is_number = matches!(tokens.value(), Ok((Kind::Integer | Kind::Fraction, 0)));
        (is_number && tokens.offset() == text.len()).then(|| Self { text: text.to_owned() })
    }

    /// The original text.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Texts of which each spelling of an equal number contains at least one, unless it has an exponent.
    pub(crate) fn beginnings(&self) -> Vec<String> {
        let Some(number) = self.binary_fraction() else {
            let number = Number::new(&self.text);
            let digits: String = number.digits().map(|digit| char::from(b'0' + digit)).collect();
            return vec![plain(&digits, number.order())];
        };
        let mut texts: Vec<String> = Vec::new();
        for neighbour in [number.next_up(), number.next_down()] {
            // 17 digits in all.
            let written = format!("{:.16e}", neighbour.abs());
            let (mantissa, exponent) = written.split_once('e').unwrap_or((&written, "0"));
            let digits: String = mantissa.chars().filter(char::is_ascii_digit).take(COMMON_DIGITS).collect();
            let point = exponent.parse::<i64>().unwrap_or(0) + 1;
            let text = if point < COMMON_DIGITS as i64 { plain(&digits, point) } else { digits };
            if !texts.contains(&text) {
                texts.push(text);
            }
        }
        texts
    }

    /// The number in floating point; none for integers, and for numbers with more digits than floating point needs.
    fn binary_fraction(&self) -> Option<f64> {
        let number = Number::new(&self.text);
        if number.is_integer() || number.precision() > DOUBLE_DIGITS_MAX {
            return None;
        }
        self.text.parse().ok().filter(|number: &f64| number.is_normal())
    }

    /// Compares by value. Spellings of the same floating-point number are equal.
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        if let (Some(one), Some(other)) = (self.binary_fraction(), other.binary_fraction())
            && one == other
        {
            return Ordering::Equal;
        }
        Number::new(&self.text).cmp(&Number::new(&other.text))
    }
}

/// Writes the digits with the decimal point after the first `point` digits, and with a limited number of zeros.
fn plain(digits: &str, point: i64) -> String {
    if digits.is_empty() {
        return "0".to_owned();
    }
    if point <= 0 {
        let zeros = "0".repeat(point.abs().min(ZEROS_MAX) as usize);
        let digits = if -point < ZEROS_MAX { digits.trim_end_matches('0') } else { "" };
        return format!("0.{zeros}{digits}");
    }
    let before = digits.len().min(point as usize);
    let zeros = "0".repeat((point.min(ZEROS_MAX) - before as i64).max(0) as usize);
    let after = digits[before..].trim_end_matches('0');
    let sign = if after.is_empty() { "" } else { "." };
    format!("{}{zeros}{sign}{after}", &digits[..before])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare(one: &str, other: &str) -> Ordering {
        Numeral::parse(one).unwrap().compare(&Numeral::parse(other).unwrap())
    }

    #[test]
    fn different_spellings_of_equal_numbers() {
        for (one, other) in [
            ("100", "1E+2"),
            ("10.10", "10.1"),
            ("0", "-0.0e5"),
            ("0.3", "0.29999999999999999"),
            ("1e400", "10E399"),
            ("0.00012", "1.2e-4"),
            ("1e99999999999999999999", "1e99999999999999999999"),
        ] {
            assert_eq!(compare(one, other), Ordering::Equal, "{one} {other}");
        }
    }

    #[test]
    fn close_numbers_are_not_equal() {
        for (one, other) in [
            ("73314510714175488", "73314510714175490"),
            ("-2", "-1"),
            ("-1", "0"),
            ("9", "10"),
            ("1e399", "1e400"),
            ("1e-400", "2e-400"),
            ("0.1234567890123456788", "0.1234567890123456789"),
            ("3.9999999999999999999", "4"),
            ("0.3", "0.30000000000000004"),
        ] {
            assert_eq!(compare(one, other), Ordering::Less, "{one} {other}");
            assert_eq!(compare(other, one), Ordering::Greater, "{other} {one}");
        }
    }

    #[test]
    fn other_texts_are_no_numbers() {
        for text in ["", "-", "007", ".5", "+1", "1 ", " 1", "true", "1,5", "NaN", "1e"] {
            assert_eq!(Numeral::parse(text), None, "{text}");
        }
    }

    #[test]
    fn spellings_contain_a_beginning() {
        for (number, texts) in [
            ("4711", &["4711", "4711.0"][..]),
            ("1E+2", &["100", "100.00"]),
            ("0.3", &["0.3", "0.30", "0.29999999999999999"]),
            ("-10.99", &["-10.99", "-10.990000000000000"]),
            ("123456789012345.5", &["123456789012345.5", "123456789012345.50"]),
            ("0.12345678901234567", &["0.12345678901234567", "0.12345678901234568"]),
            ("0.0001234", &["0.0001234"]),
            ("0.1234567890123456789", &["0.12345678901234567890"]),
        ] {
            let beginnings = Numeral::parse(number).unwrap().beginnings();
            for text in texts {
                assert!(
                    beginnings.iter().any(|begin| text.contains(begin)),
                    "{number} {text}: {beginnings:?}"
                );
            }
        }
    }
}
