//! The REST proxy of a node: `ottla.rest.listener`.

use std::sync::Arc;

use ottla_gateway::rest::server::RestConfig;
use ottla_http::server::{Listener, Standby};
use ottla_service::ServiceContext;

use super::webhooks::RunningNode;
use super::{Need, Site};

pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let peer_tls = context.peer_tls;
    let config = RestConfig {
        bootstrap_servers: context.cluster.own().servers().to_owned(),
        node: Arc::new(RunningNode(site.node.local_access())),
        node_id: site.config.node_id,
        peer_tls: Box::new(move || peer_tls.clone().ok_or_else(|| "this port has no TLS".to_owned())),
        schema_registry: context.registry.map(|registry| registry.url),
        needs_login: context.logins.rules().is_required,
        allowed_origins: site.config.keys.platform.rest_allow_origins.clone().unwrap_or_default(),
        tls: context.tls,
    };
    Ok((listener.stand_by(config), Need::Nothing))
}
