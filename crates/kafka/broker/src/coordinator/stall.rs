//! Delays timeouts after the process was stalled, so that heartbeats which arrived meanwhile are handled first.

use std::time::Duration;

use tokio::time::Instant;

/// A coordinator that wakes later than this was stalled: the process was stopped, the machine paused or overloaded.
const LATE_MAX: Duration = Duration::from_millis(100);
/// How long timeouts are delayed after a stall. Requests that arrived meanwhile are still in socket buffers and take a moment to
/// reach the inbox.
const GRACE: Duration = Duration::from_millis(250);

/// Detects stalls of the process.
#[derive(Debug, Default)]
pub(super) struct Stall {
    grace_end: Option<Instant>,
}

impl Stall {
    /// The coordinator has woken at `now` and should have by `deadline`.
    ///
    /// A grace period is never extended, so timeouts are handled between two of them even if every wake is late.
    pub(super) fn note_wake(&mut self, deadline: Instant, now: Instant) {
        if self.grace_end.is_none() && now > deadline + LATE_MAX {
            tracing::debug!(late = ?(now - deadline), "the process was stalled; timeouts are extended");
            self.grace_end = Some(now + GRACE);
        }
    }

    /// How long timeouts are still delayed, if at all.
    pub(super) fn grace_left(&mut self, now: Instant) -> Option<Duration> {
        self.grace_end = self.grace_end.filter(|end| *end > now);
        self.grace_end.map(|end| end - now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_delayed_once_per_stall() {
        let (mut stall, start) = (Stall::default(), Instant::now());
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        stall.note_wake(at(0), at(100));
        assert_eq!(stall.grace_left(at(100)), None);
        stall.note_wake(at(0), at(9000));
        assert_eq!(stall.grace_left(at(9000)), Some(GRACE));
        // Late again, but the grace period is not extended.
        stall.note_wake(at(9000), at(9600));
        assert_eq!(stall.grace_left(at(9600)), None);
        stall.note_wake(at(9600), at(10_200));
        assert_eq!(stall.grace_left(at(10_300)), Some(Duration::from_millis(150)));
    }
}
