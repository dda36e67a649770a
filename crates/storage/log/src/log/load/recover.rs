//! Recovery after a crash: truncating damaged ends and rebuilding indexes.

use std::sync::Arc;

use ottla_io::{DirEntry, EntryKind};
use ottla_record::Offset;

use super::super::Log;
use super::super::checkpoint::Checkpoint;
use super::super::directory::sync_dir;
use super::super::error::StorageError;
use super::super::truncate::segment_file_names;
use super::Loader;
use super::replay::Replay;
use super::summary::TruncatedTail;
use crate::error::{IndexError, SegmentError};
use crate::index::TransactionIndex;
use crate::leader_epoch::{EpochEntry, LeaderEpochCache};
use crate::paths::{FileKind, FileName, FileState};
use crate::producer_state::{ProducerStateManager, encode_snapshot, read_snapshot};
use crate::segment::{Recovered, Segment, SegmentPrefix};

impl Loader<'_> {
    /// Rebuilds the indexes of the first `count` segments where one is missing or the transaction index is corrupt,
    /// which no later check would notice.
    pub(super) fn rebuild_lacking_indexes(&mut self, count: usize) -> Result<(), StorageError> {
        for index in 0..count {
            let segment = &self.segments[index];
            if self.lacking_indexes.contains(&segment.base_offset()) {
                tracing::warn!(log = %self.log_path(index).display(), "the segment lacks an index, rebuilding it");
                self.rebuild_indexes(index)?;
            } else if !is_sane(segment.transaction_index())? {
                self.rebuild_indexes(index)?;
            }
            self.segments[index].release()?;
        }
        Ok(())
    }

    /// Checks every segment that may have unflushed records. The first damaged one is truncated, and all later ones are
    /// deleted.
    pub(super) fn recover(&mut self, checkpoint: Option<Checkpoint>) -> Result<(), StorageError> {
        if let Some(checkpoint) = &checkpoint {
            self.recovery_point = self.recovery_point.max(checkpoint.prefix.base_offset);
        }
        let recovery_point = match self.has_failed_sync {
            // The segment that ends at the recovery point may have been truncated there, and the truncation of its
            // indexes lost.
            true => Offset(self.recovery_point.0.saturating_sub(1)),
            false => self.recovery_point,
        };
        let at_or_below = self.segments.partition_point(|segment| segment.base_offset() <= recovery_point);
        let first = at_or_below.saturating_sub(1);
        self.rebuild_lacking_indexes(first)?;
        if let Some(segment) = self.segments.get(first) {
            let end_offset = segment.base_offset();
            let first_offset = self.first_known_offset();
            let replay = Replay { first_offset, end_offset, takes_snapshots: true, now: self.options.now };
            replay.run(&mut self.producers, &self.segments[..first])?;
        }
        let mut prefix = checkpoint.map(|checkpoint| self.resume(checkpoint));
        for index in first..self.segments.len() {
            let aborts = self.indexed_aborts(index);
            let recovered = self.recover_segment(index, prefix.take())?;
            self.note_removed_batches(index, &recovered, &aborts)?;

            let has_hole = recovered.truncated_bytes == 0 && self.bridges_gap(index, &recovered);
            if recovered.truncated_bytes > 0 || !has_hole && self.has_gap_after(index, &recovered) {
                return self.end_log_at(index, recovered);
            }
            self.check_epoch_order(index, &recovered)?;
            if !has_hole {
                self.forget_producers_before_gap(index, &recovered)?;
            }
            // The next flush would open the files of all unsynced segments at once. And in the last one, a crash may have interrupted
            // a truncation: after a power loss, its records must not reappear among those that are appended from here on.
            // The segment before it is left to that flush, so that a crash soon after a roll does not delay the start.
            if index + 2 != self.segments.len() {
                self.segments[index].flush()?;
            }
            self.segments[index].release()?;
        }
        Ok(())
    }

    /// Reads the leader epochs that the file lacks at its front from the batches. A crash can take the log start offset back below
    /// them, and a segment without epochs can be neither copied to the remote store nor found there.
    pub(super) fn restore_epochs(&mut self, log_start_offset: Offset) -> Result<(), SegmentError> {
        let known = self.leader_epochs.entries();
        let end = known.first().map_or(self.log_end_offset, |first| first.start_offset);
        if end <= log_start_offset {
            return Ok(());
        }
        let mut restored: Vec<EpochEntry> = Vec::new();
        for segment in self.segments.iter().take_while(|segment| segment.base_offset() < end) {
            let segment = segment.reopened();
            let Some(first) = segment.translate_offset(log_start_offset)? else { continue };
            let mut scanner = segment.scan(first.position);
            while let Some(scanned) = scanner.next()?.filter(|scanned| scanned.header.base_offset < end) {
                let (epoch, start_offset) =
                    (scanned.header.partition_leader_epoch, scanned.header.base_offset);
                // Records from before Kafka 0.11 have none.
                if !epoch.is_some() || known.first().is_some_and(|first| first.epoch < epoch) {
                    return Ok(());
                }
                if restored.last().is_none_or(|last| last.epoch < epoch) {
                    restored.push(EpochEntry { epoch, start_offset });
                }
            }
        }
        let last = restored.last().map(|last| last.epoch);
        restored.extend(known.iter().filter(|entry| Some(entry.epoch) != last));
        self.leader_epochs.replace(&restored);
        Ok(())
    }

    /// The offset from which on producer snapshots count. Retention may have deleted segments before the log start was
    /// checkpointed. Then the snapshot at the first segment's base offset describes their producers and open
    /// transactions. An older snapshot does not: the records between it and the base offset are gone.
    fn first_known_offset(&self) -> Offset {
        let base_offset = self.segments[0].base_offset();
        match self.options.log_start_offset < base_offset {
            true => Offset(base_offset.0 - 1),
            false => base_offset,
        }
    }

    /// Records below the log start offset may be missing. The producers' state before the gap is then outdated, and
    /// would reject their next batches.
    fn forget_producers_before_gap(
        &mut self,
        index: usize,
        recovered: &Recovered,
    ) -> Result<(), StorageError> {
        match self.segments.get(index + 1).map(Segment::base_offset) {
            Some(next) if recovered.next_offset < next && !self.may_have_gaps() => {
                Ok(self.producers.truncate_fully_and_start_at(next)?)
            }
            _ => Ok(()),
        }
    }

    fn recover_segment(
        &mut self,
        index: usize,
        prefix: Option<SegmentPrefix>,
    ) -> Result<Recovered, StorageError> {
        let next_segment = self.segments.get(index + 1).map(Segment::base_offset);
        let salvage_end = self.salvage_end(index);
        let segment = &mut self.segments[index];
        self.producers
            .update_map_end_offset(prefix.map_or_else(|| segment.base_offset(), |prefix| prefix.end_offset));
        if self.has_failed_sync {
            segment.remove_indexes()?;
        }
        let recovered = segment.recover_after(
            prefix,
            salvage_end,
            next_segment,
            &mut self.producers,
            &mut self.leader_epochs,
        )?;
        if next_segment.is_some() {
            segment.become_inactive()?;
        }
        if self.has_failed_sync {
            segment.write_again()?;
            // No other flush covers segments below the recovery point.
            segment.flush()?;
        }
        self.producers.take_snapshot()?;
        self.summary.recovered_segments += 1;
        Ok(recovered)
    }

    /// Whether records are missing between a segment and the next one: the end of this file was lost, but the next file
    /// was not. Compaction leaves such gaps as well, so they mean nothing in a log that may have been compacted.
    pub(super) fn has_gap_after(&self, index: usize, recovered: &Recovered) -> bool {
        let next = self.segments.get(index + 1).map(Segment::base_offset);
        let next = next.filter(|next| *next > self.options.log_start_offset);
        // A gap of offsets that do not fit this segment means nothing either.
        let could_hold = |next: Offset| self.segments[index].fits(Offset(next.0 - 1));
        let is_missing = next.is_some_and(|next| recovered.next_offset < next && could_hold(next));
        is_missing
            && !self.may_have_gaps()
            && !(self.has_listed_size(index) && self.has_listed_size(index + 1))
    }

    /// Ends the log with the segment at `index`, which recovery has truncated.
    fn end_log_at(&mut self, index: usize, recovered: Recovered) -> Result<(), StorageError> {
        let Recovered {
            valid_bytes: position, truncated_bytes: bytes, next_offset: end_offset, stopped, ..
        } = recovered;
        let reason = match (stopped, self.segments.get(index + 1)) {
            (Some(error), _) => error.what,
            (None, Some(next)) => format!("the next segment begins at offset {}", next.base_offset()),
            (None, None) => "unused space".to_owned(),
        };
        let log = self.log_path(index);
        tracing::warn!(log = %log.display(), position, bytes, %end_offset, %reason, "truncated an incomplete write left by a crash");
        let segment_base_offset = self.segments[index].base_offset();
        self.summary.truncated =
            Some(TruncatedTail { segment_base_offset, position, bytes, end_offset, reason });
        self.delete_segments_from(index + 1)?;
        // Truncated records must not reappear after those that will be appended.
        Ok(self.segments[index].flush()?)
    }

    /// Removes the segments from index `first` on; their files are deleted later.
    pub(super) fn delete_segments_from(&mut self, first: usize) -> Result<(), StorageError> {
        let deleted = self.segments.split_off(first);
        if deleted.is_empty() {
            return Ok(());
        }
        self.inventory.discard(&*self.disk, &self.dir)?;
        // Newest first, so that a crash on the way leaves a shorter log, not one with a gap.
        for mut segment in deleted.into_iter().rev() {
            let base_offset = segment.base_offset();
            segment.change_state(FileState::Deleted)?;
            self.deletions.extend(segment_file_names(base_offset));
            if self.producers.mark_snapshot_deleted(base_offset)?.is_some() {
                let (kind, state) = (FileKind::ProducerSnapshot, FileState::Deleted);
                self.deletions.push(FileName { offset: base_offset, kind, state });
            }
            self.summary.deleted_segments += 1;
        }
        Ok(sync_dir(&*self.disk, &self.dir)?)
    }

    /// Reads a whole segment and rebuilds its indexes. Returns the offset after its last record.
    pub(super) fn rebuild_indexes(&mut self, index: usize) -> Result<Offset, StorageError> {
        self.checkpoints.discard(&*self.disk, &self.dir)?;
        let base_offset = self.segments[index].base_offset();
        let replay = Replay {
            first_offset: self.first_known_offset(),
            end_offset: base_offset,
            takes_snapshots: false,
            now: self.options.now,
        };
        let mut producers = self.producers_up_to(base_offset);
        let known_epochs = self.leader_epochs.entries().to_vec();
        let salvage_end = self.salvage_end(index);
        let recovered = rebuild(
            &mut self.segments,
            index,
            salvage_end,
            &replay,
            &mut producers,
            &mut self.leader_epochs,
        )?;
        let is_read =
            |later: &Segment| later.size() == 0 || self.lacking_indexes.contains(&later.base_offset());
        let all_later_are_read = self.segments[index + 1..].iter().all(is_read);
        restore_epochs(&mut self.leader_epochs, &known_epochs, all_later_are_read);
        // Otherwise a crash could lose the new files, and the segment would be read again.
        sync_dir(&*self.disk, &self.dir)?;
        self.inventory.listed = 0;
        self.summary.rebuilt_indexes += 1;
        Ok(recovered.next_offset)
    }

    fn producers_up_to(&self, up_to: Offset) -> ProducerStateManager {
        let listing: Vec<_> =
            self.producers.snapshots().filter(|offset| *offset <= up_to).map(listed).collect();
        let (disk, dir) = (Arc::clone(&self.disk), Arc::clone(&self.dir));
        ProducerStateManager::new(disk, dir, self.options.config.producer_state(), &listing)
    }
}

