//! Searches for batches by offset and by time.

use std::ops::Range;
use std::sync::Arc;

use ottla_record::{Batch, BatchHeader, Decompressor, Offset, Timestamp};

use super::scan::read_batch;
use super::walk::{Found, HeaderWalk};
use super::{BatchPosition, BatchScanner, Segment, SegmentRead, SegmentSlice};
use crate::error::{CorruptBatchError, CorruptIndexError, SegmentError};
use crate::index::{AbortedTransactions, OffsetPosition, TimestampOffset};
use crate::offsets::TimestampAndOffset;
use crate::validate::SKIMMED_BYTES_MAX;

impl Segment {
    /// Finds the batches to return for a read; `None` if the segment ends before its offset.
    pub fn read(&self, read: SegmentRead) -> Result<Option<SegmentSlice>, SegmentError> {
        let Some(first) = self.translate_offset(read.start_offset)? else { return Ok(None) };
        let bytes_max = if read.min_one_message { read.bytes_max.max(first.size) } else { read.bytes_max };
        let position_max = read.position_max.min(self.size());
        Ok(Some(SegmentSlice {
            file: Arc::clone(self.file()?),
            position: first.position,
            len: position_max.saturating_sub(first.position).min(bytes_max),
            base_offset: first.base_offset,
            first_batch_incomplete: bytes_max < first.size,
        }))
    }

    /// Finds the first batch whose last offset is at or above `offset`.
    pub fn translate_offset(&self, offset: Offset) -> Result<Option<BatchPosition>, SegmentError> {
        self.recent.find(offset).map_or_else(|| self.search_offset(offset), |recent| Ok(Some(recent)))
    }

    /// Its buffers take pages of the stack, which a reader of recent batches should not have to touch.
    #[inline(never)]
    fn search_offset(&self, offset: Offset) -> Result<Option<BatchPosition>, SegmentError> {
        let (below, above) = self.offset_index.around(offset)?;
        // Readers go on where a batch ends. Most batches have an entry, and then the next entry is that of the next batch.
        if let Some(next) = above.filter(|_| below.offset == Offset(offset.0.saturating_sub(1)))
            && let Some(batch) = self.indexed_batch(next, offset)
        {
            return Ok(Some(batch));
        }
        let mut walk = self.walk_from(below)?;
        while let Some(found) = walk.next()? {
            if found.header.last_offset() >= offset {
                return Ok(Some(found.place()));
            }
        }
        self.check_end(&walk)?;
        Ok(None)
    }

    /// The headers of the first `count_max` batches that have any of these offsets.
    pub(crate) fn headers(
        &self,
        offsets: Range<Offset>,
        count_max: usize,
    ) -> Result<Vec<BatchHeader>, SegmentError> {
        let mut headers = Vec::new();
        let Some(first) = self.translate_offset(offsets.start)? else { return Ok(headers) };

        let mut walk = HeaderWalk::new(&self.log, first.position);
        while headers.len() < count_max
            && let Some(found) = walk.next()?.filter(|found| found.header.base_offset < offsets.end)
        {
            headers.push(found.header);
        }
        Ok(headers)
    }

    /// The batch of an index entry, if it has `offset`. If it cannot be read, a walk from the entry before finds the reason.
    fn indexed_batch(&self, entry: OffsetPosition, offset: Offset) -> Option<BatchPosition> {
        let found = HeaderWalk::new(&self.log, entry.position).peek().ok()??;
        let offsets = found.header.base_offset..=found.header.last_offset().min(entry.offset);
        offsets.contains(&offset).then(|| found.place())
    }

    /// Finds the first record at or above `starting_offset` whose timestamp is at or above `timestamp`.
    pub fn find_offset_by_timestamp(
        &self,
        timestamp: Timestamp,
        starting_offset: Offset,
    ) -> Result<Option<TimestampAndOffset>, SegmentError> {
        let reached = self.time_index.lookup(timestamp)?;
        let from = self.offset_index.lookup(reached.offset.max(starting_offset))?;
        let mut walk = self.walk_from(from)?;
        let mut bytes = Vec::new();
        let mut decompressor = Decompressor::with_limit(SKIMMED_BYTES_MAX);
        while let Some(Found { position, header }) = walk.next()? {
            if header.max_timestamp < timestamp || header.last_offset() < starting_offset {
                continue;
            }
            read_batch(&self.log, position, header.size_in_bytes(), &mut bytes)?;
            let found = first_record_at(&bytes, timestamp, starting_offset, &mut decompressor);
            match found.map_err(|what| self.log.corrupt(position, what))? {
                Some(found) => return Ok(Some(found)),
                None => continue,
            }
        }
        self.check_end(&walk)?;
        Ok(None)
    }

