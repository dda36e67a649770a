//! AlterShareGroupOffsets, version 0: sets the start offsets of a share group without members.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::{Partitions, SharePartitions};
use ottla_share::{InitialState, Request, StatePartition};
use ottla_wire::api::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
};
use ottla_wire::{ErrorCode, Uuid};

use super::share_group_heartbeat;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    if !share_group_heartbeat::are_served(broker) {
        return refused(ErrorCode::UnsupportedVersion);
    }
    if request.group_id.is_empty() {
        return refused(ErrorCode::InvalidGroupId);
    }
    let offsets = known_offsets(broker, &request);
    let errors = match alter(broker, &request, &offsets).await {
        Ok(errors) => errors,
        Err(error) => return refused(error),
    };
    let image = broker.metadata.image();
    // A duplicate topic has one entry in the response.
    let mut places = BTreeMap::new();
    let mut responses: Vec<AlterShareGroupOffsetsResponseTopic> = Vec::new();
    for topic in request.topics {
        let topic_id = image.topics().topic_id(&topic.topic_name).unwrap_or(Uuid::ZERO);
        // Kafka reports an unknown topic only through its partitions.
        if topic_id.is_zero() && topic.partitions.is_empty() {
            continue;
        }

        let partitions = topic.partitions.iter().map(|asked| {
            let error = errors.get(&(topic_id, asked.partition_index)).copied();
            let error = error.unwrap_or(ErrorCode::UnknownTopicOrPartition);
            AlterShareGroupOffsetsResponsePartition {
                partition_index: asked.partition_index,
                error_code: error.number(),
                error_message: (error != ErrorCode::None).then(|| error.message().into()),
                ..Default::default()
            }
        });
        let place = *places.entry(topic.topic_name.detach()).or_insert(responses.len());
        if place == responses.len() {
            let topic_name = topic.topic_name;
            responses.push(AlterShareGroupOffsetsResponseTopic {
                topic_name,
                topic_id,
                ..Default::default()
            });
        }
        responses[place].partitions.extend(partitions);
    }
    AlterShareGroupOffsetsResponse { responses, ..Default::default() }
}

/// Topic id and partition.
type Place = (Uuid, i32);

/// The requested offsets of partitions that exist.
fn known_offsets(broker: &Broker, request: &AlterShareGroupOffsetsRequest) -> BTreeMap<Place, i64> {
    let image = broker.metadata.peek();
    let mut offsets = BTreeMap::new();
    for topic in &request.topics {
        let Some(known) = image.topics().topic_by_name(&topic.topic_name) else { continue };
        let partitions = topic.partitions.iter();
        let existing =
            partitions.filter(|partition| known.partitions.contains_key(&partition.partition_index));
        offsets.extend(
            existing.map(|partition| ((known.id, partition.partition_index), partition.start_offset)),
        );
    }
    offsets
}

/// Has the share coordinator initialize the partitions at these offsets. Returns the result for each partition.
async fn alter(
    broker: &Arc<Broker>,
    request: &AlterShareGroupOffsetsRequest,
    offsets: &BTreeMap<Place, i64>,
) -> Result<BTreeMap<Place, ErrorCode>, ErrorCode> {
    // As in Kafka, a topic that exists creates the group, even if none of the partitions exists.
    let image = broker.metadata.image();
    let topics = request.topics.iter().filter_map(|topic| image.topics().topic_id(&topic.topic_name));
    let mut partitions: Partitions = topics.map(|topic| (topic, Default::default())).collect();
    for &(topic, partition) in offsets.keys() {
        partitions.entry(topic).or_default().insert(partition);
    }
    let group = request.group_id.clone();
    let asked = broker.groups.call(&request.group_id, move |groups, _, token| {
        groups.handle_share_offsets_alteration(&group, partitions, token)
    });
    let wanted: SharePartitions = match asked.await? {
        ottla_group::Response::SharePartitions(wanted) => wanted?,
        _ => return Err(ErrorCode::UnknownServerError),
    };
    let altering = offsets.iter().map(|(&(topic_id, partition), &start_offset)| {
        let state = StatePartition { group_id: wanted.group.clone(), topic_id, partition };
        let initial = InitialState { state_epoch: wanted.epoch, start_offset };
        async move {
            let answer = broker.shares.states.ask(&state, &Request::Initialize(initial)).await;
            ((topic_id, partition), answer.error())
        }
    });
    let errors: BTreeMap<Place, ErrorCode> = join_all(altering).await.into_iter().collect();
    let failure = errors.values().copied().find(|error| *error != ErrorCode::None);
    let group = wanted.group.clone();
    let noted = broker.groups.call(&group, move |groups, _, token| {
        groups.handle_share_offsets_altered(&wanted, failure.map_or(Ok(()), Err), token)
    });
    noted.await?;
    Ok(errors)
}

fn refused(error: ErrorCode) -> AlterShareGroupOffsetsResponse {
    AlterShareGroupOffsetsResponse {
        error_code: error.number(),
        error_message: Some(error.message().into()),
        ..AlterShareGroupOffsetsResponse::default()
    }
}
