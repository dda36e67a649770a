//! Members of a consumer group that use the classic protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! They see the member epoch as the generation. Each is told that another member leads, so none computes an assignment.
//! REBALANCE_IN_PROGRESS tells them that there is a new target assignment; by rejoining, they confirm that they have revoked the
//! partitions which they no longer name.

use std::borrow::Cow;
use std::collections::BTreeSet;

use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::api::join_group::JoinGroupRequestProtocol;
use ottla_wire::api::leave_group::{MemberIdentity, MemberResponse};
use ottla_wire::group::consumer_group_member_metadata::{ClassicMemberMetadata, ClassicProtocol};
use ottla_wire::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use ottla_wire::protocol::consumer_subscription::ConsumerProtocolSubscription;
use ottla_wire::{ErrorCode, KafkaString};

use super::heartbeat::{RequestingMember, UNCHANGED, set_client};
use super::{ConsumerMember, ConsumerUpdate, MemberState, Refusal, TimerChange};
use crate::classic::{CONSUMER_PROTOCOL_TYPE, read_subscription, write_assignment};
use crate::config::MigrationPolicy;
use crate::outcome::RequestContext;
use crate::timer::Timer;

/// From this version on, a new member must join a second time with the id that it is given (KIP-394).
const MEMBER_ID_REQUIRED_VERSION: i16 = 4;

impl<'a> ConsumerUpdate<'a> {
    /// A classic member joins or rejoins. `new_id` is the id for a new member.
    pub(crate) fn join_classic(
        &mut self,
        context: RequestContext<'_>,
        request: &JoinGroupRequest,
        new_id: &KafkaString,
    ) -> Result<JoinGroupResponse, Refusal> {
        if self.config.consumer_group_migration_policy == MigrationPolicy::Disabled {
            return Err(self.inconsistent("members of the classic protocol are not allowed to join"));
        }
        let is_unknown = request.member_id.is_empty();
        let member_id = if is_unknown { new_id } else { &request.member_id };
        let instance_id = request.group_instance_id.as_ref();
        self.check_room(member_id, instance_id)?;
        self.check_protocols(request)?;
        if is_unknown && instance_id.is_none() && context.api_version >= MEMBER_ID_REQUIRED_VERSION {
            return Ok(JoinGroupResponse {
                error_code: ErrorCode::MemberIdRequired.number(),
                member_id: new_id.clone(),
                ..JoinGroupResponse::default()
            });
        }
        let requester = self.classic_requester(member_id, instance_id, is_unknown)?;
        let subscription =
            request.protocols.first().and_then(|protocol| read_subscription(&protocol.metadata));
        let subscription =
            subscription.ok_or_else(|| self.inconsistent("the subscription cannot be read"))?;
        let mut member = updated(&requester.former, context, request, &subscription);
        let owned = self.owned_partitions(&subscription);
        let replaces = instance_id.and_then(|instance_id| self.group.static_member(instance_id));
        let response_epoch = match replaces.filter(|former| self.may_downgrade_for(former)) {
            Some(_) => self.downgrade_for(&requester, &mut member, &owned)?,
            None => {
                self.advance_group(&requester, &mut member, Some(&owned))?;
                self.start_session(&member.id, request.session_timeout_ms);
                let timer = Timer::ClassicSync(self.group.id.clone(), member.id.clone());
                self.plan.timers.push(TimerChange::Start(timer, request.rebalance_timeout_ms));
                member.epoch
            }
        };
        let timer = Timer::ClassicJoin(self.group.id.clone(), member.id.clone());
        self.plan.timers.push(TimerChange::Stop(timer));
        Ok(JoinGroupResponse {
            generation_id: response_epoch,
            protocol_type: Some(KafkaString::from_static(CONSUMER_PROTOCOL_TYPE)),
            protocol_name: member.classic_protocols().first().map(|protocol| protocol.name.clone()),
            member_id: member.id.clone(),
            ..JoinGroupResponse::default()
        })
    }

    fn inconsistent(&self, reason: &str) -> Refusal {
        let message = format!("group {} is a consumer group: {reason}", self.group.id);
        Refusal::new(ErrorCode::InconsistentGroupProtocol, message)
    }

