//! The fetched blocks of all partitions, the positions of their readers, and which ends are followed. It does no IO.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use ottla_wire::api::fetch::PartitionData;
use ottla_wire::{KafkaString, Uuid};
use tokio::sync::Notify;
use tokio::time::{Duration, Instant};

use super::block::Block;
use crate::consumer::TopicPartition;

/// How long a block stays after its last use. Eviction follows the same order, so blocks that a reader has finished go first.
const UNREAD_LIFETIME: Duration = Duration::from_secs(10);
const READ_LIFETIME: Duration = Duration::from_secs(2);

/// The end of a partition is no longer followed once this much has arrived that no reader has come near.
const TAIL_UNREAD_BYTES_MAX: usize = 256 << 10;

pub(super) type LogId = u64;

/// The readers that may use each other's fetches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scope {
    All,
    Login(u64),
    Reader(u64),
}

/// The settings that two fetches must have in common to get the same records.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct FetchMode {
    pub(super) read_committed: bool,
    pub(super) check_crcs: bool,
    pub(super) rack: KafkaString,
    /// `fetch.min.bytes` and `fetch.max.wait.ms`, if the reader wants brokers to collect records.
    pub(super) batching: Option<(i32, Duration)>,
}

/// Where and how partitions are fetched.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Source {
    pub(super) scope: Scope,
    pub(super) node: i32,
    pub(super) mode: FetchMode,
}

/// A replica during one leader epoch, within which committed offsets keep their records.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct LogKey {
    pub(super) source: Source,
    pub(super) partition: TopicPartition,
    pub(super) topic_id: Uuid,
    pub(super) leader_epoch: i32,
}

/// One long poll: the id of its login, and its source.
pub(super) type TailKey = (u64, Source);

/// The offsets that a broker has reported. Unknown ones are -1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) log_start_offset: i64,
    pub(super) last_stable_offset: i64,
    pub(super) high_watermark: i64,
}

/// A reader as the cache knows it.
#[derive(Debug)]
pub(super) struct Subscriber {
    pub(super) id: u64,
    pub(super) login: u64,
    /// Whether it may return to blocks before its position.
    pub(super) seeks_back: bool,
    pub(super) wake: Notify,
}

/// An offset in a log, and the first fetch whose blocks may serve it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor {
    pub(super) log: LogId,
    pub(super) offset: i64,
    pub(super) first_fetch: u64,
}

#[derive(Debug)]
pub(super) struct Cache {
    ids: HashMap<Arc<LogKey>, LogId>,
    logs: HashMap<LogId, Log>,
    /// The followed logs of each running long poll.
    tails: HashMap<TailKey, BTreeSet<LogId>>,
    usage: Usage,
    next_log: LogId,
    next_fetch: u64,
}

/// The size of all entries, and the order in which they are evicted.
#[derive(Debug)]
struct Usage {
    bytes: usize,
    bytes_max: usize,
    /// The log and the end of each entry, by its expiry and its number. With a coarse clock, the newest must still go last.
    by_expiry: BTreeMap<(Instant, u64), (LogId, i64)>,
    next_number: u64,
}

#[derive(Debug)]
struct Log {
    id: LogId,
    key: Arc<LogKey>,
    /// By the end of their offsets, which do not overlap.
    entries: BTreeMap<i64, Entry>,
    /// By position and id.
    readers: BTreeMap<(i64, u64), Arc<Subscriber>>,
    readers_seeking_back: usize,
    /// None before the first response, and after a long poll has failed.
    bounds: Option<Bounds>,
    tail: Option<Tail>,
    /// The offsets at which fetches in flight begin.
    fetching: Vec<i64>,
}

#[derive(Debug)]
struct Entry {
    /// The part of the block that no later one has replaced.
    offsets: Range<i64>,
    block: Arc<Block>,
    fetch: u64,
    bytes: usize,
    expires: Instant,
    number: u64,
}

#[derive(Debug)]
struct Tail {
    login: u64,
    offset: i64,
    unread_bytes: usize,
}

