//! A rate limit shared by several threads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// The period over which bytes are counted before threads sleep: short for an even rate, but long enough not to sleep
/// after each block.
const PERIOD: Duration = Duration::from_millis(300);

/// Counts bytes, and returns how long to sleep to keep the rate.
#[derive(Debug)]
pub(super) struct Throttle {
    /// Bytes per second, as the bits of an `f64`.
    rate: AtomicU64,
    /// All bytes so far.
    total: AtomicU64,
    period: Mutex<Option<Period>>,
}

#[derive(Debug, Clone, Copy)]
struct Period {
    start: Duration,
    bytes: u64,
}

impl Throttle {
    pub(super) fn new(rate: f64) -> Self {
        Self { rate: AtomicU64::new(rate.to_bits()), total: AtomicU64::new(0), period: Mutex::new(None) }
    }

    /// Changes the rate. Delays for the old rate end.
    pub(super) fn set_rate(&self, rate: f64) {
        let mut period = self.period.lock();
        if self.rate.swap(rate.to_bits(), Ordering::Relaxed) != rate.to_bits() {
            *period = None;
        }
    }

    /// All bytes so far.
    pub(super) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Counts bytes. Returns how long to sleep.
    pub(super) fn delay(&self, bytes: u64, now: Duration) -> Duration {
        self.total.fetch_add(bytes, Ordering::Relaxed);
        let mut guard = self.period.lock();
        let period = guard.get_or_insert(Period { start: now, bytes: 0 });
        period.bytes += bytes;
        if now < period.start {
            // The threads share the rate: while one sleeps for it, so do the others.
            return period.start - now;
        }
        let elapsed = now.saturating_sub(period.start);
        if elapsed < PERIOD {
            return Duration::ZERO;
        }
        let wanted = period.bytes as f64 / f64::from_bits(self.rate.load(Ordering::Relaxed));
        let delay = Duration::try_from_secs_f64(wanted).unwrap_or(Duration::MAX).saturating_sub(elapsed);
        // The next period starts after the delay.
        *guard = Some(Period { start: now.saturating_add(delay), bytes: 0 });
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn rate_holds_over_time() {
        let throttle = Throttle::new(1000.0);
        let (mut now, mut bytes) = (Duration::ZERO, 0);
        while now < Duration::from_secs(60) {
            now += 10 * MS + throttle.delay(100, now);
            bytes += 100;
        }
        assert!((55_000..=61_000).contains(&bytes), "{bytes}");
        assert_eq!(throttle.total(), bytes);
    }

    #[test]
    fn threads_share_delay() {
        let throttle = Throttle::new(1000.0);
        assert_eq!(throttle.delay(300, Duration::ZERO), Duration::ZERO);
        assert_eq!(throttle.delay(900, 300 * MS), 900 * MS);
        assert_eq!(throttle.delay(500, 400 * MS), 800 * MS, "another thread");
        // The bytes that it had read count towards the next period.
        assert_eq!(throttle.delay(500, 1500 * MS), 700 * MS);

        throttle.set_rate(2000.0);
        assert_eq!(throttle.delay(1, 1600 * MS), Duration::ZERO, "no thread sleeps for the old rate");
    }

    #[test]
    fn no_delay_below_rate() {
        let throttle = Throttle::new(f64::MAX);
        assert!((0..1000).all(|n| throttle.delay(1 << 20, n * MS).is_zero()));
        let throttle = Throttle::new(1_000_000.0);
        assert!((0..1000).all(|n| throttle.delay(900, n * MS).is_zero()));
        throttle.set_rate(1000.0);
        assert!((2000..2400).any(|n| !throttle.delay(900, n * MS).is_zero()));
    }
}
