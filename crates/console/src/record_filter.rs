//! The filter of a search, for tools that must know which records it could not judge.

use serde_json::Value;

use crate::core::content::{Content, is_json, number};
use crate::core::filter::Filter;
use crate::core::json_path::PathCondition;

/// Finds records by their key, by a condition on their value, or by a text.
#[derive(Debug, Clone)]
pub struct RecordFilter {
    kind: Kind,
    filter: Filter,
}

#[derive(Debug, Clone)]
enum Kind {
    Key,
    Path(PathCondition),
    Text,
}

/// A key or a value.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecordPart<'a> {
    /// Its bytes, unless it is null.
    pub bytes: Option<&'a [u8]>,
    /// Its JSON, if a schema has decoded it.
    pub decoded: Option<&'a str>,
}

/// What a filter says about a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It matches.
    Found,
    /// It does not match.
    Other,
    /// The part that the filter needs cannot be decoded, so the record may match.
    Undecoded,
}

impl RecordFilter {
    /// Finds the records with this key: as text, as a number of four or eight bytes, or as a schema decodes it.
    pub fn of_key(key: &str) -> Self {
        Self { kind: Kind::Key, filter: Filter::new(Some(key), "text", "").expect("any key is valid") }
    }

    /// Finds the records whose value meets a condition, such as `customer.id = 7`.
    ///
    /// # Errors
    ///
    /// If the condition is malformed, or asks for something else than equality.
    pub fn of_condition(condition: &str) -> Result<Self, String> {
        let parsed = PathCondition::parse(condition).map_err(|error| error.to_string())?;
        let parsed = parsed
            .into_identity()
            .ok_or("the condition must have the form PATH=VALUE, such as customer.id=42")?;
        Self::new(Kind::Path(parsed), "path", condition)
    }

    /// Finds the records that have a text in their key, value or headers, in upper or lower case.
    ///
    /// # Errors
    ///
    /// If the text is empty.
    pub fn of_text(text: &str) -> Result<Self, String> {
        Self::new(Kind::Text, "text", text)
    }

    fn new(kind: Kind, name: &str, text: &str) -> Result<Self, String> {
        match Filter::new(None, name, text) {
            Ok(filter) if filter.is_open() => Err("an empty search would find all records".to_owned()),
            Ok(filter) => Ok(Self { kind, filter }),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Judges a record. `headers` are the names and values of its headers.
    pub fn judge(&self, key: RecordPart<'_>, value: RecordPart<'_>, headers: &[&[u8]]) -> Verdict {
        let as_key = |text: &str| self.filter.matches(&Content::Text(text), &Content::Null, &[]);
        let as_value = |text: &str| self.filter.matches(&Content::Null, &Content::Text(text), &[]);
        let (is_found, is_decoded) = match &self.kind {
            Kind::Key => {
                // A schema decodes a string with its quotes.
                let unquoted = key.decoded.and_then(|json| serde_json::from_str::<String>(json).ok());
                let number = key.number().map(|number| number.to_string());
                let is_found =
                    [key.text(), unquoted.as_deref(), number.as_deref()].into_iter().flatten().any(as_key);
                // Four or eight printable bytes are a text or a number, and only the user knows which.
                let as_number = key.bytes.filter(|_| key.decoded.is_none()).and_then(self::number);
                let is_doubtful = as_number.is_some_and(|number| as_key(&number.to_string()));
                (is_found, (key.is_readable() || number.is_some()) && !is_doubtful)
            }
            Kind::Path(condition) => {
                let json = value.text().map(|text| text.trim_start_matches('\u{feff}'));
                (
                    json.is_some_and(|json| condition.matches(json)),
                    value.bytes.is_none() || json.is_some_and(is_json),
                )
            }
            Kind::Text => {
                // Most binary formats keep texts as they are.
                let mut raw = key
                    .bytes
                    .iter()
                    .chain(&value.bytes)
                    .chain(headers)
                    .map(|bytes| String::from_utf8_lossy(bytes));
                let has = |text: &str| as_value(text) || unescaped(text).is_some_and(|text| as_value(&text));
                let is_found =
                    key.decoded.into_iter().chain(value.decoded).any(has) || raw.any(|text| has(&text));
                (is_found, value.is_readable() && (key.is_readable() || key.number().is_some()))
            }
        };
        match (is_found, is_decoded) {
            (true, _) => Verdict::Found,
            (false, true) => Verdict::Other,
            (false, false) => Verdict::Undecoded,
        }
    }
}

impl<'a> RecordPart<'a> {
    /// Its text, unless it is null or binary.
    pub fn text(&self) -> Option<&'a str> {
        self.decoded.or_else(|| match Content::of(self.bytes) {
            Content::Text(text) => Some(text),
            _ => None,
        })
    }

    fn is_readable(&self) -> bool {
        self.bytes.is_none() || self.text().is_some()
    }

    fn number(&self) -> Option<i64> {
        self.bytes.filter(|_| self.text().is_none()).and_then(number)
    }
}

/// JSON without needless escapes: some encoders write `ü` as `\u00fc`, or `/` as `\/`.
fn unescaped(text: &str) -> Option<String> {
    text.contains('\\').then(|| serde_json::from_str::<Value>(text).ok())?.map(|json| json.to_string())
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Found, Other, Undecoded};
    use super::*;

