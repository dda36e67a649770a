//! One fetch session.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::TopicIdPartition;
use ottla_wire::{KafkaString, Uuid};

use crate::partitions::{Partition, SessionChanges, WatchedPartition};

/// How a request names a topic.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicKey {
    /// By its name, up to version 12.
    Name(KafkaString),
    /// By its id, from version 13 on.
    Id(Uuid),
}

/// How a request names a partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PartitionKey {
    /// The topic.
    pub topic: TopicKey,
    /// The partition's number.
    pub index: i32,
}

/// A partition that a client wants to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedPartition {
    /// Topic and number.
    pub key: PartitionKey,
    /// The offset to read from.
    pub fetch_offset: Offset,
    /// Maximum bytes to return for this partition.
    pub bytes_max: i32,
    /// The leader epoch that the client knows.
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The epoch of the client's last record.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset.
    pub log_start_offset: Offset,
}

/// The parts of a partition's response that decide whether it must be sent to the session's client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSummary {
    /// Whether there are records.
    pub has_records: bool,
    /// Whether reading failed.
    pub has_error: bool,
    /// Whether the logs of follower and leader diverge.
    pub is_diverging: bool,
    /// The high watermark.
    pub high_watermark: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// Whether the client has all records, so that it need not read again before the partition changes.
    pub is_at_end: bool,
}

/// A partition in a session: what the client wants, and the offsets that were last sent to it.
#[derive(Debug)]
struct CachedPartition {
    wanted: WantedPartition,
    high_watermark: i64,
    log_start_offset: i64,
    /// Its place in the order of reading.
    place: u64,
    /// Lists the partition in the session's changes.
    watched: Option<WatchedPartition>,
    /// The session's number of requests when it was last read.
    read_at: u64,
}

/// In place of the offset that was last sent: differs from every offset, so that the partition is sent with the next
/// response.
const NOT_SENT: i64 = -1;

impl CachedPartition {
    /// Counts the fetch of a follower that would learn nothing from a read. Returns whether it has.
    fn note_idle_fetch(&self, follower: i32) -> bool {
        let Some(partition) = self.watched.as_ref().map(WatchedPartition::partition) else { return false };
        let WantedPartition { fetch_offset, current_leader_epoch, .. } = self.wanted;

        let is_idle = self.high_watermark == fetch_offset.0
            && current_leader_epoch == partition.leader_epoch()
            && partition.note_idle_fetch(follower, Offset(self.log_start_offset)..fetch_offset);
        if is_idle {
            partition.topic().metrics.total_fetch_requests.add(1);
        }
        is_idle
    }

    /// Stores the offsets of a response; returns whether it must be sent to the client.
    fn update(&mut self, summary: &PartitionSummary) -> bool {
        let mut must_send = summary.has_records || summary.is_diverging;
        if self.high_watermark != summary.high_watermark {
            self.high_watermark = summary.high_watermark;
            must_send = true;
        }
        if self.log_start_offset != summary.log_start_offset {
            self.log_start_offset = summary.log_start_offset;
            must_send = true;
        }
        if summary.has_error {
            // Once the error is gone, the client must get the partition again.
            self.high_watermark = NOT_SENT;
            must_send = true;
        }
        must_send
    }
}

/// Maximum number of partitions in a session; a request of the default maximum size can name a few more.
pub(super) const PARTITIONS_MAX: usize = 200_000;

/// One fetch session.
///
/// Its partitions are read in order. A partition that returned records moves to the end, so that in the long run each
/// partition gets its share of the response's bytes.
#[derive(Debug)]
pub struct Session {
    pub(super) id: i32,
    /// The epoch that the next request must have.
    pub(super) epoch: i32,
    /// Whether it is a follower's. Those are evicted after consumers'.
    pub(super) is_privileged: bool,
    pub(super) uses_topic_ids: bool,
    pub(super) created: Duration,
    pub(super) last_used: Duration,
    partitions: HashMap<PartitionKey, CachedPartition>,
    next_place: u64,
    /// The number of requests that have continued it.
    requests: u64,
    /// Which partitions it must read; `None` if it always reads all.
    unread: Option<Unread>,
}

