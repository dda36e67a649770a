//! The directory's offset checkpoints: recovery points, log start offsets, high watermarks and first dirty offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ottla_io::Disk;
use ottla_record::Offset;

use super::{LogManager, ManagerError, lock};
use crate::checkpoint::OffsetCheckpoint;
use crate::error::DiskError;
use crate::paths::{
    CLEANER_CHECKPOINT, LOG_START_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_CHECKPOINT,
    TopicPartition,
};

/// The checkpoints that are read when the logs are opened.
#[derive(Debug)]
pub(super) struct Checkpoints {
    recovery_points: OffsetCheckpoint,
    log_starts: OffsetCheckpoint,
    high_watermarks: OffsetCheckpoint,
    cleaned: OffsetCheckpoint,
    /// Removed logs that the recovery points may still list.
    stale_recovery_points: BTreeSet<TopicPartition>,
    /// Removed logs that the log start offsets may still list.
    stale_log_starts: BTreeSet<TopicPartition>,
    /// Whether a log was truncated since the recovery points were written.
    pub(super) has_truncation: bool,
}

impl Checkpoints {
    pub(super) fn new(disk: &Arc<dyn Disk>, dir: &Path) -> Self {
        let checkpoint = |name| OffsetCheckpoint::new(Arc::clone(disk), dir, name);
        Self {
            recovery_points: checkpoint(RECOVERY_POINT_CHECKPOINT),
            log_starts: checkpoint(LOG_START_CHECKPOINT),
            high_watermarks: checkpoint(REPLICATION_CHECKPOINT),
            cleaned: checkpoint(CLEANER_CHECKPOINT),
            stale_recovery_points: BTreeSet::new(),
            stale_log_starts: BTreeSet::new(),
            has_truncation: false,
        }
    }

    pub(super) fn note_removal(&mut self, partition: &TopicPartition) {
        self.stale_recovery_points.insert(partition.clone());
        self.stale_log_starts.insert(partition.clone());
    }

    /// Offsets below which logs are on stable storage. If the file is unreadable, recovery takes longer, but no record
    /// is lost.
    pub(super) fn read_recovery_points(&self) -> BTreeMap<TopicPartition, Offset> {
        read_or_nothing(&self.recovery_points, "all logs are recovered from their start")
    }

    /// Offsets at which logs start.
    pub(super) fn read_log_starts(&self) -> BTreeMap<TopicPartition, Offset> {
        read_or_nothing(&self.log_starts, "all logs start at their first segment")
    }

    /// Offsets below which all records are replicated. The broker writes this checkpoint.
    pub(super) fn read_high_watermarks(&self) -> BTreeMap<TopicPartition, Offset> {
        read_or_nothing(
            &self.high_watermarks,
            "records are not visible to consumers until enough replicas have them",
        )
    }

    /// First dirty offsets of all logs that were ever cleaned; `None` if the file is unreadable, since then any log may
    /// have been.
    pub(super) fn read_clean_to(&self) -> Option<BTreeMap<TopicPartition, Offset>> {
        match self.cleaned.read() {
            Ok(offsets) => Some(offsets),
            Err(error) => {
                tracing::warn!(%error, "a checkpoint cannot be read: any log may have been compacted");
                None
            }
        }
    }
}

fn read_or_nothing(checkpoint: &OffsetCheckpoint, consequence: &str) -> BTreeMap<TopicPartition, Offset> {
    checkpoint.read().unwrap_or_else(|error| {
        tracing::warn!(%error, consequence, "a checkpoint cannot be read");
        BTreeMap::new()
    })
}

impl LogManager {
    /// Writes the recovery point of each log. Called every `log.flush.offset.checkpoint.interval.ms`, and after each
    /// truncation.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn checkpoint_recovery_points(&mut self) -> Result<(), ManagerError> {
        self.check_online()?;
        let offsets: BTreeMap<_, _> =
            self.all_logs().map(|(partition, handle)| (partition, lock(handle).recovery_point())).collect();
        let written = self.checkpoints.recovery_points.write(offsets.into_iter());
        self.offline_on_failure(written)?;
        self.checkpoints.stale_recovery_points.clear();
        self.checkpoints.has_truncation = false;
        Ok(())
    }

    /// Writes the recovery points if a log was truncated since they were last written.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn checkpoint_truncations(&mut self) -> Result<(), ManagerError> {
        if self.checkpoints.has_truncation { self.checkpoint_recovery_points() } else { Ok(()) }
    }

    /// Removes the lines of a deleted log from the checkpoints, since they must not apply to a new log of that name.
    pub(super) fn forget_removed(&mut self, partition: &TopicPartition) -> Result<(), ManagerError> {
        if self.checkpoints.stale_recovery_points.contains(partition) {
            self.checkpoint_recovery_points()?;
        }
        if self.checkpoints.stale_log_starts.contains(partition) {
            self.checkpoint_log_starts()?;
        }
        Ok(())
    }

    /// Writes the start offset of each log that is tiered or does not start at its first segment's base offset. Called every
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn checkpoint_log_starts(&mut self) -> Result<(), ManagerError> {
        self.check_online()?;
        let start = |(partition, handle)| {
            let log = lock(handle);
            let start = log.log_start_offset();
            // Without its line, Kafka would take a tiered log to start at 0. A copy starts where its leader epochs do.
            let is_tiered = log.config().tiering.may_be_remote() && !log.is_future();
            (is_tiered || start > log.first_segment_base_offset()).then_some((partition, start))
        };
        let offsets: BTreeMap<_, _> = self.all_logs().filter_map(start).collect();
        let written = self.checkpoints.log_starts.write(offsets.into_iter());
        self.offline_on_failure(written)?;
        self.checkpoints.stale_log_starts.clear();
        Ok(())
    }

    /// Writes the first dirty offset of each cleaned log. Called whenever one changes.
    pub(super) fn checkpoint_clean_to(&mut self) -> Result<(), ManagerError> {
        self.check_online()?;
        let lines: Vec<_> =
            self.cleaning.clean_to.iter().map(|(partition, offset)| (partition, *offset)).collect();
        let written = self.checkpoints.cleaned.write(lines.into_iter());
        self.cleaning.is_outdated = written.is_err();
        self.offline_on_failure(written)
    }

    pub(super) fn checkpoint_all(&mut self) -> Result<(), ManagerError> {
        self.checkpoint_recovery_points()?;
        self.checkpoint_log_starts()?;
        self.checkpoint_clean_to_if_outdated()
    }

    /// Takes the directory offline if the disk failed. A full disk or a lack of descriptors is no reason: the previous
    /// checkpoint stays valid and only makes recovery slower.
    pub(super) fn offline_on_failure<T>(&mut self, result: Result<T, DiskError>) -> Result<T, ManagerError> {
        result.map_err(|error| {
            if !error.is_full() && !error.is_out_of_files() {
                self.take_offline(&error.to_string());
            }
            error.into()
        })
    }
}
