//! What the cleaner needs from a log: the bounds of its segments, and replacing segments with a cleaned one.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_forget::Run;
use ottla_record::{Offset, ProducerId, Timestamp};

use super::Log;
use super::deletions::DeletionJob;
use super::directory::sync_dir;
use super::error::StorageError;
use super::inventory::ListedSegment;
use super::truncate::{deleted_name, segment_file_names};
use crate::cleaner::LastRecord;
use crate::error::{DiskError, SegmentError};
use crate::offsets::LogOffsetMetadata;
use crate::paths::{FileKind, FileName, FileState, QUARANTINE, RECOVERY_CHECKPOINTS, SEGMENT_INVENTORY};
use crate::place::Place;
use crate::producer_state::ProducerStateEntry;
use crate::repair::quarantine;
use crate::segment::{CreateSegment, Segment};

/// Base offset and size of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SegmentBounds {
    pub(crate) base_offset: Offset,
    pub(crate) size: u32,
}

impl Log {
    /// Increases when segments are truncated, deleted, moved or replaced, but not when records are appended.
    pub(crate) fn segments_version(&self) -> u64 {
        self.segments_version
    }

    /// Whether the log is in use and its inactive segments have not changed since this version.
    pub(crate) fn segments_unchanged_since(&self, version: u64) -> bool {
        self.poison.is_none() && self.segments_version == version
    }

    /// Whether no record of this run can be appended any more, unless the log is truncated: they are committed, or a later leader has
    /// written to the log.
    pub fn has_reached(&self, run: &Run) -> bool {
        // Not the latest epoch: a leader's own has no record at first, and goes without a truncation.
        let last_epoch = self.leader_epochs.epoch_for_offset(Offset(self.log_end_offset().0 - 1));
        self.high_watermark.offset > run.last || last_epoch.is_some_and(|epoch| epoch > run.leader_epoch)
    }

    /// How often the log was truncated or repaired since it was opened. After either, it can have records that it had erased.
    pub fn rewrites(&self) -> u64 {
        self.unsynced.truncations + self.repairs
    }

    /// A job that unlinks the quarantine and all files with the suffix `.deleted` for good, to be run without the log's lock.
    pub(crate) fn removal_of_deleted(&self) -> impl FnOnce() -> Result<(), DiskError> + use<> {
        let (disk, dir) = (Arc::clone(&self.disk), Arc::clone(&self.dir));
        move || {
            let listing = disk.list(&dir).map_err(|source| DiskError {
                action: "list",
                path: dir.to_path_buf(),
                source,
            })?;
            let others = listing.iter().filter(|entry| {
                !RECOVERY_CHECKPOINTS.contains(&entry.name.as_str()) && entry.name != SEGMENT_INVENTORY
            });
            let names = others.filter_map(|entry| FileName::parse(&entry.name));
            let names: Vec<_> =
                names.filter(|name| name.state == FileState::Deleted && !name.is_journal_mark()).collect();
            DeletionJob::new(Arc::clone(&disk), &dir, &names).run()?;
            if listing.iter().any(|entry| entry.name == QUARANTINE) {
                quarantine::clear(&*disk, &dir)?;
            }
            // Also without any: another thread, or the start of the node, may have removed them without a sync.
            sync_dir(&*disk, &dir)
        }
    }

    /// Ends a running cleaning, because the segments must not change now.
    pub(crate) fn abort_cleaning(&mut self) {
        self.segments_version += 1;
    }

    /// All segments, the active one last.
    pub(crate) fn segment_bounds(&self) -> Vec<SegmentBounds> {
        let bounds =
            |segment: &Segment| SegmentBounds { base_offset: segment.base_offset(), size: segment.size() };
        self.segments.as_slice().iter().map(bounds).collect()
    }

    /// Runs `ask` on the segment with this base offset; `None` if there is none. See
    /// [`Log::query_segment_and_release`].
    pub(crate) fn query_segment_at<T>(
        &mut self,
        base_offset: Offset,
        ask: impl Fn(&Segment) -> Result<T, SegmentError>,
    ) -> Result<Option<T>, StorageError> {
        self.check_usable()?;
        let Some(index) = self.segment_index(base_offset) else { return Ok(None) };
        self.query_segment_and_release(index, ask).map(Some)
    }

    /// Index of the segment with this base offset.
    pub(super) fn segment_index(&self, base_offset: Offset) -> Option<usize> {
        let found = self.segments.as_slice().binary_search_by_key(&base_offset, Segment::base_offset);
        found.ok()
    }

    /// The last record of each producer, which cleaning must keep.
    pub(crate) fn last_records_of_producers(&self) -> HashMap<ProducerId, LastRecord> {
        let last_record = |entry: &ProducerStateEntry| {
            let last_data_offset = Some(entry.last_data_offset()).filter(|offset| offset.is_some());
            (entry.producer_id(), LastRecord { last_data_offset, producer_epoch: entry.producer_epoch() })
        };
        self.producers.active_producers().map(last_record).collect()
    }

