//! The periodic work of the active controller.

use ottla_config::ServerConfig;
use ottla_record::Timestamp;

/// A periodic task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Elect leaders for partitions that have none and allow unclean elections.
    ElectUnclean,
    /// Move leadership back to preferred replicas.
    ElectPreferred,
    /// Remove expired delegation tokens.
    ExpireTokens,
    /// Append a no-op record, so that followers see the log advance.
    NoOp,
}

#[derive(Debug)]
struct Entry {
    timer: Timer,
    interval_ms: i64,
    due: Timestamp,
}

/// The timers of the active controller.
#[derive(Debug)]
pub(crate) struct Timers {
    entries: Vec<Entry>,
}

/// Time before a task continues that was too large for one step.
const AGAIN_MS: i64 = 10;

impl Timers {
    /// All tasks that the configuration enables. Each is first due after its interval.
    pub(crate) fn new(now: Timestamp, config: &ServerConfig) -> Self {
        let replication = &config.keys.replication;
        let rebalance_ms = replication.leader_imbalance_check_interval_seconds.saturating_mul(1000);
        let tokens = &config.keys.delegation_token;
        let expiry_check_ms = tokens.delegation_token_expiry_check_interval_ms;
        let intervals = [
            (Timer::ExpireTokens, tokens.delegation_token_secret_key.is_some().then_some(expiry_check_ms)),
            (Timer::ElectUnclean, Some(replication.unclean_leader_election_interval_ms)),
            (Timer::ElectPreferred, replication.auto_leader_rebalance_enable.then_some(rebalance_ms)),
            (Timer::NoOp, Some(config.keys.metadata_log.metadata_max_idle_interval_ms.into())),
        ];
        let entry = |(timer, interval): (Timer, Option<i64>)| {
            let interval_ms = interval.filter(|&interval| interval > 0)?;
            Some(Entry { timer, interval_ms, due: after(now, interval_ms) })
        };
        Self { entries: intervals.into_iter().filter_map(entry).collect() }
    }

    /// When the next task is due.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.entries.iter().map(|entry| entry.due).min()
    }

    /// Returns a task that is due, and schedules it again.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<Timer> {
        let entry = self.entries.iter_mut().find(|entry| entry.due <= now)?;
        entry.due = after(now, entry.interval_ms);
        Some(entry.timer)
    }

    /// The task was too large for one step and continues soon.
    pub(crate) fn soon_again(&mut self, now: Timestamp, timer: Timer) {
        for entry in self.entries.iter_mut().filter(|entry| entry.timer == timer) {
            entry.due = after(now, AGAIN_MS.min(entry.interval_ms));
        }
    }
}

fn after(now: Timestamp, ms: i64) -> Timestamp {
    Timestamp(now.0.saturating_add(ms))
}
