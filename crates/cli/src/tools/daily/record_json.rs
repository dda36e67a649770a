//! Records as lines of JSON, which `consume --json` writes and `produce --json` reads.
//!
//! Key, value and header values are strings or null. Bytes that are not UTF-8 are in Base64, in a field of their own:
//! `value_base64` instead of `value`. Times are in UTC.
//!
//! If a key or value has a schema, its decoded JSON is in `key_decoded` or `value_decoded`. The raw bytes are there as
//! well, so that the record can be copied.
//!
//! A null value deletes the key from a compacted topic, so that only an explicit `null` counts as one. A record without
//! `value`, and unknown fields, are errors.

use std::borrow::Cow;
use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp as Time;
use ottla_cli_frame::most_similar;
use ottla_cli_kafka::console_producer::{LineHeader, LineRecord};
use ottla_client::consumer::ConsumerRecord;
use ottla_record::Timestamp;
use serde_json::{Map, Value, json};

const KEY: &str = "key";
const VALUE: &str = "value";
const HEADERS: &str = "headers";
const TIMESTAMP: &str = "timestamp";
/// The suffix of a field that holds decoded JSON.
const DECODED: &str = "_decoded";
/// Fields that `produce` ignores: the position of the original record, and the decoded key and value.
const IGNORED: [&str; 5] = ["topic", "partition", "offset", "key_decoded", "value_decoded"];

/// The decoded JSON of a record's key and value, if they have schemas.
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
}
/// The suffix of a field that is in Base64.
const ENCODED: &str = "_base64";

pub(crate) fn write(record: &ConsumerRecord<'_>, decoded: &Decoded, out: &mut dyn Write) -> io::Result<()> {
    let mut object = Map::new();
    object.insert("topic".to_owned(), json!(record.topic()));
    object.insert("partition".to_owned(), json!(record.partition()));
    object.insert("offset".to_owned(), json!(record.offset().0));
    object.insert(TIMESTAMP.to_owned(), time_text(record.timestamp()));
    put(&mut object, KEY, record.key());
    put(&mut object, VALUE, record.value());
    let headers = record.headers().map(|(key, value)| {
        let mut header = Map::new();
        put(&mut header, KEY, Some(key));
        put(&mut header, VALUE, value);
        Value::Object(header)
    });
    object.insert(HEADERS.to_owned(), headers.collect());
    writeln!(out, "{}", with_decoded(&Value::Object(object).to_string(), decoded))
}

/// Appends the decoded JSON to an object as text, since parsing it could lose digits of numbers.
fn with_decoded(object: &str, decoded: &Decoded) -> String {
    let mut text = object.strip_suffix('}').unwrap_or(object).to_owned();
    for (name, json) in [(KEY, &decoded.key), (VALUE, &decoded.value)] {
        if let Some(json) = json {
            text.push_str(&format!(",\"{name}{DECODED}\":{json}"));
        }
    }
    text + "}"
}

fn time_text(timestamp: Timestamp) -> Value {
    let time = Some(timestamp.0).filter(|ms| *ms >= 0).and_then(|ms| Time::from_millisecond(ms).ok());
    time.map_or(Value::Null, |time| json!(format!("{time:.3}")))
}

fn put(object: &mut Map<String, Value>, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(|bytes| (bytes, std::str::from_utf8(bytes))) {
        None => object.insert(name.to_owned(), Value::Null),
        Some((_, Ok(text))) => object.insert(name.to_owned(), json!(text)),
        Some((bytes, Err(_))) => object.insert(format!("{name}{ENCODED}"), json!(STANDARD.encode(bytes))),
    };
}

