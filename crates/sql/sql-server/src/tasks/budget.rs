//! Divides the memory for queries among the threads of a process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ottla_sql::state::VectorMemory;

/// The memory for all queries of a process. A quarter is for queued records, a quarter for uncommitted changes, and
/// half for the state directory. Pull queries may take another half while they run, and the vectors of tables that are
/// searched as much again as the whole.
#[derive(Debug)]
pub(crate) struct Budget {
    bytes: u64,
    runners: AtomicU64,
    /// What pull queries have reserved.
    pulled: AtomicU64,
    pub(crate) vectors: Arc<VectorMemory>,
}

/// With less, a runner would spend its time on commits and pauses.
const SHARE_MIN: u64 = 256 << 10;

impl Budget {
    pub(crate) fn new(bytes: u64) -> Self {
        Self {
            bytes,
            runners: AtomicU64::new(0),
            pulled: AtomicU64::new(0),
            vectors: Arc::new(VectorMemory::new(bytes)),
        }
    }

    /// The memory for caches and write buffers of stores.
    pub(crate) const fn state_bytes(&self) -> u64 {
        self.bytes / 2
    }

    /// The memory for the groups and rows of all pull queries.
    pub(crate) const fn pull_bytes(&self) -> u64 {
        self.bytes / 2
    }

    /// What pull queries have reserved.
    pub(crate) fn pulled_bytes(&self) -> u64 {
        self.pulled.load(Ordering::Relaxed)
    }

    /// Adds a runner until the returned share is dropped.
    pub(crate) fn add_runner(self: &Arc<Self>) -> Share {
        self.runners.fetch_add(1, Ordering::Relaxed);
        Share { budget: Arc::clone(self), is_active: AtomicBool::new(true) }
    }
}

/// The part of the budget for one runner. It shrinks when more runners are added.
#[derive(Debug)]
pub(crate) struct Share {
    is_active: AtomicBool,
    budget: Arc<Budget>,
}

impl Share {
    /// An idle view buffers nothing, and leaves its share to the others.
    pub(super) fn set_active(&self, is_active: bool) {
        match (self.is_active.swap(is_active, Ordering::Relaxed), is_active) {
            (false, true) => _ = self.budget.runners.fetch_add(1, Ordering::Relaxed),
            (true, false) => _ = self.budget.runners.fetch_sub(1, Ordering::Relaxed),
            _ => {}
        }
    }

    /// The maximum size of the queued records, and also of the uncommitted changes.
    pub(crate) fn bytes(&self) -> usize {
        let runners = self.budget.runners.load(Ordering::Relaxed).max(1);
        usize::try_from((self.budget.bytes / 4 / runners).max(SHARE_MIN)).unwrap_or(usize::MAX)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set_active(false);
    }
}

/// Pull queries reserve memory in steps of this size, so that they seldom touch the shared counter.
const RESERVATION_STEP: u64 = 64 << 10;

/// Pull queries need more memory than they may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Exhausted {
    pub(crate) bytes_max: u64,
}

/// The memory of one pull query, until it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<Budget>,
    used: u64,
    reserved: u64,
}

impl Reservation {
    pub(crate) fn new(budget: &Arc<Budget>) -> Self {
        Self { budget: Arc::clone(budget), used: 0, reserved: 0 }
    }

    pub(super) const fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.used += bytes as u64;
        if self.used <= self.reserved {
            return Ok(());
        }
        let more = (self.used - self.reserved).max(RESERVATION_STEP);
        self.reserved += more;
        let bytes_max = self.budget.pull_bytes();
        if self.budget.pulled.fetch_add(more, Ordering::Relaxed) + more > bytes_max {
            return Err(Exhausted { bytes_max });
        }
        Ok(())
    }

    pub(crate) const fn shrink(&mut self, bytes: usize) {
        self.used = self.used.saturating_sub(bytes as u64);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.pulled.fetch_sub(self.reserved, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pull_queries_share_their_memory() {
        let budget = Arc::new(Budget::new(64 << 20));
        let mut first = Reservation::new(&budget);
        assert_eq!(first.grow(20 << 20), Ok(()));
        assert_eq!(Reservation::new(&budget).grow(20 << 20), Err(Exhausted { bytes_max: 32 << 20 }));
        drop(first);
        assert_eq!(Reservation::new(&budget).grow(32 << 20), Ok(()));
    }

    #[test]
    fn runners_share_the_budget() {
        let budget = Arc::new(Budget::new(64 << 20));
        let first = budget.add_runner();
        assert_eq!(first.bytes(), 16 << 20);
        let second = budget.add_runner();
        assert_eq!(first.bytes(), 8 << 20);
        drop(second);
        assert_eq!(first.bytes(), 16 << 20);
    }
}
