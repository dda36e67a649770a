//! An internal topic that a worker follows from its beginning, with the producer that writes it.

use ottla_client::consumer::ConsumerRecord;
use ottla_client::producer::{Producer, TransactionError};
use ottla_connect_data::Bytes;
use ottla_service::{FollowedTopic, FollowedTopicConfig, KafkaLogin};
use tokio::sync::watch;

use super::config::InternalTopic;

/// Applies a record, with its key and value.
pub(super) type Replay = Box<dyn FnMut(&str, Option<Bytes>) + Send>;

/// A key with its value, or none to delete it.
pub(super) type KeyValue = (Bytes, Option<Bytes>);

/// A topic that is followed. Its errors are sentences for users.
#[derive(Clone)]
pub(super) struct TopicLog {
    topic: FollowedTopic,
    producer: Producer,
}

impl TopicLog {
    /// Creates the topic unless it exists, and follows it until `stopped`.
    pub(super) fn start(
        topic: InternalTopic,
        login: &KafkaLogin,
        producer: Producer,
        mut stopped: watch::Receiver<bool>,
        mut replay: Replay,
    ) -> Self {
        let config = FollowedTopicConfig {
            partitions: Some(topic.partitions),
            replication_factor: topic.replication_factor,
            ..FollowedTopicConfig::new(topic.name, "connect-reader")
        };
        let topic = FollowedTopic::new(login.clone(), config);
        let followed = topic.clone();
        tokio::spawn(async move {
            let mut apply = |record: &ConsumerRecord<'_>| {
                let key = String::from_utf8_lossy(record.key().unwrap_or_default());
                replay(&key, record.value().map(Bytes::copy_from_slice));
            };
            tokio::select! {
                () = followed.replay(&mut apply) => {}
                _ = stopped.wait_for(|stopped| *stopped) => {}
            }
        });
        Self { topic, producer }
    }

    /// Waits until the topic is read up to its current end.
    pub(super) async fn catch_up(&self) -> Result<(), String> {
        self.topic.catch_up().await.map_err(|error| error.to_string())
    }

    /// Writes records in their order, and waits until they are read back.
    pub(super) async fn write(&self, records: &[KeyValue]) -> Result<(), String> {
        self.topic.write(&self.producer, &borrowed(records)).await.map_err(|error| error.to_string())
    }

    /// The same in a transaction of another producer.
    pub(super) async fn write_transaction(
        &self,
        producer: &Producer,
        records: &[KeyValue],
    ) -> Result<(), String> {
        let problem = |error: TransactionError| format!("{} cannot be written: {error}", self.topic.name());
        producer.begin_transaction().map_err(problem)?;
        let ends = self.topic.send(producer, &borrowed(records)).await.map_err(|error| error.to_string())?;
        producer.commit_transaction().await.map_err(problem)?;
        // The commit is decided now, but readers see the records only a moment later.
        self.topic.read_back(&ends).await.map_err(|error| error.to_string())
    }

    /// Sends records without waiting for Kafka.
    pub(super) async fn send_only(&self, records: &[KeyValue]) {
        for (key, value) in records {
            if let Err(error) = self.producer.send(&self.topic.record(key, value.as_deref())).await {
                tracing::warn!(%error, "{} cannot be written", self.topic.name());
            }
        }
    }
}

fn borrowed(records: &[KeyValue]) -> Vec<ottla_service::KeyValue<'_>> {
    records.iter().map(|(key, value)| (&**key, value.as_deref())).collect()
}
