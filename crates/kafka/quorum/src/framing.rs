//! Batches of the metadata log and its snapshots. They contain either metadata records or control records.

use bytes::{Bytes, BytesMut};
use ottla_controller::VersionedRecord;
use ottla_raft::BatchPlace;
use ottla_record::{
    Batch, BatchBuilder, BatchSettings, Batches, BatchesError, Compressor, CrcMismatch, Decompressor,
    NewRecord, Offset, RecordsError,
};
use ottla_wire::control::{ControlRecord, ControlRecordType};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::{DecodeError, EncodeError};
use thiserror::Error;

/// Maximum size of a batch, as in Kafka's `KafkaRaftClient`.
pub(crate) const BATCH_BYTES_MAX: usize = 8 << 20;
/// Maximum decompressed size of a batch. Kafka writes no compressed batches here, but reads them.
const UNCOMPRESSED_BYTES_MAX: usize = 64 << 20;
/// Maximum size of a record without its value: length, attributes, deltas, key and number of headers.
const RECORD_OVERHEAD_MAX: usize = 5 + 1 + 10 + 5 + 1 + 5 + 1;

fn settings(place: BatchPlace) -> BatchSettings {
    BatchSettings {
        base_offset: place.base_offset,
        partition_leader_epoch: place.epoch,
        ..BatchSettings::default()
    }
}

/// The records of a batch.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum BatchRecords {
    /// Records of the quorum, without unknown types of later releases.
    Control(Vec<ControlRecord>),
    /// Records about the cluster.
    Metadata(Vec<VersionedRecord>),
}

/// The bytes are not valid batches of the metadata log.
#[derive(Debug, Error)]
pub enum FramingError {
    #[error(transparent)]
    Batches(#[from] BatchesError),
    #[error("batch at offset {offset}: {cause}")]
    Crc { offset: Offset, cause: CrcMismatch },
    #[error("batch at offset {offset}: {cause}")]
    Records { offset: Offset, cause: RecordsError },
    #[error("record at offset {offset}: {cause}")]
    Record { offset: Offset, cause: DecodeError },
    #[error("record at offset {offset} has no {part}")]
    Missing { offset: Offset, part: &'static str },
}

impl BatchRecords {
    /// The records of each batch in `bytes`.
    pub(crate) fn all_of(bytes: &[u8]) -> impl Iterator<Item = Result<Self, FramingError>> {
        Batches::new(bytes).map(|batch| Self::of(&batch?))
    }

    /// Checks a batch and decodes its records.
    pub(crate) fn of(batch: &Batch<'_>) -> Result<Self, FramingError> {
        let offset = batch.base_offset;
        batch.verify().map_err(|cause| FramingError::Crc { offset, cause })?;
        let mut decompressor = Decompressor::with_limit(UNCOMPRESSED_BYTES_MAX);
        let records =
            batch.records(&mut decompressor).map_err(|cause| FramingError::Records { offset, cause })?;
        let (mut control, mut metadata) = (Vec::new(), Vec::new());
        for record in records {
            let record = record.map_err(|cause| FramingError::Records { offset, cause: cause.into() })?;
            let offset = record.offset;
            let value = record.value.ok_or(FramingError::Missing { offset, part: "value" })?;
            let value = Bytes::copy_from_slice(value);
            let malformed = |cause| FramingError::Record { offset, cause };
            if batch.attributes.is_control() {
                let key = record.key.ok_or(FramingError::Missing { offset, part: "key" })?;
                let record_type =
                    ControlRecordType::from_key(Bytes::copy_from_slice(key)).map_err(malformed)?;
                let Some(record_type) = record_type else { continue };
                control.push(ControlRecord::decode(record_type, value).map_err(malformed)?);
            } else {
                let (record, version) = MetadataRecord::decode(value).map_err(malformed)?;
                metadata.push(VersionedRecord { record, version });
            }
        }
        let is_control = batch.attributes.is_control();
        Ok(if is_control { Self::Control(control) } else { Self::Metadata(metadata) })
    }
}

/// Collects metadata records in batches of at most [`BATCH_BYTES_MAX`]. Records that are pushed together share a batch.
#[derive(Debug)]
pub(crate) struct MetadataBatches {
    place: BatchPlace,
    builder: BatchBuilder,
    bytes: Vec<u8>,
    values: BytesMut,
}

/// Records cannot be added.
#[derive(Debug, Error)]
pub(crate) enum PushError {
    #[error(transparent)]
    Encode(#[from] EncodeError),
    #[error(
        "the records total {size} bytes, which exceeds the metadata log's maximum batch size of \
     {BATCH_BYTES_MAX}"
    )]
    TooLarge { size: usize },
}

impl MetadataBatches {
    pub(crate) fn new(place: BatchPlace) -> Self {
        Self {
            place,
            builder: BatchBuilder::new(settings(place)),
            bytes: Vec::new(),
            values: BytesMut::new(),
        }
    }

    /// The offset of the next record.
    pub(crate) fn next_offset(&self) -> Offset {
        self.builder.next_offset()
    }

    /// Whether there is nothing to write.
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty() && self.builder.is_empty()
    }

    /// Size of all batches so far.
    pub(crate) fn uncompressed_size(&self) -> usize {
        self.bytes.len() + self.builder.uncompressed_size()
    }

    /// Adds all records to one batch, or none of them on error.
    pub(crate) fn push(&mut self, records: &[VersionedRecord]) -> Result<(), PushError> {
        self.values.clear();
        let mut ends = Vec::with_capacity(records.len());
        for VersionedRecord { record, version } in records {
            record.encode(*version, &mut self.values)?;
            ends.push(self.values.len());
        }
        let size = self.values.len() + records.len() * RECORD_OVERHEAD_MAX;
        if ottla_record::HEADER_SIZE + size > BATCH_BYTES_MAX {
            return Err(PushError::TooLarge { size });
        }
        if self.builder.uncompressed_size() + size > BATCH_BYTES_MAX {
            self.finish_batch();
        }
        let mut start = 0;
        for end in ends {
            let value = Some(&self.values[start..end]);
            let record = NewRecord { timestamp: self.place.timestamp, value, ..NewRecord::default() };
            self.builder.append(&record).expect("a batch with room for the record");
            start = end;
        }
        Ok(())
    }

    fn finish_batch(&mut self) {
        self.builder
            .build_into(&mut Compressor::new(), &mut self.bytes)
            .expect("an uncompressed batch without a producer");
        self.place.base_offset = self.builder.next_offset();
        self.builder.restart(settings(self.place));
    }

    /// Takes all batches so far.
    pub(crate) fn take_bytes(&mut self) -> Vec<u8> {
        if !self.builder.is_empty() {
            self.finish_batch();
        }
        std::mem::take(&mut self.bytes)
    }
}
