//! The configuration of a console, and its interface to the surrounding node.

use std::fmt;
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_connect::connector_config::BuiltInCheck;
use ottla_service::{Peer, ServiceClient, ServiceContext};
use tokio_rustls::rustls;

use crate::Questions;
use crate::core::map_tiles::MapTiles;
use crate::core::masks::Masks;
use crate::core::roles::Roles;

/// Answers the request of another node's console.
pub type ReadSamples = Box<dyn Fn(&[u8]) -> bytes::Bytes + Send + Sync>;

/// The node in whose process the console runs.
pub trait HostNode: Send + Sync {
    /// Values by name, for graphs. Names that end in `-total` are counters.
    fn numbers(&self) -> Vec<(&'static str, f64)>;

    /// The media type and the text of all metrics for Prometheus, in the format that the header `Accept` prefers; none if the node has
    /// stopped.
    fn metrics(&self, accept: &str) -> Option<(&'static str, String)>;

    /// Reads batches of a partition into `buffer`, which it enlarges if necessary. The first batch contains `offset`, and the last one may be
    /// incomplete. Returns the number of bytes: 0 at the end of the partition for consumers, none if the node does not lead the partition.
    /// Does not check whether the user may read it.
    fn read_log(&self, partition: &TopicPartition, offset: i64, buffer: &mut Vec<u8>) -> Option<usize>;

    /// What decides beside the ACLs. No Kafka client can ask for it.
    fn acl_defaults(&self) -> AclDefaults;

    /// The node's id.
    fn id(&self) -> i32;

    /// Lets the broker answer other nodes with the samples of this console.
    fn share_samples(&self, read: ReadSamples);

    /// How the message of a SaslAuthenticate request begins that asks another node for them.
    fn samples_request_prefix(&self) -> &'static [u8];
}

/// The part of an authorizer's configuration that is not in the cluster's ACLs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AclDefaults {
    /// Principals that may do everything: `super.users`.
    pub super_users: Vec<String>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_acls: bool,
}

/// Another cluster that the page can show. Its users have the same roles, and the same fields are hidden.
#[derive(Debug, Clone)]
pub struct OtherCluster {
    /// Its name in the page and in addresses: letters, digits, dots, hyphens and underscores.
    pub name: String,
    /// The cluster.
    pub cluster: ClusterConfig,
    /// Its services.
    pub ports: ServicePorts,
}

/// The services of a cluster. They need not run.
#[derive(Debug, Clone, Default)]
pub struct ServicePorts {
    /// The schema registry.
    pub registry: Option<ServicePort>,
    /// The server for SQL.
    pub sql: Option<ServicePort>,
    /// A Connect worker.
    pub connect: Option<ServicePort>,
}

/// Where a service is.
#[derive(Debug, Clone)]
pub enum ServicePort {
    /// In the surrounding node. It learns who the user is, and applies the ACLs.
    Own(Peer),
    /// Elsewhere. Users who sign in to another cluster call it with their password in place of this client's login.
    Other(ServiceClient),
    /// Elsewhere, with the login of the only user, who could call it without the console. So the console adds no checks of its own.
    Direct(ServiceClient),
}

/// A port of the surrounding node, for the first page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeService {
    /// Its name in `ottla.NAME.listener`.
    pub name: &'static str,
    /// None if it listens on all interfaces, so that a user reaches it where the browser has found the console.
    pub host: Option<String>,
    /// Its port.
    pub port: u16,
    /// Whether it has TLS.
    pub is_encrypted: bool,
}

/// The configuration of a console.
#[derive(Clone)]
pub struct ServerConfig {
    /// The cluster.
    pub cluster: ClusterConfig,
    /// How users sign in.
    pub sign_in: SignIn,
    /// The cluster's services.
    pub ports: ServicePorts,
    /// TLS for the page; none for plain HTTP.
    pub tls: Option<Arc<rustls::ServerConfig>>,
    /// What users may do, beside what the ACLs allow.
    pub roles: Roles,
    /// Fields of messages that only administrators see.
    pub masks: Masks,
    /// The background of maps. Without it, the page asks no other server.
    pub map_tiles: Option<MapTiles>,
    /// Whether the MCP server has the tools that change something.
    pub allows_mcp_changes: bool,
    /// Whether a connector runs without Java.
    pub is_built_in: BuiltInCheck,
    /// Creates a pipeline.
    pub create_pipeline: crate::CreatePipeline,
    /// The surrounding node, unless the console is standalone.
    pub node: Option<Arc<dyn HostNode>>,
    /// The logins of that node, and its clients that act for users. With them, `cluster` only has the address for commands that the
    /// page shows.
    pub context: Option<ServiceContext>,
    /// The other open ports of that node.
    pub services: Vec<NodeService>,
    /// That node's engine for questions, if its build has one.
    pub questions: Option<Arc<dyn Questions>>,
    /// Further clusters.
    pub others: Vec<OtherCluster>,
    /// The provider at which users may sign in, if the console is a node's.
    pub oidc: Option<super::OidcConfig>,
}

/// How Kafka's clients reach the cluster.
#[derive(Debug, Clone)]
pub struct ClusterConfig {
    /// `bootstrap.servers`
    pub bootstrap_servers: String,
    /// Further keys of Kafka's clients, such as `security.protocol`.
    pub settings: Vec<(String, String)>,
}

/// How users sign in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignIn {
    /// Without sign-in: visitors have the rights of anonymous clients.
    None,
    /// With a login of the cluster. Other clusters than that of the node are asked by one of these SASL mechanisms.
    Sasl(Vec<String>),
}

impl fmt::Debug for ServerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, sign_in, ports, tls, roles, masks, others, .. } = self;
        f.debug_struct("ServerConfig")
            .field("cluster", cluster)
            .field("sign_in", sign_in)
            .field("ports", ports)
            .field("has_tls", &tls.is_some())
            .field("roles", roles)
            .field("masks", masks)
            .field("others", others)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
impl ServerConfig {
    /// A standalone console whose cluster does not exist.
    pub(super) fn for_test(sign_in: SignIn) -> Self {
        Self {
            cluster: ClusterConfig { bootstrap_servers: "localhost:1".to_owned(), settings: Vec::new() },
            sign_in,
            ports: ServicePorts::default(),
            tls: None,
            roles: Roles::default(),
            masks: Masks::default(),
            map_tiles: None,
            allows_mcp_changes: false,
            is_built_in: |_| true,
            create_pipeline: |_| Box::pin(std::future::pending()),
            node: None,
            context: None,
            services: Vec::new(),
            questions: None,
            others: Vec::new(),
            oidc: None,
        }
    }
}
