//! The records of one partition that are erased.

use ottla_record::{LeaderEpoch, Offset};

/// Consecutive offsets whose batches have one leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run {
    /// The epoch in the batches' headers; [`LeaderEpoch::NONE`] in the old message formats. After an unclean election an offset
    /// may hold another record, which has another epoch and stays.
    pub leader_epoch: LeaderEpoch,
    /// The first offset.
    pub first: Offset,
    /// The last offset.
    pub last: Offset,
}

impl Run {
    /// A single record.
    pub fn of_record(offset: Offset, leader_epoch: LeaderEpoch) -> Self {
        Self { leader_epoch, first: offset, last: offset }
    }

    /// Whether a log can have these offsets.
    pub fn is_valid(&self) -> bool {
        0 <= self.first.0 && self.first <= self.last && self.last.0 < i64::MAX
    }
}

/// The epoch of the [`Run`] that stands for a [purge](Offsets::purge_below) in messages and in the metadata. No batch has it, so earlier
/// releases erase nothing for it.
const PURGE_EPOCH: LeaderEpoch = LeaderEpoch(-2);

/// A set of records of one partition. It is collected from [`Run`]s in any order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Offsets {
    /// Sorted by epoch, then by offset. Those of one epoch neither overlap nor touch.
    runs: Vec<Run>,
    purge_below: Option<Offset>,
}

impl Offsets {
    /// No records, and a [purge](Self::purge_below).
    pub fn purging(below: Offset) -> Self {
        Self { runs: Vec::new(), purge_below: Some(below) }
    }

    /// The start offset at the time of the search. Each replica also erases what its files have below both this and its own start
    /// offset. Those are records of anyone, so a backup or a mirror that still serves them keeps them.
    pub fn purge_below(&self) -> Option<Offset> {
        self.purge_below
    }

    /// The runs and the purge, from which an equal set is collected.
    pub fn stored_runs(&self) -> impl Iterator<Item = Run> {
        let purge = self.purge_below.map(|below| Run::of_record(below, PURGE_EPOCH));
        purge.into_iter().chain(self.runs.iter().copied())
    }

    /// Whether the record at this offset, in a batch with this epoch, is erased.
    pub fn contains(&self, offset: Offset, leader_epoch: LeaderEpoch) -> bool {
        self.touches_batch(offset, offset, leader_epoch)
    }

    /// Whether a batch with these offsets and this epoch has the offset of an erased record.
    pub fn touches_batch(&self, first: Offset, last: Offset, leader_epoch: LeaderEpoch) -> bool {
        let index = self.runs.partition_point(|run| (run.leader_epoch, run.last) < (leader_epoch, first));
        self.runs.get(index).is_some_and(|run| run.leader_epoch == leader_epoch && run.first <= last)
    }

    /// Whether all records of a run are among these.
    pub fn covers_run(&self, other: &Run) -> bool {
        let index =
            self.runs.partition_point(|run| (run.leader_epoch, run.last) < (other.leader_epoch, other.last));
        self.runs
            .get(index)
            .is_some_and(|run| run.leader_epoch == other.leader_epoch && run.first <= other.first)
    }

    /// Whether all records of `other` are among these.
    pub fn covers(&self, other: &Self) -> bool {
        self.purge_below >= other.purge_below && other.runs.iter().all(|run| self.covers_run(run))
    }

    /// The runs, by epoch and then by offset.
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// The highest offset.
    pub fn last(&self) -> Option<Offset> {
        self.runs.iter().map(|run| run.last).max()
    }

    /// The number of records.
    pub fn count(&self) -> u64 {
        self.runs.iter().fold(0, |sum, run| sum.saturating_add(run.last.0.abs_diff(run.first.0) + 1))
    }

    /// Whether there is neither a record nor a purge.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.purge_below.is_none()
    }

    /// The records of both.
    pub fn union(&self, other: &Self) -> Self {
        self.stored_runs().chain(other.stored_runs()).collect()
    }
}

impl FromIterator<Run> for Offsets {
    /// Leaves out runs that are not [valid](Run::is_valid).
    fn from_iter<I: IntoIterator<Item = Run>>(runs: I) -> Self {
        let mut runs: Vec<Run> = runs.into_iter().filter(Run::is_valid).collect();
        let purge_below =
            runs.extract_if(.., |run| run.leader_epoch == PURGE_EPOCH).map(|run| run.last).max();
        runs.sort();
        runs.dedup_by(|next, run| {
            let joins = next.leader_epoch == run.leader_epoch && next.first.0 <= run.last.0 + 1;
            if joins {
                run.last = run.last.max(next.last);
            }
            joins
        });
        Self { runs, purge_below }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(records: &[(i64, i32)]) -> Offsets {
        records.iter().map(|(offset, epoch)| Run::of_record(Offset(*offset), LeaderEpoch(*epoch))).collect()
    }

    #[test]
    fn neighbours_of_one_epoch_become_a_run() {
        let offsets = offsets(&[(6, 1), (4, 1), (5, 1), (5, 1), (7, 2), (9, 2)]);
        assert_eq!((offsets.runs().len(), offsets.count(), offsets.last()), (3, 5, Some(Offset(9))));
    }

    #[test]
    fn run_is_covered_only_as_a_whole() {
        let all = offsets(&[(4, 1), (5, 1), (7, 1)]);
        assert!(all.covers(&offsets(&[(5, 1), (7, 1)])) && all.covers(&Offsets::default()));
        for other in [&[(3, 1), (4, 1)][..], &[(5, 1), (6, 1), (7, 1)], &[(4, 0)]] {
            assert!(!all.covers(&offsets(other)), "{other:?}");
        }
    }

    #[test]
    fn record_of_another_epoch_at_the_same_offset_stays() {
        let offsets = offsets(&[(5, 1), (3, 2)]);
        assert!(offsets.contains(Offset(5), LeaderEpoch(1)) && offsets.contains(Offset(3), LeaderEpoch(2)));
        assert!(!offsets.contains(Offset(5), LeaderEpoch(2)) && !offsets.contains(Offset(3), LeaderEpoch(1)));
        assert!(offsets.touches_batch(Offset(0), Offset(5), LeaderEpoch(1)));
        assert!(!offsets.touches_batch(Offset(6), Offset(9), LeaderEpoch(1)));
    }

    #[test]
    fn purge_is_stored_but_names_no_record() {
        let all = offsets(&[(7, 1)]).union(&Offsets::purging(Offset(5))).union(&Offsets::purging(Offset(3)));
        assert_eq!((all.count(), all.runs().len(), all.purge_below()), (1, 1, Some(Offset(5))));
        assert_eq!(all.stored_runs().collect::<Offsets>(), all);
        assert!(!offsets(&[(7, 1)]).covers(&all) && !Offsets::purging(Offset(0)).is_empty());
    }
}
