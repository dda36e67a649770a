//! The real controller, with brokers that do what it decides.

use std::collections::BTreeMap;

use ottla_balance::{Broker, BrokerState, Cluster, Partition, PartitionId};
use ottla_controller::image::{ConfigResource, MetadataImage, Provenance};
use ottla_controller::{Controller, Outcome, VersionedRecord, Via};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_residency::PLACEMENT;
use ottla_wire::api::alter_partition::{self, AlterPartitionRequest, RequestPartitionData, RequestTopicData};
use ottla_wire::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatRequest;
use ottla_wire::api::broker_registration::BrokerRegistrationRequest;
use ottla_wire::api::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use ottla_wire::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use ottla_wire::api::unregister_broker::UnregisterBrokerRequest;

use crate::controller::{new_controller, registration};

/// Time stands still: brokers fail by asking to be fenced.
const NOW: Timestamp = Timestamp(1000);

/// Each request returns whether the controller has accepted it.
pub(super) struct World {
    controller: Controller,
    next_offset: Offset,
}

impl World {
    pub(super) fn new() -> Self {
        let mut world = Self { controller: new_controller(), next_offset: Offset(0) };
        world.ask(|controller| controller.activate(NOW).expect("a new cluster"));
        world
    }

    fn ask<R>(&mut self, request: impl FnOnce(&mut Controller) -> Outcome<R>) -> R {
        let outcome = request(&mut self.controller);
        for VersionedRecord { record, .. } in &outcome.records {
            let provenance = Provenance { offset: self.next_offset, epoch: LeaderEpoch(1), timestamp: NOW };
            self.controller.replay(provenance, record).expect("a record that fits");
            self.next_offset += 1;
        }
        outcome.response
    }

    fn image(&self) -> &MetadataImage {
        self.controller.image()
    }

    fn epoch(&self, broker: i32) -> i64 {
        self.image().cluster().broker(broker).map_or(-1, |broker| broker.epoch)
    }

    pub(super) fn restart(&mut self, broker: i32, rack: Option<&str>) -> bool {
        let offset = self.next_offset;
        let request = registration(broker, offset.0.unsigned_abs(), Some(self.epoch(broker)));
        let request = BrokerRegistrationRequest { rack: rack.map(Into::into), ..request };
        let response = self.ask(|controller| controller.handle_broker_registration(NOW, &request, 4, offset));
        self.set_fenced(broker, false);
        response.error_code == 0
    }

    pub(super) fn unregister(&mut self, broker_id: i32) {
        let request = UnregisterBrokerRequest { broker_id, ..Default::default() };
        self.ask(|controller| controller.handle_unregister_broker(NOW, &request));
    }

    pub(super) fn set_fenced(&mut self, broker_id: i32, want_fence: bool) {
        let offset = self.next_offset;
        let request = BrokerHeartbeatRequest {
            broker_id,
            broker_epoch: self.epoch(broker_id),
            current_metadata_offset: offset.0 - 1,
            want_fence,
            ..Default::default()
        };
        self.ask(|controller| controller.handle_broker_heartbeat(NOW, &request, offset));
    }

    /// With `is_manual`, one partition gets these replicas. Otherwise the controller chooses as many for each of three.
    pub(super) fn create(
        &mut self,
        name: &str,
        placement: Option<&str>,
        replicas: Vec<i32>,
        is_manual: bool,
    ) -> bool {
        let config = |value: &str| CreatableTopicConfig {
            name: PLACEMENT.into(),
            value: Some(value.into()),
            ..Default::default()
        };
        let (num_partitions, replication_factor) =
            if is_manual { (-1, -1) } else { (3, replicas.len() as i16) };
        let assignment =
            is_manual.then(|| CreatableReplicaAssignment { broker_ids: replicas, ..Default::default() });
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor,
            assignments: assignment.into_iter().collect(),
            configs: placement.map(config).into_iter().collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        self.ask(|controller| controller.handle_create_topics(NOW, &request, Via::Broker)).topics[0]
            .error_code
            == 0
    }

