//! Writes to the log and their results.

use ottla_coordinator::{Now, WriteId, append_error};
use ottla_record::NO_PRODUCER_EPOCH;
use ottla_wire::{ErrorCode, KafkaString};

use super::transaction::{Marking, Pending};
use super::{TransactionCoordinator, failed_reply};
use crate::metadata::TransactionMetadata;
use crate::outcome::{Outcome, Reply};
use crate::record::TransactionRecord;

/// What a write changes once it is committed.
#[derive(Debug)]
pub(super) enum Completion {
    /// The transactional id takes its next state.
    State(KafkaString),
    /// The transactional ids are deleted.
    Expired(Vec<KafkaString>),
}

impl Completion {
    /// The transactional ids that the write changes.
    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        let ids = match self {
            Self::State(id) => std::slice::from_ref(id),
            Self::Expired(ids) => ids.as_slice(),
        };
        ids.iter().map(KafkaString::as_str)
    }
}

impl TransactionCoordinator {
    /// Writes the next state of a transactional id that has no change in progress. The reply is sent once the state is committed.
    pub(super) fn write_state(&mut self, id: &str, next: TransactionMetadata, reply: Option<Reply>) {
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        let record = TransactionRecord::state(&transaction.id, &next, self.version);
        transaction.pending = Some(Pending::Writing(Box::new(next)));
        let write = self.writes.begin(vec![record], Completion::State(transaction.id.clone()));
        self.outcome.writes.push(write);
        if let Some(reply) = reply {
            let left = self.writes.hold(reply);
            self.outcome.replies.extend(left);
        }
    }

    /// The records of a write are committed and take effect.
    pub fn committed(&mut self, now: Now, id: WriteId) -> Outcome {
        let Some(write) = self.writes.take(id) else { return self.take_outcome() };
        self.outcome.replies.extend(write.replies);
        match write.completion {
            Completion::State(id) => self.state_written(now, &id),
            Completion::Expired(ids) => self.expiration_written(&ids),
        }
        self.take_outcome()
    }

    fn state_written(&mut self, now: Now, id: &KafkaString) {
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        let Some(Pending::Writing(next)) = transaction.pending.take() else { return };
        transaction.metadata = *next;
        let metadata = &transaction.metadata;
        tracing::debug!(transactional_id = %id, state = ?metadata.state, producer_id = %metadata.producer_id,
            producer_epoch = metadata.producer_epoch, "the state of a transactional id has changed");
        if transaction.is_prepared() {
            self.begin_markers(now, id);
        }
    }

    /// The records could not be appended, or it is unknown whether they will be committed.
    pub fn failed(&mut self, now: Now, id: WriteId, error: ErrorCode) -> Outcome {
        let Some(write) = self.writes.take(id) else { return self.take_outcome() };
        tracing::warn!(%error, "cannot write transaction state records");
        let error = append_error(error);
        self.outcome.replies.extend(write.replies.into_iter().map(|reply| failed_reply(reply, error)));
        match write.completion {
            Completion::State(id) => self.state_failed(now, &id),
            Completion::Expired(ids) => self.expiration_failed(&ids),
        }
        self.take_outcome()
    }

    fn state_failed(&mut self, now: Now, id: &KafkaString) {
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        transaction.pending = None;
        if transaction.is_prepared() {
            // It has all its markers; only the last record has to be written again.
            transaction.pending = Some(Pending::Marking(Marking::default()));
            self.schedule_end(now, id);
        } else if transaction.metadata.producer_epoch == NO_PRODUCER_EPOCH {
            // The record may still be committed, so its producer id must not be used again.
            self.transactions.remove(id);
        }
    }
}
