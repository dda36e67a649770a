//! One consumer's side of the read layer: it copies records from the cache, and asks for those that are missing.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_record::Offset;
use ottla_wire::KafkaString;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant};

use super::super::session::WantedPartitions;
use super::backlog::{BacklogFetch, Mailbox, Missing, Outcome};
use super::budget::{MemoryAccount, MemoryCharge, MemoryGate};
use super::cache::{Cursor, FetchMode, LogKey, Scope, Source, Subscriber, Supply};
use super::connections::{Connections, Queue};
use super::tail::TailFollower;
use super::{Layer, ReaderKind, ReaderOptions, Sharing};
use crate::config::Address;
use crate::consumer::position::{PartitionState, Position};
use crate::consumer::subscription::SubscriptionState;
use crate::consumer::{ConsumerError, ConsumerRecords, FetchConfig, PartitionRecords, TopicPartition};

/// The limits of a window, which is the size of a reader's fetches from one broker.
const WINDOW_MIN: usize = 64 << 10;
const WINDOW_START: usize = 256 << 10;
const WINDOW_MAX: usize = 4 << 20;

/// A window doubles if its reader needs the next fetch within this time, and else shrinks, so that it is read before it expires.
const WINDOW_TIME: Duration = Duration::from_secs(1);

/// The most admitted partitions in a fetch. A broker looks up each one, although the first may fill the response.
const PARTITIONS_MAX: usize = 128;

/// The size of a batch that a first fetch must expect: Kafka's default limit.
const BATCH_BYTES: usize = 1 << 20;

pub(in super::super) struct SharedReader {
    layer: Arc<Layer>,
    connections: Arc<Connections>,
    options: ReaderOptions,
    config: FetchConfig,
    mode: FetchMode,
    subscriber: Arc<Subscriber>,
    mailbox: Arc<Mailbox>,
    account: MemoryAccount,
    gate: MemoryGate,
    partitions: BTreeMap<TopicPartition, OpenPartition>,
    windows: BTreeMap<i32, Window>,
    /// The partition that the last poll ended with. The next one begins after it.
    last_read: Option<TopicPartition>,
    fetches: JoinSet<()>,
    pub(in super::super) has_met_gap: bool,
}

struct OpenPartition {
    key: Arc<LogKey>,
    /// The position at the start of the last poll, so that the cache keeps what the consumer may rewind to.
    cursor: Cursor,
    /// Whether a broker has answered this reader's own fetch.
    is_admitted: bool,
    /// The number of the last fetch in which it had its turn.
    last_fetch: Option<u64>,
}

struct Window {
    bytes: usize,
    is_in_flight: bool,
    is_slow: bool,
    last_response_bytes: usize,
    /// When the last response with records arrived.
    filled_at: Option<Instant>,
    /// The size of the blocks that the reader has finished since its last fetch.
    read_bytes: usize,
}

/// The records of a poll so far, and the room for more.
struct Poll {
    records: ConsumerRecords,
    records_left: usize,
    bytes: usize,
    bytes_max: usize,
    charge: Option<MemoryCharge>,
    is_full: bool,
}

impl SharedReader {
    pub(super) fn new(
        layer: Arc<Layer>,
        connections: Arc<Connections>,
        account: MemoryAccount,
        config: &FetchConfig,
        options: ReaderOptions,
    ) -> Self {
        account.add_reader();
        let subscriber = Subscriber {
            id: layer.next_id(),
            login: connections.id,
            seeks_back: options.kind == ReaderKind::Lookup,
            wake: tokio::sync::Notify::new(),
        };
        let mode = FetchMode {
            read_committed: config.read_committed,
            check_crcs: config.check_crcs,
            rack: config.rack.clone(),
            batching: (config.min_bytes > 1).then_some((config.min_bytes, config.max_wait)),
        };
        Self {
            layer,
            connections,
            options,
            config: config.clone(),
            mode,
            subscriber: Arc::new(subscriber),
            mailbox: Arc::default(),
            gate: account.gate(),
            account,
            partitions: BTreeMap::new(),
            windows: BTreeMap::new(),
            last_read: None,
            fetches: JoinSet::new(),
            has_met_gap: false,
        }
    }

    /// Waits until a poll may find more.
    pub(in super::super) async fn changed(&mut self) {
        tokio::select! {
            () = self.subscriber.wake.notified() => {}
            () = self.gate.opened() => {}
        }
    }

    pub(in super::super) fn is_fetching(&self) -> bool {
        self.windows.values().any(|window| window.is_in_flight)
    }

    pub(in super::super) fn is_waiting_for_memory(&self) -> bool {
        self.gate.has_refused()
    }

    pub(in super::super) fn stop_waiting(&mut self) {
        self.gate.cancel();
        self.mailbox.is_waiting.store(false, Ordering::Relaxed);
    }

