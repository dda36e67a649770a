//! Truncation, as when a follower has records that its leader does not have.

use ottla_record::{Offset, Timestamp};

use super::Log;
use super::deletions::stay_from;
use super::directory::sync_dir;
use super::error::StorageError;
use super::tier::RemoteStart;
use crate::paths::{FileKind, FileName, FileState};
use crate::segment::Segment;

impl Log {
    /// Removes the records from `target` on. Returns whether there were any.
    ///
    /// Once this returns, no crash can restore the removed records. The recovery point may decrease: **its checkpoint
    /// must be written before records are appended again**, or a crash would count them as flushed.
    ///
    /// A batch that contains `target` is removed whole.
    ///
    /// # Panics
    ///
    /// If `target` is negative.
    pub fn truncate_to(&mut self, target: Offset, now: Timestamp) -> Result<bool, StorageError> {
        assert!(target.is_some(), "truncation to offset {target}");
        self.check_usable()?;
        if target >= self.log_end_offset {
            self.leader_epochs.truncate_from_end(self.log_end_offset);
            return Ok(false);
        }
        if target < self.high_watermark.offset {
            let (partition, high_watermark) = (&self.partition, self.high_watermark.offset);
            tracing::warn!(%partition, %target, %high_watermark, "truncating below the high watermark");
        }
        let cut = if target < self.segments.first().base_offset() {
            // A tiered log must not lose its remote part. Its follower finds it again from the start.
            let start =
                if self.config.tiering.may_be_remote() { target.min(self.log_start_offset) } else { target };
            self.restart_at(start, start, None, now)
        } else {
            self.cut_to(target, now)
        };
        self.poison_on_failure(cut)?;
        Ok(true)
    }

    /// Removes all records; the next one gets `new_offset`. The log then starts at `log_start_offset`, or at
    /// `new_offset` if that is `None`. See [`Log::truncate_to`] for the recovery point.
    ///
    /// # Panics
    ///
    /// If an offset is negative, or the log start offset would be above the end.
    pub fn truncate_fully_and_start_at(
        &mut self,
        new_offset: Offset,
        log_start_offset: Option<Offset>,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        let log_start_offset = log_start_offset.unwrap_or(new_offset);
        assert!(
            log_start_offset.is_some() && log_start_offset <= new_offset,
            "{log_start_offset} to {new_offset}"
        );
        self.check_usable()?;
        let started = self.restart_at(new_offset, log_start_offset, None, now);
        self.poison_on_failure(started)
    }

    fn cut_to(&mut self, target: Offset, now: Timestamp) -> Result<(), StorageError> {
        self.touched = true;
        self.segments_version += 1;
        self.unsynced.note_truncation();
        let checkpoint = self.read_checkpoint_up_to(target);
        self.prepare_rewrite()?;
        let last = self.segments.floor(target).expect("the first segment begins at or below the target");
        self.unlist_segments(self.segments.as_slice()[last].base_offset()..)?;
        let mut removed = self.segments.split_off_newest(last + 1);
        // Newest first, so that a crash on the way leaves a shorter log, not one with a gap.
        removed.reverse();
        if !removed.is_empty() {
            self.retire(removed, now)?;
            sync_dir(&*self.disk, &self.dir)?;
        }

        // The batch that contains `target` is removed whole, so the log may end below `target`, but not below its
        // start.
        let active = self.segments.active_mut();
        let end = match active.translate_offset(target)? {
            Some(batch) => batch.base_offset.max(self.log_start_offset).min(target),
            None => target,
        };
        active.truncate_to(target, now)?;
        active.flush()?;

        self.log_end_offset = end;
        self.copied_end_offset = self.copied_end_offset.map(|copied| copied.min(end));
        self.recovery_point = self.recovery_point.min(end);
        self.log_start_offset = self.log_start_offset.min(end);
        self.leader_epochs.truncate_from_end(end);
        self.leader_epochs.flush()?;
        self.rebuild_producers(checkpoint, now)?;
        // Transactions whose markers were removed are open again.
        let decided = self.producers.first_undecided_offset().unwrap_or(end);
        self.decided_point = self.decided_point.min(decided);
        self.follow_log_end_with_high_watermark();
        self.update_first_unstable_offset();
        self.close_index_files(last);

        self.trim_damage();
        if self.damage.holes().last().is_some_and(|hole| hole.end == end) {
            // Without a last batch, only the name of a segment shows where the log ends.
            self.roll(now)?;
        }
        Ok(())
    }

