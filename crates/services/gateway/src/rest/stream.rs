//! Records as server-sent events, which browsers read with `EventSource`.
//!
//! Each event's id is the position in all partitions after it. After a lost connection the browser sends the last id in the header
//! `Last-Event-ID`, and so goes on where it was, at any node.

use std::ops::Range;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::{Span, SpanRelativeTo};

use super::error::RestError;
use super::format::Format;
use super::key::KeyType;
use crate::shared::fanout::Positions;
use crate::webhook::form_fields;

/// What `GET /stream/TOPIC?from=latest&key=7` asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSettings {
    /// Where to begin.
    pub start: Start,
    /// Only records with this key.
    pub key: Option<KeyFilter>,
    /// The format of keys and values. Without one they are shown as JSON, as text, or in base64.
    pub format: Option<Format>,
    /// The type of the keys, which comes before the format.
    pub key_type: Option<KeyType>,
}

/// Where a stream begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// With the next record.
    Latest,
    /// With the first record.
    Earliest,
    /// With the first record of each partition that is at most so old.
    Ago {
        /// The age in milliseconds.
        ms: i64,
    },
    /// Behind an event with this id.
    After(Positions),
}

/// Which stars in a key stand for any text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stars {
    /// All but `\*` and those between two letters or digits, as in `5*3`.
    #[default]
    OutsideWords,
    /// All but `\*`.
    Wildcard,
    /// None.
    Literal,
}

/// The keys of the wanted records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFilter {
    /// The texts between the wildcards; at least one.
    parts: Vec<String>,
}

impl StreamSettings {
    /// Reads the query and the header `Last-Event-ID`, which comes first.
    ///
    /// # Errors
    ///
    /// A parameter is unknown or wrong.
    pub fn read(query: &str, last_event_id: Option<&str>, stars: Stars) -> Result<Self, RestError> {
        let mut settings = Self { start: Start::Latest, key: None, format: None, key_type: None };
        for (name, value) in form_fields(query.as_bytes()) {
            match name.as_str() {
                "from" => settings.start = start(&value)?,
                "key" => settings.key = Some(KeyFilter::new(&value, stars)),
                "format" => {
                    let known = Format::of(&value);
                    let expected = "binary, json, avro, jsonschema or protobuf";
                    settings.format = Some(known.ok_or_else(|| wrong("format", &value, expected))?);
                }
                "key_type" => {
                    let known = KeyType::of(&value);
                    settings.key_type = Some(
                        known.ok_or_else(|| wrong("key_type", &value, "int, bigint, double or varchar"))?,
                    );
                }
                // It stands for a login, which was checked before.
                "ticket" => {}
                other => return Err(wrong("the query", other, "from, key, key_type, format and ticket")),
            }
        }
        if let Some(id) = last_event_id.filter(|id| !id.is_empty()) {
            settings.start = start(id)?;
        }
        Ok(settings)
    }
}

/// The ticket in a query, if there is one.
pub fn ticket(query: &str) -> Option<String> {
    form_fields(query.as_bytes()).into_iter().find(|(name, _)| name == "ticket").map(|(_, ticket)| ticket)
}

fn wrong(place: &str, value: &str, expected: &str) -> RestError {
    RestError::new(400, format!("{value:?} is invalid in {place}; expected: {expected}"))
}

fn start(text: &str) -> Result<Start, RestError> {
    match text {
        "latest" => Ok(Start::Latest),
        "earliest" => Ok(Start::Earliest),
        _ => text.parse().ok().map(Start::After).or_else(|| age(text)).ok_or_else(|| {
            wrong(
                "from",
                text,
                "latest, earliest, an age such as 90s, 1h or 7d, or the id of an event such as 0:42,1:17",
            )
        }),
    }
}

/// Months and years have no fixed length, and are refused.
fn age(text: &str) -> Option<Start> {
    let age = text.parse::<Span>().ok()?.abs().to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    Some(Start::Ago { ms: age.as_millis().try_into().ok()? })
}

