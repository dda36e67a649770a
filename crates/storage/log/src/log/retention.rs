//! Deleting old segments.

use ottla_record::{Offset, Timestamp};

use super::Log;
use super::error::StorageError;
use crate::config::Tiering;
use crate::segment::Segment;

/// A smaller active segment is not rolled for a full volume: it would free little, and the store would fill with tiny objects.
const EVICTED_BYTES_MIN: u32 = 1 << 20;

impl Log {
    /// Deletes the oldest segments that are below the log start offset or beyond the limits of age and size. Returns
    /// their number.
    ///
    /// A segment is deleted only if all of it is below the high watermark, and only together with all older ones. For a
    /// topic that is compacted but not deleted, only segments below the log start offset are. A tiered log applies its
    /// local limits instead, and only to copied segments.
    ///
    /// This waits for the disk. To do so without the log's lock, use
    /// [`delete_old_segments`](crate::manager::delete_old_segments).
    pub fn delete_old_segments(&mut self, now: Timestamp) -> Result<usize, StorageError> {
        let deleted = self.rename_old_segments(now)?;
        if deleted > 0 {
            let synced = self.directory_sync()();
            self.complete_directory_sync(synced)?;
        }
        Ok(deleted)
    }

    /// Does the same as [`Log::delete_old_segments`] except for the sync: if any were deleted, run
    /// [`Log::directory_sync`].
    pub(crate) fn rename_old_segments(&mut self, now: Timestamp) -> Result<usize, StorageError> {
        self.check_usable()?;
        if self.config.tiering == Tiering::Unknown {
            return Ok(0);
        }
        let mut deleted = self.delete_oldest(self.below_log_start(), now)?;
        if let Some(tier) = self.config.tiering.copying().copied() {
            let beyond_age = self.beyond_age(tier.local_retention_ms, now)?;
            let removed =
                self.remove_copied(self.beyond_size(tier.local_retention_bytes).max(beyond_age), now);
            deleted += self.poison_on_failure(removed)?;
        } else if self.config.cleanup_policy.delete {
            deleted += self.delete_oldest(self.beyond_size(self.config.retention_bytes), now)?;
            let beyond_age = self.beyond_age(self.config.retention_ms, now)?;
            deleted += self.delete_oldest(beyond_age, now)?;
        }
        Ok(deleted)
    }

    /// For a full volume: removes all copied segments, whatever the local limits say, and has the others copied. If any were removed, run
    /// [`Log::directory_sync`].
    pub(crate) fn evict_copied(&mut self, now: Timestamp) -> Result<usize, StorageError> {
        self.check_usable()?;
        if self.config.tiering.copying().is_none() {
            return Ok(0);
        }
        let keeps_active = self.segments.active().size() < EVICTED_BYTES_MIN;
        let removed = self.remove_copied(self.segments.as_slice().len() - usize::from(keeps_active), now);
        let removed = self.poison_on_failure(removed)?;
        self.urgent_copy_end = self.active_segment_base_offset();
        if removed > 0 {
            self.last_eviction = Some(now);
        }
        Ok(removed)
    }

    /// Removes the oldest `count` segments from the disk, as far as they are copied. The log start offset stays. If the active
    /// segment is among them, it is rolled, so that it can be copied.
    fn remove_copied(&mut self, count: usize, now: Timestamp) -> Result<usize, StorageError> {
        let copied_end = self
            .copied_end_offset
            .filter(|_| !self.keeps_copied)
            .unwrap_or(Offset::NONE)
            .min(self.high_watermark.offset);
        let is_copied =
            |index: &usize| self.segments.base_offset_after(*index).is_some_and(|end| end <= copied_end);
        let copied = (0..count).take_while(is_copied).count();
        let is_only_active_left = copied < count && copied + 1 == self.segments.as_slice().len();
        if is_only_active_left && self.segments.active().size() > 0 && self.check_room_for_segment().is_ok() {
            self.roll_to(self.log_end_offset, now)?;
        }
        if copied == 0 || self.check_spare_files().is_err() {
            return Ok(0);
        }

        // Recovery cannot replay remote records, so it needs the producer snapshot behind them.
        if self.unsynced.sync_snapshots()? {
            super::directory::sync_dir(&*self.disk, &self.dir)?;
        }

        // After a crash, only the file of the epochs shows how far the log reaches down.
        self.leader_epochs.flush()?;
        self.segments_version += 1;
        let removed = self.segments.split_off_oldest(copied);
        let local_start_offset = self.local_start_offset();
        tracing::info!(partition = %self.partition, count = copied, %local_start_offset, "deleted local segments that are in remote storage");
        self.retire(removed, now)?;
        Ok(copied)
    }

    /// Rolls the active segment if all its records are below the log start offset, so that it can be deleted.
    /// Otherwise, as in Kafka, it stays until the next roll.
    pub(crate) fn roll_if_all_deleted(&mut self, now: Timestamp) -> Result<(), StorageError> {
        self.check_usable()?;
        if !self.is_empty() || self.segments.active().size() == 0 || self.check_room_for_segment().is_err() {
            return Ok(());
        }
        let rolled = self.roll_to(self.log_end_offset, now);
        self.poison_on_failure(rolled)
    }

