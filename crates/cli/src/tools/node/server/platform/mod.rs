//! The services beside Kafka that run in a node: one line of [`SERVICES`] and one file each.
//!
//! Their ports are open from the start, but most nodes serve only Kafka's clients. So each service starts with its first
//! connection, or when it has [work](Need) that needs no request.

mod admission;
mod audit;
mod connect;
mod console;
mod group_lag;
mod host_node;
mod memory;
mod mqtt;
mod query;
mod registry;
mod rest;
pub(super) mod secrets;
mod sql;
mod stores;
mod webhooks;

use std::cell::OnceCell;
use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::bail;
use futures_util::future::join_all;
use ottla_broker_server::Node;
use ottla_config::{PlatformConfig, ServerConfig, Written};
use ottla_connect::java::setup::JavaSetup;
use ottla_connect::runtime::{ConnectMetrics, ProtectedFiles, SqlPeer};
use ottla_console::Questions;
use ottla_http::server::{Listener, Standby};
use ottla_service::memory::NodeMemory;
use ottla_service::{Cluster, Keys, Peer, ServiceContext};
use ottla_sql_postgres::views::LocalViews;
use ottla_wire::service_ports::{ServicePort, ServicePorts};

use self::admission::Admission;
use self::audit::AuditWriter;
pub(super) use self::console::read_rules;
pub(super) use self::host_node::reachable;
use self::stores::{HTTP, MQTT, POSTGRES, Stores};
use crate::tools::node::balance;

/// How often to check whether a service of another node has stored the first statement or connector.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How often to check whether clients have sent records. The console's graphs have a point every ten seconds.
const TRAFFIC_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A service beside Kafka.
struct Service {
    /// Its name in `ottla.NAME.listener`, in `listener.name.NAME.ssl.*` and in metrics.
    name: &'static str,
    /// Its name in the log.
    title: &'static str,
    address: fn(&PlatformConfig) -> &Option<String>,
    /// The prefixes of an address with TLS and of one without.
    schemes: [&'static str; 2],
    admission: Admission,
    open: Open,
}

/// Prepares a service at its port.
type Open = fn(&Site<'_>, Listener, ServiceContext) -> Result<(Standby, Need), String>;

/// A service may call those above it, and stops before them.
const SERVICES: [Service; 8] = [
    Service {
        name: "registry",
        title: "schema registry",
        address: |keys| &keys.registry_listener,
        schemes: HTTP,
        admission: Admission::FirstListener,
        open: registry::open,
    },
    Service {
        name: "connect",
        title: "Kafka Connect",
        address: |keys| &keys.connect_listener,
        schemes: HTTP,
        admission: Admission::FirstListener,
        open: connect::open,
    },
    Service {
        name: "sql",
        title: "streaming SQL",
        address: |keys| &keys.sql_listener,
        schemes: HTTP,
        admission: Admission::FirstListener,
        open: sql::open,
    },
    Service {
        name: "query",
        title: "queries",
        address: |keys| &keys.query_listener,
        schemes: POSTGRES,
        admission: Admission::FirstListener,
        open: query::open,
    },
    Service {
        name: "mqtt",
        title: "MQTT",
        address: |keys| &keys.mqtt_listener,
        schemes: MQTT,
        admission: Admission::AllListeners,
        open: mqtt::open,
    },
    Service {
        name: "rest",
        title: "REST proxy",
        address: |keys| &keys.rest_listener,
        schemes: HTTP,
        admission: Admission::AllListeners,
        open: rest::open,
    },
    Service {
        name: "webhook",
        title: "webhooks",
        address: |keys| &keys.webhook_listener,
        schemes: HTTP,
        admission: Admission::Own,
        open: webhooks::open,
    },
    Service {
        name: "console",
        title: "console",
        address: |keys| &keys.console_listener,
        schemes: HTTP,
        admission: Admission::Own,
        open: console::open,
    },
];

/// The names of the services whose ports have TLS.
pub(super) fn encrypted_services(config: &ServerConfig) -> impl Iterator<Item = &'static str> {
    SERVICES.into_iter().filter_map(move |service| {
        let address = (service.address)(&config.keys.platform).as_deref()?;
        (config.process_roles.broker && address.starts_with(service.schemes[0])).then_some(service.name)
    })
}

/// What starts a service, besides a connection.
enum Need {
    Nothing,
    /// This topic exists, in which it has stored work.
    Topic(String),
    /// The same, or a mirror copies the topic.
    TopicOrMirror(String),
    /// Clients send records.
    Records,
}

/// The node, and the services that are open so far.
struct Site<'a> {
    node: &'a Node,
    config: &'a ServerConfig,
    written: &'a Written,
    stores: Stores<'a>,
    memory: NodeMemory,
    /// Files that connectors must neither read nor write.
    protected: ProtectedFiles,
    java: Option<JavaSetup>,
    /// Each with the settings of its port, if that has TLS.
    peers: Vec<(&'static str, Peer, Option<ottla_tls::TlsSettings>)>,
    /// The names of the peers that listen on loopback.
    local_peers: Vec<&'static str>,
    /// Tells sinks the keys of SQL's results, once that service is open.
    sql: Arc<OnceLock<SqlPeer>>,
    /// Connect's `config.storage.topic`, once that service is open.
    connect_topic: Arc<OnceLock<String>>,
    /// Answers the console's questions, once their service is open.
    questions: OnceCell<Arc<dyn Questions>>,
    views: LocalViews,
    connect: ConnectMetrics,
    keys: Option<Keys>,
}

struct OpenService {
    service: &'static Service,
    server: Standby,
    need: Need,
}

/// The services that have a port.
pub(super) struct Platform {
    services: Vec<OpenService>,
    /// Names the sinks for the lag of groups.
    connect: ConnectMetrics,
    audit: Option<AuditWriter>,
    memory: NodeMemory,
}

impl Site<'_> {
    /// The service with this name, if it is open.
    fn peer(&self, name: &str) -> Option<Peer> {
        self.peers.iter().find(|(known, ..)| *known == name).map(|(_, peer, _)| peer.clone())
    }

