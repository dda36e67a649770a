//! Adds schema ids to records and resolves them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::client::{RegistryError, SchemaRegistry, SchemaText, remember};
use super::framing::{SchemaId, Unframed, frame, unframe};

/// The part of a record that a schema describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// How the subject for a topic's schemas is chosen: `value.subject.name.strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`
    #[default]
    TopicName,
    /// The full name of the record's type.
    RecordName,
    /// `TOPIC-` and the full name of the record's type.
    TopicRecordName,
}

/// The configuration of a serializer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SerializerConfig {
    /// Whether missing schemas are registered: `auto.register.schemas`.
    pub registers: bool,
    /// Whether the latest schema of the subject is used instead of the record's: `use.latest.version`. It is fetched once for
    /// each subject.
    pub uses_latest: bool,
    /// Whether schemas are normalized: `normalize.schemas`.
    pub normalizes: bool,
    /// The strategy for keys.
    pub key_subject: SubjectStrategy,
    /// The strategy for values.
    pub value_subject: SubjectStrategy,
}

/// Puts schema ids before the data of records. Clones share their caches.
#[derive(Debug, Clone)]
pub struct Serializer {
    registry: SchemaRegistry,
    config: SerializerConfig,
    /// The ids of the latest schemas, by subject.
    latest: Arc<Mutex<HashMap<String, i32>>>,
}

/// Finds the schemas of records.
#[derive(Debug, Clone)]
pub struct Deserializer {
    registry: SchemaRegistry,
}

/// A record's data with its schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deserialized<'a> {
    /// Identifies the schema.
    pub id: SchemaId,
    /// The schema.
    pub schema: Arc<SchemaText>,
    /// The data after the schema id. For Protobuf it begins with the message index.
    pub payload: &'a [u8],
}

/// Why the schema of a record cannot be found.
#[derive(Debug, thiserror::Error)]
pub enum DeserializeError {
    /// The record has no schema id.
    #[error(transparent)]
    Unframed(#[from] Unframed),
    /// The registry returned an error.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl SubjectStrategy {
    /// The strategy with this name of a Confluent class; the package may be omitted.
    pub fn of(name: &str) -> Option<Self> {
        match name.rsplit('.').next()? {
            "TopicNameStrategy" => Some(Self::TopicName),
            "RecordNameStrategy" => Some(Self::RecordName),
            "TopicRecordNameStrategy" => Some(Self::TopicRecordName),
            _ => None,
        }
    }

    /// The subject for the keys or values of a topic. `record` is the full name of their type.
    pub fn subject(self, topic: &str, part: Part, record: &str) -> String {
        match self {
            Self::TopicName => format!("{topic}-{}", if part == Part::Key { "key" } else { "value" }),
            Self::RecordName => record.to_owned(),
            Self::TopicRecordName => format!("{topic}-{record}"),
        }
    }
}

impl Default for SerializerConfig {
    fn default() -> Self {
        Self {
            registers: true,
            uses_latest: false,
            normalizes: false,
            key_subject: SubjectStrategy::default(),
            value_subject: SubjectStrategy::default(),
        }
    }
}

impl Serializer {
    /// Creates a serializer that uses this registry.
    pub fn new(registry: SchemaRegistry, config: SerializerConfig) -> Self {
        Self { registry, config, latest: Arc::default() }
    }

    /// Returns the id of the schema followed by `payload`. `record` is the full name of the record's type, which only some
    /// strategies need.
    ///
    /// # Errors
    ///
    /// The registry does not know the schema or refuses it.
    pub async fn serialize(
        &self,
        topic: &str,
        part: Part,
        schema: &SchemaText,
        record: &str,
        payload: &[u8],
    ) -> Result<Vec<u8>, RegistryError> {
        let SerializerConfig { registers, uses_latest, normalizes, key_subject, value_subject } = self.config;
        let strategy = if part == Part::Key { key_subject } else { value_subject };
        let subject = strategy.subject(topic, part, record);
        let id = if uses_latest {
            self.latest(subject).await?
        } else {
            self.registry.id(&subject, schema, registers, normalizes).await?
        };
        Ok(frame(id, payload))
    }

    async fn latest(&self, subject: String) -> Result<i32, RegistryError> {
        if let Some(id) = self.latest.lock().get(&subject) {
            return Ok(*id);
        }
        let id = self.registry.version(&subject, "latest").await?.id;
        remember(&mut self.latest.lock(), subject, id);
        Ok(id)
    }
}

impl Deserializer {
    /// Creates a deserializer that uses this registry.
    pub fn new(registry: SchemaRegistry) -> Self {
        Self { registry }
    }

    /// Splits a record's data and finds the schema. `header` is the record's `__key_schema_id` or `__value_schema_id`.
    ///
    /// # Errors
    ///
    /// The data has no schema id, or the registry does not know the schema.
    pub async fn deserialize<'a>(
        &self,
        bytes: &'a [u8],
        header: Option<&[u8]>,
    ) -> Result<Deserialized<'a>, DeserializeError> {
        let framed = unframe(bytes, header)?;
        let schema = self.registry.schema(framed.schema).await?;
        Ok(Deserialized { id: framed.schema, schema, payload: framed.payload })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_of_each_strategy() {
        let subject =
            |name: &str| SubjectStrategy::of(name).map(|strategy| strategy.subject("t", Part::Key, "a.R"));
        let package = "io.confluent.kafka.serializers.subject.";
        assert_eq!(subject(&format!("{package}TopicNameStrategy")).as_deref(), Some("t-key"));
        assert_eq!(subject(&format!("{package}RecordNameStrategy")).as_deref(), Some("a.R"));
        assert_eq!(subject("TopicRecordNameStrategy").as_deref(), Some("t-a.R"));
        assert_eq!(subject("MyStrategy"), None);
    }
}