    /// Number of the oldest segments that end at or below the log start offset. Never includes the active one.
    fn below_log_start(&self) -> usize {
        let ends = self.segments.as_slice().iter().skip(1).map(Segment::base_offset);
        ends.take_while(|end| *end <= self.log_start_offset).count()
    }

    /// Number of the oldest segments that can be deleted while the rest is at least `retention.bytes` large.
    fn beyond_size(&self, retention_bytes: Option<u64>) -> usize {
        let Some(retention_bytes) = retention_bytes else { return 0 };
        let Some(mut excess) = self.size().checked_sub(retention_bytes) else { return 0 };
        let mut count = 0;
        for segment in self.segments.as_slice() {
            match excess.checked_sub(u64::from(segment.size())) {
                Some(left) => excess = left,
                None => break,
            }
            count += 1;
        }
        count
    }

    /// Number of the oldest segments whose records are all older than `retention.ms`.
    fn beyond_age(&mut self, retention_ms: Option<i64>, now: Timestamp) -> Result<usize, StorageError> {
        let Some(retention_ms) = retention_ms else { return Ok(0) };
        let mut count = 0;
        for index in 0..self.segments.as_slice().len() {
            let largest = self.time_of_segment(index, now)?;
            let segment = self.segments.as_slice()[index].base_offset();
            if largest > now && self.future_timestamp_segment.replace(segment) != Some(segment) {
                tracing::warn!(partition = %self.partition, %segment, %largest, "a segment is retained because it has a timestamp in the future");
            }
            if now.0.saturating_sub(largest.0) <= retention_ms || self.has_wrong_age(index)? {
                break;
            }
            count += 1;
        }
        Ok(count)
    }

    /// Whether a damaged time index makes a segment look older than it is. It must not expire before its repair then.
    pub(super) fn has_wrong_age(&mut self, index: usize) -> Result<bool, StorageError> {
        // Other damage does not keep a segment.
        let is_wrong = self.query_segment_and_release(index, |segment| {
            Ok(segment.has_unindexed_timestamp().unwrap_or(false))
        })?;
        if is_wrong {
            self.suspect(self.segments.as_slice()[index].base_offset());
        }
        Ok(is_wrong)
    }

    /// The time from which a segment's age counts. A timestamp in the future keeps a rolled segment in a tiered log, but not on the disk.
    pub(super) fn time_of_segment(
        &mut self,
        index: usize,
        now: Timestamp,
    ) -> Result<Timestamp, StorageError> {
        let largest = self.query_segment_and_release(index, Segment::largest_timestamp)?;
        let segment = &self.segments.as_slice()[index];
        let end = self.segments.base_offset_after(index).unwrap_or(self.log_end_offset);
        if self.damage.hole_from(segment.base_offset()).is_some_and(|hole| hole.start < end) {
            // The missing records may be newer than the others.
            return Ok(largest.max(segment.modified()));
        }

        let is_rolled = self.segments.base_offset_after(index).is_some();
        let is_ignored = largest > now && is_rolled && self.config.tiering.copying().is_some();
        Ok(if is_ignored { self.segments.as_slice()[index].modified() } else { largest })
    }

    /// Deletes the oldest `count` segments, or fewer if the high watermark is below their end.
    fn delete_oldest(&mut self, count: usize, now: Timestamp) -> Result<usize, StorageError> {
        let deleted = self.try_delete_oldest(count, now);
        self.poison_on_failure(deleted)
    }

    fn try_delete_oldest(&mut self, count: usize, now: Timestamp) -> Result<usize, StorageError> {
        let count = (0..count).take_while(|index| self.is_replicated(*index)).count();
        // Renamed files must be synced, for which the directory is opened.
        if count == 0 || self.check_spare_files().is_err() {
            return Ok(0);
        }
        if count == self.segments.as_slice().len() {
            if self.segments.active().size() == 0 || self.check_room_for_segment().is_err() {
                return self.try_delete_oldest(count - 1, now);
            }
            self.roll_to(self.log_end_offset, now)?;
        }
        let new_start = self.segments.as_slice()[count].base_offset();
        self.raise_log_start_offset(new_start);
        let may_be_tiered = self.config.has_remote_store || self.config.tiering.may_be_remote();
        if may_be_tiered && self.check_room_for_segment().is_ok() {
            // With its former start, the log would look for these records in the store after a crash.
            self.leader_epochs.flush()?;
        }
        self.segments_version += 1;
        let removed = self.segments.split_off_oldest(count);
        tracing::info!(partition = %self.partition, count, log_start_offset = %self.log_start_offset, "deleted old segments");
        self.retire(removed, now)?;
        Ok(count)
    }

    /// Whether all of a segment is below the high watermark.
    fn is_replicated(&self, index: usize) -> bool {
        let end = self.segments.base_offset_after(index).unwrap_or(self.log_end_offset);
        self.high_watermark.offset >= end
    }
}
