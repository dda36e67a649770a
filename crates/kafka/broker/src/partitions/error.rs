//! Errors of partitions, and their error codes.

use ottla_log::error::SegmentError;
use ottla_log::log::{AppendError, IncrementError, ReadError, StorageError};
use ottla_log::producer_state::ProducerStateError;
use ottla_record::Offset;
use ottla_replica::UnusableFetch;
use ottla_wire::ErrorCode;

use crate::remote::RemoteFailure;

/// Why a request to a partition fails, at least on this node or now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PartitionError {
    /// There is no topic with this name, or no partition with this number.
    #[error("the topic or partition is unknown to this broker")]
    UnknownTopicOrPartition,
    /// There is no topic with this id.
    #[error("the topic id is unknown to this broker")]
    UnknownTopicId,
    /// The ACLs do not allow it.
    #[error("the client is not authorized for this operation on the topic")]
    NotAllowed,
    /// Another broker leads it.
    #[error("this broker is not the leader of the partition")]
    NotLeader,
    /// The request has an older leader epoch.
    #[error("the leader epoch in the request is older than the leader's")]
    FencedLeaderEpoch,
    /// The request has a newer leader epoch.
    #[error("the leader epoch in the request is newer than the leader's")]
    UnknownLeaderEpoch,
    /// The fetching broker has no replica, as far as the leader knows.
    #[error("the fetching broker is not a known replica of the partition")]
    UnknownReplica,
    /// Its log directory has failed.
    #[error("the log directory of the partition is offline")]
    Offline,
}

impl From<UnusableFetch> for PartitionError {
    fn from(fetch: UnusableFetch) -> Self {
        match fetch {
            UnusableFetch::UnknownReplica => Self::UnknownReplica,
            UnusableFetch::StaleBrokerEpoch => Self::NotLeader,
        }
    }
}

impl PartitionError {
    /// Kafka's code for it.
    pub const fn code(self) -> ErrorCode {
        match self {
            Self::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
            Self::UnknownTopicId => ErrorCode::UnknownTopicId,
            Self::NotAllowed => ErrorCode::TopicAuthorizationFailed,
            Self::NotLeader => ErrorCode::NotLeaderOrFollower,
            Self::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
            Self::UnknownLeaderEpoch | Self::UnknownReplica => ErrorCode::UnknownLeaderEpoch,
            Self::Offline => ErrorCode::KafkaStorageError,
        }
    }
}

/// Why an append fails.
#[derive(Debug, thiserror::Error)]
pub enum AppendFailure {
    /// The partition cannot be appended to.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// Too few replicas are in sync for `acks=all`.
    #[error("{in_sync} replicas are in sync, but min.insync.replicas requires {needed}")]
    NotEnoughReplicas {
        /// Replicas in sync.
        in_sync: u32,
        /// The effective `min.insync.replicas`.
        needed: u32,
    },
    /// The volume of its log directory is nearly full.
    #[error(
        "the volume of the log directory is full; free space on it or move partitions to another log directory"
    )]
    NoRoom,
    /// The topic follows another cluster. The text says which, and how to open it.
    #[error("{0}")]
    Mirrored(String),
    /// The topic has a contract, and the node cannot read the schemas. The text says why.
    #[error("{0}")]
    NoSchemas(String),
    /// A transactional batch or a marker without a valid producer id and epoch.
    #[error("a transaction requires a producer id and epoch")]
    NoProducer,
    /// The log rejects the batch, or the disk failed.
    #[error(transparent)]
    Log(#[from] AppendError),
}

impl AppendFailure {
    /// Kafka's code for it.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Partition(error) => error.code(),
            // Producers retry after this error, so they can move to a mirror before its promotion.
            Self::NotEnoughReplicas { .. } | Self::Mirrored(_) | Self::NoSchemas(_) => {
                ErrorCode::NotEnoughReplicas
            }
            Self::NoRoom => ErrorCode::KafkaStorageError,
            Self::NoProducer => ErrorCode::InvalidRequest,
            Self::Log(error) => append_error_code(error),
        }
    }
}

