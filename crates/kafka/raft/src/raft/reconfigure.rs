//! Changes of the voters and of `kraft.version` (KIP-853).
//!
//! Each change must be committed before the next one. So every majority of the old voters shares a member with every
//! majority of the new ones.

use ottla_record::{Offset, Timestamp};
use ottla_wire::api::add_raft_voter::{self, AddRaftVoterRequest, AddRaftVoterResponse};
use ottla_wire::api::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::api::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use ottla_wire::control::ControlRecord;
use ottla_wire::control::kraft_version::KRaftVersionRecord;
use ottla_wire::{ErrorCode, KafkaString};
use thiserror::Error;

use super::{Raft, RequestContext, error_of};
use crate::KRAFT_VERSION_MAX;
use crate::leader::{VoterChange, VoterChangeKind};
use crate::message::{Request, RequestId, Response};
use crate::peers::Readiness;
use crate::state::State;
use crate::voters::{Endpoint, Endpoints, ReplicaKey, VoterNode, VoterSet};

/// Name of the feature that allows changes of the voters.
const KRAFT_VERSION: &str = "kraft.version";

/// `kraft.version` cannot be raised now.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum KraftVersionError {
    /// Another node is the leader.
    #[error("this node is not the leader of the metadata quorum")]
    NotLeader,
    /// Not all voters support the version.
    #[error(
        "not all voters support {KRAFT_VERSION} {0}, or some have not reported their supported versions \
     yet"
    )]
    Unsupported(i16),
}

pub(super) type Refusal = (ErrorCode, String);

impl Raft {
    /// Raises `kraft.version`. Afterwards the voters of a static quorum can be changed.
    ///
    /// # Errors
    /// If this replica does not lead, or a voter has not reported that it supports the version.
    pub fn raise_kraft_version(
        &mut self,
        now: Timestamp,
        level: i16,
        is_dry_run: bool,
    ) -> Result<(), KraftVersionError> {
        let State::Leader(leader) = &self.state else { return Err(KraftVersionError::NotLeader) };
        if self.quorum.kraft_version() >= level {
            return Ok(());
        }
        let voters = leader.unlogged_voters.clone().unwrap_or_default();
        let is_ready = |voter: &VoterNode| voter.supports(level) && voter.key.directory_id.is_some();
        if level > KRAFT_VERSION_MAX || voters.is_empty() || !voters.iter().all(is_ready) {
            return Err(KraftVersionError::Unsupported(level));
        }
        if !is_dry_run {
            let version = KRaftVersionRecord { kraft_version: level, ..KRaftVersionRecord::default() };
            let records =
                [ControlRecord::KraftVersion(version), ControlRecord::KraftVoters(voters.to_record())];
            self.append_control_records(now, &records);
            tracing::info!(level, "kraft.version was raised");
        }
        Ok(())
    }

    /// Checks the conditions for any change of the voters. Returns the current ones.
    pub(super) fn changeable_voters(&self) -> Result<VoterSet, Refusal> {
        let State::Leader(leader) = &self.state else {
            return Err((ErrorCode::NotLeaderOrFollower, "this node is not the leader".to_owned()));
        };
        let kraft_version = self.quorum.kraft_version();
        let later = |reason: &str| Err((ErrorCode::RequestTimedOut, reason.to_owned()));
        let Some(high_watermark) = leader.high_watermark else {
            return later("the leader has not established the high watermark yet; try again");
        };
        if leader.change.is_some() {
            return later("another voter change is in progress; try again");
        }
        if kraft_version == 0 {
            let reason =
                format!("changing voters requires {KRAFT_VERSION} 1 or later, but the cluster is at 0");
            return Err((ErrorCode::UnsupportedVersion, reason));
        }
        if self.quorum.voters_offset().is_none_or(|offset| offset >= high_watermark) {
            return later("the previous voter change is not committed yet; try again");
        }
        Ok(self.voters().clone())
    }

    fn check_change_request(&self, cluster_id: Option<&KafkaString>) -> Result<(), Refusal> {
        if !self.is_own_cluster(cluster_id) {
            let reason = format!("the cluster's id is {}", self.options.cluster_id);
            return Err((ErrorCode::InconsistentClusterId, reason));
        }
        let reported = |error: ErrorCode| (error, error.message().to_owned());
        self.check_leader_request(self.epoch).map_err(reported)
    }

