//! The content of a recovery checkpoint.

use bytes::{Buf, BufMut, TryGetError};
use ottla_record::{LeaderEpoch, Offset, Timestamp, crc32c};

use crate::index::TimestampOffset;
use crate::leader_epoch::EpochEntry;
use crate::producer_state::ProducerImage;
use crate::segment::{FilePrefix, SegmentPrefix};

const VERSION: u16 = 1;

/// What recovery would know after it has read a log up to a batch.
///
/// | bytes | field |
/// | --- | --- |
/// | 2 | version, 1 |
/// | 8 + 4 | length and CRC-32C of the following fields; the rest of a longer checkpoint may follow them |
/// | 8 + 8 | base offset of the segment, and the offset after the batch |
/// | 4 + 4 | position after the batch, and checksum of the last bytes before it |
/// | 8 + 8 | largest timestamp, and its offset |
/// | 3 × (8 + 4) | length and checksum of the offset, time and transaction index |
/// | 4 + n × (4 + 8) | leader epochs with their start offsets |
/// | | the producers: [`ProducerImage`] |
#[derive(Debug)]
pub(in super::super) struct Checkpoint {
    pub(in super::super) prefix: SegmentPrefix,
    /// The epochs of the prefix's records, from the log start offset on.
    pub(in super::super) epochs: Vec<EpochEntry>,
    pub(in super::super) producers: ProducerImage,
}

impl Checkpoint {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (prefix, mut body) = (&self.prefix, Vec::new());
        body.put_i64(prefix.base_offset.0);
        body.put_i64(prefix.end_offset.0);
        body.put_u32(prefix.size);
        body.put_u32(prefix.tail_crc);
        body.put_i64(prefix.max.timestamp.0);
        body.put_i64(prefix.max.offset.0);
        for index in prefix.indexes {
            body.put_u64(index.len);
            body.put_u32(index.crc);
        }
        body.put_u32(self.epochs.len() as u32);
        for entry in &self.epochs {
            body.put_i32(entry.epoch.0);
            body.put_i64(entry.start_offset.0);
        }
        self.producers.encode(&mut body);
        let mut bytes = Vec::new();
        bytes.put_u16(VERSION);
        bytes.put_u64(body.len() as u64);
        bytes.put_u32(crc32c(&body));
        bytes.put_slice(&body);
        bytes
    }

    /// `None` if the bytes are damaged, or of another version.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let (version, len, crc) =
            (bytes.try_get_u16().ok()?, bytes.try_get_u64().ok()?, bytes.try_get_u32().ok()?);
        let body = bytes.get(..usize::try_from(len).ok()?)?;
        if version != VERSION || crc != crc32c(body) {
            return None;
        }
        Self::decode_body(body).ok()
    }

    fn decode_body(mut body: &[u8]) -> Result<Self, TryGetError> {
        let mut prefix = SegmentPrefix {
            base_offset: Offset(body.try_get_i64()?),
            end_offset: Offset(body.try_get_i64()?),
            size: body.try_get_u32()?,
            tail_crc: body.try_get_u32()?,
            max: TimestampOffset {
                timestamp: Timestamp(body.try_get_i64()?),
                offset: Offset(body.try_get_i64()?),
            },
            indexes: Default::default(),
        };
        for index in &mut prefix.indexes {
            *index = FilePrefix { len: body.try_get_u64()?, crc: body.try_get_u32()? };
        }
        let mut epochs = Vec::new();
        for _ in 0..body.try_get_u32()? {
            epochs.push(EpochEntry {
                epoch: LeaderEpoch(body.try_get_i32()?),
                start_offset: Offset(body.try_get_i64()?),
            });
        }
        Ok(Self { prefix, epochs, producers: ProducerImage::decode(body)? })
    }
}
