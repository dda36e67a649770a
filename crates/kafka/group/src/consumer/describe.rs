//! ConsumerGroupDescribe.

use ottla_wire::api::consumer_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_wire::{KafkaString, Uuid};

use super::target::preferred_assignor;
use super::{ConsumerGroup, ConsumerMember};
use crate::assignor::Assignor;
use crate::cluster::ClusterView;
use crate::java::timeline_place;

/// Kafka's numbers for the protocol of a member.
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

impl ConsumerGroup {
    pub(crate) fn described(&self, cluster: &dyn ClusterView, default_assignor: Assignor) -> DescribedGroup {
        let assignor = preferred_assignor(self.members()).unwrap_or(default_assignor);
        let mut members: Vec<&ConsumerMember> = self.members().collect();
        members.sort_by_cached_key(|member| timeline_place(&member.id, self.members.len()));
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: KafkaString::from_static(self.state().name()),
            group_epoch: self.epoch,
            assignment_epoch: self.target_epoch,
            assignor_name: KafkaString::from_static(assignor.name()),
            members: members.into_iter().map(|member| self.described_member(member, cluster)).collect(),
            ..DescribedGroup::default()
        }
    }

    fn described_member(&self, member: &ConsumerMember, cluster: &dyn ClusterView) -> Member {
        let mut has = member.assigned.clone();
        has.extend(member.revoking.clone());
        let target = self.target(&member.id).into_iter().flatten();
        let target = target.map(|(&topic, partitions)| (topic, partitions.iter().copied().collect()));
        Member {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            member_epoch: member.epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.topics.iter().cloned().collect(),
            subscribed_topic_regex: Some(member.expression.clone()),
            assignment: named(cluster, has.by_topic()),
            target_assignment: named(cluster, target),
            member_type: if member.is_classic() { CLASSIC } else { CONSUMER },
            ..Member::default()
        }
    }
}

/// An assignment with topic names. Deleted topics are left out.
fn named(cluster: &dyn ClusterView, partitions: impl Iterator<Item = (Uuid, Vec<i32>)>) -> Assignment {
    let topics = partitions.filter_map(|(topic_id, partitions)| {
        let topic_name = cluster.topic_by_id(topic_id)?.name;
        Some(TopicPartitions { topic_id, topic_name, partitions, ..TopicPartitions::default() })
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}
