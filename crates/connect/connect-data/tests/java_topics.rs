//! Compares the records of the internal topics with those of Apache Kafka.
//!
//! `fixtures/topics.jsonl` has the records that a distributed worker of Apache Kafka 4.3.1 wrote while
//! connectors were created, paused, restarted, stopped and deleted.

use ottla_connect_data::Bytes;
use ottla_connect_data::topics::{ConfigRecord, OffsetKey, StatusRecord, offset_value, read_offset_value};
use serde_json::Value;

/// The records of a topic: keys with their values.
fn records(topic: &str) -> Vec<(String, Option<Bytes>)> {
    let lines = include_str!("fixtures/topics.jsonl").lines();
    let lines = lines.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let record = |line: Value| (text(&line["key"]).expect("key"), text(&line["value"]).map(Bytes::from));
    let found: Vec<_> = lines.filter(|line| line["topic"] == topic).map(record).collect();
    assert!(found.len() > 5);
    found
}

#[test]
fn configurations() {
    for (key, value) in records("cc") {
        let record = ConfigRecord::read(&key, value.as_ref()).expect(&key);
        assert_eq!(record.key(), key);
        match record {
            ConfigRecord::SessionKey => {}
            _ => assert_eq!(record.value(), value, "{key}"),
        }
    }
}

#[test]
fn offsets() {
    for (key, value) in records("co") {
        let read = OffsetKey::read(&Bytes::from(key.clone())).expect(&key);
        assert_eq!(*OffsetKey::new(read.connector, read.partition).bytes(), key);
        let offset = value.as_ref().map(|value| read_offset_value(value).expect(&key));
        assert_eq!(offset_value(offset.as_ref()), value);
    }
}

#[test]
fn statuses() {
    for (key, value) in records("cs") {
        let record = StatusRecord::read(&key, value.as_ref()).expect(&key);
        assert_eq!((record.key(), record.value()), (key, value));
    }
}