    pub(super) fn add_partition(&mut self, name: &str, replicas: Option<Vec<i32>>) -> bool {
        let count =
            self.image().topics().topic_by_name(name).map_or(0, |topic| topic.partitions.len()) as i32 + 1;
        let assignments =
            replicas.map(|broker_ids| vec![CreatePartitionsAssignment { broker_ids, ..Default::default() }]);
        let topics =
            vec![CreatePartitionsTopic { name: name.into(), count, assignments, ..Default::default() }];
        let request = CreatePartitionsRequest { topics, ..Default::default() };
        self.ask(|controller| controller.handle_create_partitions(NOW, &request)).results[0].error_code == 0
    }

    /// Without replicas it cancels.
    pub(super) fn reassign(&mut self, id: &PartitionId, replicas: Option<Vec<i32>>) -> bool {
        let partitions =
            vec![ReassignablePartition { partition_index: id.index, replicas, ..Default::default() }];
        let topics = vec![ReassignableTopic { name: id.topic.clone(), partitions, ..Default::default() }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        let response = self.ask(|controller| controller.handle_alter_partition_reassignments(NOW, &request));
        response.responses[0].partitions[0].error_code == 0
    }

    pub(super) fn set(&mut self, resource: ConfigResource, key: &str, value: &str) -> bool {
        let resource = AlterConfigsResource {
            resource_type: resource.resource_type.id(),
            resource_name: resource.name,
            configs: vec![AlterableConfig {
                name: key.into(),
                value: Some(value.into()),
                ..Default::default()
            }],
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let response =
            self.ask(|controller| controller.handle_incremental_alter_configs(NOW, &request, Via::Broker));
        response.responses[0].error_code == 0
    }

    /// The leader reports that all running replicas are in sync, which may complete a reassignment.
    pub(super) fn catch_up(&mut self, id: &PartitionId) {
        let Some(topic) = self.image().topics().topic_by_name(&id.topic) else { return };
        let partition = &topic.partitions[&id.index];
        let running = partition.replicas.iter().filter(|&&broker| self.image().cluster().is_active(broker));
        let proposal = RequestPartitionData {
            partition_index: id.index,
            leader_epoch: partition.leader_epoch.0,
            partition_epoch: partition.partition_epoch,
            new_isr_with_epochs: running
                .map(|&broker_id| alter_partition::BrokerState { broker_id, ..Default::default() })
                .collect(),
            ..Default::default()
        };
        let request = AlterPartitionRequest {
            broker_id: partition.leader,
            broker_epoch: self.epoch(partition.leader),
            topics: vec![RequestTopicData {
                topic_id: topic.id,
                partitions: vec![proposal],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.ask(|controller| controller.handle_alter_partition(NOW, &request, 3));
    }

    /// All brokers that store each partition, also during a reassignment.
    pub(super) fn replicas(&self) -> BTreeMap<PartitionId, Vec<i32>> {
        let mut replicas = BTreeMap::new();
        for topic in self.image().topics().iter() {
            for (&index, partition) in &topic.partitions {
                replicas.insert(PartitionId { topic: topic.name.clone(), index }, partition.replicas.clone());
            }
        }
        replicas
    }

    /// The cluster as `ottla balance` sees it.
    pub(super) fn survey(&self) -> Cluster {
        let (image, mut cluster) = (self.image(), Cluster::default());
        for broker in image.cluster().brokers.values() {
            let state = if broker.fenced { BrokerState::Down } else { BrokerState::Serving };
            cluster.brokers.insert(
                broker.id,
                Broker { rack: broker.rack.as_deref().map(str::to_owned), state, disk: None },
            );
        }
        for topic in image.topics().iter() {
            let region = image.region_of(&topic.name);
            cluster.regions.extend((!region.is_anywhere()).then(|| (topic.name.clone(), region)));
            for (&index, partition) in &topic.partitions {
                let stays = |broker: &i32| !partition.removing_replicas.contains(broker);
                let surveyed = Partition {
                    replicas: partition.replicas.iter().copied().filter(stays).collect(),
                    in_sync: partition.isr.clone(),
                    leader: Some(partition.leader).filter(|leader| *leader >= 0),
                    is_reassigning: partition.is_reassigning(),
                    bytes: 1 << 30,
                    traffic: None,
                };
                cluster.partitions.insert(PartitionId { topic: topic.name.clone(), index }, surveyed);
            }
        }
        cluster
    }
}
