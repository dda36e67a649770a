//! Flushing the log to stable storage without holding its lock.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use ottla_io::Disk;
use ottla_record::{Offset, Timestamp};

use super::Log;
use super::directory::LogDirectory;
use super::error::StorageError;
use crate::error::{DiskError, SegmentError};
use crate::offsets::LogOffsetMetadata;
use crate::producer_state::UnsyncedSnapshot;
use crate::segment::SegmentFlush;

/// Written data that is not synced yet.
#[derive(Debug)]
enum Unsynced {
    Segment(SegmentFlush),
    /// A segment that was rolled at `end_offset`.
    Rolled {
        segment: SegmentFlush,
        end_offset: Offset,
    },
    Snapshot(UnsyncedSnapshot),
    /// The directory, whose new file names may be lost in a crash.
    Directory,
}

/// Written data that is not known to be synced. It stays here while a job runs, so that the next job syncs it if the
/// first is dropped.
#[derive(Debug, Default)]
pub(super) struct UnsyncedFiles {
    files: Vec<Arc<Unsynced>>,
    /// Whether segments were rolled since the last job was created.
    rolled: bool,
    /// Number of truncations. A flush that began before a truncation does not count after it.
    pub(super) truncations: u64,
    pub(super) gate: SyncGate,
}

/// Whether a job has failed. Locked while files are synced: the operating system reports a lost write only once,
/// and a second job that syncs the same file would take it for durable.
#[derive(Debug, Clone, Default)]
pub(super) struct SyncGate(Arc<Mutex<bool>>);

impl SyncGate {
    /// Runs the syncs of one job at a time. After a failure, all later jobs fail.
    pub(super) fn run(
        &self,
        dir: &LogDirectory,
        sync: impl FnOnce() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let mut has_failed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *has_failed {
            let source = io::Error::other("an earlier sync has failed");
            return Err(DiskError { action: "sync", path: dir.path().to_path_buf(), source });
        }
        let synced = sync();
        // If a file could not even be opened, no write is lost.
        *has_failed = synced.as_ref().is_err_and(|error| !error.is_out_of_files());
        synced
    }
}

impl UnsyncedFiles {
    pub(super) fn note_roll(&mut self, segment: SegmentFlush, end_offset: Offset) {
        self.files.push(Arc::new(Unsynced::Rolled { segment, end_offset }));
        self.rolled = true;
    }

    /// Makes a flush due, as after a roll.
    pub(super) fn request_flush(&mut self) {
        self.rolled = true;
    }

    /// Syncs the rolled segments at once. A truncation may have made one of them active again.
    pub(super) fn sync_rolled(&self) -> Result<(), DiskError> {
        self.files.iter().try_for_each(|file| match &**file {
            Unsynced::Rolled { segment, .. } => segment.run(),
            _ => Ok(()),
        })
    }

    /// Syncs the producer snapshots at once. Returns whether there were any.
    pub(super) fn sync_snapshots(&self) -> Result<bool, DiskError> {
        self.files.iter().try_fold(false, |has_any, file| match &**file {
            Unsynced::Snapshot(snapshot) => snapshot.sync().map(|()| true),
            _ => Ok(has_any),
        })
    }

    pub(super) fn note_snapshot(&mut self, snapshot: UnsyncedSnapshot) {
        self.files.push(Arc::new(Unsynced::Snapshot(snapshot)));
    }

    /// Limit of the recovery point. Recovery rebuilds the indexes of the segment that holds the recovery point, not of
    /// earlier ones, so it must not pass a segment whose indexes are not synced.
    fn recovery_point_max(&self) -> Offset {
        let ends = self.files.iter().filter_map(|file| match &**file {
            Unsynced::Rolled { end_offset, .. } => Some(Offset(end_offset.0 - 1)),
            _ => None,
        });
        ends.min().unwrap_or(Offset(i64::MAX))
    }

    /// Files were created or replaced. A job that is running may have synced the directory before.
    fn note_new_names(&mut self) {
        self.files.push(Arc::new(Unsynced::Directory));
    }

