//! An internal topic that a worker follows from its beginning, with the producer that writes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::producer::{Producer, TransactionError};
use ottla_connect_data::Bytes;
use ottla_service::{FollowedTopic, FollowedTopicConfig, KafkaLogin, Keys, TopicEvent};
use parking_lot::Mutex;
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
    keys: Option<Keys>,
    /// Why the reader waits for a key, if it does.
    key_problem: Arc<Mutex<Option<String>>>,
    /// With keys: the last settings of connectors and tasks, and the commits of these, each with its offset.
    settings: Arc<Mutex<BTreeMap<Bytes, (i64, Bytes)>>>,
}

/// How often a worker looks for a key that it lacks.
const KEY_RETRY: Duration = Duration::from_secs(5);

/// Whether a record with this key has the settings of a connector or a task.
fn has_secrets(key: &[u8]) -> bool {
    key.starts_with(b"connector-") || key.starts_with(b"task-")
}

/// Waits for a missing key, since a worker that left the record out would run the connector with older settings.
async fn unsealed(keys: Option<&Keys>, key: &[u8], value: &[u8], problem: &Mutex<Option<String>>) -> Bytes {
    loop {
        match ottla_secrets::unseal(keys, key, value) {
            Ok(value) => {
                problem.lock().take();
                return value.into();
            }
            Err(error) => {
                let text = format!(
                    "Connect is blocked, since a record in its internal topics cannot be read: {error}; see ottla.secrets.key.file"
                );
                tracing::error!(key = %String::from_utf8_lossy(key), "{text}");
                *problem.lock() = Some(text);
                tokio::time::sleep(KEY_RETRY).await;
            }
        }
    }
}

/// The settings of new internal topics. Each start reads them whole, so compaction must soon reach their records.
pub(super) const CONFIGS: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "16777216")];
pub(super) const SEGMENT_BYTES: u32 = 16 << 20;

impl TopicLog {
    /// Creates the topic unless it exists, and follows it until `stopped`.
    pub(super) fn start(
        topic: InternalTopic,
        login: &KafkaLogin,
        keys: Option<Keys>,
        producer: Producer,
        mut stopped: watch::Receiver<bool>,
        mut replay: Replay,
    ) -> Self {
        if let Ok(admin) = login.admin(&[("client.id", "connect-reader")]) {
            tokio::spawn(ottla_service::limit_segments(admin, vec![topic.name.clone()], SEGMENT_BYTES));
        }

        let config = FollowedTopicConfig {
            configs: CONFIGS,
            partitions: Some(topic.partitions),
            replication_factor: topic.replication_factor,
            ..FollowedTopicConfig::new(topic.name, "connect-reader")
        };
        let topic = FollowedTopic::new(login.clone(), config);
        let log = Self { topic, producer, keys, key_problem: Arc::default(), settings: Arc::default() };
        let key_problem = Arc::clone(&log.key_problem);
        let (mut follower, keys, settings) =
            (log.topic.follower(), log.keys.clone(), Arc::clone(&log.settings));
        let follow = async move {
            loop {
                let TopicEvent::Records(records) = follower.next().await else { continue };
                for record in records.iter() {
                    let key = record.key().unwrap_or_default();
                    let value = match record.value() {
                        Some(value) => Some(unsealed(keys.as_ref(), key, value, &key_problem).await),
                        None => None,
                    };
                    if keys.is_some() && (has_secrets(key) || key.starts_with(b"commit-")) {
                        match value.clone() {
                            Some(value) => settings
                                .lock()
                                .insert(Bytes::copy_from_slice(key), (record.offset().0, value)),
                            None => settings.lock().remove(key),
                        };
                    }
                    replay(&String::from_utf8_lossy(key), value);
                }
            }
        };
        tokio::spawn(async move {
            tokio::select! {
                () = Box::pin(follow) => {}
                _ = stopped.wait_for(|stopped| *stopped) => {}
            }
        });
        log
    }

    /// Writes all settings again in their order, with the newest key.
    pub(super) async fn rewrite(&self) -> Result<(), String> {
        self.catch_up().await?;
        let mut records: Vec<_> = self.settings.lock().clone().into_iter().collect();
        records.sort_unstable_by_key(|(_, (offset, _))| *offset);
        self.write(&records.into_iter().map(|(key, (_, value))| (key, Some(value))).collect::<Vec<_>>()).await
    }

    fn sealed(&self, records: &[KeyValue]) -> Vec<KeyValue> {
        let seal = |(key, value): &KeyValue| match (&self.keys, value) {
            (Some(keys), Some(value)) if has_secrets(key) => {
                (key.clone(), Some(keys.seal(key, value).into()))
            }
            _ => (key.clone(), value.clone()),
        };
        records.iter().map(seal).collect()
    }

    /// Waits until the topic is read up to its current end.
    pub(super) async fn catch_up(&self) -> Result<(), String> {
        self.topic
            .catch_up()
            .await
            .map_err(|error| self.key_problem.lock().clone().unwrap_or_else(|| error.to_string()))
    }

    /// Writes records in their order, and waits until they are read back.
    pub(super) async fn write(&self, records: &[KeyValue]) -> Result<(), String> {
        self.topic
            .write(&self.producer, &borrowed(&self.sealed(records)))
            .await
            .map_err(|error| error.to_string())
    }

    /// The same in a transaction of another producer.
    pub(super) async fn write_transaction(
        &self,
        producer: &Producer,
        records: &[KeyValue],
    ) -> Result<(), String> {
        let problem = |error: TransactionError| format!("{} cannot be written: {error}", self.topic.name());
        producer.begin_transaction().map_err(problem)?;
        let ends = self
            .topic
            .send(producer, &borrowed(&self.sealed(records)))
            .await
            .map_err(|error| error.to_string())?;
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
