//! OffsetDelete, version 0: deletes a group's offsets for topics that it no longer reads.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_controller::image::TopicsImage;
use ottla_group::Response;
use ottla_wire::api::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetDeleteResponse,
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::by_topic::ByTopic;

/// The responses by topic name.
type Responses = ByTopic<KafkaString, OffsetDeleteResponseTopic>;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    mut request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let mut unknown = Responses::new();
    {
        let image = broker.metadata.peek();
        let topics = std::mem::take(&mut request.topics);
        request.topics =
            topics.into_iter().filter_map(|topic| existing(image.topics(), topic, &mut unknown)).collect();
    }
    let group = request.group_id.clone();
    let deleting =
        broker.groups.call(&group, move |groups, _, token| groups.handle_offset_delete(&request, token));
    let mut response = match deleting.await {
        Ok(Response::OffsetDelete(response)) => response,
        Ok(_) => return failed(ErrorCode::UnknownServerError),
        Err(_) if group.is_empty() => return failed(ErrorCode::InvalidGroupId),
        Err(error) => return failed(error),
    };
    if response.error_code == 0 {
        response.topics.into_iter().for_each(|topic| add(&mut unknown, topic));
        response.topics = unknown.into_topics();
    }
    response
}

/// The partitions of a topic that exist, if any. Adds errors for the others to `unknown`.
fn existing(
    topics: &TopicsImage,
    mut topic: OffsetDeleteRequestTopic,
    unknown: &mut Responses,
) -> Option<OffsetDeleteRequestTopic> {
    let Some(known) = topics.topic_by_name(&topic.name) else {
        add(unknown, missing(&topic, &topic.partitions));
        return None;
    };
    let exists =
        |partition: &OffsetDeleteRequestPartition| known.partitions.contains_key(&partition.partition_index);
    let (found, unknown_partitions): (Vec<_>, Vec<_>) =
        std::mem::take(&mut topic.partitions).into_iter().partition(exists);
    if !unknown_partitions.is_empty() {
        add(unknown, missing(&topic, &unknown_partitions));
    }
    topic.partitions = found;
    (!topic.partitions.is_empty()).then_some(topic)
}

fn missing(
    topic: &OffsetDeleteRequestTopic,
    partitions: &[OffsetDeleteRequestPartition],
) -> OffsetDeleteResponseTopic {
    let partitions = partitions.iter().map(|partition| OffsetDeleteResponsePartition {
        partition_index: partition.partition_index,
        error_code: ErrorCode::UnknownTopicOrPartition.number(),
    });
    OffsetDeleteResponseTopic { name: topic.name.clone(), partitions: partitions.collect() }
}

/// Adds the partitions of a topic's response to those that the topic already has.
fn add(responses: &mut Responses, mut topic: OffsetDeleteResponseTopic) {
    let partitions = std::mem::take(&mut topic.partitions);
    responses.topic(topic.name.clone(), || topic).partitions.extend(partitions);
}

fn failed(error: ErrorCode) -> OffsetDeleteResponse {
    OffsetDeleteResponse { error_code: error.number(), ..OffsetDeleteResponse::default() }
}
