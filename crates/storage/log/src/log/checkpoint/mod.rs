//! Recovery checkpoints, from which recovery resumes within a segment.
//!
//! A checkpoint states that a prefix of a segment and all earlier segments are on stable storage, and has what recovery would learn
//! from reading them. Three rules keep it true:
//!
//! - It is written after the log file was synced. It has checksums of itself and of the indexes, so these need no sync: if a power
//!   loss damages them, recovery takes the second, durable checkpoint, for which they were synced, or reads the whole segment.
//! - The log discards its checkpoints before it truncates or replaces a segment, or rebuilds an index.
//! - Software that does not know checkpoints removes them when it opens the log, because of [their names](crate::paths::RECOVERY_CHECKPOINTS).
//!
//! A checkpoint does not move the recovery point, since that takes syncs under the log's lock: of the leader epochs, and at the next roll.

mod backlog;
mod files;
mod format;

use std::sync::Arc;

use ottla_io::{Disk, DiskFile, OpenMode};
use ottla_record::Offset;

pub(crate) use backlog::Backlog;
pub(super) use files::CheckpointFiles;
pub(super) use format::Checkpoint;

use super::Log;
use super::directory::LogDirectory;
use super::error::StorageError;
use super::flush::SyncGate;
use crate::error::DiskError;
use crate::paths::{DURABLE_RECOVERY_CHECKPOINT, LATEST_RECOVERY_CHECKPOINT};
use crate::segment::{PrefixFiles, SegmentPrefix};
use backlog::Watch;

/// Syncs the active segment and writes a checkpoint.
///
/// Run it without the log's lock, then pass the outcome to [`Log::complete_checkpoint`] before the next job is created.
#[derive(Debug)]
#[must_use = "there is no checkpoint before the job is run"]
pub struct CheckpointJob {
    disk: Arc<dyn Disk>,
    dir: LogDirectory,
    gate: SyncGate,
    name: &'static str,
    file: Arc<dyn DiskFile>,
    segment: PrefixFiles,
    checkpoint: Checkpoint,
    earlier: Option<SegmentPrefix>,
    discards: u64,
}

/// Result of a [`CheckpointJob`].
#[derive(Debug)]
#[must_use = "the log must learn of a failed sync"]
pub struct CheckpointOutcome {
    name: &'static str,
    discards: u64,
    result: Result<SegmentPrefix, Failure>,
}

#[derive(Debug)]
enum Failure {
    /// Data of the log may be lost.
    Sync(DiskError),
    /// Only the checkpoint is.
    Write(DiskError),
}

impl CheckpointJob {
    /// Does the work.
    pub fn run(mut self) -> CheckpointOutcome {
        let result = self.sync().map_err(Failure::Sync).and_then(|()| self.write().map_err(Failure::Write));
        CheckpointOutcome { name: self.name, discards: self.discards, result }
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.gate.run(&self.dir, || match self.name {
            DURABLE_RECOVERY_CHECKPOINT => {
                self.segment.full_flush().run().and_then(|()| self.dir.sync(&*self.disk))
            }
            _ => self.segment.log_flush().run(),
        })
    }

    fn write(&mut self) -> Result<SegmentPrefix, DiskError> {
        self.checkpoint.prefix =
            self.segment.with_checksums(self.checkpoint.prefix, self.earlier.as_ref())?;
        let failed = |source| DiskError { action: "write", path: self.dir.path().join(self.name), source };
        self.file.write_all_at(&self.checkpoint.encode(), 0).map_err(failed)?;
        if self.name == DURABLE_RECOVERY_CHECKPOINT {
            self.file.sync().map_err(failed)?;
        }
        Ok(self.checkpoint.prefix)
    }
}

impl Log {
    /// A job that checkpoints the log at its end, durably if the segment has gained `durable_bytes` since the last durable checkpoint.
    ///
    /// `None` if none is possible now. If the reason is that earlier segments are not flushed, a flush becomes due.
    pub fn checkpoint_job(&mut self, durable_bytes: u32) -> Option<CheckpointJob> {
        if self.recovery_point < self.active_segment_base_offset() {
            self.unsynced.request_flush();
            return None;
        }
        if self.poison.is_some() || self.segments.active().size() == 0 {
            return None;
        }
        let job = self.prepare_checkpoint(durable_bytes);
        self.close_index_files(self.segment_count() - 1);
        job.inspect_err(|error| self.postpone_checkpoint(error)).ok()
    }

