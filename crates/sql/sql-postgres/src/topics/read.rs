//! Reads ranges of offsets with a consumer.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecord, ConsumerRecords};
use ottla_record::Offset;
use tokio::time::Instant;

use super::cluster::{CLIENT_ID, Cluster, Offsets, Topic, failure};
use crate::error::{QueryError, Result, code};

/// The last offsets of a range may be markers of transactions, for which a poll does not return.
const POLL_TIMEOUT: Duration = Duration::from_millis(10);

/// How long a partition may be without a leader.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// How often a reader that gets nothing looks whether its topic still exists.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) const SETTINGS: [(&str, &str); 6] = [
    CLIENT_ID,
    ("isolation.level", "read_committed"),
    // Records that retention removes under the reader must be an error.
    ("auto.offset.reset", "none"),
    ("enable.auto.commit", "false"),
    ("allow.auto.create.topics", "false"),
    ("fetch.max.bytes", "4194304"),
];

/// Reads one range of each partition to its end.
pub(super) struct RangeReader {
    cluster: Arc<Cluster>,
    topic: Arc<Topic>,
    offsets: Offsets,
    /// The partitions that are not read to their end, with their positions.
    unread: Vec<(TopicPartition, i64)>,
    /// `None` if there is nothing to read.
    consumer: Option<Consumer>,
}

impl RangeReader {
    /// `records_max` is the size of what [`next`](Self::next) returns.
    pub(super) async fn open(
        cluster: &Arc<Cluster>,
        topic: &Arc<Topic>,
        offsets: Offsets,
        records_max: usize,
    ) -> Result<Self> {
        let ranges = offsets.iter().filter(|(_, range)| !range.is_empty());
        let unread: Vec<_> = ranges
            .map(|(index, range)| (TopicPartition::new(topic.name.clone(), *index), range.start))
            .collect();
        let mut consumer = None;
        if !unread.is_empty() {
            let opened = cluster.source.login.reader(
                ReaderKind::Job,
                &[&SETTINGS[..], &[("max.poll.records", &*records_max.to_string())]].concat(),
            );
            let consumer = consumer
                .insert(opened.map_err(|error| QueryError::new(code::CONNECTION, error.to_string()))?);
            let partitions: Vec<_> = unread.iter().map(|(partition, _)| partition.clone()).collect();
            consumer.assign(partitions).await.map_err(|error| explained(topic, error))?;
            for (partition, start) in &unread {
                consumer.seek(partition, Offset(*start)).map_err(|error| explained(topic, error))?;
            }
        }
        Ok(Self { cluster: Arc::clone(cluster), topic: Arc::clone(topic), offsets, unread, consumer })
    }

    /// The next records; `None` at the end. Some may be beyond their range: see [`within`](Self::within).
    pub(super) async fn next(&mut self) -> Result<Option<ConsumerRecords>> {
        let Some(consumer) = &mut self.consumer else { return Ok(None) };
        let explained = |error| explained(&self.topic, error);
        let (mut moved, mut checked) = (Instant::now(), Instant::now());
        while !self.unread.is_empty() {
            let records = consumer.poll(POLL_TIMEOUT).await.map_err(explained)?;
            let mut ended = Vec::new();
            for (partition, position) in &mut self.unread {
                let Some(Offset(now)) = consumer.known_position(partition).filter(|now| now.0 > *position)
                else {
                    continue;
                };
                (*position, moved) = (now, Instant::now());
                if now >= self.offsets[&partition.partition].end {
                    ended.push(partition.clone());
                }
            }
            consumer.pause(&ended).map_err(explained)?;
            self.unread.retain(|(partition, _)| !ended.contains(partition));
            if !records.is_empty() {
                return Ok(Some(records));
            }
            if checked.elapsed() > CHECK_INTERVAL {
                self.cluster.check_is_same(&self.topic).await?;
                checked = Instant::now();
            }
            if let Some((partition, _)) = self.unread.first().filter(|_| moved.elapsed() > SILENCE_MAX) {
                let message = format!(
                    "the partition {partition} has sent nothing for {SILENCE_MAX:?}; check that it has a leader"
                );
                return Err(QueryError::new(code::CONNECTION, message));
            }
        }
        self.cluster.check_is_same(&self.topic).await?;
        Ok(None)
    }

    /// The records that are within their ranges.
    pub(super) fn within<'a>(
        &'a self,
        records: &'a ConsumerRecords,
    ) -> impl Iterator<Item = ConsumerRecord<'a>> + Send {
        let offsets = &self.offsets;
        records.partitions().iter().flat_map(move |records| {
            let end = offsets.get(&records.partition().partition).map_or(0, |range| range.end);
            records.iter().take_while(move |record| record.offset().0 < end)
        })
    }

    /// Whether compaction has removed records between those that were read.
    pub(super) fn has_met_gap(&self) -> bool {
        self.consumer.as_ref().is_some_and(Consumer::has_met_gap)
    }
}

pub(super) fn explained(topic: &Topic, error: ConsumerError) -> QueryError {
    match error {
        ConsumerError::Client(error) => failure(&topic.name, &error),
        ConsumerError::OutOfRange { partition, .. } | ConsumerError::Truncated { partition, .. } => {
            QueryError::new(
                code::REMOVED,
                format!(
                    "records of {partition} were removed before the query had read them; retry the query with a condition on _time"
                ),
            )
        }
        other => QueryError::new(code::DATA, other.to_string()),
    }
}
