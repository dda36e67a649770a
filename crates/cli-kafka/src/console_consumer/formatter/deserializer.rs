//! Kafka's deserializers, as far as their results can be printed.

use ottla_cli_frame::java::{double_text, float_text};
use ottla_java::text::decode_lossy;

/// A deserializer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deserializer {
    String,
    Boolean,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Uuid,
    Bytes,
    ByteBuffer,
}

const CLASSES: [(&str, Deserializer); 10] = [
    ("StringDeserializer", Deserializer::String),
    ("BooleanDeserializer", Deserializer::Boolean),
    ("ShortDeserializer", Deserializer::Short),
    ("IntegerDeserializer", Deserializer::Integer),
    ("LongDeserializer", Deserializer::Long),
    ("FloatDeserializer", Deserializer::Float),
    ("DoubleDeserializer", Deserializer::Double),
    ("UUIDDeserializer", Deserializer::Uuid),
    ("BytesDeserializer", Deserializer::Bytes),
    ("ByteBufferDeserializer", Deserializer::ByteBuffer),
];

impl Deserializer {
    pub(super) fn by_class(class: &str) -> Option<Self> {
        let name = class.strip_prefix("org.apache.kafka.common.serialization.")?;
        CLASSES.iter().find(|(known, _)| *known == name).map(|(_, deserializer)| *deserializer)
    }

    /// The text of the deserialized bytes, or why they are invalid.
    pub(super) fn text(self, bytes: &[u8]) -> Result<String, String> {
        Ok(match self {
            Self::String => decode_lossy(bytes).into_owned(),
            Self::Boolean => match bytes {
                [0] => "false".to_owned(),
                [1] => "true".to_owned(),
                [other] => {
                    return Err(format!("Unexpected byte received by BooleanDeserializer: {}", *other as i8));
                }
                _ => return Err("Size of data received by BooleanDeserializer is not 1".to_owned()),
            },
            Self::Short => i16::from_be_bytes(exactly("ShortDeserializer", bytes)?).to_string(),
            // This deserializer does not name itself in the error.
            Self::Integer => i32::from_be_bytes(exactly("IntegerDeserializer", bytes)?).to_string(),
            Self::Long => i64::from_be_bytes(exactly("LongDeserializer", bytes)?).to_string(),
            Self::Float => float_text(f32::from_be_bytes(exactly("FloatDeserializer", bytes)?)),
            Self::Double => double_text(f64::from_be_bytes(exactly("DoubleDeserializer", bytes)?)),
            Self::Uuid => uuid_text(&decode_lossy(bytes))?,
            Self::Bytes => bytes_text(bytes),
            Self::ByteBuffer => {
                let size = bytes.len();
                format!("java.nio.HeapByteBuffer[pos=0 lim={size} cap={size}]")
            }
        })
    }
}

fn exactly<const N: usize>(class: &str, bytes: &[u8]) -> Result<[u8; N], String> {
    bytes.try_into().map_err(|_| match class {
        "FloatDeserializer"
        | "DoubleDeserializer"
        | "ShortDeserializer"
        | "IntegerDeserializer"
        | "LongDeserializer" => {
            format!("Size of data received by {class} is not {N}")
        }
        _ => format!("Size of data received is not {N}"),
    })
}

/// Normalises a UUID as `java.util.UUID` does: four dashes, between which a number may have fewer digits, or more, of
/// which only the last count.
fn uuid_text(text: &str) -> Result<String, String> {
    const LEN_MAX: usize = 36;
    if text.encode_utf16().count() > LEN_MAX {
        return Err("UUID string too large".to_owned());
    }
    let parts: Vec<&str> = text.split('-').collect();
    let [low, mid, high, sequence, node] = parts[..] else {
        return Err(format!("Invalid UUID string: {text}"));
    };
    let (low, mid, high) = (number(low)? as u32, number(mid)? as u16, number(high)? as u16);
    let (sequence, node) = (number(sequence)? as u16, number(node)? & 0xffff_ffff_ffff);
    Ok(format!("{low:08x}-{mid:04x}-{high:04x}-{sequence:04x}-{node:012x}"))
}

