//! Test support: the metadata of a node on a simulated disk.

#![expect(missing_docs, reason = "the names say it")]

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use ottla_config::{ServerConfig, Written};
use ottla_controller::VersionedRecord;
use ottla_controller::features::METADATA_VERSION;
use ottla_controller::image::MetadataDelta;
use ottla_io::sim::{SimClock, SimDisk};
use ottla_io::{Disk, SystemClock};
use ottla_record::Timestamp;
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::api::list_partition_reassignments::ListPartitionReassignmentsRequest;
use ottla_wire::api::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use ottla_wire::{KafkaString, Uuid};

use super::follower::MetadataPublisher;
use crate::network::{Network, NoNetwork};
use crate::storage::{BootstrapMetadata, Formatter, InitialControllers, NodeStorage};
use crate::{
    ControllerHandle, ControllerUnavailable, LoadedDirectories, Metadata, MetadataJoin, MetadataOptions,
    StartMetadataError,
};

pub const DIR: &str = "/data/one";
const NOW_MS: i64 = 1_764_000_000_000;

/// A node's metadata on a simulated disk.
pub struct Rig {
    pub disk: SimDisk,
    pub clock: SimClock,
    pub written: Written,
    id_count: Arc<AtomicU64>,
}

/// A running node that consists only of its metadata.
pub struct Running {
    pub handle: ControllerHandle,
    pub cache: Arc<super::cache::MetadataCache>,
    pub config: Arc<super::config::DynamicConfig>,
    join: MetadataJoin,
}

impl Rig {
    /// Formats the directory. With its configuration, an idle node appends no records.
    pub fn new(more: &str) -> Self {
        let rig = Self::unformatted(more);
        rig.format();
        rig
    }

    pub fn unformatted(more: &str) -> Self {
        let quorum = if more.contains("controller.quorum.voters") {
            ""
        } else {
            "controller.quorum.bootstrap.servers=localhost:9093"
        };
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
             controller.listener.names=CONTROLLER\nlog.dirs={DIR}\nmetadata.max.idle.interval.ms=0\n\
             {quorum}\n{more}\n"
        );
        let clock = SimClock::new(NOW_MS);
        let disk = SimDisk::new(1, &clock);
        let written = Written::from_file("server.properties", text.as_bytes()).expect("properties");
        let node_id = ServerConfig::from_written(&written).expect("a valid configuration").node_id;
        // Each node gets different ids.
        let id_count = Arc::new(AtomicU64::new(u64::from(node_id.unsigned_abs() - 1) << 32));
        Self { disk, clock, written, id_count }
    }

    /// The same node with another disk.
    pub fn on(&self, disk: SimDisk) -> Self {
        let (clock, written, id_count) =
            (self.clock.clone(), self.written.clone(), Arc::clone(&self.id_count));
        Self { disk, clock, written, id_count }
    }

    pub fn config(&self) -> ServerConfig {
        ServerConfig::from_written(&self.written).expect("a valid configuration")
    }

    fn random(&self) -> impl Fn() -> [u8; 16] + Send + Sync + 'static {
        let id_count = Arc::clone(&self.id_count);
        move || {
            let number = u128::from(id_count.fetch_add(1, Ordering::Relaxed) + 1);
            (number << 64 | number).to_be_bytes()
        }
    }

    pub fn format(&self) {
        let config = self.config();
        let mut random = self.random();
        let mut formatter = Formatter::for_config(&config, "AAAAAAAAAAAAAAAAAAAAAQ").expect("formatter");
        if config.quorum_voters.is_empty() {
            let directory_id = Uuid::random(&mut random);
            let controllers = InitialControllers::standalone(&config, directory_id).expect("a controller");
            formatter.initial_controllers = Some(controllers);
        }
        formatter.run(&self.disk, Timestamp(NOW_MS), &mut random, &mut |_| ()).expect("format");
        self.disk.settle();
    }

    /// Sets the `metadata.version` in `bootstrap.checkpoint`, with which the cluster was or will be created.
    pub fn begin_at(&self, feature_level: i16) {
        let name = KafkaString::from_static(METADATA_VERSION);
        let record = FeatureLevelRecord { name, feature_level, ..FeatureLevelRecord::default() };
        let records = vec![VersionedRecord { record: record.into(), version: 0 }];
        let bootstrap = BootstrapMetadata::from_records(records, "a test").expect("a level");
        bootstrap.write(&self.disk, Path::new(DIR), Timestamp(NOW_MS)).expect("written");
    }

    pub fn options(&self) -> MetadataOptions {
        let config = Arc::new(self.config());
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let storage = NodeStorage::open(&*disk, &config, Timestamp(NOW_MS), &mut self.random());
        MetadataOptions {
            written: self.written.clone(),
            broker_endpoints: config.listeners.advertised_broker.clone(),
            controller_endpoints: config.listeners.advertised_controller.clone(),
            config,
            storage: Arc::new(storage.expect("storage")),
            disk,
            clock: Arc::new(self.clock.clone()),
            random: Arc::new(self.random()),
            network: Arc::new(NoNetwork),
            suspects: None,
        }
    }

    pub fn open(&self) -> Result<Metadata, StartMetadataError> {
        Metadata::open(self.options())
    }

    pub fn start(&self) -> Result<Running, StartMetadataError> {
        self.start_with(Vec::new())
    }

    pub fn start_with(
        &self,
        publishers: Vec<Box<dyn MetadataPublisher>>,
    ) -> Result<Running, StartMetadataError> {
        self.start_as(self.options(), publishers, |_| ())
    }

    /// Starts a node with a network. Other nodes reach it through the handle that `on_open` gets. It uses the real
    /// clock, as elections do.
    pub fn start_on(
        &self,
        network: Arc<dyn Network>,
        on_open: impl FnOnce(ControllerHandle),
    ) -> Result<Running, StartMetadataError> {
        self.start_as(
            MetadataOptions { network, clock: Arc::new(SystemClock::new()), ..self.options() },
            Vec::new(),
            on_open,
        )
    }

    fn start_as(
        &self,
        options: MetadataOptions,
        publishers: Vec<Box<dyn MetadataPublisher>>,
        on_open: impl FnOnce(ControllerHandle),
    ) -> Result<Running, StartMetadataError> {
        let directories = LoadedDirectories {
            online: options.storage.directories.values().copied().collect(),
            cordoned: Vec::new(),
            previous_broker_epoch: -1,
        };
        let metadata = Metadata::open(options)?;
        on_open(metadata.handle());
        let (cache, config) = (metadata.cache(), metadata.config());
        let (unregistered, join) = metadata.start(publishers)?;
        let handle = match unregistered.register(&self.config(), directories, Box::new(|_| ())) {
            Ok(handle) => handle,
            Err(error) => {
                join.stop();
                return Err(error);
            }
        };
        Ok(Running { handle, cache, config, join })
    }

    pub fn metadata_dir(&self) -> PathBuf {
        Path::new(DIR).join(super::METADATA_LOG_DIR_NAME)
    }
}

