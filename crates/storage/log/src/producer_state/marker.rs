//! Converting record batches to the data that producer state needs.

use ottla_record::{
    Batch, BatchHeader, Decompressor, EndTxnMarker, LeaderEpoch, MarkerSettings, Offset, Timestamp,
    TransactionResult,
};

use super::ProducerStateEntry;
use super::append_info::{ProducerBatch, ProducerMarker};
use crate::offsets::LogOffsetMetadata;

impl ProducerBatch {
    /// A data batch from its header; its position is not known.
    pub fn of(header: &BatchHeader) -> Self {
        Self {
            producer_epoch: header.producer_epoch,
            first_sequence: header.base_sequence,
            last_sequence: header.last_sequence(),
            max_timestamp: header.max_timestamp,
            first_offset: LogOffsetMetadata::offset_only(header.base_offset),
            last_offset: header.last_offset(),
            transactional: header.attributes.is_transactional(),
        }
    }
}

impl ProducerStateEntry {
    /// A marker with which a leader ends the open transaction by itself. It has the producer's current epoch, which only the first
    /// version of transactions allows.
    pub fn closing_marker(&self, result: TransactionResult, now: Timestamp) -> Vec<u8> {
        EndTxnMarker { result, coordinator_epoch: self.coordinator_epoch().max(0) }.to_batch(
            &MarkerSettings {
                offset: Offset(0),
                timestamp: now,
                partition_leader_epoch: LeaderEpoch::NONE,
                producer_id: self.producer_id(),
                producer_epoch: self.producer_epoch().max(0),
            },
        )
    }
}

impl ProducerMarker {
    /// The marker in a control batch. `None` if compaction has removed its record, or if the first record is no valid
    /// commit or abort marker.
    pub fn of(
        batch: &Batch<'_>,
        transaction_version: Option<i16>,
        decompressor: &mut Decompressor,
    ) -> Option<Self> {
        let record = batch.records(decompressor).ok()?.next()?.ok()?;
        let marker = EndTxnMarker::of(&record).ok()?;
        Some(Self {
            producer_epoch: batch.producer_epoch,
            coordinator_epoch: marker.coordinator_epoch,
            aborts: marker.result == TransactionResult::Abort,
            offset: batch.base_offset,
            timestamp: record.timestamp,
            transaction_version,
        })
    }
}
