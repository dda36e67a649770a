//! Loads a partition: reads its log and replays the records in the core.

use ottla_coordinator::Now;
use ottla_log::log::ReadError;
use ottla_record::{
    Batch, Batches, BatchesError, Decompressor, EndTxnMarker, InvalidControlRecord, InvalidRecord, Offset,
    ProducerId, RecordsError, TransactionResult,
};
use ottla_wire::DecodeError;

use super::core::{Core, Origin};
use crate::partitions::{Partition, PartitionError, ReadFailure};

/// Limit on the decompressed size of a batch. Kafka has none here.
const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// Why a partition cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadFailure {
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadFailure),
    /// The log has an invalid batch.
    #[error("invalid batch: {0}")]
    Batches(#[from] BatchesError),
    /// The records of a batch cannot be decompressed.
    #[error("cannot read the records of the batch at offset {offset}: {source}")]
    Records {
        /// First offset of the batch.
        offset: Offset,
        /// The cause.
        source: RecordsError,
    },
    /// A record of a batch is malformed.
    #[error("invalid record in the batch at offset {offset}: {source}")]
    Invalid {
        /// First offset of the batch.
        offset: Offset,
        /// The cause.
        source: InvalidRecord,
    },
    /// A transaction marker is malformed.
    #[error("invalid transaction marker at offset {offset}: {source}")]
    Marker {
        /// Its offset.
        offset: Offset,
        /// The cause.
        source: InvalidControlRecord,
    },
    /// The coordinator cannot decode a record.
    #[error("invalid coordinator record at offset {offset}: {source}")]
    Record {
        /// Its offset.
        offset: Offset,
        /// The cause.
        source: DecodeError,
    },
}

/// Loads the partition up to its end. Returns `None` once `is_wanted` returns false or this node no longer leads the partition.
/// Blocks on the disk, and calls `pause` and tries again while the process has too many open files, or the log is being repaired.
pub(super) fn load<C: Core>(
    partition: &Partition,
    core: C,
    bytes_max: u32,
    now: Now,
    is_wanted: impl Fn() -> bool,
    pause: impl Fn(),
) -> Result<Option<C>, LoadFailure> {
    let mut loader = Loader { core, decompressor: Decompressor::with_limit(DECOMPRESSED_BYTES_MAX), now };
    let mut offset = partition.log_start_offset();
    loop {
        if !is_wanted() {
            return Ok(None);
        }
        let bytes = match partition.read_batches(offset, bytes_max) {
            // The coordinator is about to be signalled.
            Err(ReadFailure::Partition(PartitionError::NotLeader)) => return Ok(None),
            // As a failure, this would leave the partition without a coordinator until the next leader epoch.
            Err(ReadFailure::Log(ReadError::Storage(error))) if error.is_out_of_files() => {
                pause();
                continue;
            }
            Err(ReadFailure::Log(ReadError::Damaged(_))) => {
                pause();
                offset = offset.max(partition.log_start_offset());
                continue;
            }
            read => read?,
        };
        let Some(bytes) = bytes else { break };
        let start = offset;
        for batch in Batches::new(&bytes) {
            let batch = match batch {
                Ok(batch) => batch,
                // The read ends within a batch; the next read starts with it.
                Err(error) if error.is_truncated() && offset > start => break,
                Err(error) => return Err(error.into()),
            };
            loader.batch(&batch, offset)?;
            offset = batch.last_offset() + 1;
        }
        if offset == start {
            break;
        }
    }
    Ok(Some(loader.core))
}

struct Loader<C> {
    core: C,
    decompressor: Decompressor,
    now: Now,
}

impl<C: Core> Loader<C> {
    /// Replays the records of a batch from the offset `from` on.
    fn batch(&mut self, batch: &Batch<'_>, from: Offset) -> Result<(), LoadFailure> {
        let attributes = batch.attributes;
        let producer_id = match attributes.is_transactional() {
            true => batch.producer_id,
            false => ProducerId::NONE,
        };
        for record in batch
            .records(&mut self.decompressor)
            .map_err(|source| LoadFailure::Records { offset: batch.base_offset, source })?
        {
            let record =
                record.map_err(|source| LoadFailure::Invalid { offset: batch.base_offset, source })?;
            if record.offset < from {
                continue;
            }
            if attributes.is_control() {
                let marker = EndTxnMarker::of(&record)
                    .map_err(|source| LoadFailure::Marker { offset: record.offset, source })?;
                let committed = marker.result == TransactionResult::Commit;
                self.core.load_transaction_end(batch.producer_id, committed);
                continue;
            }
            let Some(key) = record.key else {
                tracing::warn!(offset = %record.offset, "a record of {} has no key", C::NAME);
                continue;
            };
            let origin = Origin { offset: record.offset, producer_id };
            self.core
                .load(self.now, origin, key, record.value)
                .map_err(|source| LoadFailure::Record { offset: record.offset, source })?;
        }
        Ok(())
    }
}
