//! Pieces of remote segments on the local disk.
//!
//! A [read](Cache::read) never waits: it answers from the pieces that are there, and queues the others. The node takes these
//! [downloads](Cache::next_download), and reads again when one has arrived. A piece is downloaded once, however many readers want it.
//!
//! Each piece is a file of its own, which is removed whole. A response keeps its files open, and so stays right even if they are
//! evicted while it is sent. The cache does not outlast the process. Its names end in `.tmp`, so that Kafka removes them, too.

mod ahead;
mod download;
mod files;
mod read;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{Disk, DiskFile, EntryKind, OpenMode};
use ottla_record::Timestamp;
use ottla_wire::Uuid;
use parking_lot::Mutex;

use self::ahead::Readers;
use self::download::Contents;
pub use self::download::Download;
pub(crate) use self::download::lost;
pub use self::read::{RemoteRead, RemoteRecords};
use crate::segment::RemoteSegment;

/// Time before a failed download is tried again.
const RETRY_MS: i64 = 1000;

/// For so long a new piece is not evicted before its reader has come back for it.
const UNREAD_MS: i64 = 10_000;

/// A download that no reader has asked for in this time is dropped, and its failure forgotten.
const UNWANTED_MS: i64 = 30_000;

/// Why records cannot be read now. Clients must try again in any case.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// A download is queued or running.
    #[error("the records are being fetched from remote storage")]
    Pending,
    /// The metadata have no finished copy for the offset.
    #[error(
        "no remote segment has offset {0}; if this persists, run `ottla recover tiers --config FILE` \
         to rebuild the list of remote segments"
    )]
    NoSegment(ottla_record::Offset),
    /// The last download has failed, or an object is damaged.
    #[error("{0}")]
    Failed(String),
}

/// The settings of a cache.
#[derive(Debug, Clone)]
pub struct CacheOptions {
    /// Its directory.
    pub dir: PathBuf,
    /// Bytes of a segment that are downloaded at once.
    pub piece_bytes: u32,
    /// The most bytes that are downloaded ahead of one reader.
    pub ahead_bytes_max: u32,
    /// Time after which an unused piece is removed, in milliseconds.
    pub retention_ms: Option<i64>,
}

/// What a cache holds and has done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CacheCounts {
    /// Bytes of its files, and of running downloads.
    pub bytes: u64,
    /// Reads that it has answered.
    pub hits: u64,
    /// Reads that had to wait.
    pub misses: u64,
    /// Downloads that have not begun.
    pub queued: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Piece {
    /// The manifest and all indexes.
    Indexes,
    /// A part of the batches, by number.
    Batches(u32),
}

type Key = (Uuid, Piece);

#[derive(Debug)]
enum Place {
    /// Not there, and not queued.
    Absent,
    Queued {
        is_ahead: bool,
    },
    Loading,
    There {
        path: Arc<Path>,
        is_read: bool,
    },
}

#[derive(Debug)]
struct Entry {
    segment: Arc<RemoteSegment>,
    place: Place,
    /// The bytes that it counts with.
    len: u64,
    used: Timestamp,
    /// Why and when the last download has failed.
    failure: Option<(String, Timestamp)>,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Key, Entry>,
    /// For each segment whose indexes are there.
    contents: BTreeMap<Uuid, Arc<Contents>>,
    /// Downloads that readers wait for, and those ahead of them. One may be in both.
    queues: [VecDeque<Download>; 2],
    /// When the pieces of a segment were last dropped because it seemed damaged.
    damaged: BTreeMap<Uuid, Timestamp>,
    readers: Readers,
    bytes_max: u64,
    /// Makes the names of files unique, so that the removal of an old one cannot hit a new one.
    serial: u64,
    /// Files to remove outside the lock.
    evicted: Vec<Arc<Path>>,
    counts: CacheCounts,
}

/// The cache of a node.
#[derive(Debug)]
pub struct Cache {
    disk: Arc<dyn Disk>,
    options: CacheOptions,
    state: Mutex<State>,
}

