//! Repairs a damaged log from other copies, while it stays in use.
//!
//! 1. [`Repair::remove_corrupt_batches`] rewrites each suspect segment with its valid batches, and keeps the old file in the
//!    [`quarantine`]. The missing offsets become [holes](crate::log::Damage), which no reader can pass.
//! 2. [`Repair::fill_holes`] takes the missing batches from a [`Source`]. Replicas answer with [`read_range`] in any role, so they
//!    restore each other when each is damaged in another place.
//! 3. [`Repair::give_up_holes`] is for the leader, if no source has the records. It stores the loss and writes empty batches, which the
//!    followers take like any others.
//! 4. [`Repair::rebuild_derived_state`] replays the records for the transaction indexes and the producers.
//!
//! Segments are replaced as by the [cleaner](crate::cleaner), which must not run meanwhile. Each step can be repeated after a crash.

mod feed;
mod loss;
mod markers;
mod outcomes;
pub(crate) mod overrides;
pub mod quarantine;
mod rebuild;
mod source;

use std::fmt;
use std::ops::Range;

use ottla_forget::Offsets;
use ottla_record::{Batch, Offset, Timestamp};

pub use loss::GivenUp;
pub use source::{REPLY_BYTES_MAX, RangeReply, RangeRequest, Source, read_range};

use crate::cleaner::{CleanError, CleanStats, Pace, Rewrite};
use crate::error::DiskError;
use crate::log::{LogHandle, lock};
use crate::manager::flush_log;
use crate::segment::{EPOCH_AT, Findings, Segment, SegmentReader, Survey};
use feed::{Feed, Stop};
use overrides::Overrides;

const IO_BUFFER_BYTES: usize = 256 << 10;

/// If a segment has more holes, it is rewritten once with everything from the first to the last one.
const SEPARATE_HOLES_MAX: usize = 3;

/// What a repair must know beside its log.
#[derive(Debug, Clone, Copy)]
pub struct RepairOptions<'a> {
    /// The records of all erasure orders, which are not restored.
    pub erased: &'a Offsets,
    /// The first dirty offset; `None` if the log was never cleaned.
    pub clean_to: Option<Offset>,
    /// Now.
    pub now: Timestamp,
}

/// One attempt to repair a log. Its methods fail with [`CleanError::Changed`] once others have changed the segments.
pub struct Repair<'a> {
    rewrite: Rewrite<'a>,
    options: RepairOptions<'a>,
    copied_bytes: u64,
}

impl fmt::Debug for Repair<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Repair").field("options", &self.options).finish_non_exhaustive()
    }
}

/// The result of copying from one source until it stops.
struct Copied {
    offsets: Range<Offset>,
    /// Whether the source had a record at each of these offsets.
    is_dense: bool,
    /// The commit markers that the copied batches list.
    overrides: Overrides,
    stop: Option<Stop>,
}

impl<'a> Repair<'a> {
    /// Begins an attempt.
    pub fn new(handle: &'a LogHandle, options: RepairOptions<'a>, pace: &'a mut Pace<'a>) -> Self {
        let mut log = lock(handle);
        log.trim_damage();

        let rewrite = Rewrite {
            handle,
            now: options.now,
            version: log.segments_version(),
            io_buffer_bytes: IO_BUFFER_BYTES,
            pace,
            stats: CleanStats::default(),
        };
        Self { rewrite, options, copied_bytes: 0 }
    }

    /// The size of the largest segment that it must rewrite.
    pub fn room_bytes(&self) -> u64 {
        let log = lock(self.rewrite.handle);
        let damage = log.damage();
        let offsets = damage
            .suspects
            .iter()
            .chain(damage.overrides.keys())
            .copied()
            .chain(damage.holes().iter().map(|hole| hole.start));
        offsets.map(|offset| log.segment_at(offset).size()).max().unwrap_or(0).into()
    }

    /// The bytes that it has taken from sources.
    pub fn copied_bytes(&self) -> u64 {
        self.copied_bytes
    }

    /// The offsets that are still missing.
    pub fn holes(&self) -> Vec<Range<Offset>> {
        lock(self.rewrite.handle).damage().holes().to_vec()
    }

    /// Rewrites the suspect segments with their valid batches. Returns the number of those that had others.
    ///
    /// A segment without a corrupt batch is rewritten, too: its index is wrong then, or only the page cache still has the right bytes.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn remove_corrupt_batches(&mut self) -> Result<u64, CleanError> {
        let suspects = self.rewrite.unchanged(|log| Ok(log.damage().suspects.clone()))?;
        // All holes are stored first, so that a crash during the rewrites forgets none of them.
        let marked = suspects.iter().map(|base_offset| self.mark_holes(*base_offset)).collect();
        let findings: Vec<Findings> = self.rewrite.conclude(marked)?;

