//! Applies records to a streams group.

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::group::streams_group_current_member_assignment::{
    StreamsGroupCurrentMemberAssignmentValue, TaskIds as TasksWithEpochs,
};
use ottla_wire::group::streams_group_member_metadata::StreamsGroupMemberMetadataValue;
use ottla_wire::group::streams_group_metadata::StreamsGroupMetadataValue;
use ottla_wire::group::{GroupKey, GroupValue};

use super::member::{QueryEndpoint, StreamsMember, StreamsMemberState, TaskEpochs};
use super::tasks::{Tasks, read};
use super::{GroupEpoch, StreamsGroup};

impl StreamsGroup {
    /// Applies a record; without a value it deletes the key. The coordinator itself handles the tombstone of the group.
    pub(crate) fn replay(&mut self, key: &GroupKey, value: Option<GroupValue>) {
        match (key, value) {
            (_, Some(GroupValue::StreamsGroupMetadata(value))) => self.replay_epoch(&value),
            (_, Some(GroupValue::StreamsGroupTopology(value))) => {
                self.topology = Some(value);
                self.configured = None;
            }
            (GroupKey::StreamsGroupTopology(_), _) => self.topology = None,
            (_, Some(GroupValue::StreamsGroupTargetAssignmentMetadata(value))) => {
                self.target_epoch = value.assignment_epoch;
                self.target_timestamp = Timestamp(value.assignment_timestamp);
            }
            (
                GroupKey::StreamsGroupMemberMetadata(key),
                Some(GroupValue::StreamsGroupMemberMetadata(value)),
            ) => {
                self.member_or_new(&key.member_id).replay_metadata(value);
            }
            (GroupKey::StreamsGroupMemberMetadata(key), _) => {
                self.members.remove(&key.member_id);
                self.task_offsets.remove(&key.member_id);
                if self.members.is_empty() {
                    self.shutdown_requester = None;
                }
            }
            (
                GroupKey::StreamsGroupTargetAssignmentMember(key),
                Some(GroupValue::StreamsGroupTargetAssignmentMember(value)),
            ) => {
                let tasks = Tasks {
                    active: read(&value.active_tasks),
                    standby: read(&value.standby_tasks),
                    warmup: read(&value.warmup_tasks),
                };
                self.targets.insert(key.member_id.detach(), tasks);
            }
            (GroupKey::StreamsGroupTargetAssignmentMember(key), _) => {
                self.targets.remove(&key.member_id);
            }
            (
                GroupKey::StreamsGroupCurrentMemberAssignment(key),
                Some(GroupValue::StreamsGroupCurrentMemberAssignment(value)),
            ) => self.member_or_new(&key.member_id).replay_assignment(&value),
            (GroupKey::StreamsGroupCurrentMemberAssignment(key), _) => {
                if let Some(member) = self.members.get_mut(&key.member_id) {
                    member.replay_assignment(&StreamsGroupCurrentMemberAssignmentValue {
                        member_epoch: member.epoch,
                        previous_member_epoch: member.previous_epoch,
                        state: StreamsMemberState::Stable.id(),
                        ..StreamsGroupCurrentMemberAssignmentValue::default()
                    });
                }
            }
            // The tombstone of the target epoch is followed by that of the group.
            _ => {}
        }
    }

    fn replay_epoch(&mut self, value: &StreamsGroupMetadataValue) {
        let configs = value.last_assignment_configs.iter().flatten();
        self.epoch = GroupEpoch {
            number: value.epoch,
            metadata_hash: value.metadata_hash,
            validated_topology_epoch: value.validated_topology_epoch,
            assignment_configs: configs.map(|config| (config.key.detach(), config.value.detach())).collect(),
        };
    }

    fn member_or_new(&mut self, id: &KafkaString) -> &mut StreamsMember {
        self.members.entry(id.detach()).or_insert_with(|| StreamsMember::new(id.detach()))
    }
}

impl StreamsMember {
    fn replay_metadata(&mut self, value: StreamsGroupMemberMetadataValue) {
        self.instance_id = value.instance_id.map(|instance_id| instance_id.detach());
        self.rack_id = value.rack_id.map(|rack_id| rack_id.detach());
        self.client_id = value.client_id.detach();
        self.client_host = value.client_host.detach();
        self.rebalance_timeout_ms = value.rebalance_timeout_ms;
        self.topology_epoch = value.topology_epoch;
        self.process_id = value.process_id.detach();
        self.endpoint = value
            .user_endpoint
            .map(|endpoint| QueryEndpoint { host: endpoint.host.detach(), port: endpoint.port });
        self.client_tags =
            value.client_tags.iter().map(|tag| (tag.key.detach(), tag.value.detach())).collect();
    }

    fn replay_assignment(&mut self, value: &StreamsGroupCurrentMemberAssignmentValue) {
        (self.epoch, self.previous_epoch) = (value.member_epoch, value.previous_member_epoch);
        self.state = StreamsMemberState::from_id(value.state);
        self.assigned = Tasks {
            active: read(&value.active_tasks),
            standby: read(&value.standby_tasks),
            warmup: read(&value.warmup_tasks),
        };
        self.revoking = Tasks {
            active: read(&value.active_tasks_pending_revocation),
            standby: read(&value.standby_tasks_pending_revocation),
            warmup: read(&value.warmup_tasks_pending_revocation),
        };
        let active = value.active_tasks.iter().chain(&value.active_tasks_pending_revocation);
        self.task_epochs = task_epochs(active);
        // Releases before 4.3 do not write them.
        self.update_task_epochs(value.member_epoch);
    }
}

fn task_epochs<'a>(active: impl Iterator<Item = &'a TasksWithEpochs>) -> TaskEpochs {
    let mut epochs = TaskEpochs::new();
    for tasks in active {
        let dated = tasks.assignment_epochs.as_ref().filter(|dated| dated.len() == tasks.partitions.len());
        let dated = tasks.partitions.iter().copied().zip(dated.into_iter().flatten().copied());
        epochs.entry(tasks.subtopology_id.detach()).or_default().extend(dated);
    }
    epochs
}
