//! [`Metadata`]: opens the metadata log of a node, starts the threads and registers the broker.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ottla_config::{Endpoint, Layers, ServerConfig, Written};
use ottla_controller::features::features_of_node;
use ottla_controller::image::{MetadataImage, MetadataLoader, ReplayError};
use ottla_controller::{Controller, ControllerOptions};
use ottla_io::{Clock, Disk, DiskLock};
use ottla_log::error::DiskError;
use ottla_log::paths::LOCK;
use ottla_raft::{Raft, SnapshotId};
use ottla_record::{Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::metadata::MetadataRecord;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};

use super::MetadataFailure;
use super::handle::{Command, ControllerHandle, INBOX_MAX, WeakInbox};
use super::log::{Damage, InitialState, MetadataLog, MetadataLogOptions, OpenMetadataLogError};
use super::network::Network;
use super::thread::QuorumThread;
use super::voters::{self, QuorumError};
use crate::dead_brokers::Suspects;
use crate::metadata::cache::MetadataCache;
use crate::metadata::config::DynamicConfig;
use crate::metadata::follower::{Follower, FollowerOptions, MetadataPublisher, RegistrationNotifier};
use crate::metadata::snapshots::{SnapshotLimits, Snapshots};
use crate::registration::{self, BrokerIdentity, Registration, RegistrationError};
use crate::storage::NodeStorage;

/// Source of random bytes for several threads.
pub type RandomSource = Arc<dyn Fn() -> [u8; 16] + Send + Sync>;

/// Options of [`Metadata::open`].
pub struct MetadataOptions {
    /// The configuration file.
    pub written: Written,
    /// The configuration, resolved from the file.
    pub config: Arc<ServerConfig>,
    /// The checked log directories of this node.
    pub storage: Arc<NodeStorage>,
    /// Advertised listeners of this broker, with hosts and ports.
    pub broker_endpoints: Vec<Endpoint>,
    /// Advertised listeners of this controller, with hosts and ports.
    pub controller_endpoints: Vec<Endpoint>,
    /// The disk with the log directories.
    pub disk: Arc<dyn Disk>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Random bytes for ids.
    pub random: RandomSource,
    /// Sends requests to other nodes.
    pub network: Arc<dyn Network>,
    /// Takes brokers that may have ended. `None` to fence them only after their session timeout.
    pub suspects: Option<Suspects>,
}

/// The log directories of a broker after its partitions are loaded.
#[derive(Debug, Clone, Default)]
pub struct LoadedDirectories {
    /// Ids of the usable directories.
    pub online: Vec<Uuid>,
    /// Ids of directories that get no new replicas.
    pub cordoned: Vec<Uuid>,
    /// The epoch of the broker before its clean shutdown; -1 after an unclean one.
    pub previous_broker_epoch: i64,
}

