//! AddPartitionsToTxn, versions 0 to 5: adds partitions to a transaction (KIP-98), or verifies that they were added
//! (KIP-890).
//!
//! Up to version 3, producers send it for one transaction; from version 4 on, partition leaders send it for several.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_controller::image::TopicsImage;
use ottla_txn::{Response, partitions_result};
use ottla_wire::ErrorCode;
use ottla_wire::api::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnResult, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
};

use super::distinct::distinct;

/// First version with several transactions.
const BATCH_VERSION: i16 = 4;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let version = context.api_version;
    if version < BATCH_VERSION {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            topics: request.v3_and_below_topics,
            ..AddPartitionsToTxnTransaction::default()
        };
        let result = add(broker, version, transaction).await;
        return AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: result.topic_results,
            ..AddPartitionsToTxnResponse::default()
        };
    }
    let results = request.transactions.into_iter().map(|transaction| add(broker, version, transaction));
    AddPartitionsToTxnResponse {
        results_by_transaction: join_all(results).await,
        ..AddPartitionsToTxnResponse::default()
    }
}

async fn add(
    broker: &Arc<Broker>,
    version: i16,
    transaction: AddPartitionsToTxnTransaction,
) -> AddPartitionsToTxnResult {
    if let Some(refused) = refuse_unknown(broker.metadata.peek().topics(), &transaction) {
        return refused;
    }
    // Kafka lists duplicate partitions once in the response to a verification, and as in the request otherwise.
    let transaction = if transaction.verify_only { without_duplicates(&transaction) } else { transaction };
    if transaction.transactional_id.is_empty() {
        return partitions_result(&transaction, |_, _| ErrorCode::InvalidRequest);
    }
    let answer = {
        let transaction = transaction.clone();
        let id = transaction.transactional_id.clone();
        let adding = broker.transactions.call(&id, move |transactions, now, token| {
            transactions.handle_add_partitions_to_txn(now, version, &transaction, token)
        });
        adding.await
    };
    let error = match answer {
        Ok(Response::AddPartitionsToTxn(result)) => return result,
        Ok(_) => ErrorCode::UnknownServerError,
        Err(error) => error,
    };
    partitions_result(&transaction, |_, _| error)
}

/// If one partition does not exist, none is added.
fn refuse_unknown(
    topics: &TopicsImage,
    transaction: &AddPartitionsToTxnTransaction,
) -> Option<AddPartitionsToTxnResult> {
    let exists = |topic: &str, partition: i32| {
        topics.topic_by_name(topic).is_some_and(|known| known.partitions.contains_key(&partition))
    };
    let all_exist = transaction
        .topics
        .iter()
        .all(|topic| topic.partitions.iter().all(|&partition| exists(&topic.name, partition)));
    (!all_exist).then(|| {
        partitions_result(&without_duplicates(transaction), |topic, partition| {
            match exists(topic, partition) {
                true => ErrorCode::OperationNotAttempted,
                false => ErrorCode::UnknownTopicOrPartition,
            }
        })
    })
}

/// Removes duplicate partitions and topics without partitions.
fn without_duplicates(transaction: &AddPartitionsToTxnTransaction) -> AddPartitionsToTxnTransaction {
    let topics = transaction.topics.iter().map(|topic| (topic.name.as_str(), &topic.partitions[..]));
    let topics = distinct(topics, |partition| *partition).into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().copied().collect();
        AddPartitionsToTxnTopic { name: name.into(), partitions, ..AddPartitionsToTxnTopic::default() }
    });
    AddPartitionsToTxnTransaction { topics: topics.collect(), ..transaction.clone() }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::KafkaString;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn unknown_topic_is_reported_before_missing_transactional_id() {
        let rig = Rig::new();
        let topic = AddPartitionsToTxnTopic {
            name: KafkaString::from_static("absent"),
            partitions: vec![0],
            ..AddPartitionsToTxnTopic::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_topics: vec![topic],
            ..AddPartitionsToTxnRequest::default()
        };
        let body = rig.ask(ApiKey::AddPartitionsToTxn, 3, &request).await;
        let ResponseBody::AddPartitionsToTxn(response) = body else { panic!() };
        let result = &response.results_by_topic_v3_and_below[0].results_by_partition[0];
        assert_eq!(result.partition_error_code, ErrorCode::UnknownTopicOrPartition.number());
    }

    #[tokio::test]
    async fn duplicate_topic_has_one_response() {
        let rig = Rig::new();
        let topic = |name, partitions| AddPartitionsToTxnTopic {
            name: KafkaString::from_static(name),
            partitions,
            ..AddPartitionsToTxnTopic::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_topics: vec![topic("a", vec![0, 0]), topic("b", vec![]), topic("a", vec![1])],
            ..AddPartitionsToTxnRequest::default()
        };
        let body = rig.ask(ApiKey::AddPartitionsToTxn, 3, &request).await;
        let ResponseBody::AddPartitionsToTxn(response) = body else { panic!() };
        let [topic] = &response.results_by_topic_v3_and_below[..] else { panic!("{response:?}") };
        let partitions: Vec<i32> =
            topic.results_by_partition.iter().map(|result| result.partition_index).collect();
        assert_eq!((topic.name.as_str(), &partitions[..]), ("a", &[0, 1][..]));
    }
}
