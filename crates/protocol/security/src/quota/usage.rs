//! Measures how much of their quotas clients use.

use std::hash::Hash;
use std::time::Duration;

use hashbrown::HashMap;

use super::{Recent, Windows};

/// With fewer entries than this, unused ones are not looked for.
const REMEMBERED_MIN: usize = 1024;

/// The recent usage of each quota. Entries without usage in the measured time are removed, so that clients which send ever new
/// names do not fill the memory.
#[derive(Debug)]
pub struct QuotaUsage<K> {
    windows: Windows,
    used: HashMap<K, Used>,
    /// With this many entries, unused ones are looked for.
    remembered_max: usize,
}

#[derive(Debug)]
struct Used {
    recent: Recent,
    last: Duration,
}

impl<K: Eq + Hash> QuotaUsage<K> {
    /// Without usage.
    pub fn new(windows: Windows) -> Self {
        Self { windows, used: HashMap::new(), remembered_max: REMEMBERED_MIN }
    }

    /// The windows that are measured.
    pub fn windows(&self) -> Windows {
        self.windows
    }

    /// Adds an amount to the usage of `key`. Returns how long to throttle until the rate falls to `per_second_max`; zero if it is
    /// not above.
    pub fn charge(&mut self, now: Duration, key: K, per_second_max: f64, amount: f64) -> Duration {
        let recent = self.recent(now, key);
        recent.add(now, amount);
        recent.throttle_time(per_second_max, now).unwrap_or(Duration::ZERO)
    }

    /// Takes back an amount that was [charged](Self::charge), as the work was not done.
    pub fn refund(&mut self, now: Duration, key: K, amount: f64) {
        self.recent(now, key).add(now, -amount);
    }

    fn recent(&mut self, now: Duration, key: K) -> &mut Recent {
        if self.used.len() >= self.remembered_max && !self.used.contains_key(&key) {
            let measured = self.windows.length * self.windows.count;
            self.used.retain(|_, used| now.saturating_sub(used.last) < measured);
            self.remembered_max = REMEMBERED_MIN.max(self.used.len() * 2);
        }
        let windows = self.windows;
        let used = self.used.entry(key).or_insert_with(|| Used { recent: Recent::new(windows), last: now });
        used.last = now;
        &mut used.recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows { length: Duration::from_secs(1), count: 11 };
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn usage_above_quota_is_throttled() {
        let mut usage = QuotaUsage::new(WINDOWS);
        assert_eq!(usage.charge(SECOND, "a", 100.0, 1000.0), Duration::ZERO);
        assert_eq!(usage.charge(SECOND, "a", 100.0, 500.0), SECOND * 5);
        assert_eq!(usage.charge(SECOND, "b", 100.0, 500.0), Duration::ZERO, "it has a quota of its own");
        usage.refund(SECOND, "a", 500.0);
        assert_eq!(usage.charge(SECOND, "a", 100.0, 0.0), Duration::ZERO);
    }

    #[test]
    fn idle_entries_are_removed() {
        let mut usage = QuotaUsage::new(WINDOWS);
        for number in 0..100_000 {
            usage.charge(SECOND * (number / 1000), number, 1.0, 1.0);
        }
        assert!(usage.used.len() <= 2 * 12 * 1000, "{}", usage.used.len());
    }
}
