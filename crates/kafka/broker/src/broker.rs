//! The state that all connections of a node share.

use std::fmt;
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_io::Clock;
use ottla_quorum::ControllerHandle;
use ottla_quorum::dead_brokers::Suspects;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::metadata::producer_ids::ProducerIds;
use ottla_record::Timestamp;
use ottla_wire::KafkaString;

use crate::client_log_limiter::ClientLogLimiter;
use crate::contracts::Contracts;
use crate::coordinator::group::GroupCoordinators;
use crate::coordinator::share::ShareCoordinators;
use crate::coordinator::transaction::{MarkerWriter, Membership, TransactionCoordinators};
use crate::fetch_sessions::FetchSessions;
use crate::health::Health;
use crate::loggers::Loggers;
use crate::metrics::{IdleShare, RequestMetrics, ServiceMetrics};
use crate::mirror::Mirrors;
use crate::net::Gates;
use crate::partitions::Partitions;
use crate::quotas::Quotas;
use crate::security::AccessControl;
use crate::share::SharePartitionManager;
use crate::telemetry::Telemetry;

/// The state that all connections of a node share.
pub(crate) struct Broker {
    /// Id of the cluster.
    pub(crate) cluster_id: KafkaString,
    /// The configuration that the node was started with.
    pub(crate) config: Arc<ServerConfig>,
    /// The current configuration, with dynamic values.
    pub(crate) dynamic_config: Arc<DynamicConfig>,
    /// Wall-clock time and monotonic time.
    pub(crate) clock: Arc<dyn Clock>,
    /// The metadata of the cluster.
    pub(crate) metadata: Arc<MetadataCache>,
    /// Client of the controller, which changes the metadata.
    pub(crate) controller: ControllerHandle,
    /// Ids for new producers.
    pub(crate) producer_ids: Arc<ProducerIds>,
    /// The partitions of which this node has a replica.
    pub(crate) partitions: Arc<Partitions>,
    /// The group coordinators of this node.
    pub(crate) groups: Arc<GroupCoordinators>,
    /// The transaction coordinators of this node.
    pub(crate) transactions: Arc<TransactionCoordinators>,
    /// The share coordinators of this node.
    pub(crate) share_states: Arc<ShareCoordinators>,
    /// The share partitions that this node leads, and the sessions of their members.
    pub(crate) shares: Arc<SharePartitionManager>,
    /// Asks transaction coordinators whether a partition is part of a transaction.
    pub(crate) membership: Arc<dyn Membership>,
    /// Writes the markers that end transactions.
    pub(crate) markers: Arc<MarkerWriter>,
    /// Incremental fetch sessions (KIP-227).
    pub(crate) fetch_sessions: FetchSessions,
    /// Metrics of requests.
    pub(crate) requests: RequestMetrics,
    /// Metrics that clients push.
    pub(crate) telemetry: Telemetry,
    /// Metrics of connectors and other services that run in the process.
    pub(crate) services: ServiceMetrics,
    /// The schemas for the contracts of topics.
    pub(crate) contracts: Contracts,
    /// Mirrors of other clusters.
    pub(crate) mirrors: Mirrors,
    /// Measures how busy the IO threads are.
    pub(crate) idle_share: IdleShare,
    /// Limits the log lines that clients cause.
    pub(crate) client_log_limiter: ClientLogLimiter,
    /// The loggers of the process.
    pub(crate) loggers: Arc<Loggers>,
    /// Takes reports of brokers that may have failed; none if only their sessions count.
    pub(crate) suspects: Option<Suspects>,
    /// Silent brokers and stalled disks, as this broker observes them.
    pub(crate) health: Arc<Health>,
    /// Limits on connections.
    pub(crate) gates: Arc<Gates>,
    /// Client quotas.
    pub(crate) quotas: Arc<Quotas>,
    /// The authorizer; none if all clients may do everything.
    pub(crate) access: Option<Arc<AccessControl>>,
    /// Signs the tickets by which the services of this node name their callers to other services. Random for each start.
    pub(crate) ticket_key: [u8; 16],
}

impl Broker {
    /// Wall-clock time.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// Whether request versions in development are enabled.
    pub(crate) fn unstable_api_versions(&self) -> bool {
        self.config.keys.general.unstable_api_versions_enable
    }
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}