    pub(super) fn restart_at(
        &mut self,
        new_offset: Offset,
        log_start_offset: Offset,
        remote: Option<&RemoteStart>,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        self.touched = true;
        // A start offset above 0 must not be lost either.
        self.anchor()?;
        self.segments_version += 1;
        self.unsynced.note_truncation();
        self.prepare_rewrite()?;
        self.unlist_segments(..)?;
        let mut names = Vec::new();
        for segment in self.segments.as_mut_slice().iter_mut().rev() {
            segment.change_state(FileState::Deleted)?;
            names.extend(segment_file_names(segment.base_offset()));
        }
        self.producers.truncate_fully_and_start_at(new_offset)?;
        // The removal of the old segments must be durable before the new one exists.
        sync_dir(&*self.disk, &self.dir)?;
        if let Some(remote) = remote {
            // The new segment must never exist without them. Without a segment, loading drops them.
            self.leader_epochs.replace(&remote.epochs);
            self.leader_epochs.truncate_from_end(new_offset);
            self.leader_epochs.truncate_from_start(log_start_offset);
            self.leader_epochs.flush()?;
            self.producers.start_with(remote.producers.clone(), now)?;
            sync_dir(&*self.disk, &self.dir)?;
        }
        let segment = self.create_segment(new_offset, now)?;
        self.segments.replace_all(segment);
        self.delete_later(names, now);
        self.copied_end_offset = None;

        if remote.is_none() {
            self.leader_epochs.clear();
            self.leader_epochs.flush()?;
        }
        sync_dir(&*self.disk, &self.dir)?;

        self.log_end_offset = new_offset;
        self.log_start_offset = log_start_offset;
        self.recovery_point = self.recovery_point.min(new_offset);
        self.decided_point = self.decided_point.min(new_offset);
        self.producers.take_snapshot()?;
        self.set_high_watermark(self.log_end_offset_metadata());
        self.trim_damage();
        self.close_index_files(0);
        Ok(())
    }

    /// Renames the files of deleted segments, and the producer snapshots at their base offsets, and schedules their
    /// removal. Only a sync of the directory makes this durable.
    pub(super) fn retire(&mut self, segments: Vec<Segment>, now: Timestamp) -> Result<(), StorageError> {
        let base_offsets = || segments.iter().map(Segment::base_offset);
        if let Some((first, last)) = base_offsets().min().zip(base_offsets().max()) {
            self.unlist_segments(first..=last)?;
        }

        let mut names = Vec::with_capacity(5 * segments.len());
        for mut segment in segments {
            segment.change_state(FileState::Deleted)?;
            names.extend(segment_file_names(segment.base_offset()));
            if self.producers.mark_snapshot_deleted(segment.base_offset())?.is_some() {
                names.push(deleted_name(segment.base_offset(), FileKind::ProducerSnapshot));
            }
        }
        self.delete_later(names, now);
        Ok(())
    }

    /// Schedules the removal of renamed files after `file.delete.delay.ms`.
    pub(super) fn delete_later(&mut self, names: Vec<FileName>, now: Timestamp) {
        let due = Timestamp(now.0.saturating_add(self.config.file_delete_delay_ms));
        self.deletions.push(stay_from(now)..due, names);
        self.note_activity();
    }
}

/// Names of the files of a deleted segment; some of them may not exist.
pub(super) fn segment_file_names(base_offset: Offset) -> impl Iterator<Item = FileName> {
    let kinds = [FileKind::Log, FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];
    kinds.into_iter().map(move |kind| deleted_name(base_offset, kind))
}

pub(super) fn deleted_name(offset: Offset, kind: FileKind) -> FileName {
    FileName { offset, kind, state: FileState::Deleted }
}
