//! The end of a partition as batches, with what a consumer hides: their producers, and how their transactions have ended.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ottla_client::{Admin, TopicPartition};
use ottla_record::{Batch, Batches, Decompressor, EndTxnMarker, Offset, Record, TransactionResult};

use super::runner::RunError;

/// How often to look for the marker of an open transaction.
const MARKER_POLL: Duration = Duration::from_millis(50);

const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// What became of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The marker is at this offset. A batch outside a transaction has its own offset here.
    Committed(i64),
    /// Its transaction was aborted, or has not ended.
    Uncommitted,
    /// It is a marker itself.
    Marker,
}

/// A batch without its records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TailBatch {
    pub(super) offsets: Range<i64>,
    pub(super) producer: i64,
    pub(super) outcome: Outcome,
}

/// The batches of a range of offsets, in order.
#[derive(Debug, Clone, Default)]
pub(super) struct Tail {
    pub(super) batches: Vec<TailBatch>,
    pub(super) end: i64,
    /// The batches of each open transaction, by its producer.
    open: BTreeMap<i64, Vec<usize>>,
}

impl Tail {
    pub(super) fn until(end: i64) -> Self {
        Self { end, ..Self::default() }
    }

    /// Reads a range of offsets, and waits until its transactions have ended.
    pub(super) async fn read(
        admin: &Admin,
        partition: &TopicPartition,
        offsets: Range<i64>,
    ) -> Result<Self, RunError> {
        let (mut tail, mut next) = (Self::until(offsets.end), offsets.start);
        let mut decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
        while next < tail.end || !tail.open.is_empty() {
            let bytes = admin.fetch_batches(partition, Offset(next)).await?;
            if bytes.is_empty() {
                tokio::time::sleep(MARKER_POLL).await;
            }
            for batch in Batches::new(&bytes).flatten() {
                next = batch.next_offset().0;
                let (offsets, producer) = (batch.base_offset.0..next, batch.producer_id.0);
                if !batch.attributes.is_control() {
                    tail.add_records(offsets, producer, batch.attributes.is_transactional());
                    continue;
                }
                let mut is_commit = false;
                each_record(partition, &batch, &mut decompressor, &mut |record| {
                    is_commit =
                        EndTxnMarker::of(record).is_ok_and(|end| end.result == TransactionResult::Commit);
                })?;
                tail.add_marker(offsets.start, producer, is_commit);
            }
        }
        Ok(tail)
    }

    pub(super) fn add_records(&mut self, offsets: Range<i64>, producer: i64, is_transactional: bool) {
        if offsets.start >= self.end {
            return;
        }
        let mut outcome = Outcome::Committed(offsets.start);
        if is_transactional {
            outcome = Outcome::Uncommitted;
            self.open.entry(producer).or_default().push(self.batches.len());
        }
        self.batches.push(TailBatch { offsets, producer, outcome });
    }

    pub(super) fn add_marker(&mut self, offset: i64, producer: i64, is_commit: bool) {
        for index in self.open.remove(&producer).into_iter().flatten().filter(|_| is_commit) {
            self.batches[index].outcome = Outcome::Committed(offset);
        }
        if offset < self.end {
            self.batches.push(TailBatch { offsets: offset..offset + 1, producer, outcome: Outcome::Marker });
        }
    }

    /// `None` in a gap of compaction, and outside the range.
    pub(super) fn batch_at(&self, offset: i64) -> Option<&TailBatch> {
        let batch = self.batches.get(self.batches.partition_point(|batch| batch.offsets.end <= offset))?;
        batch.offsets.contains(&offset).then_some(batch)
    }
}

/// Calls `each` with the records of some batches of a tail, which are in order.
pub(super) async fn read_records(
    admin: &Admin,
    partition: &TopicPartition,
    wanted: &[&TailBatch],
    each: &mut (dyn FnMut(&TailBatch, &Batch<'_>, &Record<'_>) + Send),
) -> Result<(), RunError> {
    let mut decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
    let mut rest = wanted;
    while let Some(first) = rest.first() {
        let bytes = admin.fetch_batches(partition, Offset(first.offsets.start)).await?;
        if bytes.is_empty() {
            return Err(RunError::Query(format!("{partition} has lost the offset {}", first.offsets.start)));
        }
        for batch in Batches::new(&bytes).flatten() {
            let (passed, later) =
                rest.split_at(rest.partition_point(|of| of.offsets.start <= batch.base_offset.0));
            rest = later;
            if let Some(of) = passed.last().filter(|of| of.offsets.start == batch.base_offset.0) {
                each_record(partition, &batch, &mut decompressor, &mut |record| each(of, &batch, record))?;
            }
        }
    }
    Ok(())
}

fn each_record(
    partition: &TopicPartition,
    batch: &Batch<'_>,
    decompressor: &mut Decompressor,
    each: &mut dyn FnMut(&Record<'_>),
) -> Result<(), RunError> {
    let damaged =
        |error: String| RunError::Query(format!("cannot read {partition} at {}: {error}", batch.base_offset));
    for record in batch.records(decompressor).map_err(|error| damaged(error.to_string()))? {
        each(&record.map_err(|error| damaged(error.to_string()))?);
    }
    Ok(())
}
