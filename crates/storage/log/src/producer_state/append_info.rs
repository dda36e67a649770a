//! Checks of an append by an idempotent or transactional producer.

use ottla_record::{NO_PRODUCER_EPOCH, NO_SEQUENCE, Offset, ProducerId, Timestamp};

use super::entry::{BatchMetadata, ProducerStateEntry};
use super::transactions::{CompletedTransaction, OngoingTransaction};
use super::verification::VerificationState;
use crate::offsets::LogOffsetMetadata;

/// First version of the transaction protocol in which each transaction has an epoch of its own (KIP-890).
const EPOCH_PER_TRANSACTION: i16 = 2;

/// Source of an append, which decides what is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// The leader, or our own log: checked before it was first appended.
    Replication,
    /// A coordinator of this node: epochs are checked.
    Coordinator,
    /// A client: epochs and sequences are checked.
    Client,
    /// The quorum's leader.
    RaftLeader,
}

/// Why a batch of an idempotent or transactional producer is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProducerStateError {
    /// A newer producer with the same id has fenced this one: INVALID_PRODUCER_EPOCH.
    #[error(
        "epoch {epoch} of producer {producer_id} at offset {offset} is {} the last seen epoch {current}",
        if *must_be_above { "not above" } else { "below" }
    )]
    InvalidProducerEpoch {
        /// The producer.
        producer_id: ProducerId,
        /// Offset the batch would have had.
        offset: Offset,
        /// Its epoch.
        epoch: i16,
        /// The newest known epoch.
        current: i16,
        /// Whether the epoch must be higher, as in a marker of a transaction with its own epoch.
        must_be_above: bool,
    },
    /// The batch's first sequence does not follow the last one: OUT_OF_ORDER_SEQUENCE_NUMBER.
    #[error(
        "sequence {sequence} of producer {producer_id}, epoch {epoch}, at offset {offset} does not follow {last}: {why}"
    )]
    OutOfOrderSequence {
        /// The producer.
        producer_id: ProducerId,
        /// Offset the batch would have had.
        offset: Offset,
        /// Epoch of the batch.
        epoch: i16,
        /// First sequence of the batch.
        sequence: i32,
        /// The last known sequence, -1 for none.
        last: i32,
        /// The violated rule.
        why: &'static str,
    },
    /// A batch without a transaction while one is open: INVALID_TXN_STATE.
    #[error(
        "producer {producer_id} has had a transaction open since offset {first_offset}, and the batch at offset \
         {offset} does not belong to it"
    )]
    InvalidTransactionState {
        /// The producer.
        producer_id: ProducerId,
        /// Offset the batch would have had.
        offset: Offset,
        /// First offset of the open transaction.
        first_offset: Offset,
    },
    /// A batch of a transaction that the coordinator has not confirmed: INVALID_TXN_STATE (KIP-890).
    #[error(
        "the batch of producer {producer_id} at offset {offset} does not belong to a known open \
         transaction"
    )]
    UnverifiedTransaction {
        /// The producer.
        producer_id: ProducerId,
        /// Offset the batch would have had.
        offset: Offset,
    },
    /// A marker from a coordinator that was replaced: TRANSACTION_COORDINATOR_FENCED.
    #[error(
        "coordinator epoch {epoch} of the marker of producer {producer_id} at offset {offset} is below the last \
         seen, {current}"
    )]
    CoordinatorFenced {
        /// The producer.
        producer_id: ProducerId,
        /// Offset the marker would have had.
        offset: Offset,
        /// Epoch of the coordinator that sent it.
        epoch: i32,
        /// The newest known coordinator epoch.
        current: i32,
    },
}

/// A data batch of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerBatch {
    /// The producer's epoch.
    pub producer_epoch: i16,
    /// Sequence of the first record.
    pub first_sequence: i32,
    /// Sequence of the last record.
    pub last_sequence: i32,
    /// Largest timestamp.
    pub max_timestamp: Timestamp,
    /// First offset, with its position if known.
    pub first_offset: LogOffsetMetadata,
    /// Last offset.
    pub last_offset: Offset,
    /// Whether it belongs to a transaction.
    pub transactional: bool,
}

