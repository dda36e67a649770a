//! Errors of batches and records. The caller adds their position in a file.

use thiserror::Error;

use crate::compression::{DecompressError, UnknownCodec};

/// Why bytes are no valid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    /// The bytes end within the batch, because of a crash, or because a fetch reached its size limit.
    #[error("the batch is cut off: only {have} of at least {need} bytes are there")]
    Truncated {
        /// Number of bytes.
        have: usize,
        /// Length of the batch, or its minimum.
        need: usize,
    },
    /// The length field is too small.
    #[error("batch length {length} is below {minimum}, the minimum for its format")]
    LengthTooSmall {
        /// The length in the batch.
        length: i32,
        /// The minimum for the format.
        minimum: usize,
    },
    /// The magic is unknown.
    #[error("magic {0} is unknown, expected 0, 1 or 2")]
    UnknownMagic(i8),
    /// A legacy message where a batch of magic 2 is required.
    #[error("magic {0} is too old, expected 2")]
    LegacyMagic(i8),
}

impl BatchError {
    /// Whether the batch would be valid with more bytes.
    pub const fn is_truncated(&self) -> bool {
        matches!(self, Self::Truncated { .. })
    }
}

/// A corrupt batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("stored crc is {stored}, computed crc is {computed}")]
pub struct CrcMismatch {
    /// The checksum in the header.
    pub stored: u32,
    /// The checksum of the bytes.
    pub computed: u32,
}

/// Why the records of a batch cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordsError {
    /// The codec in the attributes is unknown.
    #[error(transparent)]
    UnknownCodec(#[from] UnknownCodec),
    /// The records cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// The number of records is negative.
    #[error("records count {0} is negative")]
    NegativeCount(i32),
    /// A compressed legacy message is malformed.
    #[error("compressed legacy message is invalid: {0}")]
    LegacyWrapper(&'static str),
    /// The offset of a compressed message of magic 1 is below that of its last inner message.
    #[error("wrapper offset {wrapper} is below the last inner offset {inner}")]
    LegacyWrapperOffset {
        /// Offset of the wrapper.
        wrapper: i64,
        /// Relative offset of the last inner message.
        inner: i64,
    },
    /// A record is malformed.
    #[error(transparent)]
    Record(#[from] InvalidRecord),
}

/// A malformed record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("record {index} of the batch: {cause}")]
pub struct InvalidRecord {
    /// Index of the record in its batch.
    pub index: usize,
    /// The cause.
    pub cause: RecordDefect,
}

/// Why a record is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RecordDefect {
    /// The batch or the record ends within a field.
    #[error("the data ends within its {0}")]
    Truncated(Field),
    /// A varint is too long for its type.
    #[error("its {0} is an unterminated varint")]
    EndlessVarint(Field),
    /// The record's size exceeds the rest of the batch.
    #[error("its size is {declared} bytes but {left} are left in the batch")]
    SizeBeyondBatch {
        /// The size in the record.
        declared: i32,
        /// Remaining bytes of the batch.
        left: usize,
    },
    /// The fields are shorter or longer than the record.
    #[error("its size is {declared} bytes but its fields take {read}")]
    SizeMismatch {
        /// The size in the record.
        declared: i32,
        /// Length of the fields.
        read: usize,
    },
    /// The number of headers exceeds that of the remaining bytes.
    #[error("its header count is {count} with {left} bytes left in the batch")]
    HeaderCount {
        /// The number in the record.
        count: i32,
        /// Remaining bytes of the batch.
        left: usize,
    },
    /// The number of headers is negative.
    #[error("its header count is {0}")]
    NegativeHeaderCount(i32),
    /// The key of a header is null; it may only be empty.
    #[error("a header key has length {0}, null keys are not allowed")]
    NullHeaderKey(i32),
    /// Bytes follow the last record.
    #[error("it should be the last, but {0} bytes follow it")]
    TrailingBytes(usize),
    /// A legacy message inside another is itself compressed.
    #[error("it is compressed within a compressed message")]
    NestedCompression,
    /// A legacy message inside another has an invalid length or magic.
    #[error(transparent)]
    LegacyFraming(BatchError),
}

/// Part of a record, for errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the format")]
pub enum Field {
    Size,
    Attributes,
    TimestampDelta,
    OffsetDelta,
    Key,
    Value,
    HeaderCount,
    HeaderKey,
    HeaderValue,
}

impl std::fmt::Display for Field {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Size => "size",
            Self::Attributes => "attributes",
            Self::TimestampDelta => "timestamp delta",
            Self::OffsetDelta => "offset delta",
            Self::Key => "key",
            Self::Value => "value",
            Self::HeaderCount => "header count",
            Self::HeaderKey => "header key",
            Self::HeaderValue => "header value",
        })
    }
}
