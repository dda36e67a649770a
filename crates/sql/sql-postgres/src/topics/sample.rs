//! Finds the fields of a topic in the first and last records of its partitions.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::SchemaId;
use ottla_columns::{FIELDS_MAX, Shape};
use ottla_json::members::{self, member};
use ottla_json::{Dialect, Tokenizer};
use ottla_schema::DataType;
use ottla_wire::Uuid;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::cluster::{Cluster, Offsets, Topic};
use super::read::RangeReader;
use super::schemas::{Part, WriterSchemas};
use super::values::{Kind, MILLIS};
use crate::error::Result;

/// Records at each end of a partition. Topics with many partitions have fewer.
const RECORDS_AT_END: i64 = 1000;

/// A topic of up to this size is read whole.
const WHOLE_MAX: i64 = 20_000;

/// How long the sample of a larger topic serves, although the topic has grown.
const AGE_MAX: Duration = Duration::from_secs(10);

const CACHED_MAX: usize = 10_000;

/// What the records of a topic have.
#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) fields: Fields,
    /// The keys that are JSON, without their windows.
    pub(super) key: Shape,
    /// The keys as texts, without their windows.
    pub(super) plain_key: Shape,
    /// The fields of the rows in Debezium's change events, if all values are such events.
    pub(super) changed_fields: Option<Fields>,
    /// Whether values are in Kafka Connect's envelope of `schema` and `payload`.
    pub(super) is_enveloped: bool,
    pub(super) has_value_schemas: bool,
    /// Whether all keys have a schema in the registry. The bytes of a number can look as if they had.
    pub(super) has_key_schemas: bool,
    /// Whether it has records, and none of them a key.
    pub(super) lacks_keys: bool,
    /// The mean size of its values.
    pub(super) record_bytes: usize,
    /// Why the schemas of values are not known.
    pub(super) problem: Option<String>,
}

/// The fields of objects, in the order in which they were first seen.
#[derive(Debug, Default)]
pub(super) struct Fields {
    /// The types that schemas give. The newest schema counts.
    pub(super) stated: IndexMap<String, Kind>,
    /// What the values have in common.
    pub(super) seen: IndexMap<String, Shape>,
}

/// The samples of all users. Each has its own, since the names of fields are for those who may read.
#[derive(Debug, Default)]
pub(crate) struct SampleCache(Mutex<HashMap<(String, Uuid), TakenSample>>);

/// A sample with the offsets that its topic had, and its time.
type TakenSample = (Offsets, Instant, Arc<Sample>);

#[derive(Default)]
struct Sampler {
    sample: Sample,
    changed_fields: Fields,
    schema_ids: HashSet<SchemaId>,
    last_envelope: String,
    records: usize,
    keys: usize,
    keys_with_schema: usize,
    values: usize,
    changes: usize,
    bytes: usize,
}

impl SampleCache {
    pub(super) async fn get(&self, cluster: &Arc<Cluster>, topic: &Arc<Topic>) -> Result<Arc<Sample>> {
        let key = (cluster.source.user.clone(), topic.id);
        if let Some((offsets, taken, sample)) = self.0.lock().get(&key)
            && (*offsets == topic.offsets && taken.elapsed() < 6 * AGE_MAX
                || topic.size() > WHOLE_MAX && taken.elapsed() < AGE_MAX)
        {
            return Ok(Arc::clone(sample));
        }
        let sample = Arc::new(take(cluster, topic).await?);
        if sample.problem.is_none() && !sample.fields.seen.is_empty() {
            let mut samples = self.0.lock();
            if samples.len() >= CACHED_MAX {
                samples.clear();
            }
            samples.insert(key, (topic.offsets.clone(), Instant::now(), Arc::clone(&sample)));
        }
        Ok(sample)
    }
}

