//! A record as the receiver gets it.

use ottla_connect_data::json::JsonConverter;
use ottla_connect_data::{Bytes, SinkRecord, Value};
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

use crate::http::request::content;

/// The longest header with a key. Servers refuse requests whose headers have a few kilobytes.
pub(super) const KEY_CHARS_MAX: usize = 1024;

/// A request before it is signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message {
    /// Stays the same over repetitions, so that the receiver can drop them.
    pub(super) id: String,
    pub(super) content_type: String,
    pub(super) body: Vec<u8>,
    /// The header `ottla-key`.
    pub(super) key: Option<String>,
}

impl Message {
    /// Whether it is Debezium's event for a deleted row. Within a text of JSON, the quotation marks would be escaped.
    pub(super) fn is_deletion(&self) -> bool {
        const OPERATION: &[u8] = br#""op":"d""#;
        // Only times follow the operation.
        self.body.windows(OPERATION.len()).rev().take(300).any(|bytes| bytes == OPERATION)
    }

    /// Text and bytes are sent as they are, all else as JSON.
    ///
    /// # Errors
    ///
    /// The record has no value.
    pub(super) fn of(converter: &mut JsonConverter, record: &SinkRecord) -> Result<Self, String> {
        // A copy, since the record shares the bytes of a whole response of Kafka and may wait for hours.
        let body = content(converter, record)?.to_vec();
        Ok(Self { id: id_of(record), content_type: content_type(record, &body), body, key: None })
    }
}

/// The id must not hold a dot, as topics' names do. The time tells records of a topic from those of an older one with its name.
fn id_of(record: &SinkRecord) -> String {
    use md5::{Digest as _, Md5};
    let (topic, partition) = &record.original;
    let place = format!("{topic}/{partition}/{}/{}", record.offset, record.record.timestamp.unwrap_or(-1));
    let digits: String = Md5::digest(place).iter().map(|byte| format!("{byte:02x}")).collect();
    format!("msg_{digits}")
}

/// The one in the record's headers, such as those of webhooks in, or else what the body looks like.
fn content_type(record: &SinkRecord, body: &[u8]) -> String {
    let headers =
        record.record.headers.0.iter().filter(|header| header.key.eq_ignore_ascii_case("content-type"));
    let given = headers.filter_map(|header| match &header.value.value {
        Value::String(text) => Some(text.trim()),
        _ => None,
    });
    let is_valid = |text: &&str| text.contains('/') && text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if let Some(given) = given.filter(is_valid).last() {
        return given.to_owned();
    }
    match body.trim_ascii_start().first() {
        Some(b'{' | b'[') => "application/json",
        _ if std::str::from_utf8(body).is_ok() => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    }
    .to_owned()
}

/// What takes the place of the key for the order of a view's rows, whose keys are only numbers.
pub(super) fn order_of(record: &SinkRecord) -> Option<&[u8]> {
    match &record.record.headers.last("__ottla.order")?.value {
        Value::Bytes(bytes) => Some(bytes),
        other => other.as_str().map(str::as_bytes),
    }
}

/// The bytes by which records are in order with each other. None without a key.
pub(super) fn key_of(converter: &mut JsonConverter, record: &SinkRecord) -> Option<Bytes> {
    let key = &record.record.key;
    match &key.value {
        Value::Null => None,
        Value::Bytes(bytes) => Some(bytes.clone()),
        Value::String(text) => Some(text.clone().into_bytes()),
        other => converter.write(key.schema.as_ref(), other).ok()?,
    }
}

/// A key as a header can have it: `%XX` stands for each byte that is no visible ASCII, and for `%`. None if that is too long.
pub(super) fn key_header(key: &[u8]) -> Option<String> {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');
    let header = percent_encode(&key[..key.len().min(KEY_CHARS_MAX + 1)], ESCAPED).to_string();
    (header.len() <= KEY_CHARS_MAX).then_some(header)
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::json::JsonOptions;
    use ottla_connect_data::{Record, SchemaAndValue, TimestampType};

    use super::*;

    fn record(value: SchemaAndValue, content_type: Option<&str>) -> SinkRecord {
        let mut record = Record { topic: "a.b".into(), value, timestamp: Some(5), ..Record::default() };
        if let Some(text) = content_type {
            record.headers.add("Content-Type", SchemaAndValue::schemaless(text));
        }
        let original = ("a.b".into(), 0);
        SinkRecord { record, offset: 7, timestamp_type: TimestampType::CreateTime, original }
    }

    fn converter() -> JsonConverter {
        JsonConverter::new(JsonOptions { schemas_enable: false, ..JsonOptions::default() }).unwrap()
    }

    #[test]
    fn content_type_is_given_or_guessed() {
        for (value, given, expected) in [
            ("{\"a\":1}", None, "application/json"),
            (" [1]", Some(""), "application/json"),
            ("a\u{e4}", None, "text/plain; charset=utf-8"),
            ("a=1", Some("application/x-www-form-urlencoded"), "application/x-www-form-urlencoded"),
            ("{}", Some("a/b\r\nX: y"), "application/json"),
        ] {
            let message =
                Message::of(&mut converter(), &record(SchemaAndValue::schemaless(value), given)).unwrap();
            assert_eq!((&*message.content_type, &*message.body), (expected, value.as_bytes()));
        }
        let bytes = record(SchemaAndValue::schemaless(vec![0xff_u8, 0]), None);
        assert_eq!(Message::of(&mut converter(), &bytes).unwrap().content_type, "application/octet-stream");
        assert!(Message::of(&mut converter(), &record(SchemaAndValue::null(), None)).is_err());
    }

    #[test]
    fn deletion_of_debezium_is_recognized() {
        let is_deletion = |value: &str| {
            Message::of(&mut converter(), &record(SchemaAndValue::schemaless(value), None))
                .unwrap()
                .is_deletion()
        };
        assert!(is_deletion(r#"{"before":{"id":1},"after":null,"op":"d","ts_ms":1}"#));
        assert!(!is_deletion(r#"{"after":{"note":"\"op\":\"d\""},"op":"u"}"#));
    }

    #[test]
    fn id_depends_on_the_place_of_the_record() {
        let first = record(SchemaAndValue::schemaless("a"), None);
        let id = id_of(&first);
        assert!(id.len() == 36 && id.starts_with("msg_") && !id.contains('.'), "{id}");
        assert_eq!(id, id_of(&record(SchemaAndValue::schemaless("b"), None)));
        let mut others = [first.clone(), first.clone(), first];
        others[0].offset = 8;
        others[1].original.1 = 1;
        others[2].record.timestamp = Some(6);
        assert!(others.iter().all(|other| id_of(other) != id));
    }

    #[test]
    fn keys_of_all_types_have_bytes() {
        let key = |value: SchemaAndValue| {
            let mut record = record(SchemaAndValue::null(), None);
            record.record.key = value;
            key_of(&mut converter(), &record).map(|bytes| bytes.to_vec())
        };
        assert_eq!(key(SchemaAndValue::null()), None);
        assert_eq!(key(SchemaAndValue::schemaless("a")), Some(b"a".to_vec()));
        assert_eq!(key(SchemaAndValue::schemaless(b"a".to_vec())), Some(b"a".to_vec()));
        assert_eq!(key(SchemaAndValue::schemaless(7_i64)), Some(b"7".to_vec()));
    }

    #[test]
    fn key_stays_within_its_header() {
        assert_eq!(key_header(b"card-77\0 100%\r\n\xff").unwrap(), "card-77%00%20100%25%0D%0A%FF");
        assert_eq!(key_header(&[b'a'; KEY_CHARS_MAX + 1]), None);
    }
}
