//! The quota for creating and deleting partitions (KIP-599).

use std::time::Duration;

use super::Windows;

/// A token bucket for created and deleted partitions. It is refilled at the rate of the quota and holds the tokens of all
/// windows, so that a client may do much at once after a quiet time.
#[derive(Debug, Clone)]
pub struct MutationTokens {
    tokens: f64,
    updated: Duration,
}

impl MutationTokens {
    /// A full bucket. `now` is the time since the node's start.
    pub fn new(now: Duration, per_second: f64, windows: Windows) -> Self {
        Self { tokens: burst(per_second, windows), updated: now }
    }

    /// Takes tokens, even if there are too few, and returns how long the client is throttled.
    pub fn take(&mut self, now: Duration, per_second: f64, windows: Windows, count: f64) -> Duration {
        self.refill(now, per_second, windows);
        self.tokens = (self.tokens - count).min(burst(per_second, windows));
        self.wait(per_second)
    }

    /// Takes tokens unless the bucket is overdrawn.
    ///
    /// As long as it is not, any number may be taken: otherwise a topic with more partitions than the bucket holds could never be
    /// created.
    ///
    /// # Errors
    /// How long the client has to wait.
    pub fn try_take(
        &mut self,
        now: Duration,
        per_second: f64,
        windows: Windows,
        count: f64,
    ) -> Result<(), Duration> {
        self.refill(now, per_second, windows);
        if self.tokens < 0.0 {
            return Err(self.wait(per_second));
        }
        self.tokens = (self.tokens - count).min(burst(per_second, windows));
        Ok(())
    }

    /// Whether the bucket is full again.
    pub fn is_full(&mut self, now: Duration, per_second: f64, windows: Windows) -> bool {
        self.refill(now, per_second, windows);
        self.tokens >= burst(per_second, windows)
    }

    fn refill(&mut self, now: Duration, per_second: f64, windows: Windows) {
        let elapsed = now.saturating_sub(self.updated).as_secs_f64();
        self.tokens = (self.tokens + per_second * elapsed).min(burst(per_second, windows));
        self.updated = now;
    }

    fn wait(&self, per_second: f64) -> Duration {
        if self.tokens >= 0.0 {
            return Duration::ZERO;
        }
        // With a quota of 0 the wait is infinite.
        let milliseconds = (-self.tokens / per_second * 1000.0).round();
        Duration::try_from_secs_f64(milliseconds / 1000.0).unwrap_or(Duration::MAX)
    }
}

fn burst(per_second: f64, windows: Windows) -> f64 {
    f64::from(windows.count) * windows.length.as_secs_f64() * per_second
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows { length: Duration::from_secs(1), count: 11 };
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn last_token_allows_any_number() {
        let mut tokens = MutationTokens::new(Duration::ZERO, 2.0, WINDOWS);
        assert_eq!(tokens.try_take(Duration::ZERO, 2.0, WINDOWS, 22.0), Ok(()));
        assert_eq!(tokens.try_take(Duration::ZERO, 2.0, WINDOWS, 10.0), Ok(()));
        assert_eq!(tokens.try_take(Duration::ZERO, 2.0, WINDOWS, 1.0), Err(SECOND * 5));
        assert_eq!(tokens.try_take(SECOND * 4, 2.0, WINDOWS, 1.0), Err(SECOND));
        assert_eq!(tokens.try_take(SECOND * 5, 2.0, WINDOWS, 1.0), Ok(()));
        assert!(!tokens.is_full(SECOND * 16, 2.0, WINDOWS) && tokens.is_full(SECOND * 17, 2.0, WINDOWS));
    }

    #[test]
    fn older_clients_are_throttled_afterwards() {
        let mut tokens = MutationTokens::new(Duration::ZERO, 1.0, WINDOWS);
        assert_eq!(tokens.take(Duration::ZERO, 1.0, WINDOWS, 11.0), Duration::ZERO);
        assert_eq!(tokens.take(Duration::ZERO, 1.0, WINDOWS, 3.0), SECOND * 3);
        assert_eq!(tokens.take(Duration::ZERO, 1.0, WINDOWS, 3.0), SECOND * 6);
    }

    #[test]
    fn tokens_are_limited_to_all_windows() {
        let mut tokens = MutationTokens::new(Duration::ZERO, 1.0, WINDOWS);
        assert_eq!(tokens.take(SECOND * 1000, 1.0, WINDOWS, 12.0), SECOND);
    }

    #[test]
    fn quota_of_zero_waits_forever() {
        let mut tokens = MutationTokens::new(Duration::ZERO, 0.0, WINDOWS);
        assert_eq!(tokens.take(SECOND, 0.0, WINDOWS, 1.0), Duration::MAX);
    }
}
