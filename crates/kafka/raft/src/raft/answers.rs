//! Checks that all requests and responses share: the cluster, the epoch, the leader.

use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Raft, RequestContext};
use crate::message::Response;
use crate::state::State;
use crate::voters::{Endpoints, ReplicaKey};

/// Leader and epoch in a response.
#[derive(Debug, Clone)]
pub(super) struct ReportedLeader {
    pub(super) error: ErrorCode,
    /// Negative if there is no leader.
    pub(super) leader_id: i32,
    pub(super) epoch: LeaderEpoch,
    /// Its address; missing in responses of replicas at `kraft.version` 0.
    pub(super) endpoint: Option<(KafkaString, u16)>,
}

impl Raft {
    /// Whether the cluster id is this cluster's, or is missing.
    pub(super) fn is_own_cluster(&self, cluster_id: Option<&KafkaString>) -> bool {
        cluster_id.is_none_or(|id| *id == self.options.cluster_id)
    }

    /// Checks a request that only voters may send.
    pub(super) fn check_voter_request(&self, sender: i32, epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        if epoch < self.epoch {
            Err(ErrorCode::FencedLeaderEpoch)
        } else if sender < 0 {
            Err(ErrorCode::InvalidRequest)
        } else {
            Ok(())
        }
    }

    /// Checks that this replica is the receiver, and not an earlier one with the same address.
    pub(super) fn check_voter_key(&self, voter_id: i32, voter: ReplicaKey) -> Result<(), ErrorCode> {
        let is_meant = voter_id < 0 || voter.is(self.options.key());
        is_meant.then_some(()).ok_or(ErrorCode::InvalidVoterKey)
    }

    /// Checks a request that only the leader can process.
    pub(super) fn check_leader_request(&self, epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        if epoch < self.epoch {
            Err(ErrorCode::FencedLeaderEpoch)
        } else if epoch > self.epoch {
            Err(ErrorCode::UnknownLeaderEpoch)
        } else if !self.is_leader() {
            Err(ErrorCode::NotLeaderOrFollower)
        } else if self.is_shutting_down {
            Err(ErrorCode::BrokerNotAvailable)
        } else {
            Ok(())
        }
    }

    /// The leader's address on the listener that received the request, for responses from `since_version` on.
    pub(super) fn leader_endpoint_for(
        &self,
        context: &RequestContext,
        since_version: i16,
    ) -> Option<(i32, KafkaString, u16)> {
        let leader_id = self.leader_id().filter(|_| context.version >= since_version)?;
        let endpoint = self.leader_endpoints().of_listener(&context.listener)?;
        Some((leader_id, endpoint.host.clone(), endpoint.port))
    }

    /// Adopts the leader and epoch of a request or response.
    pub(super) fn follow(
        &mut self,
        now: Timestamp,
        leader_id: Option<i32>,
        epoch: LeaderEpoch,
        endpoints: Endpoints,
    ) {
        // The others may still name this node as the leader that it was with its lost disk.
        let leader_id = leader_id.filter(|id| *id != self.options.node_id || self.catch_up.is_none());
        let is_self = leader_id == Some(self.options.node_id);
        let known = self.leader_id();
        let contradicts = epoch == self.epoch && leader_id.is_some() && known.is_some() && leader_id != known;
        if contradicts || (is_self && epoch >= self.epoch && !self.is_leader()) {
            // Never follow two leaders of one epoch: one of them has lost its persistent state.
            tracing::error!(
                epoch = epoch.0,
                reported = leader_id,
                ?known,
                "two different leaders were reported for the same epoch"
            );
            if let Some(leader) = leader_id
                && contradicts
            {
                self.report_repeated_epoch(leader, epoch);
            }
            return;
        }
        if epoch > self.epoch {
            match leader_id {
                Some(leader) if !endpoints.is_empty() => self.become_follower(now, epoch, leader, endpoints),
                leader_id => self.become_unattached(now, epoch, leader_id),
            }
        } else if epoch == self.epoch
            && let Some(leader) = leader_id
            && !is_self
            && endpoints.len() > self.leader_endpoints().len()
        {
            self.become_follower(now, epoch, leader, endpoints);
        }
    }

