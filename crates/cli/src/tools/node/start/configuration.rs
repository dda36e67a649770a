//! The configuration of a node that has no configuration file.

use std::net::IpAddr;

use ottla_config::{Origin, Written};
use ottla_gateway::rest::LOCAL_PAGES;
use ottla_http::server::ALLOW_HOSTS;

/// The settings that options can change.
pub(super) struct Configuration {
    pub(super) directory: String,
    pub(super) host: String,
    pub(super) port: u16,
}

const EVERY_INTERFACE: [&str; 2] = ["0.0.0.0", "::"];

/// A service beside Kafka, on a node without a configuration file.
pub(super) struct UsualPort {
    /// Its name in `ottla.NAME.listener`.
    pub(super) name: &'static str,
    /// Its name on the start page.
    pub(super) title: &'static str,
    pub(super) port: u16,
}

/// Stands for the file name in the origin of the settings that a node without a file gets.
pub(crate) const DEFAULTS_ORIGIN: &str = "ottla start";

/// The services, in the order of the start page. Each has the port that its clients expect.
pub(super) const SERVICES: [UsualPort; 8] = [
    UsualPort { name: "console", title: "Console", port: 8080 },
    UsualPort { name: "registry", title: "Registry", port: 8081 },
    UsualPort { name: "sql", title: "SQL", port: 8088 },
    UsualPort { name: "query", title: "Queries", port: 5433 },
    UsualPort { name: "connect", title: "Connect", port: 8083 },
    UsualPort { name: "rest", title: "REST", port: 8082 },
    UsualPort { name: "webhook", title: "Webhooks", port: 8084 },
    UsualPort { name: "mqtt", title: "MQTT", port: 1883 },
];

impl UsualPort {
    pub(super) fn key(&self) -> String {
        format!("ottla.{}.listener", self.name)
    }

    /// Its address on a node without logins that listens on `host`. Only registry and SQL follow Kafka to other machines.
    pub(super) fn address(&self, host: &str) -> String {
        let is_loopback = host.parse::<IpAddr>().map_or(host == "localhost", |address| address.is_loopback());
        let follows = matches!(self.name, "registry" | "sql") || self.name == "console" && is_loopback;
        format!("{}:{}", if follows { bracketed(host) } else { "127.0.0.1".to_owned() }, self.port)
    }
}

impl Configuration {
    /// The host by which clients on this machine reach the node, also if it listens on all interfaces.
    pub(super) fn reachable_host(&self) -> &str {
        reachable(&self.host)
    }

    /// The configuration, as a file would have it.
    pub(super) fn to_written(&self) -> Written {
        let (port, controller_port) = (self.port, self.port + 1);
        let (host, reachable) = (bracketed(&self.host), bracketed(self.reachable_host()));
        let values = [
            ("process.roles", "broker,controller".to_owned()),
            ("node.id", "1".to_owned()),
            ("controller.quorum.bootstrap.servers", format!("localhost:{controller_port}")),
            ("controller.listener.names", "CONTROLLER".to_owned()),
            ("listeners", format!("PLAINTEXT://{host}:{port},CONTROLLER://localhost:{controller_port}")),
            (
                "advertised.listeners",
                format!("PLAINTEXT://{reachable}:{port},CONTROLLER://localhost:{controller_port}"),
            ),
            ("log.dirs", self.directory.clone()),
            // A single node holds one replica.
            ("offsets.topic.replication.factor", "1".to_owned()),
            ("share.coordinator.state.topic.replication.factor", "1".to_owned()),
            ("share.coordinator.state.topic.min.isr", "1".to_owned()),
            ("transaction.state.log.replication.factor", "1".to_owned()),
            ("transaction.state.log.min.isr", "1".to_owned()),
            ("ottla.console.connect", "127.0.0.1:8083".to_owned()),
            ("ottla.sql.state.dir", sql_state_of(&self.directory)),
            // The first consumer of a group need not wait for others.
            ("group.initial.rebalance.delay.ms", "0".to_owned()),
        ];
        let mut written = Written::default();
        let values = values.map(|(key, value)| (key.to_owned(), value));
        let services = SERVICES.map(|service| (service.key(), service.address(&self.host)));
        for (index, (key, value)) in values.into_iter().chain(services).enumerate() {
            let origin = Origin::File { name: DEFAULTS_ORIGIN.to_owned(), line: index + 1 };
            written.set(&key, value, origin);
        }
        written
    }
}

