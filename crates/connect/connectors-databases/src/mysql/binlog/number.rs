//! Decimal numbers in the log: nine digits in four bytes, the highest first.

use std::fmt::Write;

use super::DecodeError;
use crate::databases::reader::Reader;

/// The bytes that so many digits take, for 0 to 9.
const BYTES: [usize; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];
const GROUP: usize = 9;

/// Reads a number as text, with all digits behind its point.
pub(super) fn decimal(reader: &mut Reader, precision: usize, scale: usize) -> Result<String, DecodeError> {
    let Some(whole) = precision.checked_sub(scale) else {
        return Err(reader
            .error("decimal number", format!("{scale} of {precision} digits are after the decimal point")));
    };
    let length = bytes_of(whole) + bytes_of(scale);
    let mut bytes = reader.bytes("decimal number", length)?.to_vec();
    let Some(first) = bytes.first_mut() else { return Ok("0".to_owned()) };
    // The highest bit is inverted, and all bits of negative numbers.
    let is_negative = *first & 0x80 == 0;
    *first ^= 0x80;
    if is_negative {
        bytes.iter_mut().for_each(|byte| *byte = !*byte);
    }
    let (front, back) = bytes.split_at(bytes_of(whole));
    let mut digits = String::with_capacity(precision + 3);
    let rest = whole % GROUP;
    write_group(&mut digits, &front[..BYTES[rest]], rest);
    for group in front[BYTES[rest]..].chunks(4) {
        write_group(&mut digits, group, GROUP);
    }
    let digits = digits.trim_start_matches('0');
    let sign = if is_negative { "-" } else { "" };
    let mut text = format!("{sign}{}", if digits.is_empty() { "0" } else { digits });
    if scale > 0 {
        text.push('.');
        let mut left = scale;
        for group in back.chunks(4) {
            write_group(&mut text, group, left.min(GROUP));
            left = left.saturating_sub(GROUP);
        }
    }
    Ok(text)
}

const fn bytes_of(digits: usize) -> usize {
    digits / GROUP * 4 + BYTES[digits % GROUP]
}

fn write_group(text: &mut String, bytes: &[u8], digits: usize) {
    if digits > 0 {
        let number = bytes.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        let _never_fails = write!(text, "{number:0digits$}");
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn digits_and_signs() {
        let text = |bytes: &'static [u8], precision, scale| {
            decimal(&mut Reader::new("test", Bytes::from_static(bytes)), precision, scale).unwrap()
        };
        // The manual's example.
        let bytes = b"\x81\x0D\xFB\x38\xD2\x04\xD2";
        assert_eq!(text(bytes, 14, 4), "1234567890.1234");
        assert_eq!(text(b"\x7E\xF2\x04\xC7\x2D\xFB\x2D", 14, 4), "-1234567890.1234");
        assert_eq!(text(b"\x80\0", 2, 2), "0.00");
        assert_eq!(text(b"\x80\0\x05", 5, 0), "5");
    }

    #[test]
    fn scale_beyond_the_precision_is_an_error() {
        decimal(&mut Reader::new("test", Bytes::from_static(&[0; 99])), 3, 5).unwrap_err();
    }
}
