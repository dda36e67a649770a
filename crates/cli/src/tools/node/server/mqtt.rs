//! MQTT in a node: `ottla.mqtt.listener`.

use std::sync::Arc;

use ottla_broker::Node;
use ottla_config::ServerConfig;
use ottla_gateway::server::mqtt::MqttConfig;
use ottla_gateway::server::{Listener, Standby};

use super::console_tls::{Port, Stores};
use super::rest::{CallersPort, needs_login};
use super::webhooks::{RunningNode, own_address};

/// Opens the port for MQTT if the configuration has a listener for it. If that fails, the node runs without it.
pub(super) fn open(node: &Node, config: &ServerConfig, stores: &Stores) -> Option<Standby> {
    let address = config.keys.platform.mqtt_listener.as_deref().filter(|address| !address.is_empty())?;
    let opened = open_at(node, config, address, stores);
    opened.inspect_err(|reason| tracing::warn!("no MQTT at {address}: {reason}")).ok()
}

fn open_at(node: &Node, config: &ServerConfig, address: &str, stores: &Stores) -> Result<Standby, String> {
    let keys = &config.keys.platform;
    let topics = keys.mqtt_topics.parse().map_err(|error| format!("ottla.mqtt.topics: {error}"))?;
    let Port { host, tls, needs_certificate } = stores.mqtt(address, config)?;
    let bootstrap_servers =
        own_address(config, node.listeners()).ok_or("a controller alone has no topics for it")?;
    let listener = Listener::bind(host).map_err(|error| {
        let hint = "choose another one with --override ottla.mqtt.listener=HOST:PORT";
        format!("it cannot be listened on: {error}; {hint}")
    })?;
    let port = CallersPort { name: "mqtt", address: listener.address(), needs_certificate };
    let needs_login = needs_login(config, node.listeners(), &port)?;
    Ok(listener.stand_by(MqttConfig {
        bootstrap_servers,
        node: Arc::new(RunningNode(node.local_access())),
        node_id: config.node_id,
        topics,
        needs_login,
        allowed_origins: keys.rest_allow_origins.clone().unwrap_or_default(),
        connections_max: usize::try_from(keys.mqtt_connections).unwrap_or_default(),
        offline_bytes_max: usize::try_from(keys.mqtt_offline_bytes).unwrap_or(usize::MAX),
        tls,
    }))
}
