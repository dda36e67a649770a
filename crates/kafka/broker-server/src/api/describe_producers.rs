//! DescribeProducers, version 0: lists the producer states of partitions (KIP-664). It also carries the [`DamageReport`].

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::partitions::Partitions;
use ottla_broker::request::RequestContext;
use ottla_controller::topic_name_fault;
use ottla_log::producer_state::ProducerStateEntry;
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
use ottla_wire::damage::{DamageReport, LostRecords};

use super::describe_log_dirs::is_visible;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    if request.topics.is_empty() && DamageReport::within(&request.unknown_tagged_fields).is_some() {
        let broker = Arc::clone(broker);
        let context = context.clone();
        let fields = tokio::task::spawn_blocking(move || damage(&broker, &context).to_fields()).await;
        return DescribeProducersResponse {
            unknown_tagged_fields: fields.unwrap_or_default(),
            ..DescribeProducersResponse::default()
        };
    }

    let topics = request.topics.iter().map(|topic| TopicResponse {
        name: topic.name.clone(),
        partitions: topic
            .partition_indexes
            .iter()
            .map(|&index| describe(&broker.partitions, &topic.name, index))
            .collect(),
        ..TopicResponse::default()
    });
    DescribeProducersResponse { topics: topics.collect(), ..DescribeProducersResponse::default() }
}

fn damage(broker: &Broker, context: &RequestContext) -> DamageReport {
    let is_visible = |topic: &str| is_visible(broker, context, topic);
    let mut report = broker.partitions.damage_report(is_visible);

    let image = broker.metadata.image();
    report.lost.extend(image.losses().filter_map(|loss| {
        let topic = image.topics().topic(loss.topic_id).filter(|topic| is_visible(&topic.name))?;
        Some(LostRecords {
            topic: topic.name.clone(),
            partition: loss.partition,
            first: loss.from.map_or(0, |offset| offset.0),
            last: -1,
            time_ms: loss.time.0,
        })
    }));
    report
}

fn describe(partitions: &Partitions, topic: &str, index: i32) -> PartitionResponse {
    let response = PartitionResponse { partition_index: index, ..PartitionResponse::default() };
    if let Some(fault) = topic_name_fault(topic) {
        return PartitionResponse {
            error_code: ErrorCode::InvalidTopicException.number(),
            error_message: Some(fault.into()),
            ..response
        };
    }
    let producers = partitions.partition(topic, index).and_then(|partition| partition.producers());
    match producers {
        Ok(producers) => {
            PartitionResponse { active_producers: producers.iter().map(state).collect(), ..response }
        }
        Err(error) => {
            // Kafka sends a message only for an unknown topic.
            let is_known = partitions.topics().by_name(topic).is_some();
            let error_message = (!is_known).then(|| error.to_string().into());
            PartitionResponse { error_code: error.code().number(), error_message, ..response }
        }
    }
}

fn state(producer: &ProducerStateEntry) -> ProducerState {
    let transaction_start = producer.current_transaction_first_offset().unwrap_or(Offset::NONE);
    ProducerState {
        producer_id: producer.producer_id().0,
        producer_epoch: producer.producer_epoch().into(),
        last_sequence: producer.last_sequence(),
        last_timestamp: producer.last_timestamp().0,
        coordinator_epoch: producer.coordinator_epoch(),
        current_txn_start_offset: transaction_start.0,
        ..ProducerState::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{NOW, Rig, TOPIC, idempotent_batch};
    use ottla_wire::KafkaString;
    use ottla_wire::api::describe_producers::TopicRequest;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn producers_are_described() {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append_batch(0, &idempotent_batch(3, 2, 0));
        let request = DescribeProducersRequest {
            topics: vec![TopicRequest {
                name: KafkaString::from_static(TOPIC),
                partition_indexes: vec![0, 8],
                ..TopicRequest::default()
            }],
            ..DescribeProducersRequest::default()
        };
        let body = rig.ask(ApiKey::DescribeProducers, 0, &request).await;
        let ResponseBody::DescribeProducers(response) = body else { panic!() };
        let [known, unknown] = &response.topics[0].partitions[..] else { panic!() };
        let expected = ProducerState {
            producer_id: 9,
            producer_epoch: 2,
            last_sequence: 2,
            last_timestamp: NOW.0,
            coordinator_epoch: -1,
            current_txn_start_offset: -1,
            ..ProducerState::default()
        };
        assert_eq!(known.active_producers, [expected]);
        assert_eq!(unknown.error_code, ErrorCode::UnknownTopicOrPartition.number());
        assert_eq!((&unknown.error_message, &known.error_message), (&None, &None));
        assert!(describe(&rig.broker.partitions, "absent", 0).error_message.is_some());
        let no_name = describe(&rig.broker.partitions, "", 0);
        assert_eq!(no_name.error_code, ErrorCode::InvalidTopicException.number());
        assert!(no_name.error_message.is_some());
    }

    #[tokio::test]
    async fn damage_is_reported_only_on_request() {
        let rig = Rig::new();
        for wanted in [None, Some(DamageReport::default())] {
            let unknown_tagged_fields = wanted.as_ref().map(DamageReport::to_fields).unwrap_or_default();
            let request = DescribeProducersRequest { topics: Vec::new(), unknown_tagged_fields };
            let body = rig.ask(ApiKey::DescribeProducers, 0, &request).await;
            let ResponseBody::DescribeProducers(response) = body else { panic!() };
            assert_eq!(DamageReport::within(&response.unknown_tagged_fields), wanted);
        }
    }
}
