//! Reads the last events of a webhook's topic after a start, so that repeats of them are recognised.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecord};
use ottla_io::now_ms;
use ottla_record::Offset;
use ottla_wire::ErrorCode;

use super::endpoint::Endpoint;
use super::webhooks::Webhooks;
use crate::webhook::{EventId, ID_HEADER, NAME_HEADER};

/// How many records of a partition each step reads. Requests wait for the first step only: it has all events that were under way
/// when the node stopped.
const STEPS: [i64; 3] = [1_000, 10_000, 100_000];

/// The most bytes to read. Where events are long, fewer of them are remembered.
const BYTES_MAX: u64 = 256 << 20;

/// The longest wait for records, after which the step ends.
const POLL: Duration = Duration::from_secs(5);

/// Reads the events and lets requests go on.
pub(super) async fn recall(webhooks: Arc<Webhooks>, endpoint: Arc<Endpoint>) {
    if let Err(error) = read(&webhooks, &endpoint).await
        && !is_missing(&error)
    {
        let webhook = &endpoint.settings.name;
        tracing::warn!(%error, webhook, "cannot load the ids of earlier events; duplicates may be stored");
    }
    endpoint.memory.is_recalled.send_replace(true);
}

/// Whether the topic does not exist yet.
fn is_missing(error: &ConsumerError) -> bool {
    matches!(error, ConsumerError::Client(error) if error.code() == ErrorCode::UnknownTopicOrPartition)
}

async fn read(webhooks: &Webhooks, endpoint: &Endpoint) -> Result<(), ConsumerError> {
    let topic = endpoint.settings.topic.as_str();
    let mut consumer = webhooks.clients.reader(ReaderKind::Job, &[("max.poll.records", "5000")])?;
    let count = webhooks.clients.partition_count(topic).await?;
    let partitions: Vec<TopicPartition> =
        (0..).take(count).map(|partition| TopicPartition::new(topic, partition)).collect();
    let starts = webhooks.clients.offsets(&partitions, OffsetSpec::Earliest).await?;
    let mut ends = webhooks.clients.offsets(&partitions, OffsetSpec::Latest).await?;
    consumer.assign(partitions).await?;
    let mut reading = Reading::default();
    for step in STEPS {
        let from = step_starts(&starts, &ends, reading.affordable(step));
        for (partition, offset) in &from {
            consumer.seek(partition, Offset(*offset))?;
        }
        let mut events = Vec::new();
        while !has_reached(&mut consumer, &ends).await? {
            let records = consumer.poll(POLL).await?;
            if records.is_empty() {
                break;
            }
            for record in records.iter() {
                reading.count(&record);
                let is_older = ends.get(&TopicPartition::new(topic, record.partition()));
                if is_older.is_some_and(|end| record.offset().0 < *end) {
                    events.extend(event_of(&record, &endpoint.settings.name));
                }
            }
        }
        events.sort_by_key(|(_, stored_ms)| *stored_ms);
        endpoint.memory.repeats.lock().recall(events, now_ms());
        endpoint.memory.is_recalled.send_replace(true);
        ends = from;
    }
    Ok(())
}

/// Whether the consumer has read all records before these offsets.
async fn has_reached(
    consumer: &mut Consumer,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Result<bool, ConsumerError> {
    for (partition, end) in ends {
        if consumer.position(partition).await?.0 < *end {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Where a step of so many records before `ends` begins.
fn step_starts(
    starts: &BTreeMap<TopicPartition, i64>,
    ends: &BTreeMap<TopicPartition, i64>,
    records: i64,
) -> BTreeMap<TopicPartition, i64> {
    let start = |partition: &TopicPartition| starts.get(partition).copied().unwrap_or_default();
    ends.iter()
        .map(|(partition, end)| (partition.clone(), (end - records).max(start(partition)).min(*end)))
        .collect()
}

/// What has been read.
#[derive(Default)]
struct Reading {
    records: u64,
    bytes: u64,
}

impl Reading {
    fn count(&mut self, record: &ConsumerRecord<'_>) {
        self.records += 1;
        self.bytes += record.value().map_or(0, <[u8]>::len) as u64;
    }

    /// As many of these records as the rest of the bytes is probably enough for.
    fn affordable(&self, records: i64) -> i64 {
        let length = self.bytes / self.records.max(1);
        let affordable = BYTES_MAX.saturating_sub(self.bytes) / length.max(1);
        records.min(i64::try_from(affordable).unwrap_or(i64::MAX))
    }
}

/// The id of an event of this webhook, and when it was stored.
fn event_of(record: &ConsumerRecord<'_>, webhook: &str) -> Option<(EventId, i64)> {
    let header = |name: &str| {
        let mut found = record.headers().filter(|(key, _)| *key == name.as_bytes());
        found.next().and_then(|(_, value)| value)
    };
    (header(NAME_HEADER)? == webhook.as_bytes())
        .then(|| Some((EventId::new(header(ID_HEADER)?), record.timestamp().0)))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_go_back_to_the_start() {
        let offsets = |numbers: [i64; 2]| {
            let of = |(partition, offset)| (TopicPartition::new("t", partition), offset);
            BTreeMap::from_iter((0..).zip(numbers).map(of))
        };
        let starts = offsets([500, 0]);
        let first = step_starts(&starts, &offsets([5_000, 700]), STEPS[0]);
        assert_eq!(first, offsets([4_000, 0]));
        let second = step_starts(&starts, &first, STEPS[1]);
        assert_eq!(second, offsets([500, 0]));
        assert_eq!(step_starts(&starts, &second, STEPS[2]), second);
    }

    #[test]
    fn long_events_shorten_the_next_step() {
        let reading = Reading { records: 1_000, bytes: 100 << 20 };
        assert_eq!([Reading::default().affordable(1_000), reading.affordable(10_000)], [1_000, 1_560]);
        assert_eq!(Reading { records: 1, bytes: BYTES_MAX }.affordable(10_000), 0);
    }
}