/// Lets pages of this machine read the streams of the REST proxy, unless the user has rules for web pages.
pub(super) fn with_local_pages(mut written: Written) -> Written {
    const ORIGINS: &str = "ottla.rest.allow.origins";
    if !written.contains(ORIGINS) && !written.contains(ALLOW_HOSTS) {
        written.set(ORIGINS, LOCAL_PAGES, Origin::File { name: DEFAULTS_ORIGIN.to_owned(), line: 0 });
    }
    written
}

/// The directory for the state of SQL queries. It is beside the data, since Apache Kafka accepts no other directories
/// among the logs.
pub(crate) fn sql_state_of(data: &str) -> String {
    format!("{}-sql", data.trim_end_matches('/'))
}

/// The host by which clients on this machine reach a server on `host`.
pub(super) fn reachable(host: &str) -> &str {
    if EVERY_INTERFACE.contains(&host) { "localhost" } else { host }
}

/// Puts an IPv6 address in brackets.
pub(super) fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

#[cfg(test)]
mod tests {
    use ottla_config::ServerConfig;

    use super::*;

    #[test]
    fn configuration_is_valid_for_any_host() {
        for host in ["127.0.0.1", "0.0.0.0", "::1", "::", "kafka.example"] {
            let configuration =
                Configuration { directory: "/data/ottla".to_owned(), host: host.to_owned(), port: 9092 };
            let config = ServerConfig::from_written(&configuration.to_written());
            let config = config.unwrap_or_else(|errors| panic!("{host}: {errors}"));
            assert_eq!(config.warnings, [""; 0], "{host}");
            assert_eq!(config.log_dirs, ["/data/ottla"]);
            assert_eq!(config.keys.platform.sql_state_dir.as_deref(), Some("/data/ottla-sql"));
            let console = config.keys.platform.console_listener.as_deref();
            assert_eq!(console, Some(if host == "::1" { "[::1]:8080" } else { "127.0.0.1:8080" }));
            let advertised = &config.listeners.advertised_broker[0];
            assert_eq!(advertised.host.as_deref(), Some(configuration.reachable_host()), "{host}");
        }
    }

    #[test]
    fn local_pages_read_streams_unless_the_user_has_rules() {
        let origins = |overrides: &[&str]| {
            let written = with_local_pages(Written::default().with_overrides(overrides.iter().copied()));
            written.text("ottla.rest.allow.origins").map(str::to_owned)
        };
        assert_eq!(origins(&[]).as_deref(), Some("localhost"));
        assert_eq!(origins(&["ottla.rest.allow.origins="]).as_deref(), Some(""));
        assert_eq!(origins(&["ottla.http.allow.hosts=kafka.example"]), None);
    }

    #[test]
    fn package_has_single_node_replication() {
        let packaged = include_str!("../../../../../../packaging/debian/server.properties");
        let configuration =
            Configuration { directory: "/data".to_owned(), host: "::1".to_owned(), port: 9092 };
        let written = configuration.to_written();
        for key in [
            "offsets.topic.replication.factor",
            "share.coordinator.state.topic.replication.factor",
            "share.coordinator.state.topic.min.isr",
            "transaction.state.log.replication.factor",
            "transaction.state.log.min.isr",
        ] {
            assert_eq!(written.text(key), Some("1"), "{key}");
            assert!(packaged.lines().any(|line| line == format!("{key}=1")), "{key}");
        }
    }
}
