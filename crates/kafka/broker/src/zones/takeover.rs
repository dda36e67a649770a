//! Takes batches without sequences over a change of their leader.
//!
//! Their producers would repeat refused batches in any order, or with `acks=0` not at all. So the entry sends a batch again itself, but
//! only if it is sure that the log lacks it: the producer may have no retries, and then expects no duplicates.

use std::time::Duration;

use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::api::ApiKey;
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::api::produce::{PartitionProduceResponse, ProduceResponse};
use ottla_wire::{ErrorCode, Message};
use ottla_zones::messages::append_epoch_within;
use tokio::time::{Instant, sleep, timeout_at};

use super::forward::Pending;
use crate::broker::Broker;

/// For so long after its first refusal the entry looks for a batch's leader.
const PATIENCE: Duration = Duration::from_millis(1500);

const PAUSE: Duration = Duration::from_millis(10);

const VERSION: i16 = 4;

/// What has become of a batch that a broker has refused.
enum Fate {
    Unwritten,
    Committed,
    /// The leader of this epoch lacks it.
    AbsentIn(LeaderEpoch),
}

fn partition_of(response: &mut ProduceResponse) -> Option<&mut PartitionProduceResponse> {
    response.responses.first_mut()?.partition_responses.first_mut()
}

/// Whether [`resolve`] must see the response before the client does.
pub(super) fn is_refused(part: &Pending, response: &mut ProduceResponse) -> bool {
    part.is_movable
        && partition_of(response)
            .is_some_and(|found| found.error_code == ErrorCode::NotLeaderOrFollower.number())
}

/// Takes the refused parts of a connection in their order. Returns those to send again, and ends the others.
pub(super) async fn resolve(broker: &Broker, refused: Vec<(Pending, ProduceResponse)>) -> Vec<Pending> {
    let began = Instant::now();
    sleep(PAUSE).await;

    let mut again = Vec::new();
    for (mut part, mut response) in refused {
        let deadline = *part.refused_at.get_or_insert(began) + PATIENCE;
        let Some(partition) = partition_of(&mut response) else { continue };

        let epoch = append_epoch_within(&std::mem::take(&mut partition.unknown_tagged_fields));
        let fate = match (partition.base_offset, epoch) {
            (..0, _) => Some(Fate::Unwritten),
            (offset, Some(epoch)) => {
                timeout_at(deadline, fate_of(broker, &part, Offset(offset), epoch)).await.ok().flatten()
            }
            (_, None) => None,
        };
        match fate {
            Some(Fate::Unwritten) if Instant::now() < deadline => again.push(part),
            Some(Fate::AbsentIn(epoch)) => {
                part.absent_in.get_or_insert(epoch);
                again.push(part);
            }
            Some(Fate::Committed) => {
                partition.error_code = ErrorCode::None.number();
                partition.current_leader = Default::default();
                part.end(response);
            }
            Some(Fate::Unwritten) | None => part.end(response),
        }
    }
    again
}

/// Waits until this broker's own replica, or the next leader, tells. An offset and an epoch name one batch.
async fn fate_of(broker: &Broker, part: &Pending, offset: Offset, epoch: LeaderEpoch) -> Option<Fate> {
    let (topic, index) = part.partitions[0];
    let replica = broker.partitions.topics().by_id(topic)?.partition(index).ok()?.clone();

    let mut is_kept = false;
    loop {
        let committed_in = replica.with_log(|log| {
            log.leader_epochs().epoch_for_offset(offset).filter(|_| log.high_watermark() > offset)
        });
        if committed_in == Some(epoch) {
            return Some(Fate::Committed);
        }

        if !is_kept && let Some((current, end)) = end_of_epoch(broker, part, epoch).await {
            if end <= offset {
                return Some(Fate::AbsentIn(current));
            }
            is_kept = true;
        }
        sleep(PAUSE).await;
    }
}

/// A later epoch, and where its leader has the end of this one.
async fn end_of_epoch(broker: &Broker, part: &Pending, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
    let (id, index) = part.partitions[0];
    let image = broker.metadata.image();
    let topic = image.topics().topic(id)?;
    let current = topic.partitions.get(&index).filter(|current| current.leader_epoch > epoch)?;

    let partitions = vec![OffsetForLeaderPartition {
        partition: index,
        current_leader_epoch: current.leader_epoch.0,
        leader_epoch: epoch.0,
        ..OffsetForLeaderPartition::default()
    }];
    let topics = vec![OffsetForLeaderTopic { topic: topic.name.clone(), partitions, ..Default::default() }];
    let request = OffsetForLeaderEpochRequest { topics, ..Default::default() }.to_bytes(VERSION).ok()?;

    let client = part.sender.client.clone();
    let asked =
        broker.partitions.zones.ask(current.leader, client, ApiKey::OffsetForLeaderEpoch, VERSION, request);
    let response = OffsetForLeaderEpochResponse::decode(asked.await?, VERSION).ok()?;
    let answer = response.topics.first()?.partitions.first()?;
    (answer.error_code == 0 && answer.end_offset >= 0)
        .then_some((current.leader_epoch, Offset(answer.end_offset)))
}
