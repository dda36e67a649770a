//! Why a batch cannot be built.

use thiserror::Error;

use crate::compression::CompressError;
use crate::ids::{Offset, Timestamp};

/// Why a record cannot be appended to a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum AppendError {
    /// Offsets must increase.
    #[error("offset {offset} is not above {last}, the offset of the previous record")]
    OffsetNotAbove {
        /// Offset of the record.
        offset: Offset,
        /// Offset of the previous record.
        last: Offset,
    },
    /// Offsets are stored relative to the base offset, in 31 bits.
    #[error("offset {offset} is not within 2147483647 above the base offset {base}")]
    OffsetOutOfReach {
        /// Offset of the record.
        offset: Offset,
        /// Base offset of the batch.
        base: Offset,
    },
    /// A timestamp must be -1 or not negative.
    #[error("timestamp {0} is negative and not -1")]
    NegativeTimestamp(Timestamp),
    /// The length of a batch has 31 bits.
    #[error("the batch would have {size} bytes before compression, above the maximum of {MAX_SIZE}")]
    TooLarge {
        /// The length with this record.
        size: usize,
    },
}

/// Why a batch cannot be built from its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BuildError {
    /// A transaction needs a producer.
    #[error("a transactional batch requires a producer id")]
    TransactionWithoutProducer,
    /// A producer needs an epoch.
    #[error("a batch with a producer id requires a producer epoch")]
    NoProducerEpoch,
    /// A producer's records need sequences.
    #[error("a batch with a producer id requires a sequence number, but {0} is not valid")]
    NegativeSequence(i32),
    /// The codec failed.
    #[error(transparent)]
    Compress(#[from] CompressError),
    /// The length of a batch has 31 bits, and compression made it longer.
    #[error("the batch has {size} bytes, above the maximum of {MAX_SIZE}")]
    TooLarge {
        /// The length in bytes.
        size: usize,
    },
}

/// Longest batch, in bytes.
pub(super) const MAX_SIZE: usize = i32::MAX as usize;
