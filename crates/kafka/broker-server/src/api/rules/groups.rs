//! Rules for groups, their offsets and members.

use ottla_security::AclOperation::{ClusterAction, Delete, Describe, Read};
use ottla_security::ResourceType;
use ottla_wire::KafkaString;
use ottla_wire::api::{
    consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, find_coordinator,
    list_groups, offset_commit, offset_delete, offset_fetch,
};

use super::super::authorized_operations::NOT_ASKED;
use super::super::guard::{Guard, Guarded, RuleContext, take_refused};
use super::{CLUSTER, GROUP, TOPIC, TRANSACTION, text};

/// From this version on, requests name topics by id.
const COMMIT_BY_ID_VERSION_MIN: i16 = 10;

impl Guarded for offset_commit::OffsetCommitRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use offset_commit::{
            OffsetCommitRequestTopic, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
        };
        let refusal = |topic: OffsetCommitRequestTopic, error_code| OffsetCommitResponseTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|partition| OffsetCommitResponsePartition {
                    partition_index: partition.partition_index,
                    error_code,
                    ..Default::default()
                })
                .collect(),
            name: topic.name,
            topic_id: topic.topic_id,
            ..Default::default()
        };
        if !context.access.group(Read, &self.group_id) {
            let topics = std::mem::take(&mut self.topics);
            let topics = topics.into_iter().map(|topic| refusal(topic, GROUP)).collect();
            return Guard::Refuse(Self::Response { topics, ..Default::default() });
        }
        let image = context.broker.metadata.image();
        let refused = take_refused(&mut self.topics, |topic| {
            let named =
                image.topics().topic(topic.topic_id).filter(|_| context.version >= COMMIT_BY_ID_VERSION_MIN);
            match named {
                Some(found) => context.access.topic(Read, &found.name),
                // The handler reports unknown ids.
                None if context.version >= COMMIT_BY_ID_VERSION_MIN => true,
                None => context.access.topic(Read, &topic.name),
            }
        });
        let refused: Vec<_> = refused.into_iter().map(|topic| refusal(topic, TOPIC)).collect();
        Guard::complete(|response: &mut Self::Response| response.topics.extend(refused))
    }
}

impl Guarded for offset_fetch::OffsetFetchRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use offset_fetch::OffsetFetchResponseGroup;
        const GROUPS_VERSION_MIN: i16 = 8;
        let access = context.access.clone();
        if context.version < GROUPS_VERSION_MIN && !access.group(Describe, &self.group_id) {
            return Guard::Refuse(Self::Response { error_code: GROUP, ..Default::default() });
        }
        let refused = take_refused(&mut self.groups, |group| access.group(Describe, &group.group_id));
        let fetches_all = self.topics.is_none();
        let groups_with_all: Vec<KafkaString> = self
            .groups
            .iter()
            .filter(|group| group.topics.is_none())
            .map(|group| group.group_id.clone())
            .collect();
        let image = context.broker.metadata.image();
        Guard::complete(move |response: &mut Self::Response| {
            let may_see = |name: &str| access.hides_nothing(Describe, ResourceType::Topic, name);
            if fetches_all {
                response.topics.retain(|topic| may_see(&topic.name));
            }
            for topic in response.topics.iter_mut().filter(|topic| !may_see(&topic.name)) {
                for partition in &mut topic.partitions {
                    (partition.error_code, partition.committed_offset, partition.committed_leader_epoch) =
                        (TOPIC, -1, -1);
                    partition.metadata = Some(KafkaString::EMPTY);
                }
            }
            for group in &mut response.groups {
                let may_see = |topic: &offset_fetch::OffsetFetchResponseTopics| {
                    let named = image.topics().topic(topic.topic_id).map(|found| found.name.clone());
                    may_see(&named.unwrap_or_else(|| topic.name.clone()))
                };
                if groups_with_all.contains(&group.group_id) {
                    group.topics.retain(may_see);
                }
                for topic in group.topics.iter_mut().filter(|topic| !may_see(topic)) {
                    for partition in &mut topic.partitions {
                        (
                            partition.error_code,
                            partition.committed_offset,
                            partition.committed_leader_epoch,
                        ) = (TOPIC, -1, -1);
                        partition.metadata = Some(KafkaString::EMPTY);
                    }
                }
            }
            response.groups.extend(refused.into_iter().map(|group| OffsetFetchResponseGroup {
                group_id: group.group_id,
                error_code: GROUP,
                ..Default::default()
            }));
        })
    }
}

