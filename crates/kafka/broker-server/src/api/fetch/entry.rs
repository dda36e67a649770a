//! A fetch at an [entry](crate::api::entries). The client takes it for the leader, and would reset its position if it heard that its offset
//! is beyond the log. So an entry says that only once it knows that it has all committed records. Its retention may also have
//! removed records that the leader still has.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::partitions::Partition;
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use tokio::time::Instant;

use super::read::{PartitionResult, ReadResults};
use super::{Fetch, Sender};
use crate::api::{Reply, entries};

/// The first version of ListOffsets that says when the high watermark is not known.
const VERSION: i16 = 5;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const CONSUMER: i32 = -1;

/// How often a fetch that waits looks whether its entry has become stale. kafka-go waits for ten seconds by default.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn is_refusal(result: &PartitionResult) -> bool {
    result.error == ErrorCode::NotLeaderOrFollower
}

pub(super) fn try_again() -> PartitionResult {
    PartitionResult::error(ErrorCode::NotLeaderOrFollower)
}

/// Whether this follower has left the in-sync replicas. A consumer would wait here in vain, and most ask for metadata only after an error.
pub(super) fn is_out_of_sync(broker: &Broker, partition: &Partition) -> bool {
    if partition.leader_epoch().is_some() {
        return false;
    }

    let image = broker.metadata.peek();
    let known = image.topics().partition(partition.topic().id, partition.index());
    known.is_some_and(|known| !known.isr.contains(&broker.config.node_id))
}

impl Fetch {
    /// When a fetch that waits at an entry reads again. Nothing wakes it if the entry falls out of sync.
    pub(super) fn next_check(&self) -> Option<Instant> {
        let mut partitions = self.targets.iter().flat_map(|target| &target.partition);
        let is_at_entry = !self.sender.is_follower()
            && self.broker.partitions.zones.is_on()
            && partitions.any(|partition| {
                partition.leader_epoch().is_none() && partition.topic().settings().crosses_by_store
            });
        is_at_entry.then(|| Instant::now() + CHECK_INTERVAL)
    }

    /// The results that only a follower which is up to date may give, by their index.
    pub(super) fn doubtful(&self, reading: &ReadResults) -> Vec<(usize, &Partition)> {
        if !reading.is_urgent || self.context.zone(&self.broker).is_none() {
            return Vec::new();
        }
        let is_beyond = |index: &usize| {
            reading.results[*index].error == ErrorCode::OffsetOutOfRange
                || reading.results[*index].diverging.is_some()
        };
        let beyond = (0..reading.results.len()).filter(is_beyond);
        let partitions =
            beyond.filter_map(|index| Some((index, &**self.targets[index].partition.as_ref().ok()?)));
        partitions
            .filter(|(_, partition)| {
                partition.leader_epoch().is_none() && partition.topic().settings().crosses_by_store
            })
            .collect()
    }

    pub(super) async fn end_confirmed(self, mut reading: ReadResults) -> Reply {
        let doubtful = self.doubtful(&reading);
        if !doubtful.is_empty() {
            let mut verdicts = BTreeMap::new();
            for (index, partition) in doubtful {
                verdicts.insert(
                    index,
                    Box::pin(self.other_result(partition, self.targets[index].wanted.fetch_offset)).await,
                );
            }
            // The follower may have caught up only after the first read.
            reading = self.read(false);
            for (index, _) in self.doubtful(&reading) {
                if let Some(other) = verdicts.remove(&index).unwrap_or_else(|| Some(try_again())) {
                    reading.results[index] = other;
                }
            }
        }
        self.end(reading)
    }

    /// What the client gets in place of this replica's own result, unless the leader would say the same.
    async fn other_result(&self, partition: &Partition, offset: Offset) -> Option<PartitionResult> {
        let leader = self
            .broker
            .metadata
            .image()
            .topics()
            .partition(partition.topic().id, partition.index())
            .map_or(-1, |known| known.leader);
        if offset >= partition.log_start_offset() {
            let committed = self.offset_of_leader(leader, partition, LATEST).await;
            return committed
                .is_none_or(|end| partition.with_log(|log| log.log_end_offset()) < end)
                .then(try_again);
        }
        match self.offset_of_leader(leader, partition, EARLIEST).await {
            Some(start) if offset < start => None,
            Some(_) if matches!(self.sender, Sender::Consumer(_)) => Some(PartitionResult {
                preferred_replica: Some(leader),
                ..PartitionResult::error(ErrorCode::None)
            }),
            _ => Some(try_again()),
        }
    }

    async fn offset_of_leader(&self, leader: i32, partition: &Partition, timestamp: i64) -> Option<Offset> {
        let partitions = vec![ListOffsetsPartition {
            partition_index: partition.index(),
            timestamp,
            ..ListOffsetsPartition::default()
        }];
        let topics = vec![ListOffsetsTopic {
            name: partition.topic().name.clone(),
            partitions,
            ..ListOffsetsTopic::default()
        }];
        let request = ListOffsetsRequest { replica_id: CONSUMER, topics, ..ListOffsetsRequest::default() };
        let response = entries::ask(&self.broker, &self.context, leader, request, VERSION).await?;
        let answer = response.topics.first()?.partitions.first()?;
        (answer.error_code == 0).then_some(Offset(answer.offset))
    }
}
