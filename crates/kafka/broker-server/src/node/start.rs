//! The steps of starting a node, in order.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::auto_create::TopicCreator;
use ottla_broker::client_log_limiter::ClientLogLimiter;
use ottla_broker::coordinator::group::{GroupCoordinatorOptions, GroupCoordinators, GroupPublisher};
use ottla_broker::coordinator::share::{ShareCoordinators, SharePublisher};
use ottla_broker::coordinator::transaction::{
    ClusterMembership, MarkerWriter, Membership, TransactionActionRunner, TransactionCoordinatorOptions,
    TransactionCoordinators, TransactionPublisher,
};
use ottla_broker::fetch_sessions::FetchSessions;
use ottla_broker::gates::Gates;
use ottla_broker::health::Health;
use ottla_broker::internode::{ClusterPeers, Links, Peers, RemoteBrokers};
use ottla_broker::io_pool::IoPool;
use ottla_broker::loggers::Loggers;
use ottla_broker::metrics::{IdleShare, MetricsEndpoint, Monitor, RequestMetrics, ServiceMetrics};
use ottla_broker::mirror::{MirrorPublisher, Mirrors};
use ottla_broker::partitions::{
    DirectoryToOpen, LocalLogs, OpenError, OpenPartitions, Opened, Partitions, log_configs,
    replicated_partitions,
};
use ottla_broker::quotas::Quotas;
use ottla_broker::remote::{RemotePublisher, RemoteSettings, RemoteTier};
use ottla_broker::security::{
    AccessControl, Audit, Identities, ListenerSecurity, LocalAccess, NodeLogins, SecurityError,
};
use ottla_broker::share::{SharePartitionManager, SharePartitionPublisher, ShareStates};
use ottla_broker::telemetry::Telemetry;
use ottla_broker::zones::ZonesPublisher;
use ottla_config::{ListenerName, NetworkConfig, ServerConfig, Written};
use ottla_io::Clock;
use ottla_link::SocketOptions;

use ottla_quorum::dead_brokers::Suspects;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::metadata::endpoints;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_quorum::metadata::producer_ids::ProducerIds;
use ottla_quorum::network::Network;
use ottla_quorum::storage::{NodeStorage, random_bytes};
use ottla_quorum::{ControllerHandle, LoadedDirectories, Metadata, MetadataOptions};
use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::api::Listener;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{debug, info, warn};

use super::error::SuperUserError;
use super::publish::{
    CertificatesPublisher, GatesPublisher, NodeSecurity, PartitionsPublisher, QuotasPublisher,
};
use super::serving::{ServingOptions, ServingThreads, buffer_bytes, io_thread_count};
use super::{BoundListener, Node, NodeOptions, StartError, in_use, unsupported};
use crate::net::{self, BindError, BoundSocket};
use crate::probes::{Phase, Probes};