/// Parses hexadecimal digits as `Long.parseLong` does.
fn number(digits: &str) -> Result<i64, String> {
    if digits.is_empty() {
        return Err(String::new());
    }
    let sign = usize::from(digits.starts_with('+'));
    let wrong = |index: usize| format!("Error at index {index} in: \"{digits}\"");
    if digits.len() == sign {
        return Err(wrong(sign));
    }
    digits.chars().enumerate().skip(sign).try_fold(0_i64, |number, (index, letter)| {
        let digit = letter.to_digit(16).ok_or_else(|| wrong(index))?;
        number.checked_mul(16).map(|number| number | i64::from(digit)).ok_or_else(|| wrong(index))
    })
}

/// The text of bytes; those that are not printable ASCII in hex.
fn bytes_text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            b' '..=b'~' => text.push(char::from(*byte)),
            other => text.push_str(&format!("\\x{other:02X}")),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(class: &str, bytes: &[u8]) -> Result<String, String> {
        Deserializer::by_class(&format!("org.apache.kafka.common.serialization.{class}")).unwrap().text(bytes)
    }

    /// The expected texts are those of `UUID.fromString` in Java 17.
    #[test]
    fn uuids_are_read_as_in_java() {
        for (given, expected) in [
            ("1-2-3-4-5", Ok("00000001-0002-0003-0004-000000000005")),
            ("ABCDEF12-3-4-5-6", Ok("abcdef12-0003-0004-0005-000000000006")),
            ("123456789-2-3-4-5", Ok("23456789-0002-0003-0004-000000000005")),
            ("+1-2-3-4-5", Ok("00000001-0002-0003-0004-000000000005")),
            ("7fffffffffffffff-1-1-1-1", Ok("ffffffff-0001-0001-0001-000000000001")),
            ("hello", Err("Invalid UUID string: hello")),
            ("1-2-3-4-5-6", Err("Invalid UUID string: 1-2-3-4-5-6")),
            ("1-2-3-4-", Err("")),
            ("+-2-3-4-5", Err("Error at index 1 in: \"+\"")),
            ("1g-2-3-4-5", Err("Error at index 1 in: \"1g\"")),
            ("8000000000000000-1-1-1-1", Err("Error at index 15 in: \"8000000000000000\"")),
            ("0123456789012345678901234567890123456", Err("UUID string too large")),
        ] {
            let found = text("UUIDDeserializer", given.as_bytes());
            assert_eq!(found.as_deref().map_err(String::as_str), expected, "{given}");
        }
    }

    #[test]
    fn texts_of_each_deserializer() {
        assert_eq!(text("StringDeserializer", b"a\xff").unwrap(), "a\u{fffd}");
        assert_eq!(text("IntegerDeserializer", &[0, 0, 1, 0]).unwrap(), "256");
        // The literal that stands for null.
        assert_eq!(text("IntegerDeserializer", b"null").unwrap(), "1853189228");
        assert_eq!(text("LongDeserializer", &[0xff; 8]).unwrap(), "-1");
        assert_eq!(text("ShortDeserializer", &[0x7f, 0xff]).unwrap(), "32767");
        assert_eq!(text("DoubleDeserializer", &1.5f64.to_be_bytes()).unwrap(), "1.5");
        assert_eq!(text("FloatDeserializer", &0.1f32.to_be_bytes()).unwrap(), "0.1");
        assert_eq!(text("BooleanDeserializer", &[1]).unwrap(), "true");
        assert_eq!(text("BytesDeserializer", b"a\\\x01").unwrap(), "a\\\\\\x01");
    }

    #[test]
    fn wrong_sizes_are_errors() {
        let error = text("IntegerDeserializer", b"abc").unwrap_err();
        assert_eq!(error, "Size of data received by IntegerDeserializer is not 4");
        assert!(Deserializer::by_class("my.own.Deserializer").is_none());
    }
}
