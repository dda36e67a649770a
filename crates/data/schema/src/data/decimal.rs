//! Decimals: an unscaled integer in big-endian bytes, and a scale.

use super::{InvalidData, Result};

/// The largest scale: 128 bits hold no more digits.
pub(super) const SCALE_MAX: u32 = 38;

/// The unscaled value of a number such as `-12.5`. Digits beyond the scale must be zeros.
pub(super) fn to_digits(number: &str, scale: u32) -> Result<i128> {
    let wrong = || InvalidData::new(format!("{number} is no number with {scale} digits behind the point"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let (kept, rest) = fraction.split_at(fraction.len().min(scale as usize));
    if !rest.bytes().all(|digit| digit == b'0') || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return Err(wrong());
    }
    format!("{whole}{kept:0<width$}", width = scale as usize).parse().map_err(|_| wrong())
}

/// The number with this unscaled value.
pub(super) fn from_digits(digits: i128, scale: u32) -> String {
    let sign = if digits < 0 { "-" } else { "" };
    let scale = scale as usize;
    let text = format!("{:0>width$}", digits.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = text.split_at(text.len() - scale);
    if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}

/// The shortest two's complement of the unscaled value.
pub(super) fn signed_bytes(digits: i128) -> Vec<u8> {
    let bytes = digits.to_be_bytes();
    let sign = if digits < 0 { 0xff } else { 0 };
    let is_needed = |index: usize| bytes[index] != sign || (bytes[index + 1] ^ sign) >= 0x80;
    let start = (0..bytes.len() - 1).find(|index| is_needed(*index)).unwrap_or(bytes.len() - 1);
    bytes[start..].to_vec()
}

/// The unscaled value in bytes.
pub(super) fn digits_of(bytes: &[u8]) -> Result<i128> {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 };
    let mut all = [sign; 16];
    let (extra, bytes) = bytes.split_at(bytes.len().saturating_sub(all.len()));
    if extra.iter().any(|byte| *byte != sign) {
        return Err(InvalidData::new("a decimal has more than 38 digits"));
    }
    let start = all.len() - bytes.len();
    all[start..].copy_from_slice(bytes);
    Ok(i128::from_be_bytes(all))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unscaled_values_in_the_fewest_bytes() {
        for (number, scale, length) in [
            ("0.00", 2, 1),
            ("1.27", 2, 1),
            ("1.28", 2, 2),
            ("-1.28", 2, 1),
            ("-1.29", 2, 2),
            ("70000", 0, 3),
        ] {
            let bytes = signed_bytes(to_digits(number, scale).unwrap());
            assert_eq!(bytes.len(), length, "{number}");
            assert_eq!(from_digits(digits_of(&bytes).unwrap(), scale), number);
        }
        assert_eq!(to_digits("1.500", 1), Ok(15));
        assert!(to_digits("1.55", 1).is_err() && to_digits("x", 1).is_err());
        assert!(digits_of(&[1; 17]).is_err());
    }
}
