//! Requests that wait for a partition: fetches for new bytes, produce requests for the high watermark.
//!
//! Requests do not poll. Each registers one [`Waiter`] with all its partitions and sleeps. A partition that advances
//! wakes it once, even if it advances again before the request runs. Without waiters an append costs one atomic load and one
//! free lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use hashbrown::HashMap;
use ottla_log::log::AppendInfo;
use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::{Acknowledgement, Wait};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Partition;
use super::changes::{Watch, Watches};

/// What a request waits for at one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// More bytes for consumers than when the high watermark was `seen`. Each move of the high watermark counts with
    /// the bytes that it made visible.
    Bytes {
        /// The high watermark when the request last read.
        seen: Offset,
    },
    /// More bytes for followers than when the log ended at `seen`.
    Appended {
        /// The log end offset when the request last read.
        seen: Offset,
    },
    /// A high watermark of at least this offset. Counts 1 when it is reached.
    HighWatermark(Offset),
    /// A low watermark of at least this offset: no replica has records below it. Counts 1 when it is reached.
    LowWatermark(Offset),
}

/// The progress of a partition by one event.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// The new high watermark.
    pub(super) high_watermark: Offset,
    /// Bytes that have become visible to consumers.
    pub(super) visible_bytes: u32,
    /// Bytes that were appended.
    pub(super) appended_bytes: u32,
}

/// A waiting request.
#[derive(Debug)]
struct Waiter {
    /// How much is still missing: bytes or partitions, depending on [`Wanted`].
    missing: AtomicI64,
    notify: Notify,
}

impl Waiter {
    fn new(missing: i64) -> Arc<Self> {
        Arc::new(Self { missing: AtomicI64::new(missing), notify: Notify::new() })
    }

    /// Counts what arrived. Returns whether nothing is missing: the entry is then done, and the caller
    /// [wakes](Self::wake_if_done) the request.
    fn count(&self, arrived: i64) -> bool {
        self.missing.fetch_sub(arrived, Ordering::AcqRel) <= arrived
    }

    /// Wakes the request if nothing is missing. Each caller of [`Self::count`] calls this afterwards, so that the last
    /// one wakes the request.
    fn wake_if_done(&self) {
        if self.is_done() {
            self.notify.notify_one();
        }
    }

    /// Wakes the request even if something is missing, since the partition has changed.
    fn wake(&self) {
        self.missing.store(0, Ordering::Release);
        self.notify.notify_one();
    }

    fn is_done(&self) -> bool {
        self.missing.load(Ordering::Acquire) <= 0
    }

    /// Waits until nothing is missing, or the request was woken.
    async fn done(&self) {
        while !self.is_done() {
            self.notify.notified().await;
        }
    }
}

#[derive(Debug)]
struct Entry {
    wanted: Wanted,
    waiter: Arc<Waiter>,
}

impl Entry {
    fn is_for_low_watermark(&self) -> bool {
        matches!(self.wanted, Wanted::LowWatermark(_))
    }

    /// Counts the progress for the waiter. Returns whether this entry is done.
    fn advance(&self, progress: &Progress) -> bool {
        match self.wanted {
            Wanted::Bytes { .. } => self.waiter.count(progress.visible_bytes.into()),
            Wanted::Appended { .. } => self.waiter.count(progress.appended_bytes.into()),
            Wanted::HighWatermark(offset) if offset <= progress.high_watermark => {
                self.waiter.count(1);
                true
            }
            Wanted::HighWatermark(_) | Wanted::LowWatermark(_) => false,
        }
    }

    /// The same for a new low watermark.
    fn advance_low(&self, low_watermark: Offset) -> bool {
        let is_reached = matches!(self.wanted, Wanted::LowWatermark(offset) if offset <= low_watermark);
        if is_reached {
            self.waiter.count(1);
        }
        is_reached
    }
}

