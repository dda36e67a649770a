//! One log directory of the node.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, TryLockError};

use ottla_io::Disk;
use ottla_log::error::{DiskError, SegmentError};
use ottla_log::journal::Journal;
use ottla_log::log::StorageError;
use ottla_log::manager::{LogHandle, LogKind, LogManager, ManagerError, lock};
use ottla_log::producer_state::AppendOrigin;
use ottla_record::Timestamp;
use ottla_wire::Uuid;
use parking_lot::Mutex;

use super::event::Event;
use super::flush::CommitQueue;
use super::flush_times::FlushTimes;
use super::high_watermarks::WrittenHighWatermarks;
use super::last_run::Doubt;
use super::room::{self, Room};
use super::stalls::AppendWatch;
use crate::io_pool::announce_wait;

/// A log directory. After a failure it is offline until the node is restarted. The others stay online.
#[derive(Debug)]
pub struct Directory {
    index: usize,
    path: PathBuf,
    id: Uuid,
    online: AtomicBool,
    /// Whether its failure was reported.
    reported: AtomicBool,
    cordoned: AtomicBool,
    /// Whether the log already says that the process has too many open files.
    lacks_files: AtomicBool,
    must_close_files: AtomicBool,
    /// `None` if it could not be opened, or was closed.
    manager: Mutex<Option<LogManager>>,
    journal: Option<Arc<Journal>>,
    pub(super) commits: CommitQueue,
    disk: Arc<dyn Disk>,
    room: Room,
    pub(super) appends: AppendWatch,
    /// Whether a follower has a start offset that the checkpoint lacks.
    pub(super) has_new_log_start: AtomicBool,
    /// Whether it was full at the last check.
    was_full: AtomicBool,
    /// Whether replicas in it may not lead for lack of space, or have only just regained it.
    has_ineligible_replicas: AtomicBool,
    events: Sender<Event>,
    flush_times: Arc<FlushTimes>,
    pub(super) start: Mutex<DirectoryStart>,
    /// Locked while their checkpoint is written.
    pub(super) high_watermarks: Mutex<WrittenHighWatermarks>,
}

/// What the start of the node has found in a log directory.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DirectoryStart {
    pub(super) doubt: Doubt,
    /// Whether the directory is of an earlier run if the controller does not accept the broker's last shutdown as clean.
    pub(super) expects_clean_registration: bool,
}

fn is_held(log: &LogHandle) -> bool {
    matches!(log.try_lock(), Err(TryLockError::WouldBlock))
}

impl Directory {
    pub(super) fn new(
        index: usize,
        path: PathBuf,
        id: Uuid,
        manager: Option<LogManager>,
        disk: Arc<dyn Disk>,
        events: Sender<Event>,
        flush_times: Arc<FlushTimes>,
    ) -> Self {
        Self {
            index,
            path,
            id,
            online: AtomicBool::new(manager.is_some()),
            reported: AtomicBool::new(false),
            cordoned: AtomicBool::new(false),
            lacks_files: AtomicBool::new(false),
            must_close_files: AtomicBool::new(false),
            journal: manager.as_ref().map(|manager| Arc::clone(manager.journal())),
            commits: CommitQueue::default(),
            manager: Mutex::new(manager),
            disk,
            room: Room::default(),
            appends: AppendWatch::default(),
            has_new_log_start: AtomicBool::new(false),
            was_full: AtomicBool::new(false),
            has_ineligible_replicas: AtomicBool::new(false),
            events,
            flush_times,
            start: Mutex::default(),
            high_watermarks: Mutex::default(),
        }
    }

    /// Flushes one of its logs.
    pub(super) fn flush(&self, log: &LogHandle, now: Timestamp) -> Result<(), StorageError> {
        self.flush_times.flush(log, now)
    }

    /// Its journal; `None` if it could not be opened.
    pub(super) fn journal(&self) -> Option<&Journal> {
        self.journal.as_deref()
    }

