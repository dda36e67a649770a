//! Backups in memory, written without a cluster.

use std::time::Duration;

use ottla_object_stores::{Patience, StoreSettings};
use ottla_record::{
    BatchBuilder, BatchMut, BatchSettings, Compressor, EndTxnMarker, LeaderEpoch, MarkerSettings, NewRecord,
    Offset, ProducerId, Timestamp, TransactionResult,
};

use crate::Backup;
use crate::manifest::{FullRun, Manifest, Partition, Topic, first_series};
use crate::run::chunks::Chunks;

/// Makes runs of topics with one partition each. The token of a run is its number.
pub(crate) struct Recorder {
    pub(crate) backup: Backup,
    /// That of the current run.
    pub(crate) manifest: Manifest,
    pub(crate) chunks: Chunks,
}

impl Recorder {
    /// The names must be in order.
    pub(crate) fn new(names: &[&str]) -> Self {
        let backup = Backup::open(&StoreSettings::memory(), Patience::new(Duration::ZERO, |_| {})).unwrap();
        let topic = |(number, name): (i64, &&str)| Topic {
            name: (*name).into(),
            partitions: vec![Partition {
                series: first_series(1) + number,
                floor_offset: i64::MAX,
                ..Partition::default()
            }],
            ..Topic::default()
        };
        let (topics, full_runs) =
            ((1..).zip(names).map(topic).collect(), vec![FullRun { run: 1, time_ms: 0 }]);
        let manifest = Manifest { run: 1, token: 1, topics, full_runs, ..Manifest::default() };
        Self { chunks: Chunks::new(&backup, 1, 1), backup, manifest }
    }

    pub(crate) fn partition(&mut self, topic: &str) -> &mut Partition {
        &mut self.manifest.topics.iter_mut().find(|found| found.name == topic).unwrap().partitions[0]
    }

    pub(crate) fn append(&mut self, topic: &str, mut batch: Vec<u8>) {
        let mut partition = self.partition(topic).clone();
        BatchMut::parse(&mut batch).unwrap().set_base_offset(Offset(partition.end_offset));
        self.chunks.add(&mut partition, &batch, i64::MAX).unwrap();
        *self.partition(topic) = partition;
    }

    /// What the run gets from now on is above its floors.
    pub(crate) fn take_floors(&mut self) {
        for partition in self.manifest.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.floor_offset = partition.floor_offset.min(partition.end_offset);
        }
    }

    pub(crate) async fn end_run(&mut self, time_ms: i64) {
        self.take_floors();
        self.chunks.finish().await.unwrap();
        let run = self.manifest.run;
        let chunks = std::mem::replace(&mut self.chunks, Chunks::new(&self.backup, run + 1, run + 1));
        self.manifest.marker_time_ms = self.manifest.marker_time_ms.max(chunks.marker_time_ms);
        self.backup
            .commit(&Manifest { time_ms, pieces: chunks.pieces, ..self.manifest.clone() })
            .await
            .unwrap();
        (self.manifest.run, self.manifest.token, self.manifest.previous_token) = (run + 1, run + 1, run);
        self.manifest.topics.iter_mut().for_each(|topic| topic.partitions[0].floor_offset = i64::MAX);
    }
}

pub(crate) fn batch(settings: BatchSettings, record: &NewRecord<'_>) -> Vec<u8> {
    let mut builder = BatchBuilder::new(settings);
    builder.append(record).unwrap();
    builder.build(&mut Compressor::new()).unwrap()
}

pub(crate) fn plain(time_ms: i64) -> Vec<u8> {
    batch(BatchSettings::default(), &NewRecord { timestamp: Timestamp(time_ms), ..NewRecord::default() })
}

/// The settings of a batch of producer 7.
pub(crate) fn in_transaction(producer_epoch: i16) -> BatchSettings {
    BatchSettings {
        producer_id: ProducerId(7),
        producer_epoch,
        base_sequence: 0,
        is_transactional: true,
        ..BatchSettings::default()
    }
}

pub(crate) fn transactional(epoch: i16, time_ms: i64) -> Vec<u8> {
    batch(in_transaction(epoch), &NewRecord { timestamp: Timestamp(time_ms), ..NewRecord::default() })
}

pub(crate) fn commit(producer_epoch: i16, time_ms: i64) -> Vec<u8> {
    EndTxnMarker { result: TransactionResult::Commit, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
        offset: Offset(0),
        timestamp: Timestamp(time_ms),
        partition_leader_epoch: LeaderEpoch(0),
        producer_id: ProducerId(7),
        producer_epoch,
    })
}
