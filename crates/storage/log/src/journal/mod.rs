//! The journal of a log directory, by which one sync makes the newest batches of many logs durable.
//!
//! Logs write their segments as always. An entry of the journal has a copy of some bytes of a segment, with their position. After a crash,
//! [`replay`] writes these bytes to their segments again before any log is opened, so recovery finds what it would after `kill -9`.
//!
//! Four rules keep that right:
//!
//! - An entry counts only while its partition's directory has the mark with the entry's token. A log syncs its
//!   segments and removes its mark before it changes them other than by appends. So do Apache Kafka and earlier releases when they open it.
//! - Under one token, a position in a segment always has the same bytes. So entries may be replayed in any order, however old they are.
//! - The file has two halves. One is overwritten only after all logs with entries in it were flushed.
//! - The journal is only a shortcut. Whatever it refuses or fails to store, the caller syncs in the segments.
//!
//! The journal has no entries for truncations or deletions, because Apache Kafka and earlier releases could not write such entries.
//! Removing the mark takes their place.

mod entry;
mod replay;
mod ring;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_io::Disk;

pub use replay::replay;

use crate::error::DiskError;
use crate::log::{LogHandle, StorageError};
use crate::paths::{JOURNAL, TopicPartition};
use ring::Ring;

/// The size of a node's journal.
pub const JOURNAL_BYTES: u32 = 64 << 20;

/// With fewer flushes between two calls of [`Journal::maintain`], syncs of segments are cheap enough.
pub const BUSY_FLUSHES: usize = 32;

/// After so many calls of [`Journal::maintain`] without that load, the file is removed. A new one waits as long after a failure.
pub const IDLE_ROUNDS: u32 = 60;

/// The journal of a log directory. It has a file only while logs are flushed often.
#[derive(Debug)]
pub struct Journal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Locked during a commit, and before any log.
    ring: Mutex<Option<Ring>>,
    /// Whether there is a ring that takes entries.
    is_open: AtomicBool,
    /// Flushes that were asked for since the last maintenance.
    demand: AtomicUsize,
    /// Locked before the ring.
    upkeep: Mutex<Upkeep>,
}

#[derive(Debug, Default)]
struct Upkeep {
    /// A ring that takes no more entries, until its file is removed.
    ended: Option<Ring>,
    idle_rounds: u32,
    /// Rounds until a new file may be created.
    pause: u32,
}

/// Flushes a log as [`flush_log`](crate::manager::flush_log) does. A broker also makes its records visible.
pub type FlushLog<'a> = &'a dyn Fn(&LogHandle) -> Result<(), StorageError>;

/// How to maintain a journal.
#[derive(Debug, Clone, Copy)]
pub struct MaintainJournal {
    /// The size of a new file; `None` if none may be created.
    pub bytes: Option<u32>,
    /// A random number. Producers must not be able to guess tokens, or their records could pass for entries.
    pub unique: u128,
}

