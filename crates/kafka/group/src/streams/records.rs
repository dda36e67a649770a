//! Records of streams groups.

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::api::streams_group_heartbeat as heartbeat;
use ottla_wire::group::streams_group_current_member_assignment::{
    StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue,
    TaskIds as TasksWithEpochs,
};
use ottla_wire::group::streams_group_member_metadata::{
    Endpoint, KeyValue, StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue,
};
use ottla_wire::group::streams_group_metadata::{
    LastAssignmentConfig, StreamsGroupMetadataKey, StreamsGroupMetadataValue,
};
use ottla_wire::group::streams_group_target_assignment_member::{
    StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
};
use ottla_wire::group::streams_group_target_assignment_metadata::{
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
};
use ottla_wire::group::streams_group_topology::{
    CopartitionGroup, StreamsGroupTopologyKey, StreamsGroupTopologyValue, Subtopology, TopicConfig, TopicInfo,
};

use super::member::StreamsMember;
use super::tasks::{TaskIds, Tasks, written};
use super::{GroupEpoch, StreamsGroup};
use crate::record::GroupRecord;

impl StreamsGroup {
    pub(super) fn epoch_record(&self, epoch: &GroupEpoch) -> GroupRecord {
        let config = |(key, value): (&KafkaString, &KafkaString)| LastAssignmentConfig {
            key: key.clone(),
            value: value.clone(),
            ..LastAssignmentConfig::default()
        };
        let value = StreamsGroupMetadataValue {
            epoch: epoch.number,
            metadata_hash: epoch.metadata_hash,
            validated_topology_epoch: epoch.validated_topology_epoch,
            last_assignment_configs: Some(epoch.assignment_configs.iter().map(config).collect()),
            ..StreamsGroupMetadataValue::default()
        };
        GroupRecord::put(StreamsGroupMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn topology_record(&self, topology: StreamsGroupTopologyValue) -> GroupRecord {
        GroupRecord::put(StreamsGroupTopologyKey { group_id: self.id.clone() }, topology)
    }

    pub(super) fn member_record(&self, member: &StreamsMember) -> GroupRecord {
        let endpoint = member.endpoint.as_ref().map(|endpoint| Endpoint {
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..Endpoint::default()
        });
        let tag = |(key, value): (&KafkaString, &KafkaString)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        };
        let value = StreamsGroupMemberMetadataValue {
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            topology_epoch: member.topology_epoch,
            process_id: member.process_id.clone(),
            user_endpoint: endpoint,
            client_tags: member.client_tags.iter().map(tag).collect(),
            ..StreamsGroupMemberMetadataValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.id.clone());
        GroupRecord::put(StreamsGroupMemberMetadataKey { group_id, member_id }, value)
    }

    pub(super) fn target_record(&self, member: &KafkaString, tasks: &Tasks) -> GroupRecord {
        let value = StreamsGroupTargetAssignmentMemberValue {
            active_tasks: written(&tasks.active),
            standby_tasks: written(&tasks.standby),
            warmup_tasks: written(&tasks.warmup),
            ..StreamsGroupTargetAssignmentMemberValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::put(StreamsGroupTargetAssignmentMemberKey { group_id, member_id }, value)
    }

    pub(super) fn target_epoch_record(&self, epoch: i32, timestamp: Timestamp) -> GroupRecord {
        let value = StreamsGroupTargetAssignmentMetadataValue {
            assignment_epoch: epoch,
            assignment_timestamp: timestamp.0,
            ..StreamsGroupTargetAssignmentMetadataValue::default()
        };
        GroupRecord::put(StreamsGroupTargetAssignmentMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn assignment_record(&self, member: &StreamsMember) -> GroupRecord {
        let dated = |tasks: &TaskIds| -> Vec<TasksWithEpochs> {
            let mut subtopologies: Vec<TasksWithEpochs> = written(tasks);
            for tasks in &mut subtopologies {
                let epoch = |partition: &i32| member.task_epoch(&tasks.subtopology_id, *partition);
                tasks.assignment_epochs = tasks.partitions.iter().map(epoch).collect();
            }
            subtopologies
        };
        let value = StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            state: member.state.id(),
            active_tasks: dated(&member.assigned.active),
            standby_tasks: written(&member.assigned.standby),
            warmup_tasks: written(&member.assigned.warmup),
            active_tasks_pending_revocation: dated(&member.revoking.active),
            standby_tasks_pending_revocation: written(&member.revoking.standby),
            warmup_tasks_pending_revocation: written(&member.revoking.warmup),
            ..StreamsGroupCurrentMemberAssignmentValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.id.clone());
        GroupRecord::put(StreamsGroupCurrentMemberAssignmentKey { group_id, member_id }, value)
    }

    /// Deletes a member. Kafka can only load the tombstones in this order.
    pub(super) fn member_tombstones(&self, member: &KafkaString) -> [GroupRecord; 3] {
        [self.assignment_tombstone(member), self.target_tombstone(member), self.member_tombstone(member)]
    }

    /// Deletes the group with all its members.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        let (group_id, ids) = (&self.id, || self.members.keys());
        let mut records: Vec<GroupRecord> = ids().map(|member| self.assignment_tombstone(member)).collect();
        records.extend(ids().map(|member| self.target_tombstone(member)));
        records.push(GroupRecord::tombstone(StreamsGroupTargetAssignmentMetadataKey {
            group_id: group_id.clone(),
        }));
        records.extend(ids().map(|member| self.member_tombstone(member)));
        records.push(GroupRecord::tombstone(StreamsGroupMetadataKey { group_id: group_id.clone() }));
        records.push(GroupRecord::tombstone(StreamsGroupTopologyKey { group_id: group_id.clone() }));
        records
    }

    fn assignment_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(StreamsGroupCurrentMemberAssignmentKey { group_id, member_id })
    }

    fn target_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(StreamsGroupTargetAssignmentMemberKey { group_id, member_id })
    }