impl Log {
    /// Rebuilds the indexes of the segment at `index`, which were found corrupt while the log is in use.
    pub(in super::super) fn rebuild_indexes(&mut self, index: usize) -> Result<(), StorageError> {
        self.touched = true;
        self.prepare_rewrite()?;
        let (replay, mut producers) = self.replay_up_to(self.segments.as_slice()[index].base_offset());
        let segments = self.segments.as_mut_slice();
        let known_epochs = self.leader_epochs.entries().to_vec();
        rebuild(segments, index, Offset(0), &replay, &mut producers, &mut self.leader_epochs)?;
        self.leader_epochs.replace(&known_epochs);

        self.inventory.listed = 0;
        // The old index may have had the only trace of a missing abort marker.
        self.damage.lacks_aborts |= !self.damage.holes().is_empty();
        Ok(())
    }

    /// The snapshot of the producers at the base offset of a segment. If its file is missing or damaged, the records are replayed on
    /// the snapshot before.
    pub(crate) fn producer_snapshot_at(&self, offset: Offset) -> Result<Vec<u8>, StorageError> {
        let path = FileName::live(offset, FileKind::ProducerSnapshot).in_dir(&self.dir);
        if let Ok(entries) = read_snapshot(&*self.disk, &path) {
            return Ok(encode_snapshot(entries.iter()));
        }
        Ok(encode_snapshot(self.producers_at(offset)?.active_producers()))
    }

