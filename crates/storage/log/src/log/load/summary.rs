//! Result and errors of loading a log.

use std::path::PathBuf;

use ottla_record::Offset;
use ottla_wire::Uuid;

use super::super::error::StorageError;
use crate::error::{CheckpointError, DiskError, SegmentError};

/// What loading a log changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoadSummary {
    /// Temporary, deleted and orphaned files that were removed.
    pub removed_files: usize,
    /// Files of compacted segments that replaced others.
    pub swapped_files: usize,
    /// Segments that were checked, from their start or from a checkpoint.
    pub recovered_segments: usize,
    /// Offset of the checkpoint from which recovery resumed.
    pub resumed_at: Option<Offset>,
    /// Segments whose missing or corrupt indexes were rebuilt.
    pub rebuilt_indexes: usize,
    /// The truncation, if recovery truncated the log.
    pub truncated: Option<TruncatedTail>,
    /// Missing records that were on stable storage according to the checkpoint. A crash between a truncation and its
    /// checkpoint has the same effect.
    pub lost_flushed: Option<LostFlushedRecords>,
    /// Base offsets of segments that had indexes, but no log file.
    pub missing_segments: Vec<Offset>,
    /// Segments after the truncation, or of a log that ended below its start offset. Their files are removed later.
    pub deleted_segments: usize,
}

/// Records that recovery truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TruncatedTail {
    /// Base offset of the truncated segment.
    pub segment_base_offset: Offset,
    /// New end of its log file.
    pub position: u32,
    /// Bytes that were removed from this segment.
    pub bytes: u64,
    /// New log end offset.
    pub end_offset: Offset,
    /// Why the log was truncated.
    pub reason: String,
}

/// Records are missing that were on stable storage: the disk lost them, or other software changed the files. Only a
/// replica can restore them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostFlushedRecords {
    /// New log end offset.
    pub end_offset: Offset,
    /// Offset below which all records were on stable storage.
    pub recovery_point: Offset,
}

/// Errors when a log is opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The files failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The directory belongs to another topic.
    #[error(transparent)]
    TopicId(#[from] TopicIdMismatchError),
    /// The directory is not named like a partition.
    #[error("directory {} is not named topic-partition; a log directory must not contain other directories", _0.display())]
    Name(PathBuf),
}

impl OpenError {
    /// Whether the cause is only a lack of room for a new log.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Storage(error) if error.disk().is_some_and(DiskError::is_full))
    }
}

impl From<DiskError> for OpenError {
    fn from(error: DiskError) -> Self {
        Self::Storage(error.into())
    }
}

impl From<CheckpointError> for OpenError {
    fn from(error: CheckpointError) -> Self {
        Self::Storage(error.into())
    }
}

impl From<SegmentError> for OpenError {
    fn from(error: SegmentError) -> Self {
        Self::Storage(error.into())
    }
}

/// The directory has the log of a deleted topic with the same name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} belongs to topic id {found}, but the topic has id {expected}; remove the directory, or move it away, if the topic was deleted and \
     recreated",
    path.display()
)]
pub struct TopicIdMismatchError {
    /// The partition's metadata file.
    pub path: PathBuf,
    /// Id in the file.
    pub found: Uuid,
    /// Id of the topic.
    pub expected: Uuid,
}
