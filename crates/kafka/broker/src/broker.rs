//! The state that all connections of a node share.

use std::fmt;
use std::sync::{Arc, OnceLock};

use ottla_config::ServerConfig;
use ottla_io::Clock;
use ottla_quorum::ControllerHandle;
use ottla_quorum::dead_brokers::Suspects;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::metadata::producer_ids::ProducerIds;
use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::service_ports::ServicePorts;

use crate::client_log_limiter::ClientLogLimiter;
use crate::contracts::Contracts;
use crate::coordinator::group::GroupCoordinators;
use crate::coordinator::share::ShareCoordinators;
use crate::coordinator::transaction::{MarkerWriter, Membership, TransactionCoordinators};
use crate::fetch_sessions::FetchSessions;
use crate::gates::Gates;
use crate::health::Health;
use crate::loggers::Loggers;
use crate::metrics::{IdleShare, RequestMetrics, ServiceMetrics};
use crate::mirror::Mirrors;
use crate::partitions::Partitions;
use crate::quotas::Quotas;
use crate::security::{AccessControl, Audit, Certificates, Identities};
use crate::service_reports::ServiceReports;
use crate::share::SharePartitionManager;
use crate::telemetry::Telemetry;

/// The state that all connections of a node share.
pub struct Broker {
    /// Id of the cluster.
    pub cluster_id: KafkaString,
    /// The configuration that the node was started with.
    pub config: Arc<ServerConfig>,
    /// The current configuration, with dynamic values.
    pub dynamic_config: Arc<DynamicConfig>,
    /// Wall-clock time and monotonic time.
    pub clock: Arc<dyn Clock>,
    /// The metadata of the cluster.
    pub metadata: Arc<MetadataCache>,
    /// Client of the controller, which changes the metadata.
    pub controller: ControllerHandle,
    /// Ids for new producers.
    pub producer_ids: Arc<ProducerIds>,
    /// The partitions of which this node has a replica.
    pub partitions: Arc<Partitions>,
    /// The group coordinators of this node.
    pub groups: Arc<GroupCoordinators>,
    /// The transaction coordinators of this node.
    pub transactions: Arc<TransactionCoordinators>,
    /// The share coordinators of this node.
    pub share_states: Arc<ShareCoordinators>,
    /// The share partitions that this node leads, and the sessions of their members.
    pub shares: Arc<SharePartitionManager>,
    /// Asks transaction coordinators whether a partition is part of a transaction.
    pub membership: Arc<dyn Membership>,
    /// Writes the markers that end transactions.
    pub markers: Arc<MarkerWriter>,
    /// Incremental fetch sessions (KIP-227).
    pub fetch_sessions: FetchSessions,
    /// Metrics of requests.
    pub requests: RequestMetrics,
    /// Metrics that clients push.
    pub telemetry: Telemetry,
    /// Metrics of connectors and other services that run in the process.
    pub services: ServiceMetrics,
    /// The ports of these services, once they are open.
    pub service_ports: OnceLock<ServicePorts>,
    /// What else these services report.
    pub service_reports: ServiceReports,
    /// The certificates at all ports.
    pub certificates: Certificates,
    /// The schemas for the contracts of topics.
    pub contracts: Contracts,
    /// Mirrors of other clusters.
    pub mirrors: Mirrors,
    /// Measures how busy the IO threads are.
    pub idle_share: IdleShare,
    /// Limits the log lines that clients cause.
    pub client_log_limiter: ClientLogLimiter,
    /// The loggers of the process.
    pub loggers: Arc<Loggers>,
    /// Takes reports of brokers that may have failed; none if only their sessions count.
    pub suspects: Option<Suspects>,
    /// Silent brokers and stalled disks, as this broker observes them.
    pub health: Arc<Health>,
    /// Limits on connections.
    pub gates: Arc<Gates>,
    /// Client quotas.
    pub quotas: Arc<Quotas>,
    /// The authorizer; none if all clients may do everything.
    pub access: Option<Arc<AccessControl>>,
    /// Logins, denials and changes.
    pub audit: Arc<Audit>,
    /// The sources of users.
    pub identities: Arc<Identities>,
    /// Signs the tickets by which the services of this node name their callers to other services. Random for each start.
    pub ticket_key: [u8; 16],
}

impl Broker {
    /// Wall-clock time.
    pub fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// Whether a log directory or the metadata log refuses writes for lack of space.
    pub fn has_full_disk(&self) -> bool {
        self.controller.waits_for_room()
            || self.partitions.directories().iter().any(|directory| directory.is_full())
    }

    /// Whether request versions in development are enabled.
    pub fn unstable_api_versions(&self) -> bool {
        self.config.keys.general.unstable_api_versions_enable
    }
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}
