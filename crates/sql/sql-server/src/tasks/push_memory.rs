//! Limits the number of push queries in a process, and the sum of their state.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The limits of all push queries, and what they use.
#[derive(Debug)]
pub(crate) struct PushMemory {
    queries_max: usize,
    bytes_max: usize,
    queries: AtomicUsize,
    bytes: AtomicUsize,
}

/// The part of one query, until it is dropped.
#[derive(Debug)]
pub(crate) struct PushPlace {
    all: Arc<PushMemory>,
    bytes: usize,
}

/// A push query exceeds a limit of its node.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PushLimit {
    #[error(
        "this node has reached its limit of {0} push queries; close some, use another node, or raise ottla.memory"
    )]
    Queries(usize),
    #[error(
        "the push queries of this node need more than {0} MiB for their state; use CREATE TABLE … AS, or raise ottla.memory"
    )]
    State(usize),
}

impl PushMemory {
    pub(crate) fn new(queries_max: usize, bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { queries_max, bytes_max, queries: AtomicUsize::new(0), bytes: AtomicUsize::new(0) })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    pub(crate) fn admit(self: &Arc<Self>) -> Result<PushPlace, PushLimit> {
        let others = self.queries.fetch_add(1, Relaxed);
        let place = PushPlace { all: Arc::clone(self), bytes: 0 };
        if others < self.queries_max { Ok(place) } else { Err(PushLimit::Queries(self.queries_max)) }
    }
}

impl PushPlace {
    /// An equal part of the limit.
    pub(crate) fn fair_bytes(&self) -> usize {
        self.all.bytes_max / self.all.queries.load(Relaxed)
    }

    /// Notes the size of the query's state. Beyond the limit, only a query with more than its part fails.
    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), PushLimit> {
        self.all.bytes.fetch_add(bytes, Relaxed);
        self.all.bytes.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Relaxed);
        if self.all.bytes() > self.all.bytes_max && bytes > self.fair_bytes() {
            return Err(PushLimit::State(self.all.bytes_max >> 20));
        }
        Ok(())
    }
}

impl Drop for PushPlace {
    fn drop(&mut self) {
        self.all.bytes.fetch_sub(self.bytes, Relaxed);
        self.all.queries.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_query_fails_and_frees_its_place() {
        let memory = PushMemory::new(2, 10 << 20);
        let mut large = memory.admit().unwrap();
        let mut small = memory.admit().unwrap();
        assert_eq!(memory.admit().unwrap_err(), PushLimit::Queries(2));

        assert_eq!(large.resize(9 << 20), Ok(()));
        assert_eq!(small.resize(2 << 20), Ok(()));
        assert_eq!(large.resize(9 << 20), Err(PushLimit::State(10)));

        drop(large);
        assert_eq!(memory.bytes(), 2 << 20);
        assert!(memory.admit().is_ok());
    }
}
