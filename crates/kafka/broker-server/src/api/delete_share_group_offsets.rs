//! DeleteShareGroupOffsets, version 0: deletes the offsets of topics of a share group without members.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::share::states_of;
use ottla_group::{Response, SharePartitions};
use ottla_share::Request;
use ottla_wire::api::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic, DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::share_group_heartbeat;

/// Kafka's message for a topic that the group has never read.
const NOTHING_TO_DELETE: &str = "There is no offset information to delete.";

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    if !share_group_heartbeat::are_served(broker) {
        return refused(ErrorCode::UnsupportedVersion);
    }
    if request.group_id.is_empty() {
        return refused(ErrorCode::InvalidGroupId);
    }
    let image = broker.metadata.image();
    let id_of = |topic: &DeleteShareGroupOffsetsRequestTopic| image.topics().topic_id(&topic.topic_name);
    let ids: Vec<Uuid> = request.topics.iter().filter_map(id_of).collect();
    let deleted = match delete_states(broker, &request.group_id, Some(ids)).await {
        Ok(deleted) => deleted,
        Err(error) => return refused(error),
    };
    let topics = request.topics.into_iter().map(|topic| {
        let id = id_of(&topic);
        let result = deleted.iter().find(|(deleted, _)| Some(*deleted) == id).map(|(_, error)| *error);
        let (error, message) = match result {
            Some(ErrorCode::None) => (ErrorCode::None, None),
            Some(error) => (error, Some(error.message())),
            None if id.is_some() => (ErrorCode::UnknownTopicOrPartition, Some(NOTHING_TO_DELETE)),
            None => (ErrorCode::UnknownTopicOrPartition, Some(ErrorCode::UnknownTopicOrPartition.message())),
        };
        DeleteShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            // Kafka reports the id only of a topic whose state it has tried to delete.
            topic_id: result.and(id).unwrap_or(Uuid::ZERO),
            error_code: error.number(),
            error_message: message.map(KafkaString::from_static),
            ..Default::default()
        }
    });
    DeleteShareGroupOffsetsResponse { responses: topics.collect(), ..Default::default() }
}

/// Has the share coordinator delete the state of topics of a group, or of all its topics if none are named. Returns the
/// result for each topic that the group had.
pub(super) async fn delete_states(
    broker: &Arc<Broker>,
    group: &KafkaString,
    topics: Option<Vec<Uuid>>,
) -> Result<Vec<(Uuid, ErrorCode)>, ErrorCode> {
    let id = group.clone();
    let asked = broker.groups.call(group, move |groups, _, token| {
        groups.handle_share_offsets_deletion(&id, topics.as_deref(), token)
    });
    let found: SharePartitions = match asked.await? {
        Response::SharePartitions(found) => found?,
        _ => return Err(ErrorCode::UnknownServerError),
    };
    let deleting = states_of(&found).map(|state| async move {
        (state.topic_id, broker.shares.states.ask(&state, &Request::Delete).await.error())
    });
    let results = join_all(deleting).await;
    let of_topic = |&topic: &Uuid| {
        let mut errors = results.iter().filter(|(other, _)| *other == topic).map(|(_, error)| *error);
        (topic, errors.find(|error| *error != ErrorCode::None).unwrap_or(ErrorCode::None))
    };
    let results: Vec<(Uuid, ErrorCode)> = found.partitions.keys().map(of_topic).collect();
    let done = results.iter().filter(|(_, error)| *error == ErrorCode::None).map(|(topic, _)| *topic);
    let (id, done) = (group.clone(), done.collect::<Vec<Uuid>>());
    let noted = broker
        .groups
        .call(group, move |groups, _, token| groups.handle_share_states_deleted(&id, &done, token));
    noted.await?;
    Ok(results)
}

fn refused(error: ErrorCode) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse {
        error_code: error.number(),
        error_message: Some(error.message().into()),
        ..DeleteShareGroupOffsetsResponse::default()
    }
}
