//! What a [repair](crate::repair) needs from a log.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_record::{Batches, LeaderEpoch, Offset, Timestamp, TransactionResult};

use super::directory::sync_dir;
use super::{AppendError, LeaderAppendOptions, Log, LostRange, StorageError};
use crate::index::AbortedTransaction;
use crate::leader_epoch::EpochEntry;
use crate::paths::{FileKind, FileName};
use crate::producer_state::{AppendOrigin, ProducerStateEntry, ProducerStateManager, read_snapshot};
use crate::segment::Segment;
use crate::validate::ValidationScratch;

impl Log {
    /// The offsets of the segment that has `offset`, or of the first one if that is later.
    pub fn segment_offsets(&self, offset: Offset) -> Range<Offset> {
        let index = self.segments.floor(offset).unwrap_or(0);
        self.segments.as_slice()[index].base_offset()
            ..self.segments.base_offset_after(index).unwrap_or(self.log_end_offset)
    }

    /// The segment that has `offset`, without the checks and repairs of a query.
    pub(crate) fn segment_at(&self, offset: Offset) -> &Segment {
        &self.segments.as_slice()[self.segments.floor(offset).unwrap_or(0)]
    }

    /// The first offsets that the leader has compacted in these fetched batches, if this log is so old that they may have had a tombstone
    /// or marker for its records. After the append, pass them to [`Log::align_with_leader`].
    pub fn missed_compaction(
        &mut self,
        records: &[u8],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Option<Range<Offset>> {
        if !self.damage.may_be_outdated
            || self.damage.aligned_in == Some(epoch)
            || !self.config.cleanup_policy.compact
        {
            return None;
        }

        let mut next = self.log_end_offset;
        let sparse = Batches::new(records).map_while(Result::ok).find_map(|batch| {
            let offsets = std::mem::replace(&mut next, batch.next_offset())..batch.next_offset();
            (i64::from(batch.records_count) < offsets.end - offsets.start).then_some(offsets)
        })?;

        let last = self.segments.as_slice().iter().rposition(|segment| segment.size() > 0);
        let time = last.and_then(|index| self.time_of_segment(index, now).ok());
        self.damage.may_be_outdated =
            time.is_some_and(|time| now.0.saturating_sub(time.0) >= self.config.delete_retention_ms);
        self.damage.may_be_outdated.then_some(sparse)
    }

    /// Makes a repair copy these offsets again, and with them the earlier records as its source has compacted them.
    pub fn align_with_leader(&mut self, offsets: Range<Offset>, epoch: LeaderEpoch) {
        if offsets.end <= self.log_end_offset {
            tracing::warn!(partition = %self.partition, "this replica may have missed tombstones, and is replicating its older records again");
            self.damage.aligned_in = Some(epoch);
            self.note_damage(|damage| damage.add_hole(offsets));
        }
    }

    /// Aborts the open transactions of a new leader that has lost the end of its log, and stores them as a loss. Their markers may have
    /// been there, and the next commit of their producers would then show aborted records.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn abort_open_transactions(
        &mut self,
        leader_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let open = || {
            self.active_producers()
                .filter_map(|producer| Some((producer.current_transaction_first_offset()?, producer)))
        };
        let Some(first) = open().map(|(first, _)| first).min() else { return Ok(()) };
        let aborts: Vec<_> =
            open().map(|(_, producer)| producer.closing_marker(TransactionResult::Abort, now)).collect();

        let offsets = first..self.log_end_offset;
        tracing::error!(partition = %self.partition, %first, end = %offsets.end, "the open transactions between these offsets are aborted, since their markers may be lost");
        self.add_losses(&[LostRange { offsets, time: now }]).map_err(StorageError::refused)?;

        let options = LeaderAppendOptions {
            leader_epoch,
            origin: AppendOrigin::Coordinator,
            transaction_version: Some(0),
            now,
        };
        for mut abort in aborts {
            self.append_as_leader(&mut abort, &options, &mut ValidationScratch::new())?;
        }
        Ok(self.flush(now)?)
    }

    /// Called after a repair has replaced a segment.
    pub(crate) fn count_repair(&mut self) {
        self.repairs += 1;
    }

