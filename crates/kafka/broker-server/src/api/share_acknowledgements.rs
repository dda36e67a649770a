//! Acknowledgements of share group members, which come with ShareFetch or ShareAcknowledge.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_security::{AclOperation, ResourceType};
use ottla_share::{Acknowledgement, SessionKey, TopicIdPartition};
use ottla_wire::ErrorCode;

/// The acknowledgements for one partition, or an error if they are malformed.
pub(super) type PartitionAcknowledgements = (TopicIdPartition, Result<Vec<Acknowledgement>, ErrorCode>);

/// Parses the acknowledgements of a request, which have the same form in both APIs.
macro_rules! parse_acknowledgements {
    ($request:expr) => {{
        let may_renew = $request.is_renew_ack;
        let partitions = $request
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, partition)));
        let acknowledgements = partitions
            .filter(|(_, partition)| !partition.acknowledgement_batches.is_empty())
            .map(|(topic_id, partition)| {
                let place = ottla_share::TopicIdPartition { topic_id, partition: partition.partition_index };
                let batches = partition
                    .acknowledgement_batches
                    .iter()
                    .map(|batch| (batch.first_offset, batch.last_offset, &batch.acknowledge_types[..]));
                (place, ottla_share::Acknowledgement::parse_all(batches, may_renew))
            });
        acknowledgements.collect::<Vec<super::share_acknowledgements::PartitionAcknowledgements>>()
    }};
}

pub(super) use parse_acknowledgements;

/// Applies a member's acknowledgements and waits until they are stored. Returns the result for each partition.
pub(super) async fn acknowledge(
    broker: &Arc<Broker>,
    context: &RequestContext,
    session: &SessionKey,
    acknowledgements: Vec<PartitionAcknowledgements>,
) -> Vec<(TopicIdPartition, ErrorCode)> {
    let acknowledging = acknowledgements.into_iter().map(|(place, acknowledgements)| async move {
        let result = match (check(broker, context, place), acknowledgements) {
            (Err(error), _) | (_, Err(error)) => Err(error),
            (Ok(()), Ok(acknowledgements)) => match broker.shares.find(&session.group_id, place) {
                Some(partition) => partition.acknowledge(&session.member_id, &acknowledgements).await,
                None => Err(ErrorCode::UnknownTopicOrPartition),
            },
        };
        (place, result.err().unwrap_or(ErrorCode::None))
    });
    join_all(acknowledging).await
}

/// Checks that the partition exists and that the client may read it.
///
/// # Errors
/// Kafka's error codes for both cases.
pub(super) fn check(
    broker: &Broker,
    context: &RequestContext,
    place: TopicIdPartition,
) -> Result<(), ErrorCode> {
    let image = broker.metadata.peek();
    let topic = image.topics().topic(place.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let access = context.access(broker);
    if access.is_some_and(|access| !access.allows(AclOperation::Read, ResourceType::Topic, &topic.name)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    context.connection.note_read(broker, context.api_key, &topic.name);

    match topic.partitions.contains_key(&place.partition) {
        true => Ok(()),
        false => Err(ErrorCode::UnknownTopicOrPartition),
    }
}