    /// Checks that a walk has reached the end of the segment. If a damaged length stopped it, the batches after that
    /// one must not be skipped.
    fn check_end(&self, walk: &HeaderWalk<'_>) -> Result<(), SegmentError> {
        if walk.position() == self.size() {
            return Ok(());
        }
        Err(self
            .log
            .corrupt(
                walk.position(),
                "the batch at that position extends past the end of the file".to_owned(),
            )
            .into())
    }

    /// Offset after the last batch, read from the end of the log file; the base offset if there is none.
    pub fn read_next_offset(&self) -> Result<Offset, SegmentError> {
        let last = self.offset_index.last_offset()?;
        let mut walk = self.walk_from(self.offset_index.lookup(last)?)?;
        let mut next_offset = self.base_offset;
        while let Some(found) = walk.next()? {
            next_offset = found.header.next_offset();
        }
        Ok(next_offset)
    }

    /// Largest timestamp and the last offset of the batch that has it.
    pub fn max_timestamp_and_offset(&self) -> Result<TimestampOffset, SegmentError> {
        if let Some(max) = self.max_timestamp.get() {
            return Ok(*max);
        }
        let max = self.time_index.last_entry()?;
        Ok(*self.max_timestamp.get_or_init(|| max))
    }

    /// The same among the batches that have records. It reads all headers if the largest is that of an empty batch.
    pub(crate) fn max_timestamp_of_records(&self) -> Result<TimestampOffset, SegmentError> {
        let max = self.max_timestamp_and_offset()?;
        if !max.timestamp.is_some()
            || self.find_offset_by_timestamp(max.timestamp, self.base_offset)?.is_some()
        {
            return Ok(max);
        }
        let mut max = TimestampOffset { timestamp: Timestamp::NONE, offset: Offset::NONE };
        let mut walk = HeaderWalk::new(&self.log, 0);
        while let Some(Found { header, .. }) = walk.next()? {
            if header.records_count != 0 && header.max_timestamp > max.timestamp {
                max = TimestampOffset { timestamp: header.max_timestamp, offset: header.last_offset() };
            }
        }
        Ok(max)
    }

    /// The largest timestamp, if it is known without reading the disk.
    pub(crate) fn known_max_timestamp(&self) -> Option<TimestampOffset> {
        self.max_timestamp.get().copied()
    }

    /// Stores the same after the time index was read without the log's lock.
    pub(crate) fn note_max_timestamp(&self, max: TimestampOffset) {
        self.max_timestamp.get_or_init(|| max);
    }

    /// Largest timestamp of a record; `None` if no record has one.
    pub fn largest_record_timestamp(&self) -> Result<Option<Timestamp>, SegmentError> {
        Ok(Some(self.max_timestamp_and_offset()?.timestamp).filter(|timestamp| timestamp.is_some()))
    }

    /// Largest timestamp of a record; if none has one, the log file's modification time.
    pub fn largest_timestamp(&self) -> Result<Timestamp, SegmentError> {
        Ok(self.largest_record_timestamp()?.unwrap_or(self.modified))
    }

    /// Largest timestamp of the first batch, from which the segment's age is computed; `None` if there is no batch.
    pub fn first_batch_timestamp(&self) -> Result<Option<Timestamp>, SegmentError> {
        if let Some(timestamp) = self.first_batch_timestamp.get() {
            return Ok(Some(*timestamp));
        }
        self.read_first_batch_timestamp()
    }

    #[cold]
    #[inline(never)]
    fn read_first_batch_timestamp(&self) -> Result<Option<Timestamp>, SegmentError> {
        let Some(first) = HeaderWalk::new(&self.log, 0).next()? else { return Ok(None) };
        Ok(Some(*self.first_batch_timestamp.get_or_init(|| first.header.max_timestamp)))
    }

    /// The aborted transactions that overlap the offsets from `fetch_offset` to below `upper_bound`.
    pub fn collect_aborted(
        &self,
        fetch_offset: Offset,
        upper_bound: Offset,
    ) -> Result<AbortedTransactions, SegmentError> {
        Ok(self.transaction_index.collect(fetch_offset, upper_bound)?)
    }

    /// The first indexed offset at or after `position + bytes`: an upper bound for a fetch of so many bytes from there.
    pub fn fetch_upper_bound_offset(
        &self,
        position: u32,
        bytes: u32,
    ) -> Result<Option<Offset>, SegmentError> {
        let end = u64::from(position) + u64::from(bytes);
        Ok(self.offset_index.first_at_or_behind(end)?.map(|entry| entry.offset))
    }

