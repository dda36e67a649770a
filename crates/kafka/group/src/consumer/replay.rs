//! Applies records to a consumer group.

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::group::consumer_group_current_member_assignment::ConsumerGroupCurrentMemberAssignmentValue;
use ottla_wire::group::consumer_group_member_metadata::ConsumerGroupMemberMetadataValue;
use ottla_wire::group::consumer_group_metadata::ConsumerGroupMetadataValue;
use ottla_wire::group::consumer_group_regular_expression::ConsumerGroupRegularExpressionValue;
use ottla_wire::group::consumer_group_target_assignment_member::ConsumerGroupTargetAssignmentMemberValue;
use ottla_wire::group::consumer_group_target_assignment_metadata::ConsumerGroupTargetAssignmentMetadataValue;

use super::{ConsumerGroup, ConsumerMember, OwnedPartitions, Partitions, ResolvedExpression};

impl ConsumerGroup {
    pub(crate) fn replay_epoch(&mut self, value: &ConsumerGroupMetadataValue) {
        self.epoch = value.epoch;
        self.metadata_hash = value.metadata_hash;
    }

    pub(crate) fn replay_partition_metadata(&mut self, exists: bool) {
        self.has_partition_metadata = exists;
    }

    /// The metadata of a member.
    pub(crate) fn replay_member(&mut self, id: &KafkaString, value: ConsumerGroupMemberMetadataValue) {
        let mut member = self.member_or_new(id);
        member.read_metadata(value);
        self.put_member(member);
    }

    /// The assignment of a member; none before it is removed.
    pub(crate) fn replay_assignment(
        &mut self,
        id: &KafkaString,
        value: Option<&ConsumerGroupCurrentMemberAssignmentValue>,
    ) {
        match value {
            Some(value) => {
                let mut member = self.member_or_new(id);
                member.read_assignment(value);
                self.put_member(member);
            }
            None => {
                if let Some(mut member) = self.members.get(id).cloned() {
                    (member.assigned, member.revoking) =
                        (OwnedPartitions::default(), OwnedPartitions::default());
                    self.put_member(member);
                }
            }
        }
    }

    pub(crate) fn replay_target(
        &mut self,
        member: &KafkaString,
        value: Option<ConsumerGroupTargetAssignmentMemberValue>,
    ) {
        let Some(value) = value else {
            self.targets.remove(member);
            return;
        };
        let topics = value.topic_partitions.into_iter();
        let partitions = topics.map(|topic| (topic.topic_id, topic.partitions.into_iter().collect()));
        self.targets.insert(member.clone(), partitions.collect());
    }

    pub(crate) fn replay_target_epoch(&mut self, value: &ConsumerGroupTargetAssignmentMetadataValue) {
        self.target_epoch = value.assignment_epoch;
        self.target_timestamp = Timestamp(value.assignment_timestamp);
    }

    pub(crate) fn replay_expression(
        &mut self,
        expression: &KafkaString,
        value: Option<ConsumerGroupRegularExpressionValue>,
    ) {
        if let Some(former) = self.expressions.remove(expression) {
            self.subscriptions.remove_resolved(&former);
        }
        if let Some(value) = value {
            let resolved = ResolvedExpression {
                topics: value.topics.into_iter().collect(),
                version: value.version,
                timestamp: Timestamp(value.timestamp),
            };
            self.subscriptions.add_resolved(&resolved);
            self.expressions.insert(expression.clone(), resolved);
        }
    }

    pub(crate) fn remove_member(&mut self, id: &str) -> Option<ConsumerMember> {
        let member = self.members.remove(id)?;
        self.subscriptions.remove_member(&member);
        self.classic_members -= usize::from(member.is_classic());
        self.release(&member);
        // Another member may have taken over the instance id.
        if let Some(instance_id) = &member.instance_id
            && self.static_members.get(instance_id) == Some(&member.id)
        {
            self.static_members.remove(instance_id);
        }
        Some(member)
    }

    /// Adds a member of a classic group, with its target assignment.
    pub(super) fn adopt(&mut self, member: ConsumerMember, target: Partitions) {
        self.targets.insert(member.id.clone(), target);
        self.put_member(member);
    }

    fn member_or_new(&self, id: &KafkaString) -> ConsumerMember {
        self.members.get(id).cloned().unwrap_or_else(|| ConsumerMember::new(id.clone()))
    }

    fn put_member(&mut self, member: ConsumerMember) {
        self.remove_member(&member.id);
        self.subscriptions.add_member(&member);
        self.classic_members += usize::from(member.is_classic());
        for (topic, partition) in member.assigned.iter().chain(member.revoking.iter()) {
            self.owners.entry(topic).or_default().insert(partition, member.id.clone());
        }
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        self.members.insert(member.id.clone(), member);
    }

    /// Releases the partitions of a member, except those that another member owns already: while a compacted log is loaded, the
    /// record in which the member revoked a partition may be missing.
    fn release(&mut self, member: &ConsumerMember) {
        for (topic, partition) in member.assigned.iter().chain(member.revoking.iter()) {
            let Some(owners) = self.owners.get_mut(&topic) else { continue };
            if owners.get(&partition) == Some(&member.id) {
                owners.remove(&partition);
            }
            if owners.is_empty() {
                self.owners.remove(&topic);
            }
        }
    }
}
