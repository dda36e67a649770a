//! Webhooks in a node: `ottla.webhook.listener`.

use ottla_gateway::webhook::TOPIC;
use ottla_gateway::webhook::server::WebhookConfig;
use ottla_http::server::{Listener, Standby};
use ottla_service::ServiceContext;

use super::{Need, Site};

/// It also starts once a webhook exists, so that the first event does not wait for its settings.
pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let proxies = site.config.keys.platform.webhook_proxies.as_deref().unwrap_or_default();
    let protected = site.protected.clone();
    let config = WebhookConfig {
        context,
        proxies: proxies.parse().map_err(|error| format!("ottla.webhook.proxies: {error}"))?,
        protect_file: Box::new(move |file| protected.add(file)),
    };
    Ok((listener.stand_by(config), Need::Topic(TOPIC.to_owned())))
}