/// How a reader gets the records after the cached ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Supply {
    /// It must fetch them.
    Fetch,
    /// A long poll waits for them.
    Followed,
    /// The long poll of this login must add the partition.
    Added(u64),
    /// The reader must start the long poll of its login.
    Start,
}

impl Bounds {
    pub(super) const fn of(data: &PartitionData) -> Self {
        let PartitionData { log_start_offset, last_stable_offset, high_watermark, .. } = *data;
        Self { log_start_offset, last_stable_offset, high_watermark }
    }

    pub(super) const fn end(&self, mode: &FetchMode) -> i64 {
        if mode.read_committed && self.last_stable_offset >= 0 {
            self.last_stable_offset
        } else {
            self.high_watermark
        }
    }

    /// Responses on different connections can overtake each other.
    fn latest(self, other: Self) -> Self {
        Self {
            log_start_offset: self.log_start_offset.max(other.log_start_offset),
            last_stable_offset: self.last_stable_offset.max(other.last_stable_offset),
            high_watermark: self.high_watermark.max(other.high_watermark),
        }
    }
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            ids: HashMap::new(),
            logs: HashMap::new(),
            tails: HashMap::new(),
            usage: Usage { bytes: 0, bytes_max, by_expiry: BTreeMap::new(), next_number: 0 },
            next_log: 0,
            next_fetch: 0,
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.usage.bytes
    }

    /// Adds a reader to a log. It sees only the blocks of later fetches.
    pub(super) fn open(
        &mut self,
        key: LogKey,
        reader: &Arc<Subscriber>,
        offset: i64,
    ) -> (Arc<LogKey>, Cursor) {
        let key = Arc::new(key);
        self.next_log += 1;
        // This also tells the cursor from the earlier ones of its reader.
        self.next_fetch += 1;
        let id = *self.ids.entry(Arc::clone(&key)).or_insert(self.next_log);
        let log = self.logs.entry(id).or_insert_with(|| Log::new(id, key));

        log.readers.insert((offset, reader.id), Arc::clone(reader));
        log.readers_seeking_back += usize::from(reader.seeks_back);
        (Arc::clone(&log.key), Cursor { log: id, offset, first_fetch: self.next_fetch })
    }

    /// Moves a reader, and drops the blocks that all readers have passed.
    pub(super) fn move_to(&mut self, cursor: &mut Cursor, reader: &Arc<Subscriber>, offset: i64) {
        if cursor.offset != offset
            && let Some(log) = self.logs.get_mut(&cursor.log)
        {
            log.readers.remove(&(cursor.offset, reader.id));
            log.readers.insert((offset, reader.id), Arc::clone(reader));
            log.drop_passed(&mut self.usage);
            cursor.offset = offset;
        }
    }

    /// Removes a reader from a log, and the log with its last reader.
    pub(super) fn close(&mut self, cursor: Cursor, reader: &Subscriber) {
        let Some(log) = self.logs.get_mut(&cursor.log) else { return };
        log.readers.remove(&(cursor.offset, reader.id));
        log.readers_seeking_back -= usize::from(reader.seeks_back);
        log.drop_passed(&mut self.usage);

        let is_unused = log.readers.is_empty();
        // A login fetches only as long as one of its own readers wants the records.
        if log.tail.as_ref().is_some_and(|tail| tail.login == reader.login)
            && log.readers.values().all(|other| other.login != reader.login)
        {
            self.stop_tail(cursor.log);
        }
        if is_unused && let Some(log) = self.logs.remove(&cursor.log) {
            self.ids.remove(&log.key);
        }
    }

    pub(super) fn bounds(&self, log: LogId) -> Option<Bounds> {
        self.logs.get(&log)?.bounds
    }

    /// The block with the cursor's offset.
    pub(super) fn block(&self, cursor: Cursor) -> Option<&Arc<Block>> {
        Some(&self.logs.get(&cursor.log)?.entry(cursor)?.block)
    }

    /// Notes that a reader has read from the cursor up to `next`. The block may have grown by being decoded.
    pub(super) fn touch(&mut self, cursor: Cursor, next: i64, now: Instant) {
        let Some(log) = self.logs.get_mut(&cursor.log) else { return };
        let Some(end) = log.entry(cursor).map(|entry| entry.offsets.end) else { return };
        let Some(entry) = log.remove(end, &mut self.usage) else { return };

        let expires = now + if next < end { UNREAD_LIFETIME } else { READ_LIFETIME };
        log.add(Entry { expires, ..entry }, &mut self.usage);
        self.expire(now);
    }

    /// The end and the size of the cached blocks that follow the cursor without a gap. It stops counting at `bytes_max`.
    pub(super) fn run(&self, mut cursor: Cursor, bytes_max: usize) -> (i64, usize) {
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some(block) = self.block(cursor)
        {
            cursor.offset = block.offsets.end;
            bytes += block.encoded_bytes();
        }
        (cursor.offset, bytes)
    }

    /// Numbers a fetch that is about to be sent.
    pub(super) const fn begin_fetch(&mut self) -> u64 {
        self.next_fetch += 1;
        self.next_fetch - 1
    }

    pub(super) fn is_fetching(&self, cursor: Cursor) -> bool {
        self.logs.get(&cursor.log).is_some_and(|log| log.fetching.contains(&cursor.offset))
    }

    pub(super) fn set_fetching(&mut self, cursor: Cursor, is_fetching: bool) {
        if let Some(log) = self.logs.get_mut(&cursor.log) {
            log.fetching.retain(|offset| *offset != cursor.offset);
            log.fetching.extend(is_fetching.then_some(cursor.offset));
        }
    }

    /// Adds the result of a fetch, and wakes the readers whose position it has.
    pub(super) fn insert(&mut self, id: LogId, fetch: u64, bounds: Bounds, blocks: Vec<Block>, now: Instant) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        log.bounds = Some(log.bounds.map_or(bounds, |known| known.latest(bounds)));

        for block in blocks {
            let offsets = block.offsets.clone();
            log.clear(&offsets, &mut self.usage);
            log.wake(offsets.clone());
            let expires = now + UNREAD_LIFETIME;
            log.add(
                Entry { offsets, block: Arc::new(block), fetch, bytes: 0, expires, number: 0 },
                &mut self.usage,
            );
        }
        self.expire(now);
    }

    /// Evicts the blocks that have expired or exceed the limit.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((&(expires, _), &(id, end))) = self.usage.by_expiry.first_key_value()
            && (expires <= now || self.usage.bytes > self.usage.bytes_max)
        {
            let removed = self.logs.get_mut(&id).and_then(|log| log.remove(end, &mut self.usage));
            assert!(removed.is_some(), "the order of eviction lists a block that is not cached");
        }
    }

    /// Decides how a reader of this login gets the records from `offset` on, and follows the log if that is its end.
    pub(super) fn supply(&mut self, id: LogId, offset: i64, login: u64) -> Supply {
        let Some(log) = self.logs.get_mut(&id) else { return Supply::Fetch };
        let is_at_end = log.is_end(offset);
        match &mut log.tail {
            Some(tail) if tail.offset == offset || is_at_end && tail.offset < offset => {
                tail.unread_bytes = 0;
                Supply::Followed
            }
            _ if !is_at_end => Supply::Fetch,
            // Another reader waits beyond an open transaction.
            Some(tail) => {
                tail.offset = offset;
                Supply::Added(tail.login)
            }
            None => {
                log.tail = Some(Tail { login, offset, unread_bytes: 0 });
                let key = (login, log.key.source.clone());
                let is_running = self.tails.contains_key(&key);
                self.tails.entry(key).or_default().insert(id);
                if is_running { Supply::Added(login) } else { Supply::Start }
            }
        }
    }

    /// The logs that a long poll follows, with their next offsets.
    pub(super) fn followed(&self, key: &TailKey) -> Vec<(LogId, Arc<LogKey>, i64)> {
        let logs = self.tails.get(key).into_iter().flatten().filter_map(|id| self.logs.get(id));
        logs.filter_map(|log| Some((log.id, Arc::clone(&log.key), log.tail.as_ref()?.offset))).collect()
    }

    /// Returns true if the long poll follows nothing, and must end.
    pub(super) fn end_if_unused(&mut self, key: &TailKey) -> bool {
        self.tails.get(key).is_some_and(BTreeSet::is_empty) && self.tails.remove(key).is_some()
    }

    /// Notes that a long poll has inserted these offsets. A backlog is left to the readers, which fetch it at their own pace.
    pub(super) fn advance_tail(&mut self, id: LogId, read: Range<i64>, bytes: usize) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let is_at_end = log.is_end(read.end);
        let Some(tail) = log.tail.as_mut().filter(|tail| (read.start..=read.end).contains(&tail.offset))
        else {
            return;
        };

        if is_at_end && tail.unread_bytes < TAIL_UNREAD_BYTES_MAX {
            tail.offset = read.end;
            tail.unread_bytes += bytes;
        } else {
            self.stop_tail(id);
        }
    }

    /// Makes the waiting readers fetch by themselves, so that each gets the error of its own login.
    pub(super) fn fail_tail(&mut self, id: LogId) {
        self.logs.entry(id).and_modify(|log| log.bounds = None);
        self.stop_tail(id);
    }

    fn stop_tail(&mut self, id: LogId) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let Some(tail) = log.tail.take() else { return };
        self.tails.entry((tail.login, log.key.source.clone())).and_modify(|logs| _ = logs.remove(&id));
        log.wake(tail.offset..i64::MAX);
    }
}

