//! One segment: a log file and its indexes.

mod append;
mod cleaned;
mod gaps;
mod lifecycle;
mod log_file;
mod prefix;
mod read;
mod recent;
mod recover;
mod scan;
mod split;
mod survey;
#[cfg(test)]
mod tests;
mod truncate;
mod types;
mod walk;
mod writeback;

use std::sync::OnceLock;

use ottla_record::{Offset, Timestamp};

pub(crate) use cleaned::SegmentReader;
pub(crate) use gaps::Gaps;
pub(crate) use prefix::{FilePrefix, PrefixFiles, SegmentPrefix};
pub(crate) use read::RECORDS_BYTES_MAX;
pub(crate) use recover::MARKER_BYTES_MAX;
pub use scan::{BatchScanner, ScanEnd, ScannedBatch};
pub(crate) use survey::{EPOCH_AT, Findings, Survey};
pub use types::{
    AppendedBatch, BatchPosition, CreateSegment, FoundSegment, Recovered, RollParams, SegmentConfig,
    SegmentFlush, SegmentRead, SegmentSlice,
};
pub(crate) use writeback::Writeback;

use self::log_file::LogFile;
use self::recent::RecentBatches;
use crate::error::CorruptBatchError;
use crate::index::{OffsetIndex, TimeIndex, TimestampOffset, TransactionIndex};

/// One segment of a log.
///
/// Several threads can read at once; files are opened at first use. Creating and renaming files does not sync the
/// directory: the log does so before it relies on the names.
#[derive(Debug)]
pub struct Segment {
    base_offset: Offset,
    config: SegmentConfig,
    log: LogFile,
    offset_index: OffsetIndex,
    time_index: TimeIndex,
    transaction_index: TransactionIndex,
    /// When the segment was created or opened; used for its age while no record has a timestamp.
    created: Timestamp,
    /// When the log file was last written.
    modified: Timestamp,
    /// Whether this is the active segment. After a crash its indexes are rebuilt, so a flush does not sync them.
    active: bool,
    /// Bytes appended since the last index entry.
    bytes_since_index_entry: u32,
    /// Largest timestamp and the last offset of its batch; read from the time index at first use.
    max_timestamp: OnceLock<TimestampOffset>,
    /// Largest timestamp of the first batch; read at first use.
    first_batch_timestamp: OnceLock<Timestamp>,
    recent: RecentBatches,
    /// Result of [`Segment::find_damage`].
    damage: OnceLock<CorruptBatchError>,
}
