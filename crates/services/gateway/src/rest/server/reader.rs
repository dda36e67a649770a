//! Reads for a consumer instance. What the caller does not get stays to be read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fancy_regex::Regex;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord, ConsumerRecords, PartitionRecords};
use ottla_client::consumer::{MemoryAccount, MemoryCharge};
use ottla_record::Offset;
use ottla_service::{AclOperation, Caller, Cluster, QuotaKind, ResourceType};
use tokio::time::{Instant, sleep_until};

use super::codec::Codec;
use super::proxy::PAUSE_MAX;
use crate::rest::{Format, RestError, Shown, write_record};

/// An answer ends once it has this fraction of the free memory, so that slow callers leave room for others.
const FREE_SHARES: usize = 4;

/// After this time without a request, an instance gives up its place in the queue for memory.
const ABSENCE_MAX: Duration = Duration::from_secs(1);

/// How long an empty answer waits beyond its timeout for a fetch in flight, whose records may expire before the next request.
const OVERTIME_MAX: Duration = Duration::from_millis(500);
const OVERTIME_POLL: Duration = Duration::from_millis(2);

/// Records that follow within this time are part of the same answer.
const LULL: Duration = Duration::from_millis(100);

/// A part of an answer that counts as long as it is in memory: slow callers must not fill it.
pub(super) struct Held<T> {
    part: T,
    charge: MemoryCharge,
    /// The memory that was granted for a large record in it.
    large_record: Option<Arc<MemoryCharge>>,
}

impl<T: AsRef<[u8]>> Held<T> {
    pub(super) fn new(part: T, memory: &MemoryAccount) -> Self {
        Self { charge: memory.charge(part.as_ref().len()), part, large_record: None }
    }

    /// Counts what was added to the part.
    fn count(&mut self) {
        self.charge.resize(self.part.as_ref().len());
    }
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Held<T> {
    fn as_ref(&self) -> &[u8] {
        self.part.as_ref()
    }
}

pub(super) struct Reader {
    pub(super) consumer: Consumer,
    pub(super) pattern: Option<Pattern>,
    /// Until when the caller is over its quota.
    paused_until: Instant,
}

/// A subscription to all topics that match.
pub(super) struct Pattern {
    pub(super) regex: Regex,
    /// When the topics were last looked up.
    pub(super) looked_up: Instant,
}

/// The caller that gets the records of an answer.
pub(super) struct Recipient<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) caller: &'a Caller,
    pub(super) codec: Codec,
    pub(super) format: Format,
}

/// When an answer is complete.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) bytes_min: usize,
    pub(super) bytes_max: usize,
    /// The same for the JSON text.
    pub(super) text_max: usize,
    pub(super) timeout: Duration,
}

/// The records of an answer.
pub(super) struct Batch {
    /// The beginning of a JSON array.
    text: Held<String>,
    memory: MemoryAccount,
    /// The bytes of keys and values.
    pub(super) bytes: usize,
    /// Where each partition goes on if the caller does not get the answer.
    starts: BTreeMap<TopicPartition, Offset>,
}

impl Batch {
    pub(super) fn new(memory: &MemoryAccount) -> Self {
        Self {
            text: Held::new("[".to_owned(), memory),
            memory: memory.clone(),
            bytes: 0,
            starts: BTreeMap::new(),
        }
    }

    /// Whether it has no records yet.
    pub(super) fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    /// Whether a record of this length may be added. The first one always may.
    fn has_room(&self, length: usize, limits: &Limits) -> bool {
        self.is_empty() || self.bytes + length <= limits.bytes_max && self.text.part.len() < limits.text_max
    }

    /// Whether the answer has its part of the memory, so that no further poll may add to it.
    fn is_full(&self) -> bool {
        !self.is_empty() && self.text.part.len() >= self.memory.free_bytes() / FREE_SHARES
    }

    fn add(&mut self, partition: &TopicPartition, record: &ConsumerRecord<'_>, shown: &Shown, length: usize) {
        let text = &mut self.text.part;
        text.push_str(if self.starts.is_empty() { "" } else { "," });
        write_record(text, record, shown);
        self.text.count();
        self.bytes += length;
        let offset = record.offset();
        self.starts.entry(partition.clone()).or_insert(offset);
    }

    /// The whole JSON array. The batch still knows where to go back to.
    pub(super) fn take_text(&mut self) -> Held<String> {
        let nothing = Held::new(String::new(), &self.memory);
        let mut text = std::mem::replace(&mut self.text, nothing);
        text.part.push(']');
        text.count();
        text
    }
}

impl Reader {
    pub(super) fn new(consumer: Consumer) -> Self {
        Self { consumer, pattern: None, paused_until: Instant::now() }
    }

    /// Reads nothing for at least this time.
    pub(super) fn pause_for(&mut self, pause: Duration) {
        self.paused_until = self.paused_until.max(Instant::now() + pause);
    }

