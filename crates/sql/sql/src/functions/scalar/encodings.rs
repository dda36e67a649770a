//! Conversions between bytes, text and numbers.

use md5::{Digest, Md5};

use super::super::{Call, Fault, Function};
use super::text;
use crate::types::{Value, base64, from_base64};

fn bytes(value: &Value) -> &[u8] {
    if let Value::Bytes(bytes) = value { bytes } else { &[] }
}

fn unknown(encoding: &str) -> Fault {
    Fault::new(format!("{encoding} is not an encoding: use hex, utf8, ascii or base64"))
}

/// Parses hexadecimal digits, also as `0x…` or `X'…'`. After `0x` a leading zero may be missing.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let quoted = || text.strip_prefix(['x', 'X'])?.strip_prefix('\'')?.strip_suffix('\'');
    let number = text.strip_prefix("0x").map(|digits| "0".repeat(digits.len() % 2) + digits);
    hex::decode(number.as_deref().or_else(quoted).unwrap_or(text)).ok()
}

fn decode(text: &str, encoding: &str) -> Result<Vec<u8>, Fault> {
    let wrong = || Fault::new(format!("'{text}' is not encoded as {encoding}"));
    match encoding.to_ascii_lowercase().as_str() {
        "hex" => from_hex(text).ok_or_else(wrong),
        "base64" => from_base64(text).ok_or_else(wrong),
        "utf8" => Ok(text.as_bytes().to_vec()),
        "ascii" => Ok(text.chars().map(|c| if c.is_ascii() { c as u8 } else { b'?' }).collect()),
        _ => Err(unknown(encoding)),
    }
}

fn encode(bytes: &[u8], encoding: &str) -> Result<String, Fault> {
    match encoding.to_ascii_lowercase().as_str() {
        "hex" => Ok(hex::encode(bytes)),
        "base64" => Ok(base64(bytes)),
        "utf8" => Ok(String::from_utf8_lossy(bytes).into_owned()),
        "ascii" => Ok(bytes
            .iter()
            .map(|byte| if byte.is_ascii() { char::from(*byte) } else { '\u{fffd}' })
            .collect()),
        _ => Err(unknown(encoding)),
    }
}

/// The bytes of a number in big-endian order.
fn number<const N: usize>(values: &[Value]) -> Result<[u8; N], Fault> {
    let length = bytes(&values[0]).len();
    let mut found: [u8; N] = bytes(&values[0])
        .try_into()
        .map_err(|_| Fault::new(format!("expected {N} bytes, but got {length}")))?;
    match values.get(1).map_or("BIG_ENDIAN", text).to_ascii_uppercase().as_str() {
        "BIG_ENDIAN" => {}
        "LITTLE_ENDIAN" => found.reverse(),
        other => {
            return Err(Fault::new(format!("{other} is not a byte order: use BIG_ENDIAN or LITTLE_ENDIAN")));
        }
    }
    Ok(found)
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "TO_BYTES",
        help: "Converts a string in the given encoding (hex, utf8, ascii or base64) to bytes.",
        signatures: &["(VARCHAR, VARCHAR) BYTES"],
        examples: &[("TO_BYTES('4142', 'hex')", "\"QUI=\"")],
        call: Call::Strict(|values| Ok(Value::Bytes(decode(text(&values[0]), text(&values[1]))?.into()))),
    },
    Function {
        name: "FROM_BYTES",
        help: "Converts bytes to a string in the given encoding: hex, utf8, ascii or base64.",
        signatures: &["(BYTES, VARCHAR) VARCHAR"],
        examples: &[("FROM_BYTES(TO_BYTES('ab', 'utf8'), 'hex')", "\"6162\"")],
        call: Call::Strict(|values| match text(&values[1]) {
            encoding if encoding.eq_ignore_ascii_case("hex") => {
                Ok(Value::text(hex::encode_upper(bytes(&values[0]))))
            }
            encoding => encode(bytes(&values[0]), encoding).map(Value::text),
        }),
    },
    Function {
        name: "ENCODE",
        help: "Converts a string from the encoding in the second argument to the encoding in the third argument. The \
               encodings are hex, utf8, ascii and base64.",
        signatures: &["(VARCHAR, VARCHAR, VARCHAR) VARCHAR"],
        examples: &[
            ("ENCODE('4142', 'hex', 'utf8')", "\"AB\""),
            ("ENCODE('0x9', 'hex', 'base64')", "\"CQ==\""),
        ],
        call: Call::Strict(|values| {
            encode(&decode(text(&values[0]), text(&values[1]))?, text(&values[2])).map(Value::text)
        }),
    },
    Function {
        name: "MD5",
        help: "Returns the MD5 hash of a string, in hexadecimal.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("MD5('')", "\"d41d8cd98f00b204e9800998ecf8427e\"")],
        call: Call::Strict(|values| Ok(Value::text(hex::encode(Md5::digest(text(&values[0])))))),
    },
    Function {
        name: "INT_FROM_BYTES",
        help: "Converts four bytes to an INT. The byte order is big-endian unless the second argument is 'LITTLE_ENDIAN'.",
        signatures: &["(BYTES) INT", "(BYTES, VARCHAR) INT"],
        examples: &[("INT_FROM_BYTES(TO_BYTES('00000102', 'hex'))", "258")],
        call: Call::Strict(|values| Ok(Value::Integer(i32::from_be_bytes(number(values)?)))),
    },
    Function {
        name: "BIGINT_FROM_BYTES",
        help: "Converts eight bytes to a BIGINT. The byte order is big-endian unless the second argument is 'LITTLE_ENDIAN'.",
        signatures: &["(BYTES) BIGINT", "(BYTES, VARCHAR) BIGINT"],
        examples: &[("BIGINT_FROM_BYTES(TO_BYTES('0201000000000000', 'hex'), 'LITTLE_ENDIAN')", "258")],
        call: Call::Strict(|values| Ok(Value::Bigint(i64::from_be_bytes(number(values)?)))),
    },
    Function {
        name: "DOUBLE_FROM_BYTES",
        help: "Converts eight bytes to a DOUBLE. The byte order is big-endian unless the second argument is 'LITTLE_ENDIAN'.",
        signatures: &["(BYTES) DOUBLE", "(BYTES, VARCHAR) DOUBLE"],
        examples: &[("DOUBLE_FROM_BYTES(TO_BYTES('3ff8000000000000', 'hex'))", "1.5")],
        call: Call::Strict(|values| Ok(Value::Double(f64::from_be_bytes(number(values)?)))),
    },
];
