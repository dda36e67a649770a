//! Describes groups: ConsumerGroupDescribe (KIP-848), or DescribeGroups for classic groups.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use ottla_wire::api::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use ottla_wire::api::describe_groups::{self, DescribeGroupsRequest};
use ottla_wire::protocol::consumer_assignment::ConsumerProtocolAssignment;
use ottla_wire::{ErrorCode, KafkaString, Message};

use super::{Admin, Results, outcome};
use crate::client::{Target, is_unsupported};
use crate::coordinator::CoordinatorKind;
use crate::error::{ApiError, ClientError};
use crate::metadata::Broker;
use crate::topic_partition::TopicPartition;

/// A classic or consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// Its id.
    pub group_id: KafkaString,
    /// `classic` or `consumer`.
    pub group_type: KafkaString,
    /// Its protocol type; empty for a group that only stores offsets.
    pub protocol_type: KafkaString,
    /// Its state, with Kafka's name.
    pub state: KafkaString,
    /// The assignor or protocol in use; empty if there is none.
    pub assignor: KafkaString,
    /// Its members.
    pub members: Vec<GroupMember>,
    /// The broker that is its coordinator.
    pub coordinator: Option<Broker>,
    /// The group epoch; none for classic groups.
    pub group_epoch: Option<i32>,
    /// The epoch of the target assignment; none for classic groups.
    pub target_assignment_epoch: Option<i32>,
    /// Operations that the caller may perform on the group, as a bit set, if returned.
    pub authorized_operations: Option<i32>,
}

/// The protocol that a member of a consumer group uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberKind {
    /// The classic protocol.
    Classic,
    /// The consumer protocol (KIP-848).
    Consumer,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    /// Its id.
    pub member_id: KafkaString,
    /// Its instance id, if it is a static member.
    pub instance_id: Option<KafkaString>,
    /// Its rack, if returned.
    pub rack: Option<KafkaString>,
    /// Its client id.
    pub client_id: KafkaString,
    /// Its address.
    pub host: KafkaString,
    /// Its partitions.
    pub assignment: BTreeSet<TopicPartition>,
    /// Its target assignment; none in classic groups.
    pub target_assignment: Option<BTreeSet<TopicPartition>>,
    /// Its member epoch; none in classic groups.
    pub epoch: Option<i32>,
    /// The protocol that it uses, if returned.
    pub kind: Option<MemberKind>,
}

