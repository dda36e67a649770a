//! How much of a log can be cleaned, and whether it should be.

use ottla_record::{Offset, Timestamp};

use crate::log::{Log, SegmentBounds, StorageError};
use crate::segment::Segment;

/// What can be cleaned in a log at one moment.
///
/// A log has three parts. In the clean part each key occurs once. The dirty part can be cleaned. The rest must not be
/// cleaned yet: the active segment, records that are not replicated or whose transaction is undecided, records younger
/// than `min.compaction.lag.ms`, and records that are not yet on stable storage, since a power loss could take a record
/// after cleaning has dropped the older one with its key.
#[derive(Debug, Clone, PartialEq)]
pub struct Cleanable {
    /// First offset of the dirty part.
    pub first_dirty_offset: Offset,
    /// Whether the checkpoint named another offset, which is outside the log.
    pub resets_checkpoint: bool,
    /// Base offset of the first segment that must not be cleaned yet.
    pub first_uncleanable_offset: Offset,
    /// Bytes of the segments in the clean part.
    pub clean_bytes: u64,
    /// Bytes of the segments in the dirty part.
    pub cleanable_bytes: u64,
    /// Milliseconds by which the oldest dirty record exceeds `max.compaction.lag.ms`; 0 if none does.
    pub compaction_delay_ms: i64,
    min_dirty_ratio: f64,
    pub(super) segments_version: u64,
}

impl Cleanable {
    /// Computes the parts of a log whose clean part ends at `clean_to`; `None` if it was never cleaned.
    ///
    /// # Errors
    ///
    /// If the log is out of use, or its indexes cannot be read.
    pub fn of(log: &mut Log, clean_to: Option<Offset>, now: Timestamp) -> Result<Self, StorageError> {
        let segments = log.segment_bounds();
        let (first_dirty_offset, resets_checkpoint) = first_dirty_offset(log, clean_to);
        let uncleanable = first_uncleanable_offset(log, &segments, first_dirty_offset, now)?;
        let uncleanable = uncleanable.max(first_dirty_offset);
        let first_uncleanable_offset = segments[floor(&segments, uncleanable)].base_offset;
        let clean = segments.partition_point(|segment| segment.base_offset < first_dirty_offset);
        let dirty = between(&segments, first_dirty_offset, first_uncleanable_offset);
        let size = |segments: &[SegmentBounds]| segments.iter().map(|segment| u64::from(segment.size)).sum();
        Ok(Self {
            first_dirty_offset,
            resets_checkpoint,
            first_uncleanable_offset,
            clean_bytes: size(&segments[..clean]),
            cleanable_bytes: size(dirty),
            compaction_delay_ms: compaction_delay_ms(log, &segments, first_dirty_offset, now)?,
            min_dirty_ratio: log.config().min_cleanable_dirty_ratio,
            segments_version: log.segments_version(),
        })
    }

    /// Dirty bytes divided by clean and dirty bytes; 0 if there are none.
    pub fn dirty_ratio(&self) -> f64 {
        let total = self.clean_bytes + self.cleanable_bytes;
        if total == 0 { 0.0 } else { self.cleanable_bytes as f64 / total as f64 }
    }

    /// Whether the dirty ratio or the age of the dirty part is above its limit.
    pub fn is_due(&self) -> bool {
        self.cleanable_bytes > 0
            && (self.compaction_delay_ms > 0 || self.dirty_ratio() > self.min_dirty_ratio)
    }
}

/// First dirty offset, and whether the checkpoint is wrong about it.
fn first_dirty_offset(log: &Log, clean_to: Option<Offset>) -> (Offset, bool) {
    let (log_start_offset, log_end_offset) = (log.log_start_offset(), log.log_end_offset());
    match clean_to {
        None => (log_start_offset, false),
        Some(clean_to) if clean_to < log_start_offset => {
            if !log.config().cleanup_policy.delete {
                tracing::warn!(partition = %log.partition(), %clean_to, %log_start_offset, "the cleaner checkpoint is below the log start offset");
            }
            (log_start_offset, true)
        }
        Some(clean_to) if clean_to > log_end_offset => {
            tracing::warn!(partition = %log.partition(), %clean_to, %log_end_offset, "the cleaner checkpoint is above the log end offset; the whole log is treated as dirty");
            (log_start_offset, true)
        }
        Some(clean_to) => (clean_to, false),
    }
}

fn first_uncleanable_offset(
    log: &mut Log,
    segments: &[SegmentBounds],
    first_dirty_offset: Offset,
    now: Timestamp,
) -> Result<Offset, StorageError> {
    let offset = log.cleanable_point().min(log.active_segment_base_offset());
    let lag_ms = log.config().min_compaction_lag_ms;
    if lag_ms <= 0 {
        return Ok(offset);
    }
    for segment in inactive_from(segments, first_dirty_offset) {
        let largest = log.query_segment_at(segment.base_offset, Segment::largest_timestamp)?;
        if largest.is_some_and(|largest| largest.0 > now.0.saturating_sub(lag_ms)) {
            return Ok(offset.min(segment.base_offset));
        }
    }
    Ok(offset)
}

fn compaction_delay_ms(
    log: &mut Log,
    segments: &[SegmentBounds],
    first_dirty_offset: Offset,
    now: Timestamp,
) -> Result<i64, StorageError> {
    let clean_until = now.0.saturating_sub(log.config().max_compaction_lag_ms.max(0));
    if clean_until <= 0 {
        return Ok(0);
    }
    let mut earliest = i64::MAX;
    for segment in inactive_from(segments, first_dirty_offset) {
        let first = log.query_segment_at(segment.base_offset, Segment::first_batch_timestamp)?.flatten();
        if let Some(first) = first.filter(|first| first.0 > 0) {
            earliest = earliest.min(first.0);
        }
    }
    Ok(clean_until.saturating_sub(earliest).max(0))
}

/// Index of the segment that holds an offset, or of the first segment if the offset is below it.
fn floor(segments: &[SegmentBounds], offset: Offset) -> usize {
    segments.partition_point(|segment| segment.base_offset <= offset).saturating_sub(1)
}

/// The inactive segments from the one that holds `from` on.
fn inactive_from(segments: &[SegmentBounds], from: Offset) -> &[SegmentBounds] {
    let inactive = &segments[..segments.len() - 1];
    if from > segments[inactive.len()].base_offset {
        return &[];
    }
    &inactive[floor(segments, from).min(inactive.len())..]
}

/// The segments from the one that holds `from` to the last that begins below `to`.
pub(super) fn between(segments: &[SegmentBounds], from: Offset, to: Offset) -> &[SegmentBounds] {
    let end = segments.partition_point(|segment| segment.base_offset < to);
    &segments[floor(segments, from).min(end)..end]
}
