//! Pauses between attempts.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

/// A pause that doubles with each failure, up to a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    max: Duration,
}

impl Backoff {
    /// The pause after the first failure, and the longest one.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// The pause after this many failures in a row; none without a failure.
    pub fn after(self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else { return Duration::ZERO };
        self.first.saturating_mul(2u32.saturating_pow(doublings)).min(self.max)
    }

    /// The same, but up to 20% longer or shorter (KIP-144, KIP-580), so that many clients do not come back together.
    pub fn jittered(self, failures: u32) -> Duration {
        self.jittered_by(failures, RandomState::new().build_hasher().finish())
    }

    /// The same for cores, which get their random numbers as arguments.
    pub fn jittered_by(self, failures: u32, random: u64) -> Duration {
        let unlimited = Self { max: self.max.saturating_mul(2), ..self }.after(failures);
        if self.first >= self.max {
            return unlimited.min(self.max);
        }
        let factor = 0.8 + 0.4 * (random as f64 / u64::MAX as f64);
        Duration::try_from_secs_f64(unlimited.as_secs_f64() * factor)
            .map_or(self.max, |pause| pause.min(self.max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

    #[test]
    fn pauses_double_up_to_the_limit() {
        assert_eq!(
            [0, 1, 2, 3, 9, u32::MAX].map(|n| BACKOFF.after(n).as_millis()),
            [0, 50, 100, 200, 1000, 1000]
        );
    }

    #[test]
    fn jitter_stays_below_the_limit() {
        assert_eq!([0, u64::MAX].map(|random| BACKOFF.jittered_by(1, random).as_millis()), [40, 60]);
        assert_eq!([0, u64::MAX].map(|random| BACKOFF.jittered_by(9, random).as_millis()), [1000, 1000]);
        let constant = Backoff::new(Duration::from_millis(70), Duration::from_millis(70));
        assert_eq!([0, 1, 5].map(|n| constant.jittered_by(n, 0).as_millis()), [0, 70, 70]);
    }
}