fn append_error_code(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Storage(_) => ErrorCode::KafkaStorageError,
        AppendError::Invalid(_) => ErrorCode::InvalidRecord,
        AppendError::Corrupt(_) => ErrorCode::CorruptMessage,
        AppendError::TooLarge(_) => ErrorCode::MessageTooLarge,
        AppendError::SegmentSize(_) => ErrorCode::RecordListTooLarge,
        AppendError::Rejected(rejected) if rejected.invalid_timestamp => ErrorCode::InvalidTimestamp,
        AppendError::Rejected(_) => ErrorCode::InvalidRecord,
        AppendError::Producer(error) => producer_error_code(error),
        // These only occur if the caller sets the offsets.
        AppendError::UnexpectedOffset(_)
        | AppendError::OffsetsOutOfOrder(_)
        | AppendError::LeaderEpoch(_) => ErrorCode::UnknownServerError,
    }
}

fn producer_error_code(error: &ProducerStateError) -> ErrorCode {
    match error {
        ProducerStateError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        ProducerStateError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
        ProducerStateError::InvalidTransactionState { .. }
        | ProducerStateError::UnverifiedTransaction { .. } => ErrorCode::InvalidTxnState,
        ProducerStateError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
    }
}

/// Why a read fails.
#[derive(Debug, thiserror::Error)]
pub enum ReadFailure {
    /// The partition cannot be read.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The offset is not in the log, or the files failed.
    #[error(transparent)]
    Log(#[from] ReadError),
    /// The log does not reach back to the epoch of the reader's last record.
    #[error("the leader epoch in the request is older than the start of the log")]
    EpochOutOfRange,
    /// The records are in the remote store, and cannot be read now.
    #[error(transparent)]
    Remote(#[from] RemoteFailure),
    /// A follower asks for records that are only in the remote store.
    #[error("the offset is only in tiered storage")]
    MovedToRemote {
        /// The log start offset, at which the follower's log will start.
        log_start_offset: Offset,
        /// The high watermark.
        high_watermark: Offset,
    },
}

impl ReadFailure {
    /// Kafka's code for it.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Partition(error) => error.code(),
            Self::Log(ReadError::Storage(StorageError::Segment(SegmentError::Batch(_)))) => {
                ErrorCode::CorruptMessage
            }
            Self::Log(ReadError::Storage(_) | ReadError::Remote(_) | ReadError::Damaged(_)) => {
                ErrorCode::KafkaStorageError
            }
            Self::Remote(failure) => failure.code(),
            Self::MovedToRemote { .. } => ErrorCode::OffsetMovedToTieredStorage,
            Self::Log(ReadError::OffsetOutOfRange(_)) | Self::EpochOutOfRange => ErrorCode::OffsetOutOfRange,
        }
    }
}

impl From<StorageError> for ReadFailure {
    fn from(error: StorageError) -> Self {
        Self::Log(error.into())
    }
}

/// Why deleting records fails.
#[derive(Debug, thiserror::Error)]
pub enum DeleteFailure {
    /// The partition cannot be changed.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The topic is compacted without `delete` in its `cleanup.policy`, follows another cluster, or is internal.
    #[error(
        "cannot delete records from a mirrored topic, an internal topic, or a topic without \
         cleanup.policy=delete"
    )]
    Policy,
    /// The offset is negative.
    #[error("offset {0} is negative; only -1 is allowed, for the high watermark")]
    InvalidOffset(i64),
    /// The offset is above the high watermark, or the files failed.
    #[error(transparent)]
    Log(#[from] IncrementError),
}

impl DeleteFailure {
    /// Kafka's code for it.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Partition(error) => error.code(),
            Self::Policy => ErrorCode::PolicyViolation,
            Self::InvalidOffset(_) | Self::Log(IncrementError::AboveHighWatermark(_)) => {
                ErrorCode::OffsetOutOfRange
            }
            Self::Log(IncrementError::Storage(_)) => ErrorCode::KafkaStorageError,
        }
    }
}