    /// Flushes those of its logs that the journal takes.
    pub(super) fn commit<'a>(&self, logs: impl Iterator<Item = &'a LogHandle>) {
        self.flush_times.measure(|| self.journal().map(|journal| journal.commit(logs)));
    }

    /// Its path, as configured.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its position in `log.dirs`.
    pub(super) fn index(&self) -> usize {
        self.index
    }

    /// Its absolute path, which clients see and send.
    pub fn absolute_path(&self) -> PathBuf {
        std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone())
    }

    /// Its id, from its `meta.properties`.
    pub fn id(&self) -> Uuid {
        self.id
    }

    /// Whether it works.
    pub fn is_online(&self) -> bool {
        self.online.load(Ordering::Acquire)
    }

    /// Whether it gets no new replicas (KIP-1066).
    pub fn is_cordoned(&self) -> bool {
        self.cordoned.load(Ordering::Acquire)
    }

    pub(super) fn set_cordoned(&self, cordoned: bool) {
        self.cordoned.store(cordoned, Ordering::Release);
    }

    pub(super) fn set_offline(&self) {
        self.online.store(false, Ordering::Release);
    }

    /// Its logs; `None` if it could not be opened or was closed.
    pub(super) fn manager(&self) -> parking_lot::MutexGuard<'_, Option<LogManager>> {
        self.manager.try_lock().unwrap_or_else(|| {
            // Its holder may be writing checkpoints.
            announce_wait();
            self.manager.lock()
        })
    }

    /// Its logs, for work that locks each of them. Waits first for logs that are held by a slow call, so that new logs can be
    /// created meanwhile.
    pub(super) fn manager_for_all_logs(&self) -> parking_lot::MutexGuard<'_, Option<LogManager>> {
        self.manager_after(|manager| {
            manager.logs(LogKind::Current).map(|(_, log)| log).filter(|log| is_held(log)).cloned().collect()
        })
    }

    /// The same for work that locks only the active logs.
    pub(super) fn manager_for_active_logs(&self) -> parking_lot::MutexGuard<'_, Option<LogManager>> {
        self.manager_after(|manager| manager.active_logs().into_iter().filter(is_held).collect())
    }

    fn manager_after(
        &self,
        held: impl FnOnce(&LogManager) -> Vec<LogHandle>,
    ) -> parking_lot::MutexGuard<'_, Option<LogManager>> {
        let mut manager = self.manager();
        let held = manager.as_ref().map(held).unwrap_or_default();
        if !held.is_empty() {
            parking_lot::MutexGuard::unlocked(&mut manager, || held.iter().for_each(|log| drop(lock(log))));
        }
        manager
    }

    /// Whether there is space for an append of this many bytes. Clients are refused while some is left for the node
    /// itself.
    pub(super) fn has_room(&self, bytes: usize, origin: AppendOrigin) -> bool {
        self.room.take(bytes, origin, || self.disk.space(&self.path).ok())
    }

    /// Whether the list of remote segments may grow by this many bytes.
    pub(super) fn has_room_for_list(&self, bytes: usize) -> bool {
        self.disk.space(&self.path).ok().is_none_or(|space| room::has_room_for_list(space, bytes))
    }

    /// Limit of the segment size, in addition to `segment.bytes`.
    pub(super) fn segment_bytes_max(&self) -> u64 {
        self.room.segment_bytes_max()
    }

    /// Measures the free space of the volume. Logs when producers are refused or accepted again since the last check.
    pub(super) fn measure_room(&self) {
        if let Ok(space) = self.disk.space(&self.path) {
            self.room.note(space);
        }
        let (dir, is_full) = (self.path.display(), self.is_full());
        match (self.was_full.swap(is_full, Ordering::AcqRel), is_full) {
            (false, true) => {
                tracing::error!(
                    %dir,
                    "a log directory is full: producers are refused until space is available, and \
                     local segments that are already in remote storage are deleted now; if that is \
                     not enough, enlarge the volume, or add a broker and run ottla balance"
                );
            }
            (true, false) => tracing::info!(%dir, "a log directory has space again: producers are accepted"),
            _ => {}
        }
    }

    /// Whether the volume has space for this many bytes beside its reserve.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        self.disk.space(&self.path).ok().is_none_or(|space| room::available_bytes(space, 1) >= bytes)
    }

    /// Whether clients are refused for lack of space.
    pub(crate) fn is_full(&self) -> bool {
        self.room.is_full()
    }

    /// Whether followers stop copying, since the last space is for the node itself.
    pub(super) fn is_exhausted(&self) -> bool {
        self.room.is_exhausted()
    }

    /// Whether there is enough free space again to last for a while.
    pub(super) fn has_ample_room(&self) -> bool {
        self.disk.space(&self.path).ok().is_none_or(room::is_ample)
    }

    pub(super) fn has_ineligible_replicas(&self) -> bool {
        self.has_ineligible_replicas.load(Ordering::Relaxed)
    }

    pub(super) fn set_has_ineligible_replicas(&self, has_ineligible_replicas: bool) {
        self.has_ineligible_replicas.store(has_ineligible_replicas, Ordering::Relaxed);
    }

    /// Reports that a file in it failed. Returns at once: the background thread does the rest. These are no failures of
    /// the directory: a log that was removed while in use, a full volume, and a process with too many open files.
    pub(crate) fn report_failure(&self, error: &StorageError) {
        match error {
            StorageError::NoRoom(_) => self.room.set_full(),
            error if error.is_retired() => {}
            error if error.is_out_of_files() => self.log_lack_of_files(error),
            // The repair of the segment fails if the whole directory is gone.
            error if error.disk().is_some_and(DiskError::is_missing_data) => {
                tracing::error!(%error, "a segment file was truncated or removed");
            }
            StorageError::Segment(SegmentError::Batch(error)) => {
                tracing::error!(%error, "a batch in a log is damaged");
            }
            error => self.report_cause(&error.to_string()),
        }
    }

    /// Reports another error. A full volume is not a failure: the node waits for space.
    pub(super) fn report(&self, error: &ManagerError) {
        match error {
            ManagerError::Storage(error) => self.report_failure(error),
            error if error.is_full() => {
                tracing::warn!(dir = %self.path.display(), %error, "a log directory is full");
                self.room.set_full();
            }
            error if error.is_out_of_files() => self.log_lack_of_files(error),
            error => self.report_cause(&error.to_string()),
        }
    }

    /// Has the files of old segments closed. Logs the error only once, until [`Self::forget_lack_of_files`] is called.
    fn log_lack_of_files(&self, error: &dyn std::error::Error) {
        self.must_close_files.store(true, Ordering::Release);
        if !self.lacks_files.swap(true, Ordering::AcqRel) {
            tracing::error!(dir = %self.path.display(), %error, "the process has too many open files: requests fail");
        }
    }

    /// Whether a request has found no descriptor since the last call.
    pub(super) fn take_must_close_files(&self) -> bool {
        self.must_close_files.swap(false, Ordering::AcqRel)
    }

    /// Allows the next such error to be logged.
    pub(super) fn forget_lack_of_files(&self) {
        self.lacks_files.store(false, Ordering::Release);
    }

    fn report_cause(&self, cause: &str) {
        if !self.reported.swap(true, Ordering::AcqRel) {
            let event = Event::DirectoryFailed { index: self.index, cause: cause.to_owned() };
            // Sending fails only while the node is stopping.
            self.events.send(event).ok();
        }
    }
}