    /// Adds the leader epochs of restored batches, which a recovery could not read. No other epoch starts within the ascending ranges of `replaced`.
    pub(crate) fn restore_leader_epochs(
        &mut self,
        found: &[EpochEntry],
        replaced: &[Range<Offset>],
    ) -> Result<(), StorageError> {
        let mut entries = self.leader_epochs.entries().to_vec();
        for entry in &mut entries {
            let mut later =
                replaced[replaced.partition_point(|offsets| offsets.end <= entry.start_offset)..].iter();
            while let Some(offsets) = later.next().filter(|offsets| offsets.contains(&entry.start_offset)) {
                entry.start_offset = offsets.end;
            }
        }

        entries.extend(found.iter().map(|entry| EpochEntry {
            start_offset: entry.start_offset.max(self.log_start_offset),
            ..*entry
        }));
        entries.sort_by_key(|entry| (entry.epoch, entry.start_offset));
        entries.dedup_by_key(|entry| entry.epoch);

        if entries != self.leader_epochs.entries() {
            self.leader_epochs.clear();
            for entry in entries {
                self.leader_epochs.assign(entry);
            }
        }
        self.leader_epochs.flush().map_err(StorageError::refused)
    }

    /// Assigns a hole to the epoch that may have started in it. Followers then truncate the records that a repair could not trust.
    pub(crate) fn claim_hole_for_next_epoch(
        &mut self,
        hole: &Range<Offset>,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        let epoch =
            self.hole_before_epoch(hole.end).and_then(|_| self.leader_epochs.epoch_for_offset(hole.end));
        let Some(epoch) = epoch else { return Ok(()) };

        self.add_losses(&[LostRange { offsets: hole.clone(), time: now }])?;
        self.restore_leader_epochs(&[EpochEntry { epoch, start_offset: hole.start }], &[])
    }

    /// Whether the snapshot at the end of a replay agrees with it. Either may lack idle producers, since they expire.
    pub(crate) fn has_snapshot_of(&self, replayed: &ProducerStateManager) -> bool {
        let path = FileName::live(replayed.map_end_offset(), FileKind::ProducerSnapshot).in_dir(&self.dir);
        let Ok(stored) = read_snapshot(&*self.disk, &path) else { return false };
        let state = |entry: &ProducerStateEntry| {
            (entry.producer_epoch(), entry.last_data_offset(), entry.current_transaction_first_offset())
        };
        let is_idle = |entry: &ProducerStateEntry| entry.current_transaction_first_offset().is_none();
        let has_expired = |entry: &ProducerStateEntry| {
            self.last_flush.0.saturating_sub(entry.last_timestamp().0)
                >= self.config.producer_id_expiration_ms
        };

        let ids: BTreeSet<_> = stored.iter().map(ProducerStateEntry::producer_id).collect();
        stored.iter().all(|entry| {
            replayed
                .entry(entry.producer_id())
                .map_or_else(|| is_idle(entry), |other| state(entry) == state(other))
        }) && replayed
            .active_producers()
            .all(|entry| ids.contains(&entry.producer_id()) || is_idle(entry) && has_expired(entry))
    }

    /// Takes the result of replaying a segment: its transaction index, and the producers at its end.
    pub(crate) fn replace_derived_state(
        &mut self,
        base_offset: Offset,
        aborted: &[AbortedTransaction],
        replayed: &ProducerStateManager,
    ) -> Result<(), StorageError> {
        self.check_room_for_segment().map_err(StorageError::refused)?;
        let replaced = self.try_replace_derived_state(base_offset, aborted, replayed);
        self.poison_on_failure(replaced)
    }

    fn try_replace_derived_state(
        &mut self,
        base_offset: Offset,
        aborted: &[AbortedTransaction],
        replayed: &ProducerStateManager,
    ) -> Result<(), StorageError> {
        self.touched = true;
        self.prepare_rewrite()?;
        let index = self.segments.floor(base_offset).unwrap_or(0);
        self.segments.as_mut_slice()[index].replace_aborted(aborted)?;
        // The list has the checksum of the old index.
        self.inventory.listed = 0;

        if !self.has_snapshot_of(replayed) {
            self.producers.replace_snapshots(base_offset, replayed)?;
        }
        if index + 1 == self.segment_count() {
            self.producers.adopt(replayed);
            self.set_high_watermark(self.high_watermark);
        }
        Ok(sync_dir(&*self.disk, &self.dir)?)
    }
}
