//! Metrics of the log cleaner.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_log::cleaner::CleanStats;
use ottla_log::manager::LogManager;

use super::{CleanerThread, LogCleaner, Partitions};
use crate::metrics::Metric;
use crate::metrics::table::cleaner as table;

/// The last run of one thread.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ThreadStatus {
    pub(super) stats: CleanStats,
    pub(super) elapsed: Duration,
    /// The longest time by which a log exceeded `max.compaction.lag.ms` at the last search.
    pub(super) compaction_delay_ms: i64,
}

/// Metrics of the log cleaner.
#[derive(Debug, Clone)]
pub(crate) struct CleanerNumbers {
    /// Metrics of the whole node.
    pub(crate) of_node: Vec<(&'static Metric, i64)>,
    /// For each log directory: the number of logs that cannot be cleaned, and their dirty bytes.
    pub(crate) uncleanable: Vec<(PathBuf, [u64; 2])>,
    /// Bytes read and written by the cleaner.
    pub(crate) throttled_bytes: u64,
}

impl LogCleaner {
    /// Metrics of the threads and their last runs.
    fn thread_numbers(&self) -> [(&'static Metric, i64); 5] {
        let running = self.running.lock();
        let threads = running.as_ref().map_or(&[][..], |running| &running.threads);
        let statuses: Vec<_> = threads.iter().map(|thread| *thread.status.lock()).collect();
        let max = |of: fn(&ThreadStatus) -> f64| statuses.iter().map(of).fold(0.0, f64::max) as i64;
        let written: u64 = statuses.iter().map(|status| status.stats.bytes_written).sum();
        let read: u64 = statuses.iter().map(|status| status.stats.bytes_read).sum();
        let is_dead = |thread: &&CleanerThread| thread.handle.is_finished();
        [
            (&table::MAX_BUFFER_UTILIZATION, max(|status| status.stats.buffer_utilization * 100.0)),
            (&table::RECOPY, (100.0 * written as f64 / read.max(1) as f64) as i64),
            (&table::MAX_CLEAN_TIME, max(|status| status.elapsed.as_secs_f64())),
            (&table::MAX_COMPACTION_DELAY, max(|status| status.compaction_delay_ms as f64 / 1000.0)),
            (&table::DEAD_THREADS, threads.iter().filter(is_dead).count() as i64),
        ]
    }
}

impl Partitions {
    /// Metrics of the log cleaner.
    pub(crate) fn cleaner_numbers(&self) -> CleanerNumbers {
        let cleaner = &self.cleaner;
        let now = self.now();
        let dirty = f64::from_bits(cleaner.max_dirty_ratio.load(Ordering::Relaxed));
        // Without partitions, the cleaner does not run, and is not late either.
        let since = match self.topics().iter().next() {
            Some(_) => now.0.saturating_sub(cleaner.last_run_ms.load(Ordering::Relaxed)),
            None => 0,
        };
        let uncleanable =
            |manager: &LogManager| [manager.uncleanable_logs().len() as u64, manager.uncleanable_bytes(now)];
        let directories = self.directories.iter().map(|directory| {
            let numbers = directory.manager().as_ref().map(uncleanable).unwrap_or_default();
            (directory.path().to_owned(), numbers)
        });
        let of_manager = [(&table::MAX_DIRTY, (100.0 * dirty) as i64), (&table::SINCE_LAST_RUN, since)];
        CleanerNumbers {
            of_node: cleaner.thread_numbers().into_iter().chain(of_manager).collect(),
            uncleanable: directories.collect(),
            throttled_bytes: cleaner.throttle.total(),
        }
    }
}
