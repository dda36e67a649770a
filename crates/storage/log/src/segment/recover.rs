//! Recovery of a segment after a crash.

use std::sync::OnceLock;

use ottla_record::{BatchHeader, Decompressor, LeaderEpoch, Magic, Offset, Timestamp};

use super::survey::find_next_batch;
use super::{BatchScanner, Gaps, Recovered, ScannedBatch, Segment, SegmentConfig, SegmentPrefix};
use crate::error::{CorruptBatchError, DiskError, IndexError, SegmentError};
use crate::index::{OffsetIndex, OffsetPosition, TimeIndex, TimestampOffset, TransactionIndex};
use crate::leader_epoch::LeaderEpochCache;
use crate::producer_state::ProducerStateManager;

/// Largest size of a marker's batch after decompression. Markers are tiny and not compressed; this limits corrupt ones.
pub(crate) const MARKER_BYTES_MAX: usize = 64 << 10;

impl Segment {
    /// Checks every batch, rebuilds all indexes, updates the producers' state and the leader epochs, and truncates the
    /// log file after the last valid batch.
    ///
    /// A batch is valid if it is complete and its checksum is right. Its offsets, which the checksum does not cover,
    /// must be above those of earlier batches and below `next_segment`, the next segment's base offset.
    ///
    /// # Errors
    ///
    /// Errors of the disk, and [`SegmentError::OffsetOverflow`] if a valid batch is too far from the base offset: then
    /// the segment must be split.
    pub fn recover(
        &mut self,
        next_segment: Option<Offset>,
        producer_state: &mut ProducerStateManager,
        leader_epochs: &mut LeaderEpochCache,
    ) -> Result<Recovered, SegmentError> {
        self.recover_after(None, Offset(0), next_segment, producer_state, leader_epochs)
    }

    /// Recovers what follows a prefix that the segment [begins with](Segment::begins_with). The producers' state and the leader epochs
    /// must be those at its end.
    ///
    /// If a batch below `salvage_end` is corrupt and the log continues behind it, this fails with [`SegmentError::Batch`] and truncates nothing.
    pub(crate) fn recover_after(
        &mut self,
        prefix: Option<SegmentPrefix>,
        salvage_end: Offset,
        next_segment: Option<Offset>,
        producer_state: &mut ProducerStateManager,
        leader_epochs: &mut LeaderEpochCache,
    ) -> Result<Recovered, SegmentError> {
        let none = TimestampOffset { timestamp: Timestamp::NONE, offset: self.base_offset };
        let (mut valid_bytes, next_offset, max) =
            prefix.map_or((0, self.base_offset, none), |prefix| (prefix.size, prefix.end_offset, prefix.max));
        let [offsets, times, transactions] = prefix.map(|prefix| prefix.indexes).unwrap_or_default();
        self.recent.clear();
        self.offset_index.keep_bytes(offsets.len)?;
        self.time_index.keep_bytes(times.len)?;
        self.transaction_index.keep_bytes(transactions.len)?;
        let last_index_position = self.offset_index.lookup(next_offset)?.position.min(valid_bytes);
        let mut rebuild = Rebuild {
            order: Order { next_offset, next_segment },
            config: self.config,
            offset_index: &mut self.offset_index,
            time_index: &mut self.time_index,
            transaction_index: &mut self.transaction_index,
            producer_state,
            leader_epochs,
            decompressor: Decompressor::with_limit(MARKER_BYTES_MAX),
            last_index_position,
            max,
        };
        let mut scanner = BatchScanner::verifying(&self.log, valid_bytes);
        let fitting = Offset(self.base_offset.0.saturating_add(i64::from(i32::MAX)));
        let mut stopped = None;
        let mut last_epoch = LeaderEpoch::NONE;
        let mut gaps = Gaps::default();
        while let Some(scanned) = scanner.next()? {
            let objection = rebuild.order.objection(&scanned);
            let epoch = scanned.header.partition_leader_epoch;
            let is_epoch_lower = epoch < std::mem::replace(&mut last_epoch, epoch);
            if rebuild.order.next_offset < salvage_end && (objection.is_some() || is_epoch_lower) {
                let what = objection.unwrap_or_else(|| format!("leader epoch {epoch} follows a higher one"));
                return Err(self.log.corrupt(scanned.position, what).into());
            }
            if let Some(what) = objection {
                stopped = Some(self.log.corrupt(scanned.position, what));
                break;
            }

            let last_offset = scanned.header.last_offset();
            if last_offset > fitting {
                return Err(self.overflow(last_offset).into());
            }
            gaps.note(&scanned.header, rebuild.order.next_offset);
            rebuild.take(&scanned)?;
            valid_bytes = scanner.position();
        }
        let stopped: Option<CorruptBatchError> = stopped.or_else(|| scanner.into_end().into());
        let (next_offset, max) = (rebuild.order.next_offset, rebuild.max);
        if let Some(error) = stopped.as_ref().filter(|_| next_offset < salvage_end)
            && (next_segment.is_some()
                || find_next_batch(&self.log, valid_bytes, &(next_offset..fitting))?.is_some())
        {
            return Err(error.clone().into());
        }

        self.time_index.append_closing(max)?;
        self.offset_index.trim()?;
        self.time_index.trim()?;
        let truncated_bytes = self.log.truncate(valid_bytes)?;
        self.log.assume_unsynced();
        self.active = true;
        self.bytes_since_index_entry = 0;
        self.max_timestamp = OnceLock::from(max);
        self.first_batch_timestamp = OnceLock::new();
        self.damage = OnceLock::new();
        Ok(Recovered { valid_bytes, truncated_bytes, next_offset, stopped, gaps })
    }

