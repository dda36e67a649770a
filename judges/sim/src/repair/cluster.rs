//! The brokers and the controller. Requests arrive at once, and each step takes a second.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::internode::AskError;
use ottla_broker::partitions::{
    DirectoryToOpen, OpenPartitions, Partition, Partitions, log_configs, replicated_partitions,
};
use ottla_broker::testing::NOW;
use ottla_config::ServerConfig;
use ottla_controller::image::{MetadataLoader, PartitionRegistration, Provenance};
use ottla_controller::log_ends::{FEATURE, LogEnd, LogEndReport, ReplicaLogEnd};
use ottla_controller::{Controller, Outcome, Via};
use ottla_io::Clock;
use ottla_io::sim::{Dice, SimClock, SimDisk};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::api::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, RequestDirectoryData, RequestPartitionData, RequestTopicData,
};
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatRequest;
use ottla_wire::api::broker_registration::Feature;
use ottla_wire::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use ottla_wire::metadata::MetadataRecord;

use super::{Plant, RepairStats};
use crate::controller::{new_controller, registration};

pub(super) const BROKERS: [i32; 3] = [1, 2, 3];
pub(super) const PARTITION_DIR: &str = "/data/t-0";

const CONFIG: &str = "process.roles=broker\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
    listeners=PLAINTEXT://localhost:9092\nlog.dirs=/data\nlog.cleaner.enable=false\nottla.quick.restart.enable=false\n\
    ottla.flush.journal.enable=false\ntransaction.partition.verification.enable=false\nnum.recovery.threads.per.data.dir=1\n";

/// The cluster must be whole after so many steps.
const STEPS_MAX: usize = 120;

#[derive(Debug, Clone, Copy)]
pub(super) struct Topic {
    pub(super) is_flushed: bool,
    pub(super) is_compacted: bool,
    pub(super) min_in_sync: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Clean,
    Kill,
    PowerLoss,
}

pub(super) struct Node {
    pub(super) disk: SimDisk,
    config: Arc<ServerConfig>,
    process: Option<Process>,
}

struct Process {
    partitions: Arc<Partitions>,
    loader: MetadataLoader,
    applied: usize,
    epoch: i64,
}

impl Node {
    pub(super) fn runs(&self) -> bool {
        self.process.is_some()
    }

    pub(super) fn partitions(&self) -> &Arc<Partitions> {
        &self.process.as_ref().expect("the broker runs").partitions
    }

    pub(super) fn replica(&self) -> Arc<Partition> {
        self.partitions().partition("t", 0).expect("the replica is online")
    }
}

pub(super) struct Cluster {
    pub(super) topic: Topic,
    pub(super) trace: Vec<String>,
    pub(super) stats: RepairStats,
    pub(super) controller: Controller,
    records: Vec<(Provenance, MetadataRecord)>,
    topic_id: Uuid,
    nodes: [Node; 3],
    clock: SimClock,
    dice: Dice,
    plant: Option<Plant>,
}

impl Cluster {
    pub(super) fn new(topic: Topic, mut dice: Dice, plant: Option<Plant>) -> Self {
        let clock = SimClock::new(NOW.0);
        let node = |broker| {
            let config = ServerConfig::from_properties(
                "server.properties",
                format!("{CONFIG}node.id={broker}").as_bytes(),
            );
            Node {
                disk: SimDisk::new(dice.roll(), &clock),
                config: Arc::new(config.expect("a valid configuration")),
                process: None,
            }
        };
        let mut cluster = Self {
            topic,
            trace: vec![format!("{topic:?}")],
            stats: RepairStats::default(),
            controller: new_controller(),
            records: Vec::new(),
            topic_id: Uuid::ZERO,
            nodes: BROKERS.map(node),
            clock,
            dice,
            plant,
        };

        cluster.activate_controller();
        for broker in BROKERS {
            cluster.start(broker);
            cluster.heartbeat(broker, false);
        }
        cluster.create_topic();
        cluster
    }

