//! Turns keys and values with a schema in the registry into JSON.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::{RegistryError, SchemaId, split_message_index, unframe_record};
use ottla_registry::{FetchError, Schemas};
use ottla_schema::{DataType, Form, Schema};
use ottla_service::ServiceClient;

use crate::error::{QueryError, Result, code};

/// Bytes of other formats can look like the id of a schema. After this many unknown ids, the registry is not asked any more.
const UNKNOWN_MAX: usize = 50;

/// The key or the value of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Key,
    Value,
}

/// The schemas that records were written with.
pub(super) struct WriterSchemas {
    registry: Option<ServiceClient>,
    /// The schema whose aliases and defaults apply to values. It must be set before a schema is fetched.
    pub(super) reader: Option<Arc<Schema>>,
    known: HashMap<SchemaId, Option<KnownSchema>>,
    unknown_count: usize,
}

struct KnownSchema {
    written: Arc<Schema>,
    /// As the reader sees it, if that differs.
    resolved: Option<Schema>,
}

impl Part {
    pub(super) fn of<'a>(self, record: &ConsumerRecord<'a>) -> Option<&'a [u8]> {
        if self == Self::Key { record.key() } else { record.value() }
    }

    fn unframe<'a>(self, record: &ConsumerRecord<'a>) -> Option<(SchemaId, Cow<'a, [u8]>)> {
        let name: &[u8] = if self == Self::Key { b"__key_schema_id" } else { b"__value_schema_id" };
        let header = record.headers().filter(|(key, _)| *key == name).last().and_then(|(_, value)| value);
        unframe_record(self.of(record)?, header).ok()
    }
}

impl WriterSchemas {
    pub(super) fn new(registry: Option<ServiceClient>, reader: Option<Arc<Schema>>) -> Self {
        Self { registry, reader, known: HashMap::new(), unknown_count: 0 }
    }

    /// The ids in these records that have not been [fetched](Self::fetch).
    pub(super) fn missing<'a>(
        &self,
        records: impl Iterator<Item = ConsumerRecord<'a>>,
        part: Part,
    ) -> Vec<SchemaId> {
        let mut missing = Vec::new();
        for (id, _) in records.filter_map(|record| part.unframe(&record)) {
            if missing.len() < 1000 && !self.known.contains_key(&id) && !missing.contains(&id) {
                missing.push(id);
            }
        }
        missing
    }

    /// An id that the registry does not know is no error.
    pub(super) async fn fetch(&mut self, ids: Vec<SchemaId>) -> Result<()> {
        for id in ids {
            if self.unknown_count >= UNKNOWN_MAX {
                break;
            }
            let schema = match self.schemas().await?.get(id).await {
                Ok(written) => {
                    let resolved = self.reader.as_ref().and_then(|reader| written.read_as(reader, |_| false));
                    Some(KnownSchema { written, resolved })
                }
                Err(FetchError::Registry(RegistryError::Refused { code: 404 | 40_400..40_500, .. })) => None,
                Err(error) => return Err(unavailable(&error)),
            };
            self.unknown_count += usize::from(schema.is_none());
            self.known.insert(id, schema);
        }
        Ok(())
    }

    /// The latest schema for a topic's values.
    pub(super) async fn latest(&self, topic: &str) -> Option<Arc<Schema>> {
        let schemas = self.schemas().await.ok()?;
        let latest = schemas.registry().version(&format!("{topic}-value"), "latest").await.ok()?;
        schemas.read(&latest.schema).await.ok().map(Arc::new)
    }

    /// `None` if the bytes have no known schema, or do not fit it.
    pub(super) fn json(&self, record: &ConsumerRecord<'_>, part: Part) -> Option<String> {
        self.json_of_start(record, part, part.of(record)?.len())
    }

    /// The same for the first `length` bytes, after which a window follows.
    pub(super) fn json_of_start(
        &self,
        record: &ConsumerRecord<'_>,
        part: Part,
        length: usize,
    ) -> Option<String> {
        let (id, payload) = part.unframe(record)?;
        let payload = &payload[..payload.len().checked_sub(part.of(record)?.len() - length)?];
        match self.schema(id, part)? {
            Schema::Json(_) => String::from_utf8(payload.to_vec()).ok(),
            // Questions compare the texts of keys.
            schema if part == Part::Key => schema.decode(payload, Form::Plain).ok(),
            schema => schema.decode_exactly(payload).ok(),
        }
    }

    /// The id of a value's schema, if that is known, and its data is not another message of Protobuf than the first.
    pub(super) fn value_id(&self, record: &ConsumerRecord<'_>) -> Option<SchemaId> {
        let (id, payload) = Part::Value.unframe(record)?;
        let is_protobuf = matches!(self.schema(id, Part::Value)?, Schema::Protobuf(_));
        (!is_protobuf || split_message_index(&payload)?.0 == [0]).then_some(id)
    }

    /// The type of the values with this schema.
    pub(super) fn data_type(&self, id: SchemaId) -> Option<DataType> {
        self.schema(id, Part::Value)?.data_type(None).ok()
    }

    fn schema(&self, id: SchemaId, part: Part) -> Option<&Schema> {
        let known = self.known.get(&id)?.as_ref()?;
        Some(known.resolved.as_ref().filter(|_| part == Part::Value).unwrap_or_else(|| &*known.written))
    }

    async fn schemas(&self) -> Result<Schemas> {
        let registry =
            self.registry.as_ref().ok_or_else(|| unavailable(&"no schema registry is configured"))?;
        Ok(Schemas::new(registry.registry().await.map_err(|error| unavailable(&error))?))
    }
}

fn unavailable(cause: &dyn std::fmt::Display) -> QueryError {
    QueryError::new(code::CONNECTION, format!("cannot fetch the schemas that the records refer to: {cause}"))
}
