//! One fetch session.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use ottla_record::{LeaderEpoch, Offset};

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
    /// Where its session keeps it, which saves a lookup by key. The session sets it.
    pub slot: usize,
}

/// The parts of a partition's response that decide whether it must be sent to the session's client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSummary {
    /// Whether there are records.
    pub has_records: bool,
    /// Whether reading failed.
    pub has_error: bool,
    /// Whether the client must continue elsewhere: where its log diverges from the leader's, or at a preferred replica.
    pub redirects: bool,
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
    /// Whether its last response had records, and the client has named no other leader epoch since.
    has_delivered: bool,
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

    /// Whether a consumer continues at the high watermark of its last response, so that only a change can give it more.
    fn is_caught_up(&self) -> bool {
        self.has_delivered
            && self.watched.is_some()
            && self.wanted.fetch_offset.0 == self.high_watermark
            && self.wanted.last_fetched_epoch.is_none()
    }

    /// Stores the offsets of a response; returns whether it must be sent to the client.
    fn update(&mut self, summary: &PartitionSummary) -> bool {
        self.has_delivered = summary.has_records;

        let mut must_send = summary.has_records || summary.redirects;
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
    slots: HashMap<PartitionKey, usize>,
    /// The partitions by slot.
    partitions: Vec<Option<CachedPartition>>,
    free_slots: Vec<usize>,
    next_place: u64,
    /// The number of requests that have continued it.
    requests: u64,
    unread: Unread,
}

/// The partitions that a session must read with its next request. Few of them change between two requests.
#[derive(Debug)]
struct Unread {
    /// Partitions that have changed. A deletion is a change, after which the name of the topic is looked up again.
    changes: Arc<SessionChanges>,
    /// The slots of partitions that a request has named, or that were not read to their end.
    unfinished: Vec<usize>,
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
        let unread = Unread {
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
            slots: HashMap::new(),
            partitions: Vec::new(),
            free_slots: Vec::new(),
            next_place: 0,
            requests: 0,
            unread,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Adds a partition at the end, or updates it. Returns its slot.
    pub(super) fn add_or_update(&mut self, mut wanted: WantedPartition) -> usize {
        let slot = match self.slots.get(&wanted.key).and_then(|slot| self.partitions[*slot].as_mut()) {
            Some(cached) => {
                cached.has_delivered &= cached.wanted.current_leader_epoch == wanted.current_leader_epoch;
                // The request's key would keep its bytes in memory.
                std::mem::swap(&mut wanted.key, &mut cached.wanted.key);
                cached.wanted = WantedPartition { slot: cached.wanted.slot, ..wanted };
                cached.wanted.slot
            }
            None => self.add(wanted),
        };

        if self.unread.all_read.is_some() {
            self.unread.unfinished.push(slot);
        }
        slot
    }

    fn add(&mut self, wanted: WantedPartition) -> usize {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.partitions.push(None);
            self.partitions.len() - 1
        });
        let key = detached(&wanted.key);
        self.slots.insert(key.clone(), slot);

