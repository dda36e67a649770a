//! Values as literals. All text from outside gets into statements here, or as a quoted name.

use ottla_debezium::time::{zoned_time, zoned_timestamp};
use ottla_debezium::values::hexadecimal as bytes_of;

use crate::jdbc::ewkb::{hexadecimal, with_leading_srid};
use crate::jdbc::text::Form;

pub(in crate::jdbc) use crate::databases::mysql::{literal as text_literal, quoted};

/// The server would round the digits of a second behind these.
const SECOND_DIGITS: usize = 6;

/// The literal of a value for a column.
///
/// # Errors
///
/// The text does not suit the column.
pub(in crate::jdbc) fn literal(form: &Form, text: &str) -> Result<String, String> {
    Ok(match form {
        // In quotes, numbers would be compared as floating-point numbers.
        Form::Number(_) | Form::Unsigned if is_number(text) => text.to_owned(),
        Form::Bits if !text.is_empty() && text.bytes().all(|digit| matches!(digit, b'0' | b'1')) => {
            format!("b'{text}'")
        }
        Form::Bits => return Err(format!("'{text}' is not valid for a bit column")),
        Form::Bytes => match text.strip_prefix("\\x").filter(|digits| bytes_of(digits).is_some()) {
            Some(digits) => format!("x'{digits}'"),
            None => return Err("a string is not valid for a binary column".to_owned()),
        },
        Form::Geometry => match bytes_of(text).and_then(|wkb| with_leading_srid(&wkb)) {
            Some(bytes) => format!("x'{}'", hexadecimal(&bytes)),
            None => return Err("the value is not valid for a geometry column".to_owned()),
        },
        Form::Vector => match vector(text) {
            Some(bytes) => format!("x'{}'", hexadecimal(&bytes)),
            None => return Err("the value is not valid for a vector column".to_owned()),
        },
        Form::Date | Form::Timestamp(_) if text.ends_with("infinity") || text.ends_with(" BC") => {
            return Err(format!("the database does not support the date '{text}'"));
        }
        Form::Timestamp(_) => text_literal(&timestamp(text)),
        Form::Time(_) => {
            let utc = if text.contains(['Z', '+']) { zoned_time(&text.replace('Z', "+00")) } else { None };
            text_literal(cut(utc.as_deref().unwrap_or(text).trim_end_matches('Z')))
        }
        Form::Date => text_literal(text.trim_end_matches('Z')),
        _ => text_literal(text),
    })
}

/// The bytes for `[1.5,2]`, which both products read, while their functions have different names.
fn vector(text: &str) -> Option<Vec<u8>> {
    let numbers = text.strip_prefix('[')?.strip_suffix(']')?;
    let numbers = numbers.split(',').map(|number| number.trim().parse::<f32>().map(f32::to_le_bytes));
    Some(numbers.collect::<Result<Vec<_>, _>>().ok()?.concat())
}

/// Digits with a sign, a point and an exponent, in the form that all versions read.
fn is_number(text: &str) -> bool {
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |digits: &str| !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
    let unsigned = |text: &str| text.strip_prefix(['-', '+']).is_none_or(is_digits);
    let is_signed_digits = |text: &str| unsigned(text) && (is_digits(text) || text.starts_with(['-', '+']));
    is_signed_digits(whole) && is_digits(fraction) && is_signed_digits(exponent)
}

/// A date and time in UTC, without the offset that not all versions read.
fn timestamp(text: &str) -> String {
    let plain = text.replacen('T', " ", 1);
    let has_offset = plain.split_once(' ').is_some_and(|(_, time)| time.contains(['Z', '+', '-']));
    if !has_offset {
        return cut(&plain).to_owned();
    }
    let utc = zoned_timestamp(&plain.replace('Z', "+00"), 0).unwrap_or(plain);
    cut(utc.replacen('T', " ", 1).trim_end_matches('Z')).to_owned()
}

fn cut(text: &str) -> &str {
    let end = text.find('.').map_or(text.len(), |point| text.len().min(point + 1 + SECOND_DIGITS));
    text.get(..end).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_suit_their_columns() {
        let number = Form::Number(Some(2));
        for (form, text, expected) in [
            (&number, "-12.50", "-12.50"),
            (&number, "1.5E-10", "1.5E-10"),
            (&number, "1 OR 1=1", "'1 OR 1=1'"),
            (&number, "-", "'-'"),
            (&number, "1e", "'1e'"),
            (&number, "", "''"),
            (&Form::Text, r"it's \ ü", r"'it''s \\ ü'"),
            (&Form::Bits, "101", "b'101'"),
            (&Form::Bytes, r"\x00ff", "x'00ff'"),
            (&Form::Vector, "[1.5,2.0]", "x'0000c03f00000040'"),
            (&Form::Date, "2020-02-29", "'2020-02-29'"),
            (&Form::Date, "2017-09-15Z", "'2017-09-15'"),
            (&Form::Timestamp(6), "2018-06-20 15:37:03.123456789", "'2018-06-20 15:37:03.123456'"),
            (&Form::Timestamp(6), "2018-06-20T13:37:03.5Z", "'2018-06-20 13:37:03.5'"),
            (&Form::Timestamp(6), "2018-06-20T13:37:03.123456+02:00", "'2018-06-20 11:37:03.123456'"),
            (&Form::Timestamp(6), "x'y", "'x''y'"),
            (&Form::Time(6), "-12:34:56.789123", "'-12:34:56.789123'"),
            (&Form::Time(6), "13:37:03.25+05:30", "'08:07:03.25'"),
            (&Form::Time(6), "13:37:03Z", "'13:37:03'"),
            (
                &Form::Geometry,
                "0101000020e6100000000000000000f03f0000000000000040",
                "x'e61000000101000000000000000000f03f0000000000000040'",
            ),
        ] {
            assert_eq!(literal(form, text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn text_that_suits_no_column_is_refused() {
        for (form, text) in [
            (Form::Bits, "BQ=="),
            (Form::Bits, ""),
            (Form::Timestamp(6), "infinity"),
            (Form::Timestamp(6), "0044-03-15 12:00:00.123456 BC"),
            (Form::Bytes, "x"),
            (Form::Bytes, r"\x0'"),
            (Form::Geometry, "(1,2)"),
            (Form::Geometry, "00"),
            (Form::Vector, "[a]"),
        ] {
            literal(&form, text).unwrap_err();
        }
    }
}
