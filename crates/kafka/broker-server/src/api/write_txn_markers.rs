//! WriteTxnMarkers, versions 1 and 2: the transaction coordinator ends transactions on partitions that this node leads.
//!
//! Version 2 has the transaction version of a marker, which decides how strictly the producer's epoch is checked
//! (KIP-1228).

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_coordinator::{TransactionEnd, TransactionalProducer};
use ottla_record::{EndTxnMarker, ProducerId, TransactionResult};
use ottla_wire::api::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::distinct::distinct;

/// The results by producer id, topic and partition. For duplicate partitions, the last one wins.
type Errors = BTreeMap<i64, BTreeMap<KafkaString, BTreeMap<i32, ErrorCode>>>;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    context.exempt_from_quotas();
    let written = join_all(request.markers.iter().map(|marker| write(broker, marker))).await;
    let mut errors = Errors::new();
    for (marker, written) in request.markers.iter().zip(written) {
        for (topic, partition, error) in written {
            let of_producer = errors.entry(marker.producer_id).or_default();
            of_producer.entry(topic).or_default().insert(partition, error);
        }
    }
    WriteTxnMarkersResponse {
        markers: errors.into_iter().map(producer_result).collect(),
        ..WriteTxnMarkersResponse::default()
    }
}

async fn write(broker: &Arc<Broker>, marker: &WritableTxnMarker) -> Vec<(KafkaString, i32, ErrorCode)> {
    let end = end(marker);
    let topics = marker.topics.iter().map(|topic| (topic.name.as_str(), &topic.partition_indexes[..]));
    let partitions = distinct(topics, |partition| *partition)
        .into_iter()
        .flat_map(|(topic, partitions)| partitions.into_iter().map(move |&partition| (topic, partition)));
    let written = partitions.map(|(topic, partition)| async move {
        let error = broker.markers.write(end, topic, partition).await;
        if error != ErrorCode::None {
            tracing::debug!(%topic, partition, %error, "marker not written");
        }
        (topic.into(), partition, error)
    });
    join_all(written).await
}

fn producer_result(
    (producer_id, topics): (i64, BTreeMap<KafkaString, BTreeMap<i32, ErrorCode>>),
) -> WritableTxnMarkerResult {
    let partition = |(partition_index, error): (i32, ErrorCode)| WritableTxnMarkerPartitionResult {
        partition_index,
        error_code: error.number(),
        ..WritableTxnMarkerPartitionResult::default()
    };
    let topics = topics.into_iter().map(|(name, partitions)| WritableTxnMarkerTopicResult {
        name,
        partitions: partitions.into_iter().map(partition).collect(),
        ..WritableTxnMarkerTopicResult::default()
    });
    WritableTxnMarkerResult { producer_id, topics: topics.collect(), ..WritableTxnMarkerResult::default() }
}

fn end(marker: &WritableTxnMarker) -> TransactionEnd {
    let result = match marker.transaction_result {
        true => TransactionResult::Commit,
        false => TransactionResult::Abort,
    };
    TransactionEnd {
        producer: TransactionalProducer { id: ProducerId(marker.producer_id), epoch: marker.producer_epoch },
        marker: EndTxnMarker { result, coordinator_epoch: marker.coordinator_epoch },
        transaction_version: marker.transaction_version.into(),
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::write_txn_markers::WritableTxnMarkerTopic;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn markers_of_one_producer_have_one_response() {
        let rig = Rig::new();
        let marker = |producer_id, partitions: &[i32]| WritableTxnMarker {
            producer_id,
            topics: vec![WritableTxnMarkerTopic {
                name: KafkaString::from_static("absent"),
                partition_indexes: partitions.to_vec(),
                ..WritableTxnMarkerTopic::default()
            }],
            ..WritableTxnMarker::default()
        };
        let request = WriteTxnMarkersRequest {
            markers: vec![marker(7, &[0, 0]), marker(8, &[]), marker(7, &[0, 1])],
            ..WriteTxnMarkersRequest::default()
        };
        let body = rig.ask(ApiKey::WriteTxnMarkers, 2, &request).await;
        let ResponseBody::WriteTxnMarkers(response) = body else { panic!() };
        let [marker_result] = &response.markers[..] else { panic!("{response:?}") };
        let [topic] = &marker_result.topics[..] else { panic!("{marker_result:?}") };
        let partitions: Vec<i32> =
            topic.partitions.iter().map(|marker_result| marker_result.partition_index).collect();
        assert_eq!((marker_result.producer_id, &partitions[..]), (7, &[0, 1][..]));
    }
}
