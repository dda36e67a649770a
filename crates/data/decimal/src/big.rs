//! Decimal numbers of any size, as Java's `BigDecimal` reads and prints them.

use std::fmt;
use std::str::FromStr;

use crate::text::{Literal, write_plain};
use crate::twos_complement;

/// More digits are refused: reading and writing them takes quadratic time. PostgreSQL's longest number has
/// 147,455.
const DIGITS_MAX: usize = 150_000;
const BYTES_MAX: usize = 65_536;

/// Nine digits fit into 32 bits.
const PIECE: usize = 9;

/// A number, which is an integer divided by ten to the power of the scale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BigDecimal {
    is_negative: bool,
    /// The integer without its sign and without zeros in front, but at least one digit.
    digits: String,
    scale: i32,
}

/// A text or bytes that are no [`BigDecimal`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DecimalError(String);

impl BigDecimal {
    /// The number with this unscaled integer, in big-endian two's complement.
    ///
    /// # Errors
    ///
    /// There are no bytes or too many.
    pub fn from_unscaled(bytes: &[u8], scale: i32) -> Result<Self, DecimalError> {
        if bytes.is_empty() || bytes.len() > BYTES_MAX {
            let length = bytes.len();
            return Err(DecimalError(format!(
                "a decimal must have 1 to {BYTES_MAX} bytes, but this one has {length}"
            )));
        }
        let is_negative = bytes[0] >= 0x80;
        let digits = match twos_complement::decode(bytes) {
            Some(integer) => integer.unsigned_abs().to_string(),
            None => digits_of(magnitude(bytes, is_negative)),
        };
        Ok(Self { is_negative, digits, scale })
    }

    /// The unscaled integer in the shortest big-endian two's complement.
    pub fn unscaled(&self) -> Vec<u8> {
        match self.digits.parse::<i128>() {
            Ok(size) => twos_complement::encode(if self.is_negative { -size } else { size }),
            Err(_) => {
                twos_complement::shortest(&complement(bytes_of(&self.digits), self.is_negative)).to_vec()
            }
        }
    }

    /// The unscaled integer without its sign.
    pub fn digits(&self) -> &str {
        &self.digits
    }

    /// `-`, or nothing.
    pub const fn sign(&self) -> &'static str {
        if self.is_negative { "-" } else { "" }
    }

    /// The number of digits behind the point; negative if zeros are left out in front of it.
    pub const fn scale(&self) -> i32 {
        self.scale
    }

    /// Its text without an exponent. None if that would need more zeros than a number may have digits.
    pub fn plain(self) -> Option<String> {
        let scale = self.scale.max(0);
        let number = self.with_scale(scale).filter(|_| scale as usize <= DIGITS_MAX)?;

        let mut text = String::new();
        write_plain(&mut text, number.sign(), &number.digits, scale as usize).ok()?;
        Some(text)
    }

    /// The same number with another scale, or none if that would lose digits or make the number too long.
    pub fn with_scale(mut self, scale: i32) -> Option<Self> {
        let is_zero = self.digits == "0";
        let added = i64::from(scale) - i64::from(self.scale);
        if is_zero {
            return Some(Self { scale, ..self });
        }
        if added >= 0 {
            let added =
                usize::try_from(added).ok().filter(|added| added + self.digits.len() <= DIGITS_MAX)?;
            self.digits.extend(std::iter::repeat_n('0', added));
        } else {
            let kept = self.digits.len().checked_sub(usize::try_from(-added).ok()?)?;
            let is_exact = kept > 0 && self.digits.bytes().skip(kept).all(|digit| digit == b'0');
            if !is_exact {
                return None;
            }
            self.digits.truncate(kept);
        }
        Some(Self { scale, ..self })
    }

    /// The same number without zeros at its end; its scale may become negative.
    #[must_use]
    pub fn without_trailing_zeros(mut self) -> Self {
        let length = self.digits.trim_end_matches('0').len();
        if length == 0 {
            return Self { is_negative: false, digits: "0".to_owned(), scale: 0 };
        }
        let removed = self.digits.len() - length;
        self.digits.truncate(length);
        Self { scale: self.scale.saturating_sub(removed as i32), ..self }
    }
}

