//! When a source's transaction ends.

use std::time::Duration;

use ottla_connect_data::topics::Settings;

/// When a source's transaction ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionBoundary {
    /// So long after its first record.
    pub after: Duration,
    /// Or once its records have so many bytes.
    pub bytes: usize,
    /// Or once the source has nothing more to read, but not sooner than this after the transaction before.
    pub idle_after: Duration,
}

const AFTER: Duration = Duration::from_millis(100);
const BYTES: usize = 8 << 20;

/// A transaction costs as much as some hundred records. This leaves rows that come one by one at a hundred transactions a
/// second.
const IDLE_AFTER: Duration = Duration::from_millis(10);

/// The default of `transaction.boundary.interval.ms`.
const INTERVAL: Duration = Duration::from_secs(60);

impl TransactionBoundary {
    /// The boundary that `transaction.boundary` chooses. Without it, a transaction takes many batches.
    ///
    /// # Errors
    ///
    /// The connector is to choose it, which none of ours does.
    pub fn read(settings: &Settings) -> Result<Self, String> {
        let Some(boundary) = settings.get("transaction.boundary") else {
            return Ok(Self { after: AFTER, bytes: BYTES, idle_after: IDLE_AFTER });
        };
        match boundary.trim().to_ascii_lowercase().as_str() {
            "poll" => Ok(Self { after: Duration::ZERO, bytes: 0, idle_after: Duration::ZERO }),
            "interval" => {
                let written = settings.get("transaction.boundary.interval.ms");
                let interval = written.and_then(|interval| interval.trim().parse().ok());
                let after = interval.map_or(INTERVAL, Duration::from_millis);
                Ok(Self { after, bytes: usize::MAX, idle_after: Duration::MAX })
            }
            other => {
                Err(format!("transaction.boundary is {other}: this connector supports poll and interval"))
            }
        }
    }

    /// Whether a transaction of this age and size ends.
    pub fn is_reached(&self, age: Duration, bytes: usize) -> bool {
        age >= self.after || bytes >= self.bytes
    }

    /// How long a transaction of this age stays open while the source has nothing to read. The one before ended
    /// `since_last` ago.
    pub fn idle_wait(&self, age: Duration, since_last: Duration) -> Duration {
        let idle = self.idle_after.saturating_sub(since_last);
        self.after.saturating_sub(age).min(idle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    #[test]
    fn boundaries_by_name() {
        let read = |boundary| {
            let interval = ("transaction.boundary.interval.ms", "5");
            TransactionBoundary::read(&settings([("transaction.boundary", boundary), interval]))
        };
        assert!(read("poll").unwrap().is_reached(Duration::ZERO, 1));
        assert!(!read("INTERVAL").unwrap().is_reached(Duration::from_millis(4), BYTES));
        assert!(read("interval").unwrap().is_reached(Duration::from_millis(5), 1));
        assert!(read("connector").unwrap_err().contains("supports poll and interval"));
        let default = TransactionBoundary::read(&settings([])).unwrap();
        assert!(default.is_reached(Duration::ZERO, BYTES) && !default.is_reached(Duration::ZERO, 1));
    }

    #[test]
    fn idle_source_ends_a_transaction_early() {
        let wait = |boundary: &TransactionBoundary, age, since_last| {
            boundary.idle_wait(Duration::from_millis(age), Duration::from_millis(since_last)).as_millis()
        };
        let default = TransactionBoundary::read(&settings([])).unwrap();
        assert_eq!(wait(&default, 0, 5000), 0, "the first row after a pause does not wait");
        assert_eq!((wait(&default, 0, 4), wait(&default, 99, 1)), (6, 1));
        let interval = [("transaction.boundary", "interval"), ("transaction.boundary.interval.ms", "500")];
        let interval = TransactionBoundary::read(&settings(interval)).unwrap();
        assert_eq!(wait(&interval, 100, 5000), 400, "the user has chosen the time");
    }
}
