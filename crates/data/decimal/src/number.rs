//! The numbers of JSON as exact decimals that borrow their digits.

use std::cmp::Ordering;

use crate::text::Literal;

/// A larger exponent counts as this one.
const EXPONENT_MAX: i64 = 1 << 56;

/// 0.`head` `tail` times ten to the power of `order`. The digits neither begin nor end with a zero.
#[derive(Debug, Clone, Copy, Eq)]
pub struct Number<'a> {
    sign: i8,
    order: i64,
    head: &'a [u8],
    tail: &'a [u8],
}

/// The value of `multipleOf`: `digits` times ten to the power of `unit`.
#[derive(Debug, Clone, Copy)]
pub struct Divisor {
    digits: u128,
    unit: i64,
}

impl<'a> Number<'a> {
    /// `text` must be a number by JSON's grammar.
    pub fn new(text: &'a str) -> Self {
        let Literal { is_negative, whole, fraction, suffix } = Literal::split(text);
        let digits = suffix.iter().filter(|byte| byte.is_ascii_digit());
        let shift = digits.fold(0, |value, digit| (value * 10 + i64::from(digit - b'0')).min(EXPONENT_MAX));
        let shift = if suffix.get(1) == Some(&b'-') { -shift } else { shift };
        let (head, tail, order) = if whole == b"0" {
            let zeros = fraction.iter().take_while(|digit| **digit == b'0').count();
            (&fraction[zeros..], &[][..], -(zeros as i64))
        } else {
            (whole, trimmed(fraction), whole.len() as i64)
        };
        let head = if tail.is_empty() { trimmed(head) } else { head };
        if head.is_empty() {
            return Self { sign: 0, order: 0, head, tail };
        }
        Self { sign: if is_negative { -1 } else { 1 }, order: order + shift, head, tail }
    }

    /// The place of the point in the digits; negative if zeros follow the point.
    pub const fn order(&self) -> i64 {
        self.order
    }

    /// The number of significant digits.
    pub const fn precision(&self) -> usize {
        self.head.len() + self.tail.len()
    }

    /// The significant digits, each from 0 to 9.
    pub fn digits(&self) -> impl Iterator<Item = u8> {
        self.head.iter().chain(self.tail).map(|digit| digit - b'0')
    }

    /// The power of ten of the last digit.
    const fn unit(&self) -> i64 {
        self.order - self.precision() as i64
    }

    /// Whether the fraction is 0.
    pub const fn is_integer(&self) -> bool {
        self.unit() >= 0
    }

    /// `None` for 0, and for more than 37 digits. The sign does not count.
    pub fn as_divisor(&self) -> Option<Divisor> {
        (1..=37).contains(&self.precision()).then(|| Divisor {
            digits: self.digits().fold(0, |value, digit| value * 10 + u128::from(digit)),
            unit: self.unit(),
        })
    }

    /// Whether a division leaves no remainder.
    pub fn is_multiple_of(&self, divisor: Divisor) -> bool {
        let Ok(zeros) = usize::try_from(self.unit() - divisor.unit) else { return self.sign == 0 };
        // The divisor has fewer than 128 factors 2 or 5, so further zeros change nothing.
        let digits = self.digits().chain(std::iter::repeat_n(0, zeros.min(128)));
        // Division is slow, so it waits until another digit might not fit.
        let reduced = |rest| if rest < u128::MAX / 10 { rest } else { rest % divisor.digits };
        digits.fold(0, |rest, digit| reduced(rest) * 10 + u128::from(digit)).is_multiple_of(divisor.digits)
    }

    /// Writes bytes that are equal exactly for equal numbers.
    pub fn write_canonical(&self, out: &mut Vec<u8>) {
        out.push(self.sign as u8);
        out.extend_from_slice(&self.order.to_le_bytes());
        out.extend_from_slice(self.head);
        out.extend_from_slice(self.tail);
        out.push(b';');
    }
}

impl Ord for Number<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.sign.cmp(&other.sign).then_with(|| {
            let size = self.order.cmp(&other.order).then_with(|| self.digits().cmp(other.digits()));
            if self.sign < 0 { size.reverse() } else { size }
        })
    }
}

impl PartialOrd for Number<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Number<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

fn trimmed(digits: &[u8]) -> &[u8] {
    &digits[..digits.iter().rposition(|digit| *digit != b'0').map_or(0, |last| last + 1)]
}

#[cfg(test)]
mod tests {
    use super::Number;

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
            assert!(Number::new(pair[0]) < Number::new(pair[1]), "{pair:?}");
        }
        for (one, other) in [("1", "1.0"), ("0", "-0.0"), ("1200", "1.2E+3")] {
            assert_eq!(Number::new(one), Number::new(other));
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
            ("1e60", "0.25", true),
            ("1e60", "7", false),
        ] {
            assert_eq!(
                Number::new(divisor)
                    .as_divisor()
                    .is_some_and(|divisor| Number::new(number).is_multiple_of(divisor)),
                is_multiple,
                "{number} {divisor}"
            );
        }
    }
}