pub(super) fn start(options: NodeOptions) -> Result<Node, StartError> {
    let config = Arc::new(options.config.clone());
    if let Some(unsupported) = unsupported::in_configuration(&config).into_iter().next() {
        return Err(unsupported.into());
    }
    let storage = check_directories(&options, &config)?;
    let sockets = bind_all(&options.written, &config)?;
    let metrics = MetricsEndpoint::bind(&config)?;
    let probes = Probes::open(&config)?;

    let logins = NodeLogins::new(&config)?;
    let audit = Audit::new(&config, &options.clock);
    let access = AccessControl::new(&config, &audit).map_err(SuperUserError)?.map(Arc::new);
    let links = open_links(&options.written, &config, logins.clone()).map_err(StartError::Thread)?;
    let (suspects, suspected) = Suspects::new();
    let suspects = config.keys.quorum.ottla_quick_failover_enable.then_some(suspects);
    let network = QuorumNetwork { links: Arc::<Links>::clone(&links), suspects: suspects.clone() };
    let mut metadata = open_metadata(&options, &config, &storage, &sockets, network)?;
    // The cache is empty until other voters have said which records are committed.
    if let Some(unsupported) = unsupported::in_topics(&metadata.image(), &config).next() {
        return Err(unsupported.into());
    }
    let identities = Identities::new(&config, &metadata.cache(), &options.clock)?;
    metadata.release_lock();

    config.keys.platform.client_racks.parse::<ottla_zones::ClientRacks>().map_err(StartError::ClientRacks)?;
    let opened = open_partitions(&options, &storage, &metadata, &probes)?;
    if let Some(settings) = RemoteSettings::of(&config)? {
        let remote = RemoteTier::open(settings, &opened.partitions, &options.disk, &options.clock)?;
        opened.partitions.set_remote(Arc::new(remote));
    }
    probes.enter(Phase::Registering);
    let directories = loaded_directories(&opened.partitions, opened.previous_broker_epoch);
    let securities = securities(&config, &sockets, &metadata.cache(), &identities)?;
    let parts = Parts::new(&options, &config, &metadata, opened.partitions, links);
    let coordinators = Coordinators::new(&parts);
    let pools = IoPool::start_all(io_thread_count(&options.written, &config));
    let pools: Arc<[IoPool]> = pools.map_err(StartError::Thread)?.into();
    parts.partitions.connect(Arc::clone(&parts.peers), Arc::clone(&pools));
    let broker = Arc::new(broker(
        options.loggers,
        &storage,
        &parts,
        &coordinators,
        NodeSecurity { access, audit, identities },
        suspects,
    ));

    let listeners = sockets.iter().map(BoundListener::of).collect();
    let metrics_address = metrics.as_ref().map(MetricsEndpoint::address);
    let publishers = publishers(&broker, &coordinators, &securities, &logins, &parts.peers);
    let is_controller =
        |name: &&ListenerName| config.listeners.controller_listener_names.contains(&name.to_string());
    let for_clients = securities.iter().filter(|(name, _)| !is_controller(name));
    let access =
        LocalAccess::new(&broker, logins.brokers, for_clients.map(|(_, security)| Arc::clone(security)));
    let (stop, stopped) = watch::channel(false);
    let prober = Arc::clone(&parts.prober);
    let serving =
        ServingOptions { prober, metrics, losses: opened.losses, suspected, stopped, securities, pools };
    let ServingThreads { thread, failure, acceptor } =
        serving.start(&options.written, &broker).map_err(StartError::Thread)?;
    let (for_controllers, for_clients): (Vec<_>, Vec<_>) =
        sockets.into_iter().partition(|socket| socket.listener == Listener::Controller);
    // The quorum needs the controller listeners, and the registration of this broker needs the quorum.
    for_controllers.into_iter().try_for_each(|socket| acceptor.listen(socket))?;
    let (unregistered, metadata) = metadata.start(publishers)?;
    let partitions = Arc::clone(&parts.partitions);
    unregistered.register(&config, directories, Box::new(move |epoch| partitions.set_broker_epoch(epoch)))?;
    broker.identities.follow_directory(&broker).map_err(StartError::Thread)?;
    for_clients.into_iter().try_for_each(|socket| acceptor.listen(socket))?;
    if config.process_roles.broker {
        // Testcontainers waits for Kafka's words before it connects.
        info!("The broker has been unfenced. Transitioning from RECOVERY to RUNNING.");
    }
    probes.enter(Phase::Running { metadata: parts.metadata, controller: parts.controller.clone() });
    Ok(Node {
        listeners,
        metrics_address,
        monitor: Monitor::new(&broker),
        probes,
        logs: LocalLogs::new(&broker),
        access,
        stop,
        failure,
        thread,
        partitions: parts.partitions,
        groups: coordinators.groups,
        transactions: coordinators.transactions,
        share_states: coordinators.share_states,
        shares: coordinators.shares,
        controller: parts.controller,
        dynamic_config: parts.dynamic_config,
        metadata,
        has_controlled_shutdown: config.keys.general.controlled_shutdown_enable,
    })
}

/// Refuses log directories that this node cannot use.
pub(super) fn check_directories(
    options: &NodeOptions,
    config: &Arc<ServerConfig>,
) -> Result<Arc<NodeStorage>, StartError> {
    unsupported::check_zookeeper(&*options.disk, config)?;
    let now = Timestamp(options.clock.now_ms());
    let storage = Arc::new(NodeStorage::open(&*options.disk, config, now, &mut random_bytes)?);
    for (dir, error) in &storage.failed {
        warn!(dir, %error, "log directory cannot be used");
    }
    in_use::check(&*options.disk, config)?;
    Ok(storage)
}

/// The parts of the node that its coordinators need.
struct Parts {
    config: Arc<ServerConfig>,
    dynamic_config: Arc<DynamicConfig>,
    clock: Arc<dyn Clock>,
    metadata: Arc<MetadataCache>,
    controller: ControllerHandle,
    partitions: Arc<Partitions>,
    /// Client of the other nodes.
    peers: Arc<dyn Peers>,
    /// The same for probes.
    prober: Arc<dyn Peers>,
    health: Arc<Health>,
}