    pub(super) fn handle_add_voter(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &AddRaftVoterRequest,
    ) {
        if let Err(refusal) = self.begin_adding(now, context, request) {
            self.reply(context.id, add_response(Some(refusal)));
        }
    }

    fn begin_adding(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &AddRaftVoterRequest,
    ) -> Result<(), Refusal> {
        self.check_change_request(request.cluster_id.as_ref())?;
        let voter = ReplicaKey::new(request.voter_id, request.voter_directory_id);
        let endpoints: Endpoints = request.listeners.iter().map(of_add_listener).collect();
        let invalid = |reason: &str| Err((ErrorCode::InvalidRequest, reason.to_owned()));
        if voter.id < 0 || voter.directory_id.is_none() {
            return invalid("the new voter requires a node id and a directory id");
        }
        let Some(peer) = self.peer(voter.id, &endpoints) else {
            return invalid(&format!("the new voter has no endpoint for listener {}", self.options.listener));
        };
        let voters = self.changeable_voters()?;
        if voters.node(voter.id).is_some() {
            return Err((ErrorCode::DuplicateVoter, format!("node {} is already a voter", voter.id)));
        }
        // The response has the supported versions of `kraft.version`.
        let (is_sent, expires_at) = self.send(now, peer, |_| {
            Request::ApiVersions(ApiVersionsRequest {
                client_software_name: KafkaString::from_static("ottla"),
                client_software_version: KafkaString::from_static(env!("CARGO_PKG_VERSION")),
                ..ApiVersionsRequest::default()
            })
        });
        if !is_sent {
            return Err((
                ErrorCode::RequestTimedOut,
                format!("cannot send a request to node {} now", voter.id),
            ));
        }
        let ack_when_committed = request.ack_when_committed;
        let kind = VoterChangeKind::Adding { voter, endpoints, ack_when_committed };
        self.set_change(VoterChange { request: Some(context.id), kind, expires_at });
        Ok(())
    }

    fn set_change(&mut self, change: VoterChange) {
        if let State::Leader(leader) = &mut self.state {
            leader.change = Some(change);
        }
    }

