//! Why a leader rejects a batch.

use ottla_record::{
    AppendError, BatchError, BuildError, CrcMismatch, InvalidRecord, Offset, RecordsError, Timestamp,
};

/// A batch that breaks the rules of its format or of its origin; Kafka's `INVALID_RECORD`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    /// The append has no complete batch.
    #[error("the records do not contain a complete batch")]
    NoBatch,
    /// Exactly one is allowed.
    #[error("the records contain more than one batch, but exactly one is allowed")]
    MoreThanOne,
    /// Only magic 2 is allowed.
    #[error("batch has magic {0}, only magic 2 can be appended")]
    Magic(i8),
    /// Offsets of a client's batch must begin at 0.
    #[error("base offset is {0}, a batch from a client must have 0")]
    BaseOffset(Offset),
    /// Only coordinators may write control records.
    #[error("batch contains control records, which clients must not write")]
    Control,
    /// The header has no positive number of records.
    #[error("records count is {0}, must be at least 1")]
    Count(i32),
    /// The number of records and the last offset delta in the header contradict each other.
    #[error("last offset delta {last_offset_delta} does not match {count} records")]
    OffsetRange {
        /// Last offset less base offset.
        last_offset_delta: i32,
        /// Number of records.
        count: i32,
    },
    /// A record of a compressed batch exceeds the topic's limit.
    #[error(
        "a record has {size} bytes after decompression, which exceeds max.decompressed.message.bytes \
     ({size_max})"
    )]
    DecompressedSize {
        /// Bytes of the record.
        size: usize,
        /// The limit.
        size_max: usize,
    },
    /// An idempotent producer must set a sequence.
    #[error("base sequence is {0}, but it must be at least 0 in a batch with a producer id")]
    Sequence(i32),
    /// An [inspector](super::Inspector) has not admitted the batch, and knows why.
    #[error("the batch was rejected")]
    NotAdmitted,
    /// The records are malformed.
    #[error(transparent)]
    Records(#[from] RecordsError),
    /// A record does not fit the batch that replaces this one.
    #[error("batch cannot be rebuilt: {0}")]
    Append(#[from] AppendError),
    /// The batch that replaces this one cannot be built.
    #[error("batch cannot be rebuilt: {0}")]
    Build(#[from] BuildError),
}

impl From<InvalidRecord> for InvalidBatch {
    fn from(error: InvalidRecord) -> Self {
        Self::Records(error.into())
    }
}

/// A corrupt batch; Kafka's `CORRUPT_MESSAGE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CorruptBatch {
    /// The header is invalid.
    #[error("batch is corrupt: {0}")]
    Frame(#[from] BatchError),
    /// The checksum is wrong.
    #[error("batch is corrupt: {0}")]
    Crc(#[from] CrcMismatch),
    /// The offsets, which the checksum does not cover, are invalid.
    #[error("batch is corrupt: its offsets range from {first} to {last}")]
    Offsets {
        /// Offset of the first record.
        first: Offset,
        /// Offset of the last one.
        last: Offset,
    },
}

/// A batch above `max.message.bytes`; Kafka's `MESSAGE_TOO_LARGE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("batch of {size} bytes is larger than max.message.bytes, {size_max}")]
pub struct RecordTooLargeError {
    /// Size of the batch in bytes, as it would be stored.
    pub size: usize,
    /// The limit in bytes.
    pub size_max: u32,
}

/// A record that is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("record {index}: {cause}")]
pub struct RecordError {
    /// Number of the record in its batch, from 0.
    pub index: u32,
    /// The cause.
    pub cause: RecordErrorCause,
}

/// Why a record is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordErrorCause {
    /// A record of a compacted topic needs a key.
    #[error("a compacted topic does not accept records without a key")]
    NoKey,
    /// The timestamp differs too much from the leader's time.
    #[error("timestamp {timestamp} is outside the allowed range of {earliest} to {latest}")]
    Timestamp {
        /// The record's timestamp.
        timestamp: Timestamp,
        /// Lowest valid timestamp.
        earliest: Timestamp,
        /// Highest valid timestamp.
        latest: Timestamp,
    },
    /// Only leaders may use append times.
    #[error("the batch has the timestamp type LogAppendTime, which only the leader may set")]
    TimestampType,
}

/// Some records of a batch are rejected, so none is appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{count} records of the batch are refused, the first is {}", errors[0])]
pub struct RejectedRecordsError {
    /// The first errors, at most [`RejectedRecordsError::ERRORS_MAX`]; never empty.
    pub errors: Vec<RecordError>,
    /// Number of rejected records.
    pub count: usize,
    /// Whether a timestamp is among the causes: then Kafka's code is `INVALID_TIMESTAMP`, otherwise `INVALID_RECORD`.
    pub invalid_timestamp: bool,
}

impl RejectedRecordsError {
    /// Maximum number of listed errors, since a small compressed batch can have very many records.
    pub const ERRORS_MAX: usize = 1000;

    pub(super) fn add(rejected: &mut Option<Self>, error: RecordError) {
        let rejected =
            rejected.get_or_insert_with(|| Self { errors: Vec::new(), count: 0, invalid_timestamp: false });
        rejected.count += 1;
        rejected.invalid_timestamp |= !matches!(error.cause, RecordErrorCause::NoKey);
        if rejected.errors.len() < Self::ERRORS_MAX {
            rejected.errors.push(error);
        }
    }
}

/// Why a leader rejects a batch before it locks the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// The batch breaks a rule.
    #[error("invalid batch: {0}")]
    Invalid(InvalidBatch),
    /// The batch is corrupt.
    #[error(transparent)]
    Corrupt(CorruptBatch),
    /// The batch is too large.
    #[error(transparent)]
    TooLarge(#[from] RecordTooLargeError),
    /// Some of its records are rejected.
    #[error(transparent)]
    Rejected(#[from] RejectedRecordsError),
}

impl<E: Into<InvalidBatch>> From<E> for ValidationError {
    fn from(error: E) -> Self {
        Self::Invalid(error.into())
    }
}