async fn take(cluster: &Arc<Cluster>, topic: &Arc<Topic>) -> Result<Sample> {
    let partitions = topic.offsets.len().max(1) as i64;
    let count = if topic.size() <= WHOLE_MAX {
        WHOLE_MAX
    } else {
        (50 * RECORDS_AT_END / partitions).clamp(20, RECORDS_AT_END)
    };
    let (mut first, mut last) = (topic.offsets.clone(), topic.offsets.clone());
    first.values_mut().for_each(|range| range.end = range.end.min(range.start + count));
    last.values_mut().for_each(|range| range.start = (range.end - count).max(range.start + count));

    let (mut sampler, mut schemas) =
        (Sampler::default(), WriterSchemas::new(cluster.source.registry.clone()));
    let mut key_schemas = WriterSchemas::new(cluster.source.registry.clone());
    for offsets in [first, last] {
        let mut reader = RangeReader::open(cluster, topic, offsets, RECORDS_AT_END as usize).await?;
        while let Some(records) = reader.next().await? {
            if sampler.sample.problem.is_none() {
                let ids = schemas.missing(reader.within(&records), Part::Value);
                sampler.sample.problem = schemas.fetch(ids).await.err().map(|error| error.message);
            }
            if sampler.keys == sampler.keys_with_schema {
                // Keys without known schemas are shown as bytes.
                let ids = key_schemas.missing(reader.within(&records), Part::Key);
                let _ = key_schemas.fetch(ids).await;
            }
            reader.within(&records).for_each(|record| sampler.add(&record, &key_schemas, &schemas));
        }
    }
    if sampler.values == 0
        && let Some(data_type) = schemas.registered_type(&topic.name).await
    {
        sampler.add_type(&data_type);
    }
    Ok(Sample {
        changed_fields: (sampler.changes > 0 && sampler.changes == sampler.values)
            .then_some(sampler.changed_fields),
        has_key_schemas: sampler.keys > 0 && sampler.keys == sampler.keys_with_schema,
        lacks_keys: sampler.records > 0 && sampler.keys == 0,
        record_bytes: sampler.bytes / sampler.values.max(1),
        ..sampler.sample
    })
}

/// The schema and the payload, if the text is an envelope of Kafka Connect.
pub(super) fn open_envelope(json: &str) -> Option<(&str, &str)> {
    let (mut schema, mut payload, mut others) = (None, None, 0);
    members::each(json, |name, value| match &*name {
        "schema" => schema = Some(value),
        "payload" => payload = Some(value),
        _ => others += 1,
    })?;
    schema.zip(payload).filter(|(schema, _)| others == 0 && !schema.starts_with('"'))
}

impl Sampler {
    fn add(&mut self, record: &ConsumerRecord<'_>, key_schemas: &WriterSchemas, schemas: &WriterSchemas) {
        self.records += 1;
        self.keys += usize::from(record.key().is_some());
        self.keys_with_schema += usize::from(key_schemas.json(record, Part::Key).is_some());
        let key = record.key().and_then(|key| key.utf8_chunks().next());
        // A window begins with a zero byte.
        if let Some(text) = key.as_ref().and_then(|key| key.valid().split('\0').next()) {
            self.sample.plain_key.add_flat(&Value::from(text).to_string());
        }
        if let Some(Ok(json)) = key.map(|key| Tokenizer::new(key.valid(), Dialect::Strict).skip_value()) {
            self.sample.key.add(json);
        }
        let Some(bytes) = record.value() else { return };
        let decoded = schemas.json(record, Part::Value);
        self.sample.has_value_schemas |= decoded.is_some();
        if let Some((id, schema)) = schemas.schema(record, Part::Value).filter(|_| decoded.is_some())
            && self.schema_ids.insert(id)
            && let Ok(data_type) = schema.data_type(None)
        {
            self.add_type(&data_type);
        }
        let Some(mut json) = decoded.as_deref().or_else(|| std::str::from_utf8(bytes).ok()) else { return };
        if let Some((schema, payload)) = open_envelope(json) {
            self.add_envelope(schema);
            json = payload;
        }
        if json == "null" {
            return;
        }
        self.values += 1;
        self.bytes += json.len();
        self.sample.fields.add(json);
        if let (Some(after), Some(_), Some(_)) =
            (member(json, "after"), member(json, "op"), member(json, "source"))
        {
            // MongoDB's rows are texts.
            self.changes += usize::from(after == "null" || after.starts_with('{'));
            self.changed_fields.add(after);
        }
    }