/// The metadata log cannot be opened, or the broker cannot be registered.
#[derive(Debug, Error)]
#[expect(missing_docs, reason = "the message says it")]
pub enum StartMetadataError {
    #[error("{} is locked: another process uses the directory", _0.display())]
    Locked(PathBuf),
    #[error(
        "{0}. The file is unchanged. If other voters have the metadata log, run `ottla recover rejoin \
         --config FILE`. If this node is the only voter, run `ottla recover quorum --config FILE`: it \
         saves a copy of the log, and recovers newer topics from the log directories"
    )]
    Damaged(Damage),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Open(#[from] OpenMetadataLogError),
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    #[error(transparent)]
    Failure(#[from] MetadataFailure),
    #[error(transparent)]
    Refused(#[from] RegistrationError),
    #[error("a metadata thread has stopped: {0}")]
    Ended(Arc<str>),
    #[error("cannot start a metadata thread: {0}")]
    Thread(#[source] io::Error),
}

/// The opened metadata of a node. An only voter already leads, and has written the first records of a new cluster.
pub struct Metadata {
    quorum: QuorumThread,
    follower: Follower,
    handle: ControllerHandle,
    inbox: mpsc::Receiver<Command>,
    commands: mpsc::UnboundedReceiver<registration::Command>,
    config: Arc<DynamicConfig>,
    /// The image of the whole log on this disk, including uncommitted records. It suffices to open partitions.
    provisional: Arc<MetadataImage>,
    identity: BrokerIdentity,
    lock: Option<Box<dyn DiskLock>>,
    /// Whether `metadata.log.dir` is not one of `log.dirs`. Then it holds no partitions.
    has_own_directory: bool,
}

impl Metadata {
    /// Loads the metadata log and the state of the quorum.
    ///
    /// Locks the directory first; see [`release_lock`](Self::release_lock).
    pub fn open(options: MetadataOptions) -> Result<Self, StartMetadataError> {
        let MetadataOptions { written, config, storage, disk, clock, random, .. } = options;
        let now = Timestamp(clock.now_ms());
        let monotonic = i64::try_from(clock.monotonic().as_millis()).unwrap_or(i64::MAX);
        let lock = lock(&*disk, Path::new(&config.metadata_log_dir))?;
        let log_options = MetadataLogOptions::of(&config);
        if let Some(damage) = Damage::find(&*disk, &log_options.dir())? {
            return Err(StartMetadataError::Damaged(damage));
        }
        let (log, opened) =
            MetadataLog::open(Arc::clone(&disk), log_options, voters::static_voters(&config), now)?;
        let InitialState { mut election, last_committed, view, quorum } = opened;
        if let Some(election) = &mut election {
            // A copy may be older than records and votes on which the other voters rely.
            election.is_catching_up |=
                quorum.voters().len() > 1 && crate::state_file::is_copy(&*disk, log.dir());
        }

        let raft_options = voters::raft_options(&config, &storage, &options.controller_endpoints, random())?;
        let local = ottla_raft::ReplicaKey::new(config.node_id, storage.metadata_directory_id());
        voters::check(&quorum, local, &raft_options, view.end_offset())?;

        let (sender, inbox) = mpsc::channel(INBOX_MAX);
        let (registration, commands) = mpsc::unbounded_channel();
        let dynamic_config = Arc::new(DynamicConfig::new(&written, Arc::clone(&config)));
        let latest = log.latest_snapshot();
        let (mut follower, queue) = Follower::new(FollowerOptions {
            config: Arc::clone(&dynamic_config),
            snapshots: new_snapshots(&config, &random, log.dir(), latest),
            disk: Arc::clone(&disk),
            clock: Arc::clone(&clock),
            inbox: WeakInbox(sender.downgrade()),
            registration: registration.clone(),
        });
        let is_controller = config.process_roles.controller;
        let mut controller =
            is_controller.then(|| new_controller(&written, &config, &storage, Arc::clone(&random)));
        let mut applied = Offset(0);
        if let Some(id) = latest.filter(|id| *id != SnapshotId::BOOTSTRAP) {
            let loaded = log.read_snapshot(id)?;
            let replay_failed = |source| MetadataFailure::Replay { offset: loaded.provenance.offset, source };
            if let Some(controller) = &mut controller {
                let records = loaded.records.iter().map(|record| &record.record);
                controller.load_snapshot(loaded.provenance, records).map_err(replay_failed)?;
            }
            follower.load(&loaded).map_err(replay_failed)?;
            applied = id.end_offset;
        }

        let (leader, leader_seen) = watch::channel(ottla_raft::LeaderAndEpoch::default());
        let failure = watch::Sender::new(None);
        let broker_epoch = Arc::new(AtomicI64::new(-1));
        let waits_for_room = Arc::default();
        let network = options.network;
        let handle = ControllerHandle {
            node_id: config.node_id,
            inbox: sender.clone(),
            leader: leader_seen,
            listener: voters::voter_listener(&config),
            network: Arc::clone(&network),
            registration,
            is_stopping: watch::Sender::new(false),
            broker_epoch: Arc::clone(&broker_epoch),
            waits_for_room: Arc::clone(&waits_for_room),
            failure: failure.subscribe(),
            is_audited: config.keys.company.audit_enable,
        };
        let started_at = Timestamp(now.0.saturating_sub(monotonic));
        let quorum = QuorumThread {
            node_id: config.node_id,
            cluster_id: storage.cluster_id.clone(),
            raft: Raft::new(
                Timestamp(started_at.0 + monotonic),
                raft_options,
                election,
                last_committed,
                view,
                quorum,
            ),
            log,
            controller,
            active_epoch: None,
            elected_epoch: None,
            pending: Default::default(),
            unpublished: Default::default(),
            applied,
            replayed: applied,
            unwritten: None,
            waits_for_room,
            is_serving: false,
            follower: queue,
            waiting: Default::default(),
            next_request: 0,
            network,
            inbox: sender.downgrade(),
            leader,
            broker_epoch,
            suspects: options.suspects,
            clock,
            started_at,
            failure,
        };
        let identity = BrokerIdentity {
            node_id: config.node_id,
            cluster_id: storage.cluster_id.clone(),
            incarnation_id: Uuid::random(|| random()),
            broker_endpoints: options.broker_endpoints,
            controller_endpoints: options.controller_endpoints,
            rack: config.keys.general.broker_rack.clone(),
            supported_features: features_of_node(&config),
            directories: Vec::new(),
            cordoned_directories: Vec::new(),
            previous_broker_epoch: -1,
        };
        let has_own_directory = !config.log_dirs.contains(&config.metadata_log_dir);
        let mut metadata = Self {
            quorum,
            follower,
            handle,
            inbox,
            commands,
            config: dynamic_config,
            provisional: Arc::default(),
            identity,
            lock: Some(lock),
            has_own_directory,
        };
        if metadata.quorum.raft.is_leader() {
            metadata.lead_as_only_voter()?;
        } else {
            metadata.provisional = provisional_image(&mut metadata.quorum.log)?;
        }
        Ok(metadata)
    }

    /// Commits the log of an only voter, which includes the first records of a new cluster, and publishes its image.
    fn lead_as_only_voter(&mut self) -> Result<(), StartMetadataError> {
        self.quorum.execute_outputs()?;
        let replay_failed = |(offset, source)| MetadataFailure::Replay { offset, source };
        if self.follower.catch_up().map_err(replay_failed)? {
            self.provisional = self.follower.cache().image();
        }
        Ok(())
    }

    /// The state of the cluster according to this node's disk. Some of it may not be committed.
    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.provisional)
    }

    /// The cache in which images are published.
    pub fn cache(&self) -> Arc<MetadataCache> {
        self.follower.cache()
    }

    /// The node's configuration with its dynamic values.
    pub fn config(&self) -> Arc<DynamicConfig> {
        Arc::clone(&self.config)
    }

    /// Unlocks the directory of the metadata log if it also holds partitions. The caller then locks all `log.dirs`.
    pub fn release_lock(&mut self) {
        if !self.has_own_directory {
            self.lock = None;
        }
    }

    /// A handle for requests to the active controller.
    pub fn handle(&self) -> ControllerHandle {
        self.handle.clone()
    }

    /// Starts the threads. The publishers get the whole image once the broker is registered, and each change after it.
    pub fn start(
        self,
        publishers: Vec<Box<dyn MetadataPublisher>>,
    ) -> Result<(UnregisteredNode, MetadataJoin), StartMetadataError> {
        let Self { quorum, mut follower, handle, inbox, commands, identity, lock, .. } = self;
        let cache = follower.cache();
        let notifier = quorum.follower.registration_notifier();
        let failure = quorum.failure.clone();
        let follower_failure = failure.clone();
        let follower = spawn("ottla-metadata", failure.clone(), move || async move {
            follower.set_publishers(publishers);
            if let Err((offset, source)) = follower.run().await {
                let cause = MetadataFailure::Replay { offset, source }.to_string();
                tracing::error!(cause, "cannot replay the metadata log; the node is stopping");
                follower_failure.send_replace(Some(cause.into()));
            }
        })?;
        let quorum = spawn("ottla-quorum", failure, move || async move {
            let _lock = lock;
            Box::pin(quorum.run(inbox)).await;
        })?;
        let join = MetadataJoin {
            handle: handle.clone(),
            #[cfg(any(test, feature = "testing"))]
            cache: Arc::clone(&cache),
            threads: vec![quorum, follower],
        };
        Ok((UnregisteredNode { identity, handle, commands, cache, notifier }, join))
    }
}

/// Runs a task in a new thread. A panic counts as a failure of the node, which could not work without the thread.
pub(super) fn spawn<F: Future<Output = ()>>(
    name: &str,
    failure: watch::Sender<Option<Arc<str>>>,
    task: impl FnOnce() -> F + Send + 'static,
) -> Result<JoinHandle<()>, StartMetadataError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .map_err(StartMetadataError::Thread)?;
    let cause: Arc<str> = format!("the thread {name} has panicked").into();
    let work = move || {
        if catch_unwind(AssertUnwindSafe(|| runtime.block_on(task()))).is_err() {
            failure.send_replace(Some(cause));
        }
    };
    thread::Builder::new().name(name.to_owned()).spawn(work).map_err(StartMetadataError::Thread)
}

