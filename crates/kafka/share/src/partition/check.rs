//! Invariants of a share partition.

use super::SharePartition;
use super::records::{Archiving, State};

impl SharePartition {
    /// Checks the invariants, which hold between any two calls. Tests call it after each step.
    ///
    /// # Panics
    /// When one does not hold.
    pub fn invariants(&self) {
        let outcome = &self.outcome;
        assert!(
            outcome.replies.is_empty() && outcome.write.is_none() && outcome.dead_letters.is_empty(),
            "the outcome was handed out"
        );
        let mut next = self.start_offset;
        let mut before = None;
        for (range, run) in self.records.iter() {
            assert_eq!(range.first, next, "offsets are known without holes");
            assert!(range.last >= range.first, "{range:?} has offsets");
            assert_eq!(run.batch.overlap(range), Some(range), "{range:?} is part of what was fetched");
            assert!(run.delivery_count >= 0, "{range:?} was handed out {} times", run.delivery_count);
            let is_like_before = before == Some((run.batch, &run.state, run.delivery_count));
            assert!(!is_like_before, "{range:?} is like the run before it");
            self.check_state(&run.state, run.delivery_count);
            before = Some((run.batch, &run.state, run.delivery_count));
            next = range.last + 1;
        }
        assert_eq!(next, self.end_offset, "offsets are known up to the end offset");
        let first = self.records.iter().next();
        assert!(
            first.is_none_or(|(_, run)| !run.state.is_final()),
            "the start offset passes what is settled"
        );
        self.writes.invariants();
    }

    /// Checks that the event which the state waits for will come.
    fn check_state(&self, state: &State, delivery_count: i16) {
        match state {
            State::Acquired(lock) => {
                let wakes = self.wake_at.is_some_and(|wake_at| wake_at <= lock.deadline);
                assert!(wakes, "{lock:?} ends, but no timer wakes the partition");
            }
            State::Delayed(since) => {
                let end = self.limits.retry_delay.end(*since, delivery_count);
                let wakes = self.wake_at.is_some_and(|wake_at| wake_at <= end);
                assert!(wakes, "a delay ends at {end}, but no timer wakes the partition");
            }
            State::Archiving(_, Archiving::Stored) if self.outbox.is_sending() => {}
            State::Archiving(_, Archiving::Stored | Archiving::Unstored) => {
                let wakes = self.wake_at.zip(self.outbox.paused_until()).is_some_and(|(at, end)| at <= end);
                assert!(wakes, "a dead letter waits, but no timer wakes the partition");
            }
            State::Writing { write, .. } | State::Archiving(_, Archiving::Storing(write)) => {
                assert!(
                    self.writes.is_under_way(*write),
                    "write {write} is answered, but not to the records"
                );
            }
            State::Unknown | State::Available | State::Final | State::Absent => {}
        }
    }
}