impl Log {
    const fn new(id: LogId, key: Arc<LogKey>) -> Self {
        Self {
            id,
            key,
            entries: BTreeMap::new(),
            readers: BTreeMap::new(),
            readers_seeking_back: 0,
            bounds: None,
            tail: None,
            fetching: Vec::new(),
        }
    }

    fn is_end(&self, offset: i64) -> bool {
        self.bounds.is_some_and(|bounds| offset >= bounds.end(&self.key.source.mode))
    }

    /// The first entry that ends after `offset`.
    fn entry_after(&self, offset: i64) -> Option<&Entry> {
        Some(self.entries.range(offset.checked_add(1)?..).next()?.1)
    }

    fn entry(&self, cursor: Cursor) -> Option<&Entry> {
        let entry = self.entry_after(cursor.offset)?;
        (entry.offsets.start <= cursor.offset && entry.fetch >= cursor.first_fetch).then_some(entry)
    }

    fn add(&mut self, mut entry: Entry, usage: &mut Usage) {
        // A batch that is larger than the cache must still stay until it is read.
        entry.bytes = entry.block.bytes().min(usage.bytes_max / 4 * 3);
        usage.bytes += entry.bytes;
        entry.number = usage.next_number;
        usage.next_number += 1;
        usage.by_expiry.insert((entry.expires, entry.number), (self.id, entry.offsets.end));
        self.entries.insert(entry.offsets.end, entry);
    }

