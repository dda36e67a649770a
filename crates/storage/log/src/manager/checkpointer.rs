//! Which logs of a directory get a recovery checkpoint, and when.
//!
//! The time of a restart depends on the sum of all backlogs, so the directory has one budget, and the largest backlogs go first: they
//! gain the most from a sync.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::threads::run_on;
use super::{LogHandle, LogManager, lock};
use crate::log::{Backlog, StorageError};
use crate::segment::Writeback;

/// The least budget. A disk reads this in about a second.
const BUDGET_BYTES_MIN: u64 = 128 << 20;
/// The budget in percent of the active segments, which a recovery without checkpoints reads.
const BUDGET_PERCENT: u64 = 2;
/// Age at which a backlog is due even within the budget. The kernel has written most of it by then.
const AGE_MAX: Duration = Duration::from_secs(60);
/// Growth from which a log counts as busy.
const BUSY_BYTES_PER_SECOND: f64 = 8192.0;
/// Checkpoints a second besides those of busy logs over the budget. Thousands of trickling logs may become due together.
const QUIET_PER_SECOND: usize = 20;
/// Limit of checkpoints before the backlogs are measured again.
const ROUND_LOGS_MAX: usize = 256;
/// Bytes of a log between two durable checkpoints, which take up to six syncs instead of one.
const DURABLE_BYTES: u32 = 64 << 20;
/// Syncs that run at once share the commits of the file system's journal.
const THREADS_MAX: usize = 4;
const LOGS_PER_THREAD: usize = 8;

const SECOND: Duration = Duration::from_secs(1);
/// Time between two rounds while busy logs exceed the budget or have ranges to write back, and how long that pace is kept.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
const BUSY_LINGER: Duration = Duration::from_secs(3);
/// Each log lengthens the time between two rounds, so that measuring takes a bounded share of a core.
const INTERVAL_PER_LOG: Duration = Duration::from_micros(100);

/// Plans the checkpoints of one log directory. All times are monotonic.
#[derive(Debug, Default)]
pub struct Checkpointer {
    last_quiet_round: Duration,
    busy_until: Duration,
}

/// The logs to checkpoint now.
#[derive(Debug)]
pub struct CheckpointRound {
    logs: Vec<LogHandle>,
    writebacks: Vec<Writeback>,
    /// When to plan the next round.
    pub next: Duration,
}

impl Checkpointer {
    /// Measures the backlogs and chooses logs.
    pub fn plan(&mut self, manager: &LogManager, now: Duration) -> CheckpointRound {
        let active = manager.active_logs();
        let mut writebacks = Vec::new();
        let backlogs = active.iter().map(|handle| {
            let mut log = lock(handle);
            writebacks.extend(log.take_writeback());
            (handle, log.backlog(now))
        });
        let logs = self.choose(backlogs, now).into_iter().cloned().collect();

        if !writebacks.is_empty() {
            self.busy_until = now + BUSY_LINGER;
        }
        let interval = if now < self.busy_until { BUSY_INTERVAL } else { SECOND };
        CheckpointRound { logs, writebacks, next: now + interval.max(INTERVAL_PER_LOG * active.len() as u32) }
    }

    fn choose<T>(&mut self, backlogs: impl Iterator<Item = (T, Backlog)>, now: Duration) -> Vec<T> {
        let (mut bytes, mut active_bytes, mut eligible) = (0, 0, Vec::new());
        for (log, backlog) in backlogs {
            active_bytes += backlog.active_bytes;
            // Counting the others would leave busy logs no budget beside many small ones.
            if backlog.is_eligible {
                bytes += backlog.bytes;
                eligible.push((log, backlog));
            }
        }
        eligible.sort_by_key(|(_, backlog)| Reverse(backlog.bytes));
        let budget = BUDGET_BYTES_MIN.max(active_bytes / 100 * BUDGET_PERCENT);
        let mut quiet_left = 0;
        if now >= self.last_quiet_round + SECOND {
            (quiet_left, self.last_quiet_round) = (QUIET_PER_SECOND, now);
        }
        let mut chosen = Vec::new();
        for (log, backlog) in eligible {
            let is_busy =
                backlog.growth as f64 > BUSY_BYTES_PER_SECOND * backlog.age.max(SECOND).as_secs_f64();
            if bytes > budget && is_busy {
                self.busy_until = now + BUSY_LINGER;
            } else if quiet_left > 0 && (bytes > budget || backlog.age >= AGE_MAX) {
                quiet_left -= 1;
            } else {
                continue;
            }
            bytes -= backlog.bytes;
            chosen.push(log);
        }
        chosen.truncate(ROUND_LOGS_MAX);
        chosen
    }
}

impl CheckpointRound {
    /// Starts the writeback of all busy logs, and writes the checkpoints. Call it without the manager's lock.
    ///
    /// # Errors
    ///
    /// If a sync fails, which takes the log out of use.
    pub fn run(&self) -> Result<(), StorageError> {
        self.writebacks.iter().for_each(Writeback::start);

        let next = AtomicUsize::new(0);
        run_on(THREADS_MAX, self.logs.len() / LOGS_PER_THREAD, || {
            while let Some(handle) = self.logs.get(next.fetch_add(1, Ordering::Relaxed)) {
                match checkpoint_log(handle) {
                    Err(error) if error.is_retired() => {}
                    done => done?,
                }
            }
            Ok(())
        })
    }
}

/// Checkpoints a log, if that is possible now, without holding its lock meanwhile.
///
/// # Errors
///
/// If a sync fails, which takes the log out of use.
pub fn checkpoint_log(handle: &LogHandle) -> Result<(), StorageError> {
    let Some(job) = lock(handle).checkpoint_job(DURABLE_BYTES) else { return Ok(()) };
    let outcome = job.run();
    lock(handle).complete_checkpoint(outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backlog(kib: u64, seconds: u32) -> Backlog {
        let bytes = kib << 10;
        Backlog { bytes, active_bytes: bytes, age: SECOND * seconds, growth: bytes, is_eligible: true }
    }

    fn choose(backlogs: &[Backlog]) -> Vec<usize> {
        Checkpointer::default().choose(backlogs.iter().copied().enumerate(), SECOND)
    }

    #[test]
    fn largest_backlogs_go_until_the_budget_holds() {
        assert_eq!(choose(&[60, 90, 50, 70].map(|mib| backlog(mib << 10, 1))), [1, 3]);
        assert_eq!(choose(&[backlog(1024, 1); 200]).len(), 72);
    }

    #[test]
    fn budget_grows_with_the_active_segments() {
        assert!(choose(&[Backlog { active_bytes: 1 << 30, ..backlog(20 << 10, 1) }; 100]).is_empty());
    }

    #[test]
    fn old_backlog_is_due_within_the_budget() {
        assert_eq!(choose(&[backlog(300, 59), backlog(300, 60)]), [1]);
    }

    #[test]
    fn trickling_and_idle_logs_cause_no_storm() {
        for backlog in [backlog(300, 3600), Backlog { growth: 0, ..backlog(5000, 0) }] {
            let mut checkpointer = Checkpointer::default();
            let mut count = |ms| {
                checkpointer.choose((0..100_000).map(|log| (log, backlog)), Duration::from_millis(ms)).len()
            };
            assert_eq!([count(1000), count(1100), count(2000)], [20, 0, 20]);
        }
    }
}
