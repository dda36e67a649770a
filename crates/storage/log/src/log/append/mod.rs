//! Appending as a leader, which assigns offsets, or as a follower, which copies them.
//!
//! All checks come first. Then one write appends the batches to the active segment. A failure from there on takes the
//! log out of use.

mod assigned;
mod error;
mod leader;
mod overtaken;

use std::io::IoSlice;

use ottla_record::{LeaderEpoch, Offset, Timestamp};

pub use assigned::FollowerAppendOptions;
pub use error::{AppendError, SegmentSizeError};
pub use leader::LeaderAppendOptions;

use super::Log;
use super::error::StorageError;
use super::roll::Placement;
use crate::error::SegmentError;
use crate::leader_epoch::EpochEntry;
use crate::producer_state::CompletedTransaction;
use crate::segment::AppendedBatch;

/// Result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record.
    pub first_offset: Offset,
    /// Offset of the last record.
    pub last_offset: Offset,
    /// Largest timestamp of the records.
    pub max_timestamp: Timestamp,
    /// The timestamp that all records got, for a topic with `LogAppendTime`; for a duplicate, that of the first append.
    pub log_append_time: Option<Timestamp>,
    /// First offset of the log.
    pub log_start_offset: Offset,
    /// Leader epoch of the last batch.
    pub last_leader_epoch: Option<LeaderEpoch>,
    /// Number of appended bytes; 0 for a duplicate.
    pub bytes: u32,
    /// Whether the batch was a duplicate: the offsets are those of the first append.
    pub is_duplicate: bool,
    /// Whether `flush.messages` records or a durable transaction are unflushed, so that the log must be flushed before the response is sent.
    pub must_flush: bool,
}

/// Batches that passed all checks.
struct Checked<'a> {
    bytes: &'a [u8],
    batches: &'a [AppendedBatch],
    last_offset: Offset,
    placement: Placement,
    /// Whether they abort a transaction.
    aborts: bool,
    is_transactional: bool,
}

impl Log {
    /// Writes batches at the position that [`Log::placement`] chose, and moves the log end offset.
    fn write(&mut self, checked: &Checked<'_>, now: Timestamp) -> Result<(), StorageError> {
        self.touched = true;
        self.note_activity();
        self.anchor()?;
        if let Some(base_offset) = checked.placement.roll_to {
            self.check_room_for_segment().map_err(StorageError::refused)?;
            self.roll_to(base_offset, now)?;
        }
        // As in Kafka, an epoch is stored before its first records. Only the file can reveal a flip in their headers.
        if self.inventory.is_used && self.leader_epochs.is_dirty() && self.leader_epochs.entries().len() > 1 {
            self.leader_epochs.flush().map_err(StorageError::refused)?;
        }

        let active = self.segments.active_mut();
        if checked.aborts {
            active.expect_abort().map_err(StorageError::refused)?;
        }
        let size = active.size();
        let appended = active.append(&mut [IoSlice::new(checked.bytes)], checked.batches, now);
        match appended {
            Err(SegmentError::Disk(error)) if active.size() == size => {
                return Err(StorageError::refused(error));
            }
            appended => appended?,
        }
        self.log_end_offset = checked.last_offset + 1;
        let last_size = checked.batches.last().map_or(0, |last| last.size as usize);
        self.note_last_batch(&checked.bytes[checked.bytes.len() - last_size..]);
        if checked.is_transactional && self.config.flushes_transactions {
            self.flush_due_end = self.log_end_offset;
        }
        self.close_index_files(self.segment_count() - 1);
        Ok(())
    }

    /// Ends a transaction and adds an aborted one to the transaction index.
    fn complete_transaction(&mut self, completed: &CompletedTransaction) -> Result<(), StorageError> {
        let last_stable_offset = self.producers.last_stable_offset(completed);
        self.segments.active_mut().update_transaction_index(completed, last_stable_offset)?;
        self.producers.complete_transaction(completed);
        Ok(())
    }

    /// Updates the offsets and the producers' state after every append.
    fn finish_append(&mut self) {
        self.producers.update_map_end_offset(self.log_end_offset);
        self.follow_log_end_with_high_watermark();
        self.update_first_unstable_offset();
    }

    fn assign_epoch(&mut self, epoch: LeaderEpoch, start_offset: Offset) {
        if epoch.is_some() {
            self.leader_epochs.assign(EpochEntry { epoch, start_offset });
        }
    }

    fn check_segment_size(&self, size: usize) -> Result<u32, SegmentSizeError> {
        let size_max = self.config.segment_bytes;
        u32::try_from(size).ok().filter(|size| *size <= size_max).ok_or(SegmentSizeError { size, size_max })
    }
}
