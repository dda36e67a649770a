//! Members of groups that share out other work than partitions, as the workers of Kafka Connect do.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_wire::api::Request;
use ottla_wire::api::heartbeat::HeartbeatRequest;
use ottla_wire::api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use ottla_wire::api::leave_group::{LeaveGroupRequest, MemberIdentity};
use ottla_wire::api::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use ottla_wire::{ErrorCode, KafkaString};

use crate::client::{CallOptions, Client, Target};
use crate::consumer::ConsumerGroupMetadata;
use crate::consumer::assignor::MemberSubscription;
use crate::consumer::protocol::{encode_assignment, encode_subscription};
use crate::coordinator::CoordinatorKind;
use crate::error::ClientError;
use crate::{CallError, TopicPartition};

/// How long a member may take to leave.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// What a member says about itself when it joins.
#[derive(Debug, Clone)]
pub struct GroupMemberConfig {
    /// The group.
    pub group_id: KafkaString,
    /// The name of a static member (KIP-345): after a crash it has its old place at once.
    pub group_instance_id: Option<KafkaString>,
    /// What the group is for, such as `connect`. Members with another type are refused.
    pub protocol_type: KafkaString,
    /// The format of metadata and assignments. The members must have one in common.
    pub protocol: KafkaString,
    /// The group removes a member that sends no heartbeat for so long.
    pub session_timeout: Duration,
}

/// A member of a group. It neither joins again nor sends heartbeats by itself.
#[derive(Debug)]
pub struct GroupMember {
    client: Client,
    config: GroupMemberConfig,
    /// Empty until the coordinator assigns it.
    member_id: KafkaString,
    generation_id: i32,
}

/// The group after a rebalance.
#[derive(Debug, Clone)]
pub struct JoinedGroup {
    /// Its generation.
    pub generation_id: i32,
    /// Whether this member assigns the work.
    pub is_leader: bool,
    /// Whether the assignments of the last generation still hold, as after the crash of a static member. The leader
    /// then passes none.
    pub keeps_assignments: bool,
    /// For the leader, all members with their metadata.
    pub members: Vec<(KafkaString, Bytes)>,
}

impl GroupMember {
    /// A member that has not joined yet.
    pub const fn new(client: Client, config: GroupMemberConfig) -> Self {
        Self { client, config, member_id: KafkaString::EMPTY, generation_id: -1 }
    }

