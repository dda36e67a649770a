//! Decodes the records of a source's topic to rows, and encodes keys.

use super::{KeyWindow, Source};
use crate::formats::{FormatError, WriterSchema};
use crate::operators::{Key, Row};
use crate::types::{SqlType, Value};

/// A record from Kafka.
#[derive(Debug, Clone, Copy, Default)]
pub struct Record<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(Vec<u8>, Option<Vec<u8>>)],
    /// The schemas with which key and value were written, if their formats have schemas.
    pub schemas: [Option<&'a WriterSchema>; 2],
    pub time: i64,
    pub partition: i32,
    pub offset: i64,
}

/// Decodes a record. It is an error if it does not match the columns of the source.
pub fn decode(source: &Source, record: &Record<'_>) -> Result<Row, FormatError> {
    let (key, window) = match (source.window, record.key) {
        (Some(window), Some(bytes)) => {
            let (key, window) = split_window(bytes, window)?;
            (Some(key), Some(window))
        }
        (_, key) => (key, None),
    };
    let key_error = |error: FormatError| FormatError(format!("the key: {error}"));
    let key = source.key.decode_key(key, record.schemas[0]).map_err(key_error)?;
    let key = key.unwrap_or_default();
    let mut new = source.value.decode(record.value, record.schemas[1])?;
    if let Some(values) = &mut new {
        values.extend(source.headers.iter().map(|(_, name)| header(record, name.as_deref())));
    }
    let mut row = Row {
        key: Key { values: key, window },
        old: None,
        new,
        time: record.time,
        partition: record.partition,
        offset: record.offset,
    };
    if let (Some(row_time), Some(values)) = (&source.row_time, &row.new) {
        row.time = row_time.of(&row.key.values, values)?;
    }
    Ok(row)
}

fn header(record: &Record<'_>, name: Option<&str>) -> Value {
    let bytes = |value: &Option<Vec<u8>>| {
        value.as_ref().map_or(Value::Null, |bytes| Value::Bytes(bytes.as_slice().into()))
    };
    match name {
        Some(name) => {
            let found = record.headers.iter().rev().find(|(key, _)| key == name.as_bytes());
            found.map_or(Value::Null, |(_, value)| bytes(value))
        }
        None => {
            let all = record.headers.iter();
            let all = all.map(|(key, value)| {
                Value::Struct(vec![Value::text(String::from_utf8_lossy(key)), bytes(value)])
            });
            Value::Array(all.collect())
        }
    }
}

/// The type of a `HEADERS` column.
pub(crate) fn headers_type() -> SqlType {
    let fields = vec![("KEY".to_owned(), SqlType::Varchar), ("VALUE".to_owned(), SqlType::Bytes)];
    SqlType::Array(Box::new(SqlType::Struct(fields)))
}

/// Splits the bytes of a windowed key into the key and the start and end of the window.
fn split_window(bytes: &[u8], window: KeyWindow) -> Result<(&[u8], (i64, i64)), FormatError> {
    let short = || FormatError(format!("the key of {} bytes does not end with a window", bytes.len()));
    let (rest, last) = bytes.split_last_chunk::<8>().ok_or_else(short)?;
    let start = i64::from_be_bytes(*last);
    match window {
        KeyWindow::Time { size } => Ok((rest, (start, start.saturating_add(size)))),
        KeyWindow::Session => {
            let (rest, end) = rest.split_last_chunk::<8>().ok_or_else(short)?;
            Ok((rest, (start, i64::from_be_bytes(*end))))
        }
    }
}

/// The bytes of a key in the topic, and how many of them are before its window. These determine the partition.
pub(crate) type EncodedKey = (Option<Vec<u8>>, Option<usize>);

/// Encodes a key in the format of its source.
pub fn encode_key(source: &Source, key: &Key) -> Result<EncodedKey, FormatError> {
    // A single null is a null key; several are not.
    let inner = match key.values.as_slice() {
        [] | [Value::Null] => None,
        values => source.key.encode(values)?,
    };
    let length = inner.as_ref().map(Vec::len);
    let Some((start, end)) = key.window else { return Ok((inner, length)) };
    let mut bytes = inner.unwrap_or_default();
    if source.window == Some(KeyWindow::Session) {
        bytes.extend(end.to_be_bytes());
    }
    bytes.extend(start.to_be_bytes());
    Ok((Some(bytes), length))
}
