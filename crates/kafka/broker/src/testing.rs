//! A node without sockets, on simulated disks, for tests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_config::{ServerConfig, Written};
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_coordinator::TransactionalProducer;
use ottla_io::Clock;
use ottla_io::sim::{SimClock, SimDisk};
use ottla_log::log::LeaderAppendOptions;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_quorum::ControllerHandle;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::metadata::producer_ids::ProducerIds;
use ottla_record::{
    BatchBuilder, BatchHeader, BatchSettings, Compression, Compressor, LeaderEpoch, NewRecord, Offset,
    ProducerId, Timestamp,
};
use ottla_wire::api::{ApiKey, Listener, RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::register_broker::{BrokerEndpoint, RegisterBrokerRecord};
use ottla_wire::metadata::topic::TopicRecord;
use ottla_wire::{KafkaString, Uuid};

use crate::auto_create::TopicCreator;
use crate::broker::Broker;
use crate::client_log_limiter::ClientLogLimiter;
use crate::coordinator::group::{GroupCoordinatorOptions, GroupCoordinators};
use crate::coordinator::share::ShareCoordinators;
use crate::coordinator::transaction::{
    MarkerWriter, Membership, TransactionActionRunner, TransactionCoordinatorOptions, TransactionCoordinators,
};
use crate::fetch_sessions::FetchSessions;
use crate::gates::Gates;
use crate::internode::{AskError, Asked, Hurry, Line, Peer, Peers, RemoteBrokers};
use crate::metrics::{IdleShare, RequestMetrics, ServiceMetrics};
use crate::mirror::Mirrors;
use crate::partitions::{
    Append, Assignment, DirectoryLosses, DirectoryToOpen, OpenPartitions, Partition, Partitions,
    TopicSettings,
};
use crate::quotas::Quotas;
use crate::request::{Connection, RequestContext};
use crate::security::{AccessControl, Audit, Identities};
use crate::share::{SharePartitionManager, ShareStates};
use crate::telemetry::Telemetry;

pub const NOW: Timestamp = Timestamp(1_700_000_000_000);
pub const NODE: i32 = 1;
pub const TOPIC: &str = "topic";
pub const TOPIC_ID: Uuid = Uuid::from_halves(1, 0x70);

const CONFIG: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
    controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=/data/a,/data/b\n";

pub fn directory_id(index: usize) -> Uuid {
    Uuid::from_halves(0xd1, index as u64 + 1)
}

/// A node without sockets.
pub struct Rig {
    pub disk: SimDisk,
    pub clock: SimClock,
    pub broker: Arc<Broker>,
    pub losses: DirectoryLosses,
}

impl Rig {
    #[expect(clippy::new_without_default, reason = "it starts a node")]
    pub fn new() -> Self {
        Self::with_config("")
    }

    pub fn with_config(more: &str) -> Self {
        let clock = SimClock::new(NOW.0);
        let disk = SimDisk::new(7, &clock);
        Self::on(disk, clock, more)
    }

    /// A node on this disk, which may have data.
    pub fn on(disk: SimDisk, clock: SimClock, more: &str) -> Self {
        let file = format!("{CONFIG}{more}");
        let config = ServerConfig::from_properties("server.properties", file.as_bytes());
        let config = Arc::new(config.expect("a valid configuration"));
        let directory = |(index, path): (usize, &String)| DirectoryToOpen {
            path: PathBuf::from(path),
            id: Some(directory_id(index)),
        };
        let opened = Partitions::open(OpenPartitions {
            node_id: config.node_id,
            disk: Arc::new(disk.clone()),
            clock: Arc::new(clock.clone()),
            config: Arc::clone(&config),
            directories: config.log_dirs.iter().enumerate().map(directory).collect(),
            topics: BTreeMap::new(),
            replicated: BTreeSet::new(),
            progress: &|_| {},
        })
        .expect("opens");
        let written = Written::from_file("server.properties", file.as_bytes()).expect("properties");
        let metadata: Arc<MetadataCache> = Arc::default();
        let dynamic_config = Arc::new(DynamicConfig::new(&written, Arc::clone(&config)));
        let share_states =
            ShareCoordinators::new(&config, Arc::clone(&opened.partitions), Arc::new(clock.clone()));
        let states = Arc::new(ShareStates {
            node_id: NODE,
            metadata: Arc::clone(&metadata),
            local: Arc::clone(&share_states),
            peers: Arc::new(NoPeers),
            topics: TopicCreator {
                metadata: Arc::clone(&metadata),
                config: Arc::clone(&dynamic_config),
                controller: ControllerHandle::detached(),
            },
        });
        let shares = SharePartitionManager::new(
            Arc::clone(&opened.partitions),
            Arc::clone(&metadata),
            Arc::new(clock.clone()),
            Arc::clone(&states),
        );
        let groups = GroupCoordinators::new(GroupCoordinatorOptions {
            config: Arc::clone(&config),
            partitions: Arc::clone(&opened.partitions),
            clock: Arc::new(clock.clone()),
            random: Arc::new(|| [7; 16]),
            metadata: Arc::clone(&metadata),
            share_states: states,
        });
        let markers = Arc::new(MarkerWriter::new(
            Arc::clone(&opened.partitions),
            Arc::clone(&groups),
            Arc::new(clock.clone()),
            Duration::from_secs(30),
        ));
        let producer_ids = Arc::new(ProducerIds::default());
        let action_runner = TransactionActionRunner::new(
            NODE,
            Arc::clone(&metadata),
            Arc::clone(&markers),
            Arc::clone(&producer_ids),
            ControllerHandle::detached(),
            Arc::new(RemoteBrokers::new(Arc::new(NoPeers))),
        );
        let transactions = TransactionCoordinators::new(TransactionCoordinatorOptions {
            config: Arc::clone(&config),
            partitions: Arc::clone(&opened.partitions),
            clock: Arc::new(clock.clone()),
            action_runner: Arc::new(action_runner),
        });
        let node_clock: Arc<dyn Clock> = Arc::new(clock.clone());
        let audit = Audit::new(&config, &node_clock);
        let broker = Broker {
            gates: Gates::new(&config, &node_clock),
            telemetry: Telemetry::new(&config),
            services: ServiceMetrics::default(),
            certificates: Default::default(),
            contracts: Default::default(),
            mirrors: Mirrors::default(),
            quotas: Arc::new(Quotas::new(&config, &node_clock)),
            access: AccessControl::new(&config, &audit).expect("users").map(Arc::new),
            audit,
            identities: Identities::new(&config, &metadata, &node_clock).expect("a directory"),
            ticket_key: [7; 16],
            groups,
            membership: Arc::clone(&transactions) as Arc<dyn Membership>,
            transactions,
            markers,
            dynamic_config,
            share_states,
            shares,
            config,
            cluster_id: KafkaString::from_static("cluster"),
            metadata,
            controller: ControllerHandle::detached(),
            producer_ids,
            clock: node_clock,
            partitions: opened.partitions,
            fetch_sessions: FetchSessions::new(1000),
            requests: RequestMetrics::new(),
            idle_share: IdleShare::default(),
            client_log_limiter: ClientLogLimiter::default(),
            loggers: Arc::default(),
            suspects: None,
            health: Arc::default(),
            service_ports: Default::default(),
            service_reports: Default::default(),
        };
        Self { disk, clock, broker: Arc::new(broker), losses: opened.losses }
    }

    /// Restarts the node after a power loss.
    pub fn restarted(self) -> Self {
        Self::on(self.disk.crash(3), self.clock, "")
    }

    pub fn partitions(&self) -> &Arc<Partitions> {
        &self.broker.partitions
    }

    /// Creates a topic that this node leads, with the node's default settings.
    pub fn create_topic(&self, partitions: usize) {
        self.create_topic_with(partitions, |_| {});
    }

    pub fn create_topic_with(&self, partitions: usize, change: impl FnOnce(&mut TopicSettings)) {
        let mut settings = TopicSettings::new(&self.broker.config.topic_defaults, &self.broker.config);
        change(&mut settings);
        let assignments = vec![assignment(0); partitions];
        self.partitions().set_topic(&KafkaString::from_static(TOPIC), TOPIC_ID, &settings, &assignments);
    }

    /// Creates a topic of one partition with a follower that never catches up.
    pub fn create_replicated_topic(&self) {
        let settings = TopicSettings::new(&self.broker.config.topic_defaults, &self.broker.config);
        let two = Assignment { replicas: vec![NODE, 2], isr: vec![NODE, 2], ..assignment(0) };
        self.partitions().set_topic(&KafkaString::from_static(TOPIC), TOPIC_ID, &settings, &[two]);
    }

    pub fn partition(&self, index: i32) -> Arc<Partition> {
        self.partitions().partition(TOPIC, index).expect("a partition")
    }

    /// Appends this many records as a client.
    pub fn append(&self, index: i32, records: usize) {
        self.append_batch(index, &batch(records));
    }

    pub fn append_batch(&self, index: i32, batch: &[u8]) {
        self.append_as(index, batch, AppendOrigin::Client);
    }

    pub fn append_as(&self, index: i32, batch: &[u8], origin: AppendOrigin) {
        let header = BatchHeader::parse(batch).expect("a batch");
        let producer = TransactionalProducer { id: header.producer_id, epoch: header.producer_epoch };
        let verification = match header.attributes.is_transactional() {
            true => self.partition(index).start_verification(producer, header.base_sequence, false, NOW),
            false => Ok(None),
        };
        let append =
            Append { verification: verification.expect("not fenced"), ..Append::as_client(origin, NOW) };
        let mut batch = batch.to_vec();
        let appended = self.partition(index).append(&mut batch, &append, &mut ValidationScratch::new());
        appended.expect("appended");
    }

    /// Appends the marker that ends a transaction.
    pub fn append_marker(&self, index: i32, mut marker: Vec<u8>) {
        let partition = self.partition(index);
        let options = LeaderAppendOptions {
            leader_epoch: LeaderEpoch(0),
            origin: AppendOrigin::Coordinator,
            transaction_version: Some(1),
            now: NOW,
        };
        partition.with_log(|log| {
            log.append_as_leader(&mut marker, &options, &mut ValidationScratch::new()).expect("appended");
            let end = log.log_end_offset_metadata();
            log.maybe_increment_high_watermark(end);
        });
    }

    pub fn context(&self, api_key: ApiKey, api_version: i16) -> RequestContext {
        context(&self.broker, api_key, api_version)
    }
}

/// The context of a request on a new connection.
pub fn context(broker: &Broker, api_key: ApiKey, api_version: i16) -> RequestContext {
    let endpoint = broker.config.listeners.broker_listeners().next().expect("a listener");
    RequestContext {
        api_key,
        api_version,
        correlation_id: 42,
        client_id: Some(KafkaString::from_static("test")),
        connection: Arc::new(Connection::new(
            Arc::new(endpoint.clone()),
            Listener::Broker,
            ([127, 0, 0, 1], 50_000).into(),
        )),
        account: None,
    }
}

/// A partition with this node as its only replica.
pub fn assignment(leader_epoch: i32) -> Assignment {
    Assignment {
        replicas: vec![NODE],
        isr: vec![NODE],
        leader: NODE,
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: 0,
        is_recovering: false,
        directory: None,
        candidates: Default::default(),
    }
}

/// The metadata record of a partition with this node as its only replica, without a directory.
pub fn partition_record(topic_id: Uuid, partition_id: i32) -> PartitionRecord {
    PartitionRecord {
        partition_id,
        topic_id,
        replicas: vec![NODE],
        isr: vec![NODE],
        leader: NODE,
        leader_epoch: 0,
        ..PartitionRecord::default()
    }
}

/// A batch with this many records, as a client sends it.
pub fn batch(records: usize) -> Bytes {
    batch_of(records, BatchSettings::default())
}

/// A batch of an idempotent producer.
pub fn idempotent_batch(records: usize, producer_epoch: i16, base_sequence: i32) -> Bytes {
    batch_of(
        records,
        BatchSettings {
            producer_id: ProducerId(9),
            producer_epoch,
            base_sequence,
            ..BatchSettings::default()
        },
    )
}

pub fn batch_of(records: usize, settings: BatchSettings) -> Bytes {
    batch_at(records, NOW, settings)
}

pub fn batch_at(records: usize, timestamp: Timestamp, settings: BatchSettings) -> Bytes {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: Offset(0),
        compression: Compression::NONE,
        ..settings
    });
    for _ in 0..records {
        let record = NewRecord { timestamp, key: None, value: Some(b"value"), headers: &[] };
        builder.append(&record).expect("fits");
    }
    builder.build(&mut Compressor::new()).expect("builds").into()
}