    /// Creates a segment that will replace others. After a failure none of its files may stay: loading treats all
    /// `.swap` files above a `.cleaned` file as incomplete.
    pub(crate) fn create_cleaned_segment(
        &self,
        base_offset: Offset,
        now: Timestamp,
    ) -> Result<Segment, DiskError> {
        let state = FileState::Cleaned;
        let create = CreateSegment { base_offset, state, preallocate: None, now };
        let created = Segment::create(&self.disk, &self.dir, create, self.config.segment());
        if created.is_err() {
            for kind in [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::Log] {
                let name = FileName { offset: base_offset, kind, state };
                Place::new(Arc::clone(&self.disk), Arc::clone(&self.dir), name).remove()?;
            }
        }
        created
    }

    /// A job that makes the names of the partition's files durable, to be run without the log's lock.
    pub(crate) fn directory_sync(&self) -> impl FnOnce() -> Result<(), DiskError> + use<> {
        let (disk, dir) = (Arc::clone(&self.disk), self.shared_dir.clone());
        move || dir.sync(&*disk)
    }

    /// Takes the result of a [`Log::directory_sync`]: if it failed, the log is out of use.
    pub(crate) fn complete_directory_sync(
        &mut self,
        synced: Result<(), DiskError>,
    ) -> Result<(), StorageError> {
        // If the log was deleted meanwhile, its directory may no longer exist.
        self.check_usable()?;
        self.poison_on_failure(synced.map_err(StorageError::from))
    }

    /// Replaces the segments from the one at `cleaned`'s base offset to the one at `last`. The cleaned segment and its
    /// names must be durable. The old files are removed later; slices that were handed out stay readable.
    ///
    /// After a crash, either the old segments or the new one are there: once all names end in `.swap`, loading finishes
    /// the replacement.
    ///
    /// # Panics
    ///
    /// If there are no such segments, or the active one is among them. Check [`Log::segments_unchanged_since`] under
    /// the same lock.
    pub(crate) fn replace_segments(
        &mut self,
        cleaned: Segment,
        last: Offset,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        self.check_usable()?;
        let replaced = self.swap_in(cleaned, last, now);
        self.poison_on_failure(replaced)
    }

    fn swap_in(&mut self, mut cleaned: Segment, last: Offset, now: Timestamp) -> Result<(), StorageError> {
        self.touched = true;
        self.segments_version += 1;
        let base_offset = cleaned.base_offset();
        let listed = ListedSegment::of(&cleaned);
        let first = self.segment_index(base_offset).expect("the first segment to replace is there");
        let last = self.segment_index(last).expect("the last segment to replace is there");

        self.prepare_rewrite()?;
        self.unlist_replaced(listed, self.segments.as_slice()[last].base_offset())?;
        cleaned.change_state(FileState::Swap)?;
        // All files must have the new suffix before the first old one is removed.
        sync_dir(&*self.disk, &self.dir)?;
        self.list_segment(listed)?;

        let mut names = Vec::new();
        for segment in &mut self.segments.as_mut_slice()[first..=last] {
            segment.change_state(FileState::Deleted)?;
            names.extend(segment_file_names(segment.base_offset()));
        }
        // All old ones must be gone before the new one loses its suffix: loading would use both.
        sync_dir(&*self.disk, &self.dir)?;
        cleaned.change_state(FileState::Live)?;

        let replaced = self.segments.replace(first..last + 1, cleaned);
        for segment in replaced.iter().skip(1) {
            if self.producers.mark_snapshot_deleted(segment.base_offset())?.is_some() {
                names.push(deleted_name(segment.base_offset(), FileKind::ProducerSnapshot));
            }
        }
        self.delete_later(names, now);
        // An erasure also replaces segments with records of open transactions.
        let end = self.segments.as_slice()[first + 1].base_offset();
        if self.producers.first_unstable_offset().is_some_and(|unstable| unstable.offset < end) {
            self.producers.forget_positions();
        }
        self.forget_position_within(&replaced);
        Ok(())
    }

    /// Forgets positions of the high watermark and the first unstable offset in segments that are gone.
    fn forget_position_within(&mut self, replaced: &[Segment]) {
        let is_gone = |metadata: &LogOffsetMetadata| {
            metadata.position.is_some_and(|position| {
                replaced.iter().any(|segment| segment.base_offset() == position.segment_base_offset)
            })
        };
        if is_gone(&self.high_watermark) {
            self.high_watermark = LogOffsetMetadata::offset_only(self.high_watermark.offset);
        }
        if let Some(unstable) = self.first_unstable_offset.as_mut().filter(|unstable| is_gone(unstable)) {
            *unstable = LogOffsetMetadata::offset_only(unstable.offset);
        }
    }
}
