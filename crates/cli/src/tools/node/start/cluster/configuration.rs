//! The configuration of each node in a local cluster.

use std::path::PathBuf;

use anyhow::ensure;
use ottla_config::{Origin, Written};

use super::directory::data_of;
use crate::tools::node::start::configuration::{
    CONNECT_WORKER, MQTT_BROKER, REGISTRY_PORT, REST_PROXY, SQL_PORT, WEBHOOKS, bracketed, console_of,
    reachable, sql_state_of,
};

/// The settings that the nodes share.
pub(super) struct Configuration {
    /// An absolute path.
    pub(super) directory: PathBuf,
    pub(super) host: String,
    /// The port of the first node; the others follow.
    pub(super) port: u16,
    pub(super) count: u16,
    pub(super) overrides: Vec<String>,
    /// Whether the first node runs a schema registry.
    pub(super) has_registry: bool,
}

/// Each node uses a port for clients and the next one for its controller.
pub(super) const PORTS_PER_NODE: u16 = 2;

/// The replication factor of Kafka's internal topics.
const REPLICAS: u16 = 3;

const REGISTRY: &str = "ottla.registry.listener";
const SQL: &str = "ottla.sql.listener";
const CONSOLE: &str = "ottla.console.listener";
const CONNECT: &str = "ottla.connect.listener";
const WEBHOOK: &str = "ottla.webhook.listener";
const REST: &str = "ottla.rest.listener";
const MQTT: &str = "ottla.mqtt.listener";

/// Keys that differ between nodes.
const OWN_KEYS: [&str; 5] =
    ["node.id", "listeners", "advertised.listeners", "log.dirs", "controller.quorum.voters"];

impl Configuration {
    /// Overrides apply to all nodes, so keys that differ between nodes are refused.
    pub(super) fn check_overrides(&self) -> anyhow::Result<()> {
        for text in &self.overrides {
            let key = text.split('=').next().unwrap_or_default();
            ensure!(
                !OWN_KEYS.contains(&key),
                "--override: {key} is different for each node; with --nodes only --host, --port and --dir change it"
            );
        }
        Ok(())
    }

    pub(super) const fn port_of(&self, id: u16) -> u16 {
        self.port + (id - 1) * PORTS_PER_NODE
    }

    /// The address of a node for clients on this machine.
    pub(super) fn address(&self, id: u16) -> String {
        format!("{}:{}", bracketed(reachable(&self.host)), self.port_of(id))
    }

    /// The address of the first node's schema registry, if it has one.
    pub(super) fn registry(&self) -> Option<String> {
        let written = self.of_node(1);
        written.text(REGISTRY).filter(|listener| !listener.is_empty()).map(str::to_owned)
    }

    /// The configuration of a node, as its file has it.
    pub(super) fn of_node(&self, id: u16) -> Written {
        let host = bracketed(&self.host);
        let controller = |id: u16| format!("localhost:{}", self.port_of(id) + 1);
        let voters: Vec<String> = (1..=self.count).map(|id| format!("{id}@{}", controller(id))).collect();
        let data = data_of(&self.directory, id);
        let replicas = self.count.min(REPLICAS).to_string();
        // One replica may be missing while producers continue.
        let in_sync = if self.count < REPLICAS { "1" } else { "2" };
        let values = [
            ("process.roles", "broker,controller"),
            ("node.id", &id.to_string()),
            ("controller.quorum.voters", &voters.join(",")),
            ("controller.listener.names", "CONTROLLER"),
            (
                "listeners",
                &format!("PLAINTEXT://{host}:{},CONTROLLER://{}", self.port_of(id), controller(id)),
            ),
            (
                "advertised.listeners",
                &format!("PLAINTEXT://{},CONTROLLER://{}", self.address(id), controller(id)),
            ),
            ("log.dirs", &data.to_string_lossy()),
            ("default.replication.factor", &replicas),
            ("min.insync.replicas", in_sync),
            ("offsets.topic.replication.factor", &replicas),
            ("share.coordinator.state.topic.replication.factor", &replicas),
            ("share.coordinator.state.topic.min.isr", in_sync),
            ("transaction.state.log.replication.factor", &replicas),
            ("transaction.state.log.min.isr", in_sync),
            (REGISTRY, &format!("{host}:{REGISTRY_PORT}")),
            (SQL, &format!("{host}:{SQL_PORT}")),
            (CONSOLE, &console_of(&self.host)),
            (CONNECT, CONNECT_WORKER),
            ("ottla.console.connect", CONNECT_WORKER),
            (WEBHOOK, WEBHOOKS),
            (REST, REST_PROXY),
            (MQTT, MQTT_BROKER),
            ("ottla.sql.state.dir", &sql_state_of(&data.to_string_lossy())),
            // The first consumer of a group need not wait for others.
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let mut written = Written::default();
        for (index, (key, value)) in values.into_iter().enumerate() {
            written.set(key, value, Origin::File { name: "ottla --nodes".to_owned(), line: index + 1 });
        }
        let mut written = written.with_overrides(self.overrides.iter().map(String::as_str));
        if id > 1 || !self.has_registry {
            written.remove(REGISTRY);
        }
        if id > 1 {
            written.remove(SQL);
            written.remove(CONSOLE);
            written.remove(CONNECT);
            written.remove(WEBHOOK);
            written.remove(REST);
            written.remove(MQTT);
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::ServerConfig;

    use super::*;

    fn configuration(count: u16, overrides: &[&str]) -> Configuration {
        Configuration {
            directory: "/data".into(),
            host: "0.0.0.0".to_owned(),
            port: 9092,
            count,
            overrides: overrides.iter().map(|text| (*text).to_owned()).collect(),
            has_registry: true,
        }
    }

    #[test]
    fn every_node_has_ports_and_data_of_its_own() {
        let configuration = configuration(3, &[]);
        for (id, port) in [(1, 9092), (2, 9094), (3, 9096)] {
            let written = configuration.of_node(id);
            let config = ServerConfig::from_written(&written).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(config.warnings, [""; 0]);
            assert_eq!(config.log_dirs, [format!("/data/node-{id}")]);
            assert_eq!(configuration.address(id), format!("localhost:{port}"));
            assert_eq!(config.quorum_voters.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
            assert_eq!(written.contains(REGISTRY), id == 1);
        }
    }

    #[test]
    fn replication_factor_is_limited_by_nodes() {
        for (count, replicas, in_sync) in [(2, "2", "1"), (3, "3", "2"), (5, "3", "2")] {
            let written = configuration(count, &[]).of_node(1);
            assert_eq!(written.text("default.replication.factor"), Some(replicas));
            assert_eq!(written.text("min.insync.replicas"), Some(in_sync));
        }
    }

    #[test]
    fn overrides_are_for_all_nodes() {
        let all = configuration(3, &["num.partitions=4", "ottla.registry.listener="]);
        all.check_overrides().unwrap();
        assert_eq!(all.of_node(3).text("num.partitions"), Some("4"));
        assert_eq!(all.registry(), None);
        assert!(configuration(3, &["node.id=4"]).check_overrides().is_err());
    }
}
