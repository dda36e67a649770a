//! OffsetForLeaderEpoch, versions 2 to 4: returns the end offset of a leader epoch, so that a client can detect that
//! records which it has read were truncated (KIP-320). Without topics it also carries the [probes](ottla_broker::health) of other brokers,
//! the [reads of damaged replicas](RepairRequest), [forwarded](super::forwarded) requests, and [clients that need true leaders](LeaderClient).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::partitions::{Partitions, RepairRequest};
use ottla_broker::request::RequestContext;
use ottla_controller::health::HealthReport;
use ottla_record::LeaderEpoch;
use ottla_security::AclOperation;
use ottla_wire::ErrorCode;
use ottla_wire::api::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopicResult,
};
use ottla_zones::messages::{self, LeaderClient};

use super::entries::with_leaders;
use super::forwarded;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let is_of_broker =
        || context.access(broker).is_none_or(|access| access.has_on_cluster(AclOperation::ClusterAction));
    if request.topics.is_empty()
        && HealthReport::within(&request.unknown_tagged_fields).is_some()
        && is_of_broker()
    {
        context.exempt_from_quotas();
        let unknown_tagged_fields = broker.health.answer(request.replica_id).to_fields();
        return OffsetForLeaderEpochResponse {
            unknown_tagged_fields,
            ..OffsetForLeaderEpochResponse::default()
        };
    }
    if request.topics.is_empty()
        && !context.connection.origin.is_entry()
        && context.connection.endpoint.listener == broker.config.listeners.inter_broker_listener
        && is_of_broker()
        && let Some(bundle) = messages::carried(&request.unknown_tagged_fields)
    {
        context.exempt_from_quotas();
        let answers = Box::pin(forwarded::answer(broker, context, bundle)).await;
        let unknown_tagged_fields = match messages::takes_compressed(&request.unknown_tagged_fields) {
            true => messages::carrying_compressed(&answers),
            false => messages::carrying(&answers),
        };
        return OffsetForLeaderEpochResponse {
            unknown_tagged_fields,
            ..OffsetForLeaderEpochResponse::default()
        };
    }
    if request.topics.is_empty()
        && let Some(wanted) = RepairRequest::within(&request.unknown_tagged_fields)
        && is_of_broker()
    {
        context.exempt_from_quotas();
        let partitions = Arc::clone(&broker.partitions);
        let answer = tokio::task::spawn_blocking(move || partitions.answer_repair(&wanted)).await;
        return OffsetForLeaderEpochResponse {
            unknown_tagged_fields: answer.unwrap_or_default(),
            ..OffsetForLeaderEpochResponse::default()
        };
    }
    if request.topics.is_empty()
        && let Some(client) = LeaderClient::within(&request.unknown_tagged_fields)
        && is_of_broker()
    {
        context.exempt_from_quotas();
        broker.partitions.zones.add_leader_client(&client);
        return OffsetForLeaderEpochResponse::default();
    }
    with_leaders(broker, context, request, |request| std::future::ready(end_offsets(broker, &request))).await
}

fn end_offsets(broker: &Broker, request: &OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.iter().map(|topic| OffsetForLeaderTopicResult {
        topic: topic.topic.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| end_offset(&broker.partitions, &topic.topic, partition))
            .collect(),
        ..OffsetForLeaderTopicResult::default()
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..OffsetForLeaderEpochResponse::default() }
}

fn end_offset(partitions: &Partitions, topic: &str, asked: &OffsetForLeaderPartition) -> EpochEndOffset {
    // Other negative epochs are compared, too.
    let known = Some(LeaderEpoch(asked.current_leader_epoch)).filter(|epoch| *epoch != LeaderEpoch::NONE);
    let end = partitions
        .partition(topic, asked.partition)
        .and_then(|partition| partition.end_offset_for_epoch(LeaderEpoch(asked.leader_epoch), known));
    let response_without_offset = |error: ErrorCode| EpochEndOffset {
        error_code: error.number(),
        partition: asked.partition,
        ..EpochEndOffset::default()
    };
    match end {
        Ok(Some(end)) => EpochEndOffset {
            leader_epoch: end.leader_epoch.0,
            end_offset: end.offset.0,
            ..response_without_offset(ErrorCode::None)
        },
        Ok(None) => response_without_offset(ErrorCode::None),
        Err(error) => response_without_offset(error.code()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{Rig, TOPIC};
    use ottla_wire::KafkaString;
    use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderTopic;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    async fn ask(rig: &Rig, version: i16, partition: i32, current: i32, epoch: i32) -> (i16, i32, i64) {
        let partition = OffsetForLeaderPartition {
            partition,
            current_leader_epoch: current,
            leader_epoch: epoch,
            ..OffsetForLeaderPartition::default()
        };
        let request = OffsetForLeaderEpochRequest {
            topics: vec![OffsetForLeaderTopic {
                topic: KafkaString::from_static(TOPIC),
                partitions: vec![partition],
                ..OffsetForLeaderTopic::default()
            }],
            ..OffsetForLeaderEpochRequest::default()
        };
        let body = rig.ask(ApiKey::OffsetForLeaderEpoch, version, &request).await;
        let ResponseBody::OffsetForLeaderEpoch(response) = body else { panic!() };
        let end = &response.topics[0].partitions[0];
        (end.error_code, end.leader_epoch, end.end_offset)
    }

    #[tokio::test]
    async fn every_version_finds_the_end_of_an_epoch() {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append(0, 3);
        for version in 2..=4 {
            assert_eq!(ask(&rig, version, 0, -1, 0).await, (0, 0, 3));
            assert_eq!(ask(&rig, version, 0, 0, 5).await, (0, -1, -1), "an unknown epoch");
            assert_eq!(ask(&rig, version, 0, 3, 0).await, (ErrorCode::UnknownLeaderEpoch.number(), -1, -1));
            assert_eq!(ask(&rig, version, 0, -2, 0).await, (ErrorCode::FencedLeaderEpoch.number(), -1, -1));
            assert_eq!(
                ask(&rig, version, 4, -1, 0).await,
                (ErrorCode::UnknownTopicOrPartition.number(), -1, -1)
            );
        }
    }
}
