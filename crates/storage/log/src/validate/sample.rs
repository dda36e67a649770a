//! Chooses the compressed batches of a producer whose records are checked, while the headers of the others are trusted.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// One of this many batches is checked, beginning with the first. A prime, so that the partitions of a request take turns.
const INTERVAL: u32 = 61;

/// Counts the batches of a connection.
#[derive(Debug, Default)]
pub struct BatchSample {
    count: AtomicU32,
    has_failed: AtomicBool,
}

impl BatchSample {
    pub(super) fn trusts_next(&self) -> bool {
        let is_due = self.count.fetch_add(1, Ordering::Relaxed).is_multiple_of(INTERVAL);
        !is_due && !self.has_failed.load(Ordering::Relaxed)
    }

    /// Notes that a batch was refused, or was not what its header claimed. All further ones are checked.
    pub(super) fn note_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }
}
