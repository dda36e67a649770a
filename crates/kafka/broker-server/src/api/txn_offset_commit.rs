//! TxnOffsetCommit, versions 0 to 6: stores offsets of a group that take effect when the transaction is committed.
//!
//! Only offsets of existing partitions are stored. Before the first commit of a transaction, as before its first batch,
//! the transaction coordinator is asked. From version 5 on, it adds the partition of the group's offsets to the
//! transaction; older clients have done that before (KIP-890). Version 6 has topic ids (KIP-1319).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::coordinator::CONSUMER_OFFSETS;
use ottla_broker::coordinator::transaction::{ClientSupport, Question};
use ottla_broker::request::RequestContext;
use ottla_controller::image::TopicsImage;
use ottla_coordinator::TransactionalProducer;
use ottla_group::{Response, operation_error};
use ottla_log::producer_state::VerificationGuard;
use ottla_record::{NO_SEQUENCE, ProducerId};
use ottla_wire::api::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::by_topic::ByTopic;

/// First version whose clients know `COORDINATOR_LOAD_IN_PROGRESS`.
const LOADING_VERSION: i16 = 2;

/// First version with topic ids in place of names.
pub(super) const TOPIC_ID_VERSION: i16 = 6;

/// The responses by topic id and name.
type Responses = ByTopic<(Uuid, KafkaString), TxnOffsetCommitResponseTopic>;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    mut request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let mut responses = Responses::new();
    {
        let image = broker.metadata.peek();
        let topics = std::mem::take(&mut request.topics);
        request.topics = topics
            .into_iter()
            .filter_map(|topic| existing(image.topics(), context.api_version, topic, &mut responses))
            .collect();
    }
    if !request.topics.is_empty() {
        let topics = match commit(broker, context, &request).await {
            Ok(stored) => stored.topics,
            Err(error) => {
                let error = error_for_version(context.api_version, error);
                request.topics.iter().map(|topic| failed_topic(topic, &topic.partitions, error)).collect()
            }
        };
        if responses.is_empty() {
            return TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() };
        }
        topics.into_iter().for_each(|topic| add(&mut responses, topic));
    }
    TxnOffsetCommitResponse { topics: responses.into_topics(), ..TxnOffsetCommitResponse::default() }
}

async fn commit(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &TxnOffsetCommitRequest,
) -> Result<TxnOffsetCommitResponse, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let partition = broker.groups.partition_of(&request.group_id);
    let guard = verify(broker, context.api_version, partition, request).await.map_err(operation_error)?;
    let (request, version) = (request.clone(), context.api_version);
    let committing = broker.groups.call_verified(partition, guard, move |groups, now, token| {
        groups.handle_txn_offset_commit(now, version, &request, token)
    });
    match committing.await? {
        Response::TxnOffsetCommit(response) => Ok(response),
        _ => Err(ErrorCode::UnknownServerError),
    }
}

/// Asks the transaction coordinator, unless the transaction has already begun on the partition of the group's offsets.
async fn verify(
    broker: &Arc<Broker>,
    version: i16,
    index: i32,
    request: &TxnOffsetCommitRequest,
) -> Result<Option<VerificationGuard>, ErrorCode> {
    let support = ClientSupport::of_txn_offset_commit(version);
    let Some(partition) = broker.groups.partition(index) else { return Err(ErrorCode::NotCoordinator) };
    if !support.adds_partitions() && !partition.verifies_transactions() {
        return Ok(None);
    }
    let producer =
        TransactionalProducer { id: ProducerId(request.producer_id), epoch: request.producer_epoch };
    let guard = partition
        .start_verification(producer, NO_SEQUENCE, support.adds_partitions(), broker.now())
        .map_err(|failure| failure.code())?;
    if guard.is_none() {
        return Ok(None);
    }
    let question = Question {
        transactional_id: request.transactional_id.clone(),
        producer,
        support,
        partitions: vec![(CONSUMER_OFFSETS.into(), index)],
    };
    let errors = question.ask(&*broker.membership).await;
    match errors.into_values().next() {
        Some(error) => Err(error),
        None => Ok(guard),
    }
}

/// Replaces an error at which clients before 2.0 could fail.
fn error_for_version(version: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::CoordinatorLoadInProgress if version < LOADING_VERSION => {
            ErrorCode::CoordinatorNotAvailable
        }
        other => other,
    }
}

/// The partitions of a topic that exist, if any. Adds errors for the others to `responses`.
fn existing(
    topics: &TopicsImage,
    version: i16,
    mut topic: TxnOffsetCommitRequestTopic,
    responses: &mut Responses,
) -> Option<TxnOffsetCommitRequestTopic> {
    let (known, unknown) = match version {
        TOPIC_ID_VERSION.. => (topics.topic(topic.topic_id), ErrorCode::UnknownTopicId),
        _ => (topics.topic_by_name(&topic.name), ErrorCode::UnknownTopicOrPartition),
    };
    let Some(known) = known else {
        add(responses, failed_topic(&topic, &topic.partitions, unknown));
        return None;
    };
    topic.name = known.name.clone();
    let exists = |partition: &TxnOffsetCommitRequestPartition| {
        known.partitions.contains_key(&partition.partition_index)
    };
    let (found, missing): (Vec<_>, Vec<_>) =
        std::mem::take(&mut topic.partitions).into_iter().partition(exists);
    if !missing.is_empty() {
        add(responses, failed_topic(&topic, &missing, ErrorCode::UnknownTopicOrPartition));
    }
    topic.partitions = found;
    (!topic.partitions.is_empty()).then_some(topic)
}

fn failed_topic(
    topic: &TxnOffsetCommitRequestTopic,
    partitions: &[TxnOffsetCommitRequestPartition],
    error: ErrorCode,
) -> TxnOffsetCommitResponseTopic {
    let partitions = partitions.iter().map(|partition| TxnOffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code: error.number(),
        ..TxnOffsetCommitResponsePartition::default()
    });
    TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..TxnOffsetCommitResponseTopic::default()
    }
}

/// Adds the partitions of a topic's response to those that the topic already has.
fn add(responses: &mut Responses, mut topic: TxnOffsetCommitResponseTopic) {
    let partitions = std::mem::take(&mut topic.partitions);
    responses.topic((topic.topic_id, topic.name.clone()), || topic).partitions.extend(partitions);
}