/// A transaction marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerMarker {
    /// The producer's epoch in the marker's batch.
    pub producer_epoch: i16,
    /// Epoch of the coordinator that wrote it.
    pub coordinator_epoch: i32,
    /// Whether it aborts.
    pub aborts: bool,
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// Version of the transaction protocol. The log does not store it, so it is `None` in replication and recovery.
    /// Then the most lenient rule applies, since the leader has checked the marker.
    pub transaction_version: Option<i16>,
}

/// The checked changes of one append to the state of one producer.
#[derive(Debug)]
pub struct ProducerAppendInfo {
    origin: AppendOrigin,
    /// The producer's epoch before the append.
    former_epoch: i16,
    /// Its last sequence before the append, if it has a batch.
    former_sequence: Option<i32>,
    verification: Option<VerificationState>,
    /// State after the append, with only the append's own batches.
    pub(super) updated: ProducerStateEntry,
    /// Transactions that begin in the append; there can be several only in replication.
    pub(super) started: Vec<OngoingTransaction>,
}

impl ProducerAppendInfo {
    pub(super) fn new(
        current: &ProducerStateEntry,
        origin: AppendOrigin,
        verification: Option<VerificationState>,
    ) -> Self {
        Self {
            origin,
            former_epoch: current.producer_epoch,
            former_sequence: current.batches().last().map(|batch| batch.last_sequence),
            verification,
            updated: current.without_batches(),
            started: Vec::new(),
        }
    }

    /// The producer.
    pub const fn producer_id(&self) -> ProducerId {
        self.updated.producer_id
    }

    /// Checks a data batch and adds it.
    pub fn append_data(&mut self, batch: &ProducerBatch) -> Result<(), ProducerStateError> {
        let offset = batch.first_offset.offset;
        self.check_epoch(batch.producer_epoch, offset, None)?;
        if self.origin == AppendOrigin::Client {
            self.check_sequence(batch.producer_epoch, batch.first_sequence, offset)?;
        }
        if !batch.transactional {
            self.check_outside_transaction(offset)?;
        }
        let metadata = BatchMetadata {
            last_sequence: batch.last_sequence,
            last_offset: batch.last_offset,
            offset_delta: batch.last_offset.0.wrapping_sub(offset.0) as i32,
            timestamp: batch.max_timestamp,
        };
        self.updated.add_batch(batch.producer_epoch, metadata);
        if batch.transactional && self.updated.current_transaction_first_offset.is_none() {
            self.updated.current_transaction_first_offset = Some(offset);
            self.started.push(OngoingTransaction {
                producer_id: self.producer_id(),
                first_offset: batch.first_offset,
            });
        }
        Ok(())
    }

    /// Checks a marker and adds it. Returns the transaction that it ends, unless that has no records.
    ///
    /// # Panics
    ///
    /// If a marker that is appended for the first time has no transaction version.
    pub fn append_marker(
        &mut self,
        marker: &ProducerMarker,
    ) -> Result<Option<CompletedTransaction>, ProducerStateError> {
        assert!(
            marker.transaction_version.is_some() || self.origin == AppendOrigin::Replication,
            "a marker's first append knows its transaction version"
        );
        self.check_epoch(marker.producer_epoch, marker.offset, marker.transaction_version)?;
        self.check_coordinator_epoch(marker)?;
        let first_offset = self.updated.current_transaction_first_offset;
        self.updated.end_transaction(marker.producer_epoch, marker.coordinator_epoch, marker.timestamp);
        Ok(first_offset.map(|first_offset| CompletedTransaction {
            producer_id: self.producer_id(),
            first_offset,
            last_offset: marker.offset,
            aborted: marker.aborts,
        }))
    }

