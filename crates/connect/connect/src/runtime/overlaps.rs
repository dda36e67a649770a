//! Snapshots of all tables into topics that have records already, as after a reset of the offsets or a lost position.
//!
//! Nothing tells which rows of such a snapshot are new, so a reader that counts records can only be warned.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_connect_core::{COPY_HEADER, OVERLAP_HEADER, Warnings};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{ByteString, Record};
use ottla_debezium::anew::AnewSettings;
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use tokio::time::timeout;

use super::clients::{Clients, is_denial};
use super::pipeline::Written;

/// How long a poll waits. Aborted records move the position without being returned.
const POLL: Duration = Duration::from_millis(5);

/// The time limit for looking at one topic. The task's transaction is open meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

const WARNING: &str = "the connector has written a snapshot to topics that had records, and no header says which rows they had. \
    Streams of SQL and other consumers that count records may count rows twice: read the topics as a TABLE or with latest()";

/// A row of a snapshot that is neither incremental nor marked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SnapshotRow {
    pub(super) is_last: bool,
}

impl SnapshotRow {
    /// Recognises such a row in a Debezium event, before its transforms.
    pub(super) fn of(record: &Record) -> Option<Self> {
        let event = record.value.value.as_struct()?;
        if event.get("op")?.as_str()? != "r" || record.headers.last(COPY_HEADER).is_some() {
            return None;
        }

        let place = event.get("source")?.as_struct()?.get("snapshot")?.as_str()?;
        (!matches!(place, "incremental" | "false")).then_some(Self { is_last: place == "last" })
    }
}

/// Marks and reports the rows of overlapping snapshots.
#[derive(Debug)]
pub(super) struct Overlaps {
    settings: AnewSettings,
    warnings: Warnings,
    /// Whether each topic of the running snapshot had records before it.
    topics: BTreeMap<ByteString, bool>,
}

impl Overlaps {
    pub(super) fn new(settings: &Settings, warnings: Warnings) -> Self {
        Self { settings: AnewSettings::read(settings), warnings, topics: BTreeMap::new() }
    }

    pub(super) fn knows(&self, topic: &ByteString) -> bool {
        self.topics.contains_key(topic)
    }

    /// Notes a topic before the snapshot's first row for it. A pipeline applies rows by key, so it needs no warning.
    pub(super) fn add_topic(&mut self, topic: ByteString, has_records: bool) {
        self.topics.insert(topic, has_records);
        if has_records && !self.settings.is_pipeline {
            self.warnings.incident("unmarked-snapshot", WARNING);
        }
    }

    /// Without `ottla.snapshot.anew`, events have only Debezium's headers.
    pub(super) fn mark(&self, row: &mut Written) {
        let has_own_headers = self.settings.is_on() || self.settings.obstacle.is_some();
        if has_own_headers && self.topics.get(&row.topic) == Some(&true) {
            row.headers.push((OVERLAP_HEADER.into(), Some("true".into())));
        }
    }

    pub(super) fn end_snapshot(&mut self) {
        self.topics.clear();
    }
}

/// Whether a topic may have had a committed record. A connector need not be permitted to read its topics, so no error stops it.
/// `has_run` says whether it has stored offsets.
pub(super) async fn has_had_records(admin: &Admin, clients: &Clients, topic: &str, has_run: bool) -> bool {
    let ends = match timeout(TIMEOUT, filled_partitions(admin, topic)).await {
        Ok(Ok(ends)) if ends.is_empty() => return false,
        Ok(Ok(ends)) => ends,
        // A producer with a login of its own may create topics that the connector's owner cannot see.
        Ok(Err(error)) if is_denial(error.code()) => return has_run,
        Ok(Err(error)) => return error.code() != ErrorCode::UnknownTopicOrPartition,
        Err(_) => return true,
    };

    // A task that failed in its first transaction has left only aborted records.
    let fixed = [
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "none"),
        ("enable.auto.commit", "false"),
    ];
    let Ok(mut consumer) = clients.consumer(&[], fixed.map(|(key, value)| (key, value.to_owned())).into())
    else {
        return true;
    };
    let found = timeout(TIMEOUT, finds_record(&mut consumer, &ends)).await;
    let _ = consumer.close(Duration::ZERO).await;
    !matches!(found, Ok(Ok(false)))
}

/// The end offsets that are not zero.
async fn filled_partitions(admin: &Admin, topic: &str) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
    let client = admin.client();
    let count = client.metadata().topic(&topic.into(), client.deadline()).await?.partitions.len() as i32;
    let wanted: BTreeMap<_, _> =
        (0..count).map(|index| (TopicPartition::new(topic, index), OffsetSpec::Latest)).collect();

    let mut filled = Vec::new();
    for (partition, end) in admin.list_offsets(wanted, IsolationLevel::ReadCommitted).await {
        let end = end?.offset;
        filled.extend((end.0 > 0).then_some((partition, end)));
    }
    Ok(filled)
}

/// Fails if retention has removed the first records.
async fn finds_record(
    consumer: &mut Consumer,
    ends: &[(TopicPartition, Offset)],
) -> Result<bool, ConsumerError> {
    consumer.assign(ends.iter().map(|(partition, _)| partition.clone())).await?;
    ends.iter().try_for_each(|(partition, _)| consumer.seek(partition, Offset(0)))?;

    for (partition, end) in ends {
        while consumer.position(partition).await? < *end {
            if !consumer.poll(POLL).await?.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::PIPELINE;
    use ottla_connect_data::SchemaAndValue;

    use super::super::truncates::tests::structure;
    use super::*;

    #[test]
    fn changes_and_incremental_reads_are_no_snapshot_rows() {
        let is_last = |operation: &'static str, place: &'static str| {
            let value = structure(vec![
                ("source", structure(vec![("snapshot", place.into())])),
                ("op", operation.into()),
            ]);
            let record = Record { value: SchemaAndValue { schema: None, value }, ..Record::default() };
            SnapshotRow::of(&record).map(|row| row.is_last)
        };

        assert_eq!([is_last("r", "first"), is_last("r", "last")], [Some(false), Some(true)]);
        assert_eq!([is_last("r", "incremental"), is_last("c", "false")], [None, None]);
    }

    #[test]
    fn snapshot_into_a_filled_topic_is_marked_or_reported() {
        for (mode, pipeline, has_records, headers, incidents) in [
            ("auto", "", false, 0, 0),
            ("auto", "", true, 1, 1),
            ("auto", "shop", true, 1, 0),
            ("off", "", true, 0, 1),
        ] {
            let settings = [("ottla.snapshot.anew", mode), (PIPELINE, pipeline)]
                .map(|(key, value)| (key.to_owned(), value.to_owned()));
            let warnings = Warnings::default();
            let mut overlaps = Overlaps::new(&settings.into_iter().collect(), warnings.clone());
            let mut row = Written {
                topic: "t".into(),
                partition: None,
                timestamp: None,
                key: None,
                value: None,
                headers: Vec::new(),
            };

            overlaps.add_topic(row.topic.clone(), has_records);
            overlaps.mark(&mut row);
            assert_eq!((row.headers.len(), warnings.incidents().len()), (headers, incidents));

            overlaps.end_snapshot();
            assert!(!overlaps.knows(&row.topic), "the next snapshot finds the rows of this one");
        }
    }
}