/// The requests that wait for one partition. Each connection has a limit of requests in flight, and so their number is
/// limited too.
#[derive(Debug, Default)]
pub struct Waiters {
    /// Number of entries, which appends read without the lock.
    count: AtomicUsize,
    /// Number of entries for the low watermark, which few requests wait for.
    low_watermark_count: AtomicUsize,
    entries: Mutex<HashMap<u64, Entry>>,
    /// The fetch sessions that watch the partition.
    watches: Watches,
}

impl Waiters {
    pub(super) fn add_watch(&self, watch: Arc<Watch>) {
        self.watches.add(watch);
    }

    pub(super) fn remove_watch(&self, watch: &Arc<Watch>) {
        self.watches.remove(watch);
    }

    /// Notes a change that sessions learn with their next fetch.
    pub(super) fn note_change(&self) {
        self.watches.note_change();
    }

    fn insert(&self, key: u64, entry: Entry) {
        let is_low = entry.is_for_low_watermark();
        let mut entries = self.entries.lock();
        entries.insert(key, entry);
        if is_low {
            self.low_watermark_count.fetch_add(1, Ordering::SeqCst);
        }
        self.count.store(entries.len(), Ordering::SeqCst);
    }

    fn remove(&self, key: u64) {
        let mut entries = self.entries.lock();
        let removed = entries.remove(&key);
        self.count_removed(removed.iter(), entries.len());
    }

    /// Updates the counts. Called with the entries locked.
    fn count_removed<'a>(&self, removed: impl Iterator<Item = &'a Entry>, left: usize) {
        let low = removed.filter(|entry| entry.is_for_low_watermark()).count();
        if low > 0 {
            self.low_watermark_count.fetch_sub(low, Ordering::SeqCst);
        }
        self.count.store(left, Ordering::SeqCst);
    }

    /// Counts the progress of the partition for all waiting requests.
    pub(super) fn advance(&self, progress: &Progress) {
        // This cannot miss a request: the high watermark is stored before the load here, and `Registration::add`
        // inserts its entry before it loads the high watermark. So either this sees the entry, or the request sees the
        // new high watermark.
        if self.has_any() {
            self.finish(|entry| entry.advance(progress));
        }
        self.watches.note_progress(progress);
    }

    /// Whether any request waits.
    pub(super) fn has_any(&self) -> bool {
        self.count.load(Ordering::SeqCst) > 0
    }

    /// Whether any request waits for the low watermark.
    pub(super) fn has_low_watermark(&self) -> bool {
        self.low_watermark_count.load(Ordering::SeqCst) > 0
    }

    /// Called when all replicas have deleted their records below this offset.
    pub(super) fn advance_low(&self, low_watermark: Offset) {
        self.finish(|entry| entry.advance_low(low_watermark));
    }

    /// Removes the entries that are done, and wakes their requests.
    fn finish(&self, is_done: impl Fn(&Entry) -> bool) {
        let mut entries = self.entries.lock();
        let finished: Vec<_> = entries.extract_if(|_, entry| is_done(entry)).collect();
        self.count_removed(finished.iter().map(|(_, entry)| entry), entries.len());
        // Waking another thread is a system call, during which the lock should be free. If a request is dropped
        // meanwhile, it finds no entry to remove, and waking its waiter has no effect.
        drop(entries);
        finished.iter().for_each(|(_, entry)| entry.waiter.wake_if_done());
    }

    /// Wakes all requests, since the partition has changed: another leader or epoch, offline, or deleted.
    pub(crate) fn wake_all(&self) {
        let mut entries = self.entries.lock();
        let woken: Vec<_> = entries.drain().map(|(_, entry)| entry).collect();
        self.count_removed(woken.iter(), 0);
        drop(entries);
        woken.iter().for_each(|entry| entry.waiter.wake());
        self.watches.note_move();
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn len(&self) -> usize {
        self.count.load(Ordering::SeqCst)
    }
}

/// The entries of a request at its partitions. Dropping it removes them.
#[derive(Debug)]
pub struct Registration {
    key: u64,
    waiter: Arc<Waiter>,
    partitions: Vec<Arc<Partition>>,
}

/// The key of the next registration.
static NEXT_KEY: AtomicU64 = AtomicU64::new(0);