    /// For a log that is never flushed again.
    pub(super) fn forget_files(&mut self) {
        self.files.clear();
    }

    pub(super) fn note_truncation(&mut self) {
        self.truncations += 1;
    }
}

/// The files to sync so that the log is on stable storage up to an offset.
///
/// Run it without the log's lock, then pass the outcome to [`Log::complete_flush`] in any case.
#[derive(Debug)]
#[must_use = "nothing is on stable storage before the job is run and completed"]
pub struct FlushJob {
    disk: Arc<dyn Disk>,
    dir: LogDirectory,
    files: Vec<Arc<Unsynced>>,
    target: Offset,
    /// Offset below which all transactions are decided by markers that this job syncs.
    decided: Offset,
    truncations: u64,
    /// The token of the log's mark, and the log's end, if the job syncs both.
    marked_end: Option<(u64, LogOffsetMetadata)>,
    gate: SyncGate,
}

/// Result of a [`FlushJob`].
#[derive(Debug)]
#[must_use = "the log must learn of it"]
pub struct FlushOutcome {
    files: Vec<Arc<Unsynced>>,
    target: Offset,
    decided: Offset,
    truncations: u64,
    marked_end: Option<(u64, LogOffsetMetadata)>,
    result: Result<(), DiskError>,
}

impl FlushJob {
    /// Offset below which all records will be on stable storage.
    pub fn target(&self) -> Offset {
        self.target
    }

    /// Syncs the files, and the directory if there are new ones. Jobs of one log run one after another; after a failed
    /// one, all others fail.
    pub fn run(self) -> FlushOutcome {
        let result = self.gate.run(&self.dir, || self.sync_all());
        let Self { files, target, decided, truncations, marked_end, .. } = self;
        FlushOutcome { files, target, decided, truncations, marked_end, result }
    }

    fn sync_all(&self) -> Result<(), DiskError> {
        let mut has_synced_names = false;
        self.files.iter().try_for_each(|file| match &**file {
            // One sync covers all names from before the job.
            Unsynced::Directory if std::mem::replace(&mut has_synced_names, true) => Ok(()),
            file => self.sync(file),
        })
    }

    fn sync(&self, file: &Unsynced) -> Result<(), DiskError> {
        match file {
            Unsynced::Segment(segment) | Unsynced::Rolled { segment, .. } => segment.run(),
            Unsynced::Snapshot(snapshot) => snapshot.sync(),
            Unsynced::Directory => self.dir.sync(&*self.disk),
        }
    }
}

impl Log {
    /// Whether the log should be flushed: segments were rolled, `flush.messages` records are unflushed, or `flush.ms`
    /// have passed since the last flush.
    pub fn is_flush_due(&self, now: Timestamp) -> bool {
        // Also without unflushed records: the files of a roll stay open until a flush, and an idle log would keep them.
        self.unsynced.rolled
            || self.log_end_offset > self.recovery_point
                && (self.copy_waits_for_flush()
                    || self.reached_flush_messages()
                    || now.0.saturating_sub(self.last_flush.0) >= self.config.flush_ms)
    }

    pub(super) fn reached_flush_messages(&self) -> bool {
        let durable = self.durable_point();
        self.log_end_offset - durable >= self.config.flush_messages
            || self.flush_due_end.min(self.log_end_offset) > durable
    }

    /// Time of the last flush, or when the log was opened.
    pub fn last_flush(&self) -> Timestamp {
        self.last_flush
    }

    /// The files to sync so that all records are on stable storage.
    pub fn flush_job(&mut self) -> Result<FlushJob, StorageError> {
        self.check_usable()?;
        let segments = self.segments.as_slice().len();
        let decided = self.last_stable_offset();
        let marked_end = self.journal_mark.map(|mark| (mark.token, self.log_end_offset_metadata()));
        let job = self.prepare_flush(segments, self.log_end_offset, decided);
        self.poison_on_failure(job.map(|job| FlushJob { marked_end, ..job }))
    }