impl Parts {
    fn new(
        options: &NodeOptions,
        config: &Arc<ServerConfig>,
        metadata: &Metadata,
        partitions: Arc<Partitions>,
        links: Arc<Links>,
    ) -> Self {
        let health = Arc::new(Health::default());
        let peers = ClusterPeers {
            unanswered: health.unanswered(),
            links,
            metadata: metadata.cache(),
            controller: metadata.handle(),
            listener: config.listeners.inter_broker_listener.to_string(),
            timeout: milliseconds(config.keys.replication.replica_socket_timeout_ms),
        };
        Self {
            config: Arc::clone(config),
            dynamic_config: metadata.config(),
            clock: Arc::clone(&options.clock),
            metadata: metadata.cache(),
            controller: metadata.handle(),
            partitions,
            prober: Arc::new(peers.for_probes()),
            peers: Arc::new(peers),
            health,
        }
    }
}

/// The coordinators of a node, and the parts that they share with the broker.
struct Coordinators {
    groups: Arc<GroupCoordinators>,
    transactions: Arc<TransactionCoordinators>,
    share_states: Arc<ShareCoordinators>,
    shares: Arc<SharePartitionManager>,
    membership: Arc<dyn Membership>,
    markers: Arc<MarkerWriter>,
    producer_ids: Arc<ProducerIds>,
}

impl Coordinators {
    /// Coordinators start when the metadata makes this node a leader.
    fn new(parts: &Parts) -> Self {
        let share_states =
            ShareCoordinators::new(&parts.config, Arc::clone(&parts.partitions), Arc::clone(&parts.clock));
        let states = Arc::new(share_state_client(parts, &share_states));
        let shares = SharePartitionManager::new(
            Arc::clone(&parts.partitions),
            Arc::clone(&parts.metadata),
            Arc::clone(&parts.clock),
            Arc::clone(&states),
        );
        let groups = GroupCoordinators::new(GroupCoordinatorOptions {
            config: Arc::clone(&parts.config),
            partitions: Arc::clone(&parts.partitions),
            clock: Arc::clone(&parts.clock),
            random: Arc::new(random_bytes),
            metadata: Arc::clone(&parts.metadata),
            share_states: states,
        });
        let markers = Arc::new(MarkerWriter::new(
            Arc::clone(&parts.partitions),
            Arc::clone(&groups),
            Arc::clone(&parts.clock),
            Duration::from_millis(parts.config.keys.general.request_timeout_ms.unsigned_abs().into()),
        ));
        let producer_ids = Arc::new(ProducerIds::default());
        let brokers = Arc::new(RemoteBrokers::new(Arc::clone(&parts.peers)));
        let action_runner = TransactionActionRunner::new(
            parts.config.node_id,
            Arc::clone(&parts.metadata),
            Arc::clone(&markers),
            Arc::clone(&producer_ids),
            parts.controller.clone(),
            Arc::clone(&brokers),
        );
        let transactions = TransactionCoordinators::new(TransactionCoordinatorOptions {
            config: Arc::clone(&parts.config),
            partitions: Arc::clone(&parts.partitions),
            clock: Arc::clone(&parts.clock),
            action_runner: Arc::new(action_runner),
        });
        let membership = Arc::new(ClusterMembership {
            node_id: parts.config.node_id,
            local: Arc::clone(&transactions),
            metadata: Arc::clone(&parts.metadata),
            remote: brokers,
        });
        Self { groups, transactions, share_states, shares, membership, markers, producer_ids }
    }
}

/// The client of the share coordinators, on this node and on others.
fn share_state_client(parts: &Parts, local: &Arc<ShareCoordinators>) -> ShareStates {
    ShareStates {
        node_id: parts.config.node_id,
        metadata: Arc::clone(&parts.metadata),
        local: Arc::clone(local),
        peers: Arc::clone(&parts.peers),
        topics: TopicCreator {
            metadata: Arc::clone(&parts.metadata),
            config: Arc::clone(&parts.dynamic_config),
            controller: parts.controller.clone(),
        },
    }
}

