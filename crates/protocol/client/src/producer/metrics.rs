//! The producer's metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of a producer. They never decrease.
#[derive(Debug, Default)]
pub struct ProducerMetrics {
    /// Records sent, including retries.
    pub records_sent: Counter,
    /// Records sent again.
    pub records_retried: Counter,
    /// Records that have failed.
    pub records_failed: Counter,
    /// Batches sent, including retries.
    pub batches_sent: Counter,
    /// Batches split because they were too large for the broker.
    pub batches_split: Counter,
    /// Bytes of sent batches, compressed.
    pub bytes_sent: Counter,
    /// Bytes of sent batches before compression.
    pub bytes_uncompressed: Counter,
    /// Produce requests sent.
    pub requests_sent: Counter,
    /// Responses to produce requests.
    pub requests_answered: Counter,
    /// Total time between requests and responses, in microseconds.
    pub request_latency_micros: Counter,
    /// Total time that batches waited before they were first sent, in microseconds.
    pub queue_time_micros: Counter,
    /// Total throttle time, in milliseconds.
    pub throttle_millis: Counter,
    /// Sends that had to wait for buffer memory.
    pub buffer_waits: Counter,
}

/// A number that only increases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// The current value.
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }
}
