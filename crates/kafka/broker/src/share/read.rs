//! The batches that a share partition reads from its log.

use bytes::Bytes;
use ottla_record::{Batch, Batches, Decompressor, EndTxnMarker, ProducerId, TransactionResult};
use ottla_share::{AbortedTransaction, AcquiredRecords, FetchedBatch, mark_aborted};
use ottla_wire::ErrorCode;

use crate::partitions::{Found, PartitionRead};

/// Most bytes per read, unless the first batch is larger. A fetch acquires a few hundred records.
pub(super) const READ_BYTES_MAX: u32 = 1 << 20;
/// Limit on the decompressed size of a control batch.
const MARKER_BYTES_MAX: usize = 1 << 10;

/// Records of the log, and the description of their batches for the core.
pub struct ReadRecords {
    pub bytes: Vec<u8>,
    pub(super) batches: Vec<FetchedBatch>,
}

/// Reads the records from the file; none if the read found none.
pub fn read_records(read: PartitionRead) -> Result<Option<ReadRecords>, ErrorCode> {
    let Found::Records { read, .. } = read.found else { return Ok(None) };
    let Some(slice) = read.slice.filter(|slice| slice.len > 0) else { return Ok(None) };
    let mut records = vec![0; slice.len as usize];
    if let Err(error) = slice.file.read_exact_at(&mut records, slice.position.into()) {
        tracing::error!(%error, "records of a share group cannot be read");
        return Err(ErrorCode::KafkaStorageError);
    }
    let aborted = read.aborted_transactions.unwrap_or_default();
    let aborted = aborted.iter().map(|transaction| AbortedTransaction {
        producer_id: transaction.producer_id,
        first_offset: transaction.first_offset,
    });
    let batches = fetched_batches(&records, &aborted.collect::<Vec<_>>());
    Ok(Some(ReadRecords { bytes: records, batches }))
}

/// Describes the complete batches.
fn fetched_batches(records: &[u8], aborted: &[AbortedTransaction]) -> Vec<FetchedBatch> {
    let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
    let whole = Batches::new(records).map_while(Result::ok);
    let mut batches: Vec<FetchedBatch> = whole
        .map(|batch| FetchedBatch {
            base_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            transaction_of: match batch.attributes.is_transactional() {
                true => batch.producer_id,
                false => ProducerId::NONE,
            },
            is_abort_marker: batch.attributes.is_control() && is_abort_marker(&batch, &mut decompressor),
            is_aborted: false,
        })
        .collect();
    mark_aborted(&mut batches, aborted);
    batches
}

fn is_abort_marker(batch: &Batch<'_>, decompressor: &mut Decompressor) -> bool {
    let Ok(mut records) = batch.records(decompressor) else { return false };
    let marker = records.next().and_then(Result::ok).and_then(|record| EndTxnMarker::of(&record).ok());
    marker.is_some_and(|marker| marker.result == TransactionResult::Abort)
}

/// The range of batches with acquired records. Batches are sent whole.
pub(super) fn acquired_batches(records: Vec<u8>, acquired: &[AcquiredRecords]) -> Bytes {
    let (Some(first), Some(last)) = (acquired.first(), acquired.last()) else { return Bytes::new() };
    let (first, last) = (first.range.first, last.range.last);
    let (mut start, mut end) = (0, 0);
    let mut batches = Batches::new(&records);
    while let Some(Ok(batch)) = batches.next() {
        if batch.last_offset() < first {
            start = batches.position();
        }
        if batch.base_offset <= last {
            end = batches.position();
        }
    }
    Bytes::from(records).slice(start..end.max(start))
}
