//! Share groups (KIP-932): descriptions and offsets.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ottla_wire::api::ApiKey;
use ottla_wire::api::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_wire::api::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use ottla_wire::api::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use ottla_wire::api::share_group_describe::{Member, ShareGroupDescribeRequest};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Admin, GroupDescription, GroupMember, Results, complete, outcome};
use crate::client::Target;
use crate::coordinator::CoordinatorKind;
use crate::error::{ApiError, ClientError};
use crate::topic_partition::{TopicPartition, by_topic};

/// The progress of a share group in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareGroupOffset {
    /// The share-partition start offset: the first record that may not be settled.
    pub start_offset: i64,
    /// Leader epoch of the partition, if known.
    pub leader_epoch: Option<i32>,
    /// The number of records that are not settled, if known.
    pub lag: Option<i64>,
}

impl Admin {
    /// Describes share groups. Each group has its own result.
    pub async fn describe_share_groups(
        &self,
        group_ids: &[KafkaString],
    ) -> Results<KafkaString, GroupDescription> {
        let asked =
            group_ids.iter().map(|id| async move { (id.clone(), self.describe_share_group(id).await) });
        join_all(asked).await.into_iter().collect()
    }

    async fn describe_share_group(&self, id: &KafkaString) -> Result<GroupDescription, ClientError> {
        let request =
            ShareGroupDescribeRequest { group_ids: vec![id.clone()], ..ShareGroupDescribeRequest::default() };
        let response = self
            .call(&Target::group(id.clone()), request, |response| {
                response.groups.first().map_or(ErrorCode::None, |group| group.error_code.into())
            })
            .await?;
        let group = response.groups.into_iter().next().ok_or(ErrorCode::GroupIdNotFound)?;
        outcome(group.error_code, group.error_message.as_ref())?;
        let coordinator = self.client.known_coordinator(CoordinatorKind::Group, id);
        let cluster = self.client.metadata().cluster();
        Ok(GroupDescription {
            group_id: group.group_id,
            group_type: KafkaString::from_static("share"),
            protocol_type: KafkaString::from_static("share"),
            state: group.group_state,
            assignor: group.assignor_name,
            members: group.members.into_iter().map(share_member).collect(),
            coordinator: coordinator.and_then(|id| cluster.brokers.get(&id)).cloned(),
            group_epoch: Some(group.group_epoch),
            target_assignment_epoch: Some(group.assignment_epoch),
            authorized_operations: Some(group.authorized_operations).filter(|bits| *bits != i32::MIN),
        })
    }

    /// The progress of a share group in all partitions that it has consumed; `None` where it has not started.
    ///
    /// # Errors
    ///
    /// The whole request failed.
    pub async fn list_share_group_offsets(
        &self,
        group_id: &KafkaString,
    ) -> Result<Results<TopicPartition, Option<ShareGroupOffset>>, ClientError> {
        let group = DescribeShareGroupOffsetsRequestGroup {
            group_id: group_id.clone(),
            topics: None,
            ..DescribeShareGroupOffsetsRequestGroup::default()
        };
        let request = DescribeShareGroupOffsetsRequest {
            groups: vec![group],
            ..DescribeShareGroupOffsetsRequest::default()
        };
        let response = self
            .call(&Target::group(group_id.clone()), request, |response| {
                response.groups.first().map_or(ErrorCode::None, |group| group.error_code.into())
            })
            .await?;
        let group = response.groups.into_iter().next().ok_or(ErrorCode::GroupIdNotFound)?;
        ApiError::check(group.error_code, group.error_message.as_ref())?;
        let mut results = Results::new();
        for topic in group.topics {
            for found in topic.partitions {
                let known = |number: i64| Some(number).filter(|number| *number >= 0);
                let offset = known(found.start_offset).map(|start_offset| ShareGroupOffset {
                    start_offset,
                    leader_epoch: Some(found.leader_epoch).filter(|epoch| *epoch >= 0),
                    lag: known(found.lag),
                });
                let result = outcome(found.error_code, found.error_message.as_ref()).map(|()| offset);
                results.insert(TopicPartition::new(topic.topic_name.clone(), found.partition_index), result);
            }
        }
        Ok(results)
    }

