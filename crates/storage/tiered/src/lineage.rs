//! Which remote segments belong to a log.
//!
//! After an unclean election the store may have segments of a history that the log no longer shares. Two logs that have the same
//! leader epoch at an offset have the same records up to there. So a segment counts up to the last offset where its epochs and
//! the log's agree.

use std::ops::Range;
use std::sync::Arc;

use ottla_log::config::LogConfig;
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::Log;
use ottla_record::Offset;

use crate::catalog::Segments;
use crate::segment::RemoteSegment;

/// What tiered storage needs of a log, so that it can work without the log's lock.
#[derive(Debug, Clone)]
pub struct LogView {
    /// The log start offset.
    pub log_start: Offset,
    /// The first offset on the disk.
    pub local_start: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The log end offset.
    pub log_end: Offset,
    /// The leader epochs.
    pub epochs: Vec<EpochEntry>,
    /// The configuration.
    pub config: Arc<LogConfig>,
}

impl LogView {
    /// The log at this moment.
    pub fn of(log: &Log) -> Self {
        Self {
            log_start: log.log_start_offset(),
            local_start: log.local_start_offset(),
            high_watermark: log.high_watermark(),
            log_end: log.log_end_offset(),
            epochs: log.leader_epochs().entries().to_vec(),
            config: Arc::clone(log.config()),
        }
    }

    /// The first offsets that are neither on the disk nor in these segments.
    pub fn first_gap(&self, segments: &Segments) -> Option<Range<Offset>> {
        let lineage = self.lineage(segments);
        let start = lineage.copied_end(self.log_start);
        let end =
            lineage.at_or_after(start).map_or(self.local_start, |span| span.start.min(self.local_start));
        (start < end).then_some(start..end)
    }

    /// The last segment of the newest history, if the log ends before it and has no later records of its own.
    pub fn segment_ahead<'a>(&self, segments: &'a Segments) -> Option<&'a Arc<RemoteSegment>> {
        let own =
            self.epochs.iter().rfind(|entry| entry.start_offset < self.log_end).map(|entry| entry.epoch);
        let newest = segments
            .finished_from(Offset(0))
            .max_by_key(|segment| (segment.last_epoch(), segment.end_offset))?;
        (newest.next_offset() > self.log_end && newest.last_epoch() >= own).then_some(newest)
    }

    /// Its finished copies among these segments.
    pub fn lineage<'a>(&'a self, segments: &'a Segments) -> Lineage<'a> {
        Lineage { epochs: &self.epochs, log_end: self.log_end, segments }
    }
}

/// Offsets of a log that one remote segment has.
#[derive(Debug, Clone, Copy)]
pub struct Span<'a> {
    /// The segment.
    pub segment: &'a Arc<RemoteSegment>,
    /// The first offset.
    pub start: Offset,
    /// The offset behind the last one.
    pub end: Offset,
}

/// The finished copies of one log.
#[derive(Debug, Clone, Copy)]
pub struct Lineage<'a> {
    epochs: &'a [EpochEntry],
    log_end: Offset,
    segments: &'a Segments,
}

impl<'a> Lineage<'a> {
    /// The offset up to which a segment has the log's records; `None` if it has none of them.
    pub fn common_end(&self, segment: &RemoteSegment) -> Option<Offset> {
        let end_of = |epochs: &[EpochEntry], index: usize, end| {
            epochs.get(index + 1).map_or(end, |next| next.start_offset)
        };
        segment.epochs.iter().enumerate().rev().find_map(|(index, entry)| {
            let known = self.epochs.binary_search_by_key(&entry.epoch, |known| known.epoch).ok()?;
            let end = end_of(&segment.epochs, index, segment.next_offset()).min(end_of(
                self.epochs,
                known,
                self.log_end,
            ));
            (end > entry.start_offset.max(self.epochs[known].start_offset))
                .then(|| end.min(segment.next_offset()))
        })
    }

