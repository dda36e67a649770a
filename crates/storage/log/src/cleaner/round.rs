//! One cleaning of one log.

use std::sync::Arc;

use ottla_record::{Batch, Offset, Timestamp};

use super::Cleanable;
use super::candidate::between;
use super::error::CleanError;
use super::filter::{Rules, Scratch};
use super::grouping::{GroupLimits, Source, group};
use super::offset_map::OffsetMap;
use super::rewrite::{Rewrite, check_end};
use super::transactions::CleanedTransactions;
use crate::error::SegmentError;
use crate::log::{SegmentBounds, lock};
use crate::segment::Segment;

pub(super) struct Round<'a> {
    pub(super) rewrite: Rewrite<'a>,
    pub(super) cleanable: &'a Cleanable,
    pub(super) map: &'a mut OffsetMap,
    pub(super) scratch: &'a mut Scratch,
}

/// Whether all keys fit into the map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Indexed {
    All,
    UntilFull,
}

impl Round<'_> {
    /// Cleans the log. Returns the new first dirty offset.
    pub(super) fn run(&mut self) -> Result<Offset, CleanError> {
        let end = self.cleanable.first_uncleanable_offset;
        let segments = self.rewrite.unchanged(|log| Ok(log.segment_bounds()))?;
        self.index(between(&segments, self.cleanable.first_dirty_offset, end))?;
        self.rewrite.stats.buffer_utilization = self.map.utilization();
        let clean_to = self.map.latest_offset() + 1;

        let sources = self.sources(between(&segments, Offset(0), clean_to))?;
        let keeps_tombstones_behind = self.legacy_horizon(&sources);
        let config = self.rewrite.unchanged(|log| Ok(Arc::clone(log.config())))?;
        let limits = GroupLimits {
            segment_bytes: config.segment_bytes.into(),
            index_bytes: config.segment_index_bytes.into(),
            end,
        };
        let mut transactions = CleanedTransactions::default();
        for group in group(&sources, &limits) {
            self.clean_group(&group, &mut transactions, keeps_tombstones_behind)?;
        }
        Ok(clean_to)
    }

    /// Stores the last offset of each key of the dirty part.
    fn index(&mut self, dirty: &[SegmentBounds]) -> Result<(), CleanError> {
        let (start, end) = (self.cleanable.first_dirty_offset, self.cleanable.first_uncleanable_offset);
        self.map.begin(u64::try_from(end.0.saturating_sub(start.0)).unwrap_or(0));
        let mut transactions = CleanedTransactions::default();
        transactions.add_aborted(self.rewrite.unchanged(|log| Ok(log.aborted_transactions(start, end)?))?);
        for (index, segment) in dirty.iter().enumerate() {
            let next = dirty.get(index + 1).map_or(end, |next| next.base_offset);
            if self.index_segment(segment.base_offset, &mut transactions)? == Indexed::UntilFull {
                break;
            }
            // There may be no records between the segment's end and the next segment.
            self.map.set_latest_offset(Offset(next.0 - 1));
        }
        self.check_later_markers(&mut transactions)
    }

    /// Fails if a marker aborts records that the map has taken for committed. They would replace the committed values of their keys.
    fn check_marker(
        &mut self,
        batch: &Batch<'_>,
        transactions: &mut CleanedTransactions,
        corrupt: impl Fn(String) -> SegmentError,
    ) -> Result<(), CleanError> {
        let marker = transactions
            .on_control_batch(batch, &mut self.scratch.decompressor)
            .map_err(|error| corrupt(error.to_string()))?;
        let Some(first) = marker.unindexed_from else { return Ok(()) };

        // The repair must replay the whole transaction, since a producer snapshot may lack it, too.
        self.rewrite.unchanged(|log| {
            log.suspect(first);
            Err(corrupt("the transaction index lacks this abort marker".to_owned()).into())
        })
    }

    /// Reads on to the markers of the transactions that are open at the end of the map.
    fn check_later_markers(&mut self, transactions: &mut CleanedTransactions) -> Result<(), CleanError> {
        let start = self.map.latest_offset() + 1;
        let segments = self.rewrite.unchanged(|log| Ok(log.segment_bounds()))?;
        let first = segments.partition_point(|segment| segment.base_offset <= start).saturating_sub(1);

        for segment in &segments[first..] {
            if !transactions.awaits_commit() {
                break;
            }

            let (reader, position) = self.rewrite.reader(segment.base_offset, start)?;
            let mut scanner = reader.scan(position, self.rewrite.io_buffer_bytes);
            while transactions.awaits_commit()
                && let Some(scanned) = scanner.next()?
            {
                if let Some(batch) = scanned.batch.filter(|_| transactions.is_awaited(&scanned.header)) {
                    self.check_marker(&batch, transactions, |what| reader.corrupt(scanned.position, what))?;
                }
            }

            self.rewrite.pace((scanner.position() - position).into())?;
            if transactions.awaits_commit() {
                check_end(scanner.into_end())?;
            }
        }
        Ok(())
    }

    fn index_segment(
        &mut self,
        base_offset: Offset,
        transactions: &mut CleanedTransactions,
    ) -> Result<Indexed, CleanError> {
        let start = self.cleanable.first_dirty_offset;
        let (reader, position) = self.rewrite.reader(base_offset, start)?;
        let mut scanner = reader.scan(position, self.rewrite.io_buffer_bytes);
        let mut unpaced = 0;
        while let Some(scanned) = scanner.next()? {
            let corrupt = |what: String| reader.corrupt(scanned.position, what);
            let batch =
                scanned.batch.ok_or_else(|| corrupt("the batch was not read completely".to_owned()))?;
            let size = batch.size_in_bytes() as u64;
            if batch.attributes.is_control() {
                self.check_marker(&batch, transactions, corrupt)?;
            } else if !transactions.on_batch(batch.header()) {
                let records = batch.records(&mut self.scratch.decompressor);
                for record in records.map_err(|error| corrupt(error.to_string()))? {
                    let record = record.map_err(|error| corrupt(error.to_string()))?;
                    if let Some(key) = record.key.filter(|_| record.offset >= start)
                        && !self.map.put(key, record.offset)
                    {
                        return Ok(Indexed::UntilFull);
                    }
                }
            }
            if batch.last_offset() >= start {
                self.map.set_latest_offset(batch.last_offset());
            }
            unpaced += size;
            if unpaced >= self.rewrite.io_buffer_bytes as u64 {
                self.rewrite.pace(std::mem::take(&mut unpaced))?;
            }
        }
        check_end(scanner.into_end())?;
        self.rewrite.pace(unpaced)?;
        Ok(Indexed::All)
    }

    /// The sizes that [`group`] needs.
    fn sources(&self, segments: &[SegmentBounds]) -> Result<Vec<Source>, CleanError> {
        let source = |bounds: &SegmentBounds| {
            let ask = |segment: &Segment| Ok((segment.index_bytes()?, segment.modified()));
            let ((offset_index_bytes, time_index_bytes), modified) =
                self.rewrite.query(bounds.base_offset, ask)?;
            let (base_offset, size) = (bounds.base_offset, bounds.size.into());
            Ok(Source { base_offset, size, offset_index_bytes, time_index_bytes, modified })
        };
        segments.iter().map(source).collect()
    }

    /// Old-format messages have no delete horizon. Tombstones are kept in segments last modified after this time.
    fn legacy_horizon(&self, sources: &[Source]) -> Timestamp {
        let clean = sources.partition_point(|source| source.base_offset < self.cleanable.first_dirty_offset);
        let Some(last_clean) = sources[..clean].last() else { return Timestamp(0) };
        Timestamp(
            last_clean.modified.0.saturating_sub(lock(self.rewrite.handle).config().delete_retention_ms),
        )
    }

    /// Writes the kept records of a group of segments into a new one, and replaces the group with it.
    fn clean_group(
        &mut self,
        group: &[Source],
        transactions: &mut CleanedTransactions,
        legacy_horizon: Timestamp,
    ) -> Result<(), CleanError> {
        let Self { rewrite, cleanable, map, scratch } = self;
        let (first, last) = (group[0].base_offset, group[group.len() - 1].base_offset);
        rewrite.replace(first, last, |rewrite, cleaned| {
            for (index, source) in group.iter().enumerate() {
                let upper_bound = match group.get(index + 1) {
                    Some(next) => next.base_offset,
                    None => rewrite.query(source.base_offset, Segment::read_next_offset)?,
                };
                let aborted = rewrite
                    .unchanged(|log| Ok(log.aborted_transactions(source.base_offset, upper_bound)?))?;
                transactions.add_aborted(aborted);
                let (last_records, delete_retention_ms) = rewrite.unchanged(|log| {
                    Ok((log.last_records_of_producers(), log.config().delete_retention_ms))
                })?;
                let rules = Rules {
                    map,
                    now: rewrite.now,
                    delete_retention_ms,
                    round_end: cleanable.first_uncleanable_offset,
                    last_records: &last_records,
                    keeps_legacy_tombstones: source.modified > legacy_horizon,
                };
                rewrite.copy(cleaned, source.base_offset, upper_bound, &mut |batch, out, stats| {
                    rules.filter(batch, transactions, scratch, out, stats)
                })?;
            }
            Ok(())
        })?;
        rewrite.stats.segments_read += group.len() as u64;
        Ok(())
    }
}