    /// The files to sync after a roll, so that all inactive segments are on stable storage.
    pub fn flush_job_for_rolled(&mut self) -> Result<FlushJob, StorageError> {
        self.check_usable()?;
        let segments = self.segments.as_slice().len() - 1;
        // The active segment may have the markers of transactions in these segments.
        let decided = self.decided_point;
        let job = self.prepare_flush(segments, self.segments.active().base_offset(), decided);
        self.poison_on_failure(job)
    }

    /// Collects what the first `segments` segments have not synced. If there is no room for the leader epochs, or no
    /// descriptor to open a file, the flush stays due.
    fn prepare_flush(
        &mut self,
        segments: usize,
        target: Offset,
        decided: Offset,
    ) -> Result<FlushJob, StorageError> {
        // Recovery reads no epochs below the recovery point, so they must be durable before it moves. New epochs are
        // rare. Removing old ones is frequent and does not count as dirty, since this write holds the log's lock.
        if self.leader_epochs.is_dirty() && !self.recovers_epochs {
            self.leader_epochs.flush().map_err(StorageError::refused)?;
        }
        let first = self.segments.floor(self.recovery_point).unwrap_or(0).min(segments);
        let mut has_new_files = false;
        for segment in &mut self.segments.as_mut_slice()[first..segments] {
            has_new_files |= segment.base_offset() >= self.recovery_point;
            let mut flush = SegmentFlush::default();
            let added = segment.add_unsynced(&mut flush);
            if !flush.is_empty() {
                self.unsynced.files.push(Arc::new(Unsynced::Segment(flush)));
            }
            match added {
                // What was collected so far is synced by the next job.
                Err(SegmentError::Disk(error)) => return Err(StorageError::refused(error)),
                added => added?,
            }
        }
        if has_new_files {
            self.unsynced.note_new_names();
        }
        self.unsynced.rolled = false;
        Ok(FlushJob {
            disk: Arc::clone(&self.disk),
            dir: self.shared_dir.clone(),
            files: self.unsynced.files.clone(),
            target,
            decided,
            truncations: self.unsynced.truncations,
            marked_end: None,
            gate: self.unsynced.gate.clone(),
        })
    }

    /// Takes the result of a flush and raises the recovery point. If the flush failed, the log is out of use; if only
    /// descriptors were lacking, the flush is due again.
    pub fn complete_flush(&mut self, outcome: FlushOutcome, now: Timestamp) -> Result<(), StorageError> {
        // If the log was taken out of use meanwhile, its files may have moved; or a sync under the log's lock has
        // failed, and this job would not notice the lost write.
        self.check_usable()?;
        self.note_activity();
        let synced = outcome.result.map_err(|error| match error.is_out_of_files() {
            true => StorageError::NoFiles(error),
            false => StorageError::Disk(error),
        });
        // The next job must sync these files, and is due at once.
        self.unsynced.rolled |= synced.is_err();
        self.poison_on_failure(synced)?;
        let synced: BTreeSet<_> = outcome.files.iter().map(Arc::as_ptr).collect();
        self.unsynced.files.retain(|file| !synced.contains(&Arc::as_ptr(file)));
        // The flush does not cover records that were truncated and appended again since it began.
        if outcome.truncations == self.unsynced.truncations {
            let target = outcome.target.min(self.unsynced.recovery_point_max());
            let before = self.recovery_point;
            self.recovery_point = before.max(target);
            self.decided_point = self.decided_point.max(outcome.decided);
            self.last_flush = now;
            if let Some((token, end)) = outcome.marked_end {
                self.note_durable(token, end);
            }
            return self.release_synced_from(before);
        }
        Ok(())
    }

    /// Has the next flush sync the directory as well, since the caller has created or replaced a file there.
    pub fn note_new_names(&mut self) {
        self.unsynced.note_new_names();
    }

    /// Flushes the log while holding its lock.
    pub fn flush(&mut self, now: Timestamp) -> Result<(), StorageError> {
        let outcome = self.flush_job()?.run();
        self.complete_flush(outcome, now)
    }
}