    fn open(
        &mut self,
        service: &'static Service,
        address: &str,
        cluster: Cluster,
    ) -> Result<OpenService, String> {
        let name = service.name;
        let port = self.stores.port(
            name,
            address,
            service.schemes,
            service.admission.inherits_client_auth(self.config),
        )?;
        let mut listener = Listener::bind(port.host).map_err(|error| {
            format!("cannot listen on this address: {error}; choose another one with --override ottla.{name}.listener=HOST:PORT")
        })?;
        listener.allow_hosts(&self.config.http_hosts());
        let address = listener.address();
        let rules = service.admission.rules(self.config, self.node.listeners(), name, address, &port)?;
        let mut context = ServiceContext::new(name, cluster.clone(), rules);
        context.keys.clone_from(&self.keys);
        context.advertised_host = Some(host_node::advertised_host(self.config, port.host, address));
        (context.tls, context.peer_tls, context.registry) = (port.tls, port.peer_tls, self.peer("registry"));
        let url = format!("{}://{}", context.scheme(), reachable(address));
        let (peer, metrics) = (Peer { url, tls: context.peer_tls.clone(), cluster }, context.metrics.clone());
        let (server, need) = (service.open)(self, listener, context)?;
        if let ("sql", Need::TopicOrMirror(topic)) = (name, &need) {
            self.sql.get_or_init(|| SqlPeer { peer: peer.clone(), command_topic: topic.clone() });
        }
        self.peers.push((name, peer, port.settings));
        if let Some((broker, stores)) = self.node.monitor().broker().zip(port.stores) {
            broker.certificates.watch(name, stores);
        }
        if address.ip().is_loopback() {
            self.local_peers.push(name);
        }
        self.node.monitor().add_service(Box::new(move || metrics.samples()));
        Ok(OpenService { service, server, need })
    }
}