/// As Java's `toString`: without an exponent, unless more than five zeros would follow the point or digits
/// are left out in front of it.
impl fmt::Display for BigDecimal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits, scale) = (self.sign(), &*self.digits, i64::from(self.scale));
        let exponent = digits.len() as i64 - 1 - scale;
        if scale < 0 || exponent < -6 {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            return write!(out, "{sign}{first}{point}{rest}E{exponent:+}");
        }
        write_plain(out, sign, digits, scale as usize)
    }
}

impl FromStr for BigDecimal {
    type Err = DecimalError;

    /// Reads numbers such as `12.50`, `+.5` and `-1e-7`.
    fn from_str(text: &str) -> Result<Self, DecimalError> {
        parse(text).ok_or_else(|| {
            let shown: String = text.chars().take(40).collect();
            DecimalError(format!("{shown:?} is not a decimal number of at most {DIGITS_MAX} digits"))
        })
    }
}

fn parse(text: &str) -> Option<BigDecimal> {
    let literal = Literal::split(text);
    let length = literal.whole.len() + literal.fraction.len();
    let scale = literal.scale().filter(|_| length <= DIGITS_MAX)?;
    let mut digits = String::from_utf8([literal.whole, literal.fraction].concat()).ok()?;
    digits.drain(..length - digits.trim_start_matches('0').len().max(1));
    Some(BigDecimal { is_negative: literal.is_negative && digits != "0", digits, scale })
}

/// The absolute value in limbs of 32 bits, the highest first.
fn magnitude(bytes: &[u8], is_negative: bool) -> Vec<u32> {
    let bytes = complement(bytes.to_vec(), is_negative);
    let first = bytes.len() % 4;
    let limb = |bytes: &[u8]| bytes.iter().fold(0, |limb, byte| limb << 8 | u32::from(*byte));
    std::iter::once(limb(&bytes[..first])).chain(bytes[first..].chunks(4).map(limb)).collect()
}

/// The bytes, or their two's complement. The first bit of `bytes` is free for the sign.
fn complement(mut bytes: Vec<u8>, is_negated: bool) -> Vec<u8> {
    if is_negated {
        let mut carry = true;
        for byte in bytes.iter_mut().rev() {
            (*byte, carry) = (!*byte).overflowing_add(carry.into());
        }
    }
    bytes
}

/// The decimal digits of a large number in limbs.
fn digits_of(mut limbs: Vec<u32>) -> String {
    const DIVISOR: u64 = 10_u64.pow(PIECE as u32);
    let mut pieces = Vec::new();
    let mut start = 0;
    while start < limbs.len() {
        let mut rest = 0;
        for limb in &mut limbs[start..] {
            let dividend = rest << 32 | u64::from(*limb);
            *limb = (dividend / DIVISOR) as u32;
            rest = dividend % DIVISOR;
        }
        pieces.push(rest);
        start += limbs[start..].iter().take_while(|limb| **limb == 0).count();
    }
    let digits: String = pieces.iter().rev().map(|piece| format!("{piece:0PIECE$}")).collect();
    digits.trim_start_matches('0').to_owned()
}

