//! A member that uses the classic protocol: JoinGroup, SyncGroup, Heartbeat, LeaveGroup.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use ottla_wire::api::heartbeat::HeartbeatRequest;
use ottla_wire::api::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse, JoinGroupResponseMember,
};
use ottla_wire::api::leave_group::{LeaveGroupRequest, MemberIdentity};
use ottla_wire::api::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::Instant;

use super::{Generation, Heartbeat, HeartbeatAction, LeaveRequest, MemberSettings, milliseconds};

/// The protocol type of consumers.
const PROTOCOL_TYPE: KafkaString = KafkaString::from_static("consumer");
/// The first version of LeaveGroup with a list of members.
const LEAVING_MEMBERS_VERSION: i16 = 3;
/// The most characters of a reason that brokers accept.
const REASON_LENGTH_MAX: usize = 255;

/// State of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberState {
    Unjoined,
    /// A JoinGroup request is in flight.
    Preparing,
    /// The group has a new generation and waits for the leader's assignment.
    Completing,
    Stable,
}

/// How to continue after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupFailure {
    /// Rejoin at once.
    Again,
    /// Rejoin after the backoff.
    Later,
    /// Rejoin after the backoff, with a new lookup of the coordinator.
    Elsewhere,
    /// The error is fatal.
    Fatal(ErrorCode),
}

/// The role of a member in a new generation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Joined {
    Follower,
    /// It has to compute the assignment, unless it is told to skip that.
    Leader {
        members: Vec<JoinGroupResponseMember>,
        skip_assignment: bool,
    },
}

/// A member that uses the classic protocol.
#[derive(Debug)]
pub(crate) struct ClassicMember {
    settings: MemberSettings,
    state: MemberState,
    generation: Generation,
    rejoin_reason: Option<String>,
    /// Whether partitions must be committed or revoked before the member rejoins.
    pub(crate) needs_join_prepare: bool,
    next_heartbeat: Instant,
    session_end: Instant,
    poll_end: Instant,
    heartbeat_in_flight: bool,
    /// A fatal error of a heartbeat; the next poll returns it.
    failure: Option<ErrorCode>,
}

impl ClassicMember {
    pub(crate) fn new(settings: MemberSettings, now: Instant) -> Self {
        Self {
            state: MemberState::Unjoined,
            generation: Generation::NONE,
            rejoin_reason: Some(String::new()),
            needs_join_prepare: true,
            next_heartbeat: now,
            session_end: now + settings.session_timeout,
            poll_end: now + settings.max_poll_interval,
            heartbeat_in_flight: false,
            failure: None,
            settings,
        }
    }

    pub(crate) fn state(&self) -> MemberState {
        self.state
    }

    pub(crate) fn generation(&self) -> &Generation {
        &self.generation
    }

    pub(crate) fn settings(&self) -> &MemberSettings {
        &self.settings
    }

    pub(crate) fn is_rejoin_needed(&self) -> bool {
        self.rejoin_reason.is_some()
    }

    pub(crate) fn request_rejoin(&mut self, reason: impl Into<String>) {
        let reason = reason.into();
        tracing::info!(group = %self.settings.group_id, reason, "joining the group again");
        self.rejoin_reason = Some(reason);
    }

    /// Resets the state. Keeps the member id if the coordinator still knows it.
    fn reset(&mut self, keep_member_id: bool) {
        self.state = MemberState::Unjoined;
        let member_id = std::mem::take(&mut self.generation.member_id);
        self.generation = Generation::NONE;
        if keep_member_id {
            self.generation.member_id = member_id;
        }
        self.needs_join_prepare = true;
    }

    /// Resets the state after an error that requires a new membership.
    pub(crate) fn reset_after(&mut self, code: ErrorCode) {
        self.reset(code == ErrorCode::IllegalGeneration);
        self.request_rejoin(format!("encountered {} from a response of the coordinator", code.name()));
    }

    /// Starts to join, with the subscription in the format of each assignor.
    pub(crate) fn join_request(&mut self, protocols: Vec<(KafkaString, Bytes)>) -> JoinGroupRequest {
        self.state = MemberState::Preparing;
        let protocol = |(name, metadata)| JoinGroupRequestProtocol { name, metadata, ..Default::default() };
        let reason: String =
            self.rejoin_reason.iter().flat_map(|reason| reason.chars()).take(REASON_LENGTH_MAX).collect();
        JoinGroupRequest {
            group_id: self.settings.group_id.clone(),
            session_timeout_ms: milliseconds(self.settings.session_timeout),
            rebalance_timeout_ms: milliseconds(self.settings.max_poll_interval),
            member_id: self.generation.member_id.clone(),
            group_instance_id: self.settings.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE,
            protocols: protocols.into_iter().map(protocol).collect(),
            reason: Some(reason.into()),
            ..Default::default()
        }
    }

