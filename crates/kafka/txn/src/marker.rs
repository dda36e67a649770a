//! Markers that commit or abort a transaction on its partitions.

use ottla_record::{LeaderEpoch, ProducerId, TransactionResult};
use ottla_wire::{ErrorCode, KafkaString};

use crate::partitions::Partitions;
use crate::version::TransactionVersion;

/// Identifies [`MarkersToWrite`]; later ones have higher numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkersId(pub u64);

/// The markers that end one transaction, with the fields of WriteTxnMarkers.
///
/// Report the result of each partition exactly once, alone or with others, with
/// [`handle_markers_written`](crate::TransactionCoordinator::handle_markers_written).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkersToWrite {
    /// Identifies this request.
    pub id: MarkersId,
    /// The transactional id that owns the transaction.
    pub transactional_id: KafkaString,
    /// The producer of the transaction.
    pub producer_id: ProducerId,
    /// The epoch to write into the markers.
    pub producer_epoch: i16,
    /// Leader epoch of the coordinator's partition, which fences former coordinators.
    pub coordinator_epoch: LeaderEpoch,
    /// The transaction version that the producer's client uses.
    pub transaction_version: TransactionVersion,
    /// Commit or abort.
    pub result: TransactionResult,
    /// The partitions to write a marker to; at least one.
    pub partitions: Partitions,
}

/// The result of writing a marker to one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerOutcome {
    /// The response of the partition's leader; [`ErrorCode::None`] if the marker is written.
    Answered(ErrorCode),
    /// The partition has no leader, or the leader did not respond. The marker may or may not be written, so it is written again.
    Unreachable,
    /// The partition was deleted, so it needs no marker. A partition in a failed log directory still needs one: it may come back
    /// with the transaction open.
    Gone,
}

/// The result for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkerResult {
    /// Topic of the partition.
    pub topic: KafkaString,
    /// Number of the partition within the topic.
    pub partition: i32,
    /// The result.
    pub outcome: MarkerOutcome,
}

/// What to do after the result for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerVerdict {
    /// The partition needs no further marker.
    Done,
    /// Write the marker again later.
    Retry,
    /// There is a newer coordinator or producer, so this coordinator must not end the transaction.
    Fenced,
}

impl MarkerOutcome {
    pub(crate) const fn verdict(self) -> MarkerVerdict {
        match self {
            Self::Gone => MarkerVerdict::Done,
            Self::Unreachable => MarkerVerdict::Retry,
            Self::Answered(error) => match error {
                ErrorCode::None
                // A log that cannot hold markers cannot hold transactional records either.
                | ErrorCode::UnsupportedForMessageFormat
                | ErrorCode::UnsupportedVersion => MarkerVerdict::Done,
                ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced => {
                    MarkerVerdict::Fenced
                }
                _ => MarkerVerdict::Retry,
            },
        }
    }
}