    /// Sets the start offsets of a share group without members.
    ///
    /// # Errors
    ///
    /// The whole request failed, for instance because the group has members.
    pub async fn alter_share_group_offsets(
        &self,
        group_id: &KafkaString,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Results<TopicPartition, ()>, ClientError> {
        let partition = |(partition_index, start_offset)| AlterShareGroupOffsetsRequestPartition {
            partition_index,
            start_offset,
            ..AlterShareGroupOffsetsRequestPartition::default()
        };
        let topics = by_topic(offsets.iter().map(|(partition, offset)| (partition.clone(), *offset)));
        let topics = topics.into_iter().map(|(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic {
            topic_name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..AlterShareGroupOffsetsRequestTopic::default()
        });
        let request = AlterShareGroupOffsetsRequest {
            group_id: group_id.clone(),
            topics: topics.collect(),
            ..AlterShareGroupOffsetsRequest::default()
        };
        let target = Target::group(group_id.clone());
        let response = self.call(&target, request, |response| response.error_code.into()).await?;
        ApiError::check(response.error_code, response.error_message.as_ref())?;
        let mut results = Results::new();
        for topic in response.responses {
            for result in topic.partitions {
                let partition = TopicPartition::new(topic.topic_name.clone(), result.partition_index);
                results.insert(partition, outcome(result.error_code, result.error_message.as_ref()));
            }
        }
        let missing = || incomplete(ApiKey::AlterShareGroupOffsets, "a partition");
        Ok(complete(results, offsets.keys().cloned(), missing))
    }

    /// Deletes the progress of a share group without members in these topics.
    ///
    /// # Errors
    ///
    /// The whole request failed, for instance because the group has members.
    pub async fn delete_share_group_offsets(
        &self,
        group_id: &KafkaString,
        topics: &[KafkaString],
    ) -> Result<Results<KafkaString, ()>, ClientError> {
        let named = |topic: &KafkaString| DeleteShareGroupOffsetsRequestTopic {
            topic_name: topic.clone(),
            ..DeleteShareGroupOffsetsRequestTopic::default()
        };
        let request = DeleteShareGroupOffsetsRequest {
            group_id: group_id.clone(),
            topics: topics.iter().map(named).collect(),
            ..DeleteShareGroupOffsetsRequest::default()
        };
        let target = Target::group(group_id.clone());
        let response = self.call(&target, request, |response| response.error_code.into()).await?;
        ApiError::check(response.error_code, response.error_message.as_ref())?;
        let results = response.responses.into_iter();
        let results = results
            .map(|topic| (topic.topic_name, outcome(topic.error_code, topic.error_message.as_ref())))
            .collect();
        let missing = || incomplete(ApiKey::DeleteShareGroupOffsets, "a topic");
        Ok(complete(results, topics.iter().cloned(), missing))
    }
}

fn incomplete(api: ApiKey, missing: &str) -> ClientError {
    ClientError::Incomplete { api, missing: missing.to_owned() }
}

fn share_member(member: Member) -> GroupMember {
    let topics = member.assignment.topic_partitions.into_iter();
    let assignment: BTreeSet<TopicPartition> = topics
        .flat_map(|topic| {
            let name = topic.topic_name;
            topic.partitions.into_iter().map(move |partition| TopicPartition::new(name.clone(), partition))
        })
        .collect();
    GroupMember {
        member_id: member.member_id,
        instance_id: None,
        rack: member.rack_id,
        client_id: member.client_id,
        host: member.client_host,
        assignment,
        target_assignment: None,
        epoch: Some(member.member_epoch),
        kind: None,
    }
}
