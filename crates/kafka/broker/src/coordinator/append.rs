//! Appends a coordinator's records to its partition.

use std::sync::Arc;

use bytes::BytesMut;
use ottla_coordinator::{CoordinatorRecord, TransactionEnd, Write, WriteTransaction};
use ottla_log::log::AppendInfo;
use ottla_log::producer_state::{AppendOrigin, VerificationGuard};
use ottla_log::validate::ValidationScratch;
use ottla_record::{
    BatchBuilder, BatchSettings, Codec, Compression, Compressor, LeaderEpoch, NewRecord, Offset, Timestamp,
};
use ottla_wire::ErrorCode;

use crate::partitions::{Append, AppendFailure, Partition};

/// Most bytes that a record takes in a batch, beside its key and value.
const RECORD_OVERHEAD_MAX: usize = 21;

/// Reads a configured number of bytes, which can change while the node runs.
pub(super) type BufferBytesMax = Arc<dyn Fn() -> usize + Send + Sync>;

/// Appends to a coordinator's partition, with buffers that it reuses.
pub(super) struct Appender {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    settings: BatchSettings,
    builder: BatchBuilder,
    compressor: Compressor,
    scratch: ValidationScratch,
    record: BytesMut,
    batch: Vec<u8>,
    buffer_bytes_max: BufferBytesMax,
}

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Appended {
    /// Offset of the first record.
    pub(super) base_offset: Offset,
    /// How many of the write's records were appended.
    pub(super) records: usize,
    /// They are committed once the high watermark reaches this offset.
    pub(super) end_offset: Offset,
}

