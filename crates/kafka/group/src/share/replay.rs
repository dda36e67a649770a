//! Applies records to a share group.

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_wire::group::{GroupKey, GroupValue};
use ottla_wire::{KafkaString, Uuid};

use super::{ShareGroup, ShareMember, ShareStates};
use crate::consumer::Partitions;

impl ShareGroup {
    /// Applies a record; without a value it deletes the key. The coordinator itself handles the tombstone of the group.
    pub(crate) fn replay(&mut self, now: Timestamp, key: &GroupKey, value: Option<GroupValue>) {
        match (key, value) {
            (_, Some(GroupValue::ShareGroupMetadata(value))) => {
                (self.epoch, self.metadata_hash) = (value.epoch, value.metadata_hash);
            }
            (GroupKey::ShareGroupMemberMetadata(key), Some(GroupValue::ShareGroupMemberMetadata(value))) => {
                let member = self.member_or_new(&key.member_id);
                member.rack_id = value.rack_id.map(|rack| rack.detach());
                member.client_id = value.client_id.detach();
                member.client_host = value.client_host.detach();
                member.topics = value.subscribed_topic_names.iter().map(KafkaString::detach).collect();
            }
            (GroupKey::ShareGroupMemberMetadata(key), _) => drop(self.members.remove(&key.member_id)),
            (_, Some(GroupValue::ShareGroupTargetAssignmentMetadata(value))) => {
                self.target_epoch = value.assignment_epoch;
                self.target_timestamp = Timestamp(value.assignment_timestamp);
            }
            (
                GroupKey::ShareGroupTargetAssignmentMember(key),
                Some(GroupValue::ShareGroupTargetAssignmentMember(value)),
            ) => {
                let topics =
                    value.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                self.targets.insert(key.member_id.detach(), partitions(topics));
            }
            (GroupKey::ShareGroupTargetAssignmentMember(key), _) => drop(self.targets.remove(&key.member_id)),
            (
                GroupKey::ShareGroupCurrentMemberAssignment(key),
                Some(GroupValue::ShareGroupCurrentMemberAssignment(value)),
            ) => {
                let member = self.member_or_new(&key.member_id);
                (member.epoch, member.previous_epoch) = (value.member_epoch, value.previous_member_epoch);
                let topics =
                    value.assigned_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions));
                member.assigned = partitions(topics);
            }
            (GroupKey::ShareGroupCurrentMemberAssignment(key), _) => {
                if let Some(member) = self.members.get_mut(&key.member_id) {
                    member.assigned.clear();
                }
            }
            (_, Some(GroupValue::ShareGroupStatePartitionMetadata(value))) => {
                self.states = ShareStates::of_record(value, now);
            }
            (GroupKey::ShareGroupStatePartitionMetadata(_), _) => self.states = ShareStates::default(),
            // The tombstone of the target epoch is followed by that of the group.
            _ => {}
        }
    }

    fn member_or_new(&mut self, id: &KafkaString) -> &mut ShareMember {
        self.members.entry(id.detach()).or_insert_with(|| ShareMember::new(id.detach()))
    }
}

fn partitions(topics: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Partitions {
    let topics = topics.map(|(topic, partitions)| (topic, partitions.into_iter().collect::<BTreeSet<i32>>()));
    topics.filter(|(_, partitions)| !partitions.is_empty()).collect()
}
