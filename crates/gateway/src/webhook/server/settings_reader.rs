//! Follows the topic with the settings, so that a change counts at once on every node.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_wire::ErrorCode;

use super::endpoint::Endpoint;
use super::webhooks::Webhooks;
use super::{recall, reports};
use crate::webhook::{Journal, Place, Settings, TOPIC, TopicKey};

/// The pause after a failure, and between looks for a topic that does not exist yet.
const PAUSE: Duration = Duration::from_secs(1);

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(10);

/// What the topic says, until it is read to its end.
#[derive(Default)]
struct FirstReading {
    names: HashSet<String>,
    /// This node's journals before its last stop.
    journals: HashMap<String, Journal>,
}

/// Reads the topic as long as the server runs. `url` is that of the listener.
pub(super) async fn follow(webhooks: Arc<Webhooks>, url: String) {
    loop {
        match read(&webhooks, &url).await {
            Ok(()) => {}
            Err(ConsumerError::Client(error)) if error.code() == ErrorCode::UnknownTopicOrPartition => {
                // Without the topic there are no webhooks.
                webhooks.endpoints.write().clear();
                webhooks.is_ready.send_replace(true);
            }
            Err(error) => tracing::warn!(%error, "{TOPIC} cannot be read at the moment"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn read(webhooks: &Arc<Webhooks>, url: &str) -> Result<(), ConsumerError> {
    // Unlike the lookup of offsets, this does not wait for a topic that does not exist.
    webhooks.clients.partition_count(TOPIC).await?;
    let partition = TopicPartition::new(TOPIC, 0);
    let ends: BTreeMap<_, _> =
        webhooks.clients.offsets(std::slice::from_ref(&partition), OffsetSpec::Latest).await?;
    let end = ends.get(&partition).copied().unwrap_or_default();
    let mut consumer = webhooks.clients.reader(&[("max.poll.records", "5000")])?;
    consumer.assign([partition.clone()]).await?;
    let mut first = Some(FirstReading::default());
    loop {
        if first.is_some() && consumer.position(&partition).await?.0 >= end {
            finish(webhooks, first.take().unwrap_or_default());
            reports::announce_listener(webhooks, url).await;
        }
        let records = consumer.poll(POLL).await?;
        for record in records.iter() {
            apply(webhooks, &record, first.as_mut());
        }
        if records.is_empty() {
            // A consumer waits for a deleted topic to come back.
            webhooks.clients.partition_count(TOPIC).await?;
        }
    }
}

/// The topic is read to its end: what it did not have is gone.
fn finish(webhooks: &Webhooks, first: FirstReading) {
    let mut endpoints = webhooks.endpoints.write();
    endpoints.retain(|name, _| first.names.contains(name));
    for (name, journal) in first.journals {
        if let Some(endpoint) = endpoints.get(&name) {
            let mut current = endpoint.memory.journal.lock();
            if *current == Journal::default() {
                *current = journal;
            }
        }
    }
    drop(endpoints);
    webhooks.is_ready.send_replace(true);
}

fn apply(webhooks: &Arc<Webhooks>, record: &ConsumerRecord<'_>, first: Option<&mut FirstReading>) {
    match (TopicKey::read(record.key().unwrap_or_default()), record.value()) {
        (Some(TopicKey::Settings(name)), Some(value)) => match Settings::read(&name, value) {
            Ok(settings) => {
                if let Some(first) = first {
                    first.names.insert(name);
                }
                put(webhooks, settings);
            }
            Err(error) => {
                tracing::warn!(webhook = name, %error, "the webhook is off: its settings cannot be read");
                webhooks.endpoints.write().remove(&name);
            }
        },
        (Some(TopicKey::Settings(name)), None) => {
            if let Some(first) = first {
                first.names.remove(&name);
            }
            webhooks.endpoints.write().remove(&name);
        }
        (Some(TopicKey::Journal(name, node)), Some(value)) if node == webhooks.node_id => {
            if let Some(first) = first
                && let Ok(json) = serde_json::from_slice(value)
            {
                first.journals.insert(name, Journal::from_json(&json));
            }
        }
        _ => {}
    }
}

fn put(webhooks: &Arc<Webhooks>, settings: Settings) {
    for secret in &settings.secrets {
        if let Place::File(file) = &secret.place {
            (webhooks.protect_file)(file);
        }
    }
    let mut endpoints = webhooks.endpoints.write();
    let before = endpoints.get(&settings.name);
    let endpoint = Arc::new(Endpoint::new(settings, before.map(Arc::as_ref)));
    let is_new = before.is_none_or(|before| !Arc::ptr_eq(&before.memory, &endpoint.memory));
    endpoints.insert(endpoint.settings.name.clone(), Arc::clone(&endpoint));
    drop(endpoints);
    if is_new {
        tokio::spawn(recall::recall(Arc::clone(webhooks), endpoint));
    }
}
