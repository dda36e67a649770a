//! OffsetFetch, versions 1 to 10: returns the committed offsets of groups.
//!
//! Up to version 7, a request names one group, later several. From version 10 on, it names topics by id.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use ottla_wire::{ErrorCode, KafkaString};

/// First version with an error for the whole group.
const GROUP_ERROR_VERSION: i16 = 2;
/// First version with several groups.
const BATCH_VERSION: i16 = 8;
/// First version that names topics by id.
const TOPIC_ID_VERSION: i16 = 10;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let version = context.api_version;
    let require_stable = request.require_stable;
    if version >= BATCH_VERSION {
        let fetches = request.groups.into_iter().map(|group| fetch(broker, version, group, require_stable));
        return OffsetFetchResponse { groups: join_all(fetches).await, ..OffsetFetchResponse::default() };
    }
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| OffsetFetchRequestTopics {
            name: topic.name,
            partition_indexes: topic.partition_indexes,
            ..OffsetFetchRequestTopics::default()
        });
        topics.collect()
    });
    let group =
        OffsetFetchRequestGroup { group_id: request.group_id, topics, ..OffsetFetchRequestGroup::default() };
    single(fetch(broker, version, group, require_stable).await)
}

/// The response in versions with a single group.
fn single(group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
    let topics = group.topics.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic
            .partitions
            .into_iter()
            .map(|partition| OffsetFetchResponsePartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                metadata: partition.metadata,
                error_code: partition.error_code,
                ..OffsetFetchResponsePartition::default()
            })
            .collect(),
        ..OffsetFetchResponseTopic::default()
    });
    OffsetFetchResponse {
        topics: topics.collect(),
        error_code: group.error_code,
        ..OffsetFetchResponse::default()
    }
}

async fn fetch(
    broker: &Arc<Broker>,
    version: i16,
    mut request: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let fetches_all = request.topics.is_none();
    let unknown = match version >= TOPIC_ID_VERSION {
        true => name_topics(broker, &mut request),
        false => Vec::new(),
    };
    let group_id = request.group_id.clone();
    // Version 1 has no error for the group: each partition of the request must have it.
    let requested = (version < GROUP_ERROR_VERSION).then(|| request.topics.clone().unwrap_or_default());
    let fetching = broker
        .groups
        .call(&group_id, move |groups, _, token| groups.handle_offset_fetch(&request, require_stable, token));
    let mut group = match fetching.await {
        Ok(Response::OffsetFetch(group)) => group,
        Ok(_) => failed(group_id, ErrorCode::UnknownServerError),
        Err(error) => failed(group_id, error),
    };
    if group.error_code != 0 {
        if let Some(requested) = requested {
            group.topics = failed_topics(&requested, group.error_code.into());
        }
        return group;
    }
    if fetches_all && version >= TOPIC_ID_VERSION {
        identify_topics(broker, &mut group);
    }
    group.topics.extend(unknown);
    group
}

fn failed(group_id: KafkaString, error: ErrorCode) -> OffsetFetchResponseGroup {
    OffsetFetchResponseGroup { group_id, error_code: error.number(), ..OffsetFetchResponseGroup::default() }
}

/// Fills in the names of topics that the request names by id; returns errors for unknown ids.
fn name_topics(broker: &Broker, request: &mut OffsetFetchRequestGroup) -> Vec<OffsetFetchResponseTopics> {
    let Some(topics) = &mut request.topics else { return Vec::new() };
    let image = broker.metadata.peek();
    let (known, unknown): (Vec<_>, Vec<_>) = std::mem::take(topics)
        .into_iter()
        .map(|mut topic| {
            topic.name =
                image.topics().topic(topic.topic_id).map(|known| known.name.clone()).unwrap_or_default();
            topic
        })
        .partition(|topic| !topic.name.is_empty());
    *topics = known;
    failed_topics(&unknown, ErrorCode::UnknownTopicId)
}

/// Fills in the ids of the topics for which a group has committed offsets. Deleted topics are left out.
fn identify_topics(broker: &Broker, group: &mut OffsetFetchResponseGroup) {
    let image = broker.metadata.peek();
    group.topics.retain_mut(|topic| {
        let id = image.topics().topic_id(&topic.name);
        topic.topic_id = id.unwrap_or_default();
        id.is_some()
    });
}

fn failed_topics(topics: &[OffsetFetchRequestTopics], error: ErrorCode) -> Vec<OffsetFetchResponseTopics> {
    let failed_topic = |topic: &OffsetFetchRequestTopics| {
        let partitions =
            topic.partition_indexes.iter().map(|&partition_index| OffsetFetchResponsePartitions {
                partition_index,
                committed_offset: -1,
                committed_leader_epoch: -1,
                metadata: Some(KafkaString::EMPTY),
                error_code: error.number(),
                ..OffsetFetchResponsePartitions::default()
            });
        OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..OffsetFetchResponseTopics::default()
        }
    };
    topics.iter().map(failed_topic).collect()
}