    fn check_epoch(
        &self,
        epoch: i16,
        offset: Offset,
        transaction_version: Option<i16>,
    ) -> Result<(), ProducerStateError> {
        let current = self.updated.producer_epoch;
        let must_be_above = transaction_version.is_some_and(|version| version >= EPOCH_PER_TRANSACTION);
        if epoch > current
            || (epoch == current && !must_be_above)
            || self.is_marker_retry(epoch, must_be_above)
        {
            return Ok(());
        }
        let producer_id = self.producer_id();
        if self.origin == AppendOrigin::Replication {
            tracing::warn!(%producer_id, %offset, epoch, current, "replicated batch with an old producer epoch");
            return Ok(());
        }
        Err(ProducerStateError::InvalidProducerEpoch { producer_id, offset, epoch, current, must_be_above })
    }

    /// Whether a marker repeats one whose response was lost or whose coordinator moved. It ends nothing and is
    /// accepted. So is the marker of a producer whose epochs are exhausted (KAFKA-19999).
    fn is_marker_retry(&self, epoch: i16, must_be_above: bool) -> bool {
        let ended = self.updated.current_transaction_first_offset.is_none();
        must_be_above && epoch == self.updated.producer_epoch && (ended || epoch == i16::MAX)
    }

    fn check_sequence(&self, epoch: i16, sequence: i32, offset: Offset) -> Result<(), ProducerStateError> {
        let refuse = |last, why| {
            let producer_id = self.producer_id();
            Err(ProducerStateError::OutOfOrderSequence { producer_id, offset, epoch, sequence, last, why })
        };
        if let Some(verification) = &self.verification {
            if verification.supports_epoch_bump && sequence != 0 && self.former_sequence.is_none() {
                return refuse(
                    NO_SEQUENCE,
                    "a transactional producer without state must start at sequence 0",
                );
            }
            if sequence > verification.lowest_sequence {
                return refuse(verification.lowest_sequence, "a lower sequence has yet to be verified");
            }
        }
        if epoch != self.updated.producer_epoch {
            if sequence != 0 && self.updated.producer_epoch != NO_PRODUCER_EPOCH {
                return refuse(NO_SEQUENCE, "a new epoch must start at sequence 0");
            }
            return Ok(());
        }
        // If retention has deleted all records of a producer, it may continue with any sequence.
        if self.former_epoch == NO_PRODUCER_EPOCH {
            return Ok(());
        }
        let last = self.last_sequence_of(epoch);
        let follows = i64::from(sequence) == i64::from(last) + 1 || (sequence == 0 && last == i32::MAX);
        if follows { Ok(()) } else { refuse(last, "sequences are gapless") }
    }

    fn last_sequence_of(&self, epoch: i16) -> i32 {
        if !self.updated.batches().is_empty() {
            self.updated.last_sequence()
        } else if epoch == self.former_epoch {
            self.former_sequence.unwrap_or(NO_SEQUENCE)
        } else {
            NO_SEQUENCE
        }
    }

    fn check_outside_transaction(&self, offset: Offset) -> Result<(), ProducerStateError> {
        let Some(first_offset) = self.updated.current_transaction_first_offset else { return Ok(()) };
        let producer_id = self.producer_id();
        if self.origin == AppendOrigin::Replication {
            // The leader has accepted the batch; rejecting it here would make the partition unusable.
            tracing::warn!(%producer_id, %offset, %first_offset, "non-transactional batch within a transaction");
            return Ok(());
        }
        Err(ProducerStateError::InvalidTransactionState { producer_id, offset, first_offset })
    }

    fn check_coordinator_epoch(&self, marker: &ProducerMarker) -> Result<(), ProducerStateError> {
        let current = self.updated.coordinator_epoch;
        let (producer_id, offset, epoch) = (self.producer_id(), marker.offset, marker.coordinator_epoch);
        if epoch >= current {
            return Ok(());
        }
        if self.origin == AppendOrigin::Replication {
            tracing::info!(%producer_id, %offset, epoch, current, "replicated marker with an old coordinator epoch");
            return Ok(());
        }
        Err(ProducerStateError::CoordinatorFenced { producer_id, offset, epoch, current })
    }
}
