//! Errors of operations on a log.

use std::path::PathBuf;

use ottla_record::{LeaderEpoch, Offset};

use crate::error::{CheckpointError, DiskError, SegmentError, SnapshotError};

/// The log's files failed.
///
/// After a failed write the log is unusable until it is opened again, because it is unknown which bytes reached the
/// disk.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The volume has no room for batches. Nothing was appended, and the log stays usable.
    #[error(transparent)]
    NoRoom(DiskError),
    /// The process has no file descriptors left. Nothing was written, and the log stays usable.
    #[error(transparent)]
    NoFiles(DiskError),
    /// A segment is corrupt.
    #[error(transparent)]
    Segment(SegmentError),
    /// A producer snapshot is corrupt.
    #[error(transparent)]
    Snapshot(SnapshotError),
    /// A text file is malformed.
    #[error(transparent)]
    Checkpoint(CheckpointError),
    /// An earlier write or sync failed, or the log was closed.
    #[error(transparent)]
    Poisoned(#[from] PoisonedError),
}

impl StorageError {
    /// For an error before anything was written: a full disk or a lack of descriptors leaves the log usable.
    pub(crate) fn refused(error: DiskError) -> Self {
        match error {
            error if error.is_full() => Self::NoRoom(error),
            error if error.is_out_of_files() => Self::NoFiles(error),
            error => Self::Disk(error),
        }
    }

    /// The underlying disk error, if there is one.
    pub fn disk(&self) -> Option<&DiskError> {
        match self {
            Self::Disk(error)
            | Self::NoRoom(error)
            | Self::NoFiles(error)
            | Self::Segment(SegmentError::Disk(error))
            | Self::Snapshot(SnapshotError::Disk(error))
            | Self::Checkpoint(CheckpointError::Disk(error)) => Some(error),
            _ => None,
        }
    }

    /// Whether the cause is only a lack of file descriptors.
    pub fn is_out_of_files(&self) -> bool {
        self.disk().is_some_and(DiskError::is_out_of_files)
    }

    /// Whether the log was closed or removed from its log directory, so that no disk has failed.
    pub fn is_retired(&self) -> bool {
        matches!(self, Self::Poisoned(poisoned) if poisoned.is_retired)
    }
}

impl From<SegmentError> for StorageError {
    fn from(error: SegmentError) -> Self {
        match error {
            SegmentError::Disk(error) => Self::Disk(error),
            error => Self::Segment(error),
        }
    }
}

impl From<SnapshotError> for StorageError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Disk(error) => Self::Disk(error),
            error => Self::Snapshot(error),
        }
    }
}

impl From<CheckpointError> for StorageError {
    fn from(error: CheckpointError) -> Self {
        match error {
            CheckpointError::Disk(error) => Self::Disk(error),
            error => Self::Checkpoint(error),
        }
    }
}

/// The log is out of use: a write or sync of its files failed, it was closed, or it was removed from its log directory.
#[derive(Debug, Clone, thiserror::Error)]
#[error("log {} is unavailable until it is reopened: {cause}", dir.display())]
pub struct PoisonedError {
    /// Directory of the log.
    pub dir: PathBuf,
    /// The first failure.
    pub cause: String,
    /// Whether there was no failure: the log was closed, or removed from its log directory.
    pub is_retired: bool,
}

/// An offset that is not in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "offset {offset} is outside the log, whose start offset is {log_start_offset} and whose end \
     offset is {log_end_offset}"
)]
pub struct OffsetOutOfRangeError {
    /// The requested offset.
    pub offset: Offset,
    /// First offset of the log.
    pub log_start_offset: Offset,
    /// Offset after the log's last.
    pub log_end_offset: Offset,
}

/// Errors of a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The files failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The offset is not in the log.
    #[error(transparent)]
    OffsetOutOfRange(#[from] OffsetOutOfRangeError),
    /// The offset is in the log, but below its first segment on this disk.
    #[error("offset {0} is only in remote storage")]
    Remote(Offset),
    /// The records at this offset are missing or corrupt, or may depend on such records.
    #[error(
        "offset {0} cannot be read because this replica has corrupt or missing records; the broker repairs \
         it automatically if an intact copy exists"
    )]
    Damaged(Offset),
}

impl From<SegmentError> for ReadError {
    fn from(error: SegmentError) -> Self {
        Self::Storage(error.into())
    }
}

/// A log start offset above the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "log start offset {requested} is above the high watermark {high_watermark}; only replicated records can be deleted"
)]
pub struct LogStartOffsetError {
    /// The requested offset.
    pub requested: Offset,
    /// The log's high watermark.
    pub high_watermark: Offset,
}

/// Errors of raising the log start offset.
#[derive(Debug, thiserror::Error)]
pub enum IncrementError {
    /// The files failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The offset is above the high watermark.
    #[error(transparent)]
    AboveHighWatermark(#[from] LogStartOffsetError),
}

/// Batches copied from a leader do not continue the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "batches from {first_offset} to {last_offset} do not continue the log, whose end offset is \
     {log_end_offset}; truncate first"
)]
pub struct UnexpectedOffsetError {
    /// First offset of the first batch.
    pub first_offset: Offset,
    /// Last offset of the last batch.
    pub last_offset: Offset,
    /// Offset the log expects.
    pub log_end_offset: Offset,
}

/// Batches whose offsets are not in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "batch {index} begins at offset {first_offset}, not above {previous_last_offset}, the last offset \
     of the previous batch"
)]
pub struct OffsetsOutOfOrderError {
    /// Number of the batch within the append, from 0.
    pub index: usize,
    /// Its first offset.
    pub first_offset: Offset,
    /// Last offset of the batch before it.
    pub previous_last_offset: Offset,
}

/// A batch with another leader epoch than the leader that appends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("batch has leader epoch {found}, but the leader's epoch is {expected}")]
pub struct LeaderEpochMismatchError {
    /// Epoch in the batch.
    pub found: LeaderEpoch,
    /// Epoch of the leader.
    pub expected: LeaderEpoch,
}