    fn create_topic(&mut self) {
        let Topic { is_flushed, is_compacted, min_in_sync } = self.topic;
        let configs = [
            ("flush.messages", if is_flushed { 1 } else { i64::MAX }.to_string()),
            ("cleanup.policy", if is_compacted { "compact" } else { "delete" }.to_owned()),
            ("min.insync.replicas", min_in_sync.to_string()),
            ("index.interval.bytes", self.dice.pick(&[1, 200, 4096]).to_string()),
            ("delete.retention.ms", "0".to_owned()),
        ];
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment {
                broker_ids: BROKERS.into(),
                ..Default::default()
            }],
            configs: configs
                .map(|(name, value)| CreatableTopicConfig {
                    name: name.into(),
                    value: Some(value.into()),
                    ..Default::default()
                })
                .into(),
            ..CreatableTopic::default()
        };

        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let outcome = self.controller.handle_create_topics(self.now(), &request, Via::Broker);
        self.topic_id = self.commit(outcome).topics[0].topic_id;
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    pub(super) fn node(&self, broker: i32) -> &Node {
        &self.nodes[broker as usize - 1]
    }

    pub(super) fn node_mut(&mut self, broker: i32) -> &mut Node {
        &mut self.nodes[broker as usize - 1]
    }

    pub(super) fn running(&self) -> Vec<i32> {
        BROKERS.into_iter().filter(|broker| self.node(*broker).runs()).collect()
    }

    fn registration(&self) -> Option<&PartitionRegistration> {
        self.controller.image().topics().partition(self.topic_id, 0).map(|partition| &**partition)
    }

    /// The leader's replica, if its broker runs.
    pub(super) fn leader(&self) -> Option<Arc<Partition>> {
        let leader = self.registration()?.leader;
        self.running().contains(&leader).then(|| self.node(leader).replica())
    }

    fn next_offset(&self) -> Offset {
        Offset(self.records.len() as i64)
    }

    fn epoch(&self, broker: i32) -> i64 {
        self.node(broker).process.as_ref().map_or(-1, |process| process.epoch)
    }

    /// Applies the controller's decision on all nodes.
    fn commit<R>(&mut self, outcome: Outcome<R>) -> R {
        let before = self.registration().cloned();
        for versioned in outcome.records {
            let provenance =
                Provenance { offset: self.next_offset(), epoch: LeaderEpoch(1), timestamp: self.now() };
            self.controller.replay(provenance, &versioned.record).expect("a record that fits");
            self.records.push((provenance, versioned.record));
        }
        if let Some(now) = self.registration().filter(|now| Some(*now) != before.as_ref()) {
            self.trace.push(format!(
                "  leader {} in epoch {}, ISR {:?}, ELR {:?}",
                now.leader, now.leader_epoch, now.isr, now.elr
            ));
        }

        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            for (provenance, record) in &self.records[process.applied..] {
                process.loader.replay(*provenance, record).expect("a record that fits");
            }
            process.loader.publish().iter().for_each(|delta| process.partitions.apply(delta));
            process.applied = self.records.len();
        }
        outcome.response
    }

    /// A new controller takes over, without the memory of the former one.
    pub(super) fn activate_controller(&mut self) {
        self.controller.deactivate();
        let outcome = self.controller.activate(self.now()).expect("valid metadata");
        self.commit(outcome);
    }

    pub(super) fn start(&mut self, broker: i32) {
        self.trace.push(format!("broker {broker} starts"));
        let node = self.node(broker);
        let image = self.controller.image();
        let mut request = registration(broker, self.records.len() as u64, None);
        let opened = Partitions::open(OpenPartitions {
            node_id: broker,
            disk: Arc::new(node.disk.clone()),
            clock: Arc::new(self.clock.clone()),
            config: Arc::clone(&node.config),
            directories: vec![DirectoryToOpen { path: "/data".into(), id: Some(request.log_dirs[0]) }],
            topics: log_configs(image, &node.config),
            replicated: if self.plant == Some(Plant::NoSalvage) {
                BTreeSet::new()
            } else {
                replicated_partitions(image, broker)
            },
            progress: &|_| {},
        })
        .expect("the broker starts");
        opened.partitions.stop_background();

        request.previous_broker_epoch = opened.previous_broker_epoch;
        request.features.push(Feature {
            name: FEATURE.into(),
            max_supported_version: 1,
            ..Feature::default()
        });
        self.controller.broker_ended(broker);
        let outcome = self.controller.handle_broker_registration(self.now(), &request, 4, self.next_offset());
        let epoch = outcome.response.broker_epoch;
        opened.partitions.set_broker_epoch(epoch);

        self.node_mut(broker).process =
            Some(Process { partitions: opened.partitions, loader: MetadataLoader::new(), applied: 0, epoch });
        assert_eq!(self.commit(outcome).error_code, 0, "the registration of broker {broker}");
        self.node(broker).partitions().set_strays_aside();
        if self.registration().is_some() {
            self.trace.push(self.describe(broker));
        }
    }

    pub(super) fn stop(&mut self, broker: i32, how: Stop) {
        self.trace.push(format!("broker {broker} stops: {how:?}"));
        if how == Stop::Clean {
            self.heartbeat(broker, true);
            self.node(broker).partitions().close();
        }

        self.stats.power_losses += u64::from(how == Stop::PowerLoss);
        let seed = self.dice.roll();
        let node = self.node_mut(broker);
        node.disk = if how == Stop::PowerLoss { node.disk.crash(seed) } else { node.disk.kill() };
        node.process = None;
    }

    fn describe(&self, broker: i32) -> String {
        let replica = self.node(broker).replica();
        format!(
            "  broker {broker}: {:?}, holes {:?}",
            replica.log_end(),
            replica.with_log(|log| log.damage().holes().to_vec())
        )
    }

    fn heartbeat(&mut self, broker: i32, want_shut_down: bool) {
        let report = self.registration().filter(|partition| !partition.has_leader()).map(|partition| {
            let end = self.node(broker).replica().log_end();
            let end =
                if self.plant == Some(Plant::NoDoubts) { LogEnd::intact(end.epoch, end.offset) } else { end };
            ReplicaLogEnd {
                topic_id: self.topic_id,
                partition: 0,
                leader_epoch: partition.leader_epoch.0,
                end,
            }
        });
        let request = BrokerHeartbeatRequest {
            broker_id: broker,
            broker_epoch: self.epoch(broker),
            current_metadata_offset: self.next_offset().0 - 1,
            want_shut_down,
            unknown_tagged_fields: LogEndReport { replicas: report.into_iter().collect() }.to_fields(),
            ..BrokerHeartbeatRequest::default()
        };

        let outcome = self.controller.handle_broker_heartbeat(self.now(), &request, self.next_offset());
        self.commit(outcome);
    }

    fn report_directory(&mut self, broker: i32) {
        let id = self.node(broker).replica().directory_to_tell();
        if self.registration().and_then(|partition| partition.directory(broker)) == Some(id) {
            return;
        }

        let topic = RequestTopicData {
            topic_id: self.topic_id,
            partitions: vec![RequestPartitionData::default()],
            ..Default::default()
        };
        let request = AssignReplicasToDirsRequest {
            broker_id: broker,
            broker_epoch: self.epoch(broker),
            directories: vec![RequestDirectoryData { id, topics: vec![topic], ..Default::default() }],
            ..Default::default()
        };
        let outcome = self.controller.handle_assign_replicas_to_dirs(self.now(), &request);
        self.commit(outcome);
    }

    /// Lets each follower fetch until it has caught up or is stalled.
    pub(super) fn replicate(&mut self) {
        for broker in self.running() {
            let replica = self.node(broker).replica();
            if let Some(leader) = self.leader().filter(|leader| !Arc::ptr_eq(leader, &replica)) {
                let _ = (0..4).any(|_| replica.fetch_once_from(&leader));
            }
        }

        for broker in self.running() {
            let partitions = Arc::clone(self.node(broker).partitions());
            if let (Some(request), _) = partitions.next_isr_update() {
                let outcome = self.controller.handle_alter_partition(self.now(), &request, 3);
                partitions.handle_isr_response(Some(self.commit(outcome).into()));
            }
        }
    }

    pub(super) fn repair(&mut self, broker: i32) {
        if self.plant == Some(Plant::NoRepair) || !self.node(broker).replica().needs_repair() {
            return;
        }

        let ask = |other: i32, request| match &self.node(other).process {
            Some(process) => Ok(process.partitions.answer_repair_request(request)),
            None => Err(AskError::Unreachable("it is stopped".to_owned())),
        };
        self.node(broker).partitions().repair_replicas(&ask, &mut |_| ControlFlow::Continue(()));
        let line = self.describe(broker);
        if !self.trace.iter().rev().take(3).any(|recent| *recent == line) {
            self.trace.push(line);
        }
    }

    pub(super) fn step(&mut self) {
        self.clock.advance(Duration::from_secs(1));
        while self.controller.poll_timeout().is_some_and(|due| due <= self.now()) {
            let outcome = self.controller.handle_timeout(self.now());
            self.commit(outcome);
        }

        for broker in self.running() {
            self.node(broker).partitions().run_tick();
            self.report_directory(broker);
            self.heartbeat(broker, false);
            if self.dice.one_in(2) {
                self.repair(broker);
            }
        }
        self.replicate();
    }

    /// Lets the records age, so that the checkpoints have them and reads verify them.
    pub(super) fn rest(&mut self) {
        (0..6).for_each(|_| self.step());
        for broker in self.running() {
            let has_all = self.dice.one_in(2);
            let partitions = self.node(broker).partitions();
            if has_all { partitions.run_all_tasks() } else { partitions.checkpoint_all_high_watermarks() }
        }
    }

    /// Runs until all replicas are in sync and pass the scrubber.
    pub(super) fn settle(&mut self) {
        for _ in 0..STEPS_MAX {
            self.step();
            self.nodes.iter().for_each(|node| node.partitions().scrub_all());

            let end = self.leader().map(|leader| leader.log_end().offset);
            let is_whole = |node: &Node| {
                let replica = node.replica();
                !replica.needs_repair()
                    && Some(replica.high_watermark().0) == end
                    && replica.directory_to_tell() != Uuid::LOST_DIRECTORY
            };
            let is_in_sync = |partition: &PartitionRegistration| {
                partition.isr.len() == 3 && !partition.directories.contains(&Uuid::LOST_DIRECTORY)
            };
            if self.registration().is_some_and(is_in_sync) && self.nodes.iter().all(is_whole) {
                return;
            }
        }

        let damaged = self.nodes.each_ref().map(|node| node.partitions().scrub_report(|_| true).damaged);
        panic!(
            "the replicas do not get in sync: {damaged:?}\n{}",
            BROKERS.map(|broker| self.describe(broker)).join("\n")
        );
    }
}
