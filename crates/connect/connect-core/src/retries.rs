//! What happens after an error of a task.

use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(60);

/// For so long a single failure is not shown, if the next attempt neither fails nor makes progress.
const PATIENCE: Duration = Duration::from_secs(60);

/// Why a task cannot go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TaskError {
    /// It may work later: the network, a busy or restarting system, missing rights.
    Again {
        /// The cause, as a sentence for the user.
        cause: String,
        /// How long the system asks to wait; zero if it does not say.
        after: Duration,
    },
    /// Only the user can help. The sentence says how.
    Stop(String),
}

impl TaskError {
    /// An error after which the task starts again, with the usual backoff.
    pub const fn retriable(cause: String) -> Self {
        Self::Again { cause, after: Duration::ZERO }
    }
}

/// The failures of a task since its last progress. Times count from any moment, the same for all calls.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Retries {
    failing: Option<Failing>,
    /// Whether the task has made progress since it was created.
    has_worked: bool,
    /// How often it has begun to fail since its committed position has moved. The attempts of one outage count once.
    outages: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Failing {
    since: Duration,
    delay: Duration,
    cause: String,
}

impl Retries {
    /// Notes a failure, and returns the time of the next attempt: after 1 s, then after twice the last delay, up to
    /// a minute, and never before the system's own `after`.
    pub fn handle_failure(&mut self, cause: String, after: Duration, now: Duration) -> Duration {
        let (since, delay) = match &self.failing {
            None => (now, FIRST_DELAY),
            Some(failing) => (failing.since, (failing.delay * 2).min(LONGEST_DELAY)),
        };
        self.outages = self.outages.saturating_add(self.failing.is_none().into());
        self.failing = Some(Failing { since, delay, cause });
        now + delay.max(after)
    }

    /// Notes that the next failure will not pass by itself, so that users see it at once.
    pub fn handle_lasting_cause(&mut self) {
        self.has_worked = false;
    }

    /// Notes that the committed position of the task has moved, or that it has nothing to do. Reading or writing alone is no
    /// progress: the commit may fail each time.
    pub fn handle_progress(&mut self) {
        *self = Self { has_worked: true, ..Self::default() };
    }

    /// Notes that a sink has read all records and holds some, as for a file that is not full yet. That ends one outage, but not
    /// a second one: the sink may fail whenever it writes what it holds.
    pub fn handle_holding(&mut self) {
        if self.outages <= 1 {
            (self.failing, self.has_worked) = (None, true);
        }
    }

    /// The cause of the last failure, if users are to see it. The state of the task is then `RESTARTING`.
    ///
    /// That is so from the second failure in a row: one alone is often a connection that the other side has closed. A task that has
    /// never worked most likely has a wrong setting, which users look for at once.
    pub fn restarting(&self, now: Duration) -> Option<&str> {
        let failing = self.failing.as_ref()?;
        let is_repeated = failing.delay > FIRST_DELAY;
        let is_shown = !self.has_worked || is_repeated || now.saturating_sub(failing.since) >= PATIENCE;
        is_shown.then_some(&*failing.cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_cause_is_shown_at_once() {
        let mut retries = Retries::default();
        retries.handle_progress();
        retries.handle_lasting_cause();
        retries.handle_failure("no column".to_owned(), Duration::ZERO, Duration::ZERO);
        assert_eq!(retries.restarting(Duration::ZERO), Some("no column"));
    }

    #[test]
    fn holding_records_ends_only_the_first_outage() {
        let mut retries = Retries::default();
        let mut fail_and_hold = |seconds| {
            retries.handle_failure("no upload".to_owned(), Duration::ZERO, Duration::from_secs(seconds));
            retries.handle_failure("no upload".to_owned(), Duration::ZERO, Duration::from_secs(seconds + 1));
            retries.handle_holding();
            retries.restarting(Duration::from_secs(seconds + 60)).is_some()
        };
        assert_eq!([fail_and_hold(0), fail_and_hold(3600)], [false, true]);
        retries.handle_progress();
        assert_eq!(retries.restarting(Duration::MAX), None);
    }

    #[test]
    fn delays_double_up_to_a_minute() {
        let mut retries = Retries::default();
        let mut now = Duration::ZERO;
        let mut delays = Vec::new();
        for _ in 0..8 {
            let next = retries.handle_failure("refused".to_owned(), Duration::ZERO, now);
            delays.push((next - now).as_secs());
            now = next;
        }
        assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(retries.restarting(now), Some("refused"));
        retries.handle_progress();
        assert_eq!(retries.restarting(now), None);
        let asked = Duration::from_secs(90);
        assert_eq!(retries.handle_failure(String::new(), asked, now), now + asked);
        assert_eq!(retries.restarting(now), None, "a single failure");
    }

    #[test]
    fn failure_of_a_new_task_shows_at_once() {
        let mut retries = Retries::default();
        retries.handle_failure("no registry".to_owned(), Duration::ZERO, Duration::ZERO);
        assert_eq!(retries.restarting(Duration::ZERO), Some("no registry"));
        retries.handle_progress();
        assert_eq!(retries.restarting(Duration::ZERO), None);
    }

    #[test]
    fn second_failure_in_a_row_is_shown() {
        let mut retries = Retries::default();
        retries.handle_progress();
        let shown = [0, 1].map(|seconds| {
            let now = Duration::from_secs(seconds);
            retries.handle_failure("refused".to_owned(), Duration::ZERO, now);
            retries.restarting(now).is_some()
        });
        assert_eq!(shown, [false, true]);
    }
}
