//! MQTT and streams beside a node in this process, whose topics are deleted, restored and trimmed.

mod mqtt;
mod stream;

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, NewTopic, TopicSelector};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use ottla_service::{KafkaLogin, ServiceContext, topic_identity};
use ottla_testing::TestServer;

const TOPIC: &str = "mqtt";

/// Only a test that fails waits so long.
const PATIENCE: Duration = Duration::from_secs(60);

struct Node {
    login: KafkaLogin,
    admin: Admin,
    _server: TestServer,
}

impl Node {
    async fn with_topic(configs: &[(&str, &str)]) -> Self {
        let server = TestServer::builder().config("broker.rack", "eu-1").start().unwrap();
        let login = KafkaLogin::plain(server.bootstrap_servers());
        let node = Self { admin: login.admin(&[]).unwrap(), login, _server: server };
        node.create(configs).await;
        node
    }

    fn context(&self) -> ServiceContext {
        ServiceContext::standalone("test", self.login.clone())
    }

    async fn create(&self, configs: &[(&str, &str)]) {
        let mut topic = NewTopic::new(TOPIC, Some(1), None);
        topic.configs = configs.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        let created = self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await.unwrap();
        created.into_values().for_each(|result| drop(result.unwrap()));
    }

    /// Returns the topic's id.
    async fn delete(&self) -> String {
        let id = topic_identity(&self.admin, TOPIC).await.unwrap().unwrap().id;
        let deleted = self.admin.delete_topics(&[TopicSelector::Name(TOPIC.into())]).await.unwrap();
        deleted.into_values().for_each(Result::unwrap);
        id.to_string()
    }

    async fn trim(&self, before: i64) {
        let cut = BTreeMap::from([(TopicPartition::new(TOPIC, 0), Offset(before))]);
        assert!(self.admin.delete_records(cut).await.values().all(Result::is_ok));
    }

    async fn write(&self, values: &[&str]) {
        self.write_to(TOPIC, 0, &values.iter().map(|value| Some(*value)).collect::<Vec<_>>()).await;
    }

    async fn write_to(&self, topic: &str, partition: i32, values: &[Option<&str>]) {
        let producer: Producer = self.login.producer(&[]).unwrap();
        let mut deliveries = Vec::new();
        for value in values {
            let (partition, key, value) = (Some(partition), Some(&b"doors/7"[..]), value.map(str::as_bytes));
            let record = ProducerRecord { topic, partition, key, value, ..ProducerRecord::default() };
            deliveries.push(producer.send(&record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.done().await.unwrap();
        }
    }
}
