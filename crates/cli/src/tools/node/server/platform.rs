//! The servers that are clients of the node: schema registry, streaming SQL, Kafka Connect, webhooks, REST proxy, MQTT and console.
//!
//! Their ports are open from the start, but most nodes serve only Kafka's clients. So each server starts with its first
//! connection, and streaming SQL and Kafka Connect also if the cluster has stored statements or connectors, which must run
//! without a request. The server for webhooks also starts once a webhook exists, so that the first event does not wait for its settings, that for
//! MQTT once there are sessions, since clients may have left a will, and the console once clients send records, since its graphs show the traffic before a visit.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use ottla_broker::{Monitor, Node};
use ottla_config::{ServerConfig, Written};
use ottla_connect::java_command::JavaSetup;
use ottla_connect::runtime::ProtectedFiles;
use ottla_console::server::Standby;
use ottla_gateway::mqtt::SESSIONS_TOPIC;
use ottla_gateway::webhook::TOPIC as WEBHOOKS_TOPIC;

use super::console_tls::Stores;
use super::{connect, console, mqtt, registry, rest, sql, webhooks};

/// How often to check whether a server of another node has stored the first statement or connector.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How often to check whether clients have sent records. The console's graphs have a point every ten seconds.
const TRAFFIC_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The servers, in the order in which they are stopped.
pub(super) struct Platform {
    console: Option<Standby>,
    webhooks: Option<Standby>,
    rest: Option<Standby>,
    mqtt: Option<Standby>,
    connect: Option<connect::WaitingConnect>,
    sql: Option<sql::WaitingSql>,
    registry: Option<Standby>,
}

impl Platform {
    /// Opens the ports that the configuration has listeners for.
    pub(super) fn open(
        node: &Node,
        config: &ServerConfig,
        stores: Stores,
        written: &Written,
        is_without_file: bool,
        java: Option<JavaSetup>,
    ) -> anyhow::Result<Self> {
        let listeners = node.listeners();
        let registry = registry::open(config, listeners, is_without_file)?;
        let sql = sql::open(config, listeners, sql::providers(written), registry.as_ref());
        let protected = ProtectedFiles::default();
        connect::own_files(config, written).into_iter().for_each(|file| protected.add(file));
        let connect = connect::open(
            config,
            protected.clone(),
            listeners,
            registry.as_ref().map(Standby::address),
            java,
            &node.monitor(),
        );
        let neighbours = console::Neighbours {
            registry: registry.as_ref().map(Standby::address),
            sql: sql.as_ref().map(|sql| sql.server.address()),
            node: console::RunningNode {
                monitor: node.monitor(),
                logs: node.local_logs(),
                acl_defaults: console::acl_defaults(config),
                servers: webhooks::own_address(config, listeners).unwrap_or_default(),
                access: node.local_access(),
            },
        };
        let webhooks = webhooks::open(node, config, &stores, protected);
        let rest = rest::open(node, config, &stores, registry.as_ref().map(Standby::address));
        let mqtt = mqtt::open(node, config, &stores);
        let console = console::open(config, listeners, stores, neighbours);
        let mut platform = Self { console, webhooks, rest, mqtt, connect, sql, registry };
        platform.allow_hosts(config);
        Ok(platform)
    }

    /// Lets browsers call the servers by the names of the configuration.
    fn allow_hosts(&mut self, config: &ServerConfig) {
        let Self { console, webhooks: _, rest, mqtt: _, connect, sql, registry } = self;
        let plain = [console, rest, registry].map(Option::as_mut);
        let waiting =
            [connect.as_mut().map(|connect| &mut connect.server), sql.as_mut().map(|sql| &mut sql.server)];
        for server in plain.into_iter().chain(waiting).flatten() {
            server.allow_hosts(&config.http_hosts());
        }
    }

    /// The console's URL, if it has a port.
    pub(super) fn console_url(&self) -> Option<String> {
        self.console.as_ref().map(Standby::url)
    }

    /// Starts each server when it is needed.
    pub(super) async fn serve(&mut self, node: &Node) -> Infallible {
        let Self { console, webhooks, rest, mqtt, connect, sql, registry } = self;
        let console = async {
            if let Some(server) = console {
                start_when("console", server, until_records_arrive(node.monitor())).await;
            }
        };
        let webhooks = async {
            if let Some(server) = webhooks {
                start_when("webhooks", server, until_topic_exists(node, WEBHOOKS_TOPIC)).await;
            }
        };
        let rest = async {
            if let Some(server) = rest {
                start_when("the REST proxy", server, pending()).await;
            }
        };
        let mqtt = async {
            if let Some(server) = mqtt {
                start_when("MQTT", server, until_topic_exists(node, SESSIONS_TOPIC)).await;
            }
        };
        let connect = async {
            if let Some(connect::WaitingConnect { server, configs_topic }) = connect {
                start_when("Kafka Connect", server, until_topic_exists(node, configs_topic)).await;
            }
        };
        let sql = async {
            if let Some(sql::WaitingSql { server, command_topic }) = sql {
                start_when("streaming SQL", server, until_topic_exists(node, command_topic)).await;
            }
        };
        let registry = async {
            if let Some(server) = registry {
                start_when("schema registry", server, pending()).await;
            }
        };
        tokio::join!(console, webhooks, rest, mqtt, connect, sql, registry);
        pending().await
    }
}

async fn start_when(name: &str, server: &mut Standby, needed: impl Future<Output = ()>) {
    tracing::info!(listener = name, address = %server.address(), "listening");
    match server.start_when(needed).await {
        Ok(()) => tracing::info!("{name} has started"),
        Err(error) => tracing::error!(%error, "{name} cannot start"),
    }
}

async fn until_topic_exists(node: &Node, name: &str) {
    while !node.has_topic(name) {
        tokio::time::sleep(TOPIC_CHECK_INTERVAL).await;
    }
}

async fn until_records_arrive(monitor: Monitor) {
    let have_arrived =
        || monitor.numbers().iter().any(|(name, number)| *name == "messages-in-total" && *number > 0.0);
    while !have_arrived() {
        tokio::time::sleep(TRAFFIC_CHECK_INTERVAL).await;
    }
}