    /// The span that begins at this offset, or else the next one.
    pub fn at_or_after(&self, offset: Offset) -> Option<Span<'a>> {
        let mut next: Option<Span<'a>> = None;
        for segment in self.segments.finished_from(offset) {
            let Some(end) = self.common_end(segment).filter(|end| *end > offset) else { continue };
            let span = Span { segment, start: segment.start_offset.max(offset), end };
            if span.start == offset {
                return Some(span);
            }
            next = next.filter(|next| next.start <= span.start).or(Some(span));
        }
        next
    }

    /// The span that begins at this offset.
    pub fn at(&self, offset: Offset) -> Option<Span<'a>> {
        self.at_or_after(offset).filter(|span| span.start == offset)
    }

    /// The spans from an offset on, up to the first offset that is not in the store.
    pub fn spans(self, offset: Offset) -> impl Iterator<Item = Span<'a>> {
        std::iter::successors(self.at(offset), move |span| self.at(span.end))
    }

    /// The first offset from this one on that is not in the store.
    pub fn copied_end(&self, offset: Offset) -> Offset {
        self.spans(offset).last().map_or(offset, |span| span.end)
    }
}

/// Lets a log know how far its records are in the store. Leaders and followers call it.
pub fn note_copies(log: &mut Log, segments: &Segments) {
    let lineage = Lineage { epochs: log.leader_epochs().entries(), log_end: log.log_end_offset(), segments };
    let local_start = log.local_start_offset();
    let end = lineage.copied_end(local_start);
    let has_copy = end > local_start || lineage.at(Offset(local_start.0 - 1)).is_some();
    log.set_copied_end_offset(has_copy.then_some(end));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::tests::finished;
    use crate::segment::tests::{epochs, segment};

    fn spans(log: &[(i32, i64)], segments: &[RemoteSegment], from: i64) -> Vec<(u8, i64, i64)> {
        let (epochs, segments) = (epochs(log), finished(segments));
        let lineage = Lineage { epochs: &epochs, log_end: Offset(1000), segments: &segments };
        lineage.spans(Offset(from)).map(|span| (span.segment.id.0[15], span.start.0, span.end.0)).collect()
    }

    #[test]
    fn overlapping_copies_of_two_leaders() {
        let segments = [segment(1, &[(5, 5), (7, 15)], 50), segment(2, &[(5, 14), (7, 15), (9, 100)], 150)];
        assert_eq!(spans(&[(5, 10), (7, 15), (9, 100)], &segments, 10), [(1, 10, 51), (2, 51, 151)]);
        assert_eq!(spans(&[(7, 51), (9, 100)], &segments, 51), [(2, 51, 151)]);
    }

    #[test]
    fn segment_counts_up_to_an_unclean_election() {
        let segments =
            [segment(1, &[(0, 0)], 199), segment(2, &[(0, 200)], 299), segment(3, &[(0, 80), (2, 100)], 399)];
        assert_eq!(spans(&[(0, 0), (2, 100)], &segments, 0), [(1, 0, 100), (3, 100, 400)]);
        assert_eq!(spans(&[(3, 0)], &segments, 0), []);
    }

    #[test]
    fn spans_end_at_a_hole() {
        assert_eq!(
            spans(&[(0, 0)], &[segment(1, &[(0, 0)], 9), segment(2, &[(0, 20)], 29)], 0),
            [(1, 0, 10)]
        );
    }

    #[test]
    fn store_is_ahead_unless_the_log_has_a_later_history() {
        let segments = finished(&[segment(1, &[(0, 0)], 99), segment(2, &[(0, 0), (2, 20)], 49)]);
        let ahead = |own: &[(i32, i64)], end| {
            let (start, end) = (Offset(0), Offset(end));
            let log = LogView {
                log_start: start,
                local_start: start,
                high_watermark: end,
                log_end: end,
                epochs: epochs(own),
                config: Arc::default(),
            };
            log.segment_ahead(&segments).map(|segment| segment.end_offset.0)
        };
        assert_eq!(ahead(&[(5, 0)], 0), Some(49));
        assert_eq!(ahead(&[(0, 0), (2, 20), (5, 30)], 30), Some(49));
        assert_eq!(ahead(&[(0, 0), (2, 20), (5, 50)], 50), None);
        assert_eq!(ahead(&[(0, 0), (3, 10), (5, 30)], 30), None);
    }
}