impl Appender {
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        codec: i32,
        buffer_bytes_max: BufferBytesMax,
    ) -> Self {
        let settings = BatchSettings { compression: compression(codec), ..BatchSettings::default() };
        Self {
            partition,
            leader_epoch,
            settings,
            builder: BatchBuilder::new(settings),
            compressor: Compressor::new(),
            scratch: ValidationScratch::default(),
            record: BytesMut::new(),
            batch: Vec::new(),
            buffer_bytes_max,
        }
    }

    /// The leader epoch that it appends with.
    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Appends the records of a write: as one batch, or as several if it may be split. If a later batch fails, the earlier ones
    /// stay in the log. The first batch of a transaction needs the guard of its verification by the transaction coordinator.
    pub(super) fn append<R: CoordinatorRecord>(
        &mut self,
        write: &Write<R>,
        guard: Option<VerificationGuard>,
        now: Timestamp,
    ) -> Result<Appended, ErrorCode> {
        let settings = match write.transaction {
            None => self.settings,
            Some(WriteTransaction::Within(producer)) => BatchSettings {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                // Sequences are not checked for batches of coordinators.
                base_sequence: 0,
                is_transactional: true,
                ..self.settings
            },
            Some(WriteTransaction::Ends(end)) => return self.append_end(&end, now),
        };
        let bytes_max = match write.atomic {
            true => usize::MAX,
            false => self.partition.topic().settings().log.max_message_bytes as usize,
        };
        let mut appended: Option<Appended> = None;
        let mut rest = write.records.as_slice();
        while !rest.is_empty() {
            let taken = self.fill(settings, rest, bytes_max, now)?;
            match self.append_batch(guard, now) {
                Ok((first, end_offset)) => {
                    let base_offset = appended.map_or(first, |appended| appended.base_offset);
                    let records = appended.map_or(0, |appended| appended.records) + taken;
                    appended = Some(Appended { base_offset, records, end_offset });
                }
                Err(failure) => {
                    self.warn(rest.len(), &failure);
                    return appended.ok_or_else(|| failure.code());
                }
            }
            rest = &rest[taken..];
        }
        appended.ok_or(ErrorCode::UnknownServerError)
    }

    /// Adds all records of a write to the open batch, which [`append_gathered`](Self::append_gathered) appends. Returns false if
    /// they would make it too large. Nothing else may be appended while a batch is open.
    pub(super) fn gather<R: CoordinatorRecord>(
        &mut self,
        write: &Write<R>,
        is_first: bool,
        now: Timestamp,
    ) -> Result<bool, ErrorCode> {
        self.record.clear();
        let mut lengths = Vec::with_capacity(write.records.len());
        for record in &write.records {
            let start = self.record.len();
            let key_len = self.encode_next(record)?;
            lengths.push((key_len, self.record.len() - start));
        }
        if is_first {
            self.builder.restart(self.settings);
        }
        let size_max = self.record.len() + write.records.len() * RECORD_OVERHEAD_MAX;
        let bytes_max = self.partition.topic().settings().log.max_message_bytes as usize;
        if !is_first && self.builder.uncompressed_size() + size_max > bytes_max {
            return Ok(false);
        }
        let mut rest = &self.record[..];
        for (record, (key_len, len)) in write.records.iter().zip(lengths) {
            let (bytes, next) = rest.split_at(len);
            let (key, value) = bytes.split_at(key_len);
            let value = (!record.is_tombstone()).then_some(value);
            let record = NewRecord { timestamp: now, key: Some(key), value, headers: &[] };
            self.builder.append(&record).map_err(|error| {
                tracing::error!(%error, "a record does not fit in a batch");
                ErrorCode::RecordListTooLarge
            })?;
            rest = next;
        }
        Ok(true)
    }

    /// Appends the open batch. Returns the offset of its first record and the offset after its last.
    pub(super) fn append_gathered(&mut self, now: Timestamp) -> Result<(Offset, Offset), ErrorCode> {
        self.append_batch(None, now).map_err(|failure| {
            self.warn(1, &failure);
            failure.code()
        })
    }

    /// Fills the builder with as many records as fit, at least one. Returns how many.
    fn fill<R: CoordinatorRecord>(
        &mut self,
        settings: BatchSettings,
        records: &[R],
        bytes_max: usize,
        now: Timestamp,
    ) -> Result<usize, ErrorCode> {
        self.builder.restart(settings);
        for (index, record) in records.iter().enumerate() {
            let key_len = self.encode(record)?;
            let (key, value) = self.record.split_at(key_len);
            let value = (!record.is_tombstone()).then_some(value);
            let record = NewRecord { timestamp: now, key: Some(key), value, headers: &[] };
            if index > 0 && self.builder.uncompressed_size_with(&record) > bytes_max {
                return Ok(index);
            }
            self.builder.append(&record).map_err(|error| {
                tracing::error!(%error, "a record does not fit in a batch");
                ErrorCode::RecordListTooLarge
            })?;
        }
        Ok(records.len())
    }

    /// Encodes the key and then the value into the empty record buffer. Returns the length of the key.
    fn encode<R: CoordinatorRecord>(&mut self, record: &R) -> Result<usize, ErrorCode> {
        self.record.clear();
        self.encode_next(record)
    }

    /// The same, after the records that are already in the buffer.
    fn encode_next<R: CoordinatorRecord>(&mut self, record: &R) -> Result<usize, ErrorCode> {
        record.encode(&mut self.record).map_err(|error| {
            tracing::error!(topic = %self.partition.topic().name, %error, "a record cannot be encoded");
            ErrorCode::UnknownServerError
        })
    }

    /// Appends the marker that ends a transaction.
    fn append_end(&mut self, end: &TransactionEnd, now: Timestamp) -> Result<Appended, ErrorCode> {
        let appended = self.partition.append_marker(end, Some(self.leader_epoch), now, &mut self.scratch);
        let appended = appended.and_then(|info| self.flush_if_due(&info, now));
        match appended {
            Ok((base_offset, end_offset)) => Ok(Appended { base_offset, records: 0, end_offset }),
            Err(failure) => {
                self.warn(1, &failure);
                Err(failure.code())
            }
        }
    }

    fn warn(&self, records: usize, failure: &AppendFailure) {
        let (topic, partition) = (&self.partition.topic().name, self.partition.index());
        tracing::warn!(%topic, partition, records, error = %failure, "a coordinator cannot append to its log");
    }

    /// Appends the batch in the builder. Returns its first offset and the offset after its last.
    fn append_batch(
        &mut self,
        guard: Option<VerificationGuard>,
        now: Timestamp,
    ) -> Result<(Offset, Offset), AppendFailure> {
        let appended = self.build_and_append(guard, now);
        self.shrink_buffers();
        appended
    }

    /// Limits the memory that the buffers keep, so that one huge write does not take it forever.
    fn shrink_buffers(&mut self) {
        let bytes_max = (self.buffer_bytes_max)();
        self.batch.clear();
        self.batch.shrink_to(bytes_max);
        self.scratch.shrink_to(bytes_max);
        if self.record.capacity() > bytes_max {
            self.record = BytesMut::new();
        }
        if self.builder.uncompressed_size() > bytes_max {
            self.builder = BatchBuilder::new(self.settings);
        }
    }

    fn build_and_append(
        &mut self,
        guard: Option<VerificationGuard>,
        now: Timestamp,
    ) -> Result<(Offset, Offset), AppendFailure> {
        self.batch.clear();
        if let Err(error) = self.builder.build_into(&mut self.compressor, &mut self.batch) {
            // Only the producer id and epoch of a transaction can be invalid, since they come from the client.
            tracing::warn!(%error, "cannot build a transactional batch");
            return Err(AppendFailure::NoProducer);
        }
        let append = Append {
            origin: AppendOrigin::Coordinator,
            needs_all_replicas: true,
            leader_epoch: Some(self.leader_epoch),
            verification: guard,
            transaction_version: None,
            now,
        };
        let info = self.partition.append(&mut self.batch, &append, &mut self.scratch)?;
        self.flush_if_due(&info, now)
    }

    /// Flushes the log if `flush.messages` demands it. Returns the first offset of the append and the offset after its last.
    fn flush_if_due(&self, info: &AppendInfo, now: Timestamp) -> Result<(Offset, Offset), AppendFailure> {
        let end_offset = info.last_offset + 1;
        if info.must_flush {
            self.partition.flush(end_offset, now).map_err(ottla_log::log::AppendError::from)?;
        }
        Ok((info.first_offset, end_offset))
    }
}

/// The codec with this number in `offsets.topic.compression.codec`; no compression if the number is unknown.
fn compression(codec: i32) -> Compression {
    let codec = u8::try_from(codec).ok().and_then(|id| Codec::from_id(id).ok());
    codec.map_or(Compression::NONE, Compression::of)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{NOW, Rig};

    #[test]
    fn huge_write_does_not_keep_its_memory() {
        const BYTES_MAX: usize = 10_000;
        let rig = Rig::new();
        rig.create_topic(1);
        let epoch = rig.partition(0).leader_epoch().unwrap();
        let mut appender = Appender::new(rig.partition(0), epoch, 0, Arc::new(|| BYTES_MAX));
        // The first batch is too large for the topic.
        for bytes in [2 << 20, 1000] {
            let value = vec![0; bytes];
            appender.builder.restart(appender.settings);
            let record = NewRecord { timestamp: NOW, value: Some(&value), ..NewRecord::default() };
            appender.builder.append(&record).unwrap();
            assert_eq!(appender.append_batch(None, NOW).is_ok(), bytes == 1000);
            assert!(appender.batch.capacity() <= BYTES_MAX);
            assert!(appender.builder.uncompressed_size() <= BYTES_MAX);
        }
    }
}
