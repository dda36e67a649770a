//! Appending to a segment, and when to roll it.

use std::io::IoSlice;

use ottla_record::{Offset, Timestamp};

use super::{AppendedBatch, RollParams, Segment};
use crate::error::{DiskError, OffsetOverflowError, SegmentError};
use crate::index::{OffsetPosition, TimestampOffset};
use crate::producer_state::CompletedTransaction;

impl Segment {
    /// Whether an offset fits the four bytes that indexes have for it.
    pub fn fits(&self, offset: Offset) -> bool {
        let relative = offset.0.checked_sub(self.base_offset.0);
        relative.is_some_and(|relative| (0..=i64::from(i32::MAX)).contains(&relative))
    }

    /// Checks that all offsets below `end` fit. An empty segment always passes.
    ///
    /// # Errors
    ///
    /// If the last offset does not fit.
    pub(crate) fn check_fits(&self, end: Offset) -> Result<(), SegmentError> {
        let last = Offset(end.0 - 1);
        if last < self.base_offset || self.fits(last) { Ok(()) } else { Err(self.overflow(last).into()) }
    }

    pub(super) fn overflow(&self, offset: Offset) -> OffsetOverflowError {
        OffsetOverflowError { path: self.log.place().path(), base_offset: self.base_offset, offset }
    }

    /// Whether the next append needs a new segment, because of size, age, full indexes or a distant offset.
    ///
    /// # Errors
    ///
    /// If the disk fails, or an index has an entry above the next batch.
    pub fn should_roll(&self, params: &RollParams) -> Result<bool, SegmentError> {
        self.offset_index.check_below(params.last_offset)?;
        self.time_index.check_below(params.last_offset)?;
        let too_large = u64::from(self.size()) + u64::from(params.size) > u64::from(params.segment_bytes_max);
        let roll = too_large
            || !self.fits(params.last_offset)
            || (self.size() > 0 && self.age_ms(params.now, params.max_timestamp)? > params.segment_ms_max)
            || self.offset_index.is_full()?
            || self.time_index.is_full()?;
        Ok(roll)
    }

    /// Milliseconds from the first batch's timestamp to `timestamp`. If the records have none, or the first batch is
    /// unreadable, milliseconds since the segment was created.
    pub fn age_ms(&self, now: Timestamp, timestamp: Timestamp) -> Result<i64, SegmentError> {
        Ok(match self.first_batch_timestamp() {
            Ok(Some(first)) if first.is_some() => timestamp.0.saturating_sub(first.0),
            Ok(_) | Err(SegmentError::Batch(_)) => now.0.saturating_sub(self.created.0),
            Err(error) => return Err(error),
        })
    }

    /// Milliseconds since the segment was created or opened.
    pub(crate) fn open_ms(&self, now: Timestamp) -> i64 {
        now.0.saturating_sub(self.created.0)
    }

    /// Appends batches with one vectored write, and adds index entries if they are due.
    ///
    /// After an error the file may have some of the bytes after [`Segment::size`]. They are never read, but the segment
    /// must be recovered before the next append.
    ///
    /// # Panics
    ///
    /// If the sizes of `batches` do not add up to those of `bytes`, or their offsets are not in order.
    pub fn append(
        &mut self,
        bytes: &mut [IoSlice<'_>],
        batches: &[AppendedBatch],
        now: Timestamp,
    ) -> Result<(), SegmentError> {
        let Some(last) = batches.last() else { return Ok(()) };
        let len = batches.iter().map(|batch| u64::from(batch.size)).sum::<u64>();
        let given = bytes.iter().map(|slice| slice.len() as u64).sum::<u64>();
        assert_eq!(len, given, "batches of {len} bytes in buffers of {given}");
        let len =
            u32::try_from(len).ok().filter(|len| u64::from(self.size()) + u64::from(*len) <= i32::MAX as u64);
        let len = len.expect("a segment is rolled before its positions overflow");
        if !self.fits(last.last_offset) {
            return Err(self.overflow(last.last_offset).into());
        }
        // Read before the write, so that less can fail after it.
        self.max_timestamp_and_offset()?;
        let position = self.size();
        self.log.append(bytes, len)?;
        self.modified = now;
        self.index(position, batches)
    }

    fn index(&mut self, mut position: u32, batches: &[AppendedBatch]) -> Result<(), SegmentError> {
        if position == 0 {
            self.first_batch_timestamp.get_or_init(|| batches[0].max_timestamp);
        }
        let max = self.max_timestamp.get_mut().expect("looked up before the write");
        for batch in batches {
            if batch.max_timestamp > max.timestamp {
                *max = TimestampOffset { timestamp: batch.max_timestamp, offset: batch.last_offset };
            }
            if self.bytes_since_index_entry > self.config.index_interval_bytes {
                self.offset_index.append(OffsetPosition { offset: batch.last_offset, position })?;
                self.time_index.maybe_append(*max)?;
                self.bytes_since_index_entry = 0;
            }
            self.recent.push(batch, position);
            position += batch.size;
            self.bytes_since_index_entry = self.bytes_since_index_entry.saturating_add(batch.size);
        }
        Ok(())
    }

    /// Opens the transaction index before an abort marker is written, so that less can fail after it.
    pub(crate) fn expect_abort(&mut self) -> Result<(), DiskError> {
        self.transaction_index.open_to_append()
    }

    /// Adds an aborted transaction to the transaction index. Committed ones are not indexed.
    pub fn update_transaction_index(
        &mut self,
        completed: &CompletedTransaction,
        last_stable_offset: Offset,
    ) -> Result<(), SegmentError> {
        if completed.aborted {
            self.transaction_index.append(&completed.index_entry(last_stable_offset))?;
        }
        Ok(())
    }
}