    /// Handles the response to a JoinGroup request of the generation `sent`.
    pub(crate) fn handle_join(
        &mut self,
        now: Instant,
        sent: &Generation,
        response: JoinGroupResponse,
    ) -> Result<Joined, GroupFailure> {
        let code = ErrorCode::from(response.error_code);
        match code {
            ErrorCode::None => self.joined(now, response),
            ErrorCode::CoordinatorLoadInProgress => Err(GroupFailure::Later),
            ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => Err(GroupFailure::Elsewhere),
            ErrorCode::UnknownMemberId => {
                if self.generation == *sent {
                    self.reset_after(code);
                }
                Err(GroupFailure::Again)
            }
            ErrorCode::MemberIdRequired => {
                let member_id = response.member_id.detach();
                let reason = format!("need to re-join with the given member-id: {member_id}");
                self.generation = Generation { member_id, ..Generation::NONE };
                self.request_rejoin(reason);
                Err(GroupFailure::Again)
            }
            ErrorCode::RebalanceInProgress => Err(GroupFailure::Again),
            other => Err(GroupFailure::Fatal(other)),
        }
    }

    fn joined(&mut self, now: Instant, response: JoinGroupResponse) -> Result<Joined, GroupFailure> {
        if response.protocol_type.as_ref().is_some_and(|kind| *kind != PROTOCOL_TYPE) {
            return Err(GroupFailure::Fatal(ErrorCode::InconsistentGroupProtocol));
        }
        if self.state != MemberState::Preparing {
            // The member has left meanwhile.
            return Err(GroupFailure::Later);
        }
        self.state = MemberState::Completing;
        self.generation = Generation {
            id: response.generation_id,
            member_id: response.member_id.detach(),
            protocol: response.protocol_name.as_ref().map(KafkaString::detach),
        };
        self.session_end = now + self.settings.session_timeout;
        self.next_heartbeat = now + self.settings.heartbeat_interval;
        // The poll that waited for this response could not report that it still waits.
        self.poll_end = now + self.settings.max_poll_interval;
        if response.leader != response.member_id {
            return Ok(Joined::Follower);
        }
        Ok(Joined::Leader { members: response.members, skip_assignment: response.skip_assignment })
    }

