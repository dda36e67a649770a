//! The parts of a running query that requests read: its errors and its stores.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use ottla_sql::operators::Problem;
use ottla_sql::state::Committed;
use parking_lot::{Mutex, RwLock};

/// The errors of a query.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Health {
    /// The errors of runners that have stopped, by the number of the runner.
    errors: BTreeMap<usize, String>,
    /// The number of records that the query has read from its sources.
    pub(crate) records: u64,
    /// The number of rows that were skipped, or have a null because an expression failed.
    pub(crate) problems: u64,
    /// How many of these rows were late.
    pub(crate) late: u64,
    pub(crate) last_problem: Option<String>,
    /// The last one of a view about a row for which its query fails, and the last other one.
    pub(crate) view_problems: [Option<String>; 2],
}

impl Health {
    /// Sets an error, unless there is one.
    pub(crate) fn or_error(&mut self, error: String) {
        if self.errors.is_empty() {
            self.errors.insert(0, error);
        }
    }

    /// Why the query does not run; `None` if it runs.
    pub(crate) fn error(&self) -> Option<&str> {
        self.errors.values().next().map(String::as_str)
    }

    /// Whether the query waits for the promotion of a mirror.
    pub(crate) fn is_mirrored(&self) -> bool {
        self.error().is_some_and(|error| error.starts_with(super::promotion::AFTER_PROMOTION))
    }
}

/// The health of a query, shared between its runners and requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    health: Arc<Mutex<Health>>,
    home: Arc<AtomicU32>,
}

impl Status {
    /// The [home](super::journal::Era::home) that the runners have found last; 0 before that.
    pub(super) fn home(&self) -> u32 {
        self.home.load(Ordering::Relaxed)
    }

    pub(super) fn set_home(&self, home: u32) {
        self.home.store(home, Ordering::Relaxed);
    }

    pub(crate) fn health(&self) -> Health {
        self.health.lock().clone()
    }

    pub(crate) fn set_error(&self, runner: usize, error: String) {
        self.health.lock().errors.insert(runner, error);
    }

    pub(crate) fn clear_error(&self, runner: usize) {
        self.health.lock().errors.remove(&runner);
    }

    /// Drops the messages, which may quote an erased record.
    pub(crate) fn clear_texts(&self) {
        let mut health = self.health.lock();
        health.errors.clear();
        health.view_problems = Default::default();
        if let Some(problem) = &mut health.last_problem {
            "ottla forget has removed the message".clone_into(problem);
        }
    }

    pub(crate) fn add_records(&self, count: usize) {
        self.health.lock().records += count as u64;
    }

    pub(crate) fn add_problem(&self, problem: &Problem) {
        let mut health = self.health.lock();
        health.problems += 1;
        let failure = problem.message.strip_prefix(ottla_sql_state::views::LEFT_OUT);
        health.view_problems[usize::from(failure.is_none())] =
            Some(failure.unwrap_or(&problem.message).to_owned());
        health.late += u64::from(problem.is_late);
        health.last_problem = Some(problem.message.clone());
    }
}

/// The committed stores of the partitions in this process.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stores {
    /// Each store, with the number of its runner. A runner may remove a partition only after the next runner has added
    /// it, and then must not remove the new store.
    partitions: Arc<RwLock<BTreeMap<i32, (usize, Committed)>>>,
    count: Arc<AtomicUsize>,
}

impl Stores {
    /// The number of partitions in all processes.
    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed).max(1)
    }

    pub(crate) fn set_count(&self, count: usize) {
        self.count.store(count, Ordering::Relaxed);
    }

    pub(crate) fn insert(&self, partition: i32, runner: usize, store: Committed) {
        self.partitions.write().insert(partition, (runner, store));
    }

    pub(crate) fn remove(&self, partition: i32, runner: usize) {
        let mut partitions = self.partitions.write();
        if partitions.get(&partition).is_some_and(|(owner, _)| *owner == runner) {
            partitions.remove(&partition);
        }
    }

    /// Removes all stores of a runner.
    pub(crate) fn clear(&self, runner: usize) {
        self.partitions.write().retain(|_, (owner, _)| *owner != runner);
    }

    /// The store of a partition, with the number of its runner.
    pub(crate) fn get(&self, partition: i32) -> Option<(usize, Committed)> {
        self.partitions.read().get(&partition).cloned()
    }

    pub(crate) fn all(&self) -> BTreeMap<i32, Committed> {
        self.partitions.read().iter().map(|(partition, (_, store))| (*partition, store.clone())).collect()
    }
}
