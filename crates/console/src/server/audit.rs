//! Writes the changes that users make, and the calls of assistants, to their topics, as a client of the node.

use axum::response::Response;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::producer::ProducerRecord;
use ottla_gateway::shared::secret_topics::MCP_CALLS;
use ottla_io::now_ms;
use ottla_service::KafkaLogin;
use serde_json::Value;
use tokio::sync::mpsc;

use super::error::ApiError;
use crate::core::audit::{Change, TOPIC};

/// Records of a topic that wait until the cluster takes them. Further ones are only in the log.
const WAITING_MAX: usize = 1000;

/// The status of a change whose caller has stopped waiting, as in the logs of nginx. The change may have happened.
const ABANDONED: u16 = 499;

const CLIENT_ID: (&str, &str) = ("client.id", "console-audit");

/// The audit of a console. Without a node it is in the log only.
pub(crate) struct Audit {
    changes: Writer,
    /// They have a queue of their own, so that a busy assistant pushes out no change.
    calls: Writer,
}

struct Writer {
    topic: &'static str,
    records: Option<mpsc::Sender<String>>,
}

/// Writes the record of a change when it is dropped.
struct Note<'a> {
    audit: &'a Audit,
    change: Change,
    user: Option<&'a str>,
    status: u16,
}

impl Drop for Note<'_> {
    fn drop(&mut self) {
        let record = self.change.to_json(now_ms(), self.user, self.status).to_string();
        tracing::info!(record, "a user has changed something in the console");
        self.audit.changes.put(record);
    }
}

impl Audit {
    /// Writes with the login of the node. Must be called within a runtime.
    pub(super) fn new(node: Option<&KafkaLogin>) -> Self {
        Self { changes: Writer::new(node, TOPIC), calls: Writer::new(node, MCP_CALLS) }
    }

    /// Runs a request. If it is a change, notes that with its outcome, also if the caller stops waiting.
    pub(crate) async fn noting(
        &self,
        change: Option<Change>,
        user: Option<&str>,
        request: impl Future<Output = Result<Response, ApiError>>,
    ) -> Result<Response, ApiError> {
        let mut note = change.map(|change| Note { audit: self, change, user, status: ABANDONED });
        let answered = request.await;
        if let Some(note) = &mut note {
            note.status =
                answered.as_ref().map_or_else(|error| error.status, |answer| answer.status().as_u16());
        }
        answered
    }

    /// Notes the call of an MCP tool.
    pub(crate) fn note_call(&self, record: &Value) {
        let record = record.to_string();
        tracing::info!(record, "an assistant has called a tool");
        self.calls.put(record);
    }
}

impl Writer {
    fn new(node: Option<&KafkaLogin>, topic: &'static str) -> Self {
        let records = node.map(|node| {
            let (sender, receiver) = mpsc::channel(WAITING_MAX);
            tokio::spawn(write(node.clone(), topic, receiver));
            sender
        });
        Self { topic, records }
    }

    fn put(&self, record: String) {
        if let Some(records) = &self.records
            && let Err(error) = records.try_send(record)
        {
            tracing::warn!(
                record = error.into_inner(),
                "{} cannot be written; the record is only in this log",
                self.topic
            );
        }
    }
}

async fn write(node: KafkaLogin, topic: &'static str, mut records: mpsc::Receiver<String>) {
    let (mut producer, mut is_written) = (None, false);
    while let Some(record) = records.recv().await {
        if !is_written {
            Box::pin(create(&node, topic)).await;
        }
        let written = async {
            if producer.is_none() {
                let made = node.producer(&[CLIENT_ID, ("linger.ms", "0")]);
                producer = Some(made.map_err(|error| error.to_string())?);
            }
            let Some(producer) = &producer else { return Ok(()) };
            let sent = producer.send(&ProducerRecord::value(topic, record.as_bytes())).await;
            sent.map_err(|error| error.to_string())?.done().await.map(drop).map_err(|error| error.to_string())
        };
        let written = written.await;
        is_written = written.is_ok();
        if let Err(problem) = written {
            tracing::warn!(problem, record, "{topic} lacks this record");
        }
    }
}

/// Creates the topic with the cluster's defaults, since `auto.create.topics.enable` may be off. If it stays missing, the producer says so.
async fn create(node: &KafkaLogin, topic: &str) {
    let Ok(admin) = node.admin(&[CLIENT_ID]) else { return };
    let _ = admin.create_topics(&[NewTopic::new(topic, None, None)], CreateTopicsOptions::default()).await;
    admin.close();
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_registry::api::{Method, Request};

    use super::*;

    #[test]
    fn abandoned_change_is_noted() {
        let (sender, mut records) = mpsc::channel(1);
        let audit = Audit { changes: Writer { topic: TOPIC, records: Some(sender) }, ..Audit::new(None) };
        let path = ["api", "topics", "orders"].map(String::from).into();
        let request = Request { method: Method::Delete, path, query: Vec::new(), body: Vec::new() };
        let waiting = audit.noting(Change::of(&request, None), Some("ann"), std::future::pending());
        assert!(waiting.now_or_never().is_none());
        let record: Value = serde_json::from_str(&records.try_recv().unwrap()).unwrap();
        assert_eq!((record["path"].as_str(), record["status"].as_u64()), (Some("topics/orders"), Some(499)));
    }
}