/// A node whose threads run, but whose broker is not registered yet.
pub struct UnregisteredNode {
    identity: BrokerIdentity,
    handle: ControllerHandle,
    commands: mpsc::UnboundedReceiver<registration::Command>,
    cache: Arc<MetadataCache>,
    notifier: RegistrationNotifier,
}

impl UnregisteredNode {
    /// Registers the broker and waits until it is unfenced. `on_epoch` is called with the epoch of each registration,
    /// before the publishers get any metadata from after it.
    pub fn register(
        self,
        config: &ServerConfig,
        directories: LoadedDirectories,
        on_epoch: Box<dyn Fn(i64) + Send>,
    ) -> Result<ControllerHandle, StartMetadataError> {
        let Self { identity, handle, commands, cache, notifier } = self;
        let identity = BrokerIdentity {
            directories: directories.online,
            cordoned_directories: directories.cordoned,
            previous_broker_epoch: directories.previous_broker_epoch,
            ..identity
        };
        let keys = &config.keys.kraft;
        let ms = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1));
        let (interval, timeout) =
            (ms(keys.broker_heartbeat_interval_ms), ms(keys.initial_broker_registration_timeout_ms));
        let on_epoch = Box::new(move |epoch| {
            on_epoch(epoch);
            notifier.notify(Offset(epoch));
        });
        let registration =
            Registration::new(identity, interval, timeout, handle.clone(), Arc::clone(&cache), on_epoch);
        let (ready, registered) = oneshot::channel();
        let (failure, _) = watch::channel(None);
        spawn("ottla-registration", failure, move || registration.run(commands, ready))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let runtime = runtime.map_err(StartMetadataError::Thread)?;
        runtime.block_on(async {
            tokio::select! {
                cause = handle.failed() => Err(StartMetadataError::Ended(cause)),
                registered = registered => match registered {
                    Ok(registered) => Ok(registered?),
                    Err(_) => Err(StartMetadataError::Ended("the broker was not registered".into())),
                },
            }
        })?;
        Ok(handle)
    }
}

