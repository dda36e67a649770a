//! Reading slices of log files by offset.

use std::sync::Arc;

use ottla_io::DiskFile;
use ottla_record::Offset;

use super::Log;
use super::error::{OffsetOutOfRangeError, ReadError, StorageError};
use super::options::{FetchIsolation, ReadOptions};
use crate::error::SegmentError;
use crate::index::AbortedTransaction;
use crate::offsets::{LogOffsetMetadata, SegmentPosition};
use crate::segment::{Segment, SegmentRead, SegmentSlice};

/// Result of a read.
#[derive(Debug, Clone)]
pub struct LogRead {
    /// Base offset of the first returned batch, with its position. It may be below the requested offset.
    pub fetch_offset: LogOffsetMetadata,
    /// The returned bytes; `None` if there are none.
    pub slice: Option<LogSlice>,
    /// Whether even the first batch is incomplete.
    pub first_batch_incomplete: bool,
    /// Aborted transactions that overlap the result; only for [`FetchIsolation::TransactionCommitted`].
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
}

/// A part of a log file that begins with a batch; its last batch may be incomplete.
#[derive(Debug, Clone)]
pub struct LogSlice {
    /// The log file. It stays readable when the log removes its segment.
    pub file: Arc<dyn DiskFile>,
    /// Position of the first batch.
    pub position: u32,
    /// Length in bytes.
    pub len: u32,
}

impl Log {
    /// Finds the batches from an offset on, up to the end of their segment or to the limit of `isolation`.
    ///
    /// # Errors
    ///
    /// If the offset is below the log start offset or above the log end offset, is only in the remote store, or the files fail.
    pub fn read(&mut self, options: &ReadOptions) -> Result<LogRead, ReadError> {
        self.check_usable().map_err(StorageError::from)?;
        let ReadOptions { start_offset, isolation, .. } = *options;
        self.check_in_range(start_offset)?;
        let bound = match isolation {
            FetchIsolation::LogEnd => self.log_end_offset_metadata(),
            FetchIsolation::HighWatermark => self.high_watermark_metadata(),
            FetchIsolation::TransactionCommitted => self.last_stable_offset_metadata(),
        };
        if start_offset == bound.offset {
            return Ok(LogRead::nothing(bound, isolation));
        }
        if start_offset > bound.offset {
            return Ok(LogRead::nothing(self.with_position(start_offset), isolation));
        }
        if start_offset < self.local_start_offset() {
            return Err(ReadError::Remote(start_offset));
        }
        match self.damage.unreadable_from(start_offset) {
            Some(hole) if hole.start <= start_offset => {
                if isolation == FetchIsolation::LogEnd {
                    self.damage.follower_ends.insert(start_offset);
                }
                Err(ReadError::Damaged(start_offset))
            }
            Some(hole) if hole.start < bound.offset => self.read_before_hole(options, hole.start),
            _ => self.read_below(options, &bound),
        }
    }

    /// A reader must not take a hole for a gap that compaction has left.
    fn read_before_hole(&mut self, options: &ReadOptions, hole: Offset) -> Result<LogRead, ReadError> {
        let position = self.query_segment(self.segments.floor(hole).unwrap_or(0), |segment| {
            let position =
                segment.translate_offset(hole)?.map_or_else(|| segment.size(), |batch| batch.position);
            Ok(SegmentPosition { segment_base_offset: segment.base_offset(), position })
        })?;

        let read = self.read_below(options, &LogOffsetMetadata { offset: hole, position: Some(position) })?;
        if read.fetch_offset.offset < hole { Ok(read) } else { Err(ReadError::Damaged(hole)) }
    }

    fn read_below(&mut self, options: &ReadOptions, bound: &LogOffsetMetadata) -> Result<LogRead, ReadError> {
        let ReadOptions { start_offset, isolation, .. } = *options;
        let first = self.segments.floor(start_offset).unwrap_or(0);
        for index in first..self.segments.as_slice().len() {
            let read = |segment: &Segment| read_segment(segment, options, bound);
            let Some(slice) = self.query_segment(index, read)? else { continue };
            let aborted_transactions = match isolation {
                FetchIsolation::TransactionCommitted => Some(self.aborted_in(index, start_offset, &slice)?),
                FetchIsolation::LogEnd | FetchIsolation::HighWatermark => None,
            };
            let segment_base_offset = self.segments.as_slice()[index].base_offset();
            let position = SegmentPosition { segment_base_offset, position: slice.position };
            return Ok(LogRead {
                fetch_offset: LogOffsetMetadata { offset: slice.base_offset, position: Some(position) },
                first_batch_incomplete: slice.first_batch_incomplete,
                slice: (slice.len > 0).then(|| LogSlice {
                    file: slice.file,
                    position: slice.position,
                    len: slice.len,
                }),
                aborted_transactions,
            });
        }
        Ok(LogRead::nothing(self.log_end_offset_metadata(), isolation))
    }

    /// The aborted transactions that overlap a slice. If the offset index is sparse, others may be included.
    fn aborted_in(
        &mut self,
        index: usize,
        start_offset: Offset,
        slice: &SegmentSlice,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let upper_bound = |segment: &Segment| segment.fetch_upper_bound_offset(slice.position, slice.len);
        let upper_bound = match self.query_segment(index, upper_bound)? {
            Some(offset) => offset,
            None => self.segments.base_offset_after(index).unwrap_or(self.log_end_offset),
        };
        self.aborted_between(index, start_offset, upper_bound)
    }

