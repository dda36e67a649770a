//! Errors of a cleaning.

use std::path::Path;

use ottla_record::Offset;

use crate::error::{DiskError, SegmentError};
use crate::log::{ReadError, StorageError};

/// Why a cleaning ended early. Segments replaced before stay cleaned; unfinished ones are removed.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// Segments were truncated, deleted or moved meanwhile, or the topic is no longer compacted. It can be tried again.
    #[error("the log changed during compaction")]
    Changed,
    /// The [`Pace`](super::Pace) stopped it.
    #[error("the compaction was stopped")]
    Stopped,
    /// The volume is full. It can be tried again when there is room.
    #[error(transparent)]
    DiskFull(DiskError),
    /// The log has content that cannot be cleaned. Another attempt fails as well, unless the log changes.
    #[error(transparent)]
    Uncleanable(#[from] UncleanableError),
    /// Another failure of the disk.
    #[error(transparent)]
    Storage(StorageError),
}

/// Why a log cannot be cleaned.
#[derive(Debug, thiserror::Error)]
pub enum UncleanableError {
    /// A segment is corrupt.
    #[error(transparent)]
    Segment(SegmentError),
    /// A file beside the segments is corrupt.
    #[error(transparent)]
    Log(StorageError),
    /// Cleaned batches are not always smaller than before, and the new segment would exceed its maximum size.
    #[error("the compacted segment with base offset {base_offset} would exceed {} bytes", i32::MAX)]
    TooLarge {
        /// Base offset of the segment.
        base_offset: Offset,
    },
}

impl From<DiskError> for CleanError {
    fn from(error: DiskError) -> Self {
        if error.is_full() { Self::DiskFull(error) } else { Self::Storage(error.into()) }
    }
}

impl From<SegmentError> for CleanError {
    fn from(error: SegmentError) -> Self {
        match error {
            SegmentError::Disk(error) => error.into(),
            error => UncleanableError::Segment(error).into(),
        }
    }
}

impl From<StorageError> for CleanError {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::Disk(error) | StorageError::NoRoom(error) | StorageError::NoFiles(error) => {
                error.into()
            }
            StorageError::Segment(error) => error.into(),
            StorageError::Poisoned(_) => Self::Changed,
            error => UncleanableError::Log(error).into(),
        }
    }
}

impl From<ReadError> for CleanError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Storage(error) => error.into(),
            ReadError::OffsetOutOfRange(_) | ReadError::Remote(_) | ReadError::Damaged(_) => Self::Changed,
        }
    }
}

impl CleanError {
    /// Whether a segment is corrupt, shortened or removed, which a [repair](crate::repair) can correct.
    pub fn is_damage(&self) -> bool {
        self.damaged_file().is_some()
    }

    pub(crate) fn damaged_file(&self) -> Option<&Path> {
        match self {
            Self::Uncleanable(UncleanableError::Segment(SegmentError::Batch(error))) => Some(&error.path),
            Self::Storage(error) => {
                error.disk().filter(|error| error.is_missing_data()).map(|error| &*error.path)
            }
            _ => None,
        }
    }
}
