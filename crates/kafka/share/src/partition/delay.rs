//! The delay of records that members give back. Kafka has none: it delivers them again at once.

use ottla_record::Timestamp;

use super::SharePartition;
use super::records::State;
use crate::OffsetRange;

/// How long a record that a member has released, or whose lock has expired, waits for its next delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryDelay {
    /// The delay after the first delivery; 0 for no delays.
    pub first_ms: i64,
    /// Each further delay in thousandths of the one before.
    pub growth_permille: i64,
    /// The longest delay.
    pub max_ms: i64,
}

impl RetryDelay {
    /// Records are available at once.
    pub const NONE: Self = Self { first_ms: 0, growth_permille: 1000, max_ms: 0 };

    /// The delay in milliseconds after a record was delivered so many times.
    pub fn after(self, delivery_count: i16) -> i64 {
        if delivery_count < 1 {
            return 0;
        }
        // In microseconds, so that rounding does not keep short delays from growing.
        let max = self.max_ms.saturating_mul(1000);
        let grow = |delay: i64, _| (delay.saturating_mul(self.growth_permille) / 1000).min(max);
        (1..delivery_count).fold(self.first_ms.saturating_mul(1000).min(max), grow) / 1000
    }

    pub(super) fn end(self, since: Timestamp, delivery_count: i16) -> Timestamp {
        Timestamp(since.0.saturating_add(self.after(delivery_count)))
    }
}

impl SharePartition {
    /// The state of records that were given back at the time `since`. Sets the timer for the end of their delay.
    pub(super) fn given_back(&mut self, now: Timestamp, since: Timestamp, delivery_count: i16) -> State {
        let end = self.limits.retry_delay.end(since, delivery_count);
        if end <= now {
            return State::Available;
        }
        self.wake_by(end);
        State::Delayed(since)
    }

    /// Delays records that were given back at the time `since`, or makes them available if their delay is over.
    pub(super) fn give_back(
        &mut self,
        now: Timestamp,
        since: Timestamp,
        range: OffsetRange,
        delivery_count: i16,
    ) {
        let state = self.given_back(now, since, delivery_count);
        self.outcome.has_more |= state == State::Available;
        self.records.change(range, state, delivery_count);
    }

    /// Whether a share partition that is loaded from the stored state would delay records.
    pub fn has_delays(&self) -> bool {
        self.records.iter().any(|(_, run)| {
            matches!(run.state, State::Delayed(_) | State::Available)
                && self.limits.retry_delay.after(run.delivery_count) > 0
        })
    }

    /// Continues the delays of the share partition that this one replaces on the same broker, in place of beginning them again.
    /// Otherwise members that stay for less than a delay would never get the delayed records.
    pub fn continue_delays(&mut self, now: Timestamp, former: &Self) {
        if (former.state_epoch, former.leader_epoch) != (self.state_epoch, self.leader_epoch) {
            return;
        }
        let mut continued = Vec::new();
        for (range, run) in self.records.iter().filter(|(_, run)| matches!(run.state, State::Delayed(_))) {
            let same =
                former.records.within(range).filter(|(_, was)| was.delivery_count == run.delivery_count);
            continued.extend(same.map(|(part, was)| (part, was.state.clone(), run.delivery_count)));
        }
        for (range, state, delivery_count) in continued {
            match state {
                State::Delayed(since) => self.give_back(now, since, range, delivery_count),
                State::Available => self.records.change(range, State::Available, delivery_count),
                _ => {}
            }
        }
    }
}
