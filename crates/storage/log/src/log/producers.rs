//! Queries and expiration of the log's producers.

use ottla_record::{BatchHeader, Offset, ProducerId, Timestamp};

use super::Log;
use crate::producer_state::{
    ProducerStateEntry, ProducerStateError, Verification, VerificationGuard, VerificationState,
};

impl Log {
    /// Every known producer, by id, for DescribeProducers.
    pub fn active_producers(&self) -> impl Iterator<Item = &ProducerStateEntry> {
        self.producers.active_producers()
    }

    /// State of one producer.
    pub fn producer(&self, producer_id: ProducerId) -> Option<&ProducerStateEntry> {
        self.producers.entry(producer_id)
    }

    /// Whether this producer has a transaction open in this epoch.
    pub fn has_ongoing_transaction(&self, producer_id: ProducerId, producer_epoch: i16) -> bool {
        self.producers.entry(producer_id).is_some_and(|entry| {
            entry.producer_epoch() == producer_epoch && entry.current_transaction_first_offset().is_some()
        })
    }

    /// Notes that a producer's coordinator is asked whether its transaction is open, before the transaction's first
    /// batch is appended. Returns `None` if the log already knows the transaction to be open.
    ///
    /// # Errors
    ///
    /// If a producer with a higher epoch has fenced it.
    pub fn start_verification(
        &mut self,
        producer_id: ProducerId,
        question: VerificationState,
    ) -> Result<Option<VerificationGuard>, ProducerStateError> {
        self.check_not_fenced(producer_id, question.producer_epoch)?;
        if self.has_ongoing_transaction(producer_id, question.producer_epoch) {
            return Ok(None);
        }
        Ok(Some(self.producers.begin_verification(producer_id, question)))
    }

    /// Rejects a batch of a transaction that is not open here, unless the coordinator has confirmed it.
    pub(super) fn check_verified(
        &self,
        batch: &BatchHeader,
        verification: Verification,
    ) -> Result<(), ProducerStateError> {
        let attributes = batch.attributes;
        let Verification::Needed(guard) = verification else { return Ok(()) };
        let (producer_id, epoch) = (batch.producer_id, batch.producer_epoch);
        if !attributes.is_transactional()
            || attributes.is_control()
            || self.has_ongoing_transaction(producer_id, epoch)
        {
            return Ok(());
        }
        self.check_not_fenced(producer_id, epoch)?;
        match guard {
            Some(guard) if self.producers.is_verified(producer_id, guard) => Ok(()),
            _ => Err(ProducerStateError::UnverifiedTransaction { producer_id, offset: self.log_end_offset }),
        }
    }

    fn check_not_fenced(&self, producer_id: ProducerId, epoch: i16) -> Result<(), ProducerStateError> {
        let current = self.producers.entry(producer_id).map(ProducerStateEntry::producer_epoch);
        match current {
            Some(current) if epoch < current => Err(ProducerStateError::InvalidProducerEpoch {
                producer_id,
                offset: self.log_end_offset,
                epoch,
                current,
                must_be_above: false,
            }),
            _ => Ok(()),
        }
    }

    /// First offset of the oldest open transaction.
    pub fn first_undecided_offset(&self) -> Option<Offset> {
        self.producers.first_undecided_offset()
    }

    /// Whether a transaction has been open for longer than the longest timeout allows.
    pub fn has_late_transaction(&self, now: Timestamp) -> bool {
        self.producers.has_late_transaction(now)
    }

    /// Removes producers without an open transaction that were idle for `producer.id.expiration.ms`.
    pub fn remove_expired_producers(&mut self, now: Timestamp) {
        self.producers.remove_expired_producers(now);
    }
}
