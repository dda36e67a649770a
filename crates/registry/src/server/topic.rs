//! The topic `_schemas`: every registry reads it from its beginning into the state, and the leader writes to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{
    CreatePartitionsOptions, CreateTopicsOptions, IsolationLevel, NewPartitions, NewTopic, OffsetSpec,
};
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerError, ConsumerRecords, TopicPartition};
use ottla_client::producer::{ProduceError, Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Admin, ClientConfig, ClientError};
use ottla_wire::ErrorCode;
use parking_lot::RwLock;
use tokio::sync::watch;

use super::config::TopicConfig;
use crate::core::{Key, Record, State, Unreadable};
use crate::error::ApiError;

/// The pause after a failure, before the topic is read again.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The timeout of a poll, after which the reader checks whether the server stops.
const POLL: Duration = Duration::from_secs(1);

/// How long the producer may take to send its remaining records when the registry stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The producer's limit for a record, above the limit for the bodies of requests.
const RECORD_BYTES_MAX: &str = "16777216";

/// How far the topic has been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Progress {
    /// The offset after the last record in the state.
    next: i64,
    /// Whether the topic has been read up to the end that it had at the start.
    is_ready: bool,
}

/// Writes to the topic, and waits until the written records are in the state.
#[derive(Clone)]
pub(super) struct TopicWriter {
    /// None if the configuration of the clients is wrong.
    clients: Option<Arc<(Producer, Admin)>>,
    topic: Arc<str>,
    timeout: Duration,
    progress: watch::Receiver<Progress>,
}