/// The running threads. Stop them last.
pub struct MetadataJoin {
    handle: ControllerHandle,
    #[cfg(any(test, feature = "testing"))]
    cache: Arc<MetadataCache>,
    threads: Vec<JoinHandle<()>>,
}

impl MetadataJoin {
    /// The cache in which images are published.
    #[cfg(any(test, feature = "testing"))]
    pub fn cache(&self) -> Arc<MetadataCache> {
        Arc::clone(&self.cache)
    }

    /// Hands over leadership, closes the metadata log and ends the threads. Blocks, so do not call it in async code.
    pub fn stop(self) {
        // If the thread has failed, it has logged the cause.
        let _ = self.handle.inbox.blocking_send(Command::Stop);
        for thread in self.threads {
            let _ = thread.join();
        }
    }
}

/// The image of the whole log on this node's disk. Partitions are opened with it before the quorum knows which records
/// are committed.
fn provisional_image(log: &mut MetadataLog) -> Result<Arc<MetadataImage>, StartMetadataError> {
    Ok(Arc::clone(replay_all(log, |_| {})?.published()))
}

/// Replays and publishes the whole log. `look` gets each record after the snapshot.
pub(crate) fn replay_all(
    log: &mut MetadataLog,
    mut look: impl FnMut(&MetadataRecord),
) -> Result<MetadataLoader, StartMetadataError> {
    let mut loader = MetadataLoader::new();
    let replay_failed = |offset| move |source: ReplayError| MetadataFailure::Replay { offset, source };
    let mut offset = Offset(0);
    if let Some(id) = log.latest_snapshot().filter(|id| *id != SnapshotId::BOOTSTRAP) {
        let loaded = log.read_snapshot(id)?;
        let records = loaded.records.iter().map(|record| &record.record);
        loader.load_snapshot(loaded.provenance, records).map_err(replay_failed(id.end_offset))?;
        offset = id.end_offset;
    }
    while let batches = log.read_batches(offset, Offset(i64::MAX))?
        && let Some(last) = batches.last()
    {
        offset = last.end_offset;
        for (provenance, record) in batches.iter().flat_map(|batch| batch.records()) {
            look(&record.record);
            loader.replay(provenance, &record.record).map_err(replay_failed(provenance.offset))?;
        }
    }
    loader.publish();
    Ok(loader)
}

fn lock(disk: &dyn Disk, dir: &Path) -> Result<Box<dyn DiskLock>, StartMetadataError> {
    let path = dir.join(LOCK);
    match disk.try_lock(&path) {
        Ok(Some(lock)) => Ok(lock),
        Ok(None) => Err(StartMetadataError::Locked(path)),
        Err(source) => Err(DiskError { action: "lock", path, source }.into()),
    }
}

fn new_controller(
    written: &Written,
    config: &ServerConfig,
    storage: &NodeStorage,
    random: RandomSource,
) -> Controller {
    let options = ControllerOptions {
        node_id: config.node_id,
        cluster_id: storage.cluster_id.clone(),
        supported_features: features_of_node(config),
        static_voters: voters::static_voters(config).ids().collect(),
        config: config.clone(),
        layers: Layers::new(written),
        bootstrap: storage.bootstrap.records().to_vec(),
    };
    Controller::new(options, Box::new(move || random()))
}

fn new_snapshots(
    config: &ServerConfig,
    random: &RandomSource,
    dir: &Path,
    latest: Option<SnapshotId>,
) -> Snapshots {
    let keys = &config.keys.metadata_log;
    let interval = u64::try_from(keys.metadata_log_max_snapshot_interval_ms).ok().filter(|ms| *ms > 0);
    let limits = SnapshotLimits {
        bytes: u64::try_from(keys.metadata_log_max_record_bytes_between_snapshots).unwrap_or(u64::MAX),
        interval: interval.map(Duration::from_millis),
    };
    Snapshots::new(limits, Arc::clone(random), dir.to_owned(), latest)
}