impl Cache {
    /// An empty cache of this size. Removes the files of an earlier one.
    ///
    /// # Errors
    ///
    /// If the directory cannot be created or emptied.
    pub fn open(disk: Arc<dyn Disk>, options: CacheOptions, bytes_max: u64) -> io::Result<Arc<Self>> {
        disk.create_dir_all(&options.dir)?;
        for entry in disk.list(&options.dir)? {
            if entry.kind == EntryKind::File && entry.name.ends_with(".tmp") {
                disk.remove_file(&options.dir.join(entry.name))?;
            }
        }
        Ok(Arc::new(Self { disk, options, state: Mutex::new(State { bytes_max, ..State::default() }) }))
    }

    /// Its directory.
    pub fn dir(&self) -> &Path {
        &self.options.dir
    }

    /// What it holds and has done.
    pub fn counts(&self) -> CacheCounts {
        let state = self.state.lock();
        CacheCounts { queued: state.queues.iter().map(VecDeque::len).sum(), ..state.counts }
    }

    /// The segments of which it has pieces, or is downloading some.
    pub(crate) fn segments(&self) -> Vec<Arc<RemoteSegment>> {
        let state = self.state.lock();
        let present = state
            .entries
            .values()
            .filter(|entry| matches!(entry.place, Place::Loading | Place::There { .. }));
        let mut segments: Vec<_> = present.map(|entry| &entry.segment).collect();
        segments.dedup_by_key(|segment| segment.id);
        segments.into_iter().cloned().collect()
    }

    /// An empty file on its volume that goes when it is closed. It does not count for the size. Waits for the disk.
    pub(crate) fn nameless_file(&self) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.options.dir.join(format!("erasure.{}.tmp", self.next_serial()));
        self.disk.create_dir_all(&self.options.dir)?;
        let file = self.disk.open(&path, OpenMode::Truncate)?;
        self.disk.remove_file(&path).map(|()| file)
    }

    fn next_serial(&self) -> u64 {
        let mut state = self.state.lock();
        state.serial += 1;
        state.serial
    }

    /// Sets its size, and removes what exceeds that, was long unused, or belongs to a deleted segment. Waits for the disk.
    pub fn trim(&self, bytes_max: u64, now: Timestamp, exists: impl Fn(&RemoteSegment) -> bool) {
        let cached = self.segments();
        let deleted: BTreeSet<Uuid> =
            cached.iter().filter(|segment| !exists(segment)).map(|segment| segment.id).collect();
        let mut state = self.state.lock();
        state.bytes_max = bytes_max;
        let is_stale = |((id, _), entry): &(&Key, &Entry)| match entry.place {
            Place::Absent => now - entry.used >= UNWANTED_MS,
            Place::Queued { .. } | Place::Loading => false,
            Place::There { .. } => {
                self.options.retention_ms.is_some_and(|retention| now - entry.used >= retention)
                    || deleted.contains(id)
            }
        };
        let stale: Vec<Key> = state.entries.iter().filter(is_stale).map(|(key, _)| *key).collect();
        stale.iter().for_each(|key| state.remove(key));
        state.make_room(now);
        state.readers.forget_idle(now);
        state.damaged.retain(|_, dropped| now - *dropped < 10 * UNWANTED_MS);
        drop(state);
        self.remove_evicted();
    }

    /// The next download to run, if there is room. Those that a reader waits for come first; others only if `takes_ahead`.
    pub fn next_download(&self, takes_ahead: bool, now: Timestamp) -> Option<Download> {
        let state = &mut *self.state.lock();
        loop {
            let queue =
                state.queues[..=usize::from(takes_ahead)].iter().position(|queue| !queue.is_empty())?;
            if !state.make_room(now) {
                return None;
            }
            let download = state.queues[queue].pop_front()?;
            let Some(entry) = state.entries.get_mut(&download.key()) else { continue };
            match entry.place {
                Place::Queued { .. } if now - entry.used >= UNWANTED_MS => entry.place = Place::Absent,
                Place::Queued { .. } => {
                    (entry.place, entry.len) = (Place::Loading, download.len());
                    state.counts.bytes += entry.len;
                    return Some(download);
                }
                Place::Absent | Place::Loading | Place::There { .. } => {}
            }
        }
    }

    /// Opens the file of a piece, or queues its download.
    fn open_piece(&self, download: &Download, now: Timestamp) -> Result<Arc<dyn DiskFile>, Unavailable> {
        let path = self.state.lock().want(download, false, now)?;
        self.disk.open(&path, OpenMode::Read).map_err(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                return Unavailable::Failed(format!("cannot open {}: {error}", path.display()));
            }
            // It was evicted just now, or a person has emptied the directory.
            let mut state = self.state.lock();
            if matches!(state.entries.get(&download.key()), Some(Entry { place: Place::There { path: known, .. }, .. }) if *known == path) {
                state.remove(&download.key());
            }
            state.want(download, false, now).err().unwrap_or(Unavailable::Pending)
        })
    }

    fn remove_evicted(&self) {
        let evicted = std::mem::take(&mut self.state.lock().evicted);
        for path in evicted {
            if let Err(error) = self.disk.remove_file(&path) {
                tracing::debug!(path = %path.display(), %error, "cannot remove a file of the cache");
            }
        }
    }
}

