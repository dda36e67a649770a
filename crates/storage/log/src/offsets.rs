//! Offsets with their positions in the log's files.

use ottla_record::{LeaderEpoch, Offset, Timestamp};

/// An offset and, if known, the position of its batch in the log's files.
///
/// With the position, a fetch can compute the number of bytes between two offsets without an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOffsetMetadata {
    /// The offset itself.
    pub offset: Offset,
    /// Where its batch begins, if known.
    pub position: Option<SegmentPosition>,
}

impl LogOffsetMetadata {
    /// An offset whose position is unknown.
    pub const fn offset_only(offset: Offset) -> Self {
        Self { offset, position: None }
    }
}

/// A byte position in one segment's log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentPosition {
    /// Base offset of the segment.
    pub segment_base_offset: Offset,
    /// Bytes from the start of its log file.
    pub position: u32,
}

/// Result of a search by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampAndOffset {
    /// Timestamp of the record; [`Timestamp::NONE`] for a bound of the log.
    pub timestamp: Timestamp,
    /// Its offset.
    pub offset: Offset,
    /// Epoch of the leader that appended it, if known.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The end of a leader epoch in this log, with which a follower finds where its log diverges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetAndEpoch {
    /// Offset after the last record of the epoch.
    pub offset: Offset,
    /// The epoch, or the largest known epoch below it.
    pub leader_epoch: LeaderEpoch,
}