        for (base_offset, findings) in suspects.into_iter().zip(&findings) {
            let rewritten = self.keep_valid_batches(base_offset, findings);
            self.rewrite.conclude(rewritten)?;
        }

        // An earlier attempt may have been interrupted.
        let applied = self.apply_overrides();
        self.rewrite.conclude(applied)?;
        Ok(findings.iter().filter(|findings| !findings.is_intact()).count() as u64)
    }

    fn mark_holes(&mut self, base_offset: Offset) -> Result<Findings, CleanError> {
        self.rewrite.unchanged(|log| Ok(log.list_suspect(base_offset)?))?;
        // This creates a removed file again, which the flush needs.
        self.rewrite.unchanged(|log| Ok(log.segment_at(base_offset).lenient_reader()?))?;
        let offsets = self.close_segment(base_offset)?;
        let survey = self.rewrite.unchanged(|log| {
            let segment = log.segment_at(base_offset);
            Ok(log.survey(segment.lenient_reader()?, 0..segment.size()))
        })?;
        let findings = survey.run(self.rewrite.pace)?.ok_or(CleanError::Stopped)?;
        let aborts =
            self.rewrite.unchanged(|log| Ok(log.segment_at(base_offset).transaction_index().all()))?;
        let mut removed = removed_batches(&survey, &findings)?;
        removed.extend(findings.removed_aborts(&aborts.unwrap_or_default()));
        let mut may_hide_marker = !removed.is_empty();
        for flaw in &findings.flaws {
            may_hide_marker |= survey.may_hide_marker(flaw)?;
        }

        self.rewrite.unchanged(|log| {
            log.damage_mut().lacks_aborts |= log.may_lack_aborts(base_offset, &findings, may_hide_marker);
            for flaw in &findings.flaws {
                tracing::error!(
                    file = %survey.reader.place().path().display(), position = flaw.bytes.start, bytes = flaw.bytes.len(),
                    first = %flaw.offsets.start, end = %flaw.offsets.end, "the records between these offsets are corrupt or missing"
                );
            }
            Ok(log.store_damage(|damage| {
                findings.flaws.iter().for_each(|flaw| damage.add_hole(flaw.offsets.clone()));
                removed.into_iter().for_each(|gap| damage.add_hole(gap));
                damage.add_stale(offsets);
                damage.has_wrong_epochs |= findings.doubts_epochs;
                damage.has_quarantine |= !findings.is_intact();
            })?)
        })?;
        Ok(findings)
    }

    fn keep_valid_batches(&mut self, base_offset: Offset, findings: &Findings) -> Result<(), CleanError> {
        let reader = self.rewrite.unchanged(|log| Ok(log.segment_at(base_offset).lenient_reader()?))?;
        if !findings.is_intact() {
            quarantine::keep(&reader, self.options.now);
        }

        self.replace_segment(base_offset, |rewrite, new| {
            copy_valid_batches(rewrite, new, &reader, findings)
        })?;
        let mut log = lock(self.rewrite.handle);
        log.damage_mut().suspects.remove(&base_offset);
        log.trim_damage();
        Ok(())
    }

    /// Takes all missing records that the source has. Returns the reason if it could not answer.
    ///
    /// A source that ends within the compacted part of this log may lack tombstones, so it is only used as the last resort.
    ///
    /// # Errors
    ///
    /// See [`CleanError`].
    pub fn fill_holes(
        &mut self,
        source: &mut dyn Source,
        is_last_resort: bool,
    ) -> Result<Option<String>, CleanError> {
        let holes = if is_last_resort { self.holes() } else { self.joined_holes() };
        if holes.is_empty() || !is_last_resort && self.lags(source) {
            return Ok(None);
        }

        let filled = self.fill(source, &holes);
        self.rewrite.conclude(filled)
    }

    fn holes_by_segment(&self) -> Vec<Vec<Range<Offset>>> {
        let log = lock(self.rewrite.handle);
        // A source is asked to prove its history only for a hole at the end of a range.
        let groups = log.damage().holes().chunk_by(|hole, next| {
            next.start < log.segment_offsets(hole.start).end && log.hole_before_epoch(hole.end).is_none()
        });
        groups.map(<[_]>::to_vec).collect()
    }

    fn joined_holes(&self) -> Vec<Range<Offset>> {
        let mut joined = Vec::new();
        for group in self.holes_by_segment() {
            match &group[..] {
                [first, .., last] if group.len() > SEPARATE_HOLES_MAX => joined.push(first.start..last.end),
                _ => joined.extend(group),
            }
        }
        joined
    }

    fn lags(&self, source: &mut dyn Source) -> bool {
        self.cleaned_end().filter(|end| *end > Offset(0)).is_some_and(|end| {
            source.read(&RangeRequest { offsets: Offset(end.0 - 1)..end, later_epoch: None })
                == RangeReply::END
        })
    }

    /// The offset below which the cleaner may have removed records. An earlier repair has moved the first dirty offset to the start.
    fn cleaned_end(&self) -> Option<Offset> {
        let log = lock(self.rewrite.handle);
        let clean_to = self.options.clean_to?;
        Some(if clean_to > log.log_start_offset() {
            clean_to.min(log.log_end_offset())
        } else {
            log.active_segment_base_offset()
        })
    }

    fn fill(
        &mut self,
        source: &mut dyn Source,
        holes: &[Range<Offset>],
    ) -> Result<Option<String>, CleanError> {
        let is_compacted =
            lock(self.rewrite.handle).config().cleanup_policy.compact || self.options.clean_to.is_some();
        // The holes of a compacted log stay open until it is aligned.
        for holes in holes.chunks(if is_compacted { holes.len() } else { 1 }) {
            let mut parts = Vec::new();
            let mut unavailable = self.copy_all(source, holes, &mut parts)?;
            if is_compacted && unavailable.is_none() {
                unavailable = self.align_compaction(source, &parts)?;
            }

            if !is_compacted || unavailable.is_none() {
                parts.iter().try_for_each(|part| self.close_hole(&part.offsets, &part.overrides))?;
            }
            if unavailable.is_some() {
                return Ok(unavailable);
            }
        }
        Ok(None)
    }

    /// Replicas compact independently, and a mixture of two could revive a deleted key or an aborted record. If this log has removed a
    /// tombstone or marker behind a copied part, it needs that again. If the source has removed one, this log must lose the records before
    /// it, too. So it takes these ranges from the same source.
    fn align_compaction(
        &mut self,
        source: &mut dyn Source,
        parts: &[Copied],
    ) -> Result<Option<String>, CleanError> {
        let Some(first) = parts.first() else { return Ok(None) };
        let start = lock(self.rewrite.handle).local_start_offset();
        let last_sparse = parts.iter().rfind(|part| !part.is_dense).map(|part| part.offsets.start);
        let is_dirty = self.options.clean_to.is_some_and(|clean_to| clean_to <= start);

        let before = (last_sparse.is_some() || is_dirty).then_some(start..first.offsets.start);
        let behind = self.cleaned_end().max(last_sparse).map(|end| first.offsets.end..end);
        let ranges: Vec<_> = before.into_iter().chain(behind).filter(|offsets| !offsets.is_empty()).collect();
        for offsets in &ranges {
            self.rewrite
                .unchanged(|log| Ok(log.store_damage(|damage| damage.add_stale(offsets.clone()))?))?;
        }
        self.copy_all(source, &ranges, &mut Vec::new())
    }

    /// Copies each part of the ranges that the source has, and adds it to `parts`. Returns the reason if the source could not answer.
    fn copy_all(
        &mut self,
        source: &mut dyn Source,
        ranges: &[Range<Offset>],
        parts: &mut Vec<Copied>,
    ) -> Result<Option<String>, CleanError> {
        for offsets in ranges {
            let mut start = offsets.start;
            while start < offsets.end {
                let mut copied = self.copy(source, &(start..offsets.end))?;
                let stop = copied.stop.take();
                parts.extend(Some(copied).filter(|copied| !copied.offsets.is_empty()));

                start = match stop {
                    Some(Stop::Unavailable(reason)) => return Ok(Some(reason)),
                    Some(Stop::Lacks(end)) => end,
                    None => offsets.end,
                };
            }
        }
        Ok(None)
    }

    /// Replaces the log's batches at `offsets` with the source's, until the source stops.
    fn copy(&mut self, source: &mut dyn Source, offsets: &Range<Offset>) -> Result<Copied, CleanError> {
        let mut feed = Feed::new(source, &lock(self.rewrite.handle), offsets, self.options.erased);
        while feed.covered.end < offsets.end && feed.stop.is_none() {
            let start = feed.covered.end;
            let segment = self.close_segment(start)?;
            let bounds = segment.start..segment.end.min(offsets.end);
            let mut batches = feed.next(&bounds);
            if feed.covered.end == start {
                break;
            }

            let mut bytes = 0;
            self.replace_segment(segment.start, |rewrite, new| {
                copy_own(rewrite, new, &segment, |batch| batch.last_offset() < feed.covered.start)?;
                loop {
                    bytes += batches.len() as u64;
                    rewrite.append(new, batches)?;
                    if feed.covered.end >= bounds.end || feed.stop.is_some() {
                        break;
                    }
                    batches = feed.next(&bounds);
                }
                copy_own(rewrite, new, &segment, |batch| batch.base_offset >= feed.covered.end)?;
                rewrite.unchanged(|log| {
                    Ok(log.restore_leader_epochs(&feed.epochs, &std::mem::take(&mut feed.placeholders))?)
                })
            })?;
            self.copied_bytes += bytes;
        }

        let is_dense = feed.records == feed.covered.end - feed.covered.start;
        Ok(Copied { offsets: feed.covered, is_dense, overrides: feed.overrides, stop: feed.stop })
    }

    /// `overrides` are those that the batches at these offsets list. One write stores both changes, so that no crash separates them.
    fn close_hole(&mut self, offsets: &Range<Offset>, overrides: &Overrides) -> Result<(), CleanError> {
        self.rewrite.unchanged(|log| {
            let end = log.log_end_offset();
            Ok(log.store_damage(|damage| {
                damage.close(offsets);
                overrides.range(..end).for_each(|(offset, producer)| damage.add_override(*offset, *producer));
            })?)
        })?;
        self.apply_overrides()
    }

    /// Rolls and flushes the segment that has `offset`, so that it can be replaced. Returns its offsets.
    fn close_segment(&self, offset: Offset) -> Result<Range<Offset>, CleanError> {
        let (offsets, is_flushed) = self.rewrite.unchanged(|log| {
            if offset >= log.active_segment_base_offset() {
                log.check_room_for_segment()?;
                log.roll(self.options.now).map_err(CleanError::Storage)?;
            }
            let offsets = log.segment_offsets(offset);
            let is_flushed = log.recovery_point() >= offsets.end;
            if offsets.contains(&offset) { Ok((offsets, is_flushed)) } else { Err(CleanError::Changed) }
        })?;

        if !is_flushed {
            flush_log(self.rewrite.handle, self.options.now).map_err(CleanError::Storage)?;
        }
        Ok(offsets)
    }

    fn replace_segment(
        &mut self,
        base_offset: Offset,
        write: impl FnOnce(&mut Rewrite<'a>, &mut Segment) -> Result<(), CleanError>,
    ) -> Result<(), CleanError> {
        // Until the index is rebuilt, its entries tell how transactions have ended whose markers are missing.
        let aborted = self.rewrite.unchanged(|log| {
            let index = log.segment_at(base_offset).transaction_index();
            let aborted = index.sanity_check().and_then(|()| index.all());
            // A flush creates a removed index again, without entries.
            let is_lost = aborted
                .as_ref()
                .map_or(true, |aborted| aborted.is_empty() && index.place().exists().unwrap_or(true));
            log.damage_mut().lacks_aborts |= is_lost;
            Ok(aborted.unwrap_or_default())
        })?;

        let replaced = self.rewrite.replace(base_offset, base_offset, |rewrite, new| {
            aborted.iter().try_for_each(|transaction| new.append_aborted(transaction))?;
            write(rewrite, new)
        });
        lock(self.rewrite.handle).count_repair();
        replaced
    }
}

