//! Decides whether and when a worker is started again after its process has ended.

use std::time::Duration;

const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(60);

/// A worker that has run for this long is healthy: its next end counts as the first.
const HEALTHY_AFTER: Duration = Duration::from_secs(300);

/// The ends of a worker so far.
#[derive(Debug, Default)]
pub struct WorkerRestarts {
    has_been_ready: bool,
    in_a_row: u32,
}

/// What to do after an end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterEnd {
    /// Start it again after this time.
    Restart(Duration),
    /// Report the cause: the worker has never been ready, and would end for the same reason again.
    GiveUp,
}

impl WorkerRestarts {
    /// The worker is ready.
    pub const fn handle_ready(&mut self) {
        self.has_been_ready = true;
    }

    /// The worker has ended after it ran for this long.
    pub fn handle_end(&mut self, ran: Duration) -> AfterEnd {
        if !self.has_been_ready {
            return AfterEnd::GiveUp;
        }
        self.in_a_row = if ran >= HEALTHY_AFTER { 0 } else { self.in_a_row };
        let delay = DELAY_MIN.saturating_mul(1 << self.in_a_row.min(10)).min(DELAY_MAX);
        self.in_a_row += 1;
        AfterEnd::Restart(delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_secs(5);

    #[test]
    fn delays_double_up_to_a_minute_and_start_over_after_a_long_run() {
        let mut restarts = WorkerRestarts::default();
        restarts.handle_ready();
        let delays: Vec<u64> = (0..8)
            .map(|_| match restarts.handle_end(SOON) {
                AfterEnd::Restart(delay) => delay.as_secs(),
                AfterEnd::GiveUp => panic!("it has been ready"),
            })
            .collect();
        assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(restarts.handle_end(HEALTHY_AFTER), AfterEnd::Restart(DELAY_MIN));
    }

    #[test]
    fn worker_that_was_never_ready_is_given_up() {
        assert_eq!(WorkerRestarts::default().handle_end(SOON), AfterEnd::GiveUp);
    }
}
