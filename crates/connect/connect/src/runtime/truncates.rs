//! Events that say that a table was emptied. They have no key, so not every topic and transform can pass them on.

use std::collections::{BTreeMap, HashSet};
use std::slice::from_ref;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, DescribeTopicsOptions, TopicSelector,
};
use ottla_client::consumer::Consumer;
use ottla_client::{Admin, TopicPartition};
use ottla_connect_core::{TaskError, Warnings};
use ottla_connect_data::Bytes;
use ottla_connect_data::{Record, Value};
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::clients::Clients;
use super::overlaps::filled_partitions;
use super::worker::kafka_error;

const POLL: Duration = Duration::from_millis(200);

/// Stored incidents are recognised by this text, so it must not change.
pub(super) const UNORDERED: &str = "its topic has several partitions, so consumers can apply that event before older rows or after newer ones";

/// Beyond so many keys, some get a second tombstone.
const SEEN_MAX: usize = 1 << 20;

/// Reads the keys of a compacted topic, whose tombstones stand for a truncate.
pub(super) struct TopicKeys {
    consumer: Consumer,
    ends: BTreeMap<TopicPartition, Offset>,
    seen: HashSet<u128>,
}

impl TopicKeys {
    /// It includes the keys in the task's open transaction.
    pub(super) async fn open(admin: &Admin, clients: &Clients, topic: &str) -> Result<Self, TaskError> {
        let ends = filled_partitions(admin, topic, IsolationLevel::ReadUncommitted)
            .await
            .map_err(|error| kafka_error(error.code(), &error))?;
        let fixed = [
            ("isolation.level", "read_uncommitted"),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
        ];
        let mut consumer = clients.consumer(&[], fixed.map(|(key, value)| (key, value.to_owned())).into())?;
        consumer
            .assign(ends.iter().map(|(partition, _)| partition.clone()))
            .await
            .map_err(|error| TaskError::retriable(error.to_string()))?;
        Ok(Self { consumer, ends: ends.into_iter().collect(), seen: HashSet::new() })
    }

    /// The next keys with their partitions; `None` after the last.
    pub(super) async fn next(
        &mut self,
    ) -> Result<Option<Vec<(i32, Bytes)>>, ottla_client::consumer::ConsumerError> {
        let Some(records) = self.consumer.poll_before(&self.ends, POLL).await? else { return Ok(None) };
        if self.seen.len() > SEEN_MAX {
            self.seen.clear();
        }

        let keys = records
            .iter()
            .filter(|record| record.value().is_some())
            .filter_map(|record| Some((record.partition(), record.key_bytes()?)));
        Ok(Some(
            keys.filter(|(partition, key)| self.seen.insert(xxh3_128_with_seed(key, *partition as u64)))
                .collect(),
        ))
    }
}

/// Why consumers cannot follow a truncate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// A transform or converter drops or refuses the event.
    Transform,
    /// Kafka refuses records without a key.
    Compaction,
    /// The event is in one partition, and has no order with the rows in the others.
    Partitions,
}

/// The table as `SCHEMA.TABLE`, if the record is Debezium's event of a truncate.
pub(super) fn truncated_table(record: &Record) -> Option<String> {
    let event = record.value.value.as_struct().filter(|_| record.key.value.is_null())?;
    if event.get("op").and_then(Value::as_str) != Some("t") {
        return None;
    }
    let source = event.get("source")?.as_struct()?;
    let schema = source.get("schema").or_else(|| source.get("db"))?.as_str()?;
    Some(format!("{schema}.{}", source.get("table")?.as_str()?))
}

/// Whether a topic keeps only the last record of each key. A connector may lack the right to ask for a topic's settings.
pub(super) async fn is_compacted(admin: &Admin, topic: &str) -> Result<bool, TaskError> {
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let options = DescribeConfigsOptions::default();
    let entries = match admin.describe_configs(from_ref(&resource), &options).await.remove(&resource) {
        Some(Ok(entries)) => entries,
        Some(Err(error)) if error.code() != ErrorCode::TopicAuthorizationFailed => {
            return Err(kafka_error(error.code(), &error));
        }
        _ => Vec::new(),
    };
    let policy = entries.iter().find(|entry| &*entry.name == "cleanup.policy");
    Ok(policy.and_then(|entry| entry.value.as_deref()).is_some_and(|policy| policy.contains("compact")))
}

/// What keeps the consumers of this topic from following a truncate.
pub(super) async fn obstacle(admin: &Admin, topic: &str) -> Result<Option<Obstacle>, TaskError> {
    if is_compacted(admin, topic).await? {
        return Ok(Some(Obstacle::Compaction));
    }
    let selector = TopicSelector::Name(topic.into());
    let described = admin.describe_topics(&[selector], DescribeTopicsOptions::default()).await;
    let described = described.map_err(|error| kafka_error(error.code(), &error))?;
    let has_several = described.into_values().flatten().any(|topic| topic.partitions.len() > 1);
    Ok(has_several.then_some(Obstacle::Partitions))
}

impl Obstacle {
    /// Tells the user.
    pub(super) fn report(self, table: &str, warnings: &Warnings) {
        let cause = match self {
            Self::Transform => "a transform drops the truncate event, so consumers keep the old rows",
            Self::Compaction => {
                "its topic is compacted and does not accept events without a key, so the old rows remain"
            }
            Self::Partitions => UNORDERED,
        };
        let remedy = "empty the target tables and re-snapshot the table with ottla connector snapshot; DELETE does not have this problem";
        warnings.incident(
            format!("truncate:{table}"),
            format!("{table} was emptied by TRUNCATE, but {cause}: {remedy}"),
        );
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_connect_data::{Field, Kind, Schema, SchemaAndValue, Struct};

    use super::*;

    pub(in crate::runtime) fn structure(fields: Vec<(&'static str, Value)>) -> Value {
        let schema =
            Schema::of_fields(fields.iter().map(|(name, _)| Field::new(*name, Schema::new(Kind::String))));
        Struct::new(schema.shared(), fields.into_iter().map(|(_, value)| value).collect()).into()
    }

    #[test]
    fn truncate_names_its_table() {
        let table = |operation: &'static str, schema_key| {
            let source = structure(vec![(schema_key, "shop".into()), ("table", "orders".into())]);
            let value = structure(vec![("source", source), ("op", operation.into())]);
            truncated_table(&Record { value: SchemaAndValue { schema: None, value }, ..Record::default() })
        };
        assert_eq!(table("t", "schema").as_deref(), Some("shop.orders"));
        assert_eq!(table("t", "db").as_deref(), Some("shop.orders"));
        assert_eq!(table("c", "schema"), None);
    }
}
