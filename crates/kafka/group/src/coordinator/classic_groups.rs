//! Requests of classic groups: JoinGroup, SyncGroup, Heartbeat, LeaveGroup and DescribeGroups.

use std::collections::BTreeSet;

use ottla_coordinator::{Now, Token};
use ottla_wire::api::describe_groups::{DescribedGroup, DescribedGroupMember};
use ottla_wire::api::leave_group::{MemberIdentity, MemberResponse};
use ottla_wire::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::GroupCoordinator;
use super::consumer_groups::UpdateCause;
use crate::classic::{ClassicGroup, ClassicGroupState, Join, Member, failed_join, failed_sync};
use crate::group::Group;
use crate::outcome::{Outcome, Reply, RequestContext, Response};
use crate::record::GroupRecord;
use crate::writes::Completion;

/// The first version of LeaveGroup with several members.
const LEAVE_BATCH_VERSION: i16 = 3;

/// From this version on, DescribeGroups distinguishes dead groups from unknown ones (KIP-1043).
const NOT_FOUND_VERSION: i16 = 6;
/// The state of an unknown group.
const DEAD: &str = "Dead";

/// Random bytes for a new member id.
#[derive(Debug, Clone, Copy)]
pub struct MemberIdSeed(pub [u8; 16]);

impl MemberIdSeed {
    /// A unique id in the format of consumer groups.
    pub(crate) fn uuid(self) -> KafkaString {
        Uuid(self.0).to_string().into()
    }

    /// A unique id in the format of classic groups: the client id or instance id, and a random UUID with hyphens.
    pub(crate) fn member_id(self, prefix: &str) -> KafkaString {
        let mut bytes = self.0;
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        let digits = format!("{:032x}", u128::from_be_bytes(bytes));
        let (a, b, c, d, e) = (&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]);
        format!("{prefix}-{a}-{b}-{c}-{d}-{e}").into()
    }
}

/// Whether a member names a protocol twice. It would count as two members; Kafka fails on it.
fn names_one_twice(request: &JoinGroupRequest) -> bool {
    let mut seen = BTreeSet::new();
    !request.protocols.iter().all(|protocol| seen.insert(&protocol.name))
}

impl GroupCoordinator {
    /// Handles JoinGroup. The reply may wait until other members have joined.
    pub fn handle_join_group(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &JoinGroupRequest,
        token: Token,
        seed: MemberIdSeed,
    ) -> Outcome {
        let id = &request.group_id;
        if let Err(error) = self.validate_join(request) {
            self.outcome.replies.push(Reply { token, response: failed_join(&request.member_id, error) });
            return self.take_outcome();
        }
        if names_one_twice(request) {
            let response = failed_join(&KafkaString::EMPTY, ErrorCode::UnknownServerError);
            self.outcome.replies.push(Reply { token, response });
            return self.take_outcome();
        }
        if self.consumer_group(id).is_some_and(|group| !group.is_empty()) {
            self.join_consumer_group(now, context, request, token, seed);
            return self.take_outcome();
        }
        let former = self.take_modern_group(id);
        let is_new = !self.groups.contains_key(id);
        if is_new {
            let group = ClassicGroup::new(id.detach(), now.time_of_day);
            self.groups.insert(group.id.clone(), Group::Classic(Box::new(group)));
        }
        self.update_classic_group(now, id, |update| update.join(&Join { context, request, token, seed }));
        if is_new && self.outcome.writes.is_empty() {
            self.write_new_group(id, former);
        }
        self.take_outcome()
    }

