//! Follows the topic with the settings, so that a change counts at once on every node.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_service::TopicEvent;

use super::endpoint::Endpoint;
use super::webhooks::Webhooks;
use super::{recall, reports};
use crate::webhook::{Journal, Place, Settings, TopicKey};

/// This node's journals before its last stop, by webhook.
type Journals = HashMap<String, Journal>;

/// Reads the topic as long as the server runs. `url` is that of the listener.
pub(super) async fn follow(webhooks: Arc<Webhooks>, url: String) {
    let mut follower = webhooks.topic.follower();
    let (mut journals, mut is_announced) = (Some(Journals::new()), false);
    loop {
        match follower.next().await {
            TopicEvent::Records(records) => {
                records.iter().for_each(|record| apply(&webhooks, &record, journals.as_mut()));
                // Not before, since a record of the node would create the topic without compaction.
                if !std::mem::replace(&mut is_announced, true) {
                    tokio::spawn(reports::announce_listener(Arc::clone(&webhooks), url.clone()));
                }
            }
            TopicEvent::Loaded => restore(&webhooks, journals.take().unwrap_or_default()),
            TopicEvent::Reset => {
                webhooks.endpoints.write().clear();
                (journals, is_announced) = (Some(Journals::new()), false);
            }
        }
    }
}

fn restore(webhooks: &Webhooks, journals: Journals) {
    let endpoints = webhooks.endpoints.read();
    for (name, journal) in journals {
        if let Some(endpoint) = endpoints.get(&name) {
            *endpoint.memory.journal.lock() = journal;
        }
    }
}

fn apply(webhooks: &Arc<Webhooks>, record: &ConsumerRecord<'_>, journals: Option<&mut Journals>) {
    match (TopicKey::read(record.key().unwrap_or_default()), record.value()) {
        (Some(TopicKey::Settings(name)), Some(value)) => match read(webhooks, &name, value) {
            Ok(settings) => put(webhooks, settings),
            Err(error) => {
                tracing::warn!(webhook = name, %error, "the webhook is disabled: its settings cannot be read");
                webhooks.endpoints.write().remove(&name);
            }
        },
        (Some(TopicKey::Settings(name)), None) => {
            webhooks.endpoints.write().remove(&name);
        }
        (Some(TopicKey::Journal(name, node)), Some(value)) if node == webhooks.node_id => {
            if let Some(journals) = journals
                && let Ok(json) = serde_json::from_slice(value)
            {
                journals.insert(name, Journal::from_json(&json));
            }
        }
        _ => {}
    }
}

fn read(webhooks: &Webhooks, name: &str, value: &[u8]) -> Result<Settings, String> {
    let value = webhooks.context.unseal(name.as_bytes(), value).map_err(|error| error.to_string())?;
    Settings::read(name, &value).map_err(|error| error.to_string())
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
