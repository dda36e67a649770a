//! Batches that fail: because the broker refuses them, they expire, or their transaction fails.

use ottla_wire::{ErrorCode, ErrorKind, KafkaString};
use tokio::time::Instant;

use super::{Batches, Rules, Verdict};
use crate::error::ApiError;
use crate::producer::batch::{Batch, Sequence};
use crate::producer::delivery::{BatchFailure, Outcome};
use crate::producer::error::ProduceError;
use crate::producer::transaction::UnsentFailure;
use crate::topic_partition::TopicPartition;

/// A failed batch of a transaction.
#[derive(Debug, Clone)]
pub(in crate::producer) struct BatchLoss {
    pub(in crate::producer) error: ProduceError,
    /// Whether certainly no broker has written it. Then the next transaction can continue with the same epoch.
    pub(in crate::producer) is_unwritten: bool,
}

/// Whether a sequence number is `from` or follows it. After the highest number they start again at 0.
fn is_at_or_behind(sequence: i32, from: i32) -> bool {
    (i64::from(sequence) - i64::from(from)).rem_euclid(1 << 31) < 1 << 30
}

impl Batches {
    /// Keeps the broker's error for a batch that will be sent again. Logs errors that a new leader does not fix.
    pub(super) fn note_refusal(&mut self, position: usize, error: ApiError) {
        let Some(batch) = self.in_flight.get_mut(position) else { return };
        let may_last =
            error.code.kind() != ErrorKind::StaleMetadata || error.code == ErrorCode::KafkaStorageError;
        if may_last && batch.attempts.is_power_of_two() {
            let (topic, partition) = (self.topic.as_str(), self.partition);
            tracing::warn!(topic, partition, %error, "the broker refused records, trying again");
        }
        batch.refusal = Some(error);
    }

    /// Records where the sequence of a transaction is interrupted, if the broker's response leaves no doubt.
    pub(super) fn note_refused_sequence(&mut self, position: usize, verdict: &Verdict) {
        let Verdict::Refused { error, .. } = verdict else { return };
        let Some(Sequence { first, .. }) = self.in_flight[position].sequence else { return };
        let refused_from = match error.code {
            // Written, but by too few replicas.
            ErrorCode::NotEnoughReplicasAfterAppend | ErrorCode::RequestTimedOut => return,
            // An earlier batch is missing; only its own error says which.
            ErrorCode::OutOfOrderSequenceNumber => return,
            // The broker has forgotten the producer and treats it as a new one.
            ErrorCode::UnknownProducerId => 0,
            _ => first,
        };
        if self.refused_from.is_none_or(|before| is_at_or_behind(before, refused_from)) {
            self.refused_from = Some(refused_from);
        }
    }

    /// Fails a batch that was sent and may have been written.
    pub(super) fn fail(&mut self, position: usize, failure: BatchFailure, rules: &Rules) {
        let sequence = self.in_flight[position].sequence;
        let is_unwritten = match (sequence, self.refused_from) {
            (Some(sequence), Some(from)) => is_at_or_behind(sequence.first, from),
            _ => false,
        };
        self.note_failure(&failure.error, is_unwritten, rules);
        self.finish(position, Outcome::Failed(failure));
    }

    /// From now on all batches expire with the oldest one. Otherwise the later ones get a new epoch, and are written without it.
    pub(in crate::producer) fn expire_together(&mut self) {
        self.expires_together = true;
    }

    /// Fails all batches that were not acknowledged in time; returns the number of their records.
    pub(in crate::producer) fn expire(&mut self, now: Instant, rules: &Rules) -> usize {
        let all_expire = self.expires_together && self.expiry(rules).is_some_and(|expiry| expiry <= now);
        let is_expired = |batch: &Batch| all_expire || batch.is_expired(now, rules.delivery_timeout);

        let mut records = 0;
        while let Some(position) = self.in_flight.iter().position(is_expired) {
            records += self.in_flight[position].records as usize;
            let failure = self.expired(&self.in_flight[position], rules);
            self.fail(position, failure.into(), rules);
        }
        while self.waiting.front().is_some_and(is_expired) {
            let Some(batch) = self.waiting.pop_front() else { break };
            records += batch.records as usize;
            let failure = self.expired(&batch, rules);
            if rules.is_transactional {
                self.note_failure(&failure, true, rules);
            }
            batch.result.complete(Outcome::Failed(failure.into()));
        }
        records
    }

    fn expired(&self, batch: &Batch, rules: &Rules) -> ProduceError {
        ProduceError::Expired {
            partition: TopicPartition::new(self.topic.clone(), self.partition),
            records: batch.records,
            after: rules.delivery_timeout,
            last: batch.refusal.clone(),
        }
    }

    /// When the next batch expires.
    pub(in crate::producer) fn expiry(&self, rules: &Rules) -> Option<Instant> {
        let oldest = self.in_flight.iter().chain(self.waiting.front()).map(|batch| batch.created).min();
        oldest.map(|created| created + rules.delivery_timeout)
    }

    /// Handles a failed batch that may leave a gap in the sequence.
    pub(super) fn note_failure(&mut self, error: &ProduceError, is_unwritten: bool, rules: &Rules) {
        if rules.is_transactional {
            let loss = BatchLoss { error: error.clone(), is_unwritten };
            self.failure.get_or_insert(loss).is_unwritten &= is_unwritten;
        } else {
            self.has_gap |= rules.is_idempotent;
        }
    }

    /// Takes the failure since the last call.
    pub(in crate::producer) fn take_failure(&mut self) -> Option<BatchLoss> {
        self.failure.take()
    }

    /// Fails the batches that were never sent, as their transaction will be aborted; returns the number of their records. Batches
    /// that were sent continue, so that there is no gap in the sequence if the next transaction continues it.
    pub(in crate::producer) fn fail_unsent(&mut self, failure: &UnsentFailure) -> usize {
        let error = match failure {
            UnsentFailure::Failed(error) => error.clone().into(),
            UnsentFailure::Aborted => ProduceError::Aborted,
        };
        let mut records = 0;
        for batch in self.waiting.drain(..) {
            records += batch.records as usize;
            batch.result.complete(Outcome::Failed(error.clone().into()));
        }
        records
    }

    /// Fails all batches; returns the number of their records.
    pub(in crate::producer) fn abort(&mut self, error: &ProduceError) -> usize {
        let mut records = 0;
        for batch in self.in_flight.drain(..).chain(self.waiting.drain(..)) {
            records += batch.records as usize;
            batch.result.complete(Outcome::Failed(error.clone().into()));
        }
        records
    }
}

pub(super) fn failure(verdict: Verdict) -> BatchFailure {
    let (error, records) = match verdict {
        Verdict::Refused { error, records } => (error, records),
        Verdict::Lost(error) => return ProduceError::Lost(error).into(),
        Verdict::Acknowledged { .. } => return ProduceError::InBadCompany.into(),
    };
    // With several invalid records, the batch's error code need not apply to each.
    let code = if records.len() == 1 { error.code } else { ErrorCode::InvalidRecord };
    let message =
        |own: Option<KafkaString>| own.map(|text| text.as_str().to_owned()).or_else(|| error.message.clone());
    let records = records
        .into_iter()
        .map(|(index, own)| (index, ProduceError::Rejected(ApiError { code, message: message(own) })))
        .collect();
    BatchFailure { error: error.into(), records }
}
