//! Shows the bytes of a record as text, as JSON or in hexadecimal digits.

use std::borrow::Cow;

use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

/// A key, a value or a header's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content<'a> {
    /// It is null.
    Null,
    /// Text.
    Text(&'a str),
    /// JSON of data with a schema, or without its hidden fields.
    Decoded {
        /// The JSON text.
        json: String,
        /// The id of the schema.
        schema: Option<String>,
        /// The length of the encoded data.
        size: usize,
    },
    /// Other bytes.
    Binary(&'a [u8]),
}

impl<'a> Content<'a> {
    /// The content of bytes without a schema.
    pub(crate) fn of(bytes: Option<&'a [u8]>) -> Self {
        let Some(bytes) = bytes else { return Self::Null };
        match std::str::from_utf8(bytes) {
            Ok(text) if is_plain(bytes) || !text.chars().any(is_unprintable) => Self::Text(text),
            _ => Self::Binary(bytes),
        }
    }

    /// The searchable text.
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Decoded { json, .. } => Some(json),
            Self::Null | Self::Binary(_) => None,
        }
    }

    /// The whole text. Binary data becomes hexadecimal digits.
    pub(crate) fn into_text(self) -> String {
        match self {
            Self::Null => String::new(),
            Self::Text(text) => text.to_owned(),
            Self::Decoded { json, .. } => json,
            Self::Binary(bytes) => hex::encode(bytes),
        }
    }

    /// The extension for a file with this content.
    pub(crate) fn extension(&self) -> &'static str {
        match self {
            Self::Decoded { .. } => "json",
            Self::Text(text) if text.trim_start().starts_with(['{', '[']) && is_json(text) => "json",
            Self::Null | Self::Text(_) => "txt",
            Self::Binary(_) => "bin",
        }
    }

    /// The first `limit` bytes for the page, and the total length.
    pub(crate) fn to_json(&self, limit: usize) -> Value {
        let text = |text: &str, size: usize| {
            let shown = beginning(text, limit);
            let mut part = Map::new();
            part.insert("text".to_owned(), json!(shown));
            part.insert("size".to_owned(), json!(size));
            if shown.len() < text.len() {
                part.insert("isCut".to_owned(), json!(true));
            }
            part
        };
        match self {
            Self::Null => Value::Null,
            Self::Text(whole) => Value::Object(text(whole, whole.len())),
            Self::Decoded { json, schema, size } => {
                let mut part = text(json, *size);
                part.extend(schema.as_ref().map(|schema| ("schema".to_owned(), json!(schema))));
                Value::Object(part)
            }
            Self::Binary(bytes) => {
                let shown = &bytes[..bytes.len().min(limit / 2)];
                let is_cut = shown.len() < bytes.len();
                let mut part = json!({"hex": hex::encode(shown), "size": bytes.len(), "isCut": is_cut});
                if let Some(number) = number(bytes) {
                    // As text, since numbers beyond 2^53 are inexact in a browser.
                    part["number"] = json!(number.to_string());
                }
                part
            }
        }
    }
}

/// Whether all bytes are printable ASCII characters.
fn is_plain(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| (b' '..=b'~').contains(byte))
}

pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<&RawValue>(text).is_ok()
}

/// Whether a page cannot show the character.
fn is_unprintable(character: char) -> bool {
    character.is_control() && !matches!(character, '\t' | '\n' | '\r')
}

fn beginning(text: &str, limit: usize) -> Cow<'_, str> {
    Cow::Borrowed(&text[..text.floor_char_boundary(limit)])
}

/// The number in four or eight bytes, as Kafka's serializers write it.
pub(crate) fn number(bytes: &[u8]) -> Option<i64> {
    match bytes.len() {
        4 => Some(i32::from_be_bytes(bytes.try_into().ok()?).into()),
        8 => Some(i64::from_be_bytes(bytes.try_into().ok()?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], limit: usize) -> Value {
        Content::of(Some(bytes)).to_json(limit)
    }

    #[test]
    fn html_is_plain_text() {
        let html = "<script>alert('é')</script>";
        assert_eq!(shown(html.as_bytes(), 100), json!({"text": html, "size": 28}));
        assert_eq!(shown(b"", 100), json!({"text": "", "size": 0}));
        assert_eq!(Content::of(None).to_json(100), Value::Null);
    }

    #[test]
    fn file_extension_by_content() {
        let extension = |bytes: &[u8]| Content::of(Some(bytes)).extension();
        assert_eq!(
            [extension(b" {\"a\": 1e400}"), extension(b"{a"), extension(b"\0")],
            ["json", "txt", "bin"]
        );
        assert_eq!(Content::of(Some(b"\x00\xff")).into_text(), "00ff");
    }

    #[test]
    fn long_text_is_shortened_between_characters() {
        assert_eq!(shown("aéé".as_bytes(), 4), json!({"text": "aé", "size": 5, "isCut": true}));
    }

    #[test]
    fn binary_data_in_hexadecimal_and_as_a_number() {
        assert_eq!(shown(b"\x00\xff", 100), json!({"hex": "00ff", "size": 2, "isCut": false}));
        assert_eq!(shown(b"a\x07", 100)["hex"], "6107");
        assert_eq!(shown(&7_i64.to_be_bytes(), 100)["number"], "7");
        assert_eq!(shown(&[0xff; 100], 10), json!({"hex": "ffffffffff", "size": 100, "isCut": true}));
    }
}
