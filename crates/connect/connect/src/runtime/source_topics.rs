//! Topics that a source uses besides those of its records, such as the one with signals of users. It has the rights of its owner there.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_client::producer::{ProduceError, Producer, ProducerRecord};
use ottla_connect_core::{TaskError, TopicReader, TopicRecord, TopicWriter, Topics, Warnings, Work};
use ottla_connect_data::Bytes;
use ottla_connect_data::topics::Settings;
use ottla_service::{AclOperation, FollowedTopic, FollowedTopicConfig, StartAt, TopicEvent};
use ottla_wire::ErrorCode;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::clients::{Clients, create_topic};
use super::copies::appends;
use super::rights::Owner;
use super::sink::subscription;
use super::task::Task;
use super::worker::{Worker, kafka_error};

/// How long Kafka may take to open a log. The settings may name a cluster that does not exist.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// How often to look whether the owner may read a followed topic.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(5);

/// So many records wait in memory.
const WAITING: usize = 16;

/// The topics of the worker's cluster.
#[derive(Clone)]
pub(super) struct ClusterTopics {
    worker: Arc<Worker>,
    owner: Owner,
    clients: Clients,
    warnings: Warnings,
    client_id: String,
}

impl ClusterTopics {
    pub(super) fn new(task: &Task, clients: Clients, warnings: Warnings) -> Self {
        let client_id = format!("connector-history-producer-{}-{}", task.id.connector, task.id.task);
        Self { worker: Arc::clone(&task.worker), owner: task.owner.clone(), clients, warnings, client_id }
    }

    /// Warns while the topic has records that the owner may not read. The source's own work goes on without them.
    async fn watch_right(&self, topic: &FollowedTopic) {
        let key = format!("unread:{}", topic.name());
        loop {
            match self.owner.check_topic(&self.worker.config, AclOperation::Read, topic.name()) {
                Ok(()) => self.warnings.end_condition(&key),
                Err(denial) if end_of(topic).await.is_ok_and(|end| end > topic.position()) => {
                    self.warnings.condition(key.clone(), format!("signals are not read: {denial}"));
                }
                Err(_) => {}
            }
            sleep(RIGHTS_INTERVAL).await;
        }
    }
}

impl fmt::Debug for ClusterTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterTopics")
    }
}

impl Topics for ClusterTopics {
    fn has_sink(&self, topic: &str) -> bool {
        let known = self.worker.state.read();
        let mut connectors = known.connectors.names().filter_map(|name| known.connectors.get(name));
        connectors.any(|connector| !appends(&connector.settings) && subscription(&connector.settings)(topic))
    }

    fn follow(&self, topic: &str, next: Option<i64>) -> Work<'static, Box<dyn TopicReader>> {
        let config =
            FollowedTopicConfig { creates: false, ..FollowedTopicConfig::new(topic, "connect-reader") };
        let (login, topics) = (self.clients.login.clone(), self.clone());
        Box::pin(async move {
            let next = match next {
                Some(next) => next,
                None => end_of(&FollowedTopic::new(login.clone(), config.clone())).await?,
            };
            let topic =
                FollowedTopic::new(login, FollowedTopicConfig { start: StartAt::Offset(next), ..config });
            let (sender, records) = mpsc::channel(WAITING);
            let task = tokio::spawn(async move {
                tokio::select! {
                    () = follow(&topic, &sender) => {}
                    () = topics.watch_right(&topic), if topics.worker.config.context.cluster.has_acls() => {}
                }
            });
            Ok(Box::new(Reader { next, records, task }) as Box<dyn TopicReader>)
        })
    }

    fn open_log(&self, topic: &str, client: &Settings) -> Work<'static, Box<dyn TopicWriter>> {
        let (topic, clients) = (topic.to_owned(), self.clients.with_producer_settings(client));
        let fixed = vec![("client.id", self.client_id.clone())];
        Box::pin(async move {
            let producer = clients.producer(&[], fixed)?;
            let mut new = NewTopic::new(topic.as_str(), Some(1), None);
            for (key, value) in
                [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")]
            {
                new.configs.insert(key.into(), value.into());
            }
            let admin = Admin::of(producer.client().clone());
            let created = timeout(OPEN_TIMEOUT, create_topic(&admin, new)).await;
            created
                .map_err(|_| TaskError::retriable("Kafka does not respond".to_owned()))?
                .map_err(|error| TaskError::retriable(error.to_string()))?;
            Ok(Box::new(Writer { topic, producer }) as Box<dyn TopicWriter>)
        })
    }
}

struct Writer {
    topic: String,
    producer: Producer,
}

impl TopicWriter for Writer {
    fn append<'a>(&'a mut self, values: &'a [String]) -> Work<'a, ()> {
        Box::pin(async move {
            let Self { topic, producer } = &*self;
            let failed = |error: ProduceError| {
                TaskError::retriable(format!("the topic {topic} cannot be written: {error}"))
            };
            let mut deliveries = Vec::with_capacity(values.len());
            for value in values {
                let record =
                    ProducerRecord { partition: Some(0), ..ProducerRecord::value(topic, value.as_bytes()) };
                deliveries.push(producer.send(&record).await.map_err(failed)?);
            }
            for delivery in deliveries {
                delivery.done().await.map_err(failed)?;
            }
            Ok(())
        })
    }
}

struct Reader {
    next: i64,
    records: mpsc::Receiver<TopicRecord>,
    task: JoinHandle<()>,
}

impl TopicReader for Reader {
    fn next_offset(&self) -> i64 {
        self.next
    }

    fn next(&mut self) -> Pin<Box<dyn Future<Output = TopicRecord> + Send + '_>> {
        Box::pin(async {
            let Some(record) = self.records.recv().await else { return std::future::pending().await };
            self.next = record.offset + 1;
            record
        })
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The end offset. All records of a topic are new that is missing now, or may not be described.
async fn end_of(topic: &FollowedTopic) -> Result<i64, TaskError> {
    match topic.end_offsets().await {
        Ok(ends) => Ok(ends.first().copied().unwrap_or_default()),
        Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => Ok(0),
        Err(error) => Err(kafka_error(error.code(), &error)),
    }
}

async fn follow(topic: &FollowedTopic, records: &mpsc::Sender<TopicRecord>) {
    let mut follower = topic.follower();
    loop {
        let TopicEvent::Records(batch) = follower.next().await else { continue };
        for record in batch.iter() {
            let (key, value) = (record.key(), record.value());
            let record = TopicRecord {
                offset: record.offset().0,
                key: key.map(Bytes::copy_from_slice),
                value: value.map(Bytes::copy_from_slice),
            };
            if records.send(record).await.is_err() {
                return;
            }
        }
    }
}
