//! Keeps a producer's later batches from overtaking its refused first one.
//!
//! A log takes any sequence from a producer that it does not know. After the second batch, it would refuse the first for good.

use std::collections::VecDeque;

use ottla_record::{BatchHeader, ProducerId, Timestamp};
use parking_lot::Mutex;

/// How long a refusal counts. Pipelined batches come at once, and each refused retry renews it.
const REMEMBERED_MS: i64 = 30_000;

/// The refusals that a partition remembers.
const REFUSALS_MAX: usize = 64;

/// The batches that a contract has lately refused in a partition, oldest first.
#[derive(Debug, Default)]
pub struct RefusedBatches(Mutex<VecDeque<Refusal>>);

#[derive(Debug)]
struct Refusal {
    producer: (ProducerId, i16),
    sequence: i32,
    time: Timestamp,
}

impl RefusedBatches {
    /// Notes a refused batch of a producer that the log does not know.
    pub fn add(&self, batch: &BatchHeader, time: Timestamp) {
        let producer = (batch.producer_id, batch.producer_epoch);
        let mut refusals = self.0.lock();
        refusals.retain(|refusal| refusal.producer != producer);
        if refusals.len() == REFUSALS_MAX {
            refusals.pop_front();
        }
        refusals.push_back(Refusal { producer, sequence: batch.base_sequence, time });
    }

    /// Whether an earlier batch of the same producer was refused.
    pub fn has_one_before(&self, batch: &BatchHeader, now: Timestamp) -> bool {
        let mut refusals = self.0.lock();
        refusals.retain(|refusal| now.0 - refusal.time.0 < REMEMBERED_MS);
        let producer = (batch.producer_id, batch.producer_epoch);
        refusals.iter().any(|refusal| refusal.producer == producer && refusal.sequence < batch.base_sequence)
    }
}