    fn add_type(&mut self, data_type: &DataType) {
        let DataType::Record(fields) = data_type else { return };
        let kinds = |fields: &[(String, DataType)]| {
            fields.iter().map(|(name, of)| (name.clone(), Kind::from(of))).collect::<Vec<_>>()
        };
        self.sample.fields.stated.extend(kinds(fields));
        if let Some((_, DataType::Record(fields))) = fields.iter().find(|(name, _)| name == "after") {
            self.changed_fields.stated.extend(kinds(fields));
        }
    }

    fn add_envelope(&mut self, schema: &str) {
        self.sample.is_enveloped = true;
        if self.last_envelope == schema {
            return;
        }
        schema.clone_into(&mut self.last_envelope);
        for (fields, is_of_changes) in [(&mut self.sample.fields, false), (&mut self.changed_fields, true)] {
            for (name, kind) in envelope_kinds(schema, is_of_changes) {
                let known = fields.stated.entry(name).or_insert(kind);
                *known = match (*known, kind) {
                    (Kind::Decimal { scale: old, .. }, Kind::Decimal { scale: new, .. })
                        if *known != kind =>
                    {
                        Kind::Decimal { precision: 38, scale: old.max(new), is_base64: true }
                    }
                    (Kind::Long, Kind::Int) => Kind::Long,
                    _ => kind,
                };
            }
        }
    }
}

/// The fields that the schema of an envelope has, or those of the changed row in it.
pub(super) fn envelope_kinds(schema: &str, is_of_changes: bool) -> Vec<(String, Kind)> {
    let schema: Value = serde_json::from_str(schema).unwrap_or_default();
    let mut fields = schema["fields"].as_array();
    if is_of_changes {
        fields = fields
            .and_then(|fields| fields.iter().find(|field| field["field"] == "after")?["fields"].as_array());
    }
    fields
        .into_iter()
        .flatten()
        .filter_map(|field| Some((field["field"].as_str()?.to_owned(), connect_kind(field))))
        .collect()
}

impl Fields {
    fn add(&mut self, json: &str) {
        let mut found = Vec::new();
        if members::each(json, |name, value| found.push((name, value))).is_none() {
            return;
        }
        for (name, value) in found {
            if let Some(known) = self.seen.get_mut(&*name) {
                known.add_flat(value);
            } else if self.seen.len() <= FIELDS_MAX {
                self.seen.entry(name.into_owned()).or_default().add_flat(value);
            }
        }
    }
}

/// The kind of a field in a schema of Kafka Connect's JSON converter.
fn connect_kind(field: &Value) -> Kind {
    let name = field["name"].as_str().unwrap_or_default();
    let name =
        name.trim_start_matches("org.apache.kafka.connect.data.").trim_start_matches("io.debezium.time.");
    let parameter = |name: &str| field["parameters"][name].as_str()?.parse().ok();
    let unit = if name.starts_with("Micro") {
        1000
    } else if name.starts_with("Nano") {
        1
    } else {
        MILLIS
    };
    match (name, field["type"].as_str().unwrap_or_default()) {
        ("Decimal", _) => Kind::decimal(
            parameter("connect.decimal.precision").unwrap_or(38),
            parameter("scale").unwrap_or(0),
            true,
        ),
        ("Date", _) => Kind::Date,
        ("Time" | "MicroTime" | "NanoTime", _) => Kind::Time { unit },
        ("Timestamp" | "MicroTimestamp" | "NanoTimestamp", _) => Kind::Timestamp { unit },
        ("ZonedTimestamp", _) => Kind::Instant,
        (_, "boolean") => Kind::Bool,
        (_, "int8" | "int16" | "int32") => Kind::Int,
        (_, "int64") => Kind::Long,
        (_, "float" | "double") => Kind::Double,
        (_, "bytes") => Kind::Bytes,
        (_, "string") => Kind::Text,
        _ => Kind::Json,
    }
}