    /// The new voter has reported its supported versions.
    pub(super) fn handle_api_versions_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &ApiVersionsResponse,
    ) -> bool {
        let State::Leader(leader) = &mut self.state else { return true };
        let Some(VoterChange { kind: VoterChangeKind::Adding { voter, .. }, .. }) = &leader.change else {
            return true;
        };
        let voter = *voter;
        if voter.id != node {
            return true;
        }
        let error = error_of(response.error_code);
        if error != ErrorCode::None {
            self.voter_change_failed(node, error.message());
            return false;
        }
        let is_caught_up = leader.is_caught_up(now, voter);
        let range = response.supported_features.iter().find(|feature| feature.name.as_str() == KRAFT_VERSION);
        let kraft_versions = range.map_or((0, 0), |range| (range.min_version, range.max_version));
        let level = self.quorum.kraft_version();
        if !(kraft_versions.0..=kraft_versions.1).contains(&level) {
            let reason = format!("node {node} does not support {KRAFT_VERSION} {level}");
            self.end_change(Some((ErrorCode::InvalidRequest, reason)));
            return true;
        }
        if !is_caught_up {
            let reason =
                format!("node {node} has not caught up with the metadata log yet; start it, and try again");
            self.end_change(Some((ErrorCode::RequestTimedOut, reason)));
            return true;
        }
        let State::Leader(leader) = &mut self.state else { return true };
        let Some(VoterChange {
            request,
            kind: VoterChangeKind::Adding { endpoints, ack_when_committed, .. },
            ..
        }) = leader.change.take()
        else {
            return true;
        };
        let voters = self.voters().with(VoterNode { key: voter, endpoints, kraft_versions });
        self.append_control_records(now, &[ControlRecord::KraftVoters(voters.to_record())]);
        let request = match request {
            Some(request) if !ack_when_committed => {
                self.reply(request, add_response(None));
                None
            }
            request => request,
        };
        let kind = VoterChangeKind::Added(self.log.end_offset());
        self.set_change(VoterChange { request, kind, expires_at: self.change_expires_at(now) });
        true
    }

    fn change_expires_at(&self, now: Timestamp) -> Timestamp {
        Timestamp(now.0 + self.options.timeouts.request_ms)
    }

    pub(super) fn handle_remove_voter(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &RemoveRaftVoterRequest,
    ) {
        if let Err(refusal) = self.begin_removing(now, context.id, request) {
            self.reply(context.id, remove_response(Some(refusal)));
        }
    }

    fn begin_removing(
        &mut self,
        now: Timestamp,
        context: RequestId,
        request: &RemoveRaftVoterRequest,
    ) -> Result<(), Refusal> {
        self.check_change_request(request.cluster_id.as_ref())?;
        let voter = ReplicaKey::new(request.voter_id, request.voter_directory_id);
        if voter.id < 0 || voter.directory_id.is_none() {
            let reason = "the voter to remove needs a node id and a directory id".to_owned();
            return Err((ErrorCode::InvalidRequest, reason));
        }
        let voters = self.changeable_voters()?;
        if voters.node(voter.id).is_none_or(|known| known.key != voter) {
            let reason = format!("node {} with that directory id is not a voter", voter.id);
            return Err((ErrorCode::VoterNotFound, reason));
        }
        if voters.len() == 1 {
            let reason = "the last voter cannot be removed".to_owned();
            return Err((ErrorCode::VoterNotFound, reason));
        }
        let voters = voters.without(voter.id);
        self.append_control_records(now, &[ControlRecord::KraftVoters(voters.to_record())]);
        let kind = VoterChangeKind::Removed(self.log.end_offset());
        self.set_change(VoterChange {
            request: Some(context),
            kind,
            expires_at: self.change_expires_at(now),
        });
        Ok(())
    }

    /// Completes a change of the voters whose record is committed. A removed leader resigns.
    pub(super) fn voter_change_committed(&mut self, high_watermark: Offset) {
        let is_voter = self.is_voter();
        let State::Leader(leader) = &mut self.state else { return };
        let Some(VoterChange { kind, .. }) = &leader.change else { return };
        let (end_offset, is_removal) = match kind {
            VoterChangeKind::Adding { .. } => return,
            VoterChangeKind::Added(end_offset) => (*end_offset, false),
            VoterChangeKind::Removed(end_offset) => (*end_offset, true),
        };
        if high_watermark >= end_offset {
            leader.is_resigning |= is_removal && !is_voter;
            self.end_change(None);
        }
    }

    /// The request to the new voter has failed.
    pub(super) fn voter_change_failed(&mut self, node: i32, reason: &str) {
        let State::Leader(leader) = &self.state else { return };
        let is_asked = leader.change.as_ref().is_some_and(
            |change| matches!(&change.kind, VoterChangeKind::Adding { voter, .. } if voter.id == node),
        );
        if is_asked {
            self.end_change(Some((
                ErrorCode::RequestTimedOut,
                format!("the request to node {node} failed: {reason}"),
            )));
        }
    }

    pub(super) fn expire_voter_change(&mut self, now: Timestamp) {
        let State::Leader(leader) = &self.state else { return };
        let Some(expires_at) = leader.change.as_ref().map(|change| change.expires_at) else { return };
        if now >= expires_at {
            let reason = "the change of the voters is not committed in time".to_owned();
            self.end_change(Some((ErrorCode::RequestTimedOut, reason)));
        } else {
            self.wake_at(expires_at);
        }
    }

    /// The next leader will know whether the change was committed.
    pub(super) fn voter_change_lost(&mut self, change: Option<VoterChange>) {
        let error = ErrorCode::NotLeaderOrFollower;
        self.answer_change(change, Some((error, error.message().to_owned())));
    }

    fn end_change(&mut self, refusal: Option<Refusal>) {
        if let State::Leader(leader) = &mut self.state {
            let change = leader.change.take();
            self.answer_change(change, refusal);
        }
    }

    fn answer_change(&mut self, change: Option<VoterChange>, refusal: Option<Refusal>) {
        let Some(VoterChange { request: Some(request), kind, .. }) = change else { return };
        let response = match kind {
            VoterChangeKind::Removed(_) => remove_response(refusal),
            VoterChangeKind::Adding { .. } | VoterChangeKind::Added(_) => add_response(refusal),
        };
        self.reply(request, response);
    }

    /// As a follower, reports changes of this voter to the leader, or asks to become a voter. Returns whether it sent a
    /// request.
    pub(super) fn update_membership(&mut self, now: Timestamp) -> bool {
        let State::Follower(state) = &self.state else { return false };
        if now < state.update_voter_at {
            self.wake_at(state.update_voter_at);
            return false;
        }
        let Some(leader) = self.peer(state.leader_id, &state.leader_endpoints) else { return false };
        let has_updated = state.has_updated_voter;
        let is_dynamic = self.quorum.kraft_version() > 0;
        let local = self.options.voter();
        let known = self.voters().node(local.key.id).cloned();
        let request = if self.is_voter() {
            let has_news = if is_dynamic { known.is_some_and(|known| known != local) } else { !has_updated };
            has_news.then(|| self.update_voter_request(&local))
        } else if is_dynamic && self.options.is_controller && self.joins_by_itself() {
            Some(self.join_request(&local, known.as_ref()))
        } else {
            None
        };
        let Some(request) = request else {
            self.postpone_membership(now);
            return false;
        };

        // A fetch is in flight almost all the time, so the request stays due until its response has arrived.
        if self.peers.readiness(leader.id, now, &self.options.timeouts) != Readiness::Ready {
            return false;
        }

        // If the leader does not respond, the next request must be a fetch, which looks for another leader.
        let (_, timeout_at) = self.send(now, leader, |_| request);
        self.wake_at(timeout_at);
        self.postpone_membership(timeout_at);
        true
    }

    /// Leaves the connection to fetches for one fetch timeout after `from`.
    fn postpone_membership(&mut self, from: Timestamp) {
        let update_voter_at = Timestamp(from.0 + self.options.timeouts.fetch_ms);
        if let State::Follower(state) = &mut self.state {
            state.update_voter_at = update_voter_at;
        }
        self.wake_at(update_voter_at);
    }

    /// `ottla recover quorum` makes static voters dynamic, and leaps to a high epoch. Their files, which may be read-only, still say
    /// which nodes should vote.
    fn joins_by_itself(&self) -> bool {
        let is_static_voter = self.quorum.static_voters().node(self.options.node_id).is_some();
        self.options.auto_join || is_static_voter && self.epoch.0 >= crate::EPOCH_LEAP
    }

    /// Asks to become a voter. A voter with this node's id and another directory is this node before its disk was
    /// replaced; it is removed first.
    fn join_request(&self, local: &VoterNode, former: Option<&VoterNode>) -> Request {
        let cluster_id = Some(self.options.cluster_id.clone());
        if let Some(former) = former {
            return Request::RemoveVoter(RemoveRaftVoterRequest {
                cluster_id,
                voter_id: former.key.id,
                voter_directory_id: former.key.directory_or_zero(),
                ..RemoveRaftVoterRequest::default()
            });
        }
        let listener = |endpoint: &Endpoint| add_raft_voter::Listener {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..add_raft_voter::Listener::default()
        };
        Request::AddVoter(AddRaftVoterRequest {
            cluster_id,
            timeout_ms: i32::try_from(self.options.timeouts.request_ms).unwrap_or(i32::MAX),
            voter_id: local.key.id,
            voter_directory_id: local.key.directory_or_zero(),
            listeners: local.endpoints.iter().map(listener).collect(),
            ack_when_committed: false,
            ..AddRaftVoterRequest::default()
        })
    }

    /// Processes the response to a request to join. Returns whether it was useful. The request is repeated until the
    /// log has the new voter.
    pub(super) fn handle_membership_answer(&mut self, now: Timestamp, node: i32, error_code: i16) -> bool {
        let error = error_of(error_code);
        let is_settled = matches!(
            error,
            ErrorCode::None
                | ErrorCode::RequestTimedOut
                | ErrorCode::DuplicateVoter
                | ErrorCode::VoterNotFound
        );
        if is_settled {
            self.leader_answered(now);
        }
        self.postpone_membership(now);
        is_settled || self.unexpected(node, error)
    }
}

fn of_add_listener(listener: &add_raft_voter::Listener) -> Endpoint {
    Endpoint { listener: listener.name.detach(), host: listener.host.detach(), port: listener.port }
}

fn add_response(refusal: Option<Refusal>) -> Response {
    let (error, message) = refusal.unzip();
    Response::AddVoter(AddRaftVoterResponse {
        error_code: error.unwrap_or(ErrorCode::None).number(),
        error_message: message.map(KafkaString::from),
        ..AddRaftVoterResponse::default()
    })
}

fn remove_response(refusal: Option<Refusal>) -> Response {
    let (error, message) = refusal.unzip();
    Response::RemoveVoter(RemoveRaftVoterResponse {
        error_code: error.unwrap_or(ErrorCode::None).number(),
        error_message: message.map(KafkaString::from),
        ..RemoveRaftVoterResponse::default()
    })
}
