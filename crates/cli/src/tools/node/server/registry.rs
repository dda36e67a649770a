//! The schema registry of a node: `ottla.registry.listener`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::Context;
use ottla_broker::BoundListener;
use ottla_config::ServerConfig;
use ottla_registry::server::{Listener, ServerConfig as RegistryConfig, Standby, Storage, TopicConfig};

/// Opens the registry's port if the configuration has a listener for it. It stores schemas in the node's own cluster.
pub(super) fn open(
    config: &ServerConfig,
    listeners: &[BoundListener],
    is_optional: bool,
) -> anyhow::Result<Option<Standby>> {
    let address = config.keys.platform.registry_listener.as_deref();
    let Some(address) = address.filter(|address| !address.is_empty()) else { return Ok(None) };
    let is_controller =
        |listener: &&BoundListener| config.listeners.controller_listener_names.contains(&listener.name);
    let Some(broker) = listeners.iter().find(|listener| !is_controller(listener)) else {
        tracing::warn!("ottla.registry.listener has no effect: a controller alone keeps no schemas");
        return Ok(None);
    };
    let listener = match Listener::bind(address) {
        Ok(listener) => listener,
        Err(error) if is_optional => {
            let hint = "choose another one with --override ottla.registry.listener=HOST:PORT";
            tracing::warn!(%error, "no schema registry: {address} cannot be listened on; {hint}");
            return Ok(None);
        }
        Err(error) => {
            return Err(error)
                .context(format!("cannot listen on {address} for schemas (ottla.registry.listener)"));
        }
    };
    let topic = TopicConfig::new(reachable(broker.address).to_string());
    Ok(Some(listener.stand_by(RegistryConfig::new(address, Storage::Topic(topic)))))
}

/// The address by which this machine reaches a listener, also if that listens on all interfaces.
pub(super) fn reachable(address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        (IpAddr::V4(Ipv4Addr::LOCALHOST), address.port()).into()
    } else {
        address
    }
}
