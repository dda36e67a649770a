//! Errors of the producer.

use std::time::Duration;

use ottla_wire::ErrorCode;

use super::transaction::TransactionError;
use crate::error::{ApiError, ClientError};
use crate::topic_partition::TopicPartition;

/// Why a record was not sent or not acknowledged.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProduceError {
    /// The metadata of the topic could not be fetched.
    #[error("topic {topic}: {error}")]
    Topic {
        /// The topic.
        topic: String,
        /// The reason.
        error: ClientError,
    },
    /// The topic does not have this partition.
    #[error("topic {topic} has {partitions} partitions, and no partition {partition}")]
    NoPartition {
        /// The topic.
        topic: String,
        /// The requested partition.
        partition: i32,
        /// The number of partitions.
        partitions: usize,
    },
    /// The record alone exceeds the size of a request or the buffer memory.
    #[error("the record is {size} bytes, which exceeds {key} ({limit})")]
    RecordTooLarge {
        /// The most bytes that it may need.
        size: usize,
        /// The configuration key of the limit.
        key: &'static str,
        /// The limit.
        limit: usize,
    },
    /// The record's timestamp is negative.
    #[error("timestamp {0} of the record is negative, expected milliseconds since 1970")]
    NegativeTimestamp(i64),
    /// No buffer memory became free in time.
    #[error("could not allocate {needed} bytes of buffer memory within {} ms", .after.as_millis())]
    BufferFull {
        /// The memory that a batch for the record needs, in bytes.
        needed: usize,
        /// How long the send waited.
        after: Duration,
    },
    /// The broker refused the record.
    #[error(transparent)]
    Rejected(#[from] ApiError),
    /// The broker refused another record of the same batch.
    #[error("the record was in the same batch as records that the broker rejected as invalid")]
    InBadCompany,
    /// The delivery timeout has expired. Unless the record was never sent, the broker may have written it.
    #[error(
        "{records} record(s) for {partition} were not acknowledged within {} ms{}",
        .after.as_millis(),
        .last.as_ref().map_or(String::new(), |last| format!(", the broker's last error was: {last}"))
    )]
    Expired {
        /// The partition of the record.
        partition: TopicPartition,
        /// The number of records in the batch.
        records: i32,
        /// `delivery.timeout.ms`.
        after: Duration,
        /// The broker's last error for the batch, if it responded.
        last: Option<ApiError>,
    },
    /// The batch could not be encoded.
    #[error("the batch cannot be built: {0}")]
    Build(String),
    /// The cluster did not assign a producer id, for a permanent reason.
    #[error("no producer id: {0}")]
    NoProducerId(ClientError),
    /// The connection was lost and there are no retries left.
    #[error(transparent)]
    Lost(ClientError),
    /// The producer's transaction does not allow the record, or has failed.
    #[error(transparent)]
    Transaction(Box<TransactionError>),
    /// The transaction was aborted before the record was sent.
    #[error("the transaction was aborted before the record was sent")]
    Aborted,
    /// The producer is closed.
    #[error("the producer is closed")]
    Closed,
}

impl ProduceError {
    /// Whether no record can be sent at all, because no bootstrap host name can be resolved.
    pub const fn is_about_the_cluster(&self) -> bool {
        matches!(self, Self::Topic { error: ClientError::Unresolvable(_), .. })
    }

    /// The error code that corresponds to it, as in Kafka's clients.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::Topic { error, .. } | Self::NoProducerId(error) | Self::Lost(error) => error.code(),
            Self::RecordTooLarge { .. } => ErrorCode::MessageTooLarge,
            Self::Rejected(error) => error.code,
            Self::NoPartition { .. } | Self::BufferFull { .. } | Self::Expired { .. } => {
                ErrorCode::RequestTimedOut
            }
            Self::NegativeTimestamp(_) => ErrorCode::InvalidTimestamp,
            Self::InBadCompany => ErrorCode::InvalidRecord,
            Self::Transaction(error) => error.code(),
            Self::Aborted => ErrorCode::TransactionAbortable,
            Self::Build(_) | Self::Closed => ErrorCode::UnknownServerError,
        }
    }

    /// Whether the transaction can no longer be committed. Errors in the arguments of a call do not prevent that.
    pub(super) const fn ends_transaction(&self) -> bool {
        !matches!(self, Self::NegativeTimestamp(_) | Self::Transaction(_) | Self::Aborted | Self::Closed)
    }
}

impl From<TransactionError> for ProduceError {
    fn from(error: TransactionError) -> Self {
        Self::Transaction(Box::new(error))
    }
}
