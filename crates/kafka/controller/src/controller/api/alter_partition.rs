//! AlterPartition, API key 56: leaders change the in-sync replicas (KIP-497).

use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::ErrorCode;
use ottla_wire::api::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, RequestPartitionData, RequestTopicData,
    ResponsePartitionData, ResponseTopicData,
};
use ottla_wire::metadata::MetadataRecord;

use crate::controller::Controller;
use crate::controller::elections::push_change;
use crate::controller::error::ApiError;
use crate::features::MetadataVersion;
use crate::health::HealthReport;
use crate::image::{LeaderRecoveryState, NO_LEADER_CHANGE, PartitionRegistration, TopicImage};
use crate::outcome::{Outcome, VersionedRecord};

/// First version that has an epoch for each member of the ISR.
const HAS_EPOCHS: i16 = 3;

/// The ISR that a leader proposes.
struct Proposal {
    isr: Vec<BrokerState>,
    recovery_state: LeaderRecoveryState,
}

impl Controller {
    /// Changes the ISR of each partition if the proposal is valid. The response has an error for each of the others.
    pub fn handle_alter_partition(
        &mut self,
        now: Timestamp,
        request: &AlterPartitionRequest,
        version: i16,
    ) -> Outcome<AlterPartitionResponse> {
        self.expire_slow_brokers(now);
        if let Some(active) = &mut self.active {
            active.survivors.runs(request.broker_id, &self.index);
        }
        self.alter_partitions(now, request, version).unwrap_or_else(|error| {
            Outcome::unchanged(AlterPartitionResponse {
                error_code: error.code.number(),
                ..AlterPartitionResponse::default()
            })
        })
    }

    fn alter_partitions(
        &mut self,
        now: Timestamp,
        request: &AlterPartitionRequest,
        request_version: i16,
    ) -> Result<Outcome<AlterPartitionResponse>, ApiError> {
        let version = self.metadata_version()?;
        self.check_broker_epoch(request.broker_id, request.broker_epoch)?;
        if let Some(report) =
            HealthReport::within(&request.unknown_tagged_fields).filter(|_| request.topics.is_empty())
        {
            let records = self.follow_report(now, version, &report);
            return Ok(Outcome::splittable(records, AlterPartitionResponse::default()));
        }
        let mut records = Vec::new();
        let mut topics = Vec::new();
        for requested in &request.topics {
            let topic = self.image.topics().topic(requested.topic_id);
            let partitions = match topic {
                None => refuse_topic(requested),
                Some(topic) => requested
                    .partitions
                    .iter()
                    .map(|partition| {
                        let leader = request.broker_id;
                        self.alter_partition(version, request_version, leader, topic, partition, &mut records)
                    })
                    .collect(),
            };
            topics.push(ResponseTopicData {
                topic_id: requested.topic_id,
                partitions,
                ..ResponseTopicData::default()
            });
        }
        let response = AlterPartitionResponse { topics, ..AlterPartitionResponse::default() };
        Ok(Outcome::splittable(records, response))
    }

    fn alter_partition(
        &self,
        version: MetadataVersion,
        request_version: i16,
        leader: i32,
        topic: &TopicImage,
        requested: &RequestPartitionData,
        records: &mut Vec<VersionedRecord>,
    ) -> ResponsePartitionData {
        let refused = |code| refusal(requested.partition_index, code);
        let Some(partition) = topic.partitions.get(&requested.partition_index) else {
            return refused(ErrorCode::UnknownTopicOrPartition);
        };
        let proposal = match self.checked_proposal(request_version, leader, partition, requested) {
            Ok(proposal) => proposal,
            Err(code) => return refused(code),
        };
        let mut change = self.partition_change(version, topic, requested.partition_index, partition);
        // With too few replicas, a slow one is better than none.
        let joins_slowly =
            |state: &BrokerState| self.is_slow(state.broker_id) && !partition.isr.contains(&state.broker_id);
        if partition.isr.len() >= change.min_isr && proposal.isr.iter().any(joins_slowly) {
            return refused(ErrorCode::IneligibleReplica);
        }
        change.election = self.election_of(topic, partition);
        change.target_isr = proposal.isr.iter().map(|state| state.broker_id).collect();
        change.target_recovery_state = proposal.recovery_state;
        if !push_change(change, records) {
            return accepted(requested.partition_index, partition);
        }
        let Some(MetadataRecord::PartitionChange(record)) = records.last().map(|last| &last.record) else {
            return refused(ErrorCode::UnknownServerError);
        };
        // The change can complete a reassignment that removes the leader's own replica.
        if record.leader != leader && record.leader != NO_LEADER_CHANGE {
            return refused(ErrorCode::NewLeaderElected);
        }
        match partition.changed(record) {
            Ok(changed) => accepted(requested.partition_index, &changed),
            Err(_) => refused(ErrorCode::UnknownServerError),
        }
    }