    /// The aborted transactions that overlap the offsets from `start_offset` to below `upper_bound`.
    pub fn aborted_transactions(
        &mut self,
        start_offset: Offset,
        upper_bound: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.check_usable().map_err(StorageError::from)?;
        let first = self.segments.floor(start_offset).unwrap_or(0);
        self.aborted_between(first, start_offset, upper_bound)
    }

    /// The same, but `None` while the indexes may lack aborts that a repair has yet to restore.
    pub fn trusted_aborts(
        &mut self,
        start_offset: Offset,
        upper_bound: Offset,
    ) -> Result<Option<Vec<AbortedTransaction>>, ReadError> {
        if self.damage.lacks_aborts {
            return Ok(None);
        }

        // The search may find that an index was lost.
        let aborted = self.aborted_transactions(start_offset, upper_bound)?;
        Ok((!self.damage.lacks_aborts).then_some(aborted))
    }

    fn aborted_between(
        &mut self,
        first: usize,
        start_offset: Offset,
        upper_bound: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let mut aborted = Vec::new();
        for index in first..self.segments.as_slice().len() {
            let collect = |segment: &Segment| segment.collect_aborted(start_offset, upper_bound);
            let found = self.query_segment(index, collect)?;
            aborted.extend(found.transactions);
            if found.complete {
                break;
            }
        }
        Ok(aborted)
    }

    fn check_in_range(&self, offset: Offset) -> Result<(), OffsetOutOfRangeError> {
        let (log_start_offset, log_end_offset) = (self.log_start_offset, self.log_end_offset);
        if (log_start_offset..=log_end_offset).contains(&offset) {
            Ok(())
        } else {
            Err(OffsetOutOfRangeError { offset, log_start_offset, log_end_offset })
        }
    }

    /// Fails if a batch is damaged. Rebuilding the indexes would then truncate the segment, which only a start may do:
    /// until then, later batches can still be read.
    fn check_batches(&self, index: usize) -> Result<(), StorageError> {
        let segments = self.segments.as_slice();
        let next_segment = segments.get(index + 1).map(Segment::base_offset);
        let damage = segments[index].find_damage(next_segment)?;
        damage.map_or(Ok(()), |error| Err(SegmentError::from(error).into()))
    }

    /// Runs `ask` on the segment at `index`. If an index turns out to be corrupt, rebuilds the segment's indexes and
    /// tries once more.
    pub(super) fn query_segment<T>(
        &mut self,
        index: usize,
        ask: impl Fn(&Segment) -> Result<T, SegmentError>,
    ) -> Result<T, StorageError> {
        self.note_read(index)?;
        let answer = ask(&self.segments.as_slice()[index]);
        self.close_index_files(index);

        match answer {
            Err(SegmentError::Index(error)) => {
                if let Err(error) = self.check_batches(index) {
                    self.suspect(self.segments.as_slice()[index].base_offset());
                    return Err(error);
                }
                tracing::warn!(partition = %self.partition, %error, "rebuilding the indexes of a segment");
                let rebuilt = self.rebuild_indexes(index);
                self.poison_on_failure(rebuilt)?;
                Ok(ask(&self.segments.as_slice()[index])?)
            }
            Err(error) if error.is_damage() => {
                self.suspect(self.segments.as_slice()[index].base_offset());
                Err(error.into())
            }
            answer => Ok(answer?),
        }
    }

    /// Like [`Log::query_segment`], but closes the indexes again if they were closed before, so that a loop over many
    /// segments or logs does not keep all their files open.
    pub(super) fn query_segment_and_release<T>(
        &mut self,
        index: usize,
        ask: impl Fn(&Segment) -> Result<T, SegmentError>,
    ) -> Result<T, StorageError> {
        let segment = &self.segments.as_slice()[index];
        let was_open = segment.offset_index().is_open() || segment.time_index().is_open();
        let answer = self.query_segment(index, ask)?;
        if !was_open {
            self.segments.as_mut_slice()[index].release_indexes()?;
        }
        Ok(answer)
    }
}

impl LogRead {
    fn nothing(fetch_offset: LogOffsetMetadata, isolation: FetchIsolation) -> Self {
        let wants_aborted = isolation == FetchIsolation::TransactionCommitted;
        let aborted_transactions = wants_aborted.then(Vec::new);
        Self { fetch_offset, slice: None, first_batch_incomplete: false, aborted_transactions }
    }
}

fn read_segment(
    segment: &Segment,
    options: &ReadOptions,
    bound: &LogOffsetMetadata,
) -> Result<Option<SegmentSlice>, SegmentError> {
    let position_max = match bound.position {
        Some(bound) if segment.base_offset() < bound.segment_base_offset => segment.size(),
        Some(bound) if segment.base_offset() == bound.segment_base_offset => bound.position,
        // It is unknown how much of this segment may be read.
        _ => 0,
    };
    segment.read(SegmentRead {
        start_offset: options.start_offset,
        bytes_max: options.bytes_max,
        position_max,
        min_one_message: options.min_one_message,
    })
}
