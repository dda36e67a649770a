//! OffsetCommit, versions 2 to 10: stores the committed offsets of groups.
//!
//! Only offsets of existing partitions are stored. From version 10 on, requests name topics by id.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_controller::image::TopicsImage;
use ottla_group::Response;
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::by_topic::ByTopic;

/// First version that names topics by id.
const TOPIC_ID_VERSION: i16 = 10;

/// For so long an entry that is cut off tries to store a commit. sarama neither fetches nor asks for metadata meanwhile.
const ISOLATED_PATIENCE: Duration = Duration::from_millis(500);

/// The responses for offsets that are not stored, by topic id and name.
type Refused = ByTopic<(Uuid, KafkaString), OffsetCommitResponseTopic>;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let mut refused = Refused::new();
    let topics = std::mem::take(&mut request.topics);
    {
        let image = broker.metadata.peek();
        for topic in topics {
            add_existing(image.topics(), context.api_version, topic, &mut request, &mut refused);
        }
    }
    if request.topics.is_empty() {
        return OffsetCommitResponse { topics: refused.into_topics(), ..OffsetCommitResponse::default() };
    }
    let may_be_entry = context.zone(broker).is_some();
    let (context, group) = (context.clone(), request.group_id.clone());
    let stored = {
        let asked = request.clone();
        let commit = broker.groups.call_gathered(&group, move |groups, now, token| {
            groups.handle_offset_commit(now, context.of_group(), &asked, token)
        });
        let committed = tokio::select! {
            biased;
            committed = commit => committed,
            () = broker.health.isolated(ISOLATED_PATIENCE), if may_be_entry => Err(ErrorCode::CoordinatorNotAvailable),
        };
        match committed {
            Ok(Response::OffsetCommit(stored)) => stored,
            Ok(_) => refuse(&request, ErrorCode::UnknownServerError),
            Err(error) => refuse(&request, error),
        }
    };
    if refused.is_empty() {
        return stored;
    }
    stored.topics.into_iter().for_each(|topic| add(&mut refused, topic));
    OffsetCommitResponse { topics: refused.into_topics(), ..stored }
}

/// Adds the partitions of a topic's response to those that the topic already has.
fn add(refused: &mut Refused, mut topic: OffsetCommitResponseTopic) {
    let partitions = std::mem::take(&mut topic.partitions);
    let key = (topic.topic_id, topic.name.clone());
    refused.topic(key, || topic).partitions.extend(partitions);
}

/// Moves partitions that exist into the request, and adds errors for the others to `refused`.
fn add_existing(
    topics: &TopicsImage,
    version: i16,
    mut topic: OffsetCommitRequestTopic,
    request: &mut OffsetCommitRequest,
    refused: &mut Refused,
) {
    let known = match version >= TOPIC_ID_VERSION {
        true => topics.topic(topic.topic_id),
        false => topics.topic_by_name(&topic.name),
    };
    let Some(known) = known else {
        let (error, topic_id) = match version >= TOPIC_ID_VERSION {
            true => (ErrorCode::UnknownTopicId, topic.topic_id),
            false => (ErrorCode::UnknownTopicOrPartition, Uuid::ZERO),
        };
        topic.topic_id = topic_id;
        add(refused, failed_topic(&topic, &topic.partitions, error));
        return;
    };
    topic.topic_id = known.id;
    topic.name = known.name.clone();
    let exists =
        |partition: &OffsetCommitRequestPartition| known.partitions.contains_key(&partition.partition_index);
    let (found, missing): (Vec<_>, Vec<_>) =
        std::mem::take(&mut topic.partitions).into_iter().partition(exists);
    if !missing.is_empty() {
        add(refused, failed_topic(&topic, &missing, ErrorCode::UnknownTopicOrPartition));
    }
    if !found.is_empty() {
        topic.partitions = found;
        request.topics.push(topic);
    }
}

fn refuse(request: &OffsetCommitRequest, error: ErrorCode) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| failed_topic(topic, &topic.partitions, error));
    OffsetCommitResponse { topics: topics.collect(), ..OffsetCommitResponse::default() }
}

fn failed_topic(
    topic: &OffsetCommitRequestTopic,
    partitions: &[OffsetCommitRequestPartition],
    error: ErrorCode,
) -> OffsetCommitResponseTopic {
    let partitions = partitions.iter().map(|partition| OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code: error.number(),
        ..OffsetCommitResponsePartition::default()
    });
    OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..OffsetCommitResponseTopic::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn duplicate_topic_has_one_response_with_all_partitions() {
        let rig = Rig::new();
        let topic = |name, partitions: &[i32]| OffsetCommitRequestTopic {
            name: KafkaString::from_static(name),
            partitions: partitions
                .iter()
                .map(|&partition_index| OffsetCommitRequestPartition {
                    partition_index,
                    ..OffsetCommitRequestPartition::default()
                })
                .collect(),
            ..OffsetCommitRequestTopic::default()
        };
        let request = OffsetCommitRequest {
            topics: vec![topic("a", &[0]), topic("b", &[]), topic("a", &[0, 1])],
            ..OffsetCommitRequest::default()
        };
        let body = rig.ask(ApiKey::OffsetCommit, 9, &request).await;
        let ResponseBody::OffsetCommit(response) = body else { panic!() };
        let topics = response.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
            (topic.name.as_str(), partitions.collect::<Vec<_>>())
        });
        assert_eq!(topics.collect::<Vec<_>>(), [("a", vec![0, 0, 1]), ("b", vec![])]);
    }
}
