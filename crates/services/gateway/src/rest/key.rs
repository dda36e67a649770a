//! Keys as Kafka's serializers write them, and as streaming SQL and Kafka Streams do for windows.
//!
//! A windowed key ends with the start of its window, and a session's with end and start: each 8 bytes of milliseconds from 1970.

use std::ops::Range;

use serde_json::Value;

use super::output::{Json, plain_text, quoted};

/// The times that are taken for a window behind a text: the years 2000 to 2099. They begin with zeros, which text does not have.
const WINDOW_TIMES: Range<i64> = 946_684_800_000..4_102_444_800_000;

/// The type of a topic's keys, by its name in SQL. The bytes alone do not tell it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyType {
    /// An integer of 4 bytes.
    Int,
    /// An integer of 8 bytes.
    Bigint,
    /// A floating-point number of 8 bytes.
    Double,
    /// Text, even if it looks like JSON.
    Varchar,
}

/// The window of a key, in milliseconds from 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Its start.
    pub start: i64,
    /// Its end, which only the key of a session has.
    pub end: Option<i64>,
}

impl KeyType {
    /// All types with their names.
    pub const ALL: [(Self, &str); 4] =
        [(Self::Int, "int"), (Self::Bigint, "bigint"), (Self::Double, "double"), (Self::Varchar, "varchar")];

    /// The type of this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(kind, _)| kind)
    }
}

impl Window {
    fn read(bytes: &[u8]) -> Option<Self> {
        match bytes.as_chunks::<8>() {
            ([start], []) => Some(Self { start: i64::from_be_bytes(*start), end: None }),
            ([end, start], []) => {
                Some(Self { start: i64::from_be_bytes(*start), end: Some(i64::from_be_bytes(*end)) })
            }
            _ => None,
        }
    }
}

/// The bytes as text, unless they have a zero, as most numbers do.
fn text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

/// A key of an unknown type: JSON or text if it is, and otherwise base64.
pub fn plain_key(key: Option<&[u8]>) -> Json {
    match key {
        Some(bytes) if text(bytes).is_none() => Json::base64(bytes),
        _ => plain_text(key),
    }
}

/// The text and the window of a key, if it has these two.
pub fn windowed_text(key: &[u8]) -> Option<(&str, Window)> {
    [16, 8].into_iter().find_map(|length| {
        let (name, window) = key.split_at(key.len().checked_sub(length)?);
        let window = Window::read(window)?;
        let has_times = window.end.into_iter().chain([window.start]).all(|time| WINDOW_TIMES.contains(&time));
        Some((text(name).filter(|name| has_times && !name.is_empty())?, window))
    })
}

/// A key of this type, with its window if it has one. None if the bytes are something else.
pub fn typed_key(kind: KeyType, key: &[u8]) -> Option<(Json, Option<Window>)> {
    let (number, rest) = match kind {
        KeyType::Int => {
            key.split_first_chunk().map(|(bytes, rest)| (Value::from(i32::from_be_bytes(*bytes)), rest))?
        }
        KeyType::Bigint => {
            key.split_first_chunk().map(|(bytes, rest)| (Value::from(i64::from_be_bytes(*bytes)), rest))?
        }
        KeyType::Double => {
            key.split_first_chunk().map(|(bytes, rest)| (Value::from(f64::from_be_bytes(*bytes)), rest))?
        }
        KeyType::Varchar => {
            let windowed = windowed_text(key).map(|(name, window)| (name, Some(window)));
            let (name, window) = windowed.or_else(|| Some((text(key)?, None)))?;
            return Some((quoted(name).into(), window));
        }
    };
    let window = if rest.is_empty() { None } else { Some(Window::read(rest)?) };
    // JSON has no numbers that are not finite.
    (!number.is_null()).then(|| (number.to_string().into(), window))
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_700_000_000_000;
    const HOUR: Window = Window { start: START, end: None };

    fn with_times(key: &[u8], times: &[i64]) -> Vec<u8> {
        key.iter().copied().chain(times.iter().flat_map(|time| time.to_be_bytes())).collect()
    }

    #[test]
    fn number_of_unknown_type_is_base64() {
        assert_eq!(
            plain_key(Some(&1_i32.to_be_bytes())),
            Json { text: "\"AAAAAQ==\"".to_owned(), is_base64: true }
        );
        assert_eq!(plain_key(Some(b"a\tb")), Json::from("\"a\\tb\"".to_owned()));
        assert_eq!(plain_key(None).text, "null");
    }

    #[test]
    fn text_with_a_window() {
        assert_eq!(windowed_text(&with_times(b"pricing", &[START])), Some(("pricing", HOUR)));
        let session = Window { start: START, end: Some(START + 5) };
        assert_eq!(
            windowed_text(&with_times(b"/a/long/page", &[START + 5, START])),
            Some(("/a/long/page", session))
        );
        for other in
            [with_times(b"padded", &[0]), with_times(b"", &[START]), with_times(b"\0\0\0\x01", &[START])]
        {
            assert_eq!(windowed_text(&other), None);
        }
    }

    #[test]
    fn keys_of_a_named_type() {
        let shown = |kind, key: &[u8]| typed_key(kind, key).map(|(json, window)| (json.text, window));
        let of = |text: &str, window| Some((text.to_owned(), window));
        assert_eq!(shown(KeyType::Int, &(-7_i32).to_be_bytes()), of("-7", None));
        assert_eq!(shown(KeyType::Int, &with_times(b"\0\0\0\x01", &[START])), of("1", Some(HOUR)));
        assert_eq!(shown(KeyType::Bigint, &with_times(b"", &[9, START])), of("9", Some(HOUR)));
        assert_eq!(shown(KeyType::Double, &1.5_f64.to_be_bytes()), of("1.5", None));
        assert_eq!(shown(KeyType::Varchar, &with_times(b"7", &[START])), of("\"7\"", Some(HOUR)));
        assert_eq!(
            [shown(KeyType::Int, b"12345"), shown(KeyType::Double, &f64::NAN.to_be_bytes())],
            [None, None]
        );
    }
}
