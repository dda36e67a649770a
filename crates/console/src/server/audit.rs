//! Writes the changes that users make to a topic, as a client of the node.

use std::sync::Arc;

use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_io::now_ms;
use tokio::sync::mpsc;

use super::config::HostNode;
use crate::core::audit::{Change, TOPIC};

/// Records that wait until the cluster takes them. Further ones are only in the log.
const WAITING_MAX: usize = 1000;

/// The audit of a console. Without a node it is in the log only.
pub(super) struct Audit {
    records: Option<mpsc::Sender<String>>,
}

impl Audit {
    /// Must be called within a runtime.
    pub(super) fn new(node: Option<&Arc<dyn HostNode>>) -> Self {
        let records = node.map(|node| {
            let (sender, receiver) = mpsc::channel(WAITING_MAX);
            tokio::spawn(write(Arc::clone(node), receiver));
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

async fn write(node: Arc<dyn HostNode>, mut records: mpsc::Receiver<String>) {
    let mut producer = None;
    while let Some(record) = records.recv().await {
        let written = async {
            if producer.is_none() {
                producer = Some(open(&*node)?);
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

fn open(node: &dyn HostNode) -> Result<Producer, String> {
    let (servers, security) = node.login()?;
    let config = ProducerConfig::from_properties([
        ("bootstrap.servers", servers.as_str()),
        ("client.id", "console-audit"),
        ("linger.ms", "0"),
    ]);
    let mut config = config.map_err(|error| error.to_string())?;
    config.client.security = security;
    Ok(Producer::new(config))
}
