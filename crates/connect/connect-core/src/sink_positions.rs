//! Up to where a sink's offsets can be committed.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytestring::ByteString;

use crate::SinkOffsets;

type Partition = (ByteString, i32);

/// The positions of a sink's partitions. A connector knows only the records that it got: those that transforms dropped,
/// or that became dead letters, are done as soon as all before them are.
#[derive(Debug, Clone, Default)]
pub struct SinkPositions {
    partitions: BTreeMap<Partition, Position>,
    /// Whether the last flush has finished a record.
    has_moved: bool,
}

/// What a flush has achieved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SinkProgress {
    /// A committed offset moves past a record.
    Moved,
    /// No offset moves, and the connector holds records.
    Holding,
    /// There was nothing to finish.
    Idle,
}

#[derive(Debug, Clone, Default)]
struct Position {
    /// After the last record, whether the connector got it or not.
    next: i64,
    /// After the last record that the connector got and has not yet finished.
    pending: Option<i64>,
    /// Up to where all is finished, if that is known.
    done: Option<i64>,
    /// At or before the first record that is not finished; none if all are.
    oldest: Option<i64>,
    /// The offsets of the records that the connector got and has not yet finished.
    held: VecDeque<Range<i64>>,
}

impl SinkPositions {
    /// The connector got this record.
    pub fn passed(&mut self, partition: &Partition, offset: i64) {
        let position = self.entry(partition);
        (position.next, position.pending) = (offset + 1, Some(offset + 1));
        match position.held.back_mut() {
            Some(run) if run.end == offset => run.end += 1,
            _ => position.held.push_back(offset..offset + 1),
        }
        position.oldest.get_or_insert(offset);
    }

    /// This record needs nothing more.
    pub fn left_out(&mut self, partition: &Partition, offset: i64) {
        let position = self.entry(partition);
        position.next = offset + 1;
        position.oldest.get_or_insert(offset);
    }

    /// The consumer has returned all records before this offset. Markers of transactions and aborted records lie between the last
    /// one and this offset, and would count as lag.
    pub fn read_up_to(&mut self, partition: &Partition, offset: i64) {
        if offset > 0 {
            let position = self.entry(partition);
            position.next = position.next.max(offset);
        }
    }

    /// The next flush commits offset 0 for this partition, even if no record has been read.
    pub fn start_at_zero(&mut self, partition: &Partition) {
        self.entry(partition);
    }

    /// What the last flush has achieved.
    pub fn progress(&self) -> SinkProgress {
        match self.partitions.values().any(|position| position.pending.is_some()) {
            _ if self.has_moved => SinkProgress::Moved,
            true => SinkProgress::Holding,
            false => SinkProgress::Idle,
        }
    }

    /// How many records the connector has not finished.
    pub fn held(&self) -> i64 {
        self.partitions.values().flat_map(|position| &position.held).map(|run| run.end - run.start).sum()
    }

    /// Whether it has not finished a record of this partition.
    pub fn holds(&self, partition: &Partition) -> bool {
        self.partitions.get(partition).is_some_and(|position| position.pending.is_some())
    }

    fn entry(&mut self, partition: &Partition) -> &mut Position {
        self.partitions.entry(partition.clone()).or_default()
    }

    /// What can be committed once the connector has finished its records up to `done`.
    pub fn flushed(&mut self, done: SinkOffsets) -> SinkOffsets {
        for (partition, offset) in done {
            let position = self.entry(&partition);
            position.next = position.next.max(offset);
            position.done = position.done.max(Some(offset));
            position.pending = position.pending.filter(|pending| *pending > offset);
            position.held.retain_mut(|run| {
                run.start = run.start.max(offset);
                position.pending.is_some() && run.start < run.end
            });
        }
        let mut offsets = Vec::new();
        self.has_moved = false;
        for (partition, position) in &mut self.partitions {
            if position.pending.is_none() {
                position.done = Some(position.next);
            }
            if position.oldest.is_some() && position.done > position.oldest {
                self.has_moved = true;
                position.oldest = position.pending.and(position.done);
            }
            offsets.extend(position.done.map(|offset| (partition.clone(), offset)));
        }
        offsets
    }

    /// Other tasks have these partitions now.
    pub fn revoked(&mut self, partitions: &[Partition]) {
        self.partitions.retain(|partition, _| !partitions.contains(partition));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn a() -> Partition {
        (ByteString::from_static("a"), 0)
    }

    #[test]
    fn offset_zero_is_committed_only_on_request() {
        let partition: Partition = ("orders".into(), 0);
        let mut positions = SinkPositions::default();
        positions.read_up_to(&partition, 0);
        assert_eq!(positions.flushed(Vec::new()), []);

        positions.start_at_zero(&partition);
        assert_eq!(positions.flushed(Vec::new()), [(partition, 0)]);
    }

    #[test]
    fn held_records_are_counted_without_markers_and_dead_letters() {
        let mut positions = SinkPositions::default();
        for offset in [0, 1, 2, 5, 6] {
            positions.passed(&a(), offset);
        }
        positions.left_out(&a(), 7);
        let held = [0, 2, 5, 7].map(|done| {
            positions.flushed(vec![(a(), done)]);
            positions.held()
        });
        assert_eq!(held, [5, 3, 2, 0]);
    }

    #[test]
    fn dropped_records_count_once_all_before_are_done() {
        let mut positions = SinkPositions::default();
        positions.passed(&a(), 4);
        positions.left_out(&a(), 5);
        assert_eq!(positions.flushed(vec![]), [], "the record 4 waits in the connector");
        assert_eq!(positions.flushed(vec![(a(), 5)]), [(a(), 6)]);
    }

    #[test]
    fn partition_without_a_record_for_the_connector_goes_on() {
        let mut positions = SinkPositions::default();
        positions.left_out(&a(), 7);
        assert_eq!(positions.flushed(vec![]), [(a(), 8)]);
    }

    #[test]
    fn markers_behind_the_last_record_count_once_it_is_done() {
        let mut positions = SinkPositions::default();
        positions.passed(&a(), 4);
        positions.read_up_to(&a(), 6);
        assert_eq!(positions.flushed(vec![]), []);
        assert_eq!(positions.flushed(vec![(a(), 5)]), [(a(), 6)]);
    }

    #[test]
    fn progress_is_a_finished_record() {
        let mut positions = SinkPositions::default();
        (7..10).for_each(|offset| positions.passed(&a(), offset));
        let mut flush = |done| {
            positions.flushed(vec![(a(), done)]);
            positions.progress()
        };
        use SinkProgress::{Holding, Idle, Moved};
        assert_eq!([7, 8, 8, 10, 10].map(&mut flush), [Holding, Moved, Holding, Moved, Idle]);
    }

    #[test]
    fn connector_may_finish_a_part() {
        let mut positions = SinkPositions::default();
        for offset in 0..10 {
            positions.passed(&a(), offset);
        }
        assert_eq!(positions.flushed(vec![(a(), 3)]), [(a(), 3)]);
        assert_eq!(positions.flushed(vec![]), [(a(), 3)]);
        assert_eq!(positions.flushed(vec![(a(), 10)]), [(a(), 10)]);
        positions.passed(&a(), 10);
        assert_eq!(positions.flushed(vec![]), [(a(), 10)], "never back");
        positions.revoked(&[a()]);
        assert_eq!(positions.flushed(vec![]), []);
    }
}
