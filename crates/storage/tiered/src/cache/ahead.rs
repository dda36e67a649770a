//! Downloads ahead of readers that go on where they ended. The longer a reader does so, the more is fetched.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ottla_record::Timestamp;
use ottla_wire::Uuid;

use super::download::Download;
use super::{Cache, UNWANTED_MS};
use crate::lineage::Span;
use crate::segment::PartitionId;

/// The most readers of one partition that are told apart.
const READERS_MAX: usize = 16;

/// A reader gets this many times the bytes ahead that it has read in a row.
const GROWTH: u64 = 4;

/// The most segments that one read looks ahead into.
const SEGMENTS_MAX: usize = 16;

/// The last read of a reader.
#[derive(Debug)]
struct Reader {
    segment: Uuid,
    positions: Range<u32>,
    /// Whether it has reached the end of its segment.
    is_at_end: bool,
    /// Bytes that the reader has read in a row before it.
    run: u64,
    used: Timestamp,
}

/// The recent readers of each partition.
#[derive(Debug, Default)]
pub(super) struct Readers(BTreeMap<PartitionId, Vec<Reader>>);

impl Readers {
    pub(super) fn forget_idle(&mut self, now: Timestamp) {
        self.0.retain(|_, readers| {
            readers.retain(|reader| now - reader.used < UNWANTED_MS);
            !readers.is_empty()
        });
    }

    /// Notes a read. Returns how many bytes its reader has read in a row before.
    fn note(&mut self, span: &Span<'_>, positions: Range<u32>, now: Timestamp) -> u64 {
        let segment = span.segment;
        let readers = self.0.entry(segment.partition).or_default();
        let goes_on = |last: &Reader| match last.segment == segment.id {
            true => (last.positions.start..=last.positions.end).contains(&positions.start),
            false => last.is_at_end,
        };
        let run = readers.iter().position(goes_on).map_or(0, |index| {
            let last = readers.remove(index);
            let end = if last.segment == segment.id { positions.start } else { last.positions.end };
            last.run + u64::from(end - last.positions.start)
        });
        readers.drain(..readers.len().saturating_sub(READERS_MAX - 1));
        readers.push(Reader {
            segment: segment.id,
            is_at_end: positions.end == segment.size,
            positions,
            run,
            used: now,
        });
        run
    }

    fn count(&self) -> u64 {
        self.0.len() as u64
    }
}

impl Cache {
    /// Queues what follows a read of these positions of the first span.
    pub(super) fn read_ahead<'a>(
        self: &Arc<Self>,
        spans: impl Iterator<Item = Span<'a>>,
        positions: Range<u32>,
        now: Timestamp,
    ) {
        let mut spans = spans.take(SEGMENTS_MAX).peekable();
        let Some(first) = spans.peek() else { return };
        let state = &mut *self.state.lock();
        let run = state.readers.note(first, positions.clone(), now);
        // Half of the cache is left for what readers wait for.
        let share = state.bytes_max / 2 / state.readers.count();
        let mut left = run.saturating_mul(GROWTH).min(self.options.ahead_bytes_max.into()).min(share) as u32;
        let mut position = positions.end;
        for span in spans {
            if left == 0 {
                return;
            }
            let end = position.saturating_add(left).min(span.segment.size);
            let _ = state.want(&Download::indexes(span.segment), true, now);
            if let Some(contents) = state.contents.get(&span.segment.id).cloned() {
                for number in position / contents.piece_bytes..end.div_ceil(contents.piece_bytes) {
                    let _ = state.want(&Download::batches(&contents, number), true, now);
                }
            }
            (left, position) = (left - (end - position), 0);
        }
    }
}
