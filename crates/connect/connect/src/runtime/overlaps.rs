//! Snapshots into topics that have records already, as after a signal, a reset of the offsets or a lost position.
//!
//! Nothing tells which rows of such a snapshot are new, so a reader that counts records can only be warned.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_connect_core::{COPY_HEADER, CopyMark, OVERLAP_HEADER, OVERLAP_START, REPEAT_HEADER, Warnings};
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

const WARNING: &str = "the connector has written a snapshot to topics that already had records, and no header identifies the rows that they \
    contained. SQL streams and other consumers that count records may count rows twice: read the topics as a TABLE or with latest()";

/// A record whose source does not know whether the topic has had its row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SnapshotRow {
    /// Whether it starts the read of a table, or is an insert that follows one. What is known of an empty topic is outdated then.
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

impl SnapshotRow {
    /// Recognises such a Debezium event, before its transforms. It removes the source's [`OVERLAP_HEADER`], since [`Overlaps::mark`]
    /// decides about that.
    pub(super) fn take(record: &mut Record) -> Option<Self> {
        let event = record.value.value.as_struct()?;
        let text = |name| record.headers.last(name).and_then(|header| header.value.as_str());
        let overlap = text(OVERLAP_HEADER);
        let is_read = event.get("op")?.as_str()? == "r";
        if overlap.is_none() && !is_read || text(REPEAT_HEADER).is_some() {
            return None;
        }

        let place = event.get("source")?.as_struct()?.get("snapshot")?.as_str()?;
        let is_first = match (text(COPY_HEADER).filter(|_| is_read), overlap) {
            // The source knows that this copy overlaps, and reports it.
            (Some(_), Some(_)) => return None,
            (Some(mark), None) => CopyMark::read(mark.as_bytes()).is_some_and(|mark| mark.is_first),
            (None, Some(text)) => text == OVERLAP_START || !is_read,
            // This is the rest of a first snapshot.
            (None, None) if matches!(place, "incremental" | "false") => return None,
            (None, None) => false,
        };

        let row = Self { is_first, is_last: place == "last" };
        record.headers.remove(OVERLAP_HEADER);
        Some(row)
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

    /// Whether the source marks rows as repetitions.
    pub(super) fn has_repeats(&self) -> bool {
        self.settings.is_on()
    }

    pub(super) fn knows(&self, topic: &ByteString) -> bool {
        self.topics.contains_key(topic)
    }

    /// Forgets which topics were empty when another read starts, since an incremental snapshot has no last row.
    pub(super) fn begin_read(&mut self) {
        self.topics.retain(|_, has_records| *has_records);
    }

    /// Forgets that a topic was empty when it gets a change.
    pub(super) fn note_change(&mut self, topic: &ByteString) {
        if self.topics.get(topic) == Some(&false) {
            self.topics.remove(topic);
        }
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
    let ends = match timeout(TIMEOUT, filled_partitions(admin, topic, IsolationLevel::ReadCommitted)).await {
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
pub(super) async fn filled_partitions(
    admin: &Admin,
    topic: &str,
    isolation: IsolationLevel,
) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
    let client = admin.client();
    let count = client.metadata().topic(&topic.into(), client.deadline()).await?.partitions.len() as i32;
    let wanted: BTreeMap<_, _> =
        (0..count).map(|index| (TopicPartition::new(topic, index), OffsetSpec::Latest)).collect();

    let mut filled = Vec::new();
    for (partition, end) in admin.list_offsets(wanted, isolation).await {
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

    fn event(operation: &'static str, place: &'static str, header: Option<(&str, &'static str)>) -> Record {
        let value = structure(vec![
            ("source", structure(vec![("snapshot", place.into())])),
            ("op", operation.into()),
        ]);
        let mut record = Record { value: SchemaAndValue::schemaless(value), ..Record::default() };
        if let Some((name, text)) = header {
            record.headers.add(name, SchemaAndValue::schemaless(text));
        }
        record
    }

    #[test]
    fn requested_rows_overlap_unless_they_are_repetitions() {
        let mut first = event("r", "incremental", Some((OVERLAP_HEADER, OVERLAP_START)));
        assert_eq!(SnapshotRow::take(&mut first), Some(SnapshotRow { is_first: true, is_last: false }));
        assert!(first.headers.last(OVERLAP_HEADER).is_none(), "the topic may be empty");

        assert_eq!(SnapshotRow::take(&mut event("r", "true", Some((REPEAT_HEADER, "requested")))), None);
    }

    #[test]
    fn first_copies_and_the_inserts_that_they_have_seen_may_overlap() {
        let first = Some(SnapshotRow { is_first: true, is_last: false });

        assert_eq!(
            SnapshotRow::take(&mut event("r", "incremental", Some((COPY_HEADER, "id=7;first")))),
            first
        );
        assert_eq!(SnapshotRow::take(&mut event("c", "false", Some((OVERLAP_HEADER, "true")))), first);
        assert_eq!(SnapshotRow::take(&mut event("c", "false", Some((COPY_HEADER, "id=7")))), None);
    }

    #[test]
    fn empty_topic_is_inspected_again_after_a_change_or_a_signal() {
        let topics = ["empty", "other", "filled"].map(ByteString::from);
        let mut overlaps = Overlaps::new(&Settings::default(), Warnings::default());
        topics.iter().for_each(|topic| overlaps.add_topic(topic.clone(), topic == "filled"));

        overlaps.note_change(&topics[0]);
        assert_eq!(topics.each_ref().map(|topic| overlaps.knows(topic)), [false, true, true]);

        overlaps.begin_read();
        assert_eq!(topics.each_ref().map(|topic| overlaps.knows(topic)), [false, false, true]);
    }

    #[test]
    fn changes_and_first_reads_in_chunks_are_no_snapshot_rows() {
        let is_last =
            |operation, place| SnapshotRow::take(&mut event(operation, place, None)).map(|row| row.is_last);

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