/// Parses a line into a record. Ignores the position of the original record and the decoded key and value.
pub(crate) fn read(line: &[u8]) -> Result<LineRecord<'static>, String> {
    let value: Value = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    let Value::Object(mut object) = value else { return Err(expected("the line")) };
    let (key, value) = (take(&mut object, KEY)?, take(&mut object, VALUE)?);
    let headers = match object.remove(HEADERS) {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(headers)) => headers.into_iter().map(header).collect::<Result<_, _>>()?,
        Some(_) => return Err(format!("{HEADERS} is not a list of objects with a {KEY} and a {VALUE}")),
    };
    let timestamp = time(object.remove(TIMESTAMP).as_ref())?;
    object.retain(|name, _| !IGNORED.contains(&name.as_str()));
    let unknown = refuse_unknown(&object, "a record", &[KEY, VALUE, HEADERS, TIMESTAMP]);
    let Some(value) = value else {
        let unknown = unknown.err().map(|why| format!(", and {why}")).unwrap_or_default();
        return Err(format!(
            "it has no field \"{VALUE}\"{unknown}. To delete a key from a compacted topic, write \"{VALUE}\": null"
        ));
    };
    unknown?;
    Ok(LineRecord { key: key.flatten().map(Cow::Owned), value: value.map(Cow::Owned), headers, timestamp })
}

fn expected(what: &str) -> String {
    format!("{what} is not an object such as {{\"key\": \"k\", \"value\": \"v\"}}")
}

fn header(header: Value) -> Result<LineHeader<'static>, String> {
    let Value::Object(mut object) = header else { return Err(expected("a header")) };
    let (key, value) = (take(&mut object, KEY)?, take(&mut object, VALUE)?);
    refuse_unknown(&object, "a header", &[KEY, VALUE])?;
    let (Some(Some(key)), Some(value)) = (key, value) else { return Err(expected("a header")) };
    Ok((Cow::Owned(key), value.map(Cow::Owned)))
}

/// Fails if fields are left in an object once all known ones are taken out.
fn refuse_unknown(left: &Map<String, Value>, what: &str, known: &[&str]) -> Result<(), String> {
    let Some(name) = left.keys().next() else { return Ok(()) };
    let similar = most_similar(name, known.iter().copied());
    let similar = similar.map_or_else(|| ".".to_owned(), |similar| format!(", did you mean {similar}?"));
    Err(format!("{name:?} is not a field of {what}{similar} Its fields are {}", known.join(", ")))
}

/// Takes a field out, or its Base64 form. `None` if neither exists, `Some(None)` if it is null.
fn take(object: &mut Map<String, Value>, name: &str) -> Result<Option<Option<Vec<u8>>>, String> {
    let encoded_name = format!("{name}{ENCODED}");
    match (object.remove(name), object.remove(&encoded_name)) {
        (None, None) => Ok(None),
        (Some(_), Some(_)) => Err(format!("it has both {name} and {encoded_name}")),
        (Some(Value::Null), None) => Ok(Some(None)),
        (Some(Value::String(text)), None) => Ok(Some(Some(text.into_bytes()))),
        (Some(_), None) => Err(format!("{name} must be a string or null")),
        (None, Some(Value::String(text))) => match STANDARD.decode(text) {
            Ok(bytes) => Ok(Some(Some(bytes))),
            Err(error) => Err(format!("{encoded_name} is not valid Base64: {error}")),
        },
        (None, Some(_)) => Err(format!("{encoded_name} must be a string")),
    }
}

