//! The log of one partition: its segments, leader epochs and producers.
//!
//! A [`Log`] is a plain struct that starts no threads and reads no clock; the broker keeps it behind a lock that is
//! held briefly. Slow operations, such as syncing and removing files, are returned as jobs that run without the lock.
//!
//! - [`Log::open`] loads the directory and, after a crash, recovers it.
//! - [`Log::append_as_leader`] and [`Log::append_as_follower`] write, [`Log::read`] returns slices of files.
//! - [`Log::flush_job`] and [`Log::complete_flush`] move the recovery point.
//! - [`Log::checkpoint_job`] lets the next recovery resume within the active segment.
//!
//! **After a failed write or sync the log is out of use**: every later call returns [`PoisonedError`] until the log is
//! opened again and recovered, because it is unknown which bytes reached the disk.
//!
//! Two failures leave the log usable: an append that finds the volume full, whose partial write is truncated, and an append or sync that
//! cannot open its file because the process has no file descriptors left.

mod activity;
mod anchor;
mod append;
mod checkpoint;
mod cleaning;
mod close;
mod damage;
mod deletions;
mod directory;
mod epoch_checks;
mod error;
mod flush;
mod handle;
mod high_watermark;
mod inventory;
mod journal;
mod load;
mod open_segments;
mod options;
mod producers;
mod read;
mod repairing;
mod rescue;
mod retention;
mod roll;
mod segments;
mod take_over;
mod tier;
mod timestamps;
mod truncate;
mod verify;

use std::path::Path;
use std::sync::Arc;

use ottla_io::Disk;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;

pub(crate) use activity::ActiveLogs;
pub use append::{AppendError, AppendInfo, FollowerAppendOptions, LeaderAppendOptions, SegmentSizeError};
pub(crate) use checkpoint::Backlog;
pub use checkpoint::{CheckpointJob, CheckpointOutcome};
pub(crate) use cleaning::SegmentBounds;
pub use damage::{Damage, LostRange};
pub use deletions::DeletionJob;
pub(crate) use deletions::stay_from;
pub use error::{
    IncrementError, LeaderEpochMismatchError, LogStartOffsetError, OffsetOutOfRangeError,
    OffsetsOutOfOrderError, PoisonedError, ReadError, StorageError, UnexpectedOffsetError,
};
pub use flush::{FlushJob, FlushOutcome};
pub use handle::{LogHandle, lock};
pub use inventory::InventorySync;
pub(crate) use inventory::ListedSegment;
pub(crate) use journal::Tail;
pub(crate) use load::Salvage;
pub use load::{LoadSummary, LostFlushedRecords, OpenError, TopicIdMismatchError, TruncatedTail};
pub use options::{FetchIsolation, OpenOptions, ReadOptions, TimestampQuery};
pub use read::{LogRead, LogSlice};
pub use tier::{FilePart, RemoteStart, SegmentToCopy, Waiting};
pub use timestamps::read_segment_times;
pub use verify::{ReadCheck, scrub_segment};

use crate::config::LogConfig;
use crate::header_checksums::HeaderChecksum;
use crate::leader_epoch::{EpochEntry, LeaderEpochCache};
use crate::offsets::{LogOffsetMetadata, OffsetAndEpoch, SegmentPosition};
use crate::paths::{PartitionDir, PartitionDirState, TopicPartition};
use crate::producer_state::ProducerStateManager;
use activity::Activity;
use anchor::Unanchored;
use checkpoint::CheckpointFiles;
use deletions::Deletions;
use directory::LogDirectory;
use flush::UnsyncedFiles;
use inventory::Inventory;
use journal::JournalMark;
use open_segments::ReadSegments;
use segments::Segments;

