//! Rules for share groups, their members and offsets. ShareFetch and ShareAcknowledge check ACLs for topics themselves.

use ottla_security::AclOperation::{Delete, Describe, Read};
use ottla_security::ResourceType;
use ottla_wire::api::{
    alter_share_group_offsets, delete_share_group_offsets, describe_share_group_offsets, share_acknowledge,
    share_fetch, share_group_describe, share_group_heartbeat,
};

use super::super::authorized_operations::NOT_ASKED;
use super::super::guard::{Guard, Guarded, RuleContext, take_refused};
use super::{GROUP, TOPIC, text};

impl Guarded for share_group_heartbeat::ShareGroupHeartbeatRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let refusal = |error_code| Self::Response { error_code, ..Default::default() };
        if !context.access.group(Read, &self.group_id) {
            return Guard::Refuse(refusal(GROUP));
        }
        let mut topics = self.subscribed_topic_names.iter().flatten();
        Guard::pass_if(topics.all(|topic| context.access.topic(Describe, topic)), || refusal(TOPIC))
    }
}

/// Requests of members with a share session.
macro_rules! of_sessions {
    ($($request:ty),+) => {$(
        impl Guarded for $request {
            fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
                // The handler refuses requests without a group.
                let is_allowed = self.group_id.as_ref().is_none_or(|group| context.access.group(Read, group));
                Guard::pass_if(is_allowed, || Self::Response { error_code: GROUP, ..Default::default() })
            }
        }
    )+};
}

of_sessions!(share_fetch::ShareFetchRequest, share_acknowledge::ShareAcknowledgeRequest);

impl Guarded for share_group_describe::ShareGroupDescribeRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use share_group_describe::DescribedGroup;
        let access = context.access.clone();
        let refused = take_refused(&mut self.group_ids, |group| access.group(Describe, group));
        let refusal =
            |group_id, error_code| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        Guard::complete(move |response: &mut Self::Response| {
            let sees = |topic: &share_group_describe::TopicPartitions| {
                access.hides_nothing(Describe, ResourceType::Topic, &topic.topic_name)
            };
            for group in &mut response.groups {
                if !group.members.iter().all(|member| member.assignment.topic_partitions.iter().all(sees)) {
                    *group = refusal(std::mem::take(&mut group.group_id), TOPIC);
                } else if group.authorized_operations != NOT_ASKED {
                    group.authorized_operations = access.operations(ResourceType::Group, &group.group_id);
                }
            }
            response.groups.extend(refused.into_iter().map(|group_id| refusal(group_id, GROUP)));
        })
    }
}

impl Guarded for describe_share_group_offsets::DescribeShareGroupOffsetsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use describe_share_group_offsets::{
            DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
        };
        let access = context.access.clone();
        let refused = take_refused(&mut self.groups, |group| access.group(Describe, &group.group_id));
        let named: Vec<_> = self
            .groups
            .iter()
            .filter(|group| group.topics.is_some())
            .map(|group| group.group_id.clone())
            .collect();
        Guard::complete(move |response: &mut Self::Response| {
            for group in &mut response.groups {
                let may_see = |name: &str| access.hides_nothing(Describe, ResourceType::Topic, name);
                if !named.contains(&group.group_id) {
                    group.topics.retain(|topic| may_see(&topic.topic_name));
                }
                for topic in group.topics.iter_mut().filter(|topic| !may_see(&topic.topic_name)) {
                    topic.topic_id = ottla_wire::Uuid::ZERO;
                    for partition in &mut topic.partitions {
                        *partition = DescribeShareGroupOffsetsResponsePartition {
                            partition_index: partition.partition_index,
                            start_offset: -1,
                            lag: -1,
                            error_code: TOPIC,
                            error_message: text(TOPIC),
                            ..Default::default()
                        };
                    }
                }
            }
            response.groups.extend(refused.into_iter().map(|group| DescribeShareGroupOffsetsResponseGroup {
                group_id: group.group_id,
                error_code: GROUP,
                ..Default::default()
            }));
        })
    }
}

impl Guarded for alter_share_group_offsets::AlterShareGroupOffsetsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use alter_share_group_offsets::{
            AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
        };
        if !context.access.group(Read, &self.group_id) {
            return Guard::Refuse(Self::Response { error_code: GROUP, ..Default::default() });
        }
        let refused = take_refused(&mut self.topics, |topic| context.access.topic(Read, &topic.topic_name));
        let refused: Vec<_> = refused
            .into_iter()
            .filter(|topic| !topic.partitions.is_empty())
            .map(|topic| AlterShareGroupOffsetsResponseTopic {
                partitions: topic
                    .partitions
                    .iter()
                    .map(|partition| AlterShareGroupOffsetsResponsePartition {
                        partition_index: partition.partition_index,
                        error_code: TOPIC,
                        error_message: text(TOPIC),
                        ..Default::default()
                    })
                    .collect(),
                topic_name: topic.topic_name,
                ..Default::default()
            })
            .collect();
        Guard::complete(|response: &mut Self::Response| response.responses.extend(refused))
    }
}

impl Guarded for delete_share_group_offsets::DeleteShareGroupOffsetsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use delete_share_group_offsets::DeleteShareGroupOffsetsResponseTopic;
        if !context.access.group(Delete, &self.group_id) {
            return Guard::Refuse(Self::Response { error_code: GROUP, ..Default::default() });
        }
        let refused = take_refused(&mut self.topics, |topic| context.access.topic(Read, &topic.topic_name));
        Guard::complete(|response: &mut Self::Response| {
            response.responses.extend(refused.into_iter().map(|topic| {
                DeleteShareGroupOffsetsResponseTopic {
                    topic_name: topic.topic_name,
                    error_code: TOPIC,
                    error_message: text(TOPIC),
                    ..Default::default()
                }
            }));
        })
    }
}
