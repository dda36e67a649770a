//! Copying a log that is in use into another log directory, piece by piece.
//!
//! The copy follows the log while records are appended, deleted from its start or truncated from its end. Neither log's
//! lock is held while files are read. Cleaning must be paused meanwhile
//! ([`LogManager::pause_cleaning`](crate::manager::LogManager::pause_cleaning)): if it dropped a tombstone that is not
//! copied yet, the copy would keep the older value.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_record::{LeaderEpoch, Offset, Timestamp};

use crate::error::DiskError;
use crate::log::{
    AppendError, FetchIsolation, FollowerAppendOptions, Log, LogSlice, ReadError, ReadOptions, StorageError,
};
use crate::log::{LogHandle, lock};
use crate::offsets::LogOffsetMetadata;

/// Result of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyStep {
    /// This many bytes were copied.
    Copied(u32),
    /// The copy is complete.
    CaughtUp,
    /// The copy has records from this offset on that the log does not have; truncate it first.
    Cut(Offset),
    /// The log starts after the end of the copy; restart the copy at this offset.
    StartAt(Offset),
}

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The log cannot be read.
    #[error("cannot read the log to copy: {0}")]
    Source(#[from] ReadError),
    /// The copy cannot be written.
    #[error("cannot write the copy: {0}")]
    Copy(#[from] AppendError),
}

/// Copies the next `bytes_max` bytes at most, but at least one batch. `buffer` is reused between calls.
///
/// # Errors
///
/// If one of the two logs fails, or the records do not continue the copy.
pub fn copy_some(
    source: &LogHandle,
    copy: &LogHandle,
    bytes_max: u32,
    buffer: &mut Vec<u8>,
    now: Timestamp,
) -> Result<CopyStep, CopyError> {
    let next = next_portion(&mut lock(source), &mut lock(copy), bytes_max, now)?;
    match next {
        Next::Step(step) => Ok(step),
        Next::Portion(portion) => {
            portion.read(buffer)?;
            portion.append(buffer, &mut lock(copy), now)
        }
    }
}

/// Copies the rest, at most `bytes_max` bytes, while the caller holds the log's lock. Returns whether the copy is
/// complete.
///
/// # Errors
///
/// As of [`copy_some`].
pub fn copy_rest(
    source: &mut Log,
    copy: &mut Log,
    bytes_max: u32,
    buffer: &mut Vec<u8>,
    now: Timestamp,
) -> Result<bool, CopyError> {
    let mut room = bytes_max;
    loop {
        let Next::Portion(portion) = next_portion(source, copy, room, now)? else { return Ok(false) };
        portion.read(buffer)?;
        let CopyStep::Copied(bytes) = portion.append(buffer, copy, now)? else { return Ok(true) };
        match room.checked_sub(bytes) {
            Some(left) => room = left,
            None => return Ok(false),
        }
    }
}

/// Records in the log are accepted with any epoch.
const ANY_EPOCH: LeaderEpoch = LeaderEpoch(i32::MAX);

struct Portion {
    /// `None` if the copy has all records.
    slice: Option<LogSlice>,
    source_dir: PathBuf,
    high_watermark: Offset,
    log_start_offset: Offset,
}

impl Portion {
    fn read(&self, buffer: &mut Vec<u8>) -> Result<(), ReadError> {
        buffer.clear();
        let Some(slice) = &self.slice else { return Ok(()) };
        buffer.resize(slice.len as usize, 0);
        slice.file.read_exact_at(buffer, slice.position.into()).map_err(|source| {
            StorageError::from(DiskError { action: "read", path: self.source_dir.clone(), source })
        })?;
        Ok(())
    }

    fn append(&self, records: &[u8], copy: &mut Log, now: Timestamp) -> Result<CopyStep, CopyError> {
        let options = FollowerAppendOptions { leader_epoch: ANY_EPOCH, now };
        let appended = copy.append_as_follower(records, &options)?;
        follow_bounds(copy, self.high_watermark, self.log_start_offset)?;
        Ok(appended.map_or(CopyStep::CaughtUp, |info| CopyStep::Copied(info.bytes)))
    }
}

enum Next {
    Step(CopyStep),
    Portion(Portion),
}

fn next_portion(source: &mut Log, copy: &mut Log, bytes_max: u32, now: Timestamp) -> Result<Next, CopyError> {
    if !Arc::ptr_eq(source.config(), copy.config()) {
        copy.set_config(Arc::clone(source.config()));
    }
    if let Some(common) = common_end(source, copy) {
        return Ok(Next::Step(CopyStep::Cut(common)));
    }
    if copy.log_end_offset() < source.local_start_offset() && source.has_remote_part() {
        let start = source.start_behind_remote_part().map_err(ReadError::from)?;
        copy.start_behind_remote(&start, now).map_err(AppendError::from)?;
    }
    let end = copy.log_end_offset();
    let log_start_offset = source.log_start_offset();
    let read = source.read(&ReadOptions {
        start_offset: end.max(log_start_offset),
        bytes_max: bytes_max.min(copy.config().segment_bytes),
        min_one_message: true,
        isolation: FetchIsolation::LogEnd,
    })?;
    // The log may start within a batch, which is copied whole.
    let first = read.fetch_offset.offset;
    if first < end {
        let step = if copy.size() == 0 { CopyStep::StartAt(first) } else { CopyStep::Cut(first) };
        return Ok(Next::Step(step));
    }
    if end < log_start_offset && end < first {
        return Ok(Next::Step(CopyStep::StartAt(first.min(log_start_offset))));
    }
    Ok(Next::Portion(Portion {
        slice: read.slice,
        source_dir: source.dir().to_owned(),
        high_watermark: source.high_watermark(),
        log_start_offset,
    }))
}

/// Offset where the copy diverges from the log, if it does.
fn common_end(source: &Log, copy: &Log) -> Option<Offset> {
    let end = copy.log_end_offset();
    let of_epoch = copy.latest_epoch().and_then(|epoch| source.end_offset_for_epoch(epoch));
    let common = match of_epoch {
        Some(common) => {
            let in_copy = copy.end_offset_for_epoch(common.leader_epoch).map_or(end, |end| end.offset);
            common.offset.min(in_copy)
        }
        None => end,
    };
    let common = common.min(source.log_end_offset());
    (common < end).then_some(common)
}

/// Applies the log's start offset and high watermark to the copy.
fn follow_bounds(
    copy: &mut Log,
    high_watermark: Offset,
    log_start_offset: Offset,
) -> Result<(), AppendError> {
    let high_watermark = high_watermark.min(copy.log_end_offset());
    copy.maybe_increment_high_watermark(LogOffsetMetadata::offset_only(high_watermark));
    let log_start_offset = log_start_offset.min(copy.high_watermark());
    match copy.maybe_increment_log_start_offset(log_start_offset) {
        Ok(_) => Ok(()),
        Err(crate::log::IncrementError::Storage(error)) => Err(error.into()),
        Err(crate::log::IncrementError::AboveHighWatermark(_)) => Ok(()),
    }
}