    /// Checks that the sender is the leader and the proposal is valid.
    fn checked_proposal(
        &self,
        request_version: i16,
        broker: i32,
        partition: &PartitionRegistration,
        requested: &RequestPartitionData,
    ) -> Result<Proposal, ErrorCode> {
        check_epochs(broker, partition, requested)?;
        let proposal = Proposal::of(request_version, requested)?;
        let isr: Vec<i32> = proposal.isr.iter().map(|state| state.broker_id).collect();
        let mut sorted = isr.clone();
        sorted.sort_unstable();
        sorted.dedup();
        let is_valid = sorted.len() == isr.len() && isr.iter().all(|id| partition.replicas.contains(id));
        if !is_valid || !isr.contains(&partition.leader) {
            return Err(ErrorCode::InvalidRequest);
        }
        let recovering = proposal.recovery_state == LeaderRecoveryState::Recovering;
        let was_recovered = partition.leader_recovery_state == LeaderRecoveryState::Recovered;
        if recovering && (isr.len() > 1 || was_recovered) {
            return Err(ErrorCode::InvalidRequest);
        }
        if proposal.isr.iter().any(|state| !self.is_eligible(state)) {
            return Err(ErrorCode::IneligibleReplica);
        }
        Ok(proposal)
    }

    fn is_eligible(&self, state: &BrokerState) -> bool {
        let is_same = |epoch: i64| state.broker_epoch == -1 || state.broker_epoch == epoch;
        let broker = self.image.cluster().broker(state.broker_id);
        broker.is_some_and(|broker| broker.is_active() && is_same(broker.epoch))
    }
}

impl Proposal {
    fn of(request_version: i16, requested: &RequestPartitionData) -> Result<Self, ErrorCode> {
        let without_epoch = |&broker_id: &i32| BrokerState { broker_id, ..BrokerState::default() };
        let isr = if request_version >= HAS_EPOCHS {
            requested.new_isr_with_epochs.clone()
        } else {
            requested.new_isr.iter().map(without_epoch).collect()
        };
        let recovery_state = LeaderRecoveryState::from_id(requested.leader_recovery_state);
        Ok(Self { isr, recovery_state: recovery_state.ok_or(ErrorCode::InvalidRequest)? })
    }
}

/// Epochs above the controller's own are from a newer controller.
fn check_epochs(
    broker: i32,
    partition: &PartitionRegistration,
    requested: &RequestPartitionData,
) -> Result<(), ErrorCode> {
    let leader_epoch = LeaderEpoch(requested.leader_epoch);
    if leader_epoch > partition.leader_epoch || requested.partition_epoch > partition.partition_epoch {
        return Err(ErrorCode::NotController);
    }
    if leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if broker != partition.leader {
        return Err(ErrorCode::InvalidRequest);
    }
    if requested.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    Ok(())
}

fn accepted(partition_index: i32, partition: &PartitionRegistration) -> ResponsePartitionData {
    ResponsePartitionData {
        partition_index,
        leader_id: partition.leader,
        leader_epoch: partition.leader_epoch.0,
        isr: partition.isr.clone(),
        leader_recovery_state: partition.leader_recovery_state.id(),
        partition_epoch: partition.partition_epoch,
        ..ResponsePartitionData::default()
    }
}

fn refusal(partition_index: i32, code: ErrorCode) -> ResponsePartitionData {
    ResponsePartitionData { partition_index, error_code: code.number(), ..ResponsePartitionData::default() }
}

fn refuse_topic(requested: &RequestTopicData) -> Vec<ResponsePartitionData> {
    let refused =
        |partition: &RequestPartitionData| refusal(partition.partition_index, ErrorCode::UnknownTopicId);
    requested.partitions.iter().map(refused).collect()
}
