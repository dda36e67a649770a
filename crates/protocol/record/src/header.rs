//! The header of a batch, of all three formats.

use crate::attributes::{Attributes, TimestampType};
use crate::bytes::{be_i16, be_i32, be_i64, be_u32};
use crate::error::BatchError;
use crate::ids::{LeaderEpoch, Offset, ProducerId, Timestamp};
use crate::sequence::increment_sequence;

/// Length of the offset and length fields, which the length field does not include.
pub const LOG_OVERHEAD: usize = 12;
/// Length of the part with offset, length and magic, with which the next batch can be found.
pub const PREFIX_SIZE: usize = 17;
/// Size of the header of a batch of magic 2, and so of an empty batch.
pub const HEADER_SIZE: usize = 61;
/// Size of a message of magic 0 without key and value, with offset and length.
pub const LEGACY_V0_OVERHEAD: usize = LOG_OVERHEAD + 14;
/// Size of a message of magic 1 without key and value, with offset and length.
pub const LEGACY_V1_OVERHEAD: usize = LOG_OVERHEAD + 22;
/// Sequence of records that have none.
pub const NO_SEQUENCE: i32 = -1;
/// Epoch of a producer where there is none.
pub const NO_PRODUCER_EPOCH: i16 = -1;

/// Positions of the fields in a batch of magic 2.
pub(crate) mod at {
    pub(crate) const BASE_OFFSET: usize = 0;
    pub(crate) const BATCH_LENGTH: usize = 8;
    pub(crate) const PARTITION_LEADER_EPOCH: usize = 12;
    pub(crate) const MAGIC: usize = 16;
    pub(crate) const CRC: usize = 17;
    pub(crate) const ATTRIBUTES: usize = 21;
    pub(crate) const LAST_OFFSET_DELTA: usize = 23;
    pub(crate) const BASE_TIMESTAMP: usize = 27;
    pub(crate) const MAX_TIMESTAMP: usize = 35;
    pub(crate) const PRODUCER_ID: usize = 43;
    pub(crate) const PRODUCER_EPOCH: usize = 51;
    pub(crate) const BASE_SEQUENCE: usize = 53;
    pub(crate) const RECORDS_COUNT: usize = 57;
    pub(crate) const RECORDS: usize = 61;

    pub(crate) const LEGACY_CRC: usize = 12;
    pub(crate) const LEGACY_ATTRIBUTES: usize = 17;
    pub(crate) const LEGACY_TIMESTAMP: usize = 18;
    pub(crate) const LEGACY_V0_KEY: usize = 18;
    pub(crate) const LEGACY_V1_KEY: usize = 26;
}

/// Format of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Magic {
    /// A message without timestamp, before Kafka 0.10.
    V0 = 0,
    /// A message with timestamp, Kafka 0.10.
    V1 = 1,
    /// A record batch, since Kafka 0.11. Only this format is written today.
    V2 = 2,
}

impl Magic {
    /// The format with this magic.
    ///
    /// # Errors
    /// For any number except 0, 1 and 2.
    pub fn from_byte(magic: i8) -> Result<Self, BatchError> {
        match magic {
            0 => Ok(Self::V0),
            1 => Ok(Self::V1),
            2 => Ok(Self::V2),
            _ => Err(BatchError::UnknownMagic(magic)),
        }
    }

    /// Minimum length of a batch in this format.
    pub const fn overhead(self) -> usize {
        match self {
            Self::V0 => LEGACY_V0_OVERHEAD,
            Self::V1 => LEGACY_V1_OVERHEAD,
            Self::V2 => HEADER_SIZE,
        }
    }
}

/// The first 17 bytes, which are the same in all formats. With them a reader can skip from batch to batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchPrefix {
    /// Base offset of a batch; offset of a legacy message (if it is compressed, that of its last inner message).
    pub offset: Offset,
    /// The format.
    pub magic: Magic,
    /// Length of the whole batch in bytes.
    pub size_in_bytes: usize,
}