/// The partitions that a session must read with its next request. Few of them change between two requests.
#[derive(Debug)]
struct Unread {
    /// Partitions that have changed.
    changes: Arc<SessionChanges>,
    /// Partitions that a request has named, or that were not read to their end.
    unfinished: Vec<PartitionKey>,
    /// When all partitions were last read; `None` if they must be read now.
    all_read: Option<Duration>,
    /// Whether the last request has taken partitions without storing their results: it still waits, or was throttled or dropped.
    is_reading: bool,
}

/// How often a session reads all its partitions.
#[derive(Debug, Clone, Copy)]
pub struct ReadAllInterval {
    /// For a small session.
    pub min: Duration,
    /// For a large one.
    pub max: Duration,
}

/// A session reads no more partitions at rest than one in this time, if the interval allows that.
const READ_ALL_PACE: Duration = Duration::from_millis(2);

impl Session {
    pub(super) fn new(id: i32, is_privileged: bool, uses_topic_ids: bool, now: Duration) -> Self {
        let unread = || Unread {
            changes: SessionChanges::new(is_privileged),
            unfinished: Vec::new(),
            all_read: None,
            is_reading: false,
        };
        Self {
            id,
            epoch: next_epoch(INITIAL_EPOCH),
            is_privileged,
            uses_topic_ids,
            created: now,
            last_used: now,
            partitions: HashMap::new(),
            next_place: 0,
            requests: 0,
            // A name may come to mean another topic, so sessions of older clients look all partitions up each time.
            unread: uses_topic_ids.then(unread),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Adds a partition at the end, or updates it. The next request reads it.
    pub(super) fn add_or_update(&mut self, wanted: WantedPartition) {
        if let Some(unread) = self.unread.as_mut().filter(|unread| unread.all_read.is_some()) {
            unread.unfinished.push(wanted.key.clone());
        }
        if let Some(cached) = self.partitions.get_mut(&wanted.key) {
            cached.wanted = WantedPartition { key: cached.wanted.key.clone(), ..wanted };
            return;
        }
        let key = detached(&wanted.key);
        let cached = CachedPartition {
            wanted: WantedPartition { key: key.clone(), ..wanted },
            high_watermark: NOT_SENT,
            log_start_offset: NOT_SENT,
            place: self.next_place,
            watched: None,
            read_at: self.requests,
        };
        self.next_place += 1;
        self.partitions.insert(key, cached);
    }

    /// Removes a partition.
    pub(super) fn forget(&mut self, key: &PartitionKey) {
        self.partitions.remove(key);
    }

    /// The partitions to read, in order: those that the request names, that have changed, or that were not read to the end.
    /// From time to time these are all, except those in which the `follower` is in sync and idle.
    pub(super) fn wanted(
        &mut self,
        now: Duration,
        interval: ReadAllInterval,
        follower: Option<i32>,
    ) -> Vec<WantedPartition> {
        self.requests += 1;
        let Some(unread) = &mut self.unread else { return in_order(self.partitions.values()) };
        unread.changes.take(|changed| unread.unfinished.push(key_of(changed)));
        let interval = (READ_ALL_PACE * self.partitions.len() as u32).max(interval.min).min(interval.max);
        let is_due = unread.all_read.is_none_or(|read| now.saturating_sub(read) >= interval);
        let has_missed_changes = std::mem::replace(&mut unread.is_reading, true) || unread.all_read.is_none();
        if has_missed_changes || is_due {
            unread.all_read = Some(now);
            let Some(follower) = follower.filter(|_| !has_missed_changes) else {
                unread.unfinished.clear();
                return in_order(self.partitions.values());
            };

            let active = self.partitions.values().filter(|cached| !cached.note_idle_fetch(follower));
            unread.unfinished.extend(active.map(|cached| cached.wanted.key.clone()));
        }

        in_order(unread.unfinished.drain(..).filter_map(|key| self.partitions.get(&key)))
    }

    /// The partitions that have changed since they were last taken, in order.
    pub(super) fn take_changed(&self) -> Vec<WantedPartition> {
        let mut changed = Vec::new();
        if let Some(unread) = &self.unread {
            unread.changes.take(|id| changed.extend(self.partitions.get(&key_of(id))));
        }
        in_order(changed.into_iter())
    }

    /// The changes of its partitions, if it follows them.
    pub(super) fn changes(&self) -> Option<&Arc<SessionChanges>> {
        self.unread.as_ref().map(|unread| &unread.changes)
    }

    /// Watches a partition that is about to be read.
    pub(super) fn watch(&mut self, key: &PartitionKey, partition: &Arc<Partition>) {
        let (Some(unread), Some(cached)) = (&self.unread, self.partitions.get_mut(key)) else { return };
        // Each fetch of a consumer counts for all partitions of its session, also for those that it did not have to read.
        let skipped =
            (self.requests - std::mem::replace(&mut cached.read_at, self.requests)).saturating_sub(1);
        if skipped > 0 && !self.is_privileged {
            partition.topic().metrics.total_fetch_requests.add(skipped);
        }
        if !cached.watched.as_ref().is_some_and(|watched| watched.is(partition)) {
            cached.watched = Some(unread.changes.watch(partition));
        }
    }

    /// Called when a request has stored the results of all partitions that it took.
    pub(super) fn end_reading(&mut self) {
        if let Some(unread) = &mut self.unread {
            unread.is_reading = false;
        }
    }

    /// Stores the offsets of a partition's response; returns whether it must be sent to the client. A partition that
    /// was removed meanwhile need not be sent.
    pub(super) fn update(&mut self, key: &PartitionKey, summary: &PartitionSummary) -> bool {
        let Some(cached) = self.partitions.get_mut(key) else { return false };
        if let Some(unread) = self.unread.as_mut().filter(|_| !summary.is_at_end) {
            unread.unfinished.push(key.clone());
        }
        if summary.has_records {
            cached.place = self.next_place;
            self.next_place += 1;
        }
        cached.update(summary)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.partitions.clear();
        if let Some(unread) = &self.unread {
            unread.changes.close();
        }
    }
}

/// What the client wants of these partitions, in the session's order and each once.
fn in_order<'a>(partitions: impl Iterator<Item = &'a CachedPartition>) -> Vec<WantedPartition> {
    let mut partitions: Vec<&CachedPartition> = partitions.collect();
    partitions.sort_unstable_by_key(|cached| cached.place);
    partitions.dedup_by_key(|cached| cached.place);
    partitions.iter().map(|cached| cached.wanted.clone()).collect()
}

/// The key of a partition that a request names by id.
fn key_of(partition: TopicIdPartition) -> PartitionKey {
    PartitionKey { topic: TopicKey::Id(partition.topic), index: partition.partition }
}

/// A copy of the key that does not keep the request's bytes in memory.
fn detached(key: &PartitionKey) -> PartitionKey {
    let topic = match &key.topic {
        TopicKey::Name(name) => TopicKey::Name(name.detach()),
        TopicKey::Id(id) => TopicKey::Id(*id),
    };
    PartitionKey { topic, index: key.index }
}

/// The epoch of a request that creates a session.
pub(super) const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request without a session; it closes the session that it names.
pub(super) const FINAL_EPOCH: i32 = -1;

/// The epoch that follows `epoch`: after the highest comes 1.
pub(super) fn next_epoch(epoch: i32) -> i32 {
    match epoch {
        ..INITIAL_EPOCH => FINAL_EPOCH,
        i32::MAX => 1,
        epoch => epoch + 1,
    }
}
