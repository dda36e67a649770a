//! The numbers of JSON as exact decimals that borrow their digits.

use std::cmp::Ordering;

/// A larger exponent counts as this one.
const EXPONENT_MAX: i64 = 1 << 56;

/// 0.`head` `tail` times ten to the power of `order`. The digits neither begin nor end with a zero.
#[derive(Debug, Clone, Copy)]
pub(super) struct Number<'a> {
    sign: i8,
    order: i64,
    head: &'a [u8],
    tail: &'a [u8],
}

/// The value of `multipleOf`: `digits` times ten to the power of `unit`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Divisor {
    digits: u64,
    unit: i64,
}

impl<'a> Number<'a> {
    /// `text` must be a number by JSON's grammar.
    pub(super) fn new(text: &'a [u8]) -> Self {
        let (sign, text) = text.strip_prefix(b"-").map_or((1, text), |rest| (-1, rest));
        let (mantissa, exponent) = split(text, |byte| byte | 0x20 == b'e');
        let (whole, fraction) = split(mantissa, |byte| byte == b'.');
        let digits = exponent.iter().filter(|byte| byte.is_ascii_digit());
        let shift = digits.fold(0, |value, digit| (value * 10 + i64::from(digit - b'0')).min(EXPONENT_MAX));
        let shift = if exponent.first() == Some(&b'-') { -shift } else { shift };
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
        Self { sign, order: order + shift, head, tail }
    }

    fn digits(&self) -> impl Iterator<Item = u8> {
        self.head.iter().chain(self.tail).map(|digit| digit - b'0')
    }

    /// The power of ten of the last digit.
    const fn unit(&self) -> i64 {
        self.order - (self.head.len() + self.tail.len()) as i64
    }

    pub(super) const fn is_integer(&self) -> bool {
        self.unit() >= 0
    }

    pub(super) fn compare(&self, other: &Number<'_>) -> Ordering {
        self.sign.cmp(&other.sign).then_with(|| {
            let size = self.order.cmp(&other.order).then_with(|| self.digits().cmp(other.digits()));
            if self.sign < 0 { size.reverse() } else { size }
        })
    }

    /// None unless it is positive and has at most 18 digits.
    pub(super) fn as_divisor(&self) -> Option<Divisor> {
        (self.sign > 0 && self.digits().count() <= 18).then(|| Divisor {
            digits: self.digits().fold(0, |value, digit| value * 10 + u64::from(digit)),
            unit: self.unit(),
        })
    }

    pub(super) fn is_multiple_of(&self, divisor: Divisor) -> bool {
        let Ok(zeros) = usize::try_from(self.unit() - divisor.unit) else { return self.sign == 0 };
        // The divisor has fewer than 64 factors 2 or 5, so further zeros change nothing.
        let digits = self.digits().chain(std::iter::repeat_n(0, zeros.min(64)));
        digits.fold(0, |rest, digit| (rest * 10 + u64::from(digit)) % divisor.digits) == 0
    }

    /// Writes bytes that are equal exactly for equal numbers.
    pub(super) fn write_canonical(&self, out: &mut Vec<u8>) {
        out.push(self.sign as u8);
        out.extend_from_slice(&self.order.to_le_bytes());
        out.extend_from_slice(self.head);
        out.extend_from_slice(self.tail);
        out.push(b';');
    }
}

fn split(text: &[u8], is_mark: impl Fn(u8) -> bool) -> (&[u8], &[u8]) {
    text.iter().position(|byte| is_mark(*byte)).map_or((text, &[]), |at| (&text[..at], &text[at + 1..]))
}

fn trimmed(digits: &[u8]) -> &[u8] {
    &digits[..digits.iter().rposition(|digit| *digit != b'0').map_or(0, |last| last + 1)]
}
