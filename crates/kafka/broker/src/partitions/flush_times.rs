//! Measures how long flushes of logs take.

use std::sync::Arc;
use std::time::Duration;

use ottla_io::Clock;
use ottla_log::log::StorageError;
use ottla_log::manager::{LogHandle, flush_log};
use ottla_record::Timestamp;
use parking_lot::Mutex;

use crate::metrics::{RecentHistogram, Summary};

/// Flushes logs and measures the time.
pub(crate) struct FlushTimes {
    clock: Arc<dyn Clock>,
    microseconds: Mutex<RecentHistogram>,
}

impl std::fmt::Debug for FlushTimes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FlushTimes").field("count", &self.microseconds.lock().count()).finish_non_exhaustive()
    }
}

impl FlushTimes {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, microseconds: Mutex::default() }
    }

    /// Flushes a log.
    pub(super) fn flush(&self, log: &LogHandle, now: Timestamp) -> Result<(), StorageError> {
        self.measure(|| flush_log(log, now))
    }

    pub(super) fn measure<T>(&self, flush: impl FnOnce() -> T) -> T {
        let begun = self.clock.monotonic();
        let flushed = flush();
        let ended = self.clock.monotonic();
        self.microseconds.lock().add(ended, ended.saturating_sub(begun).as_micros() as u64);
        flushed
    }

    /// The times in milliseconds; `None` before the first flush.
    pub(crate) fn summary(&self, now: Duration) -> Option<Summary> {
        let microseconds = self.microseconds.lock();
        let count = microseconds.count();
        let quantiles = || microseconds.quantiles(now).map(|us| us as f64 / 1000.0);
        (count > 0).then(|| Summary { labels: Vec::new(), quantiles: quantiles(), count })
    }
}