impl Guarded for find_coordinator::FindCoordinatorRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use find_coordinator::Coordinator;
        const KEYS_VERSION_MIN: i16 = 4;
        const GROUP_KEY: i8 = 0;
        const SHARE_KEY: i8 = 2;
        let (access, key_type) = (context.access, self.key_type);
        let error_code = match key_type {
            GROUP_KEY => GROUP,
            SHARE_KEY => CLUSTER,
            _ => TRANSACTION,
        };
        let may_find = |key: &KafkaString| match key_type {
            GROUP_KEY => access.group(Describe, key),
            SHARE_KEY => access.cluster(ClusterAction),
            _ => access.transaction(Describe, key),
        };
        if context.version < KEYS_VERSION_MIN {
            let refusal = || Self::Response {
                error_code,
                error_message: text(error_code),
                node_id: -1,
                port: -1,
                ..Default::default()
            };
            return Guard::pass_if(may_find(&self.key), refusal);
        }
        let refused = take_refused(&mut self.coordinator_keys, may_find);
        Guard::complete(move |response: &mut Self::Response| {
            response.coordinators.extend(refused.into_iter().map(|key| Coordinator {
                key,
                node_id: -1,
                port: -1,
                error_code,
                error_message: text(error_code),
                ..Default::default()
            }));
        })
    }
}

impl Guarded for describe_groups::DescribeGroupsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use describe_groups::DescribedGroup;
        let access = context.access.clone();
        let refused = take_refused(&mut self.groups, |group| access.group(Describe, group));
        Guard::complete(move |response: &mut Self::Response| {
            for group in &mut response.groups {
                if group.authorized_operations != NOT_ASKED {
                    group.authorized_operations = access.operations(ResourceType::Group, &group.group_id);
                }
            }
            response.groups.extend(refused.into_iter().map(|group_id| DescribedGroup {
                error_code: GROUP,
                group_id,
                authorized_operations: NOT_ASKED,
                ..Default::default()
            }));
        })
    }
}

impl Guarded for consumer_group_heartbeat::ConsumerGroupHeartbeatRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let refusal = |error_code| Self::Response { error_code, ..Default::default() };
        if !context.access.group(Read, &self.group_id) {
            return Guard::Refuse(refusal(GROUP));
        }
        let mut topics = self.subscribed_topic_names.iter().flatten();
        Guard::pass_if(topics.all(|topic| context.access.topic(Describe, topic)), || refusal(TOPIC))
    }
}

impl Guarded for consumer_group_describe::ConsumerGroupDescribeRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use consumer_group_describe::DescribedGroup;
        let access = context.access.clone();
        let refused = take_refused(&mut self.group_ids, |group| access.group(Describe, group));
        let refusal =
            |group_id, error_code| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        Guard::complete(move |response: &mut Self::Response| {
            let sees = |topic: &consumer_group_describe::TopicPartitions| {
                access.hides_nothing(Describe, ResourceType::Topic, &topic.topic_name)
            };
            for group in &mut response.groups {
                let sees_all = group.members.iter().all(|member| {
                    member.assignment.topic_partitions.iter().all(sees)
                        && member.target_assignment.topic_partitions.iter().all(sees)
                });
                if !sees_all {
                    *group = refusal(std::mem::take(&mut group.group_id), TOPIC);
                } else if group.authorized_operations != NOT_ASKED {
                    group.authorized_operations = access.operations(ResourceType::Group, &group.group_id);
                }
            }
            response.groups.extend(refused.into_iter().map(|group_id| refusal(group_id, GROUP)));
        })
    }
}

impl Guarded for list_groups::ListGroupsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let access = context.access.clone();
        if access.hides_nothing(Describe, ResourceType::Cluster, ResourceType::CLUSTER_NAME) {
            return Guard::Pass;
        }
        Guard::complete(move |response: &mut Self::Response| {
            response
                .groups
                .retain(|group| access.hides_nothing(Describe, ResourceType::Group, &group.group_id));
        })
    }
}

impl Guarded for delete_groups::DeleteGroupsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use delete_groups::DeletableGroupResult;
        let refused = take_refused(&mut self.groups_names, |group| context.access.group(Delete, group));
        Guard::complete(|response: &mut Self::Response| {
            response.results.extend(refused.into_iter().map(|group_id| DeletableGroupResult {
                group_id,
                error_code: GROUP,
                ..Default::default()
            }));
        })
    }
}

impl Guarded for offset_delete::OffsetDeleteRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use offset_delete::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
        if !context.access.group(Delete, &self.group_id) {
            return Guard::Refuse(Self::Response { error_code: GROUP, ..Default::default() });
        }
        let refused = take_refused(&mut self.topics, |topic| context.access.topic(Read, &topic.name));
        let refused = refused.into_iter().map(|topic| OffsetDeleteResponseTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|partition| OffsetDeleteResponsePartition {
                    partition_index: partition.partition_index,
                    error_code: TOPIC,
                })
                .collect(),
            name: topic.name,
        });
        let refused: Vec<_> = refused.collect();
        Guard::complete(|response: &mut Self::Response| response.topics.extend(refused))
    }
}
