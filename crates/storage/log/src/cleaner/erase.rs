//! Erasure of single records, whatever the cleanup policy.
//!
//! Each batch keeps its header, if need be without records, and markers stay. So producers and transactions are as before, and no
//! gap opens between batches, which recovery would take for lost records.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use ottla_forget::{Offsets, Run};
use ottla_record::{
    Batch, BatchHeader, BatchSettings, Magic, Offset, RecordsError, Timestamp, write_empty_batch,
};

use super::error::CleanError;
use super::filter::{FilterError, Scratch};
use super::rewrite::{Rewrite, check_end};
use super::stats::CleanStats;
use super::{IO_BUFFER_MIN, Pace};
use crate::log::{Log, LogHandle, lock};

/// Size of the buffers with which a segment is rewritten.
const IO_BUFFER_BYTES: usize = 256 << 10;

/// Removes erased records from batches. Its buffers are reused.
#[derive(Debug)]
pub struct BatchEraser {
    scratch: Scratch,
}

impl Default for BatchEraser {
    fn default() -> Self {
        Self { scratch: Scratch::new() }
    }
}

impl BatchEraser {
    /// Memory is allocated at first use.
    pub fn new() -> Self {
        Self::default()
    }

    /// How many records of a batch are among `offsets`.
    ///
    /// # Errors
    ///
    /// If the batch has one of the offsets, and its records cannot be read.
    pub fn count(&mut self, batch: &Batch<'_>, offsets: &Offsets) -> Result<u64, FilterError> {
        let epoch = batch.partition_leader_epoch;
        // A compressed message of the old formats tells only its last offset.
        let first = if batch.magic == Magic::V2 { batch.base_offset } else { Offset(0) };
        if batch.attributes.is_control() || !offsets.touches_batch(first, batch.last_offset(), epoch) {
            return Ok(0);
        }
        let mut count = 0;
        for record in batch.records(&mut self.scratch.decompressor)? {
            count += u64::from(offsets.contains(record.map_err(RecordsError::Record)?.offset, epoch));
        }
        Ok(count)
    }

    /// Appends what stays of a batch to `out`, and returns the number of records that it has left out.
    ///
    /// A batch that loses none keeps its bytes. Otherwise it is rebuilt with the same codec, in the current format, and keeps its
    /// first and last offset.
    ///
    /// # Errors
    ///
    /// If the batch has one of the offsets, and cannot be read or rebuilt.
    pub fn erase(
        &mut self,
        batch: &Batch<'_>,
        offsets: &Offsets,
        out: &mut Vec<u8>,
    ) -> Result<u64, FilterError> {
        let erased = self.count(batch, offsets)?;
        if erased == 0 {
            out.extend_from_slice(batch.as_bytes());
            return Ok(0);
        }
        let Scratch { decompressor, compressor, builder, .. } = &mut self.scratch;
        let mut records = batch.records(decompressor)?.peekable();
        let mut settings = BatchSettings::like(batch.header())?;
        if batch.magic != Magic::V2
            && let Some(Ok(first)) = records.peek()
        {
            settings.base_offset = first.offset;
        }
        let base_offset = settings.base_offset;
        builder.restart(settings);
        let mut keeps_any = false;
        for record in records {
            let record = record.map_err(RecordsError::Record)?;
            if !offsets.contains(record.offset, batch.partition_leader_epoch) {
                builder.append_record_at(record.offset, &record)?;
                keeps_any = true;
            }
        }
        if keeps_any {
            builder.set_last_offset(batch.last_offset());
            builder.build_into(compressor, out)?;
        } else {
            // The offsets of a segment differ by less than 2^31.
            let last_offset_delta = (batch.last_offset() - base_offset) as i32;
            let header = BatchHeader { magic: Magic::V2, base_offset, last_offset_delta, ..*batch.header() };
            write_empty_batch(&header, out);
        }
        Ok(erased)
    }
}

/// One attempt to erase records from a log.
///
/// [`Erasure::find`] looks for them, [`Erasure::prepare`] rolls and flushes, [`Erasure::rewrite`] replaces the segments that have
/// some, and [`remove_deleted_files`] unlinks the old ones. After a crash each segment is either unchanged or rewritten, and the next
/// attempt finds what is left. Only offsets that the log [has reached](Log::has_reached) are gone for good.
#[derive(Debug)]
pub struct Erasure<'a> {
    handle: &'a LogHandle,
    offsets: Cow<'a, Offsets>,
    version: u64,
    /// The segments with erased records, oldest first: an older value of a key must not outlive a newer one.
    segments: Vec<Offset>,
    /// The size of the largest of them.
    bytes_max: u32,
}