    /// Creates the SyncGroup request; a leader adds the assignments.
    pub(crate) fn sync_request(&self, assignments: Vec<(KafkaString, Bytes)>) -> SyncGroupRequest {
        let given = |(member_id, assignment)| SyncGroupRequestAssignment {
            member_id,
            assignment,
            ..Default::default()
        };
        SyncGroupRequest {
            group_id: self.settings.group_id.clone(),
            generation_id: self.generation.id,
            member_id: self.generation.member_id.clone(),
            group_instance_id: self.settings.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE),
            protocol_name: self.generation.protocol.clone(),
            assignments: assignments.into_iter().map(given).collect(),
            ..Default::default()
        }
    }

    /// Handles the response to a SyncGroup request of the generation `sent`; returns the encoded assignment.
    pub(crate) fn handle_sync(
        &mut self,
        sent: &Generation,
        response: SyncGroupResponse,
    ) -> Result<Bytes, GroupFailure> {
        let code = ErrorCode::from(response.error_code);
        match code {
            ErrorCode::None => self.synced(response),
            ErrorCode::RebalanceInProgress => Err(GroupFailure::Again),
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
                if self.generation == *sent {
                    self.reset_after(code);
                }
                Err(GroupFailure::Again)
            }
            ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => Err(GroupFailure::Elsewhere),
            other => Err(GroupFailure::Fatal(other)),
        }
    }

    fn synced(&mut self, response: SyncGroupResponse) -> Result<Bytes, GroupFailure> {
        let inconsistent = response.protocol_type.as_ref().is_some_and(|kind| *kind != PROTOCOL_TYPE);
        if inconsistent {
            return Err(GroupFailure::Fatal(ErrorCode::InconsistentGroupProtocol));
        }
        if self.state != MemberState::Completing || self.generation.is_none() {
            // The generation has ended while the request was in flight.
            return Err(GroupFailure::Again);
        }
        if response.protocol_name.is_some() && response.protocol_name != self.generation.protocol {
            return Err(GroupFailure::Fatal(ErrorCode::InconsistentGroupProtocol));
        }
        self.state = MemberState::Stable;
        self.rejoin_reason = None;
        Ok(response.assignment)
    }

    /// A join has failed.
    pub(crate) fn join_failed(&mut self, reason: &str) {
        if self.state != MemberState::Unjoined {
            self.state = MemberState::Unjoined;
        }
        if self.rejoin_reason.as_ref().is_none_or(String::is_empty) {
            self.rejoin_reason = Some(format!("rebalance failed due to {reason}"));
        }
    }

    /// The user polls, so heartbeats continue.
    pub(crate) fn polled(&mut self, now: Instant) -> Result<(), ErrorCode> {
        self.poll_end = now + self.settings.max_poll_interval;
        self.failure.take().map_or(Ok(()), Err)
    }

    /// When a waiting poll has to call [`polled`](Self::polled) again. That is more often than necessary, so that after a dropped
    /// poll most of the poll interval is left.
    pub(crate) fn next_polled(&self, now: Instant) -> Option<Instant> {
        let interval = self.settings.heartbeat_interval.min(self.settings.max_poll_interval / 2);
        let has_joined = matches!(self.state, MemberState::Completing | MemberState::Stable);
        has_joined.then(|| now + interval)
    }

    /// The coordinator was found: the session starts now.
    pub(crate) fn coordinator_found(&mut self, now: Instant) {
        self.session_end = now + self.settings.session_timeout;
    }

    /// What the heartbeat task has to do next.
    pub(crate) fn heartbeat(&mut self, now: Instant) -> HeartbeatAction {
        if matches!(self.state, MemberState::Unjoined | MemberState::Preparing) || self.failure.is_some() {
            return HeartbeatAction::Rest;
        }
        if now >= self.poll_end {
            self.settings.warn_of_late_poll();
            return HeartbeatAction::Leave(self.leave("consumer poll timeout has expired."));
        }
        if now >= self.session_end {
            return HeartbeatAction::CoordinatorLost;
        }
        if now < self.next_heartbeat || self.heartbeat_in_flight {
            let next = if self.heartbeat_in_flight { self.session_end } else { self.next_heartbeat };
            return HeartbeatAction::WaitUntil(next.min(self.poll_end).min(self.session_end));
        }
        self.heartbeat_in_flight = true;
        self.next_heartbeat = now + self.settings.heartbeat_interval;
        let request = HeartbeatRequest {
            group_id: self.settings.group_id.clone(),
            generation_id: self.generation.id,
            member_id: self.generation.member_id.clone(),
            group_instance_id: self.settings.instance_id.clone(),
            ..Default::default()
        };
        HeartbeatAction::Send(Heartbeat::Classic(request, self.generation.clone()))
    }

    /// Handles the response to a heartbeat of the generation `sent`. Returns whether the coordinator must be looked up again.
    pub(crate) fn handle_heartbeat(&mut self, now: Instant, sent: &Generation, code: ErrorCode) -> bool {
        self.heartbeat_in_flight = false;
        match code {
            ErrorCode::None => self.session_end = now + self.settings.session_timeout,
            ErrorCode::RebalanceInProgress => {
                // The session continues until the rebalance is complete.
                self.session_end = now + self.settings.session_timeout;
                if self.state == MemberState::Stable && self.generation == *sent && !self.is_rejoin_needed() {
                    self.request_rejoin("group is already rebalancing");
                }
            }
            ErrorCode::IllegalGeneration | ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                if self.generation == *sent {
                    self.reset_after(code);
                    if code == ErrorCode::FencedInstanceId {
                        self.failure = Some(code);
                    }
                }
            }
            ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => return true,
            code if code.is_retriable() => self.heartbeat_failed(now),
            code => self.failure = Some(code),
        }
        false
    }

    /// There was no response to a heartbeat, so the next one follows soon.
    pub(crate) fn heartbeat_failed(&mut self, now: Instant) {
        self.heartbeat_in_flight = false;
        self.next_heartbeat = now + self.settings.retry_backoff;
    }

    /// Leaves the group. Returns the request, if one is needed. Static members stay in the group, so that they get their
    /// partitions back when they return.
    pub(crate) fn leave(&mut self, reason: &str) -> Option<LeaveRequest> {
        let is_member = self.state != MemberState::Unjoined && !self.generation.member_id.is_empty();
        let request = (is_member && self.settings.instance_id.is_none()).then(|| {
            LeaveRequest::Classic(LeaveGroupRequest {
                group_id: self.settings.group_id.clone(),
                members: vec![MemberIdentity {
                    member_id: self.generation.member_id.clone(),
                    reason: Some(reason.into()),
                    ..Default::default()
                }],
                ..Default::default()
            })
        });
        self.reset(false);
        self.request_rejoin("consumer pro-actively leaving the group");
        request
    }
}

/// The request in the format of this version.
pub(crate) fn leave_request(mut request: LeaveGroupRequest, version: i16) -> LeaveGroupRequest {
    if version < LEAVING_MEMBERS_VERSION
        && let Some(member) = request.members.pop()
    {
        request.member_id = member.member_id;
    }
    request
}