impl State {
    /// The file of a piece. If it is not there, its download is queued.
    fn want(
        &mut self,
        download: &Download,
        is_ahead: bool,
        now: Timestamp,
    ) -> Result<Arc<Path>, Unavailable> {
        let entry = self.entries.entry(download.key()).or_insert_with(|| Entry {
            segment: Arc::clone(download.segment()),
            place: Place::Absent,
            len: 0,
            used: now,
            failure: None,
        });
        entry.used = now;
        let is_due = match &mut entry.place {
            Place::There { path, is_read } => {
                *is_read |= !is_ahead;
                return Ok(Arc::clone(path));
            }
            Place::Absent => {
                entry.failure.as_ref().is_none_or(|(_, failed)| !(0..RETRY_MS).contains(&(now - *failed)))
            }
            Place::Queued { is_ahead: was_ahead } => *was_ahead && !is_ahead,
            Place::Loading => false,
        };
        if is_due {
            entry.place = Place::Queued { is_ahead };
            self.queues[usize::from(is_ahead)].push_back(download.clone());
        }
        Err(entry.failure.clone().map_or(Unavailable::Pending, |(cause, _)| Unavailable::Failed(cause)))
    }

    /// Evicts the pieces that were unused longest. Returns whether the cache is within its size then.
    fn make_room(&mut self, now: Timestamp) -> bool {
        if self.counts.bytes <= self.bytes_max {
            return true;
        }
        let is_idle = |entry: &Entry| matches!(entry.place, Place::There { is_read, .. } if is_read || now - entry.used >= UNREAD_MS);
        let idle = self.entries.iter().filter(|(_, entry)| is_idle(entry));
        // Each read uses the indexes of its segment, so they go after its batches.
        let mut idle: Vec<_> = idle.map(|(key, entry)| (entry.used, key.1 == Piece::Indexes, *key)).collect();
        idle.sort_unstable();
        // Some more go, so that not each download sorts them all.
        let target = self.bytes_max - self.bytes_max / 64;
        for (.., key) in idle {
            if self.counts.bytes <= target {
                break;
            }
            self.remove(&key);
        }
        self.counts.bytes <= self.bytes_max
    }

    fn remove(&mut self, key: &Key) {
        let Some(entry) = self.entries.remove(key) else { return };
        self.counts.bytes -= entry.len;
        if let Place::There { path, .. } = entry.place {
            self.evicted.push(path);
        }
        match key {
            (id, Piece::Indexes) => drop(self.contents.remove(id)),
            (id, Piece::Batches(number)) => {
                self.contents.get(id).into_iter().for_each(|contents| contents.forget_checked(*number))
            }
        }
    }
}