    /// Reads batches from `position`, where one must begin, to the end of the segment.
    pub fn scan(&self, position: u32) -> BatchScanner<'_> {
        BatchScanner::new(&self.log, position.min(self.size()))
    }

    /// Whether batches are newer than the time index says, which has no checksum. It reads the headers at the index's last entry and at
    /// the end of the log file.
    pub(crate) fn has_unindexed_timestamp(&self) -> Result<bool, SegmentError> {
        let max = self.max_timestamp_and_offset()?;
        for offset in [max.offset, Offset(i64::MAX)] {
            let mut walk = self.walk_from(self.offset_index.lookup(offset)?)?;
            while let Some(Found { header, .. }) =
                walk.next()?.filter(|found| found.header.base_offset <= offset)
            {
                if header.records_count > 0 && header.max_timestamp > max.timestamp {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Largest timestamp from `position` on, with the last offset of its batch.
    pub(super) fn max_timestamp_from(&self, from: OffsetPosition) -> Result<TimestampOffset, SegmentError> {
        let mut max = TimestampOffset { timestamp: Timestamp::NONE, offset: Offset::NONE };
        let mut walk = self.walk_from(from)?;
        while let Some(found) = walk.next()? {
            if found.header.max_timestamp > max.timestamp {
                max = TimestampOffset {
                    timestamp: found.header.max_timestamp,
                    offset: found.header.last_offset(),
                };
            }
        }
        Ok(max)
    }

    /// Begins a walk at the position of an index entry. Fails if the entry's batch cannot begin there.
    ///
    /// The entry has the last offset of its batch, or, written by releases before 4.0, the last offset of the whole
    /// append.
    fn walk_from(&self, entry: OffsetPosition) -> Result<HeaderWalk<'_>, SegmentError> {
        let OffsetPosition { offset, position } = entry;
        let mut walk = HeaderWalk::new(&self.log, position);
        if position == 0 {
            return Ok(walk);
        }
        let what = match walk.peek() {
            Ok(Some(found)) if found.header.base_offset <= offset => return Ok(walk),
            Ok(Some(found)) => {
                format!("the batch at that position begins at offset {}", found.header.base_offset)
            }
            Ok(None) => format!("the log has {} bytes", self.size()),
            Err(SegmentError::Batch(error)) => error.what,
            Err(error) => return Err(error),
        };
        if let Some(damage) = self.damage_before(entry)? {
            return Err(damage.into());
        }
        let what = format!("it has offset {offset} at position {position} of the log, but {what}");
        let path = self.offset_index.place().path();
        let position = self.offset_index.position_of(entry)?;
        Err(SegmentError::Index(CorruptIndexError { path, position, what }))
    }

    /// Searches the batches before an index entry for damage. If the walk from the previous entry stops early, the log
    /// is damaged and not the index.
    fn damage_before(&self, entry: OffsetPosition) -> Result<Option<CorruptBatchError>, SegmentError> {
        let before = self.offset_index.lookup(Offset(entry.offset.0.saturating_sub(1)))?;
        if before.position >= entry.position || entry.position >= self.size() {
            return Ok(None);
        }
        let mut walk = HeaderWalk::new(&self.log, before.position);
        let is_sound = |found: Found| found.header.base_offset <= before.offset || found.position == 0;
        if !matches!(walk.peek(), Ok(Some(found)) if is_sound(found)) {
            return Ok(None);
        }
        loop {
            match walk.next() {
                Ok(Some(found)) if found.position < entry.position => {}
                Ok(Some(_)) => return Ok(None),
                Ok(None) => match self.check_end(&walk) {
                    Err(SegmentError::Batch(error)) => return Ok(Some(error)),
                    ended => return ended.map(|()| None),
                },
                Err(SegmentError::Batch(error)) => return Ok(Some(error)),
                Err(error) => return Err(error),
            }
        }
    }
}

/// Limit for the decompressed records of a batch that must be held in memory as a whole.
pub(crate) const RECORDS_BYTES_MAX: usize = 256 << 20;

fn first_record_at(
    bytes: &[u8],
    timestamp: Timestamp,
    starting_offset: Offset,
    decompressor: &mut Decompressor,
) -> Result<Option<TimestampAndOffset>, String> {
    let batch = Batch::parse(bytes).map_err(|cause| cause.to_string())?;
    for record in batch.skim(decompressor).map_err(|cause| cause.to_string())? {
        let record = record.map_err(|cause| cause.to_string())?;
        if record.timestamp >= timestamp && record.offset >= starting_offset {
            let leader_epoch = Some(batch.partition_leader_epoch).filter(|epoch| epoch.is_some());
            return Ok(Some(TimestampAndOffset {
                timestamp: record.timestamp,
                offset: record.offset,
                leader_epoch,
            }));
        }
    }
    Ok(None)
}
