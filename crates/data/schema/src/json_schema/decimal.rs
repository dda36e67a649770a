//! Decimal numbers, which are compared without rounding.

use std::cmp::Ordering;

/// A decimal number: 0.`digits` times ten to the power of `exponent`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decimal {
    is_negative: bool,
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Parses a number of a JSON text.
    pub(crate) fn new(text: &str) -> Self {
        let (is_negative, text) = match text.strip_prefix('-') {
            Some(text) => (true, text),
            None => (false, text),
        };
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let digits = all.trim_start_matches('0');
        let zeros = all.len() - digits.len();
        // A larger exponent than 64 bits hold counts as the largest one.
        let limit = if exponent.starts_with('-') { -(1 << 60) } else { 1 << 60 };
        let shift = exponent.trim_start_matches('+').parse().unwrap_or(limit).clamp(-(1 << 60), 1 << 60);
        let digits = digits.trim_end_matches('0').to_owned();
        if digits.is_empty() {
            return Self { is_negative: false, digits, exponent: 0 };
        }
        let exponent = shift + (whole.len() as i64 - zeros as i64);
        Self { is_negative, digits, exponent }
    }

    /// Whether this is a multiple of `other`. The result is only approximate for numbers with more than 30 digits.
    pub(crate) fn is_multiple_of(&self, other: &Self) -> bool {
        if other.digits.is_empty() {
            return false;
        }
        let low = |number: &Self| number.exponent - number.digits.len() as i64;
        let unit = low(self).min(low(other));
        match (self.scaled(unit), other.scaled(unit)) {
            (Some(number), Some(divisor)) => number % divisor == 0,
            _ => self.digits.is_empty(),
        }
    }

    fn scaled(&self, unit: i64) -> Option<i128> {
        if self.digits.is_empty() {
            return Some(0);
        }
        let zeros = u32::try_from(self.exponent - self.digits.len() as i64 - unit).ok()?;
        self.digits.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(zeros)?)
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let sign = |number: &Self| match (number.digits.is_empty(), number.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        let size = || (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        sign(self).cmp(&sign(other)).then_with(|| if self.is_negative { size().reverse() } else { size() })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::Decimal;

    #[test]
    fn decimals_compare_without_rounding() {
        let ascending = [
            "-1e400",
            "-20",
            "-3.5",
            "0",
            "1e-400",
            "0.09",
            "0.1",
            "3",
            "9007199254740992",
            "9007199254740993",
            "1e30",
        ];
        for pair in ascending.windows(2) {
            assert!(Decimal::new(pair[0]) < Decimal::new(pair[1]), "{pair:?}");
        }
        for (one, other) in [("1", "1.0"), ("0", "-0.0"), ("1200", "1.2E+3")] {
            assert_eq!(Decimal::new(one), Decimal::new(other));
        }
    }

    #[test]
    fn multiples_of_decimals() {
        for (number, divisor, is_multiple) in [
            ("6", "3", true),
            ("7", "3", false),
            ("0.3", "0.1", true),
            ("1", "0.3", false),
            ("0", "5", true),
            ("5", "0", false),
        ] {
            assert_eq!(
                Decimal::new(number).is_multiple_of(&Decimal::new(divisor)),
                is_multiple,
                "{number} {divisor}"
            );
        }
    }
}