    /// The first damage at which [`Segment::recover`] would truncate the log file. Changes nothing. Reads all batches,
    /// but only once if it finds damage.
    pub(crate) fn find_damage(
        &self,
        next_segment: Option<Offset>,
    ) -> Result<Option<CorruptBatchError>, DiskError> {
        if let Some(damage) = self.damage.get() {
            return Ok(Some(damage.clone()));
        }
        let damage = self.look_for_damage(next_segment)?;
        Ok(damage.map(|damage| self.damage.get_or_init(|| damage).clone()))
    }

    fn look_for_damage(&self, next_segment: Option<Offset>) -> Result<Option<CorruptBatchError>, DiskError> {
        let mut order = Order { next_offset: self.base_offset, next_segment };
        let mut scanner = BatchScanner::verifying(&self.log, 0);
        while let Some(scanned) = scanner.next()? {
            if let Some(what) = order.objection(&scanned) {
                return Ok(Some(self.log.corrupt(scanned.position, what)));
            }
            order.next_offset = scanned.header.next_offset();
        }
        Ok(scanner.into_end().into())
    }

    /// Removes the indexes, so that [`Segment::recover`] creates new ones. After a failed sync, a truncated index may
    /// still have its old length on the disk, and no later sync would change that.
    pub(crate) fn remove_indexes(&mut self) -> Result<(), DiskError> {
        self.offset_index.remove()?;
        self.time_index.remove()?;
        self.transaction_index.remove()?;
        self.transaction_index = TransactionIndex::new(self.transaction_index.place().clone(), false);
        Ok(())
    }

    /// Writes the batches again in place, so that the next flush syncs them.
    pub(crate) fn write_again(&mut self) -> Result<(), DiskError> {
        self.log.write_again()
    }
}

/// Which offsets the next batch of a segment may have.
struct Order {
    /// Lowest offset the next batch may have.
    next_offset: Offset,
    /// Base offset of the next segment.
    next_segment: Option<Offset>,
}

/// State that recovery rebuilds from the batches.
struct Rebuild<'a> {
    order: Order,
    config: SegmentConfig,
    offset_index: &'a mut OffsetIndex,
    time_index: &'a mut TimeIndex,
    transaction_index: &'a mut TransactionIndex,
    producer_state: &'a mut ProducerStateManager,
    leader_epochs: &'a mut LeaderEpochCache,
    decompressor: Decompressor,
    last_index_position: u32,
    max: TimestampOffset,
}

impl Order {
    /// Why a batch with a right checksum is invalid nevertheless: the checksum does not cover its offset.
    fn objection(&self, scanned: &ScannedBatch<'_>) -> Option<String> {
        let header = &scanned.header;
        let (first, last) = (header.base_offset, header.last_offset());
        if first < self.next_offset {
            return Some(format!(
                "the batch begins at offset {first}, expected {} or more",
                self.next_offset
            ));
        }
        let last_max = self.last_offset_max();
        if last < first || last > last_max {
            return Some(format!("the batch has offsets {first} to {last}, expected at most {last_max}"));
        }
        if is_marker(header) && scanned.batch.is_none() {
            return Some(format!("a transaction marker of {} bytes", header.size_in_bytes()));
        }
        None
    }

    /// Highest offset that the next batch may have. Compaction leaves gaps of any length, but not in the last segment,
    /// so a batch that is far above the previous one there is corrupt.
    fn last_offset_max(&self) -> Offset {
        match self.next_segment {
            Some(next) => Offset(next.0 - 1),
            None => Offset(self.next_offset.0.saturating_add(i64::from(i32::MAX)).min(i64::MAX - 1)),
        }
    }
}

impl Rebuild<'_> {
    fn take(&mut self, scanned: &ScannedBatch<'_>) -> Result<(), IndexError> {
        let header = &scanned.header;
        let last_offset = header.last_offset();
        if header.max_timestamp > self.max.timestamp {
            self.max = TimestampOffset { timestamp: header.max_timestamp, offset: last_offset };
        }
        if scanned.position - self.last_index_position > self.config.index_interval_bytes {
            self.offset_index.append(OffsetPosition { offset: last_offset, position: scanned.position })?;
            self.time_index.maybe_append(self.max)?;
            self.last_index_position = scanned.position;
        }
        self.order.next_offset = header.next_offset();
        if header.magic == Magic::V2 {
            self.leader_epochs.recover(header.partition_leader_epoch, header.base_offset..=last_offset);
            self.update_producers(scanned)?;
        }
        Ok(())
    }

    fn update_producers(&mut self, scanned: &ScannedBatch<'_>) -> Result<(), IndexError> {
        let ScannedBatch { header, batch, .. } = scanned;
        let completed = self.producer_state.replay(header, batch.as_ref(), &mut self.decompressor);
        let Some(completed) = completed else { return Ok(()) };
        if completed.aborted {
            let last_stable_offset = self.producer_state.last_stable_offset(&completed);
            self.transaction_index.append(&completed.index_entry(last_stable_offset))?;
        }
        self.producer_state.complete_transaction(&completed);
        Ok(())
    }
}

fn is_marker(header: &BatchHeader) -> bool {
    header.magic == Magic::V2 && header.has_producer_id() && header.attributes.is_control()
}