    /// A separate state of the producers at an earlier offset.
    pub(crate) fn producers_at(&self, offset: Offset) -> Result<ProducerStateManager, StorageError> {
        let (replay, mut producers) = self.replay_up_to(offset);
        replay.run(&mut producers, self.segments.as_slice())?;
        Ok(producers)
    }

    /// The producers' state counts records and snapshots above this offset.
    pub(super) fn first_known_offset(&self) -> Offset {
        self.first_segment_base_offset().min(self.log_start_offset)
    }

    /// A separate state of the producers, and the replay that brings it to `end_offset`.
    fn replay_up_to(&self, end_offset: Offset) -> (Replay, ProducerStateManager) {
        let first_offset = self.first_known_offset();
        let replay = Replay { first_offset, end_offset, takes_snapshots: false, now: self.last_flush };
        let listing: Vec<_> =
            self.producers.snapshots().filter(|offset| *offset <= end_offset).map(listed).collect();
        let (disk, dir) = (Arc::clone(&self.disk), Arc::clone(&self.dir));
        (replay, ProducerStateManager::new(disk, dir, self.config.producer_state(), &listing))
    }
}

/// Rebuilds the indexes of one segment. `producers` is a separate state, so that the log's own state and its later
/// snapshots do not change. Afterwards `leader_epochs` ends with this segment.
fn rebuild(
    segments: &mut [Segment],
    index: usize,
    salvage_end: Offset,
    replay: &Replay,
    producers: &mut ProducerStateManager,
    leader_epochs: &mut LeaderEpochCache,
) -> Result<Recovered, StorageError> {
    let (before, rest) = segments.split_at_mut(index);
    let next_segment = rest.get(1).map(Segment::base_offset);
    let segment = &mut rest[0];
    replay.run(producers, before)?;
    producers.update_map_end_offset(segment.base_offset());
    let recovered = segment.recover_after(None, salvage_end, next_segment, producers, leader_epochs)?;
    if let Some(error) = &recovered.stopped {
        let bytes = recovered.truncated_bytes;
        tracing::error!(%error, bytes, "a segment that was complete is corrupt; the rest of it is lost");
    }
    if next_segment.is_some() {
        segment.become_inactive()?;
        segment.flush()?;
    }
    Ok(recovered)
}

