//! Cuts fetched batches into blocks, which are decoded once for all readers and evicted one by one.

use std::ops::Range;
use std::sync::OnceLock;

use bytes::Bytes;
use ottla_record::{Batch, Batches, Decompressor, LeaderEpoch, Offset};
use ottla_wire::api::fetch::PartitionData;

use super::super::fetched::{Fetched, Reading, read_all};
use crate::consumer::{ConsumerError, PartitionRecords, TopicPartition};

/// A block ends with the batch that reaches this size.
const BYTES: usize = 64 << 10;

/// What a block takes besides its records, with its entries in the cache.
const OVERHEAD_BYTES: usize = 512;

/// The batches of a range of offsets, without markers and aborted batches.
#[derive(Debug)]
pub(super) struct Block {
    pub(super) offsets: Range<i64>,
    pub(super) last_epoch: Option<LeaderEpoch>,
    /// The ranges in which compaction has removed records.
    gaps: Vec<Range<i64>>,
    batches: Bytes,
    decoded: OnceLock<Decoded>,
}

#[derive(Debug)]
pub(super) struct Decoded {
    pub(super) records: PartitionRecords,
    /// The error of the batch that follows the records.
    pub(super) failure: Option<ConsumerError>,
    bytes: usize,
}

/// Collects the batches of the next block.
#[derive(Default)]
struct BlockBuilder<'a> {
    offsets: Range<i64>,
    last_epoch: Option<LeaderEpoch>,
    gaps: Vec<Range<i64>>,
    batches: Vec<&'a [u8]>,
    bytes: usize,
}

impl Block {
    /// Takes the records out of the response to a fetch at `offset`. The blocks have copies, so none keeps the response in memory.
    ///
    /// # Errors
    ///
    /// The first batch is corrupt. A later one only ends the blocks, and the next fetch begins with it.
    pub(super) fn split(
        partition: &TopicPartition,
        offset: i64,
        data: &mut PartitionData,
        reading: &mut Reading<'_>,
    ) -> Result<Vec<Self>, ConsumerError> {
        let bytes = data.records.take().unwrap_or_default();
        let aborted = data.aborted_transactions.take();
        let mut filter = Fetched::new(partition.clone(), -1, Offset(offset), Bytes::new(), aborted);
        let mut builder = BlockBuilder { offsets: offset..offset, ..BlockBuilder::default() };
        let mut blocks = Vec::new();

        let mut rest = &bytes[..];
        for batch in Batches::new(&bytes) {
            let checked = batch
                .map_err(|error| filter.corrupt(Offset(offset), error))
                .and_then(|batch| Ok((filter.check(&batch, reading)?, batch)));
            let (is_skipped, batch) = match checked {
                Ok(checked) => checked,
                Err(error) if builder.offsets.end == offset => return Err(error),
                Err(_) => break,
            };

            let (own, later) = rest.split_at(batch.size_in_bytes());
            if rest.len() == bytes.len() {
                builder.offsets.start = offset.min(batch.base_offset.0);
            }
            rest = later;
            builder.add(&batch, if is_skipped { &[] } else { own });
            if builder.bytes >= BYTES {
                blocks.extend(builder.finish());
            }
        }
        blocks.extend(builder.finish());
        Ok(blocks)
    }

    /// The records, if a reader has decoded them.
    pub(super) fn decoded(&self) -> Option<&Decoded> {
        self.decoded.get()
    }

    pub(super) fn decode(&self, partition: &TopicPartition, decompressor: &mut Decompressor) -> &Decoded {
        self.decoded.get_or_init(|| {
            let (records, failure) = read_all(partition.clone(), self.batches.clone(), false, decompressor);
            Decoded { bytes: records.bytes_beside(&self.batches), records, failure }
        })
    }

    /// Whether compaction has removed records of a batch in this range, or between two.
    pub(super) fn has_gap(&self, read: Range<i64>) -> bool {
        self.gaps.iter().any(|gap| gap.start < read.end && read.start < gap.end)
    }

    /// Its size in the cache before it is decoded.
    pub(super) fn encoded_bytes(&self) -> usize {
        OVERHEAD_BYTES + self.batches.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.encoded_bytes() + self.decoded().map_or(0, |decoded| decoded.bytes)
    }

    #[cfg(test)]
    pub(super) fn of_size(offsets: Range<i64>, bytes: usize) -> Self {
        let batch = vec![0; bytes - OVERHEAD_BYTES];
        BlockBuilder { offsets, batches: vec![&batch], ..BlockBuilder::default() }.finish().unwrap()
    }
}

impl<'a> BlockBuilder<'a> {
    fn add(&mut self, batch: &Batch<'_>, bytes: &'a [u8]) {
        let offsets = batch.base_offset.0..batch.next_offset().0;
        let is_sparse = i64::from(batch.records_count) < offsets.end - offsets.start;
        let gap = self.offsets.end.min(offsets.start)..if is_sparse { offsets.end } else { offsets.start };
        if !gap.is_empty() {
            self.gaps.push(gap);
        }

        self.offsets.end = self.offsets.end.max(offsets.end);
        self.last_epoch = Some(batch.partition_leader_epoch).filter(|epoch| epoch.is_some());
        self.batches.push(bytes);
        self.bytes += bytes.len();
    }