impl KeyFilter {
    fn new(pattern: &str, stars: Stars) -> Self {
        if stars == Stars::Literal {
            return Self { parts: vec![pattern.to_owned()] };
        }
        let mut parts: Vec<String> = Vec::new();
        for part in pattern.split('*') {
            let is_in_word = |before: &str| {
                before.ends_with(char::is_alphanumeric) && part.starts_with(char::is_alphanumeric)
            };
            match parts.last_mut() {
                Some(before) if before.ends_with('\\') => {
                    before.pop();
                    before.extend(["*", part]);
                }
                Some(before) if stars == Stars::OutsideWords && is_in_word(before) => {
                    before.extend(["*", part])
                }
                _ => parts.push(part.to_owned()),
            }
        }
        Self { parts }
    }

    fn matches(&self, key: &str) -> bool {
        let [first, middle @ .., last] = &self.parts[..] else { return self.parts == [key] };
        let between = key.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
        let Some(mut rest) = between else { return false };
        for part in middle {
            let Some((_, behind)) = rest.split_once(part.as_str()) else { return false };
            rest = behind;
        }
        true
    }

    /// Whether a record has this key, as bytes or as shown in JSON.
    pub fn allows(&self, key: Option<&[u8]>, shown: &str) -> bool {
        let Some(key) = key else { return false };
        // A part of a text in base64 says nothing about the key.
        if self.parts.len() > 1 && shown.trim_matches('"') == BASE64_STANDARD.encode(key) {
            return self.matches(&String::from_utf8_lossy(key));
        }
        str::from_utf8(key).is_ok_and(|key| self.matches(key))
            || self.matches(shown)
            || serde_json::from_str::<String>(shown).is_ok_and(|text| self.matches(&text))
    }
}

/// An event with a record.
pub fn event_text(positions: &Positions, data: &str) -> String {
    let mut text = format!("id: {positions}\n");
    // JSON may have line breaks between its parts.
    for line in data.split(['\n', '\r']) {
        text.push_str("data: ");
        text.push_str(line);
        text.push('\n');
    }
    text.push('\n');
    text
}

/// Tells the browser of offsets whose records were removed before it got them. The event has a name, so `onmessage` does not get it.
pub fn skipped_text(positions: &Positions, partition: i32, offsets: &Range<i64>) -> String {
    let data = serde_json::json!({
        "partition": partition,
        "first_offset": offsets.start,
        "last_offset": offsets.end - 1,
        "message": "retention or a deletion has removed these records before the stream read them",
    });
    format!("event: skipped\n{}", event_text(positions, &data.to_string()))
}