/// Restores the epochs that were known before a segment was read, since the segment has neither later epochs nor, on
/// purpose, those below the log start offset. Newer epochs found in it are kept only if all later segments are read as
/// well. Otherwise its last epoch would apply to their records.
fn restore_epochs(leader_epochs: &mut LeaderEpochCache, known: &[EpochEntry], all_later_are_read: bool) {
    let found = leader_epochs.entries().to_vec();
    leader_epochs.replace(known);
    let latest = known.last().copied();
    let is_newer = |entry: &EpochEntry| {
        latest.is_none_or(|latest| entry.epoch > latest.epoch && entry.start_offset > latest.start_offset)
    };
    for entry in found.into_iter().filter(|entry| all_later_are_read && is_newer(entry)) {
        leader_epochs.assign(entry);
    }
}

fn is_sane(index: &TransactionIndex) -> Result<bool, SegmentError> {
    match index.sanity_check() {
        Ok(()) => Ok(true),
        Err(IndexError::Corrupt(error)) => {
            tracing::warn!(%error, "rebuilding the indexes of a segment");
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

fn listed(snapshot: Offset) -> DirEntry {
    let name = FileName::live(snapshot, FileKind::ProducerSnapshot).to_string();
    DirEntry { name, kind: EntryKind::File, len: 0, modified_ms: 0 }
}