impl Rig {
    /// Creates a topic whose only partition is led by broker 2 at `other:9192`.
    pub fn lead_elsewhere(&self) {
        let broker = RegisterBrokerRecord {
            broker_id: 2,
            broker_epoch: 1,
            end_points: vec![BrokerEndpoint {
                name: KafkaString::from_static("PLAINTEXT"),
                host: KafkaString::from_static("other"),
                port: 9192,
                security_protocol: 0,
                ..BrokerEndpoint::default()
            }],
            fenced: false,
            ..RegisterBrokerRecord::default()
        };
        let topic = TopicRecord {
            name: KafkaString::from_static(TOPIC),
            topic_id: TOPIC_ID,
            ..TopicRecord::default()
        };
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC_ID,
            replicas: vec![2],
            isr: vec![2],
            leader: 2,
            leader_epoch: 5,
            ..PartitionRecord::default()
        };
        let mut loader = MetadataLoader::new();
        let records: [MetadataRecord; 3] = [broker.into(), topic.into(), partition.into()];
        for (offset, record) in (0..).map(Offset).zip(&records) {
            loader.replay(Provenance { offset, ..Provenance::NONE }, record).expect("fits");
        }
        let delta = loader.publish().expect("something new");
        self.partitions().apply(&delta);
        self.broker.metadata.publish(delta.image);
    }
}

/// A cluster without other nodes.
struct NoPeers;

impl Peers for NoPeers {
    fn ask(&self, _: Peer, _: u32, _: RequestBody) -> Asked {
        Box::pin(std::future::ready(Err(AskError::Unreachable("there are no other nodes".to_owned()))))
    }

    fn line(self: Arc<Self>, _: i32) -> Box<dyn Line> {
        Box::new(Self)
    }
}

impl Line for NoPeers {
    fn ask<'a>(
        &'a mut self,
        request: RequestBody,
        _: Hurry<'a>,
    ) -> BoxFuture<'a, Result<ResponseBody, AskError>> {
        Peers::ask(self, Peer::Controller, 0, request)
    }
}
