//! Keeps the partitions of a query close together in time.
//!
//! When a query reads old data, one partition may soon be days ahead of another. [Watermarks](super::watermarks) keep the
//! windows after a repartition right, but these windows stay open, and the result is as much out of order for the queries
//! that read it. So, by the timestamps of records, no partition gets further ahead than a part of the grace period,
//! neither within a runner nor among the runners of a process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ottla_sql::plan::Plan;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The minimum lead with several runners, in milliseconds. With less, they would spend more time waiting than reading.
const LEAD_MIN: i64 = 150_000;

/// The shortest grace period has this many leads.
const LEADS_PER_GRACE: i64 = 8;

/// After this many leads, a runner waits until its sent rows have arrived. It does so rarely, since this takes long.
/// Until then, rows of other runners may be ahead of the sent rows by one lead more.
const LEADS_PER_FLUSH: i64 = 4;

/// A runner without progress is ignored after this time.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// The shortest grace period after each repartition of a plan, in milliseconds; `None` if no window follows.
pub(super) fn grace_periods(plan: &Plan) -> Vec<Option<i64>> {
    plan.repartitions.iter().map(|repartition| plan.grace_after(repartition.to)).collect()
}

/// The times of the runners of a query in this process.
#[derive(Debug)]
pub(crate) struct Pace {
    /// How far one partition may be ahead of another, in milliseconds; `None` for no limit.
    pub(super) lead: Option<i64>,
    runners: Mutex<BTreeMap<usize, Position>>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Clone, Copy)]
struct Position {
    /// The runner has no more rows with an earlier time; `i64::MAX` if it has no rows.
    time: i64,
    since: Instant,
    is_waiting: bool,
}

impl Pace {
    pub(crate) fn new(plan: &Plan) -> Self {
        let grace = grace_periods(plan).into_iter().flatten().min();
        let lead = grace.map(|grace| grace / LEADS_PER_GRACE);
        Self { lead, runners: Mutex::default(), changed: watch::Sender::default() }
    }

    /// The number of runners for the query. A single runner can keep partitions closer together than several can.
    pub(crate) fn runner_count(&self, runners_max: usize) -> usize {
        if self.lead.is_some_and(|lead| lead < LEAD_MIN) { 1 } else { runners_max }
    }

    /// Whether a runner at this time must wait until its sent rows have arrived. All rows before `arrived` have.
    pub(super) fn must_flush(&self, arrived: i64, time: i64) -> bool {
        let distance_max = self.lead.unwrap_or(i64::MAX).saturating_mul(LEADS_PER_FLUSH);
        time.saturating_sub(arrived) > distance_max
    }

    /// Sets the time of a runner, and whether it waits for others.
    pub(super) fn publish(&self, runner: usize, time: i64, is_waiting: bool, now: Instant) {
        let mut runners = self.runners.lock();
        let since = runners.get(&runner).filter(|known| known.time == time).map_or(now, |known| known.since);
        runners.insert(runner, Position { time, since, is_waiting });
        drop(runners);
        self.changed.send_replace(());
    }

    /// Sets the time of a runner if it is earlier than the published one.
    pub(super) fn publish_earlier(&self, runner: usize, time: i64, now: Instant) {
        let known = self.runners.lock().get(&runner).copied();
        if known.is_none_or(|known| time < known.time) {
            self.publish(runner, time, false, now);
        }
    }

    /// Removes a runner that has ended.
    pub(super) fn remove(&self, runner: usize) {
        self.runners.lock().remove(&runner);
        self.changed.send_replace(());
    }

    /// The latest time that a runner may process now, given the times of the others.
    pub(super) fn time_limit(&self, runner: usize, now: Instant) -> i64 {
        let runners = self.runners.lock();
        let others = runners.iter().filter(|(other, position)| **other != runner && !position.is_stuck(now));
        let behind = others.map(|(_, position)| position.time).min().unwrap_or(i64::MAX);
        behind.saturating_add(self.lead.unwrap_or(i64::MAX))
    }

    /// Whether a runner has made no progress for so long that its partitions no longer wait for each other.
    pub(super) fn is_stuck(&self, runner: usize, now: Instant) -> bool {
        self.runners.lock().get(&runner).is_some_and(|own| own.is_stuck(now))
    }

