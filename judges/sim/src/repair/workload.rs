//! Writes plain records, tombstones and transactions, while each replica rolls and compacts on its own.

use ottla_broker::partitions::Append;
use ottla_io::sim::Dice;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{
    BatchBuilder, BatchSettings, Compressor, EndTxnMarker, LeaderEpoch, MarkerSettings, NewRecord, Offset,
    ProducerId, TransactionResult,
};

use super::cluster::Cluster;
use super::truth::Truth;

#[derive(Debug, Clone, Copy, Default)]
struct Producer {
    sequence: i32,
    is_open: bool,
}

pub(super) struct Workload {
    pub(super) truth: Truth,
    producers: [Producer; 2],
    dice: Dice,
}

impl Workload {
    pub(super) fn new(dice: Dice) -> Self {
        Self { truth: Truth::default(), producers: Default::default(), dice }
    }

    pub(super) fn write(&mut self, cluster: &mut Cluster, batches: u64) {
        for _ in 0..batches {
            let index = self.dice.below(4) as usize;
            let batch = match self.producers.get(index) {
                Some(producer) if producer.is_open && self.dice.one_in(2) => self.marker(cluster, index),
                _ => self.records(cluster, index),
            };
            self.acknowledge(cluster, batch);

            for broker in cluster.running() {
                let node = cluster.node(broker);
                if self.dice.one_in(5) {
                    node.replica().with_log(|log| log.roll(cluster.now())).expect("the log rolls");
                }
                // A stopped follower must not miss a tombstone, which is what `delete.retention.ms` is for.
                if cluster.running().len() == 3 && self.dice.one_in(4 * broker as u64) {
                    node.partitions().clean_all();
                }
            }
        }
    }

    pub(super) fn end_transactions(&mut self, cluster: &mut Cluster) {
        for index in 0..self.producers.len() {
            if self.producers[index].is_open {
                let marker = self.marker(cluster, index);
                self.acknowledge(cluster, marker);
            }
        }
    }

    /// Appends a batch that no follower fetches.
    pub(super) fn write_unacknowledged(&mut self, cluster: &Cluster) {
        let mut batch = self.records(cluster, self.producers.len());
        append(cluster, &mut batch);
        self.truth.unacknowledged = batch;
    }

    fn acknowledge(&mut self, cluster: &mut Cluster, mut batch: Vec<u8>) {
        let end = append(cluster, &mut batch);
        cluster.replicate();
        assert_eq!(
            cluster.leader().map(|leader| leader.high_watermark()),
            Some(end),
            "the batch is acknowledged"
        );
        self.truth.add(batch, &mut cluster.trace);
    }

    /// Records in the transaction of the producer at `index`, if there is one.
    fn records(&mut self, cluster: &Cluster, index: usize) -> Vec<u8> {
        let count = self.dice.between(1, 3);
        let mut settings = BatchSettings::default();
        if let Some(producer) = self.producers.get_mut(index) {
            settings = BatchSettings {
                producer_id: ProducerId(index as i64),
                producer_epoch: 0,
                base_sequence: producer.sequence,
                is_transactional: true,
                ..settings
            };
            *producer = Producer { sequence: producer.sequence + count as i32, is_open: true };
        }

        let mut builder = BatchBuilder::new(settings);
        for _ in 0..count {
            let key = [self.dice.below(12) as u8];
            let value = self.dice.roll().to_be_bytes();
            let value = (!self.dice.one_in(3)).then_some(&value[..]);
            builder
                .append(&NewRecord { timestamp: cluster.now(), key: Some(&key), value, headers: &[] })
                .expect("the record fits");
        }
        builder.build(&mut Compressor::new()).expect("the batch is valid")
    }

    fn marker(&mut self, cluster: &Cluster, index: usize) -> Vec<u8> {
        self.producers[index].is_open = false;
        let result = *self.dice.pick(&[TransactionResult::Commit, TransactionResult::Abort]);
        EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
            offset: Offset(0),
            timestamp: cluster.now(),
            partition_leader_epoch: LeaderEpoch::NONE,
            producer_id: ProducerId(index as i64),
            producer_epoch: 0,
        })
    }
}

/// Appends to the leader, which writes offset and epoch into the batch. Returns the end of its log.
fn append(cluster: &Cluster, batch: &mut [u8]) -> Offset {
    let leader = cluster.leader().expect("the partition has a leader");
    let options = match super::truth::parse(batch).attributes.is_control() {
        true => Append {
            transaction_version: Some(1),
            ..Append::as_client(AppendOrigin::Coordinator, cluster.now())
        },
        false => Append::as_client(AppendOrigin::Client, cluster.now()),
    };

    let info =
        leader.append(batch, &options, &mut ValidationScratch::new()).expect("the leader takes the batch");
    if info.must_flush {
        leader.flush(info.last_offset + 1, cluster.now()).expect("the disk works");
    }
    info.last_offset + 1
}
