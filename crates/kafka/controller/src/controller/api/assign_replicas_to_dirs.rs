//! AssignReplicasToDirs, API key 73: a broker reports the log directories of its replicas (KIP-858).

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_wire::api::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, RequestTopicData, ResponseDirectoryData,
    ResponsePartitionData, ResponseTopicData,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::controller::Controller;
use crate::controller::elections::{BrokerTransition, push_change};
use crate::controller::error::ApiError;
use crate::controller::index::TopicIdPartition;
use crate::features::MetadataVersion;
use crate::outcome::{Outcome, VersionedRecord};

/// The log directories that a broker reports.
struct Assignment {
    version: MetadataVersion,
    broker: i32,
    directory: Uuid,
}

impl Controller {
    /// Stores the log directories of replicas. Replicas in a failed or lost directory leave the ISR.
    pub fn handle_assign_replicas_to_dirs(
        &mut self,
        _now: Timestamp,
        request: &AssignReplicasToDirsRequest,
    ) -> Outcome<AssignReplicasToDirsResponse> {
        self.assign_replicas(request).unwrap_or_else(|error| {
            Outcome::unchanged(AssignReplicasToDirsResponse {
                error_code: error.code.number(),
                ..AssignReplicasToDirsResponse::default()
            })
        })
    }

    fn assign_replicas(
        &self,
        request: &AssignReplicasToDirsRequest,
    ) -> Result<Outcome<AssignReplicasToDirsResponse>, ApiError> {
        let version = self.metadata_version()?;
        if !version.has_directories() {
            let message = "Directory assignment is not supported yet.";
            return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
        }
        let broker = request.broker_id;
        self.check_broker_epoch(broker, request.broker_epoch)?;
        let mut records = Vec::new();
        let (mut in_failed, mut lost) = (BTreeSet::new(), BTreeSet::new());
        let mut directories = Vec::new();
        for requested in &request.directories {
            let assignment = Assignment { version, broker, directory: requested.id };
            let mut assigned = Vec::new();
            let topics = requested
                .topics
                .iter()
                .map(|topic| self.assign(&assignment, topic, &mut assigned, &mut records));
            directories.push(ResponseDirectoryData {
                id: requested.id,
                topics: topics.collect(),
                ..ResponseDirectoryData::default()
            });
            let registration = self.image.cluster().broker(broker);
            if !registration.is_some_and(|registration| registration.has_online_directory(requested.id)) {
                // With this, a broker can report that a single replica must not lead, even if its directory works.
                let unfit = if requested.id == Uuid::LOST_DIRECTORY { &mut lost } else { &mut in_failed };
                unfit.extend(assigned);
            }
        }
        self.follow_transition(version, BrokerTransition::Leaves(broker), in_failed, &mut records);
        self.follow_transition(version, BrokerTransition::HandsOver(broker), lost, &mut records);
        let response =
            AssignReplicasToDirsResponse { directories, ..AssignReplicasToDirsResponse::default() };
        Ok(Outcome::splittable(records, response))
    }

    fn assign(
        &self,
        assignment: &Assignment,
        topic: &RequestTopicData,
        assigned: &mut Vec<TopicIdPartition>,
        records: &mut Vec<VersionedRecord>,
    ) -> ResponseTopicData {
        let mut partitions = Vec::new();
        for requested in &topic.partitions {
            let id = TopicIdPartition { topic: topic.topic_id, partition: requested.partition_index };
            let result = self.assign_one(assignment, id, records);
            if result.is_ok() {
                assigned.push(id);
            }
            partitions.push(ResponsePartitionData {
                partition_index: id.partition,
                error_code: result.err().unwrap_or(ErrorCode::None).number(),
                ..ResponsePartitionData::default()
            });
        }
        ResponseTopicData { topic_id: topic.topic_id, partitions, ..ResponseTopicData::default() }
    }

    fn assign_one(
        &self,
        assignment: &Assignment,
        id: TopicIdPartition,
        records: &mut Vec<VersionedRecord>,
    ) -> Result<(), ErrorCode> {
        let topic = self.image.topics().topic(id.topic).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partitions.get(&id.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !partition.replicas.contains(&assignment.broker) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let mut change = self.partition_change(assignment.version, topic, id.partition, partition);
        change.moved = Some((assignment.broker, assignment.directory));
        // The replica may have lost its leadership together with its supposed directory.
        let registration = self.image.cluster().broker(assignment.broker);
        let may_lead_there = registration.is_some_and(|registration| {
            registration.is_active() && registration.has_online_directory(assignment.directory)
        });
        let may_lead = change.is_acceptable_leader;
        change.is_acceptable_leader =
            Box::new(move |broker| may_lead(broker) || may_lead_there && broker == assignment.broker);
        push_change(change, records);
        Ok(())
    }
}
