use ottla_forget::FEATURE;
use ottla_forget::messages::{ErasureRequest, ErasureResponse, Notes, OrderData, PartitionData, RunData};

use super::*;

const ID: Uuid = Uuid::from_halves(7, 7);

impl Cluster {
    fn erase(&mut self, action: i8, topic_id: Uuid, partition: i32, last: i64) -> ErasureResponse {
        let runs = vec![RunData { leader_epoch: 0, first: 3, last }];
        let partitions = vec![PartitionData { topic_id, partition, runs }];
        let order = OrderData { id: ID, principal: "User:ann".into(), time_ms: 1, partitions };
        let mut carrier = ErasureRequest { action, order }.wrap().unwrap();
        Notes::new([(ID, "Not checked: a topic")]).attach(&mut carrier.unknown_tagged_fields);
        let outcome = self.controller.handle_incremental_alter_configs(self.now, &carrier, Via::Broker);
        ErasureResponse::within(&self.apply(outcome)).unwrap()
    }
}

#[test]
fn order_is_stored_once_and_survives_a_snapshot() {
    let mut cluster = Cluster::with_elr(2);
    let topic = cluster.create_assigned("orders", &[&[1, 2]]);
    assert_eq!(cluster.erase(ErasureRequest::CHECK, topic, 0, 4).error_message, "");
    assert!(cluster.image().erasures().is_empty());
    let stored = cluster.erase(ErasureRequest::STORE, topic, 0, 4);
    assert_eq!(stored.orders[0].time_ms, cluster.now.0);
    assert_eq!(cluster.erase(ErasureRequest::STORE, topic, 0, 4), stored);
    assert!(cluster.erase(ErasureRequest::STORE, topic, 0, 5).error_message.contains("is already in use"));

    let image = cluster.image();
    assert_eq!(image.erasures().order(ID).unwrap().count(), 2);
    assert_eq!(image.erasures().notes(ID), "Not checked: a topic");
    let records = image.records(image.features().metadata_version().unwrap());
    let loaded = MetadataImage::of_snapshot(image.provenance, records.iter().map(|record| &record.record));
    assert_eq!(loaded.unwrap().erasures(), image.erasures());
}

#[test]
fn internal_topic_and_unknown_partition_are_refused() {
    let mut cluster = Cluster::with_elr(2);
    let topic = cluster.create_assigned("__consumer_offsets", &[&[1, 2]]);
    assert!(cluster.erase(ErasureRequest::STORE, topic, 0, 4).error_message.contains("internal topic"));
    assert!(cluster.erase(ErasureRequest::STORE, topic, 1, 4).error_message.contains("no partition 1"));
    assert!(cluster.image().erasures().is_empty());
}

#[test]
fn broker_that_does_not_know_orders_is_named() {
    let mut cluster = Cluster::with_elr(2);
    let topic = cluster.create_assigned("orders", &[&[1, 2]]);
    let mut request = registration(5, 1);
    request.features.retain(|feature| feature.name != FEATURE);
    assert_code(cluster.register(&request).error_code, ErrorCode::None);
    assert!(
        cluster.erase(ErasureRequest::STORE, topic, 0, 4).error_message.contains("Broker 5 does not support")
    );
}

#[test]
fn model_calls_and_retained_messages_are_erasable() {
    for name in ["_ottla_model_calls", "_ottla_mqtt_retained"] {
        let mut cluster = Cluster::with_elr(2);
        let topic = cluster.create_assigned(name, &[&[1, 2]]);
        assert_eq!(cluster.erase(ErasureRequest::STORE, topic, 0, 4).error_message, "");
    }
}