impl<'a> Erasure<'a> {
    /// Reads the batches at these offsets. `None` if no segment has any of the records.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn find(
        handle: &'a LogHandle,
        offsets: &'a Offsets,
        now: Timestamp,
        pace: &mut Pace<'_>,
    ) -> Result<Option<Self>, CleanError> {
        let Some(erasure) = Self::locate(handle, Cow::Borrowed(offsets), now, pace)? else { return Ok(None) };
        if !lock(handle).config().cleanup_policy.compact {
            return Ok(Some(erasure));
        }
        let mut rewrite = erasure.begin(now, pace);
        let older = erasure.older_values(&mut rewrite);
        let older = rewrite.conclude(older)?;
        Self::locate(handle, Cow::Owned(offsets.union(&older)), now, pace)
    }

    /// The earlier records with the keys of the erased ones. The order lacks those that the leader had compacted before the search. Here
    /// they may still exist, and would become the keys' values again.
    fn older_values(&self, rewrite: &mut Rewrite<'_>) -> Result<Offsets, CleanError> {
        let (mut latest, mut older) = (HashMap::new(), Vec::new());
        for &segment in &self.segments {
            visit_keys(rewrite, segment, |key, record| {
                if self.offsets.covers_run(&record) {
                    latest.insert(key.to_vec(), record.first);
                }
            })?;
        }
        let bounds = rewrite.unchanged(|log| Ok(log.segment_bounds()))?;
        for segment in bounds.iter().filter(|segment| Some(&segment.base_offset) <= self.segments.last()) {
            visit_keys(rewrite, segment.base_offset, |key, record| {
                older.extend(latest.get(key).filter(|latest| record.first < **latest).map(|_| record));
            })?;
        }
        Ok(older.into_iter().collect())
    }

    fn locate(
        handle: &'a LogHandle,
        offsets: Cow<'a, Offsets>,
        now: Timestamp,
        pace: &mut Pace<'_>,
    ) -> Result<Option<Self>, CleanError> {
        let (version, bounds, end) = {
            let log = lock(handle);
            (log.segments_version(), log.segment_bounds(), log.log_end_offset())
        };
        let mut erasure = Self { handle, offsets, version, segments: Vec::new(), bytes_max: 0 };
        let mut runs = erasure.offsets.runs().to_vec();
        runs.sort_by_key(|run| run.first);
        let (mut rewrite, mut eraser) = (erasure.begin(now, pace), BatchEraser::new());
        rewrite.unchanged(|_| Ok(()))?;
        for (index, segment) in bounds.iter().enumerate() {
            let range = segment.base_offset..bounds.get(index + 1).map_or(end, |next| next.base_offset);
            let found = has_records(&mut rewrite, &mut eraser, &erasure.offsets, &runs, &range);
            if rewrite.conclude(found)? {
                erasure.segments.push(segment.base_offset);
                erasure.bytes_max = erasure.bytes_max.max(segment.size);
            }
        }
        Ok((!erasure.segments.is_empty()).then_some(erasure))
    }

    /// The free space that the rewrite needs, in bytes.
    pub fn room_bytes(&self) -> u64 {
        self.bytes_max.into()
    }

    /// Rolls the active segment if it has some of the records, and flushes the log. Returns whether the segments can be rewritten: the
    /// high watermark must have passed them, since a leader knows the positions of its followers above it.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn prepare(&self, now: Timestamp) -> Result<bool, CleanError> {
        let mut log = lock(self.handle);
        if !log.segments_unchanged_since(self.version) {
            return Err(CleanError::Changed);
        }
        let last = *self.segments.last().expect("an erasure has segments");
        if last == log.active_segment_base_offset() {
            log.check_room_for_segment()?;
            log.roll(now).map_err(CleanError::Storage)?;
        }
        let end = end_of(&log, last);
        if log.recovery_point() < end {
            let job = log.flush_job().map_err(CleanError::Storage)?;
            drop(log);
            let outcome = job.run();
            log = lock(self.handle);
            log.complete_flush(outcome, now).map_err(CleanError::Storage)?;
        }
        Ok(log.recovery_point().min(log.high_watermark()) >= end)
    }

    /// Rewrites the segments, after [`Erasure::prepare`] has allowed it. No cleaning of the log may run meanwhile. Returns the number
    /// of erased records.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn rewrite(self, now: Timestamp, pace: &mut Pace<'_>) -> Result<u64, CleanError> {
        let (mut rewrite, mut eraser, mut erased) = (self.begin(now, pace), BatchEraser::new(), 0);
        for &base_offset in &self.segments {
            let replaced = rewrite.replace(base_offset, base_offset, |rewrite, cleaned| {
                for aborted in
                    rewrite.query(base_offset, |segment| Ok(segment.transaction_index().all()?))?
                {
                    cleaned.append_aborted(&aborted)?;
                }
                let end = rewrite.unchanged(|log| Ok(end_of(log, base_offset)))?;
                rewrite.copy(cleaned, base_offset, end, &mut |batch, out, _| {
                    erased += eraser.erase(batch, &self.offsets, out)?;
                    Ok(None)
                })
            });
            rewrite.conclude(replaced)?;
        }
        Ok(erased)
    }

    fn begin<'b>(&self, now: Timestamp, pace: &'b mut Pace<'_>) -> Rewrite<'b>
    where
        'a: 'b,
    {
        let (handle, version) = (self.handle, self.version);
        Rewrite { handle, now, version, io_buffer_bytes: IO_BUFFER_BYTES, pace, stats: CleanStats::default() }
    }
}

