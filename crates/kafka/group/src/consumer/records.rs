//! Records of consumer groups.

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::group::consumer_group_current_member_assignment::ConsumerGroupCurrentMemberAssignmentKey;
use ottla_wire::group::consumer_group_member_metadata::ConsumerGroupMemberMetadataKey;
use ottla_wire::group::consumer_group_metadata::{ConsumerGroupMetadataKey, ConsumerGroupMetadataValue};
use ottla_wire::group::consumer_group_partition_metadata::ConsumerGroupPartitionMetadataKey;
use ottla_wire::group::consumer_group_regular_expression::{
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
};
use ottla_wire::group::consumer_group_target_assignment_member::{
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue, TopicPartition,
};
use ottla_wire::group::consumer_group_target_assignment_metadata::{
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
};

use super::{ConsumerGroup, ConsumerMember, Partitions, ResolvedExpression};
use crate::record::GroupRecord;

impl ConsumerGroup {
    pub(super) fn epoch_record(&self, epoch: i32, metadata_hash: i64) -> GroupRecord {
        let value =
            ConsumerGroupMetadataValue { epoch, metadata_hash, ..ConsumerGroupMetadataValue::default() };
        GroupRecord::put(ConsumerGroupMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn member_record(&self, member: &ConsumerMember) -> GroupRecord {
        let key = ConsumerGroupMemberMetadataKey { group_id: self.id.clone(), member_id: member.id.clone() };
        GroupRecord::put(key, member.metadata())
    }

    pub(super) fn assignment_record(&self, member: &ConsumerMember) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.id.clone());
        GroupRecord::put(ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id }, member.assignment())
    }

    pub(super) fn target_record(&self, member: &KafkaString, partitions: &Partitions) -> GroupRecord {
        let topics = partitions.iter().map(|(&topic_id, partitions)| TopicPartition {
            topic_id,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        });
        let value = ConsumerGroupTargetAssignmentMemberValue {
            topic_partitions: topics.collect(),
            ..ConsumerGroupTargetAssignmentMemberValue::default()
        };
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::put(ConsumerGroupTargetAssignmentMemberKey { group_id, member_id }, value)
    }

    pub(super) fn target_epoch_record(&self, epoch: i32, timestamp: Timestamp) -> GroupRecord {
        let value = ConsumerGroupTargetAssignmentMetadataValue {
            assignment_epoch: epoch,
            assignment_timestamp: timestamp.0,
            ..ConsumerGroupTargetAssignmentMetadataValue::default()
        };
        GroupRecord::put(ConsumerGroupTargetAssignmentMetadataKey { group_id: self.id.clone() }, value)
    }

    pub(super) fn expression_record(
        &self,
        expression: &KafkaString,
        resolved: &ResolvedExpression,
    ) -> GroupRecord {
        let value = ConsumerGroupRegularExpressionValue {
            topics: resolved.topics.iter().cloned().collect(),
            version: resolved.version,
            timestamp: resolved.timestamp.0,
            ..ConsumerGroupRegularExpressionValue::default()
        };
        GroupRecord::put(self.expression_key(expression), value)
    }

    pub(super) fn expression_tombstone(&self, expression: &KafkaString) -> GroupRecord {
        GroupRecord::tombstone(self.expression_key(expression))
    }

    fn expression_key(&self, expression: &KafkaString) -> ConsumerGroupRegularExpressionKey {
        ConsumerGroupRegularExpressionKey {
            group_id: self.id.clone(),
            regular_expression: expression.clone(),
        }
    }

    pub(super) fn partition_metadata_tombstone(&self) -> GroupRecord {
        GroupRecord::tombstone(ConsumerGroupPartitionMetadataKey { group_id: self.id.clone() })
    }

    /// Deletes a member. Kafka can only load the tombstones in this order.
    pub(super) fn member_tombstones(&self, member: &KafkaString) -> [GroupRecord; 3] {
        [self.assignment_tombstone(member), self.target_tombstone(member), self.metadata_tombstone(member)]
    }

    fn assignment_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id })
    }

    fn target_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(ConsumerGroupTargetAssignmentMemberKey { group_id, member_id })
    }

    fn metadata_tombstone(&self, member: &KafkaString) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member.clone());
        GroupRecord::tombstone(ConsumerGroupMemberMetadataKey { group_id, member_id })
    }

    /// Deletes the group with these members: first their assignments, then their targets, then the members.
    pub(super) fn tombstones_with(&self, members: &BTreeSet<KafkaString>) -> Vec<GroupRecord> {
        let group_id = &self.id;
        let mut records: Vec<GroupRecord> =
            members.iter().map(|member| self.assignment_tombstone(member)).collect();
        records.extend(members.iter().map(|member| self.target_tombstone(member)));
        records.push(GroupRecord::tombstone(ConsumerGroupTargetAssignmentMetadataKey {
            group_id: group_id.clone(),
        }));
        records.extend(members.iter().map(|member| self.metadata_tombstone(member)));
        records.extend(self.expressions.keys().map(|expression| self.expression_tombstone(expression)));
        records.push(self.partition_metadata_tombstone());
        records.push(GroupRecord::tombstone(ConsumerGroupMetadataKey { group_id: group_id.clone() }));
        records
    }

    /// Deletes the group.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        self.tombstones_with(&self.members.keys().cloned().collect())
    }

    /// All records of the group.
    pub(super) fn all_records(&self) -> Vec<GroupRecord> {
        let mut records: Vec<GroupRecord> = self.members().map(|member| self.member_record(member)).collect();
        records.push(self.epoch_record(self.epoch, self.metadata_hash));
        records.extend(self.targets.iter().map(|(member, target)| self.target_record(member, target)));
        records.push(self.target_epoch_record(self.target_epoch, self.target_timestamp));
        records.extend(self.members().map(|member| self.assignment_record(member)));
        records
    }
}
