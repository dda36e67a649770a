//! Fetches what one reader lacks from one broker.
//!
//! A reader has one such fetch for each broker, and all wait in the order of their arrival. So each reader gets the same number of turns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_wire::api::fetch::PartitionData;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Duration, Instant, timeout, timeout_at};

use super::super::fetched::Reading;
use super::super::fetcher::brokers;
use super::super::session::Wanted;
use super::Layer;
use super::block::Block;
use super::cache::{Bounds, Cursor, FetchMode, LogKey, Subscriber};
use super::connections::{Connections, Queue, Response, request};
use crate::consumer::{ConsumerError, TopicPartition};
use crate::error::ClientError;
use crate::metadata::Broker;

/// The fetches in flight in one queue of a broker, from all logins.
const BROKER_SLOTS: usize = 8;

/// How long a broker that does not respond, or a reader that does not return, keeps its memory from the next fetch.
const RESERVATION_MAX: Duration = Duration::from_millis(500);

/// How long a broker may wait for records that it did not have at hand before.
const SLOW_WAIT: Duration = Duration::from_millis(100);

/// Where a reader finds the outcomes of its fetches.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    pub(super) outcomes: Mutex<Vec<Outcome>>,
    /// Whether the reader has found no records in its last attempt.
    pub(super) is_waiting: AtomicBool,
}

/// The end of a fetch. Its records are in the cache.
#[derive(Debug, Default)]
pub(in super::super) struct Outcome {
    pub(in super::super) node: i32,
    pub(in super::super) has_failed: bool,
    /// The partitions for which the broker has an error or names another replica.
    pub(in super::super) refused: Vec<(TopicPartition, Wanted, PartitionData)>,
    pub(in super::super) corrupt: Vec<(TopicPartition, Wanted, ConsumerError)>,
    pub(in super::super) brokers: Vec<Broker>,
    /// The other partitions with their cursors, and whether they had records.
    pub(super) answered: Vec<(TopicPartition, Cursor, bool)>,
    pub(super) fetch: u64,
    pub(super) bytes: usize,
    /// Whether the broker has records after an offset, but sent none.
    pub(super) has_withheld: bool,
    /// The fetch learns from its drop that the reader is about to take its records.
    _seen: Option<oneshot::Sender<()>>,
}

/// A partition that a reader lacks.
pub(super) struct Missing {
    pub(super) key: Arc<LogKey>,
    pub(super) cursor: Cursor,
    /// Whether another reader's fetch may serve in place of this one.
    pub(super) is_admitted: bool,
}

pub(super) struct BacklogFetch {
    pub(super) layer: Arc<Layer>,
    pub(super) connections: Arc<Connections>,
    pub(super) reader: Arc<Subscriber>,
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) queue: Queue,
    /// Not empty. The partition that has waited longest is first.
    pub(super) missing: Vec<Missing>,
    pub(super) bytes_max: usize,
    pub(super) partition_bytes_max: i32,
    /// More than `bytes_max` if the first batch may be larger.
    pub(super) expected_bytes: usize,
}

/// Tells other readers that a range is being fetched, until it is dropped.
struct InFlight<'a> {
    layer: &'a Layer,
    cursor: Cursor,
    fetch: u64,
}

impl BacklogFetch {
    pub(super) async fn run(self) {
        if let Err(error) = Box::pin(self.fetch()).await {
            tracing::debug!(node = self.queue.node, %error, "fetch failed");
            self.deliver(Outcome { has_failed: true, ..Outcome::default() });
        }
    }

    async fn fetch(&self) -> Result<(), ClientError> {
        let lease = self.connections.lease(self.queue).await?;
        let connection = self.connections.connect(&lease.link, self.queue.node).await?;
        let slot = self.broker_slots().acquire_owned().await;
        // Most slow fetches bring nothing, and their slots limit the others.
        let bytes = if self.queue.is_slow { 0 } else { self.expected_bytes };
        let mut memory = Some(self.layer.budget.responses.acquire(bytes).await);
        let Some(in_flight) = self.begin().await else {
            self.deliver(Outcome::default());
            return Ok(());
        };

        let wait = if self.queue.is_slow { SLOW_WAIT } else { Duration::ZERO };
        let request = request(self.mode(), self.bytes_max, wait);
        let wanted = self.missing.iter().map(|missing| (missing.key.partition.clone(), self.wanted(missing)));
        let order: Vec<_> = self.missing.iter().map(|missing| &missing.key.partition).collect();
        let mut sent = Box::pin(self.connections.fetch_once(&connection, request, wanted.collect(), &order));
        let response = match timeout(RESERVATION_MAX, &mut sent).await {
            Ok(response) => response,
            Err(_) => {
                memory = None;
                sent.await
            }
        };
        let outcome = self.store(in_flight.fetch, response?);
        drop((in_flight, slot, lease));

        // Without this wait, the fetches of many readers could evict each other's blocks before any is read.
        let (seen, is_seen) = oneshot::channel();
        let has_records = outcome.bytes > 0;
        self.deliver(Outcome { _seen: Some(seen), ..outcome });
        if has_records && self.mailbox.is_waiting.load(Ordering::Relaxed) {
            let _ = timeout(RESERVATION_MAX, is_seen).await;
        }
        drop(memory);
        Ok(())
    }