/// Unlinks the files of replaced, truncated and deleted segments for good, without `file.delete.delay.ms`. Open ones stay readable.
///
/// # Errors
///
/// See [`CleanError`].
pub fn remove_deleted_files(handle: &LogHandle) -> Result<(), CleanError> {
    let (version, remove) = {
        let log = lock(handle);
        (log.segments_version(), log.removal_of_deleted())
    };
    let removed = remove();
    if lock(handle).segments_unchanged_since(version) { Ok(removed?) } else { Err(CleanError::Changed) }
}

/// The base offset of the next segment.
fn end_of(log: &Log, base_offset: Offset) -> Offset {
    let mut bases = log.segment_bounds().into_iter().map(|segment| segment.base_offset);
    bases.find(|next| *next > base_offset).expect("the segment is not the active one")
}

/// Calls `visit` with the key and the place of each record of a segment.
fn visit_keys(
    rewrite: &mut Rewrite<'_>,
    base_offset: Offset,
    mut visit: impl FnMut(&[u8], Run),
) -> Result<(), CleanError> {
    let (reader, position) = rewrite.reader(base_offset, base_offset)?;
    let (mut scanner, mut scratch) = (reader.scan(position, IO_BUFFER_BYTES), Scratch::new());
    while let Some(scanned) = scanner.next()? {
        let corrupt = |what: String| reader.corrupt(scanned.position, what);
        let batch = scanned.batch.ok_or_else(|| corrupt("the batch was not read completely".to_owned()))?;
        if !batch.attributes.is_control() {
            for record in
                batch.records(&mut scratch.decompressor).map_err(|error| corrupt(error.to_string()))?
            {
                let record = record.map_err(|error| corrupt(error.to_string()))?;
                if let Some(key) = record.key {
                    visit(key, Run::of_record(record.offset, batch.partition_leader_epoch));
                }
            }
        }
        rewrite.pace(batch.size_in_bytes() as u64)?;
    }
    check_end(scanner.into_end())
}

/// Whether the segment with this range has an erased record. `runs` are those of `offsets`, by their first offsets.
fn has_records(
    rewrite: &mut Rewrite<'_>,
    eraser: &mut BatchEraser,
    offsets: &Offsets,
    runs: &[Run],
    range: &Range<Offset>,
) -> Result<bool, CleanError> {
    let mut unread = range.start;
    for run in runs.iter().take_while(|run| run.first < range.end) {
        if run.last < unread || unread >= range.end {
            continue;
        }
        let (reader, position) = rewrite.reader(range.start, run.first.max(unread))?;
        let mut scanner = reader.scan(position, IO_BUFFER_MIN);
        while unread <= run.last {
            let Some(scanned) = scanner.next()? else {
                return check_end(scanner.into_end()).map(|()| false);
            };
            let corrupt = |what: String| reader.corrupt(scanned.position, what);
            let batch =
                scanned.batch.ok_or_else(|| corrupt("the batch was not read completely".to_owned()))?;
            if eraser.count(&batch, offsets).map_err(|error| corrupt(error.to_string()))? > 0 {
                return Ok(true);
            }
            unread = batch.next_offset();
            rewrite.pace(batch.size_in_bytes() as u64)?;
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use ottla_record::{Codec, Compression, Compressor, Decompressor, LeaderEpoch};

    use super::*;

    /// A message of magic 1 without key and checksum.
    fn message(offset: i64, attributes: u8, value: &[u8]) -> Vec<u8> {
        let (size, len) = (22 + value.len() as i32, value.len() as i32);
        let fields: [&[u8]; 7] = [
            &offset.to_be_bytes(),
            &size.to_be_bytes(),
            &[0, 0, 0, 0, 1, attributes],
            &[0; 8],
            &[0xff; 4],
            &len.to_be_bytes(),
            value,
        ];
        fields.concat()
    }

    #[test]
    fn compressed_message_of_the_old_format_keeps_its_range_of_offsets() {
        let (inner, mut packed) = ([0, 1, 2].map(|index| message(index, 0, b"v")).concat(), Vec::new());
        Compressor::new().compress(Compression::of(Codec::Gzip), &inner, &mut packed).unwrap();
        let wrapper = message(12, 1, &packed);
        let left = |first, last| {
            let run = Run { leader_epoch: LeaderEpoch::NONE, first: Offset(first), last: Offset(last) };
            let mut out = Vec::new();
            BatchEraser::new()
                .erase(&Batch::parse(&wrapper).unwrap(), &Offsets::from_iter([run]), &mut out)
                .unwrap();
            let batch = Batch::parse(&out).unwrap();
            batch.verify().unwrap();
            assert_eq!((batch.base_offset, batch.last_offset()), (Offset(10), Offset(12)));
            let mut decompressor = Decompressor::with_limit(1000);
            batch
                .records(&mut decompressor)
                .unwrap()
                .map(|record| record.unwrap().offset.0)
                .collect::<Vec<_>>()
        };
        assert_eq!([left(10, 10), left(11, 12), left(10, 12)], [vec![11, 12], vec![10], vec![]]);
    }
}