        self.partitions[slot] = Some(CachedPartition {
            wanted: WantedPartition { key, slot, ..wanted },
            high_watermark: NOT_SENT,
            log_start_offset: NOT_SENT,
            place: self.next_place,
            watched: None,
            read_at: self.requests,
            has_delivered: false,
        });
        self.next_place += 1;
        slot
    }

    /// Removes a partition. If its slot is still listed as changed, the next owner is read once in vain.
    pub(super) fn forget(&mut self, key: &PartitionKey) {
        if let Some(slot) = self.slots.remove(key) {
            self.partitions[slot] = None;
            self.free_slots.push(slot);
        }
    }

    /// The partitions to read, in order: those that have changed, and those that the request names or that were not read to the end,
    /// unless a consumer has caught up with them. From time to time these are all, except those in which the `follower` is in sync and idle.
    pub(super) fn wanted(
        &mut self,
        now: Duration,
        interval: ReadAllInterval,
        follower: Option<i32>,
    ) -> Vec<WantedPartition> {
        self.requests += 1;
        let Self { unread, partitions, slots, .. } = self;
        if follower.is_none() {
            unread
                .unfinished
                .retain(|slot| partitions[*slot].as_ref().is_some_and(|cached| !cached.is_caught_up()));
        }
        unread.changes.take(|slot| unread.unfinished.push(slot));

        let interval = (READ_ALL_PACE * slots.len() as u32).max(interval.min).min(interval.max);
        let is_due = unread.all_read.is_none_or(|read| now.saturating_sub(read) >= interval);
        let has_missed_changes = std::mem::replace(&mut unread.is_reading, true) || unread.all_read.is_none();
        if has_missed_changes || is_due {
            unread.all_read = Some(now);
            let follower = follower.filter(|_| !has_missed_changes);
            let active = partitions
                .iter()
                .flatten()
                .filter(|cached| !follower.is_some_and(|follower| cached.note_idle_fetch(follower)));
            unread.unfinished.extend(active.map(|cached| cached.wanted.slot));
        }
        self.take_unfinished()
    }

    /// The partitions that have changed during the current request and that it has not read yet, in order; `None` if none has changed.
    pub(super) fn take_changed(&mut self) -> Option<Vec<WantedPartition>> {
        let Unread { changes, unfinished, .. } = &mut self.unread;
        changes.take(|slot| unfinished.push(slot));
        (!unfinished.is_empty()).then(|| self.take_unfinished())
    }

    /// What the client wants of the listed partitions, in the session's order. A request gets each partition once.
    fn take_unfinished(&mut self) -> Vec<WantedPartition> {
        let mut places = Vec::with_capacity(self.unread.unfinished.len());
        for slot in self.unread.unfinished.drain(..) {
            let Some(cached) =
                self.partitions[slot].as_mut().filter(|cached| cached.read_at != self.requests)
            else {
                continue;
            };
            places.push((cached.place, slot));

            // Each fetch of a consumer counts for all partitions of its session, also for those that it did not have to read.
            let skipped = self.requests - std::mem::replace(&mut cached.read_at, self.requests) - 1;
            if let Some(watched) = cached.watched.as_ref().filter(|_| skipped > 0 && !self.is_privileged) {
                watched.partition().topic().metrics.total_fetch_requests.add(skipped);
            }
        }
        places.sort_unstable_by_key(|(place, _)| *place);

        let mut wanted = Vec::with_capacity(places.len());
        wanted.extend(
            places.iter().filter_map(|(_, slot)| Some(self.partitions[*slot].as_ref()?.wanted.clone())),
        );
        wanted
    }

    pub(super) fn changes(&self) -> &Arc<SessionChanges> {
        &self.unread.changes
    }

    /// Watches a partition that is about to be read.
    pub(super) fn watch(&mut self, slot: usize, partition: &Arc<Partition>) {
        if let Some(cached) = &mut self.partitions[slot]
            && !cached.watched.as_ref().is_some_and(|watched| watched.is(partition))
        {
            cached.watched = Some(self.unread.changes.watch(partition, slot));
        }
    }

    /// Called when a request has stored the results of all partitions that it took.
    pub(super) fn end_reading(&mut self) {
        self.unread.is_reading = false;
    }

    /// Stores the offsets of a partition's response; returns whether it must be sent to the client.
    pub(super) fn update(&mut self, slot: usize, summary: &PartitionSummary) -> bool {
        let Some(cached) = &mut self.partitions[slot] else { return false };
        if !summary.is_at_end {
            self.unread.unfinished.push(slot);
        }
        if summary.has_error {
            // The watch would keep the files of a deleted partition open.
            cached.watched.take_if(|watched| watched.partition().is_retired());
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
        self.unread.changes.close();
    }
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