impl Registration {
    /// A request that waits for this many bytes.
    pub fn for_bytes(missing: i64) -> Self {
        Self::new(missing)
    }

    /// A request that waits for the high or low watermarks of this many partitions.
    pub fn for_high_watermarks(partitions: usize) -> Self {
        Self::new(i64::try_from(partitions).unwrap_or(i64::MAX))
    }

    fn new(missing: i64) -> Self {
        let key = NEXT_KEY.fetch_add(1, Ordering::Relaxed);
        Self { key, waiter: Waiter::new(missing.max(1)), partitions: Vec::new() }
    }

    /// Adds a partition to wait for. If what the request wants has arrived meanwhile, the request wakes at once and
    /// reads again.
    pub fn add(&mut self, partition: &Arc<Partition>, wanted: Wanted) {
        let entry = Entry { wanted, waiter: Arc::clone(&self.waiter) };
        partition.waiters().insert(self.key, entry);
        self.partitions.push(Arc::clone(partition));
        // Checked after the insertion: later progress finds the entry.
        let high_watermark = partition.high_watermark();
        let has_arrived = match wanted {
            Wanted::Bytes { seen } => high_watermark != seen,
            // An append either ends before this read, or begins after the insertion.
            Wanted::Appended { seen } => partition.with_log(|log| log.log_end_offset()) != seen,
            Wanted::HighWatermark(offset) => high_watermark >= offset,
            Wanted::LowWatermark(offset) => partition.low_watermark().is_none_or(|low| low >= offset),
        };
        let is_readable = match wanted {
            Wanted::Bytes { .. } => partition.is_leader() || partition.is_follower(),
            _ => partition.is_leader(),
        };
        if has_arrived || !is_readable {
            self.waiter.wake();
        }
    }

    /// Waits until nothing is missing, or a partition has changed.
    pub async fn done(&self) {
        self.waiter.done().await;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        for partition in &self.partitions {
            partition.waiters().remove(self.key);
        }
    }
}

/// The condition for the response to an append with `acks=all`.
pub fn wait_for(appended: &AppendInfo) -> Wait {
    let leader_epoch = appended.last_leader_epoch.unwrap_or(LeaderEpoch::NONE);
    Wait { leader_epoch, offset: appended.last_offset + 1 }
}

impl Partition {
    /// The high watermark: all records below it are replicated.
    pub fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Ordering::SeqCst))
    }

    /// Whether all in-sync replicas have the appended records. This fast check may return false too often;
    /// [`Partition::acknowledgement`] is exact.
    pub fn has_replicated(&self, wait: &Wait) -> bool {
        // The order matters: if the epoch still matches afterwards, it did when the high watermark was read.
        self.high_watermark() >= wait.offset && self.leader_epoch() == Some(wait.leader_epoch)
    }

    /// Waits until all in-sync replicas have the appended records. Returns [`Acknowledgement::Pending`] after the
    /// timeout.
    pub async fn wait_for(self: &Arc<Self>, wait: Wait, timeout: Duration) -> Acknowledgement {
        let settled = async {
            loop {
                let acknowledgement = self.acknowledgement(&wait);
                if acknowledgement != Acknowledgement::Pending {
                    return acknowledgement;
                }
                let mut registration = Registration::for_high_watermarks(1);
                registration.add(self, Wanted::HighWatermark(wait.offset));
                registration.done().await;
            }
        };
        tokio::time::timeout(timeout, settled).await.unwrap_or(Acknowledgement::Pending)
    }

    /// Waits until no replica on a serving broker has records below an offset, and returns the low watermark. `None` if
    /// this node no longer leads.
    pub async fn wait_for_low_watermark(self: &Arc<Self>, offset: Offset) -> Option<Offset> {
        loop {
            let low_watermark = self.low_watermark()?;
            if low_watermark >= offset {
                return Some(low_watermark);
            }
            let mut registration = Registration::for_high_watermarks(1);
            registration.add(self, Wanted::LowWatermark(offset));
            registration.done().await;
        }
    }
}