    /// Checks that the member has a strategy in common with all other classic members, in case the group becomes a classic one.
    fn check_protocols(&self, request: &JoinGroupRequest) -> Result<(), Refusal> {
        let is_consumer = request.protocol_type == CONSUMER_PROTOCOL_TYPE;
        let supports = |protocol: &JoinGroupRequestProtocol| {
            let mut classic = self.group.members().filter(|member| member.is_classic());
            classic.all(|member| member.classic_protocols().iter().any(|known| known.name == protocol.name))
        };
        match is_consumer && request.protocols.iter().any(supports) {
            true => Ok(()),
            false => Err(self.inconsistent("its members support none of the protocols")),
        }
    }

    fn classic_requester(
        &mut self,
        member_id: &KafkaString,
        instance_id: Option<&KafkaString>,
        is_unknown: bool,
    ) -> Result<RequestingMember<'a>, Refusal> {
        let group = self.group;
        let Some(instance_id) = instance_id else {
            let former = group
                .member(member_id)
                .map_or_else(|| Cow::Owned(ConsumerMember::new(member_id.detach())), Cow::Borrowed);
            return Ok(RequestingMember { former, replaced: None });
        };
        let known = group.static_member(instance_id);
        if is_unknown {
            return Ok(self.join_static(known, member_id, instance_id));
        }
        let known = known.ok_or_else(|| self.unknown_instance(instance_id))?;
        self.check_instance(known, member_id, instance_id)?;
        Ok(RequestingMember { former: Cow::Borrowed(known), replaced: None })
    }

    /// The partitions that a classic member reports as owned, without those of deleted topics.
    fn owned_partitions(&self, subscription: &ConsumerProtocolSubscription) -> Vec<RequestTopicPartitions> {
        let owned = subscription.owned_partitions.iter().filter_map(|owned| {
            let topic = self.cluster.topic(&owned.topic)?;
            Some(RequestTopicPartitions {
                topic_id: topic.id,
                partitions: owned.partitions.clone(),
                ..RequestTopicPartitions::default()
            })
        });
        owned.collect()
    }

    /// The member that sent a classic request, if the request names its generation.
    fn classic_member(
        &self,
        member_id: &KafkaString,
        instance_id: Option<&KafkaString>,
        generation: i32,
    ) -> Result<&'a ConsumerMember, Refusal> {
        let group = self.group;
        let member = match instance_id {
            None => group.member(member_id).ok_or_else(|| self.unknown_member(member_id))?,
            Some(instance_id) => {
                let known =
                    group.static_member(instance_id).ok_or_else(|| self.unknown_instance(instance_id))?;
                self.check_instance(known, member_id, instance_id)?;
                known
            }
        };
        if !member.is_classic() {
            return Err(self.unknown_member(member_id));
        }
        if member.epoch != generation {
            let message =
                format!("member {member_id} is in generation {}, not in {generation}", member.epoch);
            return Err(Refusal::new(ErrorCode::IllegalGeneration, message));
        }
        Ok(member)
    }

    /// Handles SyncGroup of a classic member.
    pub(crate) fn sync_classic(&mut self, request: &SyncGroupRequest) -> Result<SyncGroupResponse, Refusal> {
        let instance_id = request.group_instance_id.as_ref();
        let member = self.classic_member(&request.member_id, instance_id, request.generation_id)?;
        let protocol = member.classic_protocols().first();
        let is_same_type = request.protocol_type.as_ref().is_none_or(|name| name == CONSUMER_PROTOCOL_TYPE);
        let is_same_name = request
            .protocol_name
            .as_ref()
            .is_none_or(|name| protocol.is_some_and(|protocol| protocol.name == *name));
        if !is_same_type || !is_same_name {
            return Err(self.inconsistent("the protocol differs from the one with which the member joined"));
        }
        if self.group.target_epoch > member.epoch && member.state != MemberState::UnrevokedPartitions {
            self.expect_join(member);
            let error_code = ErrorCode::RebalanceInProgress.number();
            return Ok(SyncGroupResponse { error_code, ..SyncGroupResponse::default() });
        }
        self.plan
            .timers
            .push(TimerChange::Stop(Timer::ClassicSync(self.group.id.clone(), member.id.clone())));
        self.start_classic_session(member);
        let metadata = protocol.map(|protocol| protocol.metadata.clone()).unwrap_or_default();
        Ok(SyncGroupResponse {
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment: write_assignment(&metadata, self.cluster, member.assigned.by_topic()),
            ..SyncGroupResponse::default()
        })
    }

    /// Handles a heartbeat of a classic member. Returns whether it must rejoin: for a new target assignment, to revoke
    /// partitions, or because partitions that it waits for are free.
    pub(crate) fn heartbeat_classic(&mut self, request: &HeartbeatRequest) -> Result<bool, Refusal> {
        let instance_id = request.group_instance_id.as_ref();
        let member = self.classic_member(&request.member_id, instance_id, request.generation_id)?;
        self.start_classic_session(member);
        let must_join = match member.state {
            _ if member.epoch < self.group.target_epoch => true,
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => !self.waits_for_others(member),
            MemberState::Stable | MemberState::Unknown(_) => false,
        };
        if must_join {
            self.expect_join(member);
        }
        Ok(must_join)
    }

    fn waits_for_others(&self, member: &ConsumerMember) -> bool {
        let target = self.group.target(&member.id).into_iter().flatten();
        let mut wanted =
            target.flat_map(|(&topic, partitions)| partitions.iter().map(move |&it| (topic, it)));
        wanted.any(|(topic, partition)| {
            !member.assigned.contains(topic, partition) && self.group.owner(topic, partition).is_some()
        })
    }

    fn start_classic_session(&mut self, member: &ConsumerMember) {
        let timeout_ms = member.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms);
        self.start_session(&member.id, timeout_ms);
    }

    fn expect_join(&mut self, member: &ConsumerMember) {
        let timer = Timer::ClassicJoin(self.group.id.clone(), member.id.clone());
        self.plan.timers.push(TimerChange::StartIfIdle(timer, member.rebalance_timeout_ms));
    }

    /// Removes members that leave with a LeaveGroup request or are removed by an administrator, with either protocol.
    pub(crate) fn leave_classic(&mut self, members: &[MemberIdentity]) -> Vec<MemberResponse> {
        let mut leaving = BTreeSet::new();
        let mut answers = Vec::with_capacity(members.len());
        for identity in members {
            let known = self.leaving_member(identity);
            let error = known.as_ref().err().map_or(ErrorCode::None, |refusal| refusal.error);
            if let Ok(member) = known {
                tracing::info!(
                    group = %self.group.id, member = %member.id,
                    reason = identity.reason.as_deref().unwrap_or("not provided"), "consumer leaves"
                );
                leaving.insert(member.id.clone());
            }
            answers.push(MemberResponse {
                member_id: identity.member_id.clone(),
                group_instance_id: identity.group_instance_id.clone(),
                error_code: error.number(),
                ..MemberResponse::default()
            });
        }
        self.remove(&leaving);
        answers
    }

    fn leaving_member(&self, identity: &MemberIdentity) -> Result<&'a ConsumerMember, Refusal> {
        let Some(instance_id) = &identity.group_instance_id else {
            return self
                .group
                .member(&identity.member_id)
                .ok_or_else(|| self.unknown_member(&identity.member_id));
        };
        let known =
            self.group.static_member(instance_id).ok_or_else(|| self.unknown_instance(instance_id))?;
        // An administrator names static members without their member ids.
        if !identity.member_id.is_empty() {
            self.check_instance(known, &identity.member_id, instance_id)?;
        }
        Ok(known)
    }
}

