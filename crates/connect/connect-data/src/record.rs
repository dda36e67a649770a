//! Records on their way between a connector and a topic.

use std::sync::Arc;

use bytestring::ByteString;

use crate::{Schema, Value};

/// A value with its schema, if it has one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaAndValue {
    /// The schema.
    pub schema: Option<Arc<Schema>>,
    /// The value.
    pub value: Value,
}

/// What the records of sources and sinks have in common: all that transforms see and change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The topic.
    pub topic: ByteString,
    /// The partition. Without one, the producer chooses it by the key.
    pub partition: Option<i32>,
    /// The key.
    pub key: SchemaAndValue,
    /// The value.
    pub value: SchemaAndValue,
    /// Milliseconds since 1970. Without them, the producer takes the time of sending.
    pub timestamp: Option<i64>,
    /// The headers.
    pub headers: Headers,
}

/// A record that a source connector has read from its system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceRecord {
    /// What is written to the topic.
    pub record: Record,
    /// The part of the system that it comes from, such as `{"server":"shop"}`.
    pub source_partition: Arc<SourceOffset>,
    /// Where reading goes on after this record. Records of a batch may share the offset of the last one, if
    /// the batch is to be repeated or kept as a whole.
    pub source_offset: Arc<SourceOffset>,
}

/// The fields of a source's partition or offset, each with a number, text, boolean or null.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceOffset(pub Vec<(ByteString, Value)>);

/// A record of a topic for a sink connector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SinkRecord {
    /// What was read from the topic, after the transforms.
    pub record: Record,
    /// Its offset in the partition.
    pub offset: i64,
    /// What its timestamp says.
    pub timestamp_type: TimestampType,
    /// Topic and partition before the transforms: offsets are committed for these.
    pub original: (ByteString, i32),
}

/// The moment that a record's timestamp tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampType {
    /// The record has none.
    NoTimestampType,
    /// The producer made the record.
    CreateTime,
    /// The broker appended the record.
    LogAppendTime,
}

/// A header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// Its key; several headers may have the same.
    pub key: ByteString,
    /// Its value.
    pub value: SchemaAndValue,
}

/// The headers of a record in their order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Headers(pub Vec<Header>);

impl SchemaAndValue {
    /// A value with its schema.
    pub fn new(schema: impl Into<Arc<Schema>>, value: impl Into<Value>) -> Self {
        Self { schema: Some(schema.into()), value: value.into() }
    }

    /// A value without a schema.
    pub fn schemaless(value: impl Into<Value>) -> Self {
        Self { schema: None, value: value.into() }
    }

    /// No value, as a tombstone has it.
    pub const fn null() -> Self {
        Self { schema: None, value: Value::Null }
    }
}

impl SourceOffset {
    /// The value of a field.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }
}

impl<K: Into<ByteString>, V: Into<Value>, const N: usize> From<[(K, V); N]> for SourceOffset {
    fn from(fields: [(K, V); N]) -> Self {
        Self(fields.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

impl Headers {
    /// Adds a header behind the others.
    pub fn add(&mut self, key: impl Into<ByteString>, value: SchemaAndValue) {
        self.0.push(Header { key: key.into(), value });
    }

    /// The last header with this key.
    pub fn last(&self, key: &str) -> Option<&SchemaAndValue> {
        self.0.iter().rev().find(|header| header.key == key).map(|header| &header.value)
    }

    /// Removes all headers with this key.
    pub fn remove(&mut self, key: &str) {
        self.0.retain(|header| header.key != key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_header_of_a_key_counts() {
        let mut headers = Headers::default();
        for (key, value) in [("a", 1), ("b", 2), ("a", 3)] {
            headers.add(key, SchemaAndValue::schemaless(value));
        }
        assert_eq!(headers.last("a"), Some(&SchemaAndValue::schemaless(3)));
        headers.remove("a");
        assert_eq!((headers.last("a"), headers.0.len()), (None, 1));
    }
}