/// The big-endian bytes of decimal digits, with a zero byte in front.
fn bytes_of(digits: &str) -> Vec<u8> {
    // The lowest limb first.
    let mut limbs: Vec<u32> = Vec::new();
    let first = digits.len() % PIECE;
    let pieces = std::iter::once(&digits[..first])
        .chain((first..digits.len()).step_by(PIECE).map(|at| &digits[at..at + PIECE]));
    for piece in pieces {
        let mut carry = piece.parse::<u64>().unwrap_or_default();
        for limb in &mut limbs {
            let product = u64::from(*limb) * 10_u64.pow(piece.len() as u32) + carry;
            *limb = product as u32;
            carry = product >> 32;
        }
        if carry > 0 {
            limbs.push(carry as u32);
        }
    }
    std::iter::once(0).chain(limbs.iter().rev().flat_map(|limb| limb.to_be_bytes())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> BigDecimal {
        text.parse().unwrap()
    }

    #[test]
    fn text_is_that_of_big_decimal() {
        for (text, expected) in [
            ("12.50", "12.50"),
            ("-0.001", "-0.001"),
            ("+.5", "0.5"),
            ("5.", "5"),
            ("007", "7"),
            ("-0.00", "0.00"),
            ("0.0000001", "1E-7"),
            ("0.00000012", "1.2E-7"),
            ("0.000001", "0.000001"),
            ("1e3", "1E+3"),
            ("12e3", "1.2E+4"),
            ("1.5E1", "15"),
            ("0e-10", "0E-10"),
        ] {
            assert_eq!(decimal(text).to_string(), expected, "{text}");
        }
        for wrong in ["", ".", "-", "1.2.3", "1e", "0x1", "NaN", " 1", "1e99999999999", "--1", "1_0"] {
            assert!(wrong.parse::<BigDecimal>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn unscaled_integer_has_the_fewest_bytes() {
        for (text, bytes) in [
            ("0", &[0][..]),
            ("12.50", &[4, 0xe2]),
            ("-1", &[0xff]),
            ("127", &[127]),
            ("128", &[0, 128]),
            ("-128", &[128]),
            ("-129", &[0xff, 127]),
            ("340282366920938463463374607431768211455", &[&[0][..], &[0xff; 16]].concat()),
            ("-340282366920938463463374607431768211456", &[&[0xff][..], &[0; 16]].concat()),
            ("170141183460469231731687303715884105728", &[&[0, 0x80][..], &[0; 15]].concat()),
            ("-170141183460469231731687303715884105728", &[&[0x80][..], &[0; 15]].concat()),
        ] {
            let number = decimal(text);
            assert_eq!(number.unscaled(), bytes, "{text}");
            assert_eq!(BigDecimal::from_unscaled(bytes, number.scale()).unwrap(), number);
        }
        assert!(BigDecimal::from_unscaled(&[], 0).is_err());
    }

    #[test]
    fn long_numbers_survive() {
        for length in [38, 39, 40, 100, 1001] {
            for sign in ["", "-"] {
                let text = format!("{sign}{}.75", "9081726354".repeat(length / 10 + 1));
                let number = decimal(&text);
                assert_eq!(BigDecimal::from_unscaled(&number.unscaled(), 2).unwrap().to_string(), text);
            }
        }
        assert!("1".repeat(DIGITS_MAX + 1).parse::<BigDecimal>().is_err());
    }

    #[test]
    fn scale_changes_without_loss_or_not_at_all() {
        let scaled = |text: &str, scale| decimal(text).with_scale(scale).map(|number| number.to_string());
        assert_eq!(scaled("12.5", 3).as_deref(), Some("12.500"));
        assert_eq!(scaled("12.50", 1).as_deref(), Some("12.5"));
        assert_eq!(scaled("12.5", 0), None);
        assert_eq!(scaled("0.00", 0).as_deref(), Some("0"));
        assert_eq!(scaled("0.5", -3), None);
        assert_eq!(scaled("1e999999999", 0), None);
        assert_eq!(decimal("1200.00").without_trailing_zeros().to_string(), "1.2E+3");
        assert_eq!(decimal("0.000").without_trailing_zeros().to_string(), "0");
    }

    #[test]
    fn zero_in_more_than_16_bytes() {
        assert_eq!(BigDecimal::from_unscaled(&[0; 17], 0), Ok(decimal("0")));
    }

    #[test]
    fn more_than_65535_decimal_places() {
        let text = format!("0.{}", "7".repeat(70_000));
        assert_eq!(decimal(&text).to_string(), text);
    }

    #[test]
    fn plain_text_has_no_exponent() {
        let plain = |text: &str| text.parse::<BigDecimal>().unwrap().plain();

        assert_eq!(plain("-1.5e-9").as_deref(), Some("-0.0000000015"));
        assert_eq!(plain("12e3").as_deref(), Some("12000"));
        assert_eq!(plain("1e-999999999"), None);
    }
}
