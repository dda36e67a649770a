//! UpdateRaftVoter: a voter reports its directory, addresses and supported versions to the leader.

use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::ErrorCode;
use ottla_wire::api::update_raft_voter::{
    self, CurrentLeader, KRaftVersionFeature, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use ottla_wire::control::ControlRecord;

use super::answers::ReportedLeader;
use super::{Raft, RequestContext, error_of};
use crate::message::{Request, Response};
use crate::state::State;
use crate::voters::{Endpoint, ReplicaKey, VoterNode};

impl Raft {
    pub(super) fn handle_update_voter(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &UpdateRaftVoterRequest,
    ) {
        let error = self.update_voter(now, request).err().unwrap_or(ErrorCode::None);
        let leader = self.leader_endpoint_for(context, 0);
        let (host, port) = leader.map_or_else(Default::default, |(_, host, port)| (host, i32::from(port)));
        let current_leader = CurrentLeader {
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: self.epoch.0,
            host,
            port,
            ..CurrentLeader::default()
        };
        let response = UpdateRaftVoterResponse {
            error_code: error.number(),
            current_leader,
            ..UpdateRaftVoterResponse::default()
        };
        self.reply(context.id, Response::UpdateVoter(response));
    }

    fn update_voter(&mut self, now: Timestamp, request: &UpdateRaftVoterRequest) -> Result<(), ErrorCode> {
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return Err(ErrorCode::InconsistentClusterId);
        }
        self.check_leader_request(LeaderEpoch(request.current_leader_epoch))?;
        let KRaftVersionFeature { min_supported_version, max_supported_version, .. } =
            request.kraft_version_feature;
        let voter = VoterNode {
            key: ReplicaKey::new(request.voter_id, request.voter_directory_id),
            endpoints: request.listeners.iter().map(of_update_listener).collect(),
            kraft_versions: (min_supported_version, max_supported_version),
        };
        let level = self.quorum.kraft_version();
        let is_valid = voter.key.id >= 0
            && voter.key.directory_id.is_some()
            && voter.endpoints.of_listener(&self.options.listener).is_some()
            && voter.supports(level);
        if !is_valid {
            return Err(ErrorCode::InvalidRequest);
        }
        if level == 0 {
            self.note_unlogged_voter(voter.clone())?;
        } else {
            let voters = self.changeable_voters().map_err(|(error, _)| error)?;
            if !voters.is_voter(voter.key) {
                return Err(ErrorCode::VoterNotFound);
            }
            let voters = voters.with(voter.clone());
            self.append_control_records(now, &[ControlRecord::KraftVoters(voters.to_record())]);
        }
        let timeouts = self.options.timeouts;
        if let State::Leader(leader) = &mut self.state {
            leader.heard_from(now, voter.key, &timeouts);
        }
        Ok(())
    }

    /// Stores what the log cannot contain at `kraft.version` 0, until that is raised.
    fn note_unlogged_voter(&mut self, voter: VoterNode) -> Result<(), ErrorCode> {
        let State::Leader(leader) = &mut self.state else { return Err(ErrorCode::NotLeaderOrFollower) };
        if leader.high_watermark.is_none() {
            return Err(ErrorCode::RequestTimedOut);
        }
        let voters = leader.unlogged_voters.as_mut().ok_or(ErrorCode::RequestTimedOut)?;
        if voters.node(voter.key.id).is_none() {
            return Err(ErrorCode::VoterNotFound);
        }
        *voters = voters.with(voter);
        Ok(())
    }

    pub(super) fn update_voter_request(&self, local: &VoterNode) -> Request {
        let listener = |endpoint: &Endpoint| update_raft_voter::Listener {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..update_raft_voter::Listener::default()
        };
        Request::UpdateVoter(UpdateRaftVoterRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            current_leader_epoch: self.epoch.0,
            voter_id: local.key.id,
            voter_directory_id: local.key.directory_or_zero(),
            listeners: local.endpoints.iter().map(listener).collect(),
            kraft_version_feature: KRaftVersionFeature {
                min_supported_version: local.kraft_versions.0,
                max_supported_version: local.kraft_versions.1,
                ..KRaftVersionFeature::default()
            },
            ..UpdateRaftVoterRequest::default()
        })
    }

    /// Processes a response. Returns whether it was useful.
    pub(super) fn handle_update_voter_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &UpdateRaftVoterResponse,
    ) -> bool {
        let leader = &response.current_leader;
        let port = u16::try_from(leader.port).ok().filter(|_| !leader.host.as_str().is_empty());
        let reported = ReportedLeader {
            error: error_of(response.error_code),
            leader_id: leader.leader_id,
            epoch: LeaderEpoch(leader.leader_epoch),
            endpoint: port.map(|port| (leader.host.clone(), port)),
        };
        if let Some(handled) = self.learn_leader(now, node, &reported) {
            return handled;
        }
        if !matches!(reported.error, ErrorCode::None | ErrorCode::UnsupportedVersion) {
            return self.unexpected(node, reported.error);
        }
        if let State::Follower(state) = &mut self.state {
            state.has_updated_voter = true;
        }
        self.leader_answered(now);
        true
    }
}

fn of_update_listener(listener: &update_raft_voter::Listener) -> Endpoint {
    Endpoint { listener: listener.name.detach(), host: listener.host.detach(), port: listener.port }
}
