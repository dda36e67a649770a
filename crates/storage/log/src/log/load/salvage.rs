//! Loading a replica whose files are damaged.
//!
//! Apache Kafka ends a log at its first corrupt batch. The batches behind that may be the last intact copies, so a replica keeps them, and
//! notes a hole for the [repair](crate::repair).

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use ottla_io::OpenMode;
use ottla_record::{LeaderEpoch, Offset};

use super::super::damage::Damage;
use super::super::directory::sync_dir;
use super::super::error::StorageError;
use super::super::inventory::{ListedSegment, unflushed_size};
use super::Loader;
use crate::error::{DiskError, SegmentError};
use crate::header_checksums::HeaderChecksum;
use crate::index::AbortedTransaction;
use crate::leader_epoch::LeaderEpochCache;
use crate::paths::{FileName, FileState};
use crate::repair::quarantine;
use crate::segment::{CreateSegment, EPOCH_AT, Findings, Recovered, Segment, SegmentReader, Survey};

/// What distinguishes damage from the traces of a crash.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Salvage {
    /// Whether other brokers have replicas.
    pub(crate) is_replicated: bool,
    /// Whether the machine has failed, so that unsynced writes may be lost.
    pub(crate) lost_unsynced: bool,
    /// The offset in the checkpoint of high watermarks.
    pub(crate) high_watermark: Offset,
    /// The cleaner has left no gaps from this offset on.
    pub(crate) clean_to: Offset,
    /// The checksum that was stored with that high watermark.
    pub(crate) last_header: Option<HeaderChecksum>,
}

/// What the attempts to load a log have in common.
#[derive(Debug)]
pub(super) struct Salvaging {
    pub(super) options: Option<Salvage>,
    pub(super) damage: Damage,
    /// The entries of the inventory, ascending.
    pub(super) listed: Vec<ListedSegment>,
    /// The segments at the last clean shutdown, which may be outdated.
    pub(super) closed: Vec<ListedSegment>,
    /// The segments that have only valid batches left.
    pub(super) done: BTreeSet<Offset>,
}

