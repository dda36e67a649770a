//! Decides which failed connectors are restarted, and when.

use std::collections::BTreeMap;
use std::time::Duration;

const DELAY_MIN: Duration = Duration::from_secs(10);

/// Restarts in a row; the last comes 21 minutes after the first failure.
const RESTARTS_MAX: u32 = 7;

/// A connector that has run for this long has recovered: its next failure counts as the first.
const RECOVERED_AFTER: Duration = Duration::from_secs(600);

/// The connectors that have failed recently.
#[derive(Debug, Default)]
pub struct ConnectorRestarts(BTreeMap<String, Failure>);

#[derive(Debug)]
struct Failure {
    restarts: u32,
    due: Duration,
}

/// What to do about a failed connector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterFailure {
    /// Wait: it is restarted later, or was given up before.
    Wait,
    /// Restart its failed parts.
    Restart,
    /// Log that it stays failed; returned once.
    GiveUp,
}

impl ConnectorRestarts {
    /// The connector was found failed at time `now`. Most causes pass, such as a restart of its database.
    pub fn handle_failed(&mut self, now: Duration, name: &str) -> AfterFailure {
        let first = || Failure { restarts: 0, due: now + DELAY_MIN };
        let failure = self.0.entry(name.to_owned()).or_insert_with(first);
        let was_given_up = failure.restarts > RESTARTS_MAX;
        if now >= failure.due + RECOVERED_AFTER && !was_given_up {
            *failure = first();
        }
        if now < failure.due || was_given_up {
            return AfterFailure::Wait;
        }
        failure.restarts += 1;
        if failure.restarts > RESTARTS_MAX {
            return AfterFailure::GiveUp;
        }
        failure.due = now + DELAY_MIN * (1 << failure.restarts);
        AfterFailure::Restart
    }

    /// The connector was found running. If it had been given up, the user has repaired it.
    pub fn handle_running(&mut self, name: &str) {
        if self.0.get(name).is_some_and(|failure| failure.restarts > RESTARTS_MAX) {
            self.0.remove(name);
        }
    }

    /// Forgets deleted connectors.
    pub fn retain(&mut self, is_there: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_there(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a connector that always fails is restarted, and at which it is given up.
    fn restarts(failures: &mut ConnectorRestarts, seconds: std::ops::Range<u64>) -> (Vec<u64>, Vec<u64>) {
        let (mut restarts, mut ends) = (Vec::new(), Vec::new());
        for second in seconds {
            match failures.handle_failed(Duration::from_secs(second), "shop") {
                AfterFailure::Restart => restarts.push(second),
                AfterFailure::GiveUp => ends.push(second),
                AfterFailure::Wait => {}
            }
        }
        (restarts, ends)
    }

    #[test]
    fn delays_double_until_it_is_given_up() {
        let mut failures = ConnectorRestarts::default();
        let (restarts, ends) = restarts(&mut failures, 0..20_000);
        assert_eq!(restarts, [10, 30, 70, 150, 310, 630, 1270]);
        assert_eq!(ends, [2550]);
    }

    #[test]
    fn failure_after_a_long_run_counts_as_the_first() {
        let mut failures = ConnectorRestarts::default();
        restarts(&mut failures, 0..200);
        assert_eq!(restarts(&mut failures, 5000..5040).0, [5010, 5030]);
    }

    #[test]
    fn given_up_connector_starts_afresh_after_it_ran_or_was_deleted() {
        let mut failures = ConnectorRestarts::default();
        restarts(&mut failures, 0..20_000);
        failures.retain(|name| name != "shop");
        assert_eq!(restarts(&mut failures, 20_000..20_020).0, [20_010]);
        restarts(&mut failures, 20_020..40_000);
        failures.handle_running("shop");
        assert_eq!(restarts(&mut failures, 40_000..40_020).0, [40_010]);
    }
}