impl Admin {
    /// Describes classic and consumer groups. Each group has its own result.
    pub fn describe_groups<'a>(
        &'a self,
        group_ids: &'a [KafkaString],
        include_authorized_operations: bool,
    ) -> BoxFuture<'a, Results<KafkaString, GroupDescription>> {
        Box::pin(async move {
            let asked = group_ids.iter().map(|id| async move {
                (id.clone(), self.describe_group(id, include_authorized_operations).await)
            });
            join_all(asked).await.into_iter().collect()
        })
    }

    async fn describe_group(
        &self,
        id: &KafkaString,
        operations: bool,
    ) -> Result<GroupDescription, ClientError> {
        let mut description = match self.describe_consumer_group(id, operations).await {
            Err(ClientError::Api(ApiError {
                code: code @ (ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion),
                message,
            })) => {
                let classic = self.describe_classic_group(id, operations).await;
                // The consumer group API has the more useful error for a missing group.
                classic.map_err(|error| match error {
                    ClientError::Api(error) if error.code == code && message.is_some() => {
                        ApiError { code, message }.into()
                    }
                    error => error,
                })?
            }
            Err(error) if is_unsupported(&error) => self.describe_classic_group(id, operations).await?,
            result => result?,
        };
        let coordinator = self.client.known_coordinator(CoordinatorKind::Group, id);
        let cluster = self.client.metadata().cluster();
        description.coordinator = coordinator.and_then(|id| cluster.brokers.get(&id)).cloned();
        Ok(description)
    }

    async fn describe_consumer_group(
        &self,
        id: &KafkaString,
        operations: bool,
    ) -> Result<GroupDescription, ClientError> {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![id.clone()],
            include_authorized_operations: operations,
            ..ConsumerGroupDescribeRequest::default()
        };
        let response = self
            .call(&Target::group(id.clone()), request, |response| {
                response.groups.first().map_or(ErrorCode::None, |group| group.error_code.into())
            })
            .await?;
        let group = response.groups.into_iter().next().ok_or(ErrorCode::GroupIdNotFound)?;
        outcome(group.error_code, group.error_message.as_ref())?;
        Ok(GroupDescription {
            group_id: group.group_id,
            group_type: KafkaString::from_static("consumer"),
            protocol_type: KafkaString::from_static("consumer"),
            state: group.group_state,
            assignor: group.assignor_name,
            members: group.members.into_iter().map(consumer_member).collect(),
            coordinator: None,
            group_epoch: Some(group.group_epoch),
            target_assignment_epoch: Some(group.assignment_epoch),
            authorized_operations: Some(group.authorized_operations).filter(|bits| *bits != i32::MIN),
        })
    }

    async fn describe_classic_group(
        &self,
        id: &KafkaString,
        operations: bool,
    ) -> Result<GroupDescription, ClientError> {
        let request = DescribeGroupsRequest {
            groups: vec![id.clone()],
            include_authorized_operations: operations,
            ..DescribeGroupsRequest::default()
        };
        let response = self
            .call(&Target::group(id.clone()), request, |response| {
                response.groups.first().map_or(ErrorCode::None, |group| group.error_code.into())
            })
            .await?;
        let group = response.groups.into_iter().next().ok_or(ErrorCode::GroupIdNotFound)?;
        outcome(group.error_code, group.error_message.as_ref())?;
        if !group.protocol_type.is_empty() && &*group.protocol_type != "consumer" {
            let (id, kind) = (&group.group_id, &group.protocol_type);
            return Err(ClientError::Invalid(format!(
                "group {id} is not a consumer group; its type is {kind}"
            )));
        }
        Ok(GroupDescription {
            group_id: group.group_id,
            group_type: KafkaString::from_static("classic"),
            protocol_type: group.protocol_type,
            state: group.group_state,
            assignor: group.protocol_data,
            members: group.members.into_iter().map(classic_member).collect(),
            coordinator: None,
            group_epoch: None,
            target_assignment_epoch: None,
            authorized_operations: Some(group.authorized_operations).filter(|bits| *bits != i32::MIN),
        })
    }
}

fn consumer_member(member: consumer_group_describe::Member) -> GroupMember {
    GroupMember {
        member_id: member.member_id,
        instance_id: member.instance_id,
        rack: member.rack_id,
        client_id: member.client_id,
        host: member.client_host,
        assignment: partitions(&member.assignment),
        target_assignment: Some(partitions(&member.target_assignment)),
        epoch: Some(member.member_epoch),
        kind: match member.member_type {
            0 => Some(MemberKind::Classic),
            1 => Some(MemberKind::Consumer),
            _ => None,
        },
    }
}

fn partitions(assignment: &consumer_group_describe::Assignment) -> BTreeSet<TopicPartition> {
    let topics = assignment.topic_partitions.iter();
    topics
        .flat_map(|topic| {
            topic.partitions.iter().map(|index| TopicPartition::new(topic.topic_name.clone(), *index))
        })
        .collect()
}

fn classic_member(member: describe_groups::DescribedGroupMember) -> GroupMember {
    GroupMember {
        member_id: member.member_id,
        instance_id: member.group_instance_id,
        rack: None,
        client_id: member.client_id,
        host: member.client_host,
        assignment: classic_assignment(member.member_assignment).unwrap_or_default(),
        target_assignment: None,
        epoch: None,
        kind: None,
    }
}

/// Reads a classic assignment. Versions later than the last known one are read as that.
fn classic_assignment(mut bytes: Bytes) -> Option<BTreeSet<TopicPartition>> {
    let version = bytes.try_get_i16().ok()?.clamp(0, ConsumerProtocolAssignment::VALID.last);
    let assignment = ConsumerProtocolAssignment::decode_prefix(&mut bytes, version).ok()?;
    let topics = assignment.assigned_partitions.into_iter();
    Some(
        topics
            .flat_map(|topic| {
                let name = topic.topic;
                topic.partitions.into_iter().map(move |index| TopicPartition::new(name.clone(), index))
            })
            .collect(),
    )
}