    /// Whether the new time of a runner matters enough to publish it.
    pub(super) fn must_publish(&self, runner: usize, time: i64, is_waiting: bool, now: Instant) -> bool {
        let runners = self.runners.lock();
        let Some(known) = runners.get(&runner) else { return true };
        let has_moved = known.time.abs_diff(time) >= self.lead.unwrap_or(i64::MAX) as u64 / 2;
        let is_old = now.duration_since(known.since) >= STUCK_AFTER / 10;
        let is_awaited = runners.values().any(|position| position.is_waiting);
        known.is_waiting != is_waiting || known.time != time && (has_moved || is_old || is_awaited)
    }

    /// Whether any runner waits for another.
    pub(super) fn has_waiting_runner(&self) -> bool {
        self.runners.lock().values().any(|position| position.is_waiting)
    }

    /// Notifies of each published time.
    pub(super) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }
}

impl Position {
    fn is_stuck(&self, now: Instant) -> bool {
        !self.is_waiting && now.duration_since(self.since) >= STUCK_AFTER
    }
}

/// The order in which a runner processes its tasks, each with its latest allowed time.
///
/// `times` has the time of each topic of each task, or `i64::MAX` if the time does not matter.
pub(super) fn schedule(mut times: Vec<(i64, i32)>, lead: i64, limit: i64) -> Vec<(i32, i64)> {
    times.sort_unstable();
    let [first, second] = [0, 1].map(|index| times.get(index).map_or(i64::MAX, |(time, _)| *time));
    let mut schedule: Vec<(i32, i64)> = Vec::with_capacity(times.len());
    for (_, task) in times {
        if schedule.iter().all(|(other, _)| *other != task) {
            let earliest_other = if schedule.is_empty() { second } else { first };
            schedule.push((task, earliest_other.saturating_add(lead).min(limit)));
        }
    }
    schedule
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earliest_task_first() {
        let times = vec![(50, 0), (20, 1), (i64::MAX, 2), (90, 3), (60, 1)];
        assert_eq!(schedule(times.clone(), 10, i64::MAX), [(1, 60), (0, 30), (3, 30), (2, 30)]);
        assert_eq!(schedule(times, 10, 25)[0], (1, 25));
        assert_eq!(schedule(vec![(5, 0)], 10, i64::MAX), [(0, i64::MAX)]);
        // The topics of one task wait for each other, too.
        assert_eq!(schedule(vec![(5, 0), (9, 0)], 10, i64::MAX), [(0, 19)]);
    }

    #[test]
    fn short_grace_needs_one_runner() {
        let pace = |lead| {
            Pace { lead, runners: Mutex::default(), changed: watch::Sender::default() }.runner_count(4)
        };
        assert_eq!([None, Some(0), Some(LEAD_MIN)].map(pace), [4, 1, 4]);
    }

    #[test]
    fn time_limit_ignores_stuck_runners() {
        let pace = Pace { lead: Some(100_000), runners: Mutex::default(), changed: watch::Sender::default() };
        let start = Instant::now();
        let later = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(pace.time_limit(0, start), i64::MAX);
        pace.publish(0, 7_000_000, true, start);
        pace.publish(1, 5_000_000, false, start);
        assert_eq!(pace.time_limit(0, start), 5_100_000);
        assert_eq!(pace.time_limit(1, start), 7_100_000);
        // While another runner waits, every change is published.
        assert!(
            pace.must_publish(1, 5_000_001, false, start) && !pace.must_publish(1, 5_000_000, false, start)
        );
        pace.publish(0, 7_000_000, false, start);
        assert!(
            !pace.must_publish(1, 5_000_001, false, start) && pace.must_publish(1, 5_050_000, false, start)
        );
        assert_eq!(pace.time_limit(0, later(10)), i64::MAX);
        pace.publish(1, 5_000_001, false, later(9));
        pace.publish_earlier(1, 6_000_000, later(9));
        assert_eq!(pace.time_limit(0, later(10)), 5_100_001);
        pace.publish_earlier(1, 4_000_000, later(9));
        assert_eq!(pace.time_limit(0, later(10)), 4_100_000);
        pace.remove(1);
        assert_eq!(pace.time_limit(0, later(10)), i64::MAX);
    }
}