    /// Reads nothing of the partition that was fetched before now.
    pub(in super::super) fn forget(&mut self, partition: &TopicPartition) {
        if let Some(open) = self.partitions.remove(partition) {
            self.layer.cache.lock().close(open.cursor, &self.subscriber);
        }
    }

    pub(in super::super) fn retain(&mut self, is_kept: impl Fn(&TopicPartition) -> bool) {
        let mut cache = self.layer.cache.lock();
        let closed = self.partitions.extract_if(.., |partition, _| !is_kept(partition));
        closed.for_each(|(_, open)| cache.close(open.cursor, &self.subscriber));
    }

    /// The fetches that have ended. The caller handles their errors.
    pub(in super::super) fn take_outcomes(&mut self, now: Instant) -> Vec<Outcome> {
        while let Some(ended) = self.fetches.try_join_next() {
            if let Err(Ok(panic)) = ended.map_err(tokio::task::JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }

        let outcomes = std::mem::take(&mut *self.mailbox.outcomes.lock());
        for outcome in &outcomes {
            self.windows.entry(outcome.node).or_default().end_fetch(outcome, now);
            for (partition, cursor, has_records) in &outcome.answered {
                let Some(open) = self.partitions.get_mut(partition) else { continue };
                // A seek since the request has made another cursor.
                open.is_admitted |= open.cursor.first_fetch == cursor.first_fetch;
                if *has_records || outcome.bytes == 0 {
                    open.last_fetch = Some(outcome.fetch);
                }
            }
        }
        outcomes
    }

    /// Returns up to `max` cached records of the wanted partitions, and moves their positions.
    pub(in super::super) fn collect(
        &mut self,
        max: usize,
        wanted: &BTreeMap<i32, WantedPartitions>,
        subscription: &mut SubscriptionState,
        now: Instant,
    ) -> Result<ConsumerRecords, ConsumerError> {
        let mut ready = self.locate(wanted, subscription);
        // The record that was refused may be paused, revoked or removed by now.
        let is_at_end =
            |partition| subscription.lag(partition, self.mode.read_committed).is_some_and(|lag| lag <= 0);
        if self.gate.has_refused() && wanted.values().flat_map(BTreeMap::keys).all(is_at_end) {
            self.gate.cancel();
        }
        ready.sort_unstable();
        let first = ready.partition_point(|partition| Some(*partition) <= self.last_read.as_ref());
        ready.rotate_left(first);

        let mut poll = Poll {
            records: ConsumerRecords::default(),
            records_left: max,
            bytes: 0,
            bytes_max: self.account.share(),
            charge: None,
            is_full: self.gate.is_waiting(),
        };
        for partition in ready {
            let Some(state) = subscription.state_mut(partition).filter(|_| !poll.is_full) else { break };
            let mut taken = PartitionRecords::new(partition.clone());
            let result = self.read(state, &mut poll, &mut taken, now);
            if !taken.is_empty() {
                poll.records.push(taken);
                self.last_read = Some(partition.clone());
            }
            match result {
                Ok(()) => {}
                // Records that could be read are returned first. The error occurs again.
                Err(_) if !poll.records.is_empty() => break,
                Err(error) => {
                    self.forget(partition);
                    return Err(error);
                }
            }
        }

        self.mailbox.is_waiting.store(poll.records.is_empty(), Ordering::Relaxed);
        if let Some(mut charge) = poll.charge {
            charge.resize(poll.bytes);
            poll.records.set_charge(charge);
        }
        Ok(poll.records)
    }

    /// Tells the cache the positions, and the subscription the known ends. Returns the partitions that have cached records.
    fn locate<'a>(
        &mut self,
        wanted: &'a BTreeMap<i32, WantedPartitions>,
        subscription: &mut SubscriptionState,
    ) -> Vec<&'a TopicPartition> {
        let mut scopes = BTreeMap::<&KafkaString, Scope>::new();
        for partition in wanted.values().flat_map(BTreeMap::keys) {
            scopes.entry(&partition.topic).or_insert_with(|| self.scope(&partition.topic));
        }