/// One partition's log.
#[derive(Debug)]
pub struct Log {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    /// `dir`, shared with jobs that run without the log's lock.
    shared_dir: LogDirectory,
    partition: TopicPartition,
    topic_id: Option<Uuid>,
    unanchored: Unanchored,
    config: Arc<LogConfig>,
    segments: Segments,
    read_segments: ReadSegments,
    leader_epochs: LeaderEpochCache,
    /// Whether each start reads the leader epochs from the records again. Then no flush writes them.
    recovers_epochs: bool,
    /// The end offset and the checksum of the batch that was appended last.
    last_header: Option<(Offset, HeaderChecksum)>,
    producers: ProducerStateManager,
    /// First offset that may be read; at most the high watermark.
    log_start_offset: Offset,
    /// All records of the segments below it are in the remote store. `None` until the broker has read what is there.
    copied_end_offset: Option<Offset>,
    /// Whether local retention is suspended.
    keeps_copied: bool,
    /// Segments below this offset are copied without their lag, since the volume was full.
    urgent_copy_end: Offset,
    /// When a full volume has last removed segments that the local limits would have kept.
    last_eviction: Option<Timestamp>,
    /// Offset of the next record.
    log_end_offset: Offset,
    /// At least the log start offset, at most the log end offset.
    high_watermark: LogOffsetMetadata,
    /// Start of the oldest transaction that is open or whose marker is above the high watermark.
    first_unstable_offset: Option<LogOffsetMetadata>,
    /// All records below it are on stable storage; at most the log end offset.
    recovery_point: Offset,
    /// All transactions below it are decided by markers that are on stable storage.
    decided_point: Offset,
    last_flush: Timestamp,
    /// The end of the last batch of a transaction that had to be flushed.
    flush_due_end: Offset,
    /// Timestamp of the last append, for a topic with `LogAppendTime`.
    last_append_time: Timestamp,
    unsynced: UnsyncedFiles,
    checkpoints: CheckpointFiles,
    journal_mark: Option<JournalMark>,
    /// Whether any file may have been written since the last clean shutdown.
    touched: bool,
    deletions: Deletions,
    /// Increases when segments are truncated, deleted, moved or replaced. A cleaning that began before does not count
    /// after.
    segments_version: u64,
    /// Base offset of the last segment for which a timestamp in the future was logged.
    future_timestamp_segment: Option<Offset>,
    damage: Damage,
    /// How often a repair has replaced a segment.
    repairs: u64,
    inventory: Inventory,
    /// `None` for a log without a [manager](crate::manager).
    activity: Option<Activity>,
    poison: Option<PoisonedError>,
}

impl Log {
    /// The partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// Its directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Id of its topic, if known.
    pub fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    /// Whether this is a copy that will replace the log in another log directory.
    pub fn is_future(&self) -> bool {
        let name = self.dir.file_name().and_then(|name| name.to_str());
        name.and_then(PartitionDir::parse).is_some_and(|dir| dir.state == PartitionDirState::Future)
    }

    /// Its configuration.
    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Changes the configuration. If the topic is no longer compacted, a running cleaning ends.
    pub fn set_config(&mut self, config: Arc<LogConfig>) {
        if self.config.cleanup_policy.compact && !config.cleanup_policy.compact {
            self.segments_version += 1;
        }
        for segment in self.segments.as_mut_slice() {
            segment.set_config(config.segment());
        }
        self.producers.set_config(config.producer_state());
        self.config = config;
        self.note_activity();
        if !self.config.tiering.may_be_remote() {
            self.copied_end_offset = None;
            self.raise_log_start_offset(self.first_segment_base_offset());
        }
    }

    /// First offset that may be read.
    pub fn log_start_offset(&self) -> Offset {
        self.log_start_offset
    }

    /// Offset of the next record.
    pub fn log_end_offset(&self) -> Offset {
        self.log_end_offset
    }

    /// The log end offset with its position.
    pub fn log_end_offset_metadata(&self) -> LogOffsetMetadata {
        let active = self.segments.active();
        let position = SegmentPosition { segment_base_offset: active.base_offset(), position: active.size() };
        LogOffsetMetadata { offset: self.log_end_offset, position: Some(position) }
    }