fn time(value: Option<&Value>) -> Result<Option<Timestamp>, String> {
    let wrong = || format!("{TIMESTAMP} is not a valid time such as 2026-11-21T10:00:00.000Z");
    match value {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => {
            let time: Time = text.parse().map_err(|_| wrong())?;
            Ok(Some(Timestamp(time.as_millisecond())))
        }
        Some(_) => Err(wrong()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(text: &str) -> Option<Cow<'_, [u8]>> {
        Some(Cow::Borrowed(text.as_bytes()))
    }

    #[test]
    fn binary_data_is_in_a_base64_field() {
        let mut object = Map::new();
        put(&mut object, "key", Some("é\n".as_bytes()));
        put(&mut object, "value", Some(b"\xff\x00"));
        put(&mut object, "none", None);
        assert_eq!(Value::Object(object).to_string(), r#"{"key":"é\n","value_base64":"/wA=","none":null}"#);
    }

    #[test]
    fn times_have_milliseconds() {
        assert_eq!(time_text(Timestamp(1_795_603_412_140)), json!("2026-11-25T10:43:32.140Z"));
        assert_eq!(time_text(Timestamp(-1)), Value::Null);
    }

    #[test]
    fn lines_become_records() {
        let line = r#"{"topic":"t","partition":3,"offset":9,"timestamp":"2026-11-25T10:43:32.140Z","key":"k",
            "value_base64":"/wA=","headers":[{"key":"h","value":null}]}"#;
        let expected = LineRecord {
            key: bytes("k"),
            value: Some(Cow::Borrowed(b"\xff\x00")),
            headers: vec![(Cow::Borrowed(b"h"), None)],
            timestamp: Some(Timestamp(1_795_603_412_140)),
        };
        assert_eq!(read(line.as_bytes()), Ok(expected));
        assert_eq!(read(br#"{"value":"v"}"#), Ok(LineRecord { value: bytes("v"), ..LineRecord::default() }));
        let deletion = LineRecord { key: bytes("k"), ..LineRecord::default() };
        assert_eq!(read(br#"{"key":"k","value":null}"#), Ok(deletion));
    }

    #[test]
    fn decoded_json_is_beside_the_bytes() {
        let decoded = Decoded { key: None, value: Some("{\"id\":73314510714175488123}".to_owned()) };
        let line = with_decoded(r#"{"key":"k","value":"\u0000","headers":[]}"#, &decoded);
        let expected =
            r#"{"key":"k","value":"\u0000","headers":[],"value_decoded":{"id":73314510714175488123}}"#;
        assert_eq!(line, expected);
        let copy = LineRecord { key: bytes("k"), value: bytes("\0"), ..LineRecord::default() };
        assert_eq!(read(line.as_bytes()), Ok(copy));
    }

    #[test]
    fn only_explicit_null_is_a_tombstone() {
        let none = "it has no field \"value\". To delete a key from a compacted topic, write \"value\": null";
        for (line, message) in [
            (r#"{"key":"ann"}"#, none),
            ("{}", none),
            (
                r#"{"key":"ann","amount":13}"#,
                "it has no field \"value\", and \"amount\" is not a field of a record. Its fields are key, value, headers, timestamp. To delete \
                 a key from a compacted topic, write \"value\": null",
            ),
            (
                r#"{"Key":"ann","value":"13"}"#,
                "\"Key\" is not a field of a record, did you mean key? Its fields are key, value, headers, timestamp",
            ),
            (r#"{"key":"ann","value_base64":null}"#, "value_base64 must be a string"),
            (r#"{"key":"ann","value":null,"value_base64":"/wA="}"#, "it has both value and value_base64"),
            (
                r#"{"value":"v","headers":[{"key":"h"}]}"#,
                "a header is not an object such as {\"key\": \"k\", \"value\": \"v\"}",
            ),
            (
                r#"{"value":"v","headers":[{"key":"h","text":"x","value":null}]}"#,
                "\"text\" is not a field of a header. Its fields are key, value",
            ),
        ] {
            assert_eq!(read(line.as_bytes()).unwrap_err(), message, "{line}");
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (line, message) in [
            ("hello", "expected value at line 1 column 1"),
            ("7", "the line is not an object such as {\"key\": \"k\", \"value\": \"v\"}"),
            (r#"{"value":{"a":1}}"#, "value must be a string or null"),
            (r#"{"key_base64":"?"}"#, "key_base64 is not valid Base64: Invalid symbol 63, offset 0."),
            (r#"{"timestamp":7}"#, "timestamp is not a valid time such as 2026-11-21T10:00:00.000Z"),
            (r#"{"headers":{}}"#, "headers is not a list of objects with a key and a value"),
        ] {
            assert_eq!(read(line.as_bytes()).unwrap_err(), message, "{line}");
        }
    }
}