impl Journal {
    /// A journal without a file.
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path) -> Self {
        Self {
            disk,
            dir: dir.to_owned(),
            ring: Mutex::default(),
            is_open: AtomicBool::new(false),
            demand: AtomicUsize::new(0),
            upkeep: Mutex::default(),
        }
    }

    /// Counts logs that must be flushed. Returns whether [`Self::commit`] may help.
    pub fn note_demand(&self, logs: usize) -> bool {
        self.demand.fetch_add(logs, Ordering::Relaxed);
        self.is_open.load(Ordering::Relaxed)
    }

    /// Makes the records of these logs durable with one sync, as far as it can. The logs must be the partitions' own in this directory.
    ///
    /// Each log's [`durable_point`](crate::log::Log::durable_point) tells whether it still needs a flush.
    pub fn commit<'a>(&self, logs: impl IntoIterator<Item = &'a LogHandle>) {
        let mut ring = locked(&self.ring);
        let Some(ring) = ring.as_mut().filter(|_| self.is_open.load(Ordering::Relaxed)) else { return };
        if let Err(error) = ring.commit(logs) {
            // If the disk is broken, the syncs of the segments will show it.
            tracing::warn!(%error, "logs are flushed without the journal for a minute");
            self.is_open.store(false, Ordering::Relaxed);
        }
    }

    /// Creates the file under load, frees its older half, and removes it when the load has ended. Called every second.
    ///
    /// # Errors
    ///
    /// If a log cannot be flushed, or the file cannot be removed. The next call tries again.
    pub fn maintain(&self, options: &MaintainJournal, flush: FlushLog<'_>) -> Result<(), StorageError> {
        let mut upkeep = locked(&self.upkeep);
        let is_busy = self.demand.swap(0, Ordering::Relaxed) >= BUSY_FLUSHES;
        upkeep.idle_rounds = if is_busy { 0 } else { upkeep.idle_rounds.saturating_add(1) };
        upkeep.pause = upkeep.pause.saturating_sub(1);
        let older = locked(&self.ring).as_ref().map(Ring::logs_of_older_half);
        let Some(older) = older else {
            self.remove_file(&mut upkeep, flush)?;
            if let Some(bytes) = options.bytes.filter(|_| is_busy && upkeep.pause == 0) {
                self.create(&mut upkeep, bytes, options)?;
            }
            return Ok(());
        };
        let has_failed = !self.is_open.load(Ordering::Relaxed);
        if has_failed || upkeep.idle_rounds >= IDLE_ROUNDS {
            upkeep.pause = if has_failed { IDLE_ROUNDS } else { 0 };
            return self.remove_file(&mut upkeep, flush);
        }
        // Commits cannot switch halves while the older one has logs, so it is still the same afterwards.
        if !older.is_empty() {
            flush_all(&older, flush)?;
            locked(&self.ring).iter_mut().for_each(Ring::free_older_half);
        }
        Ok(())
    }

    /// Removes the file if it may have records of this partition, as an erasure needs.
    ///
    /// # Errors
    ///
    /// As [`Self::maintain`]. Then the file is still there.
    pub fn purge(&self, partition: &TopicPartition, flush: FlushLog<'_>) -> Result<(), StorageError> {
        let mut upkeep = locked(&self.upkeep);
        let may_have = locked(&self.ring).iter().chain(&upkeep.ended).any(|ring| ring.may_have(partition));
        if may_have { self.remove_file(&mut upkeep, flush) } else { Ok(()) }
    }

    /// Removes the file, so that the segments alone have all records.
    pub(crate) fn close(&self, flush: FlushLog<'_>) -> Result<(), StorageError> {
        self.remove_file(&mut locked(&self.upkeep), flush)
    }

    fn create(&self, upkeep: &mut Upkeep, bytes: u32, options: &MaintainJournal) -> Result<(), StorageError> {
        match Ring::create(&*self.disk, &self.dir, bytes, options.unique) {
            Ok(ring) => {
                tracing::info!(dir = %self.dir.display(), "logs are flushed through a journal");
                *locked(&self.ring) = Some(ring);
                self.is_open.store(true, Ordering::Relaxed);
                Ok(())
            }
            Err(error) => {
                tracing::warn!(%error, "logs are flushed without a journal for a minute");
                upkeep.pause = IDLE_ROUNDS;
                remove(&*self.disk, &self.dir).map_err(StorageError::refused)
            }
        }
    }

    fn remove_file(&self, upkeep: &mut Upkeep, flush: FlushLog<'_>) -> Result<(), StorageError> {
        self.is_open.store(false, Ordering::Relaxed);
        upkeep.ended = locked(&self.ring).take().or_else(|| upkeep.ended.take());
        let Some(ended) = &upkeep.ended else { return Ok(()) };
        flush_all(&ended.logs(), flush)?;
        remove(&*self.disk, &self.dir).map_err(StorageError::refused)?;
        upkeep.ended = None;
        Ok(())
    }
}

/// A log that was closed is flushed, and one that was removed is never opened again.
fn flush_all(logs: &[LogHandle], flush: FlushLog<'_>) -> Result<(), StorageError> {
    logs.iter().try_for_each(|log| match flush(log) {
        Err(error) if error.is_retired() => Ok(()),
        flushed => flushed,
    })
}

/// Removes the file for good, if there is one.
fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(JOURNAL);
    let removed = disk.remove_file(&path).or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    });
    removed.and_then(|()| disk.sync_dir(dir)).map_err(|source| DiskError { action: "remove", path, source })
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
