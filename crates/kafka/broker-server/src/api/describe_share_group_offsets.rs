//! DescribeShareGroupOffsets, versions 0 to 1: start offsets and lag of share groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::share::states_of;
use ottla_group::SharePartitions;
use ottla_share::{Request, Response, StatePartition};
use ottla_wire::api::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};

use super::share_group_heartbeat;

/// In place of an unknown offset or lag.
const UNKNOWN: i64 = -1;
/// In place of a timestamp: the end offset for consumers.
const LATEST: i64 = -1;
/// The replica id of consumers.
const CONSUMER: i32 = -1;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let groups = join_all(request.groups.iter().map(|group| describe(broker, group))).await;
    DescribeShareGroupOffsetsResponse { groups, ..DescribeShareGroupOffsetsResponse::default() }
}

async fn describe(
    broker: &Arc<Broker>,
    request: &DescribeShareGroupOffsetsRequestGroup,
) -> DescribeShareGroupOffsetsResponseGroup {
    let group_id = request.group_id.clone();
    let topics = match &request.topics {
        _ if !share_group_heartbeat::are_served(broker) => Err(ErrorCode::UnsupportedVersion),
        Some(topics) => Ok(join_all(topics.iter().map(|topic| named(broker, request, topic))).await),
        None => all(broker, request).await,
    };
    match topics {
        Ok(topics) => DescribeShareGroupOffsetsResponseGroup { group_id, topics, ..Default::default() },
        Err(error) => DescribeShareGroupOffsetsResponseGroup {
            group_id,
            error_code: error.number(),
            error_message: Some(error.message().into()),
            ..Default::default()
        },
    }
}

/// The partitions that the request names. The offset is -1 if the group has none.
async fn named(
    broker: &Arc<Broker>,
    group: &DescribeShareGroupOffsetsRequestGroup,
    topic: &DescribeShareGroupOffsetsRequestTopic,
) -> DescribeShareGroupOffsetsResponseTopic {
    let topic_name = topic.topic_name.clone();
    let topic_id = broker.metadata.peek().topics().topic_id(&topic_name);
    let partitions = topic.partitions.iter().map(|&partition| async move {
        match topic_id {
            Some(topic_id) => {
                partition_of(broker, StatePartition { group_id: group.group_id.clone(), topic_id, partition })
                    .await
            }
            None => unknown(partition),
        }
    });
    DescribeShareGroupOffsetsResponseTopic {
        topic_name,
        topic_id: topic_id.unwrap_or(Uuid::ZERO),
        partitions: join_all(partitions).await,
        ..Default::default()
    }
}

/// All partitions that are initialized for the group.
async fn all(
    broker: &Arc<Broker>,
    request: &DescribeShareGroupOffsetsRequestGroup,
) -> Result<Vec<DescribeShareGroupOffsetsResponseTopic>, ErrorCode> {
    let group = request.group_id.clone();
    let asked = broker
        .groups
        .call(&request.group_id, move |groups, _, token| groups.handle_share_partitions(&group, token));
    let known: SharePartitions = match asked.await? {
        ottla_group::Response::SharePartitions(known) => known?,
        _ => return Err(ErrorCode::UnknownServerError),
    };
    let described = join_all(
        states_of(&known).map(|state| async move { (state.topic_id, partition_of(broker, state).await) }),
    );
    let mut by_topic: BTreeMap<Uuid, Vec<DescribeShareGroupOffsetsResponsePartition>> = BTreeMap::new();
    for (topic, partition) in described.await {
        by_topic.entry(topic).or_default().push(partition);
    }
    let image = broker.metadata.image();
    let topics = by_topic.into_iter().filter_map(|(topic_id, partitions)| {
        let topic_name = image.topics().topic(topic_id)?.name.clone();
        Some(DescribeShareGroupOffsetsResponseTopic {
            topic_name,
            topic_id,
            partitions,
            ..Default::default()
        })
    });
    Ok(topics.collect())
}

async fn partition_of(
    broker: &Arc<Broker>,
    state: StatePartition,
) -> DescribeShareGroupOffsetsResponsePartition {
    let Response::ReadSummary(summary) = broker.shares.states.ask(&state, &Request::ReadSummary).await else {
        return unknown(state.partition);
    };
    if summary.error_code != 0 {
        return unknown(state.partition);
    }
    let mut partition = DescribeShareGroupOffsetsResponsePartition {
        partition_index: state.partition,
        start_offset: summary.start_offset,
        leader_epoch: summary.leader_epoch,
        lag: UNKNOWN,
        ..Default::default()
    };
    if summary.start_offset >= 0 && summary.delivery_complete_count >= 0 {
        match end_offset(broker, &state).await {
            Ok(end) => {
                partition.lag = end - summary.start_offset - i64::from(summary.delivery_complete_count);
            }
            Err(error) => {
                partition = DescribeShareGroupOffsetsResponsePartition {
                    partition_index: state.partition,
                    error_code: error.number(),
                    error_message: Some(error.message().into()),
                    ..Default::default()
                };
            }
        }
    }
    partition
}

/// The end offset of a partition, from its leader.
async fn end_offset(broker: &Arc<Broker>, state: &StatePartition) -> Result<i64, ErrorCode> {
    let (name, leader) = {
        let image = broker.metadata.peek();
        let topic = image.topics().topic(state.topic_id).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let partition = topic.partitions.get(&state.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        (topic.name.clone(), partition.leader)
    };
    if leader == broker.config.node_id {
        let partition = broker.partitions.partition(&name, state.partition).map_err(|error| error.code())?;
        return Ok(partition.high_watermark().0);
    }
    let partition = ListOffsetsPartition {
        partition_index: state.partition,
        timestamp: LATEST,
        ..ListOffsetsPartition::default()
    };
    let topic = ListOffsetsTopic { name, partitions: vec![partition], ..ListOffsetsTopic::default() };
    let request =
        ListOffsetsRequest { replica_id: CONSUMER, topics: vec![topic], ..ListOffsetsRequest::default() };
    let Some(ResponseBody::ListOffsets(mut answer)) =
        broker.shares.states.ask_broker(leader, RequestBody::from(request)).await
    else {
        return Err(ErrorCode::NetworkException);
    };
    let answer = answer.topics.pop().and_then(|mut topic| topic.partitions.pop());
    let answer = answer.ok_or(ErrorCode::UnknownServerError)?;
    match ErrorCode::from(answer.error_code) {
        ErrorCode::None => Ok(answer.offset),
        error => Err(error),
    }
}

fn unknown(partition_index: i32) -> DescribeShareGroupOffsetsResponsePartition {
    DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: UNKNOWN,
        lag: UNKNOWN,
        ..Default::default()
    }
}
