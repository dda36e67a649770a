//! The positions of the batches that were appended last. Followers and most consumers read these, and need not search the
//! offset index and the log file for them.

use std::collections::VecDeque;

use ottla_record::Offset;

use super::{AppendedBatch, BatchPosition};

/// Number of batches that are remembered.
const BATCHES_MAX: usize = 16;

/// The last batches of a segment, without a gap up to its end.
#[derive(Debug, Default)]
pub(super) struct RecentBatches(VecDeque<RecentBatch>);

#[derive(Debug)]
struct RecentBatch {
    last_offset: Offset,
    place: BatchPosition,
}

impl RecentBatches {
    /// Adds a batch that was appended at `position`.
    pub(super) fn push(&mut self, batch: &AppendedBatch, position: u32) {
        if self.0.len() == BATCHES_MAX {
            self.0.pop_front();
        }
        let place = BatchPosition { base_offset: batch.base_offset, position, size: batch.size };
        self.0.push_back(RecentBatch { last_offset: batch.last_offset, place });
    }

    /// The first batch whose last offset is at or above `offset`; `None` if it is not among these.
    pub(super) fn find(&self, offset: Offset) -> Option<BatchPosition> {
        // Most readers want the last batch, and the search would load the others from memory.
        let last = self.0.back()?;
        if (last.place.base_offset..=last.last_offset).contains(&offset) {
            return Some(last.place);
        }

        if offset < self.0.front()?.place.base_offset {
            return None;
        }
        let index = self.0.partition_point(|batch| batch.last_offset < offset);
        self.0.get(index).map(|batch| batch.place)
    }

    /// Forgets all batches, since the segment changes in another way than by appends.
    pub(super) fn clear(&mut self) {
        self.0 = VecDeque::new();
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::Timestamp;

    use super::*;

    fn batches(count: i64) -> RecentBatches {
        let mut recent = RecentBatches::default();
        for number in 0..count {
            let batch = AppendedBatch {
                base_offset: Offset(10 * number),
                last_offset: Offset(10 * number + 4),
                max_timestamp: Timestamp(0),
                size: 100,
            };
            recent.push(&batch, 100 * number as u32);
        }
        recent
    }

    #[test]
    fn finds_the_batch_at_or_after_an_offset() {
        let recent = batches(3);
        let position = |offset| recent.find(Offset(offset)).map(|batch| batch.position);
        assert_eq!([0, 4, 5, 10, 14, 20].map(position), [0, 0, 100, 100, 100, 200].map(Some));
        assert_eq!(position(25), None);
    }

    #[test]
    fn forgets_the_oldest_batches() {
        let recent = batches(100);
        let first = 100 - BATCHES_MAX as i64;
        assert_eq!(recent.find(Offset(10 * first - 1)), None);
        assert_eq!(recent.find(Offset(10 * first)).map(|batch| batch.base_offset), Some(Offset(10 * first)));
        assert_eq!(recent.0.len(), BATCHES_MAX);
    }
}
