//! Tasks between the start and the end of a rebalance. Most are assigned to the same runner again, and need no restoring.

use std::collections::BTreeMap;

/// Tasks by their partitions, each with the generation of the group in which it has last run.
#[derive(Debug)]
pub(super) struct Revoked<T>(BTreeMap<i32, (i32, T)>);

impl<T> Revoked<T> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn insert(&mut self, partition: i32, generation: i32, task: T) {
        self.0.insert(partition, (generation, task));
    }

    /// The task of a partition that is assigned in this generation, if its state is still the latest.
    ///
    /// A runner that hangs or is cut off during a rebalance misses a generation, in which another one runs the task. It holds no
    /// partitions at that time, so the consumer reports none as lost.
    pub(super) fn take(&mut self, partition: i32, generation: i32) -> Option<T> {
        let (last, _) = self.0.get(&partition)?;
        let has_missed_none = generation.checked_sub(*last) == Some(1);
        has_missed_none.then(|| self.0.remove(&partition)).flatten().map(|(_, task)| task)
    }

    /// Removes all tasks that were not taken.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = (i32, T)> + use<T> {
        std::mem::take(&mut self.0).into_iter().map(|(partition, (_, task))| (partition, task))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_goes_on_in_the_next_generation() {
        let mut revoked = Revoked::new();
        revoked.insert(0, 7, "task");
        assert_eq!((revoked.take(1, 8), revoked.take(0, 8)), (None, Some("task")));
        assert_eq!(revoked.drain().count(), 0);
    }

    #[test]
    fn task_is_given_up_after_a_missed_generation() {
        let mut revoked = Revoked::new();
        revoked.insert(0, 7, "task");
        assert_eq!(revoked.take(0, 9), None);
        assert_eq!(revoked.drain().collect::<Vec<_>>(), [(0, "task")]);
    }
}
