//! Records as JSON.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_client::consumer::ConsumerRecord;
use serde_json::Value;
use serde_json::value::RawValue;

use super::format::Format;
use super::key::Window;

/// Key and value of a record as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// The key.
    pub key: Json,
    /// The window that the key ends with.
    pub window: Option<Window>,
    /// The value.
    pub value: Json,
}

/// A key or a value as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Json {
    /// The JSON text.
    pub text: String,
    /// Whether it is a string of base64 in place of the format that was asked for.
    pub is_base64: bool,
}

impl Json {
    /// Bytes that cannot be shown in another way.
    pub fn base64(bytes: &[u8]) -> Self {
        Self { text: quoted(&BASE64_STANDARD.encode(bytes)), is_base64: true }
    }
}

impl From<String> for Json {
    fn from(text: String) -> Self {
        Self { text, is_base64: false }
    }
}

/// A text in JSON.
pub(super) fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// Bytes of a format without schemas as JSON.
///
/// # Errors
///
/// They are not of this format.
pub fn show(format: Format, bytes: Option<&[u8]>) -> Result<String, String> {
    let Some(bytes) = bytes else { return Ok("null".to_owned()) };
    match format {
        Format::Binary => Ok(quoted(&BASE64_STANDARD.encode(bytes))),
        _ => match serde_json::from_slice::<&RawValue>(bytes) {
            Ok(json) => Ok(json.get().to_owned()),
            Err(error) => Err(error.to_string()),
        },
    }
}

/// Any bytes as JSON: what is JSON as it is, other text as a string, and the rest in base64.
pub fn plain_text(bytes: Option<&[u8]>) -> Json {
    let text = show(Format::Json, bytes).ok();
    let bytes = bytes.unwrap_or_default();
    text.or_else(|| str::from_utf8(bytes).ok().map(quoted)).map_or_else(|| Json::base64(bytes), Json::from)
}

/// Writes a record as Confluent's proxy does, with its timestamp and with what else a caller needs to read key and value.
pub fn write_record(out: &mut String, record: &ConsumerRecord<'_>, shown: &Shown) {
    let timestamp = if record.has_timestamp() { record.timestamp().0.to_string() } else { "null".to_owned() };
    let (topic, partition, offset) = (quoted(record.topic()), record.partition(), record.offset().0);
    let (key, value) = (&shown.key.text, &shown.value.text);
    // Writing to a string cannot fail.
    let _ = write!(
        out,
        "{{\"topic\":{topic},\"key\":{key},\"value\":{value},\"partition\":{partition},\"offset\":{offset},\
         \"timestamp\":{timestamp}"
    );
    write_marks(out, shown);
    out.push('}');
}

fn write_marks(out: &mut String, Shown { key, window, value }: &Shown) {
    for (name, _) in [("key", key), ("value", value)].into_iter().filter(|(_, json)| json.is_base64) {
        let _ = write!(out, ",\"{name}_encoding\":\"base64\"");
    }
    if let Some(Window { start, end }) = window {
        let _ = write!(out, ",\"window_start\":{start}");
        out.extend(end.map(|end| format!(",\"window_end\":{end}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_become_json() {
        assert_eq!(show(Format::Binary, Some(b"foo")), Ok("\"Zm9v\"".to_owned()));
        assert_eq!(show(Format::Json, Some(b" {\"a\": 1.10}\n")), Ok("{\"a\": 1.10}".to_owned()));
        assert_eq!(show(Format::Json, None), Ok("null".to_owned()));
        assert!(show(Format::Json, Some(b"foo")).is_err());
        assert!(show(Format::Json, Some(b"")).is_err());
    }

    #[test]
    fn any_bytes_have_a_text() {
        let text = |bytes| plain_text(Some(bytes)).text;
        assert_eq!([text(b"7"), text(b"a\"b"), text(b"\xff")], ["7", "\"a\\\"b\"", "\"/w==\""]);
        assert_eq!(plain_text(None).text, "null");
    }

    #[test]
    fn base64_and_windows_are_marked() {
        let marks = |key: &[u8], window, value: &[u8]| {
            let mut out = String::new();
            write_marks(
                &mut out,
                &Shown { key: plain_text(Some(key)), window, value: plain_text(Some(value)) },
            );
            out
        };
        assert_eq!(marks(b"a", None, b"{}"), "");
        assert_eq!(marks(b"\xff", None, b"\xff"), r#","key_encoding":"base64","value_encoding":"base64""#);
        assert_eq!(
            marks(b"a", Some(Window { start: 1, end: Some(2) }), b"1"),
            r#","window_start":1,"window_end":2"#
        );
    }
}