impl Platform {
    /// Opens the ports that the configuration has listeners for. The node runs without a service that cannot be opened, except for a
    /// registry that a configuration file names.
    pub(super) fn open(
        node: &Node,
        config: &ServerConfig,
        written: &Written,
        is_without_file: bool,
        java: Option<JavaSetup>,
        keys: Option<Keys>,
    ) -> anyhow::Result<Self> {
        let protected = ProtectedFiles::default();
        connect::own_files(config, written).into_iter().for_each(|file| protected.add(file));
        let mut site = Site {
            node,
            config,
            written,
            stores: Stores::new(written),
            memory: memory::open(node, config),
            protected,
            java,
            peers: Vec::new(),
            local_peers: Vec::new(),
            sql: Arc::default(),
            questions: OnceCell::new(),
            connect_topic: Arc::default(),
            views: LocalViews::default(),
            connect: ConnectMetrics::default(),
            keys,
        };
        let mut platform = Self {
            services: Vec::new(),
            connect: site.connect.clone(),
            audit: None,
            memory: site.memory.clone(),
        };
        let cluster = host_node::cluster(node, config, &site.memory);
        if let Ok(cluster) = &cluster {
            if let Some((broker, host)) = node.monitor().broker().zip(cluster.node().cloned()) {
                broker
                    .service_reports
                    .masks
                    .get_or_init(|| Box::new(move |caller| host.masks(caller).to_string()));
            }
            platform.audit = AuditWriter::new(node, config, cluster);
            node.check_contracts_by(Arc::new(ottla_registry::SchemaCopy::new(cluster.own().clone())));
        }
        for service in &SERVICES {
            let Service { name, title, .. } = service;
            let Some(address) =
                (service.address)(&config.keys.platform).as_deref().filter(|address| !address.is_empty())
            else {
                continue;
            };
            if !config.process_roles.broker {
                tracing::warn!("ottla.{name}.listener has no effect on a node that is only a controller");
                continue;
            }
            match cluster.clone().and_then(|cluster| site.open(service, address, cluster)) {
                Ok(open) => platform.services.push(open),
                Err(reason) if *name == "registry" && !is_without_file => {
                    bail!("cannot start the {title} at {address} (ottla.registry.listener): {reason}")
                }
                Err(reason) => tracing::warn!("no {title} at {address}: {reason}"),
            }
        }
        if !platform.services.is_empty() {
            platform.memory.reads().start();
        }
        platform.services.reverse();

        if let Some(broker) = node.monitor().broker() {
            let services = platform.services.iter().map(OpenService::port).collect();
            let legacy = config.keys.platform.legacy.join(",").into();
            broker.service_ports.get_or_init(|| ServicePorts { services, legacy });
        }
        Ok(platform)
    }

    /// The name and the URL of each service.
    pub(super) fn urls(&self) -> Vec<(&'static str, String)> {
        let url = |OpenService { service, server, .. }: &OpenService| {
            let [encrypted, plain] = service.schemes;
            (service.name, server.url().replace(HTTP[0], encrypted).replace(HTTP[1], plain))
        };
        self.services.iter().map(url).collect()
    }

    /// Starts each service when it is needed, measures the lag of groups, and balances the cluster if it asks for that.
    pub(super) async fn serve(&mut self, node: &Node) -> Infallible {
        let services = join_all(self.services.iter_mut().map(|open| open.start_when_needed(node)));
        let admin = || {
            host_node::cluster(node, &node.config(), &self.memory)?
                .own()
                .admin(&[])
                .map_err(|error| error.to_string())
        };
        let lag = Box::pin(group_lag::keep_measuring(node, admin, &self.connect));
        let audit = join_all(self.audit.iter_mut().map(|audit| Box::pin(audit.keep_writing())));
        tokio::join!(services, lag, audit, Box::pin(balance::keep_balanced(node, admin))).1
    }

    /// Writes the rest of the audit log, before the node stops.
    pub(super) async fn finish(&mut self) {
        if let Some(audit) = &mut self.audit {
            Box::pin(audit.finish()).await;
        }
    }
}

impl OpenService {
    /// The port as the node reports it to tools.
    fn port(&self) -> ServicePort {
        let address = self.server.address();
        let loopback = if address.ip().is_loopback() { address.ip().to_string() } else { String::new() };
        ServicePort {
            name: self.service.name.into(),
            loopback: loopback.into(),
            port: address.port(),
            is_encrypted: self.server.url().starts_with(HTTP[0]),
        }
    }

    async fn start_when_needed(&mut self, node: &Node) {
        let title = self.service.title;
        tracing::info!(listener = title, address = %self.server.address(), "listening");
        match self.server.start_when(self.need.arises(node)).await {
            Ok(()) => tracing::info!("{title} has started"),
            Err(error) => tracing::error!(%error, "{title} cannot start"),
        }
    }
}

impl Need {
    async fn arises(&self, node: &Node) {
        let has_records = || {
            node.monitor()
                .numbers()
                .iter()
                .any(|(name, number)| *name == "messages-in-total" && *number > 0.0)
        };
        loop {
            let pause = match self {
                Self::Nothing => return pending().await,
                Self::Topic(name) if !node.has_topic(name) => TOPIC_CHECK_INTERVAL,
                Self::TopicOrMirror(name) if !node.has_topic(name) && !node.mirrors_topic(name) => {
                    TOPIC_CHECK_INTERVAL
                }
                Self::Records if !has_records() => TRAFFIC_CHECK_INTERVAL,
                Self::Topic(_) | Self::TopicOrMirror(_) | Self::Records => return,
            };
            tokio::time::sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_open_after_those_that_they_call() {
        let position = |name| SERVICES.iter().position(|service| service.name == name).unwrap();
        assert!(["registry", "connect", "sql", "query", "console"].map(position).is_sorted());
    }
}
