//! Records as server-sent events, which browsers read with `EventSource`.
//!
//! Each event's id is the position in all partitions after it. After a lost connection the browser sends the last id in the header
//! `Last-Event-ID`, and so goes on where it was, at any node.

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
    /// Behind an event with this id.
    After(Positions),
}

/// The key of the wanted records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFilter(String);

impl StreamSettings {
    /// Reads the query and the header `Last-Event-ID`, which comes first.
    ///
    /// # Errors
    ///
    /// A parameter is unknown or wrong.
    pub fn read(query: &str, last_event_id: Option<&str>) -> Result<Self, RestError> {
        let mut settings = Self { start: Start::Latest, key: None, format: None, key_type: None };
        for (name, value) in form_fields(query.as_bytes()) {
            match name.as_str() {
                "from" => settings.start = start(&value)?,
                "key" => settings.key = Some(KeyFilter(value)),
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
    RestError::new(400, format!("{value:?} is wrong in {place}; expected: {expected}"))
}

fn start(text: &str) -> Result<Start, RestError> {
    match text {
        "latest" => Ok(Start::Latest),
        "earliest" => Ok(Start::Earliest),
        _ => text
            .parse()
            .map(Start::After)
            .map_err(|_| wrong("from", text, "latest, earliest, or the id of an event such as 0:42,1:17")),
    }
}

impl KeyFilter {
    /// Whether a record has this key, as bytes or as shown in JSON.
    pub fn allows(&self, key: Option<&[u8]>, shown: &str) -> bool {
        let Some(key) = key else { return false };
        key == self.0.as_bytes()
            || shown == self.0
            || serde_json::from_str::<String>(shown).is_ok_and(|text| text == self.0)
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

/// Tells the browser a position without an event. It also keeps the connection open.
pub fn position_text(positions: &Positions) -> String {
    format!("id: {positions}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_event_comes_before_the_query() {
        let start = |query, id| StreamSettings::read(query, id).map(|settings| settings.start);
        let after = || Start::After("0:42,1:17".parse().unwrap());
        assert_eq!(start("", None), Ok(Start::Latest));
        assert_eq!(start("from=earliest", Some("")), Ok(Start::Earliest));
        assert_eq!(start("from=earliest", Some("0:42,1:17")), Ok(after()));
        assert_eq!(start("from=0%3A42,1:17", None), Ok(after()));
    }

    #[test]
    fn ticket_is_part_of_the_query() {
        let query = "from=earliest&ticket=1.ab";
        assert_eq!(StreamSettings::read(query, None).map(|settings| settings.start), Ok(Start::Earliest));
        assert_eq!(ticket(query).as_deref(), Some("1.ab"));
        assert_eq!(ticket("from=earliest"), None);
    }

    #[test]
    fn wrong_parameters_are_refused() {
        for query in ["from=yesterday", "format=xml", "key_type=long", "form=latest", "from=0:-1"] {
            assert_eq!(
                StreamSettings::read(query, None).map_err(|error| error.status()),
                Err(400),
                "{query}"
            );
        }
    }

    #[test]
    fn key_is_compared_as_text() {
        let filter = StreamSettings::read("key=7", None).unwrap().key.unwrap();
        assert!(filter.allows(Some(b"7"), "7"));
        assert!(filter.allows(Some(b"\0\0\0\0\x01\x027"), "\"7\""));
        assert!(!filter.allows(Some(b"77"), "77"));
        assert!(!filter.allows(None, "null"));
    }

    #[test]
    fn each_line_of_the_data_has_its_field() {
        let positions = "0:1,1:0".parse().unwrap();
        assert_eq!(event_text(&positions, "{\n\"a\":1}"), "id: 0:1,1:0\ndata: {\ndata: \"a\":1}\n\n");
        assert_eq!(position_text(&positions), "id: 0:1,1:0\n\n");
    }
}