impl Loader<'_> {
    /// Damage below this offset leaves a hole in the segment with this base offset. Later damage ends the log, so that an only replica keeps a prefix
    /// of its records after a power loss.
    fn holes_end(&self, base_offset: Offset) -> Offset {
        match self.salvaging.options {
            None => Offset(0),
            Some(salvage)
                if salvage.is_replicated
                    || self.options.clean_shutdown
                    || self.listed_size(base_offset).is_some() =>
            {
                Offset(i64::MAX)
            }
            Some(salvage) if salvage.lost_unsynced => self.recovery_point,
            Some(salvage) => self.recovery_point.max(salvage.high_watermark),
        }
    }

    /// The argument of [`Segment::recover_after`].
    pub(super) fn salvage_end(&self, index: usize) -> Offset {
        let base_offset = self.segments[index].base_offset();
        if self.salvaging.done.contains(&base_offset) { Offset(0) } else { self.holes_end(base_offset) }
    }

    fn entry(&self, base_offset: Offset) -> Option<ListedSegment> {
        let listed = &self.salvaging.listed;
        Some(listed[listed.binary_search_by_key(&base_offset, |listed| listed.base_offset).ok()?])
    }

    /// The size of a segment that is listed as flushed.
    fn listed_size(&self, base_offset: Offset) -> Option<u32> {
        let entry = self.entry(base_offset)?;
        (entry.size > 0 && unflushed_size(entry).is_none()).then_some(entry.size)
    }

    /// Whether a segment is listed as flushed, and still has that size. Its gaps are then no damage, even if the cleaner's checkpoint was removed.
    pub(super) fn has_listed_size(&self, index: usize) -> bool {
        self.segments
            .get(index)
            .is_some_and(|segment| self.listed_size(segment.base_offset()) == Some(segment.size()))
    }

    fn is_shortened(&self, segment: &Segment) -> bool {
        self.listed_size(segment.base_offset()).is_some_and(|size| segment.size() < size)
    }

    /// Puts empty segments in the place of missing ones. Fails with [`SegmentError::Batch`] if a segment was shortened.
    pub(super) fn check_inventory(&mut self) -> Result<(), StorageError> {
        let Some(salvage) = self.salvaging.options else { return Ok(()) };
        let mut expected: BTreeSet<Offset> = self.summary.missing_segments.iter().copied().collect();
        expected.extend(self.salvaging.listed.iter().map(|listed| listed.base_offset));
        self.expect_listed_aborts();
        let listed = &self.salvaging.listed;
        let is_unchanged =
            self.segments.len() > listed.len()
                && self.segments.iter().zip(listed).all(|(segment, listed)| {
                    listed.aborts.is_some() && ListedSegment::of(segment) == *listed
                });

        for base_offset in expected.into_iter().rev() {
            let Err(index) = self.segments.binary_search_by_key(&base_offset, Segment::base_offset) else {
                continue;
            };
            match self.segments.get(index).map(Segment::base_offset) {
                Some(next) if next <= self.options.log_start_offset => {}
                Some(next) if base_offset < self.holes_end(base_offset) => {
                    self.replace_missing(index, base_offset..next)?
                }
                // After a clean shutdown, the recovery point shows whether the segment had records.
                _ if self.options.clean_shutdown => {}
                _ if salvage.lost_unsynced && self.listed_size(base_offset).is_none() => {}
                _ => self.note_damage(|damage| damage.lacks_tail = true),
            }
        }

        let is_due = |segment: &&Segment| {
            self.is_shortened(segment) && !self.salvaging.done.contains(&segment.base_offset())
        };
        if let Some(segment) = self.segments.iter().find(is_due) {
            return Err(segment
                .reader()?
                .corrupt(segment.size(), "the file is shorter than expected".to_owned())
                .into());
        }

        if is_unchanged && self.inventory.may_exist && !self.salvaging.listed.is_empty() {
            self.inventory.listed = self.salvaging.listed.len();
            return Ok(());
        }

        let rolled = &self.segments[..self.segments.len().saturating_sub(1)];
        let new_size = |listed: ListedSegment| {
            let index = rolled.binary_search_by_key(&listed.base_offset, Segment::base_offset).ok()?;
            // Recovery has yet to compare the size of an unflushed segment.
            Some(if unflushed_size(listed).is_some() {
                listed.size
            } else {
                listed.size.min(rolled[index].size())
            })
        };
        Ok(self.inventory.revise(&*self.disk, &self.dir, new_size, &[])?)
    }

    /// Has a transaction index rebuilt if its file was removed or changed since its segment was listed.
    fn expect_listed_aborts(&mut self) {
        for listed in self.salvaging.closed.iter().chain(&self.salvaging.listed) {
            let size = unflushed_size(*listed).unwrap_or(listed.size);
            if let Some(checksum) = listed.aborts
                && let Ok(index) =
                    self.segments.binary_search_by_key(&listed.base_offset, Segment::base_offset)
                && self.segments[index].size() == size
            {
                self.segments[index].expect_aborts(checksum);
            }
        }
    }

    /// The empty segment keeps the start offset and the producer snapshot of the missing one.
    fn replace_missing(&mut self, index: usize, offsets: Range<Offset>) -> Result<(), DiskError> {
        let base_offset = offsets.start;
        self.add_hole(offsets);
        self.salvaging.done.insert(base_offset);

        let create =
            CreateSegment { base_offset, state: FileState::Live, preallocate: None, now: self.options.now };
        let mut segment = Segment::create(&self.disk, &self.dir, create, self.options.config.segment())?;
        segment.release()?;
        self.segments.insert(index, segment);
        sync_dir(&*self.disk, &self.dir)
    }

    /// Whether compaction can be the cause of a gap.
    pub(super) fn may_have_gaps(&self) -> bool {
        // After a power loss, a torn segment is the more likely cause.
        let lost_unsynced = self.salvaging.options.is_none_or(|salvage| salvage.lost_unsynced);
        self.options.was_compacted
            || self.options.config.cleanup_policy.compact
            || self.salvaging.damage.has_copied_gaps && !lost_unsynced
    }

    /// Whether a segment that is listed as unflushed was longer at its roll.
    fn was_longer(&self, segment: &Segment) -> bool {
        self.entry(segment.base_offset()).and_then(unflushed_size).is_some_and(|size| segment.size() < size)
    }

    /// The entries of a segment's transaction index, if they are evidence of its markers. Recovery replaces the index.
    pub(super) fn indexed_aborts(&self, index: usize) -> Vec<AbortedTransaction> {
        // After a power loss, the index may have entries of truncated records.
        if self.salvaging.options.is_none_or(|salvage| salvage.lost_unsynced) {
            return Vec::new();
        }
        self.segments[index].transaction_index().all().unwrap_or_default()
    }

    /// Notes a hole for the gaps within a recovered segment that compaction cannot explain. The cleaner keeps the markers of `aborts`.
    pub(super) fn note_removed_batches(
        &mut self,
        index: usize,
        recovered: &Recovered,
        aborts: &[AbortedTransaction],
    ) -> Result<(), SegmentError> {
        let Some(salvage) = self.salvaging.options else { return Ok(()) };
        let segment = &self.segments[index];
        let has_its_end =
            self.segments.get(index + 1).map(Segment::base_offset) == Some(recovered.next_offset);
        let was_longer = has_its_end && self.was_longer(segment);
        let is_uncleaned =
            !self.may_have_gaps() && !self.has_listed_size(index) || index + 1 == self.segments.len();
        let is_dense = is_uncleaned && !self.salvaging.damage.has_copied_gaps;
        // Other software copies gaps without a trace. So only a recent gap counts, and only if another replica can disprove it.
        let is_unexpected = |gap: &Range<Offset>| {
            salvage.is_replicated && is_dense && gap.start >= self.options.recovery_point
        };
        let mut holes: Vec<_> =
            recovered.gaps.iter().filter(|gap| was_longer || is_unexpected(gap)).collect();

        let markers = aborts.iter().map(|entry| entry.last_offset);
        for marker in markers.filter(|marker| recovered.gaps.may_contain(*marker)) {
            if segment.translate_offset(marker)?.is_some_and(|next| next.base_offset > marker) {
                holes.push(marker..marker + 1);
            }
        }

        for hole in holes {
            self.add_hole(hole.start.max(self.options.log_start_offset)..hole.end);
        }
        Ok(())
    }

    /// Notes a hole if records are missing between a recovered segment and the next one. Returns whether the log has a hole there.
    pub(super) fn bridges_gap(&mut self, index: usize, recovered: &Recovered) -> bool {
        let Some(next) = self.segments.get(index + 1).map(Segment::base_offset) else { return false };
        let gap = recovered.next_offset..next;
        let base_offset = self.segments[index].base_offset();
        if gap.is_empty() || next <= self.options.log_start_offset {
            return false;
        }

        // Another replica can tell whether compaction has left the gap.
        let may_be_torn = |salvage: Salvage| {
            salvage.is_replicated
                && salvage.lost_unsynced
                && next > salvage.clean_to
                && self.listed_size(base_offset).is_none()
        };
        let is_missing = self.was_longer(&self.segments[index])
            || self.has_gap_after(index, recovered)
            || self.salvaging.options.is_some_and(may_be_torn);
        if is_missing && gap.start < self.holes_end(base_offset) {
            self.add_hole(gap.clone());
        }
        self.salvaging.damage.hole_from(gap.start).is_some_and(|hole| hole.start < gap.end)
    }

    /// The lowest epoch that the first batch of a segment may have. Batches from before Kafka 0.11 have none.
    fn epoch_before(&self, segment: &Segment) -> Option<LeaderEpoch> {
        let known = self.leader_epochs.epoch_for_offset(Offset(segment.base_offset().0 - 1));
        (segment.first_epoch() != Some(LeaderEpoch::NONE)).then(|| known.unwrap_or(LeaderEpoch(0)))
    }

    /// The index of the next segment with batches, and the epoch of its first one.
    fn first_epoch_after(&self, index: usize) -> Option<(usize, LeaderEpoch)> {
        let next = (index + 1..self.segments.len()).find(|next| self.segments[*next].size() > 0)?;
        Some((next, self.segments[next].first_epoch().filter(|epoch| *epoch != LeaderEpoch::NONE)?))
    }

    /// Fails if the leader epoch falls after a recovered segment. No checksum covers it, and one that is too high would apply to all later records.
    pub(super) fn check_epoch_order(&self, index: usize, recovered: &Recovered) -> Result<(), StorageError> {
        if self.salvaging.options.is_none() || recovered.valid_bytes == 0 {
            return Ok(());
        }
        let last_offset = Offset(recovered.next_offset.0 - 1);
        let last = self.leader_epochs.epoch_for_offset(last_offset);
        let Some((next, epoch)) = self.first_epoch_after(index).filter(|(_, epoch)| Some(*epoch) < last)
        else {
            return Ok(());
        };

        let stored = LeaderEpochCache::open(Arc::clone(&self.disk), Arc::clone(&self.dir));
        let is_confirmed = stored.is_ok_and(|stored| stored.epoch_for_offset(last_offset) == last);
        let (suspect, position) = if is_confirmed { (next, 0) } else { (index, recovered.valid_bytes) };
        if last_offset >= self.salvage_end(suspect) {
            return Ok(());
        }
        Err(self.segments[suspect]
            .reader()?
            .corrupt(position, format!("leader epoch {epoch} follows a higher one"))
            .into())
    }

    /// Fails if the checkpoints contradict the end of the last segment, which no later batch can confirm.
    pub(super) fn check_last_offset(&self) -> Result<(), StorageError> {
        let Some(last) =
            self.segments.last().filter(|last| !self.salvaging.done.contains(&last.base_offset()))
        else {
            return Ok(());
        };
        let closed_at = Some(self.options.recovery_point).filter(|end| {
            self.options.clean_shutdown && self.salvaging.options.is_some() && *end > Offset(0)
        });
        match closed_at.filter(|end| *end != self.log_end_offset).or_else(|| self.former_end(last)) {
            Some(end) => {
                Err(last.reader()?.corrupt(last.size(), format!("the log ended at offset {end}")).into())
            }
            None => Ok(()),
        }
    }

    /// The end offset according to the checkpoints, if the last batch would end there but for a wrong offset.
    fn former_end(&self, last: &Segment) -> Option<Offset> {
        let salvage = self.salvaging.options?;
        let known = self.options.recovery_point.max(salvage.high_watermark);
        if known == self.log_end_offset || known <= last.base_offset() {
            return None;
        }

        let mut scanner = last.scan(last.offset_index().lookup(Offset(known.0 - 2)).ok()?.position);
        let mut floor = last.base_offset();
        while floor < known {
            let header = scanner.next().ok()??.header;
            if scanner.position() == last.size() {
                return (header.base_offset != floor
                    && known - floor == i64::from(header.last_offset_delta) + 1)
                    .then_some(known);
            }
            // No checksum covers the offset, so it may be any number.
            floor = Some(header.next_offset()).filter(|next| *next > floor)?;
        }
        None
    }

    /// Removes the corrupt bytes and the indexes of the segment of this error, for the next attempt to load the log.
    pub(super) fn salvage(&mut self, error: SegmentError) -> Result<(), StorageError> {
        let path = match &error {
            SegmentError::Batch(error) => error.path.clone(),
            SegmentError::Index(error) => error.path.with_extension("log"),
            _ => return Err(error.into()),
        };
        let index = self.segments.iter().position(|segment| segment.log_place().path() == path);
        let is_new = |index: &usize| {
            self.salvaging.options.is_some()
                && self.salvaging.done.insert(self.segments[*index].base_offset())
        };
        let Some(index) = index.filter(is_new) else { return Err(error.into()) };
        tracing::error!(%error, "a segment is damaged; its valid batches are kept");

        let segment = &self.segments[index];
        let next = self.segments.get(index + 1).map(Segment::base_offset);
        let end = next.or_else(|| self.former_end(segment));
        // The failed attempt may have taken a corrupt epoch from a batch.
        let epochs = LeaderEpochCache::open(Arc::clone(&self.disk), Arc::clone(&self.dir));
        let survey = Survey {
            reader: segment.reader()?,
            bytes: 0..segment.size(),
            offsets: segment.base_offset()
                ..end.unwrap_or_else(|| Offset(segment.base_offset().0.saturating_add(1 << 31))),
            epochs: epochs.map(|epochs| epochs.entries().to_vec()).unwrap_or_default(),
            epochs_end: self.options.recovery_point,
            neighbours: [self.epoch_before(segment), self.first_epoch_after(index).map(|(_, epoch)| epoch)],
        };
        let findings = survey.run(&mut |_| ControlFlow::Continue(()))?.unwrap_or_default();

        let (valid_end, end_offset) = findings.end;
        // The index may be the only evidence that an unlisted segment was longer.
        let lacks_end = valid_end < segment.size()
            || self.is_shortened(segment)
            || matches!(error, SegmentError::Index(_));
        let closed_at = self.options.clean_shutdown.then_some(self.options.recovery_point);
        let has_its_end = next.or(closed_at) == Some(end_offset);
        let lacks_tail = next.is_none() && self.is_shortened(segment) && !has_its_end;
        // If neither a flaw nor its end explains why the file is shorter, whole batches were removed from it.
        let lacks_batches = self.is_shortened(segment) && has_its_end && findings.flaws.is_empty();

        let inner =
            findings.flaws.iter().filter(|flaw| flaw.bytes.end < valid_end).map(|flaw| flaw.offsets.clone());
        let removed = findings.gaps.iter().filter(|_| lacks_batches);
        let removed = removed.chain(findings.removed_aborts(&self.indexed_aborts(index)));
        for hole in inner.chain(removed).chain(next.filter(|_| lacks_end).map(|next| end_offset..next)) {
            self.add_hole(hole);
        }
        if lacks_tail {
            self.note_damage(|damage| damage.lacks_tail = true);
        }

        self.checkpoints.may_exist = true;
        self.checkpoints.discard(&*self.disk, &self.dir)?;
        self.segments[index].remove_indexes()?;
        sync_dir(&*self.disk, &self.dir)?;
        if !findings.is_intact() {
            self.salvaging.damage.store(&*self.disk, &self.dir)?;
            self.salvaging.damage.has_quarantine = true;
            quarantine::keep(&survey.reader, self.options.now);
            self.keep_valid_batches(&survey.reader, &findings)?;
        }
        Ok(())
    }

    fn keep_valid_batches(&self, reader: &SegmentReader, findings: &Findings) -> Result<(), DiskError> {
        let mut place =
            reader.place().sibling(FileName { state: FileState::Cleaned, ..reader.place().name() });
        let file = place.open(OpenMode::Truncate)?;
        let failed = |source| place.failed("write", source);

        let mut size = 0;
        for run in findings.valid_runs() {
            reader.copy_to(run.clone(), &*file, size)?;
            for (position, epoch) in findings.epochs.range(run.clone()) {
                let position = size + position - run.start + EPOCH_AT;
                file.write_all_at(&epoch.0.to_be_bytes(), position.into()).map_err(failed)?;
            }
            size += run.end - run.start;
        }

        file.sync().map_err(failed)?;
        place.rename(FileState::Live)?;
        sync_dir(&*self.disk, &self.dir)
    }

    /// Notes if the log ends below an offset that it had reached.
    pub(super) fn check_tail(&mut self) {
        let Some(salvage) = self.salvaging.options else { return };
        let lacks_flushed = self.summary.lost_flushed.is_some();
        let lacks_committed = self.log_end_offset < salvage.high_watermark;
        let were_durable = lacks_flushed || !salvage.lost_unsynced || self.options.config.flush_messages == 1;

        // A crash after a truncation also leaves the recovery point too high, but such records were not committed.
        if lacks_flushed && self.options.clean_shutdown || lacks_committed && were_durable {
            let end = salvage.high_watermark.max(self.options.recovery_point);
            tracing::error!(dir = %self.dir.display(), first = %self.log_end_offset, %end, "this replica has lost the end of its log");
            self.note_damage(|damage| damage.lacks_tail = true);
        }
    }

    /// Notes from where on the leader epochs of a damaged log come from its batches, since their file has none or others.
    pub(super) fn check_epochs(&mut self, log_start_offset: Offset) {
        if !self.salvaging.damage.needs_repair() {
            return;
        }

        let stored = LeaderEpochCache::open(Arc::clone(&self.disk), Arc::clone(&self.dir));
        let first_unsure = match stored.ok().filter(|stored| !stored.entries().is_empty()) {
            Some(mut stored) => {
                stored.truncate_from_end(self.log_end_offset);
                stored.truncate_from_start(log_start_offset);
                let is_only_behind = self.leader_epochs.entries().starts_with(stored.entries());
                stored.first_difference(&self.leader_epochs).map(|offset| {
                    // Each roll and each flush has stored the epochs below its offset.
                    let was_stored = offset == self.options.recovery_point
                        || self.segments.binary_search_by_key(&offset, Segment::base_offset).is_ok();
                    if is_only_behind && was_stored { offset } else { Offset(offset.0 - 1) }
                })
            }
            None => Some(Offset(0)),
        };
        self.note_damage(|damage| {
            damage.unsure_epochs_from = damage.unsure_epochs_from.into_iter().chain(first_unsure).min()
        });
    }

    fn add_hole(&mut self, hole: Range<Offset>) {
        if !hole.is_empty() {
            tracing::error!(dir = %self.dir.display(), first = %hole.start, end = %hole.end, "this replica lacks the records between these offsets");
            self.note_damage(|damage| damage.add_hole(hole));
        }
    }

    fn note_damage(&mut self, change: impl FnOnce(&mut Damage)) {
        self.salvaging.damage.note(&*self.disk, &self.dir, change);
    }
}
