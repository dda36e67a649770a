//! Vote: requests for votes and pre-votes (KIP-996).

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::vote::{
    NodeEndpoint, RequestPartitionData, RequestTopicData, ResponsePartitionData, ResponseTopicData,
    VoteRequest, VoteResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::answers::ReportedLeader;
use super::{Raft, RequestContext, error_of};
use crate::METADATA_TOPIC;
use crate::message::Response;
use crate::state::State;
use crate::voters::ReplicaKey;

impl Raft {
    pub(super) fn vote_request(&self, voter: ReplicaKey, is_pre_vote: bool) -> VoteRequest {
        let partition = RequestPartitionData {
            replica_epoch: self.epoch.0,
            replica_id: self.options.node_id,
            replica_directory_id: self.options.directory_id,
            voter_directory_id: voter.directory_or_zero(),
            last_offset_epoch: self.log.last_epoch().0,
            last_offset: self.log.end_offset().0,
            pre_vote: is_pre_vote,
            ..RequestPartitionData::default()
        };
        let topic = RequestTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..RequestTopicData::default()
        };
        VoteRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            voter_id: voter.id,
            topics: vec![topic],
            ..VoteRequest::default()
        }
    }

    pub(super) fn handle_vote(&mut self, now: Timestamp, context: &RequestContext, request: &VoteRequest) {
        let top_level = |error: ErrorCode| {
            Response::Vote(VoteResponse { error_code: error.number(), ..VoteResponse::default() })
        };
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return self.reply(context.id, top_level(ErrorCode::InconsistentClusterId));
        }
        let partition = match &request.topics[..] {
            [topic] if topic.topic_name.as_str() == METADATA_TOPIC => match &topic.partitions[..] {
                [partition] if partition.partition_index == 0 => partition,
                _ => return self.reply(context.id, top_level(ErrorCode::InvalidRequest)),
            },
            _ => return self.reply(context.id, top_level(ErrorCode::InvalidRequest)),
        };
        let result = self.decide_vote(now, context, request.voter_id, partition);
        let response = self.vote_response(context, result);
        self.reply(context.id, Response::Vote(response));
    }

    fn decide_vote(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        voter_id: i32,
        request: &RequestPartitionData,
    ) -> Result<bool, ErrorCode> {
        let epoch = LeaderEpoch(request.replica_epoch);
        let (last_epoch, last_offset) = (LeaderEpoch(request.last_offset_epoch), Offset(request.last_offset));
        // A candidate's epoch is above that of its log, except in a pre-vote.
        let is_too_new = if request.pre_vote { last_epoch > epoch } else { last_epoch >= epoch };
        if is_too_new || !last_epoch.is_some() || !last_offset.is_some() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.note_log_end(request.replica_id, epoch, (last_epoch, last_offset));
        self.check_voter_request(request.replica_id, epoch)?;
        if epoch > self.epoch {
            self.become_unattached(now, epoch, None);
        }
        if context.version >= 1 {
            self.check_voter_key(voter_id, ReplicaKey::new(voter_id, request.voter_directory_id))?;
        }
        let candidate = ReplicaKey::new(request.replica_id, request.replica_directory_id);
        let is_up_to_date = (last_epoch, last_offset) >= self.log_end();
        let election_epoch = LeaderEpoch(epoch.0.saturating_add(request.pre_vote.into()));
        let is_granted = self.grants(candidate, is_up_to_date, request.pre_vote)
            && self.may_elect((last_epoch, last_offset), election_epoch);
        if is_granted && !request.pre_vote {
            self.vote_for(now, candidate);
        }
        let is_ahead = request.pre_vote && !is_up_to_date && matches!(self.state, State::Prospective(_));
        if is_ahead && self.options.quick_failover {
            // The sender may have refused this replica while it still had a leader. Now it has none, and cannot win itself.
            self.become_prospective(now);
        }
        Ok(is_granted)
    }

    /// Whether this replica votes for the candidate.
    fn grants(&self, candidate: ReplicaKey, is_up_to_date: bool, is_pre_vote: bool) -> bool {
        let (leader_id, voted) = match &self.state {
            State::Leader(_) => return false,
            State::Candidate(_) | State::Resigned(_) => return is_pre_vote && is_up_to_date,
            State::Follower(state) => {
                let has_leader = state.has_fetched && !state.is_leader_refused;
                return is_pre_vote && is_up_to_date && !has_leader;
            }
            State::Unattached(state) => (state.leader_id, state.voted),
            State::Prospective(state) => (state.leader_id, state.voted),
        };
        if is_pre_vote {
            return is_up_to_date;
        }
        match voted {
            Some(voted) => voted.is(candidate),
            None => leader_id.is_none() && is_up_to_date,
        }
    }

    pub(super) fn vote_response(
        &self,
        context: &RequestContext,
        result: Result<bool, ErrorCode>,
    ) -> VoteResponse {
        let partition = ResponsePartitionData {
            error_code: result.err().unwrap_or(ErrorCode::None).number(),
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: self.epoch.0,
            vote_granted: result.unwrap_or(false),
            ..ResponsePartitionData::default()
        };
        let topic = ResponseTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..ResponseTopicData::default()
        };
        let endpoint = self.leader_endpoint_for(context, 1).map(|(node_id, host, port)| NodeEndpoint {
            node_id,
            host,
            port,
            ..NodeEndpoint::default()
        });
        VoteResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..VoteResponse::default()
        }
    }

    /// Processes a response. Returns whether it was useful.
    pub(super) fn handle_vote_answer(&mut self, now: Timestamp, node: i32, response: &VoteResponse) -> bool {
        let error = error_of(response.error_code);
        if error == ErrorCode::UnsupportedVersion
            && matches!(self.state, State::Prospective(_))
            && self.may_stand()
        {
            self.become_candidate(now);
            return true;
        }
        let Some(partition) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
            return self.unexpected(node, error);
        };
        let reported = ReportedLeader {
            error: error_of(partition.error_code),
            leader_id: partition.leader_id,
            epoch: LeaderEpoch(partition.leader_epoch),
            endpoint: response.node_endpoints.first().map(|node| (node.host.clone(), node.port)),
        };
        if let Some(handled) = self.learn_leader(now, node, &reported) {
            return handled;
        }
        if reported.error != ErrorCode::None {
            return self.unexpected(node, reported.error);
        }
        match &mut self.state {
            State::Prospective(state) => state.tally.record(node, partition.vote_granted),
            State::Candidate(state) => state.tally.record(node, partition.vote_granted),
            _ => return true,
        }
        self.count_votes(now);
        true
    }

    /// Records the vote, which must be persisted before the response is sent.
    fn vote_for(&mut self, now: Timestamp, candidate: ReplicaKey) {
        if self.voted().is_some() {
            return;
        }
        // Gives the candidate time, since its log is at least as long as this replica's.
        let election_at = self.election_timeout(now);
        match &mut self.state {
            State::Unattached(state) => {
                (state.voted, state.election_at) = (Some(candidate), election_at);
            }
            State::Prospective(state) => {
                (state.voted, state.election_ends_at) = (Some(candidate), election_at);
                state.tally = crate::election::Tally::new(self.quorum.voters(), self.options.node_id);
            }
            _ => return,
        }
        self.persist();
    }
}
