//! Errors of the consumer.

use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::ErrorCode;

use super::TopicPartition;
use crate::error::{ApiError, ClientError};

/// Why a call of the consumer has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConsumerError {
    /// A request failed, or the response had a permanent error.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Subscriptions by name, subscriptions by pattern and assigned partitions cannot be combined.
    #[error("subscription to topics, partitions and pattern are mutually exclusive")]
    MixedSubscription,
    /// There is no subscription and no assigned partition.
    #[error("the consumer is not subscribed to any topics or assigned any partitions")]
    NothingSubscribed,
    /// The operation needs a group id.
    #[error(
        "to use the group management or offset commit APIs, group.id must be set to a name that is not empty"
    )]
    NoGroup,
    /// The pattern is not a valid regular expression.
    #[error("invalid pattern {pattern}: {reason}")]
    Pattern {
        /// The pattern.
        pattern: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The partition is not assigned to the consumer.
    #[error("partition {0} is not assigned to this consumer")]
    NotAssigned(TopicPartition),
    /// There is no committed offset and no reset policy.
    #[error("undefined offset with no reset policy for partitions: {}", names(.0))]
    NoOffset(Vec<TopicPartition>),
    /// The position is out of range and there is no reset policy.
    #[error("fetch position {offset} is out of range for partition {partition}")]
    OutOfRange {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: Offset,
    },
    /// The log was truncated below the position (KIP-320) and there is no reset policy.
    #[error(
        "truncated partition {partition}: records before offset {offset} differ from the records that were read"
    )]
    Truncated {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: Offset,
        /// Where the log diverges, with the epoch of the last common record, if the leader returned it.
        diverging: Option<(Offset, Option<LeaderEpoch>)>,
    },
    /// A batch is corrupt. Seek past it to continue.
    #[error(
        "cannot read partition {partition} at offset {offset}, if needed seek past it to continue: {reason}"
    )]
    Corrupt {
        /// The partition.
        partition: TopicPartition,
        /// The offset that cannot be read.
        offset: Offset,
        /// What is wrong.
        reason: String,
    },
    /// The consumer is no longer a member of its group, so the commit was refused.
    #[error(
        "offset commit cannot be completed since the consumer is not part of an active group for auto partition \
         assignment; it is likely that the consumer was kicked out of the group"
    )]
    CommitFailed,
    /// The commit has to wait for the rebalance, which the next `poll` completes.
    #[error(
        "offset commit cannot be completed since the consumer is undergoing a rebalance; it can complete the \
         rebalance by calling poll and then retry"
    )]
    RebalanceInProgress,
    /// The members of the group do not agree on an assignment.
    #[error("{0}")]
    Protocol(String),
    /// [`Waker::wake`](super::Waker::wake) was called.
    #[error("the consumer was woken up")]
    Woken,
    /// The consumer is closed.
    #[error("the consumer has already been closed")]
    Closed,
}

fn names(partitions: &[TopicPartition]) -> String {
    partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl From<ErrorCode> for ConsumerError {
    fn from(code: ErrorCode) -> Self {
        Self::Client(ClientError::Api(ApiError::new(code)))
    }
}

impl From<crate::error::CallError> for ConsumerError {
    fn from(error: crate::error::CallError) -> Self {
        Self::Client(error.into())
    }
}

impl ConsumerError {
    /// Whether the operation may be retried.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Client(error) => error.is_retriable(),
            Self::RebalanceInProgress => true,
            _ => false,
        }
    }
}