/// The state that all connections of the node share.
fn broker(
    loggers: Arc<Loggers>,
    storage: &NodeStorage,
    parts: &Parts,
    coordinators: &Coordinators,
    NodeSecurity { access, audit, identities }: NodeSecurity,
    suspects: Option<Suspects>,
) -> Broker {
    let config = &parts.config;
    let slots = config.keys.general.max_incremental_fetch_session_cache_slots;
    Broker {
        cluster_id: KafkaString::from(storage.cluster_id.as_str()),
        config: Arc::clone(config),
        dynamic_config: Arc::clone(&parts.dynamic_config),
        clock: Arc::clone(&parts.clock),
        metadata: Arc::clone(&parts.metadata),
        controller: parts.controller.clone(),
        producer_ids: Arc::clone(&coordinators.producer_ids),
        partitions: Arc::clone(&parts.partitions),
        groups: Arc::clone(&coordinators.groups),
        membership: Arc::clone(&coordinators.membership),
        transactions: Arc::clone(&coordinators.transactions),
        share_states: Arc::clone(&coordinators.share_states),
        shares: Arc::clone(&coordinators.shares),
        markers: Arc::clone(&coordinators.markers),
        fetch_sessions: FetchSessions::new(usize::try_from(slots).unwrap_or(0)),
        requests: RequestMetrics::new(),
        telemetry: Telemetry::new(config),
        services: ServiceMetrics::default(),
        certificates: Default::default(),
        contracts: Default::default(),
        mirrors: Mirrors::default(),
        idle_share: IdleShare::default(),
        client_log_limiter: ClientLogLimiter::default(),
        loggers,
        suspects,
        health: Arc::clone(&parts.health),
        service_ports: Default::default(),
        service_reports: Default::default(),
        quotas: Arc::new(Quotas::new(config, &parts.clock).with_groups(access.clone())),
        gates: Gates::new(&parts.dynamic_config.current(), &parts.clock),
        access,
        audit,
        identities,
        ticket_key: random_bytes(),
    }
}

/// The publishers that apply changes of the metadata, in order.
fn publishers(
    broker: &Arc<Broker>,
    coordinators: &Coordinators,
    securities: &Securities,
    logins: &NodeLogins,
    peers: &Arc<dyn Peers>,
) -> Vec<Box<dyn MetadataPublisher>> {
    let config = || Arc::clone(&broker.dynamic_config);
    let certificates = CertificatesPublisher::new(
        securities.values().cloned().collect(),
        logins.clone(),
        broker.certificates.clone(),
        config(),
    );
    vec![
        Box::new(PartitionsPublisher::new(Arc::clone(&broker.partitions), config())),
        // Coordinators come after the partitions, since they load their logs.
        Box::new(GroupPublisher(Arc::clone(&coordinators.groups))),
        Box::new(TransactionPublisher(Arc::clone(&coordinators.transactions))),
        Box::new(SharePublisher(Arc::clone(&coordinators.share_states))),
        Box::new(SharePartitionPublisher(Arc::clone(&coordinators.shares))),
        Box::new(MirrorPublisher::new(broker)),
        Box::new(RemotePublisher::new(broker, peers)),
        Box::new(ZonesPublisher::new(broker, peers)),
        Box::new(GatesPublisher::new(Arc::clone(&broker.gates), config())),
        Box::new(certificates),
        Box::new(NodeSecurity {
            access: broker.access.clone(),
            audit: Arc::clone(&broker.audit),
            identities: Arc::clone(&broker.identities),
        }),
        Box::new(QuotasPublisher::new(Arc::clone(&broker.quotas), Arc::clone(&broker.gates))),
    ]
}

/// The security settings of each listener.
pub(super) type Securities = BTreeMap<ListenerName, Arc<ListenerSecurity>>;

fn securities(
    config: &ServerConfig,
    sockets: &[BoundSocket],
    metadata: &Arc<MetadataCache>,
    identities: &Arc<Identities>,
) -> Result<Securities, SecurityError> {
    let security = |socket: &BoundSocket| {
        let security = ListenerSecurity::new(config, &socket.endpoint, metadata, identities)?;
        Ok((socket.endpoint.listener.clone(), Arc::new(security)))
    };
    sockets.iter().map(security).collect()
}

fn bind_all(written: &Written, config: &ServerConfig) -> Result<Vec<BoundSocket>, BindError> {
    bind_each(written, config).collect()
}

/// Binds the sockets one after the other. Clients cannot connect yet.
pub(super) fn bind_each(
    written: &Written,
    config: &ServerConfig,
) -> impl Iterator<Item = Result<BoundSocket, BindError>> {
    let network = &config.keys.network;
    let receive_buffer_bytes =
        buffer_bytes(written, "socket.receive.buffer.bytes", network.socket_receive_buffer_bytes);
    let network = NetworkConfig { socket_receive_buffer_bytes: receive_buffer_bytes, ..network.clone() };
    let brokers = config.listeners.broker_listeners().map(|endpoint| (endpoint, Listener::Broker));
    let controllers =
        config.listeners.controller_listeners().map(|endpoint| (endpoint, Listener::Controller));
    brokers.chain(controllers).map(move |(endpoint, listener)| net::bind(endpoint, listener, &network))
}

