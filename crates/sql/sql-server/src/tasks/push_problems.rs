//! Warnings about the records that a push query skips. It has no processing log, so its client must hear of them.

use std::time::{Duration, Instant};

/// The shortest time between two warnings of a running query.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct PushProblems {
    count: u64,
    /// The last problem, until a warning has had it.
    last: Option<String>,
    warned: Option<Instant>,
}

impl PushProblems {
    pub(super) fn add(&mut self, message: String) {
        self.count += 1;
        self.last = Some(message);
    }

    /// A warning about new problems, unless the last one was recent.
    pub(super) fn poll_warning(&mut self, now: Instant) -> Option<String> {
        if self.warned.is_some_and(|warned| now < warned + WARNING_INTERVAL) {
            return None;
        }
        self.take_warning().inspect(|_| self.warned = Some(now))
    }

    /// A warning about new problems.
    pub(super) fn take_warning(&mut self) -> Option<String> {
        self.last
            .take()
            .map(|last| format!("skipped records or values so far: {}. The last: {last}", self.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_problem_is_told_at_once_and_others_together() {
        let (mut problems, now) = (PushProblems::default(), Instant::now());
        assert_eq!(problems.poll_warning(now), None);
        problems.add("a".to_owned());
        assert!(problems.poll_warning(now).unwrap().ends_with("1. The last: a"));
        problems.add("b".to_owned());
        problems.add("c".to_owned());
        assert_eq!(problems.poll_warning(now), None);
        assert!(problems.poll_warning(now + WARNING_INTERVAL).unwrap().ends_with("3. The last: c"));
        assert_eq!(problems.take_warning(), None);
    }
}
