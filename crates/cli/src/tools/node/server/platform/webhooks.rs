//! Webhooks in a node: `ottla.webhook.listener`.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::LocalAccess;
use ottla_gateway::webhook::TOPIC;
use ottla_gateway::webhook::server::WebhookConfig;
use ottla_gateway::{Caller, HostNode};
use ottla_http::server::{Listener, Standby};
use ottla_link::Security;
use ottla_security::{AclOperation, QuotaKind};
use ottla_service::ServiceContext;

use super::{Need, Site};

/// The node, as the gateway asks it.
pub(super) struct RunningNode(pub(super) LocalAccess);

impl HostNode for RunningNode {
    fn has_password(&self, user: &str, password: &str) -> bool {
        self.0.has_password(user, password)
    }

    fn allows(&self, caller: &Caller, operation: AclOperation, topic: &str) -> bool {
        self.0.allows(
            &ottla_security::Caller::new(caller.principal.clone(), caller.address),
            operation,
            ottla_security::ResourceType::Topic,
            topic,
        )
    }

    fn allows_group(&self, caller: &Caller, operation: AclOperation, group: &str) -> bool {
        self.0.allows(
            &ottla_security::Caller::new(caller.principal.clone(), caller.address),
            operation,
            ottla_security::ResourceType::Group,
            group,
        )
    }

    fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration {
        self.0.charge(&caller.principal, kind, bytes)
    }

    fn client_id_prefix(&self) -> &'static str {
        LocalAccess::CLIENT_ID_PREFIX
    }

    fn login(&self) -> Result<Security, String> {
        self.0.login()
    }
}

/// It also starts once a webhook exists, so that the first event does not wait for its settings.
pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let proxies = site.config.keys.platform.webhook_proxies.as_deref().unwrap_or_default();
    let protected = site.protected.clone();
    let config = WebhookConfig {
        bootstrap_servers: context.cluster.own().servers().to_owned(),
        node: Arc::new(RunningNode(site.node.local_access())),
        node_id: site.config.node_id,
        tls: context.tls,
        proxies: proxies.parse().map_err(|error| format!("ottla.webhook.proxies: {error}"))?,
        protect_file: Box::new(move |file| protected.add(file)),
    };
    Ok((listener.stand_by(config), Need::Topic(TOPIC.to_owned())))
}
