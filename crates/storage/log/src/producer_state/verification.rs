//! Transactions whose coordinator has not confirmed yet that they are open (KIP-890).

use std::collections::BTreeMap;

use ottla_record::{ProducerId, Timestamp};

/// Identifies a pending verification; unique within a log.
///
/// The append after the coordinator's response must present it. If the transaction has ended meanwhile, the
/// verification is gone, so a late response cannot confirm the next transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard(u64);

/// What a batch must present if the log does not know its transaction to be open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verification {
    /// Nothing.
    NotNeeded,
    /// The guard of a verification that the coordinator has confirmed. Without one the batch is rejected.
    Needed(Option<VerificationGuard>),
}

/// State of a producer's pending verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationState {
    /// When the coordinator was first asked.
    pub created: Timestamp,
    /// Lowest sequence of this epoch for which the coordinator was asked. No batch with a higher one may be appended
    /// before it.
    pub lowest_sequence: i32,
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// Whether the client bumps the epoch for each transaction.
    pub supports_epoch_bump: bool,
}

/// All pending verifications. Like producers, they are limited only by expiration.
#[derive(Debug, Default)]
pub(super) struct Verifications {
    states: BTreeMap<ProducerId, (VerificationGuard, VerificationState)>,
    next_guard: u64,
}

impl Verifications {
    pub(super) fn begin(&mut self, producer_id: ProducerId, state: VerificationState) -> VerificationGuard {
        let next_guard = &mut self.next_guard;
        let (guard, known) = self.states.entry(producer_id).or_insert_with(|| {
            *next_guard += 1;
            (VerificationGuard(*next_guard), state)
        });
        if state.producer_epoch > known.producer_epoch {
            known.producer_epoch = state.producer_epoch;
            known.lowest_sequence = state.lowest_sequence;
        } else if state.producer_epoch == known.producer_epoch {
            known.lowest_sequence = known.lowest_sequence.min(state.lowest_sequence);
        }
        *guard
    }

    pub(super) fn state(&self, producer_id: ProducerId) -> Option<&VerificationState> {
        self.states.get(&producer_id).map(|(_, state)| state)
    }

    pub(super) fn guard(&self, producer_id: ProducerId) -> Option<VerificationGuard> {
        self.states.get(&producer_id).map(|(guard, _)| *guard)
    }

    pub(super) fn end(&mut self, producer_id: ProducerId) {
        self.states.remove(&producer_id);
    }

    pub(super) fn remove_older_than(&mut self, age_ms: i64, now: Timestamp) {
        self.states.retain(|_, (_, state)| now.0.saturating_sub(state.created.0) < age_ms);
    }
}
