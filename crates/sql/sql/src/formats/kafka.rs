//! `KAFKA`: a single value in the format of Kafka's serializers.

use super::{Column, FormatError};
use crate::types::{SqlType, Value};

/// The window that may be appended to a key.
const WINDOW_BYTES: usize = 16;

/// Whether the format supports a type.
pub(super) const fn supports(sql_type: &SqlType) -> bool {
    matches!(
        sql_type,
        SqlType::Integer | SqlType::Bigint | SqlType::Double | SqlType::Varchar | SqlType::Bytes
    )
}

pub(super) fn decode(bytes: &[u8], column: &Column) -> Result<Value, FormatError> {
    let wrong = || {
        FormatError(format!(
            "column {}: {} bytes are not a valid {}",
            column.name,
            bytes.len(),
            column.sql_type
        ))
    };
    Ok(match column.sql_type {
        SqlType::Integer => Value::Integer(i32::from_be_bytes(bytes.try_into().map_err(|_| wrong())?)),
        SqlType::Bigint => Value::Bigint(i64::from_be_bytes(bytes.try_into().map_err(|_| wrong())?)),
        SqlType::Double => Value::Double(f64::from_be_bytes(bytes.try_into().map_err(|_| wrong())?)),
        SqlType::Varchar => Value::text(String::from_utf8_lossy(bytes)),
        SqlType::Bytes => Value::Bytes(bytes.into()),
        _ => return Err(wrong()),
    })
}

pub(super) fn encode(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::Integer(number) => Some(number.to_be_bytes().to_vec()),
        Value::Bigint(number) => Some(number.to_be_bytes().to_vec()),
        Value::Double(number) => Some(number.to_be_bytes().to_vec()),
        Value::Text(text) => {
            let mut bytes = Vec::with_capacity(text.len() + WINDOW_BYTES);
            bytes.extend_from_slice(text.as_bytes());
            Some(bytes)
        }
        Value::Bytes(bytes) => Some(bytes.to_vec()),
        _ => None,
    }
}