    fn mode(&self) -> &FetchMode {
        &self.missing[0].key.source.mode
    }

    fn wanted(&self, missing: &Missing) -> Wanted {
        missing.key.wanted(missing.cursor.offset, self.partition_bytes_max)
    }

    fn broker_slots(&self) -> Arc<Semaphore> {
        let mut slots = self.layer.broker_slots.lock();
        Arc::clone(slots.entry(self.queue).or_insert_with(|| Arc::new(Semaphore::new(BROKER_SLOTS))))
    }

    /// Waits for an equal fetch in flight. None if another reader has fetched the first partition meanwhile.
    async fn begin(&self) -> Option<InFlight<'_>> {
        let Missing { cursor, is_admitted, .. } = self.missing[0];
        let deadline = Instant::now() + RESERVATION_MAX;
        loop {
            let ended = self.layer.fetch_ended.notified();
            {
                let mut cache = self.layer.cache.lock();
                if is_admitted && cache.block(cursor).is_some() {
                    return None;
                }
                if !is_admitted || Instant::now() >= deadline || !cache.is_fetching(cursor) {
                    cache.set_fetching(cursor, true);
                    return Some(InFlight { layer: &self.layer, cursor, fetch: cache.begin_fetch() });
                }
            }
            let _ = timeout_at(deadline, ended).await;
        }
    }

    fn store(&self, fetch: u64, response: Response) -> Outcome {
        let mut outcome = Outcome { fetch, brokers: brokers(&response.head), ..Outcome::default() };
        let asked: BTreeMap<_, _> =
            self.missing.iter().map(|missing| (&missing.key.partition, missing)).collect();
        for (partition, mut data) in response.partitions {
            let Some(&missing @ Missing { key, cursor, .. }) = asked.get(&partition) else { continue };
            if is_refusal(&data) {
                outcome.refused.push((
                    partition,
                    self.wanted(missing),
                    PartitionData { records: None, ..data },
                ));
                continue;
            }

            match self.layer.split(key, cursor.offset, &mut data) {
                Ok(blocks) => {
                    let bounds = Bounds::of(&data);
                    outcome.bytes += blocks.iter().map(Block::encoded_bytes).sum::<usize>();
                    outcome.has_withheld |= blocks.is_empty() && cursor.offset < bounds.end(self.mode());
                    outcome.answered.push((partition, *cursor, !blocks.is_empty()));
                    self.layer.cache.lock().insert(cursor.log, fetch, bounds, blocks, Instant::now());
                }
                Err(error) => outcome.corrupt.push((partition, self.wanted(missing), error)),
            }
        }
        outcome
    }

    fn deliver(&self, outcome: Outcome) {
        self.mailbox.outcomes.lock().push(Outcome { node: self.queue.node, ..outcome });
        self.reader.wake.notify_one();
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.layer.cache.lock().set_fetching(self.cursor, false);
        self.layer.fetch_ended.notify_waiters();
    }
}

impl LogKey {
    pub(super) const fn wanted(&self, offset: i64, max_bytes: i32) -> Wanted {
        Wanted { topic_id: self.topic_id, offset, leader_epoch: self.leader_epoch, max_bytes }
    }
}

impl Layer {
    /// Counts the records of a response, and cuts them into blocks.
    pub(super) fn split(
        &self,
        key: &LogKey,
        offset: i64,
        data: &mut PartitionData,
    ) -> Result<Vec<Block>, ConsumerError> {
        let Some(bytes @ 1..) = data.records.as_ref().map(|records| records.len()) else {
            return Ok(Vec::new());
        };
        self.fetched_bytes.fetch_add(bytes as u64, Ordering::Relaxed);

        let FetchMode { read_committed, check_crcs, .. } = key.source.mode;
        self.with_decompressor(|decompressor| {
            Block::split(
                &key.partition,
                offset,
                data,
                &mut Reading { read_committed, check_crcs, decompressor },
            )
        })
    }
}

/// Whether the broker has an error for a partition, or sends its reader to another replica.
pub(super) const fn is_refusal(data: &PartitionData) -> bool {
    data.error_code != 0 || data.preferred_read_replica >= 0
}
