//! Batches of control records, which are the quorum's own records: encoding and parsing.

use bytes::{Bytes, BytesMut};
use ottla_record::{
    Batch, BatchBuilder, BatchSettings, Compressor, Decompressor, LeaderEpoch, Offset, Timestamp,
    control_record,
};
use ottla_wire::control::{ControlRecord, ControlRecordType};

/// Maximum size of the decompressed records of a batch. No release writes compressed ones.
pub(crate) const UNCOMPRESSED_BYTES_MAX: usize = 1 << 20;

/// Offset, epoch and time of a batch.
#[derive(Debug, Clone, Copy)]
pub struct BatchPlace {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Epoch of the leader that appends it.
    pub epoch: LeaderEpoch,
    /// When it was appended.
    pub timestamp: Timestamp,
}

/// Appends a batch of control records to `out`. Returns the offset after it.
///
/// # Panics
///
/// If a record cannot be encoded. The supported versions of control records have all fields, so this is a bug.
pub fn append_control(out: &mut Vec<u8>, place: BatchPlace, records: &[ControlRecord]) -> Offset {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: place.base_offset,
        partition_leader_epoch: place.epoch,
        is_control: true,
        ..BatchSettings::default()
    });
    for record in records {
        let mut value = BytesMut::new();
        record.encode(&mut value).expect("a control record of a known version");
        let key = record.record_type().to_key();
        builder.append(&control_record(&key, &value, place.timestamp)).expect("a small record");
    }
    builder.build_into(&mut Compressor::new(), out).expect("an uncompressed batch without a producer");
    builder.next_offset()
}

/// The control records of a batch with their offsets, without unknown ones. Empty for batches of other records.
pub fn control_records(batch: &Batch<'_>) -> Vec<(Offset, ControlRecord)> {
    if !batch.attributes.is_control() {
        return Vec::new();
    }
    let mut decompressor = Decompressor::with_limit(UNCOMPRESSED_BYTES_MAX);
    let Ok(records) = batch.records(&mut decompressor) else { return Vec::new() };
    let known = records.map_while(Result::ok).filter_map(|record| {
        let (key, value) = (Bytes::copy_from_slice(record.key?), Bytes::copy_from_slice(record.value?));
        let record_type = ControlRecordType::from_key(key).ok()??;
        Some((record.offset, ControlRecord::decode(record_type, value).ok()?))
    });
    known.collect()
}
