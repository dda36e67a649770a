//! The state of a transactional id in the coordinator.

use ottla_record::ProducerId;
use ottla_wire::{ErrorCode, KafkaString};

use crate::metadata::TransactionMetadata;
use crate::partitions::Partitions;
use crate::state::TransactionState;

/// A transactional id: its committed state and what is in progress.
#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) id: KafkaString,
    pub(super) metadata: TransactionMetadata,
    /// While it is set, no other change may start.
    pub(super) pending: Option<Pending>,
    /// How many attempts to end the transaction have failed.
    pub(super) failures: u32,
}

/// A change in progress.
#[derive(Debug)]
pub(super) enum Pending {
    /// The next state is being written.
    Writing(Box<TransactionMetadata>),
    /// The transaction is prepared and its markers are being written.
    Marking(Marking),
    /// The deletion of the transactional id is being written.
    Expiring,
}

/// The progress of a prepared transaction's markers.
#[derive(Debug, Default)]
pub(super) struct Marking {
    /// Partitions whose marker has to be written again.
    pub(super) again: Partitions,
    /// There is a newer coordinator or producer, so this coordinator must not end the transaction.
    pub(super) is_fenced: bool,
}

/// Why a request does not lead to a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    /// The request is answered with an error.
    Error(ErrorCode),
    /// The request needs a producer id first.
    NeedsProducerId,
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Self {
        Self::Error(error)
    }
}

/// The producer id and epoch of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Producer {
    pub(super) id: ProducerId,
    pub(super) epoch: i16,
}

impl Transaction {
    pub(super) fn new(id: KafkaString, metadata: TransactionMetadata) -> Self {
        Self { id, metadata, pending: None, failures: 0 }
    }

    pub(super) fn is_prepared(&self) -> bool {
        self.metadata.state.prepared().is_some()
    }

    /// The epoch that a client must have: the committed one, or, up to transaction version 1, the one that is being written to
    /// fence it.
    pub(super) fn expected_epoch_of_client(&self) -> i16 {
        match &self.pending {
            Some(Pending::Writing(next))
                if next.state == TransactionState::PrepareAbort && !next.client_version.raises_epoch() =>
            {
                next.producer_epoch
            }
            _ => self.metadata.producer_epoch,
        }
    }
}
