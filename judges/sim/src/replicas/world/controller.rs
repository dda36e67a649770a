//! The real controller, and the metadata that it has published.

use std::collections::BTreeMap;

use ottla_controller::health::{HealthReport, Observation};
use ottla_controller::image::{LeaderRecoveryState, PartitionRegistration, Provenance};
use ottla_controller::{Controller, Outcome, VersionedRecord, Via};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_replica::{Assignment, Brokers, ServingBroker, TopicIdPartition};
use ottla_wire::Uuid;
use ottla_wire::api::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatRequest;
use ottla_wire::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};

use crate::controller::{new_controller, registration};

/// The metadata of the partition at one moment.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct View {
    pub(crate) partition: Option<PartitionRegistration>,
    brokers: BTreeMap<i32, ServingBroker>,
}

impl Brokers for View {
    fn serving(&self, broker: i32) -> Option<ServingBroker> {
        self.brokers.get(&broker).copied()
    }
}

impl View {
    pub(crate) fn assignment(&self) -> Option<Assignment> {
        let partition = self.partition.as_ref()?;
        Some(Assignment {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.clone(),
            isr: partition.isr.clone(),
            is_recovering: partition.leader_recovery_state == LeaderRecoveryState::Recovering,
            lost: Vec::new(),
        })
    }
}

pub(crate) struct Metadata {
    controller: Controller,
    next_offset: Offset,
    /// All published versions, each with its end offset in the metadata log.
    pub(crate) views: Vec<(Offset, View)>,
    pub(crate) partition: TopicIdPartition,
}

impl Metadata {
    /// Starts a cluster with brokers 1 to `brokers`, which all have a replica of the one partition.
    pub(crate) fn new(now: Timestamp, brokers: i32) -> Self {
        let mut metadata = Self {
            controller: new_controller(),
            next_offset: Offset(0),
            views: Vec::new(),
            partition: TopicIdPartition { topic: Uuid::ZERO, partition: 0 },
        };
        let activated = metadata.controller.activate(now).expect("a new cluster");
        metadata.apply(now, activated);
        for broker in 1..=brokers {
            metadata.register(now, broker, 1, None).expect("a new broker");
            metadata.heartbeat(now, broker, metadata.next_offset + -1);
        }
        let replicas = CreatableReplicaAssignment {
            broker_ids: (1..=brokers).collect(),
            ..CreatableReplicaAssignment::default()
        };
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![replicas],
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let outcome = metadata.controller.handle_create_topics(now, &request, Via::Broker);
        metadata.partition.topic = metadata.apply(now, outcome).topics[0].topic_id;
        metadata.views.clear();
        metadata.publish();
        metadata
    }

    /// The newest version.
    pub(crate) fn newest(&self) -> &View {
        &self.views.last().expect("published at the start").1
    }

    pub(crate) fn registration(&self) -> &PartitionRegistration {
        self.newest().partition.as_ref().expect("the topic is never deleted")
    }

    fn apply<R>(&mut self, now: Timestamp, outcome: Outcome<R>) -> R {
        for VersionedRecord { record, .. } in &outcome.records {
            let provenance = Provenance { offset: self.next_offset, epoch: LeaderEpoch(1), timestamp: now };
            self.controller.replay(provenance, record).expect("a record that fits");
            self.next_offset += 1;
        }
        if !outcome.records.is_empty() {
            self.publish();
        }
        outcome.response
    }

    fn publish(&mut self) {
        let image = self.controller.image();
        let TopicIdPartition { topic, partition } = self.partition;
        let serving = image.cluster().unfenced().map(|broker| {
            let is_stopping = broker.in_controlled_shutdown;
            (broker.id, ServingBroker { epoch: broker.epoch, is_stopping })
        });
        let view = View {
            partition: image.topics().partition(topic, partition).map(|partition| (**partition).clone()),
            brokers: serving.collect(),
        };
        self.views.push((self.next_offset, view));
    }

    /// Registers the broker's process number `start`. Returns its epoch, unless the controller refuses.
    pub(crate) fn register(
        &mut self,
        now: Timestamp,
        broker: i32,
        start: u64,
        stopped: Option<i64>,
    ) -> Option<i64> {
        let request = registration(broker, start, stopped);
        let outcome = self.controller.handle_broker_registration(now, &request, 4, self.next_offset);
        let response = self.apply(now, outcome);
        (response.error_code == 0).then_some(response.broker_epoch)
    }

    /// Handles the heartbeat of a broker that has applied the metadata up to an offset.
    pub(crate) fn heartbeat(&mut self, now: Timestamp, broker: i32, replayed: Offset) {
        let registered = self.controller.image().cluster().broker(broker);
        let request = BrokerHeartbeatRequest {
            broker_id: broker,
            broker_epoch: registered.map_or(-1, |broker| broker.epoch),
            current_metadata_offset: replayed.0,
            ..BrokerHeartbeatRequest::default()
        };
        let outcome = self.controller.handle_broker_heartbeat(now, &request, self.next_offset);
        self.apply(now, outcome);
    }

    pub(crate) fn alter_partition(
        &mut self,
        now: Timestamp,
        request: &AlterPartitionRequest,
    ) -> AlterPartitionResponse {
        let outcome = self.controller.handle_alter_partition(now, request, 3);
        self.apply(now, outcome)
    }

    pub(crate) fn report_silent(&mut self, now: Timestamp, silent: i32, observers: &[i32]) {
        for &observer in observers {
            let observation = Observation { observer, has_stalled_disk: false, silent: vec![silent] };
            let request = AlterPartitionRequest {
                broker_id: observer,
                broker_epoch: self
                    .controller
                    .image()
                    .cluster()
                    .broker(observer)
                    .map_or(-1, |broker| broker.epoch),
                topics: Vec::new(),
                unknown_tagged_fields: HealthReport { observations: vec![observation] }.to_fields(),
            };
            self.alter_partition(now, &request);
        }
    }

    /// Fences brokers whose heartbeats are overdue.
    pub(crate) fn advance(&mut self, now: Timestamp) {
        while self.controller.poll_timeout().is_some_and(|due| due <= now) {
            let outcome = self.controller.handle_timeout(now);
            self.apply(now, outcome);
        }
    }
}