/// Starts to read the topic.
pub(super) fn start(
    config: &TopicConfig,
    state: Arc<RwLock<State>>,
    mut stopped: watch::Receiver<bool>,
) -> TopicWriter {
    let (progress, read) = watch::channel(Progress { next: 0, is_ready: false });
    let topic = Arc::from(config.topic.as_str());
    let mut writer = TopicWriter { clients: None, topic, timeout: config.timeout, progress: read };
    let (producer, admin) = match clients(config) {
        Ok(clients) => clients,
        Err(problem) => {
            tracing::error!(problem, "the schema registry cannot reach Kafka");
            return writer;
        }
    };
    let reader = Reader { config: config.clone(), admin: admin.clone(), state, progress };
    writer.clients = Some(Arc::new((producer, admin)));
    tokio::spawn(async move {
        tokio::select! {
            () = reader.run() => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
    });
    writer
}

fn clients(config: &TopicConfig) -> Result<(Producer, Admin), String> {
    let servers = ("bootstrap.servers", config.bootstrap_servers.as_str());
    let timeout = config.timeout.as_millis().to_string();
    let producer = ProducerConfig::from_properties([
        servers,
        ("client.id", "schema-registry"),
        ("acks", "all"),
        ("linger.ms", "0"),
        // High enough that only the topic's limit applies.
        ("max.request.size", RECORD_BYTES_MAX),
        ("max.block.ms", &timeout),
        ("request.timeout.ms", &timeout),
        ("delivery.timeout.ms", &timeout),
    ]);
    let admin = ClientConfig::admin([
        servers,
        ("default.api.timeout.ms", &timeout),
        ("request.timeout.ms", &timeout),
    ]);
    let producer = producer.map_err(|error| error.to_string())?;
    Ok((Producer::new(producer), Admin::new(admin.map_err(|error| error.to_string())?)))
}

impl TopicWriter {
    /// Waits until the topic has been read up to the end that it had at the start.
    pub(super) async fn ready(&self, limit: Duration) -> Result<(), ApiError> {
        if self.progress.borrow().is_ready {
            return Ok(());
        }
        let mut progress = self.progress.clone();
        let ready = tokio::time::timeout(limit, progress.wait_for(|progress| progress.is_ready)).await;
        if ready.is_ok_and(|ready| ready.is_ok()) {
            return Ok(());
        }
        let problem = format!("the topic {} has not been read yet; is the Kafka cluster up?", self.topic);
        Err(ApiError::new(50001, problem))
    }

    /// Waits until the topic is read from its beginning again, since a mirror has replaced it.
    pub(super) async fn replaced(&self) {
        if self.progress.clone().wait_for(|progress| !progress.is_ready).await.is_err() {
            std::future::pending().await
        }
    }

    /// Writes records in their order and waits until they are read back.
    pub(super) async fn write(&self, records: &[Record]) -> Result<(), ApiError> {
        let Some((producer, _)) = self.clients.as_deref() else {
            return Err(ApiError::new(50001, "the registry cannot write"));
        };
        let mut deliveries = Vec::with_capacity(records.len());
        for record in records {
            let key = record.key.to_json();
            let value = record.value.as_ref().map(ToString::to_string);
            let record = ProducerRecord {
                topic: &self.topic,
                partition: Some(0),
                key: Some(key.as_bytes()),
                value: value.as_ref().map(String::as_bytes),
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(&record).await.map_err(|error| failed(&error))?);
        }
        let mut next = 0;
        for delivery in deliveries {
            let written = delivery.done().await.map_err(|error| failed(&error))?;
            next = next.max(written.offset.0 + 1);
        }
        if self.has_read(next).await {
            return Ok(());
        }
        let problem = "the change is written but was not read back in time; look whether it is there before you repeat it";
        Err(ApiError::new(50002, problem))
    }

    /// Waits until the topic has been read up to its current end, and gives up after a timeout without an error.
    pub(super) async fn catch_up(&self) {
        let Some((_, admin)) = self.clients.as_deref() else { return };
        if let Some(end) = end_of(admin, &TopicPartition::new(&*self.topic, 0)).await {
            self.has_read(end).await;
        }
    }

    /// Why the topic takes no writes, if it follows another cluster. Only then does a node of Ottla refuse more partitions by a policy.
    pub(super) async fn mirror_refusal(&self) -> Option<String> {
        let (_, admin) = self.clients.as_deref()?;
        let more = BTreeMap::from([((*self.topic).into(), NewPartitions { total: 2, assignments: None })]);
        let checked =
            admin.create_partitions(&more, CreatePartitionsOptions { validate_only: true }).await.ok()?;
        match checked.into_values().next()? {
            Err(ClientError::Api(error)) if error.code == ErrorCode::PolicyViolation => {
                error.message.filter(|message| message.contains("ottla mirror"))
            }
            _ => None,
        }
    }

    /// Waits until all records before this offset are read; returns false after a timeout.
    async fn has_read(&self, next: i64) -> bool {
        let mut progress = self.progress.clone();
        let read = progress.wait_for(|progress| progress.next >= next);
        tokio::time::timeout(self.timeout, read).await.is_ok_and(|read| read.is_ok())
    }

    pub(super) async fn close(&self) {
        if let Some((producer, _)) = self.clients.as_deref() {
            producer.close(CLOSE_TIMEOUT).await;
        }
    }
}

fn failed(error: &ProduceError) -> ApiError {
    let problem = format!("the change could not be written to Kafka: {error}");
    if error.code() == ErrorCode::MessageTooLarge {
        return ApiError::new(42209, format!("{problem}; the topic's max.message.bytes may be raised"));
    }
    ApiError::new(50001, problem)
}

struct Reader {
    config: TopicConfig,
    admin: Admin,
    state: Arc<RwLock<State>>,
    progress: watch::Sender<Progress>,
}

impl Reader {
    async fn run(self) {
        let mut is_reported = false;
        while let Err(error) = self.prepare().await {
            if !is_reported {
                tracing::warn!(%error, topic = self.config.topic, "the schema registry waits for Kafka");
                is_reported = true;
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        loop {
            if let Err(error) = self.follow().await {
                return tracing::error!(%error, "the schema registry no longer reads its topic");
            }
            self.progress.send_replace(Progress { next: 0, is_ready: false });
        }
    }

    /// Creates the topic unless it exists.
    async fn prepare(&self) -> Result<(), ClientError> {
        let mut factor = self.config.replication_factor;
        loop {
            let mut topic = NewTopic::new(self.config.topic.as_str(), Some(1), Some(factor));
            topic.configs.insert("cleanup.policy".into(), "compact".into());
            let created = self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
            let refusal = created.into_values().find_map(Result::err);
            match refusal {
                None => return Ok(()),
                Some(error) if error.code() == ErrorCode::TopicAlreadyExists => return Ok(()),
                Some(error) if error.code() == ErrorCode::InvalidReplicationFactor && factor > 1 => {
                    factor -= 1;
                    tracing::info!(
                        factor,
                        "the cluster has fewer brokers than {} has replicas",
                        self.config.topic
                    );
                }
                Some(error) => return Err(error),
            }
        }
    }

    /// Returns if a mirror has replaced the topic, which it does only with one that has no schemas.
    async fn follow(&self) -> Result<(), ConsumerError> {
        let config = ConsumerConfig::new([
            ("bootstrap.servers", self.config.bootstrap_servers.as_str()),
            ("client.id", "schema-registry-reader"),
            ("auto.offset.reset", "earliest"),
            ("allow.auto.create.topics", "false"),
            ("max.poll.records", "5000"),
        ]);
        let config = config.map_err(|error| ClientError::Invalid(error.to_string()))?;
        let mut consumer = Consumer::new(config);
        let partition = TopicPartition::new(self.config.topic.as_str(), 0);
        consumer.assign([partition.clone()]).await?;
        let (mut end, mut first_id) = (None, None);
        loop {
            if end.is_none() {
                end = end_of(&self.admin, &partition).await;
            }
            if let Ok(position) = consumer.position(&partition).await {
                let next = position.0;
                self.progress.send_if_modified(|progress| {
                    let before = *progress;
                    progress.next = progress.next.max(next);
                    progress.is_ready |= end.is_some_and(|end| next >= end);
                    *progress != before
                });
            }
            let polled = consumer.poll(POLL).await;
            let id = consumer.client().metadata().cluster().topic(&self.config.topic).map(|topic| topic.id);
            if id.is_some_and(|id| !id.is_zero() && *first_id.get_or_insert(id) != id)
                && self.state.read_recursive().is_empty()
            {
                return Ok(());
            }
            match polled {
                Ok(records) => self.replay(&records),
                Err(error) if error.is_retriable() => {
                    tracing::warn!(%error, "the schema registry cannot read its topic at the moment");
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn replay(&self, records: &ConsumerRecords) {
        tokio::task::block_in_place(|| self.replay_in_place(records));
    }

    /// Waits while other threads compare schemas.
    fn replay_in_place(&self, records: &ConsumerRecords) {
        let mut state = self.state.write();
        for record in records.iter() {
            if let Err(error) = replay(&mut state, record.key(), record.value()) {
                let offset = record.offset().0;
                tracing::warn!(offset, %error, "a record of {} is left out", self.config.topic);
            }
        }
    }
}

/// The end offset of the topic.
async fn end_of(admin: &Admin, partition: &TopicPartition) -> Option<i64> {
    let wanted = BTreeMap::from([(partition.clone(), OffsetSpec::Latest)]);
    let ends = admin.list_offsets(wanted, IsolationLevel::default()).await;
    ends.into_values().next()?.ok().map(|end| end.offset.0)
}

fn replay(state: &mut State, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), Unreadable> {
    let key = Key::read(key.unwrap_or_default())?;
    let value = value.map(serde_json::from_slice).transpose();
    let value = value.map_err(|error| Unreadable(format!("the value is no JSON: {error}")))?;
    state.replay(Record { key, value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Level;

    #[test]
    fn damaged_records_are_skipped_with_a_reason() {
        let mut state = State::new(Level::Backward);
        let key = |version: i32| {
            format!(r#"{{"keytype":"SCHEMA","subject":"s","version":{version},"magic":1}}"#).into_bytes()
        };
        let mut read = |key: Option<&[u8]>, value: &[u8]| {
            replay(&mut state, key, Some(value)).map_err(|error| error.to_string())
        };
        let good = br#"{"subject":"s","version":1,"id":1,"schema":"\"int\"","deleted":false}"#;
        assert_eq!(read(Some(&key(1)), good), Ok(()));
        for (key, value, problem) in [
            (None, &good[..], "the key is no JSON: "),
            (Some(&b"{}"[..]), good, "the key {} is of no known type"),
            (Some(&key(2)), &good[..30], "the value is no JSON: "),
            (Some(&key(2)), b"[]", "a schema's value is no object"),
            (Some(&key(2)), br#"{"schema":"x"}"#, "version 2 of 's' has no id"),
            (Some(&key(2)), br#"{"id":2}"#, "version 2 of 's' has no schema"),
            (Some(&key(2)), br#"{"id":1,"schema":"other"}"#, "version 2 of 's' has the id 1, under which"),
        ] {
            let error = read(key, value).expect_err(problem);
            assert!(error.starts_with(problem), "{error}");
        }
        assert_eq!(read(Some(&key(2)), good), Ok(()));
        assert_eq!(state.len(), 2);
    }
}