impl BatchPrefix {
    /// Parses the prefix at the start of `bytes`, which may end before the batch does.
    ///
    /// # Errors
    /// If the bytes end within the prefix, the length is below the minimum of the format, or the magic is unknown.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let have = bytes.len();
        if have < LOG_OVERHEAD {
            return Err(BatchError::Truncated { have, need: PREFIX_SIZE });
        }
        let length = be_i32(bytes, at::BATCH_LENGTH);
        let size_in_bytes = checked_size(length, Magic::V0)?;
        if have < PREFIX_SIZE {
            return Err(BatchError::Truncated { have, need: size_in_bytes });
        }
        let magic = Magic::from_byte(bytes[at::MAGIC] as i8)?;
        checked_size(length, magic)?;
        Ok(Self { offset: Offset(be_i64(bytes, at::BASE_OFFSET)), magic, size_in_bytes })
    }
}

fn checked_size(length: i32, magic: Magic) -> Result<usize, BatchError> {
    let minimum = magic.overhead() - LOG_OVERHEAD;
    match usize::try_from(length) {
        Ok(size) if size >= minimum => Ok(size + LOG_OVERHEAD),
        _ => Err(BatchError::LengthTooSmall { length, minimum }),
    }
}

/// The header of a batch. Numbers are big-endian:
///
/// | at | size | field |
/// | --- | --- | --- |
/// | 0 | 8 | `base_offset` |
/// | 8 | 4 | `batch_length` |
/// | 12 | 4 | `partition_leader_epoch` |
/// | 16 | 1 | `magic` |
/// | 17 | 4 | `crc`: CRC-32C from 21 to the end |
/// | 21 | 2 | `attributes` |
/// | 23 | 4 | `last_offset_delta` |
/// | 27 | 8 | `base_timestamp` |
/// | 35 | 8 | `max_timestamp` |
/// | 43 | 8 | `producer_id` |
/// | 51 | 2 | `producer_epoch` |
/// | 53 | 4 | `base_sequence` |
/// | 57 | 4 | `records_count` |
/// | 61 | … | the records, compressed together if the attributes have a codec |
///
/// A legacy message has offset, length, `crc` (CRC-32 from 16 to the end) at 12, `magic` at 16, one byte of attributes
/// at 17, with magic 1 a timestamp at 18, then key and value, each after a length of four bytes. Fields that it does
/// not have are -1 here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record, kept when compaction drops that record. For a legacy message its own offset; for a
    /// compressed one the offset of its *last* inner message, since that of the first requires decompression.
    pub base_offset: Offset,
    /// Length of the batch without this field and the offset, that is, less [`LOG_OVERHEAD`].
    pub batch_length: i32,
    /// Epoch of the leader that appended the batch; not covered by the checksum.
    pub partition_leader_epoch: LeaderEpoch,
    /// The format.
    pub magic: Magic,
    /// The checksum in the header.
    pub crc: u32,
    /// Codec and flags.
    pub attributes: Attributes,
    /// Last offset less `base_offset`, kept when compaction drops the last record. 0 in legacy messages.
    pub last_offset_delta: i32,
    /// Base of the records' timestamp deltas. It is the delete horizon if the attributes say so.
    pub base_timestamp: Timestamp,
    /// Highest timestamp of the records, or the append time of all.
    pub max_timestamp: Timestamp,
    /// The producer, if it is idempotent.
    pub producer_id: ProducerId,
    /// The producer's epoch, -1 if none.
    pub producer_epoch: i16,
    /// Sequence of the first record, -1 if none.
    pub base_sequence: i32,
    /// Number of records, which is not checked here; -1 in legacy messages.
    pub records_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which may end before the batch does: [`HEADER_SIZE`] bytes are
    /// enough, or fewer for legacy messages.
    ///
    /// # Errors
    /// If the bytes end within the header, the length is below the minimum of the format, or the magic is unknown.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let prefix = BatchPrefix::parse(bytes)?;
        let header_size = match prefix.magic {
            Magic::V0 => at::LEGACY_V0_KEY,
            Magic::V1 => at::LEGACY_V1_KEY,
            Magic::V2 => HEADER_SIZE,
        };
        if bytes.len() < header_size {
            return Err(BatchError::Truncated { have: bytes.len(), need: prefix.size_in_bytes });
        }
        Ok(match prefix.magic {
            Magic::V2 => Self::read(bytes),
            Magic::V0 | Magic::V1 => Self::read_legacy(bytes, prefix.magic),
        })
    }

    fn read(bytes: &[u8]) -> Self {
        Self {
            base_offset: Offset(be_i64(bytes, at::BASE_OFFSET)),
            batch_length: be_i32(bytes, at::BATCH_LENGTH),
            partition_leader_epoch: LeaderEpoch(be_i32(bytes, at::PARTITION_LEADER_EPOCH)),
            magic: Magic::V2,
            crc: be_u32(bytes, at::CRC),
            attributes: Attributes(be_i16(bytes, at::ATTRIBUTES)),
            last_offset_delta: be_i32(bytes, at::LAST_OFFSET_DELTA),
            base_timestamp: Timestamp(be_i64(bytes, at::BASE_TIMESTAMP)),
            max_timestamp: Timestamp(be_i64(bytes, at::MAX_TIMESTAMP)),
            producer_id: ProducerId(be_i64(bytes, at::PRODUCER_ID)),
            producer_epoch: be_i16(bytes, at::PRODUCER_EPOCH),
            base_sequence: be_i32(bytes, at::BASE_SEQUENCE),
            records_count: be_i32(bytes, at::RECORDS_COUNT),
        }
    }

    fn read_legacy(bytes: &[u8], magic: Magic) -> Self {
        let (timestamp, known_bits) = match magic {
            Magic::V0 => (Timestamp::NONE, 0x07),
            _ => (Timestamp(be_i64(bytes, at::LEGACY_TIMESTAMP)), 0x0f),
        };
        Self {
            base_offset: Offset(be_i64(bytes, at::BASE_OFFSET)),
            batch_length: be_i32(bytes, at::BATCH_LENGTH),
            partition_leader_epoch: LeaderEpoch::NONE,
            magic,
            crc: be_u32(bytes, at::LEGACY_CRC),
            attributes: Attributes(i16::from(bytes[at::LEGACY_ATTRIBUTES]) & known_bits),
            last_offset_delta: 0,
            base_timestamp: timestamp,
            max_timestamp: timestamp,
            producer_id: ProducerId::NONE,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            records_count: -1,
        }
    }

    /// Length of the whole batch in bytes.
    pub fn size_in_bytes(&self) -> usize {
        LOG_OVERHEAD + usize::try_from(self.batch_length).unwrap_or(0)
    }

    /// Offset of the last record. As in Kafka, it overflows if the header is wrong; see [`Self::offset_count`].
    pub const fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.wrapping_add(self.last_offset_delta as i64))
    }

    /// Lowest possible base offset of the next batch.
    pub const fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.wrapping_add(1))
    }

    /// Number of offsets in the batch. In a client's batch it must be the number of records; zero or a negative number
    /// is invalid.
    pub const fn offset_count(&self) -> i64 {
        self.last_offset_delta as i64 + 1
    }

    /// Sequence of the last record; -1 if there is none. Sequences wrap from 2147483647 to 0.
    pub const fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE {
            return NO_SEQUENCE;
        }
        increment_sequence(self.base_sequence, self.last_offset_delta)
    }

    /// Whether it comes from an idempotent producer.
    pub const fn has_producer_id(&self) -> bool {
        self.producer_id.0 > ProducerId::NONE.0
    }

    /// Which timestamps the records have.
    pub const fn timestamp_type(&self) -> TimestampType {
        self.attributes.timestamp_type()
    }

    /// The timestamp of all records, if the leader set it.
    pub const fn log_append_time(&self) -> Option<Timestamp> {
        match self.timestamp_type() {
            TimestampType::CreateTime => None,
            TimestampType::LogAppendTime => Some(self.max_timestamp),
        }
    }

    /// The delete horizon, after which compaction may drop the batch's tombstones or marker (KIP-534).
    pub const fn delete_horizon(&self) -> Option<Timestamp> {
        if self.attributes.has_delete_horizon() { Some(self.base_timestamp) } else { None }
    }
}
