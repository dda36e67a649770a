//! Limits on the connections of single hosts.

use super::ServerConfig;
use super::listeners::parse_map;
use crate::address::number_format_message;
use crate::java;

pub(super) const OVERRIDES: &str = "max.connections.per.ip.overrides";

impl ServerConfig {
    /// The names by which browsers may call the node's HTTP ports, separated by commas.
    pub fn http_hosts(&self) -> String {
        let advertised =
            self.listeners.advertised_broker.iter().filter_map(|endpoint| endpoint.host.as_deref());
        advertised.chain([&*self.keys.platform.http_allow_hosts]).collect::<Vec<_>>().join(",")
    }

    /// Hosts or addresses with their own connection limits, which replace `max.connections.per.ip`. The last entry of a
    /// host counts.
    pub fn connections_per_host(&self) -> Vec<(String, i32)> {
        let parsed = parse_overrides(&self.keys.network.max_connections_per_ip_overrides);
        let parsed = parsed.expect("checked when the configuration was resolved");
        parsed.into_iter().map(|(host, max)| (host.to_owned(), max)).collect()
    }
}

pub(super) fn parse_overrides(text: &str) -> Result<Vec<(&str, i32)>, String> {
    let limit = |(host, limit)| {
        let number = java::parse_integer(limit).and_then(|limit| i32::try_from(limit).ok());
        number.map(|number| (host, number)).ok_or_else(|| number_format_message(limit))
    };
    parse_map(OVERRIDES, text)?.into_iter().map(limit).collect()
}