    fn member_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(StreamsGroupMemberMetadataKey { group_id, member_id })
    }
}

/// The topology of a heartbeat in the format of records.
pub(super) fn stored_topology(topology: &heartbeat::Topology) -> StreamsGroupTopologyValue {
    let texts = |texts: &[KafkaString]| texts.iter().map(KafkaString::detach).collect::<Vec<_>>();
    let topics = |topics: &[heartbeat::TopicInfo]| topics.iter().map(stored_topic).collect::<Vec<_>>();
    let copartitioned = |group: &heartbeat::CopartitionGroup| CopartitionGroup {
        source_topics: group.source_topics.clone(),
        source_topic_regex: group.source_topic_regex.clone(),
        repartition_source_topics: group.repartition_source_topics.clone(),
        ..CopartitionGroup::default()
    };
    let subtopology = |part: &heartbeat::Subtopology| Subtopology {
        subtopology_id: part.subtopology_id.detach(),
        source_topics: texts(&part.source_topics),
        source_topic_regex: texts(&part.source_topic_regex),
        state_changelog_topics: topics(&part.state_changelog_topics),
        repartition_sink_topics: texts(&part.repartition_sink_topics),
        repartition_source_topics: topics(&part.repartition_source_topics),
        copartition_groups: part.copartition_groups.iter().map(copartitioned).collect(),
        ..Subtopology::default()
    };
    StreamsGroupTopologyValue {
        epoch: topology.epoch,
        subtopologies: topology.subtopologies.iter().map(subtopology).collect(),
        ..StreamsGroupTopologyValue::default()
    }
}

fn stored_topic(topic: &heartbeat::TopicInfo) -> TopicInfo {
    let config = |config: &heartbeat::KeyValue| TopicConfig {
        key: config.key.detach(),
        value: config.value.detach(),
        ..TopicConfig::default()
    };
    TopicInfo {
        name: topic.name.detach(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: topic.topic_configs.iter().map(config).collect(),
        ..TopicInfo::default()
    }
}
