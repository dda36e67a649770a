//! Decimals: an unscaled integer in big-endian bytes, and a scale.

use ottla_decimal::{BigDecimal, Decimal, twos_complement};

use super::{InvalidData, Result};

/// The unscaled value of a number such as `-12.5`. Digits beyond the scale must be zeros.
pub(super) fn to_digits(number: &str, scale: u32) -> Result<i128> {
    let wrong =
        || InvalidData::new(format!("{number} is not a number with {scale} digits after the decimal point"));
    Ok(Decimal::parse_exact(number, scale).ok_or_else(wrong)?.digits)
}

/// The text of the number with this unscaled value. No bytes are 0, as in Protobuf.
pub(super) fn from_bytes(bytes: &[u8], scale: u32) -> Result<String> {
    let digits = if bytes.is_empty() { Some(0) } else { twos_complement::decode(bytes) };
    if let Some(digits) = digits {
        return Ok(Decimal { digits, scale }.to_string());
    }

    let long = BigDecimal::from_unscaled(bytes, scale.cast_signed()).ok().and_then(BigDecimal::plain);
    long.ok_or_else(|| InvalidData::new("a decimal has too many digits"))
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
            let bytes = twos_complement::encode(to_digits(number, scale).unwrap());
            assert_eq!(bytes.len(), length, "{number}");
            assert_eq!(from_bytes(&bytes, scale).unwrap(), number);
        }
        assert_eq!(to_digits("1.500", 1), Ok(15));
        assert!(to_digits("1.55", 1).is_err() && to_digits("x", 1).is_err());
        assert!(from_bytes(&vec![1; 1 << 20], 0).is_err());
    }

    #[test]
    fn number_of_129_bits_does_not_change_its_sign() {
        let bytes = [&[0][..], &[0xff; 16]].concat();
        assert_eq!(from_bytes(&bytes, 2).unwrap(), "3402823669209384634633746074317682114.55");
    }

    #[test]
    fn texts_that_are_no_numbers() {
        for text in ["", "-", ".", "1.ä"] {
            assert!(to_digits(text, 1).is_err(), "{text}");
        }
    }
}
