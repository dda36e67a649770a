//! Changes of open listeners.

use std::collections::BTreeSet;

use super::threads;
use crate::address::ListenerName;
use crate::broker::NetworkConfig;
use crate::layers;
use crate::server::ServerConfig;
use crate::written::Written;

/// Checks the limits on connections and threads, for the node and for each listener of clients and brokers. Unlike
/// Kafka, this refuses 0 connections for the node, which would lock out all clients even if the listeners allow some.
pub(super) fn check_limits(old: &ServerConfig, new: &ServerConfig) -> Result<(), String> {
    check_connections(&old.keys.network, &new.keys.network)?;
    for endpoint in old.listeners.broker_listeners() {
        let of_listener = |config: &ServerConfig| config.for_listener(&endpoint.listener);
        // An invalid value in the file is ignored, as at the start of the node.
        let (Ok(old), Ok(new)) = (of_listener(old), of_listener(new)) else { continue };
        check_connections(&old.network, &new.network)?;
        threads::check(
            "num.network.threads",
            old.network.num_network_threads,
            new.network.num_network_threads,
        )?;
    }
    Ok(())
}

/// With a limit of 0, no client could connect to undo the change.
fn check_connections(old: &NetworkConfig, new: &NetworkConfig) -> Result<(), String> {
    let limits = |config: &NetworkConfig| [config.max_connections, config.max_connection_creation_rate];
    if limits(old) == limits(new) {
        return Ok(());
    }
    match layers::LIMITS_OF_CONNECTIONS.iter().zip(limits(new)).find(|(_, limit)| *limit <= 0) {
        None => Ok(()),
        Some((name, limit)) => Err(format!("Invalid {name} {limit}")),
    }
}

/// Checks which listeners change. That each has a protocol was checked when the new values were resolved.
pub(super) fn check(old: &ServerConfig, new: &ServerConfig) -> Result<(), String> {
    let names = |config: &ServerConfig| -> BTreeSet<ListenerName> {
        config.listeners.listeners.iter().map(|endpoint| endpoint.listener.clone()).collect()
    };
    let shown = |names: &BTreeSet<ListenerName>| {
        let names: Vec<String> = names.iter().map(|name| format!("ListenerName({name})")).collect();
        format!("Set({})", names.join(", "))
    };
    let (old_names, new_names) = (names(old), names(new));
    let advertised: BTreeSet<ListenerName> =
        old.listeners.advertised_broker.iter().map(|endpoint| endpoint.listener.clone()).collect();
    if !advertised.is_subset(&new_names) {
        return Err(format!(
            "Advertised listeners '{}' must be a subset of listeners '{}'",
            shown(&advertised),
            shown(&new_names)
        ));
    }
    for name in new_names.intersection(&old_names) {
        if fixed(&old.written_for_listener(name)) != fixed(&new.written_for_listener(name)) {
            return Err(format!(
                "Configs cannot be updated dynamically for existing listener ListenerName({name}), restart broker or \
                 create a new listener for update"
            ));
        }
        if old.listeners.security_protocols.get(name) != new.listeners.security_protocols.get(name) {
            return Err(format!(
                "Security protocol cannot be updated for existing listener ListenerName({name})"
            ));
        }
    }
    Ok(())
}

/// Those of a listener's own keys that cannot change while it is open.
fn fixed(own: &Written) -> Vec<(&str, &str)> {
    let texts = own.iter().map(|(name, value)| (name, value.text.as_str()));
    texts.filter(|(name, _)| !layers::can_change_for_listener(name)).collect()
}