fn open_links(written: &Written, config: &ServerConfig, logins: NodeLogins) -> io::Result<Arc<Links>> {
    let quorum = milliseconds(config.keys.quorum.controller_quorum_request_timeout_ms);
    let controller = milliseconds(config.keys.replication.controller_socket_timeout_ms);
    let buffer_bytes = buffer_bytes(
        written,
        "replica.socket.receive.buffer.bytes",
        config.keys.replication.replica_socket_receive_buffer_bytes,
    );
    let receive_buffer_bytes = usize::try_from(buffer_bytes).ok().filter(|bytes| *bytes > 0);
    let socket = SocketOptions { receive_buffer_bytes, ..SocketOptions::default() };
    Links::start(config.node_id, socket, logins, quorum, controller)
}

fn milliseconds(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// How the quorum's thread reaches other nodes.
pub(super) struct QuorumNetwork {
    pub(super) links: Arc<dyn Network>,
    pub(super) suspects: Option<Suspects>,
}

pub(super) fn open_metadata(
    options: &NodeOptions,
    config: &Arc<ServerConfig>,
    storage: &Arc<NodeStorage>,
    sockets: &[BoundSocket],
    network: QuorumNetwork,
) -> Result<Metadata, StartError> {
    let bound: Vec<(String, SocketAddr)> =
        sockets.iter().map(|socket| (socket.endpoint.listener.to_string(), socket.address)).collect();
    Ok(Metadata::open(MetadataOptions {
        written: options.written.clone(),
        config: Arc::clone(config),
        storage: Arc::clone(storage),
        broker_endpoints: endpoints::completed(&config.listeners.advertised_broker, &bound),
        controller_endpoints: endpoints::completed(&config.listeners.advertised_controller, &bound),
        disk: Arc::clone(&options.disk),
        clock: Arc::clone(&options.clock),
        random: Arc::new(random_bytes),
        network: network.links,
        suspects: network.suspects,
    })?)
}

/// Opens the log directories. Recovers the logs after a crash.
fn open_partitions(
    options: &NodeOptions,
    storage: &NodeStorage,
    metadata: &Metadata,
    probes: &Probes,
) -> Result<Opened, OpenError> {
    probes.enter(Phase::Loading { remaining_logs: 0 });
    let config = metadata.config().current();
    let to_open = |path: &String| DirectoryToOpen {
        path: PathBuf::from(path),
        id: storage.directories.get(path).copied(),
    };
    let clock = Arc::clone(&options.clock);
    let started = clock.monotonic();
    let last_logged = Mutex::new(started);
    let opened = Partitions::open(OpenPartitions {
        node_id: config.node_id,
        disk: Arc::clone(&options.disk),
        clock: Arc::clone(&options.clock),
        directories: config.log_dirs.iter().map(to_open).collect(),
        topics: log_configs(&metadata.image(), &config),
        replicated: replicated_partitions(&metadata.image(), config.node_id),
        config,
        progress: &|progress| {
            let (loaded, total) = (progress.loaded, progress.total);
            debug!(dir = %progress.log.dir.display(), loaded, total, "log loaded");
            probes.enter(Phase::Loading { remaining_logs: total.saturating_sub(loaded) });
            let now = clock.monotonic();
            let mut last_logged = last_logged.lock();
            // Recovery after a crash may take minutes.
            if now.saturating_sub(*last_logged) >= PROGRESS_INTERVAL {
                *last_logged = now;
                info!(loaded, total, "loading logs");
            }
        },
    })?;
    let summaries = || opened.summaries.iter().map(|(_, summary)| summary);
    let logs: usize = summaries().map(|summary| summary.logs).sum();
    let mended: usize = summaries().map(|summary| summary.mended.len()).sum();
    let resumed =
        summaries().flat_map(|summary| &summary.mended).filter_map(|log| log.summary.resumed_at).count();
    let elapsed_ms = clock.monotonic().saturating_sub(started).as_millis() as u64;
    info!(logs, mended, resumed, elapsed_ms, "logs are loaded");
    Ok(opened)
}

/// Interval of log lines about the progress of loading.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The log directories for the registration.
fn loaded_directories(partitions: &Partitions, previous_broker_epoch: i64) -> LoadedDirectories {
    let online = partitions.directories().iter().filter(|directory| directory.is_online());
    let cordoned = partitions.directories().iter().filter(|directory| directory.is_cordoned());
    LoadedDirectories {
        online: online.map(|directory| directory.id()).collect(),
        cordoned: cordoned.map(|directory| directory.id()).collect(),
        previous_broker_epoch,
    }
}