    /// Joins the group, or joins again to start a rebalance. Waits until all members have done so.
    ///
    /// # Errors
    ///
    /// The coordinator refuses, such as with `INCONSISTENT_GROUP_PROTOCOL` if the members have no protocol in common.
    pub fn join(&mut self, metadata: Bytes) -> BoxFuture<'_, Result<JoinedGroup, ClientError>> {
        Box::pin(async move {
            let mut joined = self.send_join(&metadata).await?;
            if ErrorCode::from(joined.error_code) == ErrorCode::MemberIdRequired {
                // The first response only assigns the member id.
                self.member_id = joined.member_id.detach();
                joined = self.send_join(&metadata).await?;
            }
            self.member_id = joined.member_id.detach();
            self.generation_id = joined.generation_id;
            let members =
                joined.members.into_iter().map(|member| (member.member_id.detach(), member.metadata));
            Ok(JoinedGroup {
                generation_id: joined.generation_id,
                is_leader: joined.leader == joined.member_id,
                keeps_assignments: joined.skip_assignment,
                members: members.collect(),
            })
        })
    }

    async fn send_join(&mut self, metadata: &Bytes) -> Result<JoinGroupResponse, ClientError> {
        let timeout_ms = i32::try_from(self.config.session_timeout.as_millis()).unwrap_or(i32::MAX);
        let request = JoinGroupRequest {
            group_id: self.config.group_id.clone(),
            session_timeout_ms: timeout_ms,
            rebalance_timeout_ms: timeout_ms,
            member_id: self.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
            protocol_type: self.config.protocol_type.clone(),
            protocols: vec![JoinGroupRequestProtocol {
                name: self.config.protocol.clone(),
                metadata: metadata.clone(),
                ..JoinGroupRequestProtocol::default()
            }],
            ..JoinGroupRequest::default()
        };
        self.call(request, |response| match ErrorCode::from(response.error_code) {
            ErrorCode::MemberIdRequired => ErrorCode::None,
            code => code,
        })
        .await
    }

    /// Gets this member's assignment. The leader passes those of all members.
    ///
    /// # Errors
    ///
    /// The group rebalances again, or has removed the member.
    pub fn sync(
        &mut self,
        assignments: Vec<(KafkaString, Bytes)>,
    ) -> BoxFuture<'_, Result<Bytes, ClientError>> {
        Box::pin(async move {
            let assign = |(member_id, assignment)| SyncGroupRequestAssignment {
                member_id,
                assignment,
                ..SyncGroupRequestAssignment::default()
            };
            let request = SyncGroupRequest {
                group_id: self.config.group_id.clone(),
                generation_id: self.generation_id,
                member_id: self.member_id.clone(),
                group_instance_id: self.config.group_instance_id.clone(),
                protocol_type: Some(self.config.protocol_type.clone()),
                protocol_name: Some(self.config.protocol.clone()),
                assignments: assignments.into_iter().map(assign).collect(),
                ..SyncGroupRequest::default()
            };
            let synced = self.call(request, |response| response.error_code.into()).await?;
            Ok(synced.assignment)
        })
    }

    /// Joins a group of the type `consumer`, and assigns these partitions to this member alone.
    ///
    /// # Errors
    ///
    /// `REBALANCE_IN_PROGRESS` if the group has other members, and else as for [`join`](Self::join).
    pub async fn claim(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<ConsumerGroupMetadata, ClientError> {
        let mut topics: Vec<_> = partitions.iter().map(|partition| partition.topic.clone()).collect();
        topics.dedup();
        let subscription =
            encode_subscription(&MemberSubscription { topics, ..MemberSubscription::default() });
        let joined = self.join(subscription.map_err(CallError::from)?).await?;
        if joined.members.len() != 1 {
            return Err(ErrorCode::RebalanceInProgress.into());
        }

        let assignment = encode_assignment(partitions).map_err(CallError::from)?;
        self.sync(vec![(self.member_id.clone(), assignment)]).await?;
        Ok(ConsumerGroupMetadata {
            group_id: self.config.group_id.clone(),
            generation_id: self.generation_id,
            member_id: self.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
        })
    }

    /// The same member with another client. Only joining blocks a connection, so many members can send their heartbeats over one.
    #[must_use]
    pub fn with_client(&self, client: Client) -> Self {
        Self { client, config: self.config.clone(), member_id: self.member_id.clone(), ..*self }
    }

    /// Says that the member lives.
    ///
    /// # Errors
    ///
    /// `REBALANCE_IN_PROGRESS` asks the member to join again. After `UNKNOWN_MEMBER_ID` or `ILLEGAL_GENERATION` its
    /// assignment is void.
    pub fn heartbeat(&mut self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let request = HeartbeatRequest {
                group_id: self.config.group_id.clone(),
                generation_id: self.generation_id,
                member_id: self.member_id.clone(),
                group_instance_id: self.config.group_instance_id.clone(),
                ..HeartbeatRequest::default()
            };
            self.call(request, |response| response.error_code.into()).await.map(drop)
        })
    }

    /// Leaves the group, also as a static member, so that others can take over the work at once.
    pub fn leave(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.member_id.is_empty() {
                let instance_id = self.config.group_instance_id.clone();
                leave_group(&self.client, &self.config.group_id, &self.member_id, instance_id).await;
                self.member_id = KafkaString::EMPTY;
            }
        })
    }

    async fn call<R: Request>(
        &mut self,
        request: R,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClientError> {
        let target = Target::group(self.config.group_id.clone());
        // A member that joins waits until all others have joined.
        let timeout = Some(self.config.session_timeout * 2);
        let options = CallOptions { request_timeout: timeout, ..CallOptions::default() };
        let response = self.client.call(&target, options, |_| request.clone(), |_| ErrorCode::None).await?;
        match code(&response) {
            ErrorCode::None => Ok(response),
            code => {
                match code {
                    ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable => {
                        self.client.forget_coordinator(CoordinatorKind::Group, &self.config.group_id);
                    }
                    ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                        self.member_id = KafkaString::EMPTY;
                    }
                    _ => {}
                }
                Err(code.into())
            }
        }
    }
}

/// Removes a member from its group. Nothing happens if a newer member has the same `group.instance.id`.
pub async fn leave_group(
    client: &Client,
    group_id: &KafkaString,
    member_id: &KafkaString,
    group_instance_id: Option<KafkaString>,
) {
    let request = |version: i16| {
        let mut request = LeaveGroupRequest { group_id: group_id.clone(), ..LeaveGroupRequest::default() };
        if version < 3 {
            request.member_id = member_id.clone();
        } else {
            request.members = vec![MemberIdentity {
                member_id: member_id.clone(),
                group_instance_id: group_instance_id.clone(),
                ..MemberIdentity::default()
            }];
        }
        request
    };
    let options = CallOptions { request_timeout: Some(LEAVE_TIMEOUT), ..CallOptions::default() };
    let call = client.call(&Target::group(group_id.clone()), options, request, |_| ErrorCode::None).await;
    if let Err(error) = call {
        tracing::debug!(%error, group = group_id.as_str(), "cannot leave the group; the member is removed when its session times out");
    }
}