        let mut cache = self.layer.cache.lock();
        let mut ready = Vec::new();
        for (&node, partitions) in wanted {
            for (partition, wanted) in partitions {
                let scope = scopes[&partition.topic];
                let current = self.partitions.get_mut(partition).filter(|OpenPartition { key, .. }| {
                    (key.source.scope, key.source.node, key.topic_id, key.leader_epoch)
                        == (scope, node, wanted.topic_id, wanted.leader_epoch)
                });
                let Some(open) = current else {
                    let key = LogKey {
                        source: Source { scope, node, mode: self.mode.clone() },
                        partition: partition.clone(),
                        topic_id: wanted.topic_id,
                        leader_epoch: wanted.leader_epoch,
                    };
                    let (key, cursor) = cache.open(key, &self.subscriber, wanted.offset);
                    let open = OpenPartition { key, cursor, is_admitted: false, last_fetch: None };
                    if let Some(outdated) = self.partitions.insert(partition.clone(), open) {
                        cache.close(outdated.cursor, &self.subscriber);
                    }
                    continue;
                };

                cache.move_to(&mut open.cursor, &self.subscriber, wanted.offset);
                if !open.is_admitted {
                    continue;
                }
                if let Some((bounds, state)) =
                    cache.bounds(open.cursor.log).zip(subscription.state_mut(partition))
                {
                    state.set_bounds(
                        bounds.log_start_offset,
                        bounds.last_stable_offset,
                        bounds.high_watermark,
                    );
                }
                ready.extend(cache.block(open.cursor).map(|_| partition));
            }
        }
        ready
    }

    fn scope(&self, topic: &str) -> Scope {
        match (self.options.sharing)(topic) {
            Sharing::All => Scope::All,
            Sharing::Login => Scope::Login(self.connections.id),
            Sharing::None => Scope::Reader(self.subscriber.id),
        }
    }

    /// Copies the cached records of one partition until the poll is full.
    fn read(
        &mut self,
        state: &mut PartitionState,
        poll: &mut Poll,
        taken: &mut PartitionRecords,
        now: Instant,
    ) -> Result<(), ConsumerError> {
        let OpenPartition { key, cursor, .. } = &self.partitions[taken.partition()];
        while !poll.is_full
            && let Some(position) = state.fetchable()
        {
            let cursor = Cursor { offset: position.offset.0, ..*cursor };
            let Some(block) = self.layer.cache.lock().block(cursor).cloned() else { break };
            let decode =
                || self.layer.with_decompressor(|decompressor| block.decode(&key.partition, decompressor));
            let decoded = block.decoded().unwrap_or_else(decode);

            let first = decoded.records.index_of(position.offset);
            let count =
                decoded.records.sizes(first).take_while(|bytes| poll.add(*bytes, &mut self.gate)).count();
            taken.copy_from(&decoded.records, first..first + count);

            let is_finished = first + count == decoded.records.len();
            let (next, epoch) = match taken.last().filter(|_| count > 0) {
                _ if is_finished && decoded.failure.is_none() => {
                    (Offset(block.offsets.end), block.last_epoch)
                }
                Some(last) => (last.offset() + 1, last.leader_epoch()),
                None => (position.offset, None),
            };
            state.seek_validated(Position {
                offset: next,
                offset_epoch: epoch.or(position.offset_epoch),
                ..position
            });
            self.has_met_gap |= block.has_gap(cursor.offset..next.0);
            self.layer.cache.lock().touch(cursor, next.0, now);

            if is_finished {
                self.windows.entry(key.source.node).or_default().read_bytes += block.encoded_bytes();
                decoded.failure.clone().map_or(Ok(()), Err)?;
                if taken.is_empty() {
                    // The block had only markers. The cache must learn the new position before the reader waits there.
                    self.subscriber.wake.notify_one();
                }
            }
        }
        Ok(())
    }

    /// Asks a broker for the records that follow the cached ones.
    pub(in super::super) fn request(
        &mut self,
        (node, address): (i32, &Address),
        wanted: &WantedPartitions,
        subscription: &SubscriptionState,
        now: Instant,
    ) {
        if self.gate.is_waiting() {
            return;
        }
        let window = self.windows.entry(node).or_default();
        let read_ahead = if self.options.kind == ReaderKind::Lookup { 1 } else { window.bytes / 2 };
        // Partitions that other readers keep in the cache must not starve the rest.
        let is_due = window.read_bytes >= 2 * window.bytes;
        let is_in_flight = window.is_in_flight;

        let (mut missing, cached_bytes) = self.find_missing(wanted, subscription, read_ahead);
        let is_needed =
            cached_bytes < read_ahead || is_due || missing.iter().any(|missing| !missing.is_admitted);
        let is_idle =
            self.options.kind == ReaderKind::Lookup && !self.mailbox.is_waiting.load(Ordering::Relaxed);
        if is_in_flight || missing.is_empty() || !is_needed || is_idle {
            return;
        }
        missing.sort_by_cached_key(|missing| {
            (missing.is_admitted, self.partitions[&missing.key.partition].last_fetch)
        });

        missing.truncate(missing.partition_point(|missing| !missing.is_admitted) + PARTITIONS_MAX);

        let bytes_max = self.window_max();
        let window = self.windows.entry(node).or_default();
        window.begin_fetch(bytes_max, now);
        self.connections.set_address(node, address);
        let fetch = BacklogFetch {
            layer: Arc::clone(&self.layer),
            connections: Arc::clone(&self.connections),
            reader: Arc::clone(&self.subscriber),
            mailbox: Arc::clone(&self.mailbox),
            queue: Queue { node, is_slow: window.is_slow },
            missing,
            bytes_max: window.bytes,
            partition_bytes_max: self.config.max_partition_bytes,
            expected_bytes: window.bytes.max(window.last_response_bytes),
        };
        self.fetches.spawn_on(fetch.run(), self.layer.runtime());
    }

    fn window_max(&self) -> usize {
        if self.options.kind == ReaderKind::Lookup {
            return 2 * WINDOW_MIN;
        }
        let budget = &self.layer.budget;
        let fair = (budget.read_ahead_bytes() / self.windows.len()).min(budget.responses.bytes / 8);
        fair.min(self.config.max_bytes.unsigned_abs() as usize).clamp(WINDOW_MIN, WINDOW_MAX)
    }

    /// Has the partitions followed that are read to their end. Returns the others that have less than `read_ahead` bytes in the
    /// cache, and the cached bytes of all.
    fn find_missing(
        &self,
        wanted: &WantedPartitions,
        subscription: &SubscriptionState,
        read_ahead: usize,
    ) -> (Vec<Missing>, usize) {
        let mut missing = Vec::new();
        let mut cached_bytes = 0;
        let mut changed_logins = Vec::new();
        let mut cache = self.layer.cache.lock();
        for partition in wanted.keys() {
            let Some(OpenPartition { key, cursor, is_admitted, .. }) = self.partitions.get(partition) else {
                continue;
            };
            let Some(position) = subscription.state(partition).and_then(PartitionState::fetchable) else {
                continue;
            };
            let cursor = Cursor { offset: position.offset.0, ..*cursor };
            if !is_admitted {
                missing.push(Missing { key: Arc::clone(key), cursor, is_admitted: false });
                continue;
            }

            let (offset, bytes) = cache.run(cursor, read_ahead);
            cached_bytes += bytes;
            if bytes >= read_ahead {
                continue;
            }
            match cache.supply(cursor.log, offset, self.connections.id) {
                Supply::Fetch => {
                    missing.push(Missing {
                        key: Arc::clone(key),
                        cursor: Cursor { offset, ..cursor },
                        is_admitted: true,
                    });
                }
                Supply::Followed => {}
                Supply::Added(login) => changed_logins.push(login),
                Supply::Start => {
                    let follower = TailFollower::new(
                        Arc::clone(&self.layer),
                        Arc::clone(&self.connections),
                        key.source.clone(),
                    );
                    self.layer.runtime().spawn(follower.run());
                }
            }
        }
        drop(cache);

        changed_logins.dedup();
        for login in changed_logins {
            let logins = self.layer.logins.lock();
            logins
                .iter()
                .filter(|known| known.id == login)
                .for_each(|known| known.tail_added.send_replace(()));
        }
        (missing, cached_bytes)
    }
}