    fn validate_join(&self, request: &JoinGroupRequest) -> Result<(), ErrorCode> {
        let min = self.config.group_min_session_timeout_ms;
        let max = self.config.group_max_session_timeout_ms;
        if request.group_id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        if request.session_timeout_ms < min || request.session_timeout_ms > max {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        let group = self.groups.get(&request.group_id);
        let has_streams = group.and_then(Group::streams).is_some_and(|group| !group.is_empty());
        if has_streams || self.share_groups.contains_key(&request.group_id) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        // A group of another protocol without members is replaced by a new classic group.
        let is_there = group.is_some_and(|group| group.classic().is_some() || !group.is_empty());
        if !is_there && !request.member_id.is_empty() {
            return Err(ErrorCode::UnknownMemberId);
        }
        Ok(())
    }

    /// Removes a group of another protocol, so that a classic group can take its id.
    fn take_modern_group(&mut self, id: &str) -> Option<Group> {
        self.groups.get(id).filter(|group| group.classic().is_none())?;
        self.remove_group(id)
    }

    /// Writes a new group, so that a coordinator which takes over knows that member ids were assigned. The same batch deletes the
    /// former group of another protocol.
    fn write_new_group(&mut self, id: &str, former: Option<Group>) {
        let Some(group) = self.group(id) else { return };
        let mut records: Vec<GroupRecord> = former.iter().flat_map(Group::tombstones).collect();
        records.push(GroupRecord::new_group(group));
        let completion = Completion::NewGroup { group: group.id.clone(), former };
        let write = self.writes.begin(records, completion);
        self.outcome.writes.push(write);
    }

    /// A member that uses the classic protocol joins a consumer group.
    fn join_consumer_group(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &JoinGroupRequest,
        token: Token,
        seed: MemberIdSeed,
    ) {
        let new_id = seed.uuid();
        let joined = self.update_consumer_group(now, &request.group_id, UpdateCause::default(), |update| {
            update.join_classic(context, request, &new_id)
        });
        match joined {
            Ok(response) => self.reply(token, Response::JoinGroup(response)),
            Err(refusal) => self.reply(token, failed_join(&KafkaString::EMPTY, refusal.error)),
        }
    }

    /// Handles SyncGroup. The leader's request contains the assignments of all members.
    pub fn handle_sync_group(&mut self, now: Now, request: &SyncGroupRequest, token: Token) -> Outcome {
        // A group with an empty name may have offsets, but never members.
        let refused = match request.group_id.is_empty() {
            true => Some(ErrorCode::InvalidGroupId),
            false if self.consumer_group(&request.group_id).is_some() => {
                return self.sync_consumer_group(now, request, token);
            }
            false => match self.classic_update(now, &request.group_id) {
                Some(mut update) => {
                    update.sync(request, token);
                    None
                }
                None => Some(ErrorCode::UnknownMemberId),
            },
        };
        if let Some(error) = refused {
            self.outcome.replies.push(Reply { token, response: failed_sync(error) });
        }
        self.take_outcome()
    }

    fn sync_consumer_group(&mut self, now: Now, request: &SyncGroupRequest, token: Token) -> Outcome {
        let synced = self.update_consumer_group(now, &request.group_id, UpdateCause::default(), |update| {
            update.sync_classic(request)
        });
        match synced {
            Ok(response) => self.reply(token, Response::SyncGroup(response)),
            Err(refusal) => self.reply(token, failed_sync(refusal.error)),
        }
        self.take_outcome()
    }

    /// Handles Heartbeat, which tells the member whether its generation is still current.
    pub fn handle_heartbeat(&mut self, now: Now, request: &HeartbeatRequest, token: Token) -> Outcome {
        let error = self.heartbeat(now, request).err().unwrap_or(ErrorCode::None);
        let response = HeartbeatResponse { error_code: error.number(), ..HeartbeatResponse::default() };
        self.reply(token, Response::Heartbeat(response));
        self.take_outcome()
    }

    fn heartbeat(&mut self, now: Now, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        if request.group_id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        if self.consumer_group(&request.group_id).is_some() {
            let cause = UpdateCause::default();
            let must_join = self.update_consumer_group(now, &request.group_id, cause, |update| {
                update.heartbeat_classic(request)
            });
            return match must_join.map_err(|refusal| refusal.error)? {
                true => Err(ErrorCode::RebalanceInProgress),
                false => Ok(()),
            };
        }
        let mut update = self.classic_update(now, &request.group_id).ok_or(ErrorCode::UnknownMemberId)?;
        update.group.validate_member(&request.member_id, request.group_instance_id.as_ref())?;
        if request.generation_id != update.group.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        update.refresh_session(&request.member_id);
        match update.group.state {
            ClassicGroupState::Empty => Err(ErrorCode::UnknownMemberId),
            ClassicGroupState::PreparingRebalance(_) => Err(ErrorCode::RebalanceInProgress),
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => Ok(()),
        }
    }

    /// Handles LeaveGroup.
    pub fn handle_leave_group(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &LeaveGroupRequest,
        token: Token,
    ) -> Outcome {
        let single = [MemberIdentity { member_id: request.member_id.clone(), ..MemberIdentity::default() }];
        let is_batch = context.api_version >= LEAVE_BATCH_VERSION;
        let members = if is_batch { request.members.as_slice() } else { single.as_slice() };
        let mut response = LeaveGroupResponse::default();
        if request.group_id.is_empty() {
            response.error_code = ErrorCode::InvalidGroupId.number();
        } else {
            let cause = UpdateCause::default();
            let left = self.update_consumer_group(now, &request.group_id, cause, |update| {
                Ok(update.leave_classic(members))
            });
            response.members = left.unwrap_or_else(|_| match self.classic_update(now, &request.group_id) {
                Some(mut update) => update.leave(members),
                None => members.iter().map(unknown_member).collect(),
            });
        }
        if !is_batch && let Some(member) = std::mem::take(&mut response.members).first() {
            response.error_code = member.error_code;
        }
        self.reply(token, Response::LeaveGroup(response));
        self.take_outcome()
    }

    /// Describes classic groups. The caller checks which of them the client may see.
    pub fn handle_describe_groups(
        &mut self,
        context: RequestContext<'_>,
        groups: &[KafkaString],
        token: Token,
    ) -> Outcome {
        let describe = |id: &KafkaString| match self.group(id) {
            Some(group) => described(group),
            None => self.describe_missing(context, id),
        };
        let described = groups.iter().map(describe).collect();
        self.reply(token, Response::DescribeGroups(described));
        self.take_outcome()
    }

    fn describe_missing(&self, context: RequestContext<'_>, id: &KafkaString) -> DescribedGroup {
        let mut group = DescribedGroup {
            group_id: id.clone(),
            group_state: KafkaString::from_static(DEAD),
            ..DescribedGroup::default()
        };
        if context.api_version >= NOT_FOUND_VERSION {
            let is_other = self.share_groups.contains_key(id) || self.groups.contains_key(id);
            let message = match is_other {
                true => format!("Group {id} is not a classic group."),
                false => format!("Group {id} not found."),
            };
            group.error_code = ErrorCode::GroupIdNotFound.number();
            group.error_message = Some(message.into());
        }
        group
    }
}

fn unknown_member(member: &MemberIdentity) -> MemberResponse {
    MemberResponse {
        member_id: member.member_id.clone(),
        group_instance_id: member.group_instance_id.clone(),
        error_code: ErrorCode::UnknownMemberId.number(),
        ..MemberResponse::default()
    }
}

fn described(group: &ClassicGroup) -> DescribedGroup {
    let protocol_name = match group.state {
        ClassicGroupState::Stable => group.protocol_name.clone(),
        _ => None,
    };
    DescribedGroup {
        group_id: group.id.clone(),
        group_state: KafkaString::from_static(group.state.name()),
        protocol_type: group.protocol_type.clone().unwrap_or_default(),
        members: group.members().map(|member| described_member(member, protocol_name.as_deref())).collect(),
        protocol_data: protocol_name.unwrap_or_default(),
        ..DescribedGroup::default()
    }
}

fn described_member(member: &Member, protocol_name: Option<&str>) -> DescribedGroupMember {
    DescribedGroupMember {
        member_id: member.id.clone(),
        group_instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        member_metadata: protocol_name.map(|name| member.metadata(name)).unwrap_or_default(),
        member_assignment: member.assignment.clone(),
        ..DescribedGroupMember::default()
    }
}
