//! A share group's dead letters on a single node. The node sends them to itself, so this needs its sockets.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType, UpdateFeature,
    UpgradeType,
};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};
use ottla_testing::TestServer;

/// Far longer than any answer takes.
const LONG: Duration = Duration::from_secs(60);

async fn set(admin: &Admin, resource: ConfigResource, values: &[(&str, &str)]) {
    let change = |&(name, value): &(&str, &str)| ConfigChange {
        name: name.into(),
        operation: AlterOperation::Set,
        value: Some(value.into()),
    };
    let changes = [(resource, values.iter().map(change).collect())].into();
    let results = admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
    assert!(results.values().all(Result::is_ok), "{results:?}");
}

#[tokio::test]
async fn letter_omits_a_copy_that_breaks_the_contract() {
    let builder = TestServer::builder().topic("jobs", 1).topic("dlq.jobs", 1);
    let builder = builder
        .config("group.share.min.heartbeat.interval.ms", "50")
        .config("group.share.heartbeat.interval.ms", "50");
    let server = builder.start().unwrap();
    let servers = ("bootstrap.servers", server.bootstrap_servers());
    let admin = Admin::from_properties([servers]).unwrap();
    let feature = [("share.version".into(), UpdateFeature { level: 2, upgrade_type: UpgradeType::Upgrade })];
    admin.update_features(&feature.into(), false).await.unwrap();
    let topic =
        [("errors.deadletterqueue.group.enable", "true"), ("confluent.value.schema.validation", "true")];
    set(&admin, ConfigResource::new(ConfigResourceType::Topic, "dlq.jobs"), &topic).await;
    let group = [
        ("share.auto.offset.reset", "earliest"),
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    set(&admin, ConfigResource::new(ConfigResourceType::Group, "workers"), &group).await;
    let producer = Producer::from_properties([servers]).unwrap();
    // A null value passes every contract.
    for value in [Some(&b"no id"[..]), None] {
        let record = ProducerRecord { topic: "jobs", key: Some(b"key"), value, ..ProducerRecord::default() };
        producer.send(&record).await.unwrap().done().await.unwrap();
    }

    let settings = [servers, ("group.id", "workers"), ("share.acknowledgement.mode", "explicit")];
    let mut worker = ShareConsumer::new(ShareConsumerConfig::new(settings).unwrap());
    worker.subscribe(["jobs"]).unwrap();
    let jobs = worker.poll(LONG).await.unwrap();
    assert_eq!(jobs.count(), 2);
    jobs.iter().for_each(|job| worker.acknowledge(&job, AcknowledgeType::Reject).unwrap());
    worker.commit().await.unwrap();

    let mut consumer = Consumer::new(
        ConsumerConfig::new([servers, ("group.id", "readers"), ("auto.offset.reset", "earliest")]).unwrap(),
    );
    consumer.subscribe(["dlq.jobs"]).await.unwrap();
    let mut letters = Vec::new();
    while letters.len() < 2 {
        let records = consumer.poll(LONG).await.unwrap();
        assert!(!records.is_empty());
        letters.extend(records.iter().map(|letter| {
            let last = letter.headers().last().and_then(|(_, value)| value).unwrap();
            (letter.key().is_some(), String::from_utf8_lossy(last).into_owned())
        }));
    }
    let omitted = (false, "The record breaks the contract of the dead-letter topic.".to_owned());
    assert_eq!(letters, [omitted, (true, "Offset rejected by client.".to_owned())]);
}
