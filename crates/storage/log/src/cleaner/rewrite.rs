//! Replacing segments with filtered copies, for cleanings, erasures and repairs.

use std::io::IoSlice;

use ottla_record::{Batch, BatchHeader, Batches, Offset, Timestamp};

use super::Pace;
use super::error::{CleanError, UncleanableError};
use super::filter::FilterError;
use super::stats::CleanStats;
use crate::error::{CorruptBatchError, SegmentError};
use crate::index::AbortedTransaction;
use crate::log::{Log, LogHandle, lock};
use crate::segment::{AppendedBatch, ScanEnd, Segment, SegmentReader};

/// Appends what is kept of a batch to a buffer. It may return an entry for the new segment's transaction index.
pub(crate) type BatchFilter<'a> = dyn FnMut(&Batch<'_>, &mut Vec<u8>, &mut CleanStats) -> Result<Option<AbortedTransaction>, FilterError>
    + 'a;

/// Work on the segments of a log, which ends if others change them.
pub(crate) struct Rewrite<'a> {
    pub(crate) handle: &'a LogHandle,
    pub(crate) now: Timestamp,
    /// Version of the log's segments at the beginning, or after the last replacement.
    pub(crate) version: u64,
    pub(crate) io_buffer_bytes: usize,
    pub(crate) pace: &'a mut Pace<'a>,
    pub(crate) stats: CleanStats,
}