/// The gaps of a file that has become shorter although it lacks no offsets at any flaw: whole batches were removed from it.
fn removed_batches(survey: &Survey, findings: &Findings) -> Result<Vec<Range<Offset>>, DiskError> {
    let len = survey.reader.actual_len()?;
    let are_missing =
        len < survey.reader.size().into() && findings.flaws.iter().all(|flaw| flaw.offsets.is_empty());
    Ok(findings.gaps.iter().filter(|_| are_missing).collect())
}

/// Appends the matching batches of the log's segment with these offsets to the new segment.
fn copy_own(
    rewrite: &mut Rewrite<'_>,
    new: &mut Segment,
    segment: &Range<Offset>,
    matches: impl Fn(&Batch<'_>) -> bool,
) -> Result<(), CleanError> {
    rewrite.copy(new, segment.start, segment.end, &mut |batch, out, _| {
        if matches(batch) {
            out.extend_from_slice(batch.as_bytes());
        }
        Ok(None)
    })
}

fn copy_valid_batches(
    rewrite: &mut Rewrite<'_>,
    new: &mut Segment,
    reader: &SegmentReader,
    findings: &Findings,
) -> Result<(), CleanError> {
    let mut bytes = Vec::new();
    for run in findings.valid_runs() {
        let mut scanner = reader.scan(run.start, IO_BUFFER_BYTES);
        while scanner.position() < run.end {
            let position = scanner.position();
            // The survey has read a valid batch here, so the next attempt needs another survey.
            let batch = scanner.next()?.and_then(|scanned| scanned.batch).ok_or(CleanError::Changed)?;
            let epoch_at = bytes.len() + EPOCH_AT as usize;
            bytes.extend_from_slice(batch.as_bytes());
            if let Some(epoch) = findings.epochs.get(&position) {
                bytes[epoch_at..epoch_at + 4].copy_from_slice(&epoch.0.to_be_bytes());
            }

            if bytes.len() >= IO_BUFFER_BYTES {
                rewrite.append(new, std::mem::take(&mut bytes))?;
            }
        }
    }
    rewrite.append(new, bytes)
}