    fn finish(&mut self) -> Option<Block> {
        let next = Self { offsets: self.offsets.end..self.offsets.end, ..Self::default() };
        let Self { offsets, last_epoch, gaps, batches, .. } = std::mem::replace(self, next);
        let batches = batches.concat().into();
        (!offsets.is_empty()).then(|| Block { offsets, last_epoch, gaps, batches, decoded: OnceLock::new() })
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{BatchBuilder, BatchSettings, Compressor, Header, NewRecord, ProducerId, Timestamp};
    use ottla_wire::api::fetch::AbortedTransaction;

    use super::*;
    use crate::consumer::testing::batch;

    fn at(offset: i64, values: &[&str]) -> Vec<u8> {
        batch(BatchSettings { base_offset: Offset(offset), ..Default::default() }, values)
    }

    /// Producer 7 has aborted its transaction.
    fn split(offset: i64, batches: &[Vec<u8>]) -> Result<Vec<Block>, ConsumerError> {
        let mut data = PartitionData {
            records: Some(batches.concat().into()),
            aborted_transactions: Some(vec![AbortedTransaction { producer_id: 7, ..Default::default() }]),
            ..Default::default()
        };
        let decompressor = &mut Decompressor::with_limit(1 << 20);
        let mut reading = Reading { read_committed: true, check_crcs: true, decompressor };
        Block::split(&TopicPartition::new("t", 0), offset, &mut data, &mut reading)
    }

    fn offsets(block: &Block) -> Vec<i64> {
        let decoded = block.decode(&TopicPartition::new("t", 0), &mut Decompressor::with_limit(1 << 20));
        decoded.records.iter().map(|record| record.offset().0).collect()
    }

    #[test]
    fn blocks_cover_whole_batches_and_the_gaps_between_them() {
        let blocks = split(1, &[at(0, &["a", &"b".repeat(BYTES)]), at(5, &["c"])]).unwrap();
        assert_eq!(blocks.iter().map(|block| block.offsets.clone()).collect::<Vec<_>>(), [0..2, 2..6]);
        assert_eq!(blocks.iter().map(offsets).collect::<Vec<_>>(), [vec![0, 1], vec![5]]);
        assert!(!blocks[0].has_gap(0..2) && blocks[1].has_gap(2..6) && !blocks[1].has_gap(5..6));
    }

    #[test]
    fn transaction_stays_aborted_in_later_blocks() {
        let aborted = |offset| {
            let settings = BatchSettings {
                base_offset: Offset(offset),
                producer_id: ProducerId(7),
                producer_epoch: 0,
                base_sequence: 0,
                is_transactional: true,
                ..Default::default()
            };
            batch(settings, &["aborted"])
        };
        let blocks = split(0, &[aborted(0), at(1, &[&"a".repeat(BYTES)]), aborted(2)]).unwrap();
        assert_eq!(blocks.iter().map(offsets).collect::<Vec<_>>(), [vec![1], vec![]]);
        assert_eq!(blocks[1].offsets, 2..3);
    }

    #[test]
    fn copies_have_the_keys_values_and_headers_of_their_records() {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        let headers = [Header { key: b"h", value: Some(b"1") }, Header { key: b"null", value: None }];
        for (key, value, count) in
            [(Some("k"), Some("v"), 2), (None, None, 0), (Some(""), None, 1), (None, Some("w"), 0)]
        {
            let record = NewRecord {
                timestamp: Timestamp(0),
                key: key.map(str::as_bytes),
                value: value.map(str::as_bytes),
                headers: &headers[..count],
            };
            builder.append(&record).unwrap();
        }
        let blocks = split(0, &[builder.build(&mut Compressor::new()).unwrap(), at(4, &["x"])]).unwrap();
        assert_eq!(offsets(&blocks[0]), [0, 1, 2, 3, 4]);

        let all = &blocks[0].decoded().unwrap().records;
        let texts = |records: &PartitionRecords| -> Vec<String> {
            records
                .iter()
                .map(|record| {
                    format!(
                        "{:?}",
                        (record.offset(), record.key(), record.value(), Vec::from_iter(record.headers()))
                    )
                })
                .collect()
        };
        for range in (0..5).flat_map(|start| (start..=5).map(move |end| start..end)) {
            let mut copy = PartitionRecords::new(all.partition().clone());
            copy.copy_from(all, range.clone());
            assert_eq!(texts(&copy), texts(all)[range]);
        }
    }

    #[test]
    fn corrupt_batch_fails_only_the_fetch_that_begins_with_it() {
        let mut corrupt = at(1, &["b"]);
        *corrupt.last_mut().unwrap() ^= 1;
        assert_eq!(split(0, &[at(0, &["a"]), corrupt.clone()]).unwrap()[0].offsets, 0..1);
        assert!(matches!(split(1, &[corrupt]), Err(ConsumerError::Corrupt { offset: Offset(1), .. })));
    }
}
