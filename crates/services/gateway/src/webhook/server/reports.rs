//! What a node reports in the topic with the settings: the journals of its webhooks, and the URL of its listener. So `ottla webhook show`
//! needs nothing but Kafka, finds all nodes, and has the rights of its user. A route of the listener would also answer strangers, whose
//! requests a proxy on this machine passes on.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::producer::ProduceError;
use ottla_io::Backoff;
use serde_json::json;
use tokio::time::Instant;

use super::webhooks::Webhooks;
use crate::webhook::TopicKey;

/// Gathers what happens at about the same time.
const DELAY: Duration = Duration::from_millis(300);

/// The pause after a report. It doubles while requests keep coming, so that a busy webhook does not fill the topic.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(8));

/// Writes the journals that have changed, as long as the server runs.
pub(super) async fn write(webhooks: Arc<Webhooks>) {
    let mut in_a_row: u32 = 1;
    loop {
        let since = Instant::now();
        webhooks.reports.notified().await;
        in_a_row = if since.elapsed() > PAUSES.after(1) { 1 } else { in_a_row.saturating_add(1) };
        tokio::time::sleep(DELAY).await;
        let changed: Vec<_> = webhooks
            .endpoints
            .read()
            .values()
            .filter(|endpoint| endpoint.memory.is_changed.swap(false, Ordering::AcqRel))
            .cloned()
            .collect();
        for endpoint in changed {
            let key = TopicKey::Journal(endpoint.settings.name.clone(), webhooks.node_id);
            let journal = endpoint.memory.journal.lock().to_json().to_string();
            if let Err(error) = put(&webhooks, &key, Some(&journal)).await {
                tracing::debug!(%error, webhook = endpoint.settings.name, "cannot write the webhook's journal");
            }
        }
        tokio::time::sleep(PAUSES.after(in_a_row)).await;
    }
}

/// Reports the URL of the listener, for tools that call it.
pub(super) async fn announce_listener(webhooks: Arc<Webhooks>, url: String) {
    let value = json!({ "url": url }).to_string();
    if let Err(error) = put(&webhooks, &TopicKey::Listener(webhooks.node_id), Some(&value)).await {
        tracing::warn!(%error, "cannot publish the address of the webhook listener; command-line tools will not find it");
    }
}

/// Takes the report back when the server stops.
pub(super) async fn withdraw_listener(webhooks: &Webhooks) {
    if webhooks.endpoints.read().is_empty() {
        return;
    }
    let key = TopicKey::Listener(webhooks.node_id);
    let withdrawn = put(webhooks, &key, None);
    // A tool that calls the URL meanwhile says that nothing answers there.
    let _ = tokio::time::timeout(crate::shared::CLOSE_TIMEOUT, withdrawn).await;
}

async fn put(webhooks: &Webhooks, key: &TopicKey, value: Option<&str>) -> Result<(), ProduceError> {
    let key = key.to_string();
    let record = webhooks.topic.record(key.as_bytes(), value.map(str::as_bytes));
    webhooks.clients.producer.send(&record).await?.done().await.map(drop)
}