/// The member with the values of the request.
fn updated(
    former: &ConsumerMember,
    context: RequestContext<'_>,
    request: &JoinGroupRequest,
    subscription: &ConsumerProtocolSubscription,
) -> ConsumerMember {
    let mut member = former.clone();
    if let Some(instance_id) = &request.group_instance_id {
        member.instance_id = Some(instance_id.detach());
    }
    if let Some(rack_id) = subscription.rack_id.as_ref().filter(|rack_id| !rack_id.is_empty()) {
        member.rack_id = Some(rack_id.detach());
    }
    if request.rebalance_timeout_ms != UNCHANGED {
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    member.topics = subscription.topics.iter().map(KafkaString::detach).collect();
    // Classic members evaluate regular expressions themselves.
    member.expression = KafkaString::EMPTY;
    set_client(&mut member, context);
    let protocols = request.protocols.iter().map(|protocol| ClassicProtocol {
        name: protocol.name.detach(),
        metadata: bytes::Bytes::copy_from_slice(&protocol.metadata),
        ..ClassicProtocol::default()
    });
    member.classic = Some(ClassicMemberMetadata {
        session_timeout_ms: request.session_timeout_ms,
        supported_protocols: protocols.collect(),
        ..ClassicMemberMetadata::default()
    });
    member
}