    /// Offset below which the segments have all records on stable storage.
    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// Offset below which all records are on stable storage and replicated, and all transactions stay decided after a
    /// crash. Only records below it may be cleaned.
    pub fn cleanable_point(&self) -> Offset {
        // The missing records may have decided any transaction.
        if self.damage.needs_repair() {
            return self.log_start_offset;
        }
        self.decided_point.min(self.recovery_point).min(self.last_stable_offset())
    }

    /// Number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.as_slice().len()
    }

    /// Base offset of the oldest segment.
    pub fn first_segment_base_offset(&self) -> Offset {
        self.segments.first().base_offset()
    }

    /// Base offset of the active segment.
    pub fn active_segment_base_offset(&self) -> Offset {
        self.segments.active().base_offset()
    }

    /// Bytes of batches in all segments.
    pub fn size(&self) -> u64 {
        self.segments.size()
    }

    /// Whether no record can be read.
    pub fn is_empty(&self) -> bool {
        self.log_start_offset == self.log_end_offset
    }

    /// When a batch was last written, also before a restart; `None` if the log has no batch.
    pub fn last_written(&self) -> Option<Timestamp> {
        self.segments.as_slice().iter().rev().find(|segment| segment.size() > 0).map(|last| last.modified())
    }

    /// Newest leader epoch known.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.leader_epochs.latest_epoch()
    }

    /// The leader epochs of the log.
    pub fn leader_epochs(&self) -> &LeaderEpochCache {
        &self.leader_epochs
    }

    /// For a log that is recovered as a whole at each start: its leader epochs need not be durable before it is closed.
    pub fn leave_epochs_to_recovery(&mut self) {
        self.recovers_epochs = true;
    }

    /// Begins a leader's epoch at this offset, before its first append.
    pub fn assign_epoch_start_offset(&mut self, entry: EpochEntry) {
        self.leader_epochs.assign(entry);
    }

    /// Where `epoch`, or the largest known epoch below it, ends in this log.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<OffsetAndEpoch> {
        self.leader_epochs.end_offset_for(epoch, self.log_end_offset)
    }

    /// The deleted files that are due to be removed; `None` if there are none.
    pub fn due_deletions(&mut self, now: Timestamp) -> Option<DeletionJob> {
        let names = self.deletions.take_due(now);
        (!names.is_empty()).then(|| DeletionJob::new(Arc::clone(&self.disk), &self.dir, &names))
    }

    /// When [`Log::due_deletions`] will have files to remove.
    pub fn next_deletion_due(&self) -> Option<Timestamp> {
        self.deletions.next_due()
    }

    /// Why the log is out of use, if it is.
    pub fn poison(&self) -> Option<&PoisonedError> {
        self.poison.as_ref()
    }

    /// Fails if the log is out of use.
    fn check_usable(&self) -> Result<(), PoisonedError> {
        match &self.poison {
            Some(poison) => Err(poison.clone()),
            None => Ok(()),
        }
    }

    /// Takes the log out of use if written data may not have reached the disk.
    #[inline]
    fn poison_on_failure<T>(&mut self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        result.inspect_err(|error| self.note_failure(error))
    }

    #[cold]
    fn note_failure(&mut self, error: &StorageError) {
        if self.poison.is_none() && !matches!(error, StorageError::NoRoom(_) | StorageError::NoFiles(_)) {
            tracing::error!(partition = %self.partition, %error, "log is unavailable until it is reopened");
            self.take_out_of_use(&error.to_string());
        }
    }

    /// Checks the log's invariants.
    ///
    /// # Panics
    ///
    /// If it does not.
    pub fn invariants(&self) {
        assert!(
            self.log_start_offset <= self.high_watermark.offset,
            "log start above high watermark: {self:?}"
        );
        assert!(self.high_watermark.offset <= self.log_end_offset, "high watermark above log end: {self:?}");
        assert!(self.recovery_point <= self.log_end_offset, "recovery point above log end: {self:?}");
        let active = self.segments.active().base_offset();
        assert!(active <= self.log_end_offset, "active segment above log end: {self:?}");
    }
}
