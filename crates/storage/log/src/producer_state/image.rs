//! The producers' state in a recovery checkpoint.

use bytes::{Buf, BufMut, TryGetError};
use ottla_record::{Offset, ProducerId, Timestamp};

use super::{BatchMetadata, ProducerStateEntry, ProducerStateManager};

/// All that a replay of the records yields. Kafka's snapshots have less: only the last batch of a producer, which sends up to five
/// again after a crash, and no transactions whose markers wait for replication.
///
/// | bytes | field |
/// | --- | --- |
/// | 4 + n × (8 + 8) | first and last offsets of those transactions |
/// | 8 + 2 + 4 + 8 + 8 | for each producer: id, epoch, coordinator epoch, last timestamp, start of its open transaction or -1, |
/// | 1 + n × (4 + 8 + 4 + 8) | and its batches: last sequence, last offset, offset delta, timestamp |
#[derive(Debug, Default)]
pub(crate) struct ProducerImage {
    unreplicated: Vec<(Offset, Offset)>,
    entries: Vec<ProducerStateEntry>,
}

impl ProducerStateManager {
    pub(crate) fn image(&self) -> ProducerImage {
        ProducerImage {
            unreplicated: self.transactions.unreplicated().collect(),
            entries: self.producers.values().cloned().collect(),
        }
    }

    /// Replaces the state with the one at `end_offset`. Like a replay, it lets no producer expire.
    pub(crate) fn restore(&mut self, image: ProducerImage, end_offset: Offset) {
        self.producers.clear();
        self.transactions.clear();
        for (first_offset, last_offset) in image.unreplicated {
            self.transactions.end(first_offset, last_offset);
        }
        image.entries.into_iter().for_each(|entry| self.insert(entry));
        self.map_end_offset = end_offset;
    }
}

impl ProducerImage {
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.put_u32(self.unreplicated.len() as u32);
        for (first_offset, last_offset) in &self.unreplicated {
            bytes.put_i64(first_offset.0);
            bytes.put_i64(last_offset.0);
        }
        for entry in &self.entries {
            bytes.put_i64(entry.producer_id.0);
            bytes.put_i16(entry.producer_epoch);
            bytes.put_i32(entry.coordinator_epoch);
            bytes.put_i64(entry.last_timestamp.0);
            bytes.put_i64(entry.current_transaction_first_offset.unwrap_or(Offset::NONE).0);
            bytes.put_u8(entry.batches().len() as u8);
            for batch in entry.batches() {
                bytes.put_i32(batch.last_sequence);
                bytes.put_i64(batch.last_offset.0);
                bytes.put_i32(batch.offset_delta);
                bytes.put_i64(batch.timestamp.0);
            }
        }
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, TryGetError> {
        let mut image = Self::default();
        for _ in 0..bytes.try_get_u32()? {
            image.unreplicated.push((Offset(bytes.try_get_i64()?), Offset(bytes.try_get_i64()?)));
        }
        while !bytes.is_empty() {
            let mut entry = ProducerStateEntry::empty(ProducerId(bytes.try_get_i64()?));
            entry.producer_epoch = bytes.try_get_i16()?;
            entry.coordinator_epoch = bytes.try_get_i32()?;
            entry.last_timestamp = Timestamp(bytes.try_get_i64()?);
            entry.current_transaction_first_offset =
                Some(Offset(bytes.try_get_i64()?)).filter(|offset| offset.is_some());
            for _ in 0..bytes.try_get_u8()? {
                entry.batches.push(BatchMetadata {
                    last_sequence: bytes.try_get_i32()?,
                    last_offset: Offset(bytes.try_get_i64()?),
                    offset_delta: bytes.try_get_i32()?,
                    timestamp: Timestamp(bytes.try_get_i64()?),
                });
            }
            image.entries.push(entry);
        }
        Ok(image)
    }
}
