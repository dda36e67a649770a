//! The REST proxy of a node: `ottla.rest.listener`.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_broker::{BoundListener, Node};
use ottla_config::{Endpoint, SecurityProtocol, ServerConfig};
use ottla_gateway::server::rest::RestConfig;
use ottla_gateway::server::{Listener, Standby};

use super::console::acl_defaults;
use super::console_tls::{Port, Stores};
use super::registry::reachable;
use super::webhooks::{RunningNode, own_address};

/// Opens the port of the REST proxy if the configuration has a listener for it. If that fails, the node runs without it.
pub(super) fn open(
    node: &Node,
    config: &ServerConfig,
    stores: &Stores,
    registry: Option<SocketAddr>,
) -> Option<Standby> {
    let address = config.keys.platform.rest_listener.as_deref().filter(|address| !address.is_empty())?;
    let opened = open_at(node, config, address, stores, registry);
    opened.inspect_err(|reason| tracing::warn!("no REST proxy at {address}: {reason}")).ok()
}

fn open_at(
    node: &Node,
    config: &ServerConfig,
    address: &str,
    stores: &Stores,
    registry: Option<SocketAddr>,
) -> Result<Standby, String> {
    let Port { host, tls, needs_certificate } = stores.rest(address, config)?;
    let bootstrap_servers =
        own_address(config, node.listeners()).ok_or("a controller alone has no topics for it")?;
    let listener = Listener::bind(host).map_err(|error| {
        let hint = "choose another one with --override ottla.rest.listener=HOST:PORT";
        format!("it cannot be listened on: {error}; {hint}")
    })?;
    let port = CallersPort { name: "rest", address: listener.address(), needs_certificate };
    let needs_login = needs_login(config, node.listeners(), &port)?;
    Ok(listener.stand_by(RestConfig {
        bootstrap_servers,
        node: Arc::new(RunningNode(node.local_access())),
        node_id: config.node_id,
        peer_tls: stores.rest_peers(),
        schema_registry: registry.map(|address| format!("http://{}", reachable(address))),
        needs_login,
        allowed_origins: config.keys.platform.rest_allow_origins.clone().unwrap_or_default(),
        tls,
    }))
}

/// The port of the REST proxy or of MQTT.
pub(super) struct CallersPort {
    /// Its name in the keys of the configuration.
    pub(super) name: &'static str,
    pub(super) address: SocketAddr,
    pub(super) needs_certificate: bool,
}

/// Whether callers must log in, which they do if Kafka's clients can. Otherwise they are `User:ANONYMOUS`, and the port stays closed if
/// that would give other machines more than Kafka's listeners for clients do.
pub(super) fn needs_login(
    config: &ServerConfig,
    listeners: &[BoundListener],
    port: &CallersPort,
) -> Result<bool, String> {
    if config.listeners.broker_listeners().any(|endpoint| endpoint.security_protocol.uses_sasl()) {
        return Ok(true);
    }
    let name = port.name;
    if port.needs_certificate && !config.keys.general.authorizer_class_name.is_empty() {
        tracing::warn!(
            "callers at ottla.{name}.listener have the rights of User:ANONYMOUS, not those of their certificates"
        );
    }
    if port.address.ip().is_loopback() || admits_anonymous_clients(config, listeners) {
        return Ok(false);
    }
    let local = format!("ottla.{name}.listener=127.0.0.1:{}", port.address.port());
    if !port.needs_certificate {
        return Err(format!(
            "other machines can connect to this address, and the node has no SASL listener for callers to log in; set {local}, \
             or use TLS with listener.name.{name}.ssl.client.auth=required"
        ));
    }
    if acl_defaults(config).super_users.iter().any(|user| user == "User:ANONYMOUS") {
        return Err(format!(
            "each caller with a certificate would be User:ANONYMOUS, which is in super.users; add a SASL listener for callers to log \
             in, or set {local}"
        ));
    }
    Ok(false)
}

/// Whether clients on other machines reach Kafka without a login. Beside a listener that requires certificates, the inter-broker
/// listener is for nodes alone.
fn admits_anonymous_clients(config: &ServerConfig, listeners: &[BoundListener]) -> bool {
    let requires_certificates = |endpoint: &Endpoint| {
        endpoint.security_protocol == SecurityProtocol::Ssl
            && config
                .for_listener(&endpoint.listener)
                .is_ok_and(|keys| keys.ssl.ssl_client_auth == "required")
    };
    let has_certificates = config.listeners.broker_listeners().any(requires_certificates);
    config.listeners.broker_listeners().any(|endpoint| {
        let is_internal = has_certificates && endpoint.listener == config.listeners.inter_broker_listener;
        let name = endpoint.listener.to_string();
        let is_reached =
            listeners.iter().any(|bound| bound.name == name && !bound.address.ip().is_loopback());
        endpoint.security_protocol == SecurityProtocol::Plaintext && is_reached && !is_internal
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: [u8; 4] = [127, 0, 0, 1];
    const ALL: [u8; 4] = [0, 0, 0, 0];

    fn port(address: [u8; 4]) -> CallersPort {
        CallersPort { name: "rest", address: (address, 8082).into(), needs_certificate: false }
    }

    /// The answer on a node whose listeners have these protocols and this address. The first one is for brokers.
    fn needs_login_with(protocols: &[&str], more: &str, kafka: [u8; 4], port: &CallersPort) -> Option<bool> {
        let each =
            |entry: &dyn Fn(usize) -> String| (0..protocols.len()).map(entry).collect::<Vec<_>>().join(",");
        let listeners = each(&|index| format!("L{index}://a.example:1{index}"));
        let map = each(&|index| format!("L{index}:{}", protocols[index]));
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlisteners={listeners}\n\
             inter.broker.listener.name=L0\nlistener.security.protocol.map={map},CONTROLLER:PLAINTEXT\n\
             controller.quorum.bootstrap.servers=localhost:9\nlog.dirs=/data\n{more}\n"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let bound =
            ["L0", "L1"].map(|name| BoundListener { name: name.to_owned(), address: (kafka, 1).into() });
        needs_login(&config, &bound, port).ok()
    }

    #[test]
    fn callers_log_in_as_kafkas_clients_do() {
        assert_eq!(needs_login_with(&["SASL_PLAINTEXT"], "", ALL, &port(LOCAL)), Some(true));
        assert_eq!(needs_login_with(&["PLAINTEXT"], "", LOCAL, &port(LOCAL)), Some(false));
        assert_eq!(needs_login_with(&["PLAINTEXT"], "", ALL, &port(ALL)), Some(false));
        assert_eq!(needs_login_with(&["PLAINTEXT"], "", LOCAL, &port(ALL)), None);
        assert_eq!(needs_login_with(&["SSL"], "", ALL, &port(ALL)), None);
    }

    #[test]
    fn internal_plaintext_listener_beside_certificates() {
        let (protocols, required) = (["PLAINTEXT", "SSL"], "ssl.client.auth=required");
        assert_eq!(needs_login_with(&protocols, "", ALL, &port(ALL)), Some(false));
        assert_eq!(needs_login_with(&protocols, required, ALL, &port(ALL)), None);
        let with_certificates = CallersPort { needs_certificate: true, ..port(ALL) };
        assert_eq!(needs_login_with(&protocols, required, ALL, &with_certificates), Some(false));
        let more = format!("{required}\nsuper.users=User:ANONYMOUS");
        assert_eq!(needs_login_with(&protocols, &more, ALL, &with_certificates), None);
    }
}
