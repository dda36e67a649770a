//! Webhooks in a node: `ottla.webhook.listener`.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{BoundListener, LocalAccess, Node};
use ottla_config::{Endpoint, ServerConfig};
use ottla_connect::runtime::ProtectedFiles;
use ottla_gateway::server::{Listener, ServerConfig as WebhookConfig, Standby};
use ottla_gateway::{Caller, HostNode};
use ottla_link::Security;
use ottla_security::{AclOperation, QuotaKind};

use super::console_tls::{Port, Stores};
use super::registry::reachable;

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

/// Opens the port for webhooks if the configuration has a listener for them. If that fails, the node runs without it.
pub(super) fn open(
    node: &Node,
    config: &ServerConfig,
    stores: &Stores,
    protected: ProtectedFiles,
) -> Option<Standby> {
    let address = config.keys.platform.webhook_listener.as_deref().filter(|address| !address.is_empty())?;
    let opened = open_at(node, config, address, stores, protected);
    opened.inspect_err(|reason| tracing::warn!("no webhooks at {address}: {reason}")).ok()
}

fn open_at(
    node: &Node,
    config: &ServerConfig,
    address: &str,
    stores: &Stores,
    protected: ProtectedFiles,
) -> Result<Standby, String> {
    let Port { host, tls, .. } = stores.webhooks(address)?;
    let bootstrap_servers =
        own_address(config, node.listeners()).ok_or("a controller alone has no topics for them")?;
    let proxies = config.keys.platform.webhook_proxies.as_deref().unwrap_or_default();
    let proxies = proxies.parse().map_err(|error| format!("ottla.webhook.proxies: {error}"))?;
    let listener = Listener::bind(host).map_err(|error| {
        let hint = "choose another one with --override ottla.webhook.listener=HOST:PORT";
        format!("it cannot be listened on: {error}; {hint}")
    })?;
    Ok(listener.stand_by(WebhookConfig {
        bootstrap_servers,
        node: Arc::new(RunningNode(node.local_access())),
        node_id: config.node_id,
        tls,
        proxies,
        protect_file: Box::new(move |file| protected.add(file)),
    }))
}

/// The address at which the node reaches itself as other brokers do. With TLS that is the advertised one, since the certificate is
/// for its name.
pub(super) fn own_address(config: &ServerConfig, listeners: &[BoundListener]) -> Option<String> {
    let name = &config.listeners.inter_broker_listener;
    if config.listeners.inter_broker_security_protocol.uses_tls() {
        let endpoint = config.listeners.advertised_broker.iter().find(|endpoint| endpoint.listener == *name);
        if let Some(Endpoint { host: Some(host), port: port @ 1.., .. }) = endpoint {
            let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
            return Some(format!("{host}:{port}"));
        }
    }
    let bound = listeners.iter().find(|listener| listener.name == name.to_string())?;
    Some(reachable(bound.address).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own_address_with(protocol: &str) -> Option<String> {
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=CLIENTS://:1,INTERNAL://:2\nadvertised.listeners=CLIENTS://a.example:1,INTERNAL://b.example:22\n\
             listener.security.protocol.map=CLIENTS:PLAINTEXT,INTERNAL:{protocol},CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=INTERNAL\ncontroller.quorum.bootstrap.servers=localhost:9\nlog.dirs=/data\n"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let bound =
            |name: &str, port| BoundListener { name: name.to_owned(), address: ([0, 0, 0, 0], port).into() };
        own_address(&config, &[bound("CLIENTS", 1), bound("INTERNAL", 2)])
    }

    #[test]
    fn node_reaches_itself_as_brokers_do() {
        assert_eq!(own_address_with("PLAINTEXT").as_deref(), Some("127.0.0.1:2"));
        assert_eq!(own_address_with("SSL").as_deref(), Some("b.example:22"));
    }
}