    fn part(bytes: &[u8]) -> RecordPart<'_> {
        RecordPart { bytes: Some(bytes), decoded: None }
    }

    #[test]
    fn key_as_text_number_or_string_of_a_schema() {
        let judge = |key| RecordFilter::of_key("42").judge(key, part(b"42"), &[]);
        let decoded = RecordPart { decoded: Some("\"42\""), ..part(b"\0\0\0\0\x01\x0442") };
        assert_eq!([part(b"42"), part(b"\0\0\0\x2a"), decoded].map(judge), [Found; 3]);
        assert_eq!([part(b"420"), part(b"\0\0\0\x2b"), RecordPart::default()].map(judge), [Other; 3]);
        assert_eq!(judge(RecordPart { decoded: None, ..decoded }), Undecoded);
    }

    #[test]
    fn printable_number_as_key_is_in_doubt() {
        assert_eq!(RecordFilter::of_key("1094861636").judge(part(b"ABCD"), part(b""), &[]), Undecoded);
    }

    #[test]
    fn condition_finds_only_the_very_id() {
        let filter = RecordFilter::of_condition("id=1200").unwrap();
        let judge = |value: &str| filter.judge(RecordPart::default(), part(value.as_bytes()), &[]);
        assert_eq!(
            [r#"{"id":1200.0}"#, r#"{"id":"1200"}"#, r#"{"id":"12e2"}"#].map(judge),
            [Found, Found, Other]
        );
        assert!(RecordFilter::of_condition("id").is_err() && RecordFilter::of_condition("id!=7").is_err());
    }

    #[test]
    fn condition_cannot_judge_what_is_no_json() {
        let filter = RecordFilter::of_condition("id=7").unwrap();
        let judge = |value| filter.judge(RecordPart::default(), value, &[]);
        let values =
            [part(br#"{"id":7}"#), part(br#"{"id":8}"#), RecordPart::default(), part(b"id=7"), part(b"\xff")];
        assert_eq!(values.map(judge), [Found, Other, Other, Undecoded, Undecoded]);
    }

    #[test]
    fn text_is_found_behind_escapes_and_in_binary_data() {
        let filter = RecordFilter::of_text("Müller").unwrap();
        let judge = |value| filter.judge(RecordPart::default(), part(value), &[]);
        let values: [&[u8]; 4] = [br#"{"a":"M\u00fcller"}"#, b"\xff\x00M\xc3\xbcller", b"Meier", b"\xff\x00"];
        assert_eq!(values.map(judge), [Found, Found, Other, Undecoded]);
        assert_eq!(filter.judge(part(b""), part(b""), &["müller".as_bytes()]), Found);
        assert!(RecordFilter::of_text("").is_err() && RecordFilter::of_condition("").is_err());
    }
}