impl Running {
    /// Waits for a response of the controller.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        runtime.block_on(future)
    }

    /// Waits until this node has sent all its reports about the last change to the controller, and published their effects.
    pub fn wait_for_registration(&self) {
        self.wait(self.handle.assign_directories(Vec::new())).expect("a registration");
        // The response to a client follows the publication of all earlier records.
        self.wait(self.handle.ask(ListPartitionReassignmentsRequest::default(), 0)).expect("a controller");
    }

    /// Creates a topic. Returns the error code.
    pub fn create(&self, name: &str) -> Result<i16, ControllerUnavailable> {
        let response = self.wait(self.handle.create_topics(create_topics(name)))?;
        Ok(response.topics[0].error_code)
    }

    /// Upgrades features to these levels. Returns the error code.
    pub fn update_features(&self, levels: &[(&'static str, i16)]) -> Result<i16, ControllerUnavailable> {
        Ok(self.wait(self.handle.update_features(to_levels(levels), 2))?.error_code)
    }

    pub fn topic_names(&self) -> Vec<String> {
        self.cache.image().topics().iter().map(|topic| topic.name.to_string()).collect()
    }

    pub fn stop(self) {
        let _ = self.wait(self.handle.controlled_shutdown());
        self.join.stop();
    }

    /// Stops without a controlled shutdown, as after a failure.
    pub fn abandon(self) {
        self.join.stop();
    }
}

pub fn create_topics(name: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: KafkaString::from(name),
        num_partitions: 2,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() }
}

/// A request to upgrade features to these levels.
pub fn to_levels(levels: &[(&'static str, i16)]) -> UpdateFeaturesRequest {
    let update = |&(name, max_version_level): &(&'static str, i16)| FeatureUpdateKey {
        feature: KafkaString::from_static(name),
        max_version_level,
        upgrade_type: 1,
        ..FeatureUpdateKey::default()
    };
    UpdateFeaturesRequest {
        feature_updates: levels.iter().map(update).collect(),
        ..UpdateFeaturesRequest::default()
    }
}

/// A publisher that records the names of created topics.
#[derive(Clone, Default)]
pub struct Recorder {
    pub created: Arc<Mutex<Vec<String>>>,
}

impl MetadataPublisher for Recorder {
    fn apply(&mut self, delta: &MetadataDelta) {
        let names = delta.created_topics().map(|topic| topic.name.to_string());
        self.created.lock().expect("no panic").extend(names);
    }
}
