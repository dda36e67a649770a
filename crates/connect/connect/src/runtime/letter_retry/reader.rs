//! Reads dead letters, and the records that they name.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord, PartitionRecords};
use ottla_connect_core::TaskError;
use ottla_connect_data::topics::LetterState;
use ottla_record::Offset;
use tokio::time::Instant;

use super::PAUSE;
use crate::runtime::clients::Clients;
use crate::runtime::sink::consumer_error;

/// For how long Kafka may return nothing.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The dead letter of a record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Letter {
    /// Its own partition and offset.
    pub(super) place: (i32, i64),
    /// See [`content`].
    pub(super) content: u64,
    /// False if it came after the retry began: it is for the next one.
    pub(super) is_due: bool,
}

/// The letters of one partition, by the offsets of their records. A record with several letters counts once.
pub(super) type Letters = BTreeMap<i64, Letter>;

/// A consumer without a group.
pub(super) struct Reader(Consumer);

impl Reader {
    pub(super) fn new(clients: &Clients, connector: &str) -> Result<Self, TaskError> {
        let defaults = [
            ("isolation.level", "read_committed"),
            ("max.poll.records", "100000"),
            ("fetch.max.wait.ms", "50"),
        ];
        let fixed = vec![
            ("client.id", format!("connector-dlq-consumer-{connector}-0")),
            ("enable.auto.commit", "false".to_owned()),
            ("auto.offset.reset", "earliest".to_owned()),
        ];
        clients.consumer(&defaults, fixed).map(Self)
    }

    /// The first records of a range that are `wanted`. Moves the start of the range behind all that it has looked at.
    pub(super) async fn next(
        &mut self,
        partition: &TopicPartition,
        range: &mut Range<i64>,
        wanted: impl Fn(i64) -> bool,
    ) -> Result<Vec<PartitionRecords>, TaskError> {
        let consumer = &mut self.0;
        if consumer.known_position(partition) != Some(Offset(range.start)) {
            consumer.assign([partition.clone()]).await.map_err(|error| consumer_error(&error))?;
            consumer.seek(partition, Offset(range.start)).map_err(|error| consumer_error(&error))?;
        }
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let polled = consumer.poll(PAUSE).await.map_err(|error| consumer_error(&error))?;
            if let Some(position) =
                consumer.known_position(partition).filter(|position| position.0 > range.start)
            {
                let records = polled
                    .iter()
                    .filter(|record| range.contains(&record.offset().0) && wanted(record.offset().0));
                let records = records.map(|record| record.detached()).collect();
                range.start = position.0;
                return Ok(records);
            }
        }
        Err(TaskError::retriable(format!(
            "fetching {partition} at offset {} timed out while retrying dead-letter records; check that the partition has a leader",
            range.start
        )))
    }

    /// The letters of a connector that are not handled. Counts those that name no record.
    pub(super) async fn letters(
        &mut self,
        connector: &str,
        topic: &str,
        ranges: &[Range<i64>],
        state: &mut LetterState,
    ) -> Result<BTreeMap<TopicPartition, Letters>, TaskError> {
        let mut found = BTreeMap::<_, Letters>::new();
        state.counts.unknown = 0;
        for (index, range) in ranges.iter().enumerate() {
            let [handled, until] =
                [&state.handled, &state.until].map(|list| list.get(index).copied().unwrap_or(0));
            let (partition, mut range) =
                (TopicPartition::new(topic, index as i32), range.start.max(handled)..range.end);
            while !range.is_empty() {
                for record in
                    self.next(&partition, &mut range, |_| true).await?.iter().flat_map(PartitionRecords::iter)
                {
                    let place = (partition.partition, record.offset().0);
                    let letter = Letter { place, content: content(&record), is_due: place.1 < until };
                    match origin(&record) {
                        Some((name, source, offset)) if name == connector => {
                            found.entry(source).or_default().insert(offset, letter);
                        }
                        Some(_) => {}
                        None => state.counts.unknown += i64::from(letter.is_due),
                    }
                }
            }
        }
        Ok(found)
    }
}

/// Tells a letter's record from another at that offset, as in a topic that was created again.
pub(super) fn content(record: &ConsumerRecord<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (record.key(), record.value()).hash(&mut hasher);
    hasher.finish()
}

/// The connector, and the place of the record. The last headers count: the record may have been a letter itself.
fn origin(letter: &ConsumerRecord<'_>) -> Option<(String, TopicPartition, i64)> {
    let header = |name: &str| {
        let named = letter
            .headers()
            .filter(|(key, _)| key.strip_prefix(b"__connect.errors.") == Some(name.as_bytes()));
        std::str::from_utf8(named.fold(None, |_, (_, value)| value)?).ok()
    };
    let partition = TopicPartition::new(header("topic")?, header("partition")?.parse().ok()?);
    let offset = header("offset")?.parse().ok().filter(|offset| (0..i64::MAX).contains(offset))?;
    Some((header("connector.name")?.to_owned(), partition, offset))
}
