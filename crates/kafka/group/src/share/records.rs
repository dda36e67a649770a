//! Records of share groups.

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_wire::group::share_group_current_member_assignment::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue, TopicPartitions,
};
use ottla_wire::group::share_group_member_metadata::{
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue,
};
use ottla_wire::group::share_group_metadata::{ShareGroupMetadataKey, ShareGroupMetadataValue};
use ottla_wire::group::share_group_state_partition_metadata::ShareGroupStatePartitionMetadataKey;
use ottla_wire::group::share_group_target_assignment_member::{
    ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue, TopicPartition,
};
use ottla_wire::group::share_group_target_assignment_metadata::{
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
};
use ottla_wire::{KafkaString, Uuid};

use super::{ShareGroup, ShareMember, ShareStates};
use crate::consumer::Partitions;
use crate::record::GroupRecord;

impl ShareGroup {
    pub(super) fn epoch_record(&self, epoch: i32, metadata_hash: i64) -> GroupRecord {
        let value = ShareGroupMetadataValue { epoch, metadata_hash, ..ShareGroupMetadataValue::default() };
        GroupRecord::put(ShareGroupMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn member_record(&self, member: &ShareMember) -> GroupRecord {
        let value = ShareGroupMemberMetadataValue {
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.topics.iter().cloned().collect(),
            ..ShareGroupMemberMetadataValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.id.clone());
        GroupRecord::put(ShareGroupMemberMetadataKey { group_id, member_id }, value)
    }

    pub(super) fn target_record(&self, member: &KafkaString, partitions: &Partitions) -> GroupRecord {
        let topic = |(&topic_id, partitions): (&Uuid, &BTreeSet<i32>)| TopicPartition {
            topic_id,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        };
        let value = ShareGroupTargetAssignmentMemberValue {
            topic_partitions: partitions.iter().map(topic).collect(),
            ..ShareGroupTargetAssignmentMemberValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::put(ShareGroupTargetAssignmentMemberKey { group_id, member_id }, value)
    }

    pub(super) fn target_epoch_record(&self, epoch: i32, timestamp: Timestamp) -> GroupRecord {
        let value = ShareGroupTargetAssignmentMetadataValue {
            assignment_epoch: epoch,
            assignment_timestamp: timestamp.0,
            ..ShareGroupTargetAssignmentMetadataValue::default()
        };
        GroupRecord::put(ShareGroupTargetAssignmentMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn assignment_record(&self, member: &ShareMember) -> GroupRecord {
        let topic = |(&topic_id, partitions): (&Uuid, &BTreeSet<i32>)| TopicPartitions {
            topic_id,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        };
        let value = ShareGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            assigned_partitions: member.assigned.iter().map(topic).collect(),
            ..ShareGroupCurrentMemberAssignmentValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.id.clone());
        GroupRecord::put(ShareGroupCurrentMemberAssignmentKey { group_id, member_id }, value)
    }

    pub(crate) fn states_record(&self, states: &ShareStates) -> GroupRecord {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.id.clone() };
        GroupRecord::put(key, states.to_record())
    }

    /// Deletes a member. Kafka can only load the tombstones in this order.
    pub(super) fn member_tombstones(&self, member: &KafkaString) -> [GroupRecord; 3] {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        [
            GroupRecord::tombstone(ShareGroupCurrentMemberAssignmentKey {
                group_id: group_id.clone(),
                member_id: member_id.clone(),
            }),
            GroupRecord::tombstone(ShareGroupTargetAssignmentMemberKey {
                group_id: group_id.clone(),
                member_id: member_id.clone(),
            }),
            GroupRecord::tombstone(ShareGroupMemberMetadataKey { group_id, member_id }),
        ]
    }

    /// Deletes a group without members.
    pub(crate) fn tombstones(&self) -> [GroupRecord; 3] {
        let group_id = &self.id;
        [
            GroupRecord::tombstone(ShareGroupTargetAssignmentMetadataKey { group_id: group_id.clone() }),
            GroupRecord::tombstone(ShareGroupStatePartitionMetadataKey { group_id: group_id.clone() }),
            GroupRecord::tombstone(ShareGroupMetadataKey { group_id: group_id.clone() }),
        ]
    }
}
