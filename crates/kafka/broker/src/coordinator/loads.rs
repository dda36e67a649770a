//! Logs one line for all partitions that load at the same time: an internal topic has fifty of them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Counts loading partitions and logs when all are done.
#[derive(Debug)]
pub(super) struct LoadTracker {
    /// [`Core::NAME`](super::Core::NAME) of the coordinators.
    name: &'static str,
    round: Mutex<Round>,
}

/// The loads from the first one until none is running.
#[derive(Debug, Default)]
struct Round {
    started: Option<Instant>,
    running: usize,
    partitions: usize,
}

/// Counts as a running load until it is dropped.
#[derive(Debug)]
pub(super) struct LoadGuard(Arc<LoadTracker>);

impl LoadTracker {
    pub(super) fn new(name: &'static str) -> Arc<Self> {
        Arc::new(Self { name, round: Mutex::default() })
    }

    /// Counts a load of `partitions` partitions. 0 only keeps the round open until all of its loads have started.
    pub(super) fn start(self: &Arc<Self>, partitions: usize) -> LoadGuard {
        let mut round = self.round.lock();
        round.started.get_or_insert_with(Instant::now);
        round.running += 1;
        round.partitions += partitions;
        LoadGuard(Arc::clone(self))
    }

    /// Ends a load. After the last one, returns the number of partitions and the duration of the round.
    fn end(&self) -> Option<(usize, Duration)> {
        let mut round = self.round.lock();
        round.running -= 1;
        if round.running > 0 {
            return None;
        }
        let round = std::mem::take(&mut *round);
        (round.partitions > 0)
            .then(|| (round.partitions, round.started.map_or(Duration::ZERO, |started| started.elapsed())))
    }
}

impl Drop for LoadGuard {
    fn drop(&mut self) {
        if let Some((partitions, elapsed)) = self.0.end() {
            tracing::info!(partitions, elapsed_ms = elapsed.as_millis() as u64, "{} are loaded", self.0.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_ends_with_its_last_load() {
        let loads = LoadTracker::new("groups");
        let ended = |load: LoadGuard| {
            std::mem::forget(load);
            loads.end().map(|(partitions, _)| partitions)
        };
        let round = loads.start(0);
        let first = loads.start(1);
        assert_eq!(ended(first), None, "other loads are about to start");
        let second = loads.start(1);
        assert_eq!([ended(round), ended(second)], [None, Some(2)]);
        assert_eq!(ended(loads.start(0)), None, "nothing was loaded");
    }
}
