//! The configuration of each node in a local cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::ensure;
use ottla_config::{Origin, Written};
use ottla_java::Writer;

use super::directory::data_of;
use super::secure::Secure;
use crate::tools::node::start::configuration::{
    SERVICES, UsualPort, bracketed, reachable, sql_state_of, with_local_pages,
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
    pub(super) secure: Option<Secure>,
    /// The listeners of the services that run, each with its name and the id of its node.
    pub(super) services: BTreeMap<(&'static str, u16), String>,
}

/// Each node uses a port for clients and the next one for its controller.
pub(super) const PORTS_PER_NODE: u16 = 2;

/// The replication factor of Kafka's internal topics.
const REPLICAS: u16 = 3;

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

    /// The address of a node's controller. Only with a certificate for another name does it listen there.
    pub(super) fn controller(&self, id: u16) -> String {
        let host = self.secure.as_ref().map_or("localhost", |secure| &secure.host);
        format!("{}:{}", bracketed(host), self.port_of(id) + 1)
    }

    /// The listener that the first node should have for a service; empty for none.
    pub(super) fn wanted_listener(&self, service: &UsualPort) -> String {
        let key = service.key();
        let overridden = Written::default().with_overrides(self.overrides.iter().map(String::as_str));
        match (overridden.text(&key), &self.secure) {
            (Some(listener), _) => listener.to_owned(),
            (None, None) => service.address(&self.host),
            (None, Some(_)) => {
                let scheme = match service.name {
                    "mqtt" => "mqtts",
                    "query" => "postgresql+tls",
                    _ => "https",
                };
                format!("{scheme}://{}:{}", bracketed(&self.host), service.port)
            }
        }
    }

    /// The URL of a node's service for clients on this machine, if it runs.
    pub(super) fn url(&self, name: &'static str, id: u16) -> Option<String> {
        let listener = self.services.get(&(name, id))?;
        let plain = match name {
            "mqtt" => "mqtt",
            "query" => "postgresql",
            _ => "http",
        };
        let (scheme, address) = listener.split_once("://").unwrap_or((plain, listener));
        let (host, port) = address.rsplit_once(':')?;
        Some(format!("{scheme}://{}:{port}", bracketed(reachable(host.trim_matches(['[', ']'])))))
    }

    /// The properties of the administrator's clients and tools, in a secured cluster.
    pub(super) fn of_admin(&self) -> Option<String> {
        let mut writer = Writer::new();
        writer.comment(" Regenerated on every start of ottla --secure.");
        let servers: Vec<String> = (1..=self.count).map(|id| self.address(id)).collect();
        writer.entry("bootstrap.servers", &servers.join(","));
        self.secure.as_ref()?.of_admin().iter().for_each(|(key, value)| writer.entry(key, value));
        for (key, name) in
            [("schema.registry.url", "registry"), ("ottla.sql.url", "sql"), ("ottla.connect.url", "connect")]
        {
            self.url(name, 1).inspect(|url| writer.entry(key, url));
        }
        if self.count > 1 {
            writer.entry(ottla_cli_frame::Service::DISCOVERY_KEY, "true");
        }
        Some(writer.into_text())
    }

    /// The configuration of a node, as its file has it.
    pub(super) fn of_node(&self, id: u16) -> Written {
        let host = bracketed(&self.host);
        let protocol = if self.secure.is_some() { "SASL_SSL" } else { "PLAINTEXT" };
        let voters: Vec<String> =
            (1..=self.count).map(|id| format!("{id}@{}", self.controller(id))).collect();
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
                &format!("{protocol}://{host}:{},CONTROLLER://{}", self.port_of(id), self.controller(id)),
            ),
            (
                "advertised.listeners",
                &format!("{protocol}://{},CONTROLLER://{}", self.address(id), self.controller(id)),
            ),
            ("log.dirs", &data.to_string_lossy()),
            ("default.replication.factor", &replicas),
            ("min.insync.replicas", in_sync),
            ("offsets.topic.replication.factor", &replicas),
            ("share.coordinator.state.topic.replication.factor", &replicas),
            ("share.coordinator.state.topic.min.isr", in_sync),
            ("transaction.state.log.replication.factor", &replicas),
            ("transaction.state.log.min.isr", in_sync),
            ("ottla.sql.state.dir", &sql_state_of(&data.to_string_lossy())),
            // The first consumer of a group need not wait for others.
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let mut values: Vec<_> = values.map(|(key, value)| (key, value.to_owned())).into();
        values.extend(self.secure.iter().flat_map(Secure::of_nodes));
        let connect = self.services.get(&("connect", id)).and_then(|listener| listener.rsplit("://").next());
        values.extend(connect.map(|address| ("ottla.console.connect", address.to_owned())));
        let origin = |line| Origin::File { name: "ottla --nodes".to_owned(), line };
        let mut written = Written::default();
        for (index, (key, value)) in values.into_iter().enumerate() {
            written.set(key, value, origin(index + 1));
        }
        let mut written = written.with_overrides(self.overrides.iter().map(String::as_str));
        for service in SERVICES {
            written.remove(&service.key());
            if let Some(listener) = self.services.get(&(service.name, id)) {
                written.set(service.key(), listener, origin(0));
            }
        }
        if self.secure.is_some() { written } else { with_local_pages(written) }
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
            secure: None,
            services: [(("registry", 2), "0.0.0.0:8181".to_owned())].into(),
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
            assert_eq!(written.contains("ottla.registry.listener"), id == 2);
            assert_eq!(
                configuration.url("registry", id).as_deref(),
                (id == 2).then_some("http://localhost:8181")
            );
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
        assert_eq!([1, 2].map(|index| all.wanted_listener(&SERVICES[index])), ["", "0.0.0.0:8088"]);
        assert!(configuration(3, &["node.id=4"]).check_overrides().is_err());
    }
}