    fn prepare_checkpoint(&mut self, durable_bytes: u32) -> Result<CheckpointJob, StorageError> {
        let prefix = self.segments.active_mut().prefix(self.log_end_offset)?;
        let segment = self.segments.active().prefix_files(&prefix)?;
        let durable = self.checkpoints.durable.filter(|(base_offset, _)| *base_offset == prefix.base_offset);
        let is_durable = prefix.size.saturating_sub(durable.map_or(0, |(_, size)| size)) >= durable_bytes;
        let name = if is_durable { DURABLE_RECOVERY_CHECKPOINT } else { LATEST_RECOVERY_CHECKPOINT };
        self.checkpoints.may_exist = true;
        let path = self.dir.join(name);
        let file = self.disk.open(&path, OpenMode::Create).map_err(|source| DiskError {
            action: "open",
            path,
            source,
        })?;
        let epochs = self.leader_epochs.entries();
        let first =
            epochs.partition_point(|entry| entry.start_offset <= prefix.base_offset).saturating_sub(1);
        // After all records were deleted, the epoch of the last ones starts at the end.
        let end =
            epochs.partition_point(|entry| entry.start_offset < prefix.end_offset).max(epochs.len().min(1));
        Ok(CheckpointJob {
            disk: Arc::clone(&self.disk),
            dir: self.shared_dir.clone(),
            gate: self.unsynced.gate.clone(),
            name,
            file,
            segment,
            checkpoint: Checkpoint {
                prefix,
                epochs: epochs[first..end].to_vec(),
                producers: self.producers.image(),
            },
            earlier: self.checkpointed_prefix(prefix.base_offset).copied(),
            discards: self.checkpoints.discards,
        })
    }

    /// Takes the result of a checkpoint. One that could not be written, as on a full disk, is only logged.
    ///
    /// # Errors
    ///
    /// If a sync has failed, which takes the log out of use.
    pub fn complete_checkpoint(&mut self, outcome: CheckpointOutcome) -> Result<(), StorageError> {
        self.check_usable()?;
        match outcome.result {
            Err(Failure::Sync(error)) if !error.is_out_of_files() => {
                return self.poison_on_failure(Err(error.into()));
            }
            _ if outcome.discards != self.checkpoints.discards => {}
            Err(Failure::Sync(error) | Failure::Write(error)) => self.postpone_checkpoint(&error.into()),
            Ok(prefix) => {
                self.checkpoints.note(outcome.name, prefix);
                self.checkpoints.watch.restart();
            }
        }
        Ok(())
    }

    /// The offset of the newest checkpoint.
    pub fn checkpoint_offset(&self) -> Option<Offset> {
        self.checkpoints.latest.as_ref().map(|prefix| prefix.end_offset)
    }

    fn checkpointed_prefix(&self, base_offset: Offset) -> Option<&SegmentPrefix> {
        self.checkpoints.latest.as_deref().filter(|prefix| prefix.base_offset == base_offset)
    }

    fn postpone_checkpoint(&mut self, error: &StorageError) {
        if !self.checkpoints.watch.has_failed {
            tracing::warn!(partition = %self.partition, %error, "cannot checkpoint a log; recovery after a crash will take longer");
        }
        self.checkpoints.watch = Watch { has_failed: true, ..Watch::default() };
    }

    /// The newest checkpoint at or below an offset.
    pub(super) fn read_checkpoint_up_to(&self, offset: Offset) -> Option<Checkpoint> {
        self.checkpoints.latest.as_ref()?;
        let mut found =
            CheckpointFiles::read(&*self.disk, &self.dir).into_iter().map(|(_, checkpoint)| checkpoint);
        found.find(|checkpoint| checkpoint.prefix.end_offset <= offset)
    }

    /// Must precede every change of a segment other than an append or its deletion by retention.
    pub(super) fn prepare_rewrite(&mut self) -> Result<(), DiskError> {
        self.note_activity();
        self.leave_journal()?;
        self.checkpoints.discard(&*self.disk, &self.dir)
    }
}