    fn remove(&mut self, end: i64, usage: &mut Usage) -> Option<Entry> {
        let entry = self.entries.remove(&end)?;
        usage.bytes -= entry.bytes;
        usage.by_expiry.remove(&(entry.expires, entry.number));
        Some(entry)
    }

    /// Removes or shortens the entries that overlap these offsets.
    fn clear(&mut self, offsets: &Range<i64>, usage: &mut Usage) {
        while let Some(old) = self.entry_after(offsets.start).filter(|old| old.offsets.start < offsets.end)
            && let Some(mut old) = self.remove(old.offsets.end, usage)
        {
            if old.offsets.start < offsets.start {
                old.offsets.end = offsets.start;
            } else {
                old.offsets.start = offsets.end;
            }
            if !old.offsets.is_empty() {
                self.add(old, usage);
            }
        }
    }

    fn drop_passed(&mut self, usage: &mut Usage) {
        let first_position = self.readers.keys().next().map_or(i64::MAX, |(position, _)| *position);
        while self.readers_seeking_back == 0
            && let Some(&end) = self.entries.keys().next().filter(|end| **end <= first_position)
        {
            self.remove(end, usage);
        }
    }

    fn wake(&self, positions: Range<i64>) {
        let readers = self.readers.range((positions.start, 0)..(positions.end, 0));
        readers.for_each(|(_, reader)| reader.wake.notify_one());
    }
}

#[cfg(test)]
mod tests;
