//! The logs of a directory that may have background work, so that periodic tasks do not visit idle logs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use ottla_record::{Offset, Timestamp};

use super::{InventorySync, Log, LogHandle, lock};

/// This many logs of a directory keep their index files open. The others need one descriptor each, as in Apache Kafka.
const OPEN_INDEXES_MAX: usize = 32;

/// A log stays listed for this many sweeps after its last change.
const QUIET_SWEEPS: u8 = 5;

/// The active logs, in the order in which they became active.
#[derive(Debug, Clone, Default)]
pub(crate) struct ActiveLogs(Arc<Mutex<Vec<Weak<Mutex<Log>>>>>);

/// A log's entry in the list of its directory.
#[derive(Debug)]
pub(super) struct Activity {
    list: ActiveLogs,
    handle: Weak<Mutex<Log>>,
    /// 0 if the log is not listed.
    sweeps_left: u8,
    keeps_indexes_open: bool,
    /// The end offsets at the last sweeps, oldest first.
    ends: [Offset; QUIET_SWEEPS as usize],
}

impl ActiveLogs {
    /// Returns the handle of a log, which from now on lists itself when it changes.
    pub(crate) fn add(&self, mut log: Log) -> LogHandle {
        Arc::new_cyclic(|handle| {
            let handle = Weak::clone(handle);
            log.activity = Some(Activity {
                list: self.clone(),
                handle,
                sweeps_left: 0,
                keeps_indexes_open: false,
                ends: [log.log_end_offset; _],
            });
            log.note_activity();
            Mutex::new(log)
        })
    }

    pub(crate) fn all(&self) -> Vec<LogHandle> {
        self.list().iter().filter_map(Weak::upgrade).collect()
    }

    /// Updates the inventories, and removes the logs that have nothing left to do.
    pub(crate) fn sweep(&self, now: Timestamp) -> Vec<InventorySync> {
        let listed = std::mem::take(&mut *self.list());
        let mut kept = Vec::new();
        let mut syncs = Vec::new();
        for handle in listed.iter().filter_map(Weak::upgrade) {
            let mut log = lock(&handle);
            if log.poison.is_some() {
                continue;
            }

            syncs.extend(log.update_inventory());
            if log.stays_active(now, kept.len()) {
                kept.push(Arc::downgrade(&handle));
            }
        }
        self.list().splice(..0, kept);
        syncs
    }

    fn list(&self) -> MutexGuard<'_, Vec<Weak<Mutex<Log>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    /// Whether the records from this offset on were appended in the last seconds, so that reads get them from memory.
    pub fn is_recent(&self, offset: Offset) -> bool {
        self.activity.as_ref().is_some_and(|activity| offset >= activity.ends[0])
    }

    /// Must accompany each change that can make a flush, a checkpoint or a deletion due.
    pub(super) fn note_activity(&mut self) {
        if let Some(activity) = &mut self.activity
            && std::mem::replace(&mut activity.sweeps_left, QUIET_SWEEPS) == 0
        {
            activity.list.list().push(Weak::clone(&activity.handle));
        }
    }

    /// Closes the index files of the segment at `index` after their use, unless the log may keep them open.
    pub(super) fn close_index_files(&mut self, index: usize) {
        if self.activity.as_ref().is_some_and(|activity| !activity.keeps_indexes_open) {
            self.segments.as_mut_slice()[index].close_index_files();
        }
    }

    /// `rank` is the number of logs that have been active for longer.
    fn stays_active(&mut self, now: Timestamp, rank: usize) -> bool {
        let has_work = self.is_flush_due(now)
            || self.config.flush_ms < i64::MAX && self.recovery_point < self.log_end_offset
            || self.deletions.next_due().is_some()
            || self.has_unstored_epoch()
            || self.has_backlog();
        let Some(activity) = &mut self.activity else { return false };
        activity.sweeps_left = activity.sweeps_left.saturating_sub(1).max(has_work.into());
        activity.ends[0] = self.log_end_offset;
        activity.ends.rotate_left(1);
        let stays = activity.sweeps_left > 0;
        activity.keeps_indexes_open = stays && rank < OPEN_INDEXES_MAX;

        self.close_index_files(self.segment_count() - 1);
        stays
    }
}
