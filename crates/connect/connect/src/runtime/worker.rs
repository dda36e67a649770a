//! What all parts of a worker share.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::producer::Producer;
use ottla_connect_data::topics::{Status, StatusRecord, TopicStatus};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::config::WorkerConfig;
use super::java::{Child, JavaList};
use super::memory::Budget;
use super::state::{State, statuses};
use super::topic_log::TopicLog;
use ottla_connect_core::{TaskError, TaskId};

/// What all parts of a worker share.
pub(super) struct Worker {
    pub(super) config: WorkerConfig,
    pub(super) admin: Admin,
    /// For internal topics.
    pub(super) producer: Producer,
    pub(super) state: State,
    pub(super) memory: Budget,
    pub(super) configs: TopicLog,
    pub(super) statuses: TopicLog,
    /// Apache's worker on this machine, for connectors that need Java.
    pub(super) java: Child,
    /// The connectors of all of Apache's workers beside ours.
    pub(super) java_list: JavaList,
    /// All times count from here.
    pub(super) start: Instant,
}

impl Worker {
    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Tells the state of a task, unless its connector is gone.
    pub(super) async fn report_task(&self, id: &TaskId, status: Status) {
        let (connector, task) = (id.connector.clone(), id.task);
        if self.state.read().connectors.get(&connector).is_some() {
            let record = StatusRecord::Task { connector, task, status: Some(status) };
            self.statuses.send_only(&statuses(&[record])).await;
        }
    }

    /// Stores incidents of a task, unless its connector is gone, and waits until Kafka has them.
    pub(super) async fn report_incidents(
        &self,
        id: &TaskId,
        incidents: Vec<(String, String)>,
    ) -> Result<(), String> {
        let records = {
            let known = self.state.read();
            known.connectors.get(&id.connector).map(|_| known.statuses.add_incidents(id, incidents))
        };
        let records = records.unwrap_or_default();
        for record in &records {
            if let StatusRecord::Incident { incident: Some(incident), .. } = record {
                tracing::warn!(connector = id.connector, task = id.task, "{}", incident.text);
            }
        }
        self.statuses.write(&statuses(&records)).await
    }

    /// Deletes the incidents that are [mended](ottla_connect_core::Warnings::end_incidents).
    pub(super) async fn end_incidents(&self, connector: &str, mended: &[String]) -> Result<(), String> {
        let records = self.state.read().statuses.end_incidents(connector, mended);
        if records.is_empty() { Ok(()) } else { self.statuses.write(&statuses(&records)).await }
    }

    /// Whether a connector is known to use a topic.
    pub(super) fn uses_topic(&self, connector: &str, topic: &str) -> bool {
        self.state.read().statuses.topics(connector).any(|known| known == topic)
    }

    /// Notes that a task uses a topic.
    pub(super) async fn report_topic(&self, id: &TaskId, topic: &str) {
        if !self.uses_topic(&id.connector, topic) {
            self.store_topic(id, topic, None).await;
        }
    }

    /// Notes that, with the [id](TopicStatus::complete_id) under which the topic has had all rows.
    pub(super) async fn store_topic(&self, id: &TaskId, topic: &str, complete_id: Option<i64>) {
        let known = self.state.read().statuses.topic(&id.connector, topic);
        let discover_timestamp = known.map_or_else(ottla_io::now_ms, |known| known.discover_timestamp);
        let status = Some(TopicStatus { task: id.task, discover_timestamp, complete_id });

        let record = StatusRecord::Topic { topic: topic.to_owned(), connector: id.connector.clone(), status };
        self.statuses.send_only(&statuses(&[record])).await;
    }

    /// The transactional id of a source's task, as Apache's workers form it.
    pub(super) fn transactional_id(&self, id: &TaskId) -> String {
        format!("{}-{}-{}", self.config.group_id(), id.connector, id.task)
    }
}

/// The error of a task after one of Kafka's: most pass, since even rights come back.
pub(super) fn kafka_error(code: ErrorCode, problem: &dyn std::fmt::Display) -> TaskError {
    match code {
        ErrorCode::MessageTooLarge => TaskError::Stop(format!(
            "{problem}; raise max.message.bytes of the topic and producer.override.max.request.size of the connector"
        )),
        ErrorCode::InvalidTopicException => {
            TaskError::Stop(format!("Kafka rejected a topic name: {problem}"))
        }
        // The worker that has taken over goes on. If it is gone, too, this one tries again.
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch | ErrorCode::FencedInstanceId => {
            TaskError::Again {
                cause: format!("another worker runs this task: {problem}"),
                after: super::membership::SESSION_TIMEOUT,
            }
        }
        _ => TaskError::retriable(format!("Kafka: {problem}")),
    }
}
