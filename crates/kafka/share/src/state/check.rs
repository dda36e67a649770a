//! Invariants of a share coordinator.

use super::ShareCoordinator;

impl ShareCoordinator {
    /// Checks the invariants, which hold between any two calls. Tests call it after each step.
    ///
    /// # Panics
    /// When one does not hold.
    pub fn invariants(&self) {
        let outcome = &self.outcome;
        assert!(outcome.replies.is_empty() && outcome.writes.is_empty(), "the outcome was handed out");
        self.timers.check();
        for (partition, state) in &self.partitions {
            assert!(state.snapshot_offset >= self.cut_below, "{partition:?} lost its snapshot");
            assert!(state.fence.leader_epoch >= state.leader_epoch, "{partition:?} fences its own leader");
            assert!(state.fence.state_epoch >= state.state_epoch, "{partition:?} fences its own state");
            let is_in_order = state.batches.is_sorted_by(|one, next| one.last_offset < next.first_offset);
            assert!(is_in_order, "{partition:?} has overlaps: {:?}", state.batches);
            let first = state.batches.first().map(|batch| batch.first_offset.0);
            assert!(
                first.is_none_or(|first| first >= state.start_offset),
                "{partition:?} has settled batches"
            );
        }
    }
}