impl Rewrite<'_> {
    /// Runs `ask` on the log, unless its segments have changed.
    pub(crate) fn unchanged<T>(
        &self,
        ask: impl FnOnce(&mut Log) -> Result<T, CleanError>,
    ) -> Result<T, CleanError> {
        let mut log = lock(self.handle);
        if log.segments_unchanged_since(self.version) { ask(&mut log) } else { Err(CleanError::Changed) }
    }

    /// The result of the work. An error in a log that was changed meanwhile says nothing about the log.
    pub(crate) fn conclude<T>(&self, result: Result<T, CleanError>) -> Result<T, CleanError> {
        result.or_else(|error| {
            self.unchanged(|log| {
                if let Some(path) = error.damaged_file() {
                    log.suspect_file(path);
                }
                Err(error)
            })
        })
    }

    /// Calls the pace, and ends the work early if the log was changed.
    pub(crate) fn pace(&mut self, bytes: u64) -> Result<(), CleanError> {
        if (self.pace)(bytes).is_break() {
            return Err(CleanError::Stopped);
        }
        self.unchanged(|_| Ok(()))
    }

    /// Runs `ask` on the segment with this base offset.
    pub(crate) fn query<T>(
        &self,
        base_offset: Offset,
        ask: impl Fn(&Segment) -> Result<T, SegmentError>,
    ) -> Result<T, CleanError> {
        self.unchanged(|log| log.query_segment_at(base_offset, ask)?.ok_or(CleanError::Changed))
    }

    /// A reader for the batches of a segment, and the position of the first batch at or after `from`.
    pub(crate) fn reader(
        &self,
        base_offset: Offset,
        from: Offset,
    ) -> Result<(SegmentReader, u32), CleanError> {
        self.query(base_offset, |segment| {
            let first = segment.translate_offset(from)?;
            let position = first.map_or_else(|| segment.size(), |batch| batch.position);
            Ok((segment.reader()?, position))
        })
    }

    /// Replaces the segments from the one at `first` to the one at `last` with a segment that `write` fills. It gets the
    /// modification time of the last one.
    pub(crate) fn replace(
        &mut self,
        first: Offset,
        last: Offset,
        write: impl FnOnce(&mut Self, &mut Segment) -> Result<(), CleanError>,
    ) -> Result<(), CleanError> {
        let mut cleaned = self.unchanged(|log| Ok(log.create_cleaned_segment(first, self.now)?))?;
        if let Err(error) = write(self, &mut cleaned).and_then(|()| self.complete(&mut cleaned, last)) {
            cleaned.remove()?;
            return Err(error);
        }
        let mut log = lock(self.handle);
        if !log.segments_unchanged_since(self.version) {
            drop(log);
            cleaned.remove()?;
            return Err(CleanError::Changed);
        }
        log.replace_segments(cleaned, last, self.now).map_err(CleanError::Storage)?;
        self.version = log.segments_version();
        let sync = log.directory_sync();
        drop(log);
        sync().map_err(|error| CleanError::Storage(error.into()))?;
        self.stats.segments_written += 1;
        Ok(())
    }

    /// Makes a new segment and its names durable.
    fn complete(&self, cleaned: &mut Segment, last: Offset) -> Result<(), CleanError> {
        cleaned.become_inactive()?;
        cleaned.set_modified(self.query(last, |segment| Ok(segment.modified()))?)?;
        cleaned.flush()?;
        cleaned.release()?;
        let sync = self.unchanged(|log| Ok(log.directory_sync()))?;
        Ok(sync()?)
    }

    /// Appends what `filter` keeps of one segment, which ends below `upper_bound`, to the new one.
    pub(crate) fn copy(
        &mut self,
        cleaned: &mut Segment,
        base_offset: Offset,
        upper_bound: Offset,
        filter: &mut BatchFilter<'_>,
    ) -> Result<(), CleanError> {
        let (reader, _) = self.reader(base_offset, base_offset)?;
        let mut scanner = reader.scan(0, self.io_buffer_bytes);
        let mut output = Output::default();
        let mut next_offset = base_offset;
        while let Some(scanned) = scanner.next()? {
            let corrupt = |what: String| reader.corrupt(scanned.position, what);
            let batch =
                scanned.batch.ok_or_else(|| corrupt("the batch was not read completely".to_owned()))?;
            // The checksum does not cover the offset.
            let (first, last) = (batch.header().base_offset, batch.last_offset());
            if first < next_offset || last < first || last >= upper_bound {
                let right = format!("expected {next_offset} or more, below {upper_bound}");
                return Err(corrupt(format!("the batch has offsets {first} to {last}; {right}")).into());
            }
            next_offset = last + 1;
            let start = output.bytes.len();
            let filtered = filter(&batch, &mut output.bytes, &mut self.stats);
            let aborted = filtered.map_err(|error| corrupt(error.to_string()))?;
            output.note_batch(start).map_err(corrupt)?;
            if let Some(aborted) = aborted {
                cleaned.append_aborted(&aborted)?;
            }
            output.read += batch.size_in_bytes() as u64;
            if output.read.max(output.bytes.len() as u64) >= self.io_buffer_bytes as u64 {
                self.write_out(&mut output, cleaned)?;
            }
        }
        check_end(scanner.into_end())?;
        self.write_out(&mut output, cleaned)
    }

    /// Appends whole, verified batches to the new segment.
    pub(crate) fn append(&mut self, cleaned: &mut Segment, bytes: Vec<u8>) -> Result<(), CleanError> {
        let batches = Batches::new(&bytes).flatten().map(|batch| AppendedBatch::of(batch.header())).collect();
        self.write_out(&mut Output { bytes, batches, read: 0 }, cleaned)
    }

    fn write_out(&mut self, output: &mut Output, cleaned: &mut Segment) -> Result<(), CleanError> {
        let len = output.bytes.len() as u64;
        if u64::from(cleaned.size()) + len > i32::MAX as u64 {
            return Err(UncleanableError::TooLarge { base_offset: cleaned.base_offset() }.into());
        }
        cleaned.append(&mut [IoSlice::new(&output.bytes)], &output.batches, self.now)?;
        self.stats.bytes_read += output.read;
        self.stats.bytes_written += len;
        let bytes = output.read + len;
        output.clear(self.io_buffer_bytes);
        self.pace(bytes)
    }
}

/// Batches that are ready to be written.
#[derive(Debug, Default)]
struct Output {
    bytes: Vec<u8>,
    batches: Vec<AppendedBatch>,
    /// Bytes that were read since the last write.
    read: u64,
}

impl Output {
    /// Notes the batch that begins at `start`, if there is one.
    fn note_batch(&mut self, start: usize) -> Result<(), String> {
        if start < self.bytes.len() {
            let header = BatchHeader::parse(&self.bytes[start..]).map_err(|error| error.to_string())?;
            self.batches.push(AppendedBatch::of(&header));
        }
        Ok(())
    }

    fn clear(&mut self, capacity: usize) {
        self.bytes.clear();
        self.bytes.shrink_to(2 * capacity);
        self.batches.clear();
        self.read = 0;
    }
}

/// Fails if an inactive segment does not end with a whole batch.
pub(crate) fn check_end(end: ScanEnd) -> Result<(), CleanError> {
    match Option::<CorruptBatchError>::from(end) {
        None => Ok(()),
        Some(error) => Err(SegmentError::from(error).into()),
    }
}
