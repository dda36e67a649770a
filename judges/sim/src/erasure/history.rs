//! The batches of a round.

use std::sync::Arc;

use ottla_forget::{Offsets, Run};
use ottla_io::sim::Dice;
use ottla_log::config::LogConfig;
use ottla_log::log::{LeaderAppendOptions, Log};
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{
    BatchBuilder, BatchSettings, Codec, Compression, Compressor, EndTxnMarker, LeaderEpoch, MarkerSettings,
    NewRecord, Offset, ProducerId, Timestamp, TransactionResult,
};

use super::NOW;

/// The beginning of the value of each record to erase.
pub(super) const MARK: &str = "marked";

/// Producers 1 and 2 are transactional, 3 is idempotent, and 0 stands for none.
const PRODUCERS: u64 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) offset: Offset,
    pub(super) timestamp: Timestamp,
    pub(super) value: String,
}

impl Record {
    pub(super) fn is_marked(&self) -> bool {
        self.value.starts_with(MARK)
    }
}

#[derive(Debug)]
pub(super) struct Batch {
    pub(super) first: Offset,
    pub(super) last: Offset,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) producer_id: ProducerId,
    pub(super) sequence: i32,
    pub(super) is_transactional: bool,
    /// `None` unless it is a marker.
    pub(super) result: Option<TransactionResult>,
    pub(super) records: Vec<Record>,
    bytes: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct History {
    pub(super) config: Arc<LogConfig>,
    pub(super) batches: Vec<Batch>,
    /// How many batches are flushed before the erasure.
    flushed: usize,
}

impl History {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        let config = LogConfig {
            segment_bytes: *dice.pick(&[700, 1500, 100_000]),
            index_interval_bytes: *dice.pick(&[0, 300, 4096]),
            ..LogConfig::default()
        };
        let (count, marks_one_in) = (dice.between(8, 24) as usize, *dice.pick(&[2, 5, 12]));
        let mut history = Self {
            config: Arc::new(config),
            batches: Vec::new(),
            flushed: dice.between(1, count as u64) as usize,
        };
        let (mut leader_epoch, mut compressor) = (LeaderEpoch(0), Compressor::new());
        for _ in 0..count {
            leader_epoch.0 += i32::from(dice.one_in(8));
            let producer = dice.below(PRODUCERS) as i64;
            let producer_id = if producer == 0 { ProducerId::NONE } else { ProducerId(producer) };
            let mut earlier = history.batches.iter().filter(|batch| batch.producer_id == producer_id);
            let sequence = earlier.clone().map(|batch| batch.records.len() as i32).sum();
            let is_transactional = matches!(producer, 1 | 2);
            let is_open = is_transactional && earlier.next_back().is_some_and(|batch| batch.result.is_none());
            let first = history.end();
            let mut batch = Batch {
                first,
                last: first,
                leader_epoch,
                producer_id,
                sequence: if producer == 0 { -1 } else { sequence },
                is_transactional,
                result: None,
                records: Vec::new(),
                bytes: Vec::new(),
            };
            match is_open && dice.one_in(2) {
                true => {
                    batch.end_transaction(*dice.pick(&[TransactionResult::Abort, TransactionResult::Commit]))
                }
                false => batch.fill(dice, marks_one_in, &mut compressor),
            }
            history.batches.push(batch);
        }
        history
    }

    pub(super) fn end(&self) -> Offset {
        self.batches.last().map_or(Offset(0), |batch| batch.last + 1)
    }

    pub(super) fn marked_count(&self) -> u64 {
        self.batches.iter().flat_map(|batch| &batch.records).filter(|record| record.is_marked()).count()
            as u64
    }

    /// The marked records. It also has all other records with a wrong epoch, and all markers, which must stay.
    pub(super) fn order(&self) -> Offsets {
        let mut runs = Vec::new();
        for batch in &self.batches {
            runs.extend(batch.result.map(|_| Run::of_record(batch.first, batch.leader_epoch)));
            let epoch = |record: &Record| LeaderEpoch(batch.leader_epoch.0 + i32::from(!record.is_marked()));
            runs.extend(batch.records.iter().map(|record| Run::of_record(record.offset, epoch(record))));
        }
        runs.into_iter().collect()
    }

    /// Appends and replicates all batches. Returns the offset below which they are flushed.
    pub(super) fn write(&self, log: &mut Log) -> Result<Offset, String> {
        let mut scratch = ValidationScratch::default();
        for (index, batch) in self.batches.iter().enumerate() {
            let origin =
                if batch.result.is_some() { AppendOrigin::Coordinator } else { AppendOrigin::Client };
            let options = LeaderAppendOptions {
                leader_epoch: batch.leader_epoch,
                origin,
                transaction_version: Some(0),
                now: NOW,
            };
            log.append_as_leader(&mut batch.bytes.clone(), &options, &mut scratch)
                .map_err(|error| error.to_string())?;
            log.maybe_increment_high_watermark(log.log_end_offset_metadata());
            if index + 1 == self.flushed {
                log.flush(NOW).map_err(|error| error.to_string())?;
            }
        }
        Ok(log.recovery_point())
    }
}

impl Batch {
    fn end_transaction(&mut self, result: TransactionResult) {
        (self.result, self.sequence) = (Some(result), -1);
        self.bytes = EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
            offset: Offset(0),
            timestamp: Timestamp(NOW.0 - 2000),
            partition_leader_epoch: self.leader_epoch,
            producer_id: self.producer_id,
            producer_epoch: 0,
        });
    }

    fn fill(&mut self, dice: &mut Dice, marks_one_in: u64, compressor: &mut Compressor) {
        let codec = *dice.pick(&[Codec::None, Codec::Lz4, Codec::Gzip, Codec::Zstd, Codec::Snappy]);
        let mut builder = BatchBuilder::new(BatchSettings {
            compression: Compression::of(codec),
            is_transactional: self.is_transactional,
            producer_id: self.producer_id,
            producer_epoch: if self.producer_id.is_some() { 0 } else { -1 },
            base_sequence: self.sequence,
            ..BatchSettings::default()
        });
        for index in 0..dice.between(1, 4) as i64 {
            self.last = self.first + index;
            let value = format!("{} {}", if dice.one_in(marks_one_in) { MARK } else { "other" }, self.last);
            let timestamp = Timestamp(NOW.0 - 1000 + 5 * self.last.0 + dice.below(20) as i64);
            let record = NewRecord { timestamp, key: None, value: Some(value.as_bytes()), headers: &[] };
            builder.append(&record).expect("a small batch has room");
            self.records.push(Record { offset: self.last, timestamp, value });
        }
        self.bytes = builder.build(compressor).expect("a small batch can be built");
    }
}
