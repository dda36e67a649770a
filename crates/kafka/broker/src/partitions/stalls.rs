//! Finds out whether appends in a log directory stall, for whatever reason: a write, a sync, or a read that holds the log.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};

use super::Partitions;

/// An append that takes longer is slow.
const SLOW_MS: i64 = 250;
/// Instead of a time: no append is watched.
const NONE: i64 = i64::MAX;

/// The appends of one log directory.
#[derive(Debug)]
pub(super) struct AppendWatch {
    /// When one of the running appends began.
    began_ms: AtomicI64,
    /// Whether a slow append has ended since the last check.
    was_slow: AtomicBool,
    /// How many checks in a row have found a slow append.
    slow_checks: AtomicU32,
}

impl Default for AppendWatch {
    fn default() -> Self {
        Self {
            began_ms: AtomicI64::new(NONE),
            was_slow: AtomicBool::new(false),
            slow_checks: AtomicU32::new(0),
        }
    }
}

impl AppendWatch {
    /// Runs an append, including its wait for the log.
    pub(super) fn watch<T>(&self, now_ms: impl Fn() -> i64, append: impl FnOnce() -> T) -> T {
        let began = now_ms();
        let is_watched =
            self.began_ms.compare_exchange(NONE, began, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        let result = append();
        if is_watched {
            self.began_ms.store(NONE, Ordering::Relaxed);
        }
        if now_ms() - began > SLOW_MS {
            self.was_slow.store(true, Ordering::Relaxed);
        }
        result
    }

    /// Returns how many checks in a row, up to this one, have found a slow append.
    fn check(&self, now_ms: i64) -> u32 {
        let is_stuck = now_ms.saturating_sub(self.began_ms.load(Ordering::Relaxed)) > SLOW_MS;
        let is_slow = self.was_slow.swap(false, Ordering::Relaxed) || is_stuck;
        let checks = if is_slow { self.slow_checks.load(Ordering::Relaxed).saturating_add(1) } else { 0 };
        self.slow_checks.store(checks, Ordering::Relaxed);
        checks
    }
}

impl Partitions {
    /// Whether a log directory has had slow appends at this many calls in a row. Takes no lock, and does not touch a disk.
    pub(crate) fn check_stalls(&self, calls: u32) -> bool {
        let mut is_stalled = false;
        for directory in self.online_directories() {
            let checks = directory.appends.check(self.replication.now().0);
            if checks == calls {
                tracing::warn!(dir = %directory.path().display(), "writes to a log directory are stalled");
            }
            is_stalled |= checks >= calls;
        }
        is_stalled
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn stuck_append_is_found_while_it_runs() {
        let appends = AppendWatch::default();
        let checks = appends.watch(|| 1000, || [1200, 1500, 1800].map(|now| appends.check(now)));
        assert_eq!(checks, [0, 1, 2]);
        assert_eq!(appends.check(2100), 0);
    }

    #[test]
    fn slow_appends_between_checks_count() {
        let (appends, now) = (AppendWatch::default(), Cell::new(0));
        let check_after = |ms| {
            appends.watch(|| now.get(), || now.set(now.get() + ms));
            appends.check(now.get())
        };
        assert_eq!([300, 300, 200, 300].map(check_after), [1, 2, 0, 1]);
    }
}