impl Drop for SharedReader {
    fn drop(&mut self) {
        self.retain(|_| false);
        self.account.remove_reader();
    }
}

impl fmt::Debug for SharedReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedReader").field("service", &self.options.service).finish_non_exhaustive()
    }
}

impl Poll {
    /// Takes the room for a record. The first one may have any size, but a large one must pass the gate.
    fn add(&mut self, bytes: usize, gate: &mut MemoryGate) -> bool {
        self.is_full = if self.charge.is_some() {
            self.records_left == 0 || self.bytes + bytes > self.bytes_max
        } else {
            self.charge = gate.admit(bytes);
            self.charge.is_none()
        };

        if !self.is_full {
            self.records_left -= 1;
            self.bytes += bytes;
        }
        !self.is_full
    }
}

impl Default for Window {
    fn default() -> Self {
        Self {
            bytes: WINDOW_START,
            is_in_flight: false,
            is_slow: false,
            last_response_bytes: BATCH_BYTES,
            filled_at: None,
            read_bytes: 0,
        }
    }
}

impl Window {
    fn begin_fetch(&mut self, bytes_max: usize, now: Instant) {
        let bytes = match self.filled_at.take() {
            Some(filled_at) if now < filled_at + WINDOW_TIME => self.bytes * 2,
            Some(_) => self.bytes / 2,
            None => self.bytes,
        };
        self.bytes = bytes.clamp(WINDOW_MIN, bytes_max);
        self.is_in_flight = true;
        self.read_bytes = 0;
    }

    fn end_fetch(&mut self, outcome: &Outcome, now: Instant) {
        self.is_in_flight = false;
        self.is_slow = outcome.has_withheld && outcome.bytes == 0;
        if outcome.bytes > 0 {
            self.last_response_bytes = outcome.bytes;
            self.filled_at = Some(now);
        }
    }
}