    /// Adds records to the batch until it is complete.
    ///
    /// # Errors
    ///
    /// Kafka refuses, or the first record is not of this format or not for this caller. Then nothing was read.
    pub(super) async fn read(
        &mut self,
        recipient: &Recipient<'_>,
        limits: &Limits,
        batch: &mut Batch,
    ) -> Result<(), RestError> {
        let deadline = Instant::now() + limits.timeout;
        let matches_no_topic = self.pattern.is_some() && self.consumer.subscription().is_empty();
        if matches_no_topic || self.paused_until > deadline {
            sleep_until(deadline).await;
            return Ok(());
        }
        if self.paused_until > Instant::now() {
            sleep_until(self.paused_until).await;
        }
        let mut wait_min = Duration::ZERO;
        loop {
            let left = deadline.saturating_duration_since(Instant::now()).max(wait_min);
            let is_enough = !batch.is_empty() && batch.bytes >= limits.bytes_min;
            let polled = match self.consumer.poll(if is_enough { left.min(LULL) } else { left }).await {
                Ok(polled) => polled,
                Err(error) if batch.is_empty() => return Err(error.into()),
                // The next request meets it again.
                Err(_) => return Ok(()),
            };
            let charged = batch.bytes;
            let is_complete = self.take(&polled, recipient, limits, batch).await?;

            // As in Kafka, a quota limits the size of an answer and delays the next one: a caller may not wait for one that is held back.
            let pause = recipient.cluster.charge(recipient.caller, QuotaKind::Fetch, batch.bytes - charged);
            if !pause.is_zero() {
                self.pause_for(pause.min(PAUSE_MAX));
                return Ok(());
            }

            let has_overtime = batch.is_empty() && self.consumer.is_fetching_backlog();
            let end = if has_overtime { deadline + OVERTIME_MAX } else { deadline };
            if is_complete || batch.is_full() || polled.is_empty() && is_enough || Instant::now() >= end {
                return Ok(());
            }
            wait_min = OVERTIME_POLL;
        }
    }

    /// Adds polled records to the batch, and goes back to the first one that does not fit. Returns whether there is one.
    async fn take(
        &mut self,
        polled: &ConsumerRecords,
        recipient: &Recipient<'_>,
        limits: &Limits,
        batch: &mut Batch,
    ) -> Result<bool, RestError> {
        let Recipient { cluster, caller, codec, format } = recipient;
        let mut failure = None;
        let mut rest: BTreeMap<TopicPartition, Offset> = BTreeMap::new();
        for records in polled.partitions() {
            // The node has fetched them with its own rights, and the group may have assigned the partition during the poll.
            let right =
                cluster.require(caller, AclOperation::Read, ResourceType::Topic, &records.partition().topic);
            if let Err(denied) = right {
                failure = Some(denied.into());
            }
            for record in records.iter() {
                let offset = record.offset();
                let length = record.key().map_or(0, <[u8]>::len) + record.value().map_or(0, <[u8]>::len);
                if rest.is_empty() && failure.is_none() && batch.has_room(length, limits) {
                    match codec.show(*format, &record).await {
                        Ok(shown) => {
                            batch.add(records.partition(), &record, &shown, length);
                            continue;
                        }
                        Err(error) => failure = Some(error),
                    }
                }
                rest.entry(records.partition().clone()).or_insert(offset);
                break;
            }
        }
        if let Some(charge) = polled.charge().filter(|charge| charge.is_large() && rest.is_empty()) {
            batch.text.large_record = Some(Arc::clone(charge));
        }

        let is_complete = !rest.is_empty();
        self.go_back(rest);
        match failure {
            Some(error) if batch.is_empty() => Err(error),
            _ => Ok(is_complete),
        }
    }

    fn go_back(&mut self, offsets: BTreeMap<TopicPartition, Offset>) {
        for (partition, offset) in offsets {
            // Another member may have the partition by now.
            let _ = self.consumer.rewind(&partition, offset);
        }
    }

    /// Reads the records of a batch again, since the caller did not get them.
    pub(super) fn take_back(&mut self, batch: &mut Batch) {
        self.go_back(std::mem::take(&mut batch.starts));
    }

    /// Takes part in a rebalance without reading.
    pub(super) async fn tend(&mut self, absence: Duration) {
        if absence >= ABSENCE_MAX {
            self.consumer.stop_waiting();
        }
        if self.consumer.subscription().is_empty() {
            return;
        }
        let assigned: Vec<_> = self.consumer.assignment().into_iter().collect();
        let _ = self.consumer.pause(&assigned);
        match self.consumer.poll(Duration::ZERO).await {
            Ok(records) => {
                // Partitions that are new to the instance were not paused.
                let first = |records: &PartitionRecords| {
                    let offset = records.iter().next()?.offset();
                    Some((records.partition().clone(), offset))
                };
                let mut starts = BTreeMap::new();
                for (partition, offset) in records.partitions().iter().filter_map(first) {
                    starts.entry(partition).or_insert(offset);
                }
                self.go_back(starts);
            }
            Err(error) => tracing::debug!(%error, "a consumer instance has a problem with its group"),
        }
        let paused: Vec<_> = self.consumer.paused().into_iter().collect();
        let _ = self.consumer.resume(&paused);
    }
}
