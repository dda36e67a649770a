//! Finds the valid batches in segment files, including those behind corrupt bytes. It has no IO.

use std::ops::RangeInclusive;

use ottla_record::{Batch, Batches, Decompressor, PREFIX_SIZE};

use super::ledger::{Found, number_of};

const BATCH_BYTES_MAX: usize = 1 << 20;

/// The content of a segment, or of all segments of a replica.
#[derive(Debug, Clone, Default)]
pub(super) struct Scan {
    /// Without empty batches, which are placeholders.
    pub(super) batches: Vec<ValidBatch>,
    pub(super) corrupt_bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) struct ValidBatch {
    /// Where it begins in its file.
    pub(super) position: usize,
    pub(super) bytes: Vec<u8>,
    pub(super) offsets: RangeInclusive<i64>,
    pub(super) is_marker: bool,
    pub(super) records: Vec<Found>,
}

impl Scan {
    pub(super) fn of(files: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut scan = Self::default();
        for file in files {
            scan.add(&file);
        }
        scan
    }

    fn add(&mut self, file: &[u8]) {
        let mut decompressor = Decompressor::with_limit(BATCH_BYTES_MAX);
        let mut position = 0;
        while position < file.len() {
            let Some(batch) = valid_batch(&file[position..]) else {
                self.corrupt_bytes += 1;
                position += 1;
                continue;
            };

            if batch.records_count > 0 {
                let records = batch.records(&mut decompressor).into_iter().flatten().map_while(Result::ok);
                let found = records.map(|record| Found {
                    offset: record.offset.0,
                    number: number_of(record.key, record.value),
                });
                self.batches.push(ValidBatch {
                    position,
                    bytes: batch.as_bytes().to_vec(),
                    offsets: batch.base_offset.0..=batch.last_offset().0,
                    is_marker: batch.attributes.is_control(),
                    records: found.collect(),
                });
            }
            position += batch.as_bytes().len();
        }
    }
}

fn valid_batch(bytes: &[u8]) -> Option<Batch<'_>> {
    // The producers write only magic 2, and zeroed bytes must not be parsed as magic 0.
    if bytes.get(PREFIX_SIZE - 1) != Some(&2) {
        return None;
    }

    Batches::new(bytes).next()?.ok().filter(|batch| batch.verify().is_ok())
}

#[cfg(test)]
mod tests {
    use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Timestamp};

    use super::*;
    use crate::damage::ledger;

    fn batch(number: usize) -> Vec<u8> {
        let key = ledger::key(number);
        let value = ledger::value(number);
        let record = NewRecord {
            timestamp: Timestamp(0),
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            headers: &[],
        };

        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder.append(&record).unwrap();
        builder.build(&mut Compressor::new()).unwrap()
    }

    #[test]
    fn batches_behind_a_corrupt_length_magic_or_value_are_found() {
        for position in [9, 11, 16, 200] {
            let mut corrupt = batch(1);
            corrupt[position] ^= 1;

            let scan = Scan::of([[batch(0), corrupt, batch(2)].concat()]);

            let numbers: Vec<_> = scan.batches.iter().map(|batch| batch.records[0].number).collect();
            assert_eq!(numbers, [Some(0), Some(2)]);
            assert_eq!(scan.corrupt_bytes, batch(1).len());
        }
    }
}
