//! The text of decimal numbers.

use std::fmt;

/// The parts of a text such as `-12.50e3`.
pub(crate) struct Literal<'a> {
    pub(crate) is_negative: bool,
    pub(crate) whole: &'a [u8],
    pub(crate) fraction: &'a [u8],
    /// All that follows the digits. In a valid number it is empty, or an exponent with its letter.
    pub(crate) suffix: &'a [u8],
}

impl<'a> Literal<'a> {
    #[inline]
    pub(crate) fn split(text: &'a str) -> Self {
        let digits =
            |bytes: &'a [u8]| bytes.split_at(bytes.iter().take_while(|byte| byte.is_ascii_digit()).count());
        let (whole, rest) = match text.as_bytes() {
            [b'+' | b'-', unsigned @ ..] | unsigned => digits(unsigned),
        };
        let (fraction, suffix) = rest.strip_prefix(b".").map_or((&[][..], rest), digits);
        Self { is_negative: text.starts_with('-'), whole, fraction, suffix }
    }

    /// The decimal places less the exponent; `None` if Java's `BigDecimal` refuses the text.
    pub(crate) fn scale(&self) -> Option<i32> {
        let exponent: i32 = match self.suffix {
            _ if self.whole.is_empty() && self.fraction.is_empty() => return None,
            [] => 0,
            [b'e' | b'E', exponent @ ..] => std::str::from_utf8(exponent).ok()?.parse().ok()?,
            _ => return None,
        };
        i32::try_from(self.fraction.len()).ok()?.checked_sub(exponent)
    }

    /// The digits as one integer, if it fits.
    pub(crate) fn unscaled(&self) -> Option<i128> {
        let add = |sum: u128, digit: &u8| sum.checked_mul(10)?.checked_add((digit - b'0').into());
        let size = self.whole.iter().chain(self.fraction).try_fold(0, add)?;
        if self.is_negative { 0_i128.checked_sub_unsigned(size) } else { size.try_into().ok() }
    }
}

/// Writes digits with a point before the last `scale` of them.
pub(crate) fn write_plain(out: &mut impl fmt::Write, sign: &str, digits: &str, scale: usize) -> fmt::Result {
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
    out.write_str(sign)?;
    out.write_str(if whole.is_empty() { "0" } else { whole })?;
    out.write_str(if scale == 0 { "" } else { "." })?;
    // A width in a format string panics above 65,535.
    (fraction.len()..scale).try_for_each(|_| out.write_char('0'))?;
    out.write_str(fraction)
}