/// Tells the browser a position without an event. It also keeps the connection open.
pub fn position_text(positions: &Positions) -> String {
    format!("id: {positions}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_event_comes_before_the_query() {
        let start =
            |query, id| StreamSettings::read(query, id, Stars::default()).map(|settings| settings.start);
        let after = || Start::After("0:42,1:17".parse().unwrap());
        assert_eq!(start("", None), Ok(Start::Latest));
        assert_eq!(start("from=earliest", Some("")), Ok(Start::Earliest));
        assert_eq!(start("from=earliest", Some("0:42,1:17")), Ok(after()));
        assert_eq!(start("from=0%3A42,1:17", None), Ok(after()));
    }

    #[test]
    fn ticket_is_part_of_the_query() {
        let query = "from=earliest&ticket=1.ab";
        assert_eq!(
            StreamSettings::read(query, None, Stars::default()).map(|settings| settings.start),
            Ok(Start::Earliest)
        );
        assert_eq!(ticket(query).as_deref(), Some("1.ab"));
        assert_eq!(ticket("from=earliest"), None);
    }

    #[test]
    fn wrong_parameters_are_refused() {
        for query in [
            "from=yesterday",
            "from=60",
            "from=1mo",
            "format=xml",
            "key_type=long",
            "form=latest",
            "from=0:-1",
        ] {
            assert_eq!(
                StreamSettings::read(query, None, Stars::default()).map_err(|error| error.status()),
                Err(400),
                "{query}"
            );
        }
    }

    #[test]
    fn key_is_compared_as_text() {
        let filter = StreamSettings::read("key=7", None, Stars::default()).unwrap().key.unwrap();
        assert!(filter.allows(Some(b"7"), "7"));
        assert!(filter.allows(Some(b"\0\0\0\0\x01\x027"), "\"7\""));
        assert!(!filter.allows(Some(b"77"), "77"));
        assert!(!filter.allows(None, "null"));
    }

    #[test]
    fn start_by_age() {
        for (age, ms) in [("90s", 90_000), ("1h", 3_600_000), ("1h30m", 5_400_000), ("7d", 604_800_000)] {
            assert_eq!(
                StreamSettings::read(&format!("from={age}"), None, Stars::default()).unwrap().start,
                Start::Ago { ms }
            );
        }
        let resumed = StreamSettings::read("from=1h", Some("0:4"), Stars::default()).unwrap();
        assert_eq!(resumed.start, Start::After("0:4".parse().unwrap()));
    }

    #[test]
    fn star_in_a_key_stands_for_any_text() {
        for (pattern, key, expected) in [
            ("truck-*", "truck-7", true),
            ("truck-*", "truck-", true),
            ("truck-*", "a-truck-7", false),
            ("*/heat", "hall/2/heat", true),
            ("hall/*/*/heat", "hall/2/heat", false),
            ("a*b*c", "a-c-b-c", true),
            ("ab*ba", "aba", false),
            (r"5\*3", "5*3", true),
            (r"5\*3", "523", false),
            (r"a\b", r"a\b", true),
        ] {
            let shown = serde_json::Value::from(key).to_string();
            assert_eq!(
                KeyFilter::new(pattern, Stars::Wildcard).allows(Some(key.as_bytes()), &shown),
                expected,
                "{pattern} {key}"
            );
        }
        assert!(KeyFilter::new("4*", Stars::Wildcard).allows(Some(&42_i32.to_be_bytes()), "42"));
        assert!(!KeyFilter::new("*", Stars::Wildcard).allows(None, "null"));
    }

    #[test]
    fn star_does_not_match_base64() {
        let allows =
            |pattern| KeyFilter::new(pattern, Stars::Wildcard).allows(Some(b"truck"), "\"dHJ1Y2s=\"");
        assert_eq!(["tr*", "dHJ1Y2s=", "d*", "*2*"].map(allows), [true, true, false, false]);
    }

    #[test]
    fn each_line_of_the_data_has_its_field() {
        let positions = "0:1,1:0".parse().unwrap();
        assert_eq!(event_text(&positions, "{\n\"a\":1}"), "id: 0:1,1:0\ndata: {\ndata: \"a\":1}\n\n");
        assert_eq!(position_text(&positions), "id: 0:1,1:0\n\n");
    }

    #[test]
    fn star_in_a_word_is_a_star_unless_the_node_says_otherwise() {
        for (pattern, key, expected) in [
            ("a*b", "a*b", [true, true, true]),
            ("a*b", "a-b", [false, true, false]),
            ("a**b", "a-b", [true, true, false]),
            ("*tea*", "green tea", [true, true, false]),
            ("hall/*/heat", "hall/2/heat", [true, true, false]),
            (r"a\*", r"a\*", [false, false, true]),
        ] {
            let allows = |stars| KeyFilter::new(pattern, stars).allows(Some(key.as_bytes()), "null");
            assert_eq!(
                [Stars::OutsideWords, Stars::Wildcard, Stars::Literal].map(allows),
                expected,
                "{pattern} {key}"
            );
        }
    }
}
