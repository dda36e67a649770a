//! Writes the changes that users make to a topic, as a client of the node.

use ottla_client::producer::ProducerRecord;
use ottla_io::now_ms;
use ottla_service::KafkaLogin;
use tokio::sync::mpsc;

use crate::core::audit::{Change, TOPIC};

/// Records that wait until the cluster takes them. Further ones are only in the log.
const WAITING_MAX: usize = 1000;

/// The audit of a console. Without a node it is in the log only.
pub(super) struct Audit {
    records: Option<mpsc::Sender<String>>,
}

impl Audit {
    /// Writes with the login of the node. Must be called within a runtime.
    pub(super) fn new(node: Option<&KafkaLogin>) -> Self {
        let records = node.map(|node| {
            let (sender, receiver) = mpsc::channel(WAITING_MAX);
            tokio::spawn(write(node.clone(), receiver));
            sender
        });
        Self { records }
    }

    /// Notes a change and its outcome.
    pub(super) fn note(&self, change: &Change, user: Option<&str>, status: u16) {
        let record = change.to_json(now_ms(), user, status).to_string();
        tracing::info!(record, "a user has changed something in the console");
        if let Some(records) = &self.records
            && records.try_send(record).is_err()
        {
            tracing::warn!("{TOPIC} cannot be written; the change above is only in this log");
        }
    }
}

async fn write(node: KafkaLogin, mut records: mpsc::Receiver<String>) {
    let mut producer = None;
    while let Some(record) = records.recv().await {
        let written = async {
            if producer.is_none() {
                let made = node.producer(&[("client.id", "console-audit"), ("linger.ms", "0")]);
                producer = Some(made.map_err(|error| error.to_string())?);
            }
            let Some(producer) = &producer else { return Ok(()) };
            let sent = producer.send(&ProducerRecord::value(TOPIC, record.as_bytes())).await;
            sent.map_err(|error| error.to_string())?.done().await.map(drop).map_err(|error| error.to_string())
        };
        if let Err(problem) = written.await {
            tracing::warn!(problem, record, "{TOPIC} has no record of this change");
        }
    }
}