    /// Adopts the leader and epoch of a response. Returns `None` if the response needs more processing, otherwise
    /// whether it was useful.
    pub(super) fn learn_leader(
        &mut self,
        now: Timestamp,
        node: i32,
        reported: &ReportedLeader,
    ) -> Option<bool> {
        let leader_id = (reported.leader_id >= 0).then_some(reported.leader_id);
        let endpoints = match (leader_id, &reported.endpoint) {
            (Some(_), Some((host, port))) => self.options.endpoint(host.detach(), *port),
            (Some(leader), None) => self.voters().endpoints(leader),
            (None, _) => Endpoints::default(),
        };
        if reported.error == ErrorCode::UnknownLeaderEpoch && self.leader_id() == Some(node) {
            // The leader has forgotten its epoch, so its disk was lost or restored.
            self.compare_again();
            // A restored leader names itself too, though it has resigned. Other voters can elect a successor.
            if leader_id == Some(node) && self.voters().len() == 1 {
                self.report_repeated_epoch(node, reported.epoch);
            }
            return Some(self.unexpected(node, reported.error));
        }
        if reported.epoch < self.epoch || reported.error == ErrorCode::UnknownLeaderEpoch {
            return Some(true);
        }
        let is_stale = reported.epoch > self.epoch
            || matches!(reported.error, ErrorCode::FencedLeaderEpoch | ErrorCode::NotLeaderOrFollower);
        if is_stale {
            self.follow(now, leader_id, reported.epoch, endpoints);
            return Some(true);
        }
        if leader_id.is_some() && self.leader_id().is_none() && !endpoints.is_empty() {
            self.follow(now, leader_id, reported.epoch, endpoints);
            // A follower can use the rest of the response.
            return (reported.error != ErrorCode::None).then_some(true);
        }
        match reported.error {
            ErrorCode::BrokerNotAvailable => Some(false),
            ErrorCode::InvalidVoterKey => Some(true),
            ErrorCode::InvalidRequest => Some(self.unexpected(node, reported.error)),
            _ => None,
        }
    }

    /// Handles a response that is not useful; the replica gets the next request after a pause.
    pub(super) fn unexpected(&mut self, node: i32, error: ErrorCode) -> bool {
        let is_news = self.refusals.insert(node, error) != Some(error);
        if error != ErrorCode::BrokerNotAvailable && is_news {
            tracing::warn!(node, error = error.name(), state = %self.state.name(), "a replica of the metadata log refuses a request");
        }
        false
    }

    /// Whether this replica has no leader, and all others report another cluster id.
    pub fn is_of_another_cluster(&self) -> bool {
        let voters = self.voters().ids().filter(|id| *id != self.options.node_id).count();
        let others = if voters == 0 { self.options.bootstrap_servers.len() } else { voters };
        let refusals = self.refusals.values().filter(|error| **error == ErrorCode::InconsistentClusterId);
        self.leader_id().is_none() && others > 0 && refusals.count() >= others
    }

    /// Processes a response. Returns whether it was useful.
    pub(super) fn handle_answer(&mut self, now: Timestamp, node: i32, response: Response) -> bool {
        match response {
            Response::Vote(response) => self.handle_vote_answer(now, node, &response),
            Response::BeginQuorumEpoch(response) => self.handle_begin_answer(now, node, &response),
            Response::EndQuorumEpoch(response) => self.handle_end_answer(now, node, &response),
            Response::Fetch(response) => self.handle_fetch_answer(now, node, &response),
            Response::FetchSnapshot(response) => self.handle_fetch_snapshot_answer(now, node, &response),
            Response::UpdateVoter(response) => self.handle_update_voter_answer(now, node, &response),
            Response::AddVoter(response) => self.handle_membership_answer(now, node, response.error_code),
            Response::RemoveVoter(response) => self.handle_membership_answer(now, node, response.error_code),
            Response::ApiVersions(response) => self.handle_api_versions_answer(now, node, &response),
            Response::DescribeQuorum(_) => true,
        }
    }

    /// The follower's state, if this replica is one.
    pub(super) fn is_follower(&self) -> bool {
        matches!(self.state, State::Follower(_))
    }
}
