//! Exact numbers of up to 38 digits.

use std::cmp::Ordering;
use std::fmt;

use crate::text::{Literal, write_plain};

/// The most digits that 128 bits can hold.
pub const PRECISION_MAX: u32 = 38;

/// `digits / 10^scale`
///
/// Packed, so that a value of SQL has 32 bytes instead of 48.
#[repr(Rust, packed(8))]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decimal {
    /// The unscaled integer.
    pub digits: i128,
    /// The number of decimal places.
    pub scale: u32,
}

impl From<i64> for Decimal {
    fn from(number: i64) -> Self {
        Self { digits: i128::from(number), scale: 0 }
    }
}

fn power(exponent: u32) -> Option<i128> {
    10_i128.checked_pow(exponent)
}

impl Decimal {
    /// Reads `-12.50` or `1.25E3`; `None` if it is no number or has too many digits.
    pub fn parse(text: &str) -> Option<Self> {
        let literal = Literal::split(text);
        Self::new(literal.unscaled()?, literal.scale()?)
    }

    /// Reads a number without an exponent, and gives it `scale` decimal places; `None` if that would lose digits.
    pub fn parse_exact(text: &str, scale: u32) -> Option<Self> {
        let literal = Literal::split(text);
        literal.scale().filter(|_| literal.suffix.is_empty())?;
        let (fraction, dropped) = literal.fraction.split_at(literal.fraction.len().min(scale as usize));
        let digits =
            Literal { fraction, ..literal }.unscaled()?.checked_mul(power(scale - fraction.len() as u32)?)?;
        dropped.iter().all(|digit| *digit == b'0').then_some(Self { digits, scale })
    }

    /// `digits / 10^scale` for a scale that may be negative; `None` if it has too many digits.
    pub fn new(digits: i128, scale: i32) -> Option<Self> {
        if scale >= 0 {
            return (scale as u32 <= PRECISION_MAX).then_some(Self { digits, scale: scale as u32 });
        }
        Some(Self { digits: digits.checked_mul(power(scale.unsigned_abs())?)?, scale: 0 })
    }

    /// The number with `scale` decimal places, rounded half up; `None` if it has more than `precision` digits.
    pub fn rescaled(self, precision: u32, scale: u32) -> Option<Self> {
        let digits = if scale >= self.scale {
            self.digits.checked_mul(power(scale - self.scale)?)?
        } else {
            match power(self.scale - scale) {
                None => 0,
                Some(unit) => {
                    let (quotient, rest) = (self.digits / unit, self.digits % unit);
                    let rounds_up = rest.unsigned_abs() >= unit.unsigned_abs().div_ceil(2);
                    quotient + if rounds_up { self.digits.signum() } else { 0 }
                }
            }
        };
        (digits.unsigned_abs() < power(precision)?.unsigned_abs()).then_some(Self { digits, scale })
    }

    fn aligned(self, other: Self) -> Option<(i128, i128, u32)> {
        let scale = self.scale.max(other.scale);
        let left = self.digits.checked_mul(power(scale - self.scale)?)?;
        Some((left, other.digits.checked_mul(power(scale - other.scale)?)?, scale))
    }

    /// The sum; `None` on overflow.
    pub fn checked_add(self, other: Self) -> Option<Self> {
        let (left, right, scale) = self.aligned(other)?;
        Some(Self { digits: left.checked_add(right)?, scale })
    }

    /// The difference; `None` on overflow.
    pub fn checked_sub(self, other: Self) -> Option<Self> {
        self.checked_add(Self { digits: -other.digits, ..other })
    }

    /// The product; `None` on overflow.
    pub fn checked_mul(self, other: Self) -> Option<Self> {
        Some(Self { digits: self.digits.checked_mul(other.digits)?, scale: self.scale + other.scale })
    }

    /// The remainder; `None` on overflow, or if `other` is 0.
    pub fn checked_rem(self, other: Self) -> Option<Self> {
        let (left, right, scale) = self.aligned(other)?;
        Some(Self { digits: left.checked_rem(right)?, scale })
    }

    /// The quotient with `scale` decimal places; `None` if it needs more.
    pub fn divide(self, other: Self, scale: u32) -> Option<Self> {
        let (left, right, _) = self.aligned(other)?;
        let dividend = left.checked_mul(power(scale)?)?;
        (dividend.checked_rem(right)? == 0).then_some(Self { digits: dividend / right, scale })
    }

    /// Orders by value: `1.0` equals `1.00`.
    pub fn compare(&self, other: &Self) -> Ordering {
        match self.aligned(*other) {
            Some((left, right, _)) => left.cmp(&right),
            // One of them is so large that decimal places do not matter.
            None => self.to_f64().total_cmp(&other.to_f64()),
        }
    }

    /// The nearest floating-point number.
    pub fn to_f64(self) -> f64 {
        self.to_string().parse().unwrap_or(f64::NAN)
    }

    /// The integer part.
    pub fn whole(self) -> i128 {
        power(self.scale).map_or(0, |unit| self.digits / unit)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.digits < 0 { "-" } else { "" };
        write_plain(f, sign, &self.digits.unsigned_abs().to_string(), self.scale as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> Decimal {
        Decimal::parse(text).unwrap()
    }

    #[test]
    fn text_keeps_the_scale() {
        for text in ["1.50", "-0.05", "0", "12345678901234567890.123456789"] {
            assert_eq!(decimal(text).to_string(), text);
        }
        assert_eq!(decimal("1.25E3").to_string(), "1250");
        assert_eq!(decimal("5E-3").to_string(), "0.005");
        for wrong in ["", ".", "-", "1.2.3", "1x", "1.-2", "99999999999999999999999999999999999999999"] {
            assert_eq!(Decimal::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn rounds_half_up_away_from_zero() {
        let rounded = |text, scale| decimal(text).rescaled(5, scale).map(|number| number.to_string());
        assert_eq!(rounded("1.25", 1).as_deref(), Some("1.3"));
        assert_eq!(rounded("-1.25", 1).as_deref(), Some("-1.3"));
        assert_eq!(rounded("1.24", 1).as_deref(), Some("1.2"));
        assert_eq!(rounded("99999", 1), None);
    }

    #[test]
    fn inexact_quotient_is_none() {
        let divide = |left, right| decimal(left).divide(decimal(right), 6).map(|number| number.to_string());
        assert_eq!(divide("1", "4").as_deref(), Some("0.250000"));
        assert_eq!(divide("1", "3"), None);
        assert_eq!(divide("1", "0"), None);
    }
}
