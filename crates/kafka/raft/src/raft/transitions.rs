//! Transitions between states, and the timeouts of each state.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::control::ControlRecord;
use ottla_wire::control::kraft_version::KRaftVersionRecord;
use ottla_wire::control::leader_change::{LeaderChangeMessage, Voter};

use super::Raft;
use crate::control::{BatchPlace, append_control};
use crate::election::{Election, Tally};
use crate::leader::Leader;
use crate::message::{Output, Peer, Request};
use crate::peers::Readiness;
use crate::state::{Candidate, Follower, Prospective, Resigned, State, Unattached};
use crate::voters::{Endpoints, ReplicaKey};

/// Maximum random time until a follower begins an election after its leader's host refused a connection.
const REFUSED_ELECTION_MS: i64 = 50;

/// Time between the fetch timeouts of two voters.
const STAGGER_MS: i64 = 40;

static NO_ENDPOINTS: Endpoints = Endpoints::none();

impl Raft {
    pub(super) fn leader_id(&self) -> Option<i32> {
        match &self.state {
            State::Unattached(state) => state.leader_id,
            State::Prospective(state) => state.leader_id,
            State::Candidate(_) => None,
            State::Follower(state) => Some(state.leader_id),
            // A leader that resigns is still the leader of its epoch.
            State::Leader(_) | State::Resigned(_) => Some(self.options.node_id),
        }
    }

    pub(super) fn leader_endpoints(&self) -> &Endpoints {
        match &self.state {
            State::Unattached(_) | State::Candidate(_) => &NO_ENDPOINTS,
            State::Prospective(state) => &state.leader_endpoints,
            State::Follower(state) => &state.leader_endpoints,
            State::Leader(_) | State::Resigned(_) => &self.options.endpoints,
        }
    }

    /// The candidate for which this replica voted in this epoch.
    pub(super) fn voted(&self) -> Option<ReplicaKey> {
        match &self.state {
            State::Unattached(state) => state.voted,
            State::Prospective(state) => state.voted,
            State::Candidate(_) => Some(self.options.key()),
            State::Follower(state) => state.voted,
            State::Leader(_) | State::Resigned(_) => None,
        }
    }

    /// Requests that the election is persisted. An earlier request that was not returned yet is replaced, since no
    /// action depends on it.
    pub(super) fn persist(&mut self) {
        let election = Election {
            epoch: self.epoch,
            leader_id: self.leader_id(),
            voted: self.voted(),
            is_catching_up: self.catch_up.is_some(),
        };
        if self.persisted == Some(election) {
            return;
        }
        self.persisted = Some(election);
        if let Some(Output::Persist(waiting)) = self.outputs.back_mut() {
            *waiting = election;
        } else {
            self.outputs.push_back(Output::Persist(election));
        }
    }

    pub(super) fn start(&mut self, now: Timestamp, election: Election) {
        let local = self.options.key();
        let log_epoch = self.log.last_epoch();
        self.epoch = election.epoch.max(log_epoch);
        let Election { leader_id, voted, .. } =
            if election.epoch < log_epoch { Election::default() } else { election };
        let election_at = self.election_timeout(now);
        self.state = if leader_id == Some(local.id) {
            // It may have lost records that it had not synced. Another leader begins the next epoch, so that no offset
            // gets two records of one epoch.
            State::Resigned(self.resigned(now, Vec::new()))
        } else if voted.is_some_and(|voted| voted.is(local)) {
            let tally = Tally::new(self.voters(), local.id);
            State::Candidate(Candidate { tally, election_ends_at: election_at })
        } else {
            match leader_id.map(|leader| (leader, self.voters().endpoints(leader))) {
                Some((leader_id, endpoints)) if !endpoints.is_empty() => {
                    State::Follower(self.follower(now, leader_id, endpoints, voted))
                }
                _ => State::Unattached(Unattached { leader_id, voted, election_at }),
            }
        };
        self.persist();
        if self.is_only_voter() && !matches!(self.state, State::Candidate(_)) {
            self.become_prospective(now);
        } else {
            self.count_votes(now);
        }
    }

    pub(super) fn election_timeout(&mut self, now: Timestamp) -> Timestamp {
        let timeout = self.options.timeouts.election_ms;
        Timestamp(now.0 + timeout + self.jitter.below(timeout))
    }

    /// When a follower begins an election unless its leader responds. A leader answers all voters at once, so after it hangs they
    /// would all become candidates at once, and none would win.
    pub(super) fn fetch_timeout(&self, now: Timestamp) -> Timestamp {
        let timeout = self.options.timeouts.fetch_ms;
        let rank = self.voters().ids().filter(|id| *id < self.options.node_id).count() as i64;
        let earlier = if self.options.quick_failover { (rank * STAGGER_MS).min(timeout / 8) } else { 0 };
        Timestamp(now.0 + timeout - earlier)
    }

    fn follower(
        &mut self,
        now: Timestamp,
        leader_id: i32,
        leader_endpoints: Endpoints,
        voted: Option<ReplicaKey>,
    ) -> Follower {
        let fetch_timeout_at = self.fetch_timeout(now);
        Follower {
            leader_id,
            leader_endpoints,
            voted,
            fetch_timeout_at,
            has_fetched: false,
            has_compared: false,
            is_leader_refused: false,
            update_voter_at: fetch_timeout_at,
            has_updated_voter: false,
            snapshot: None,
        }
    }

    fn resigned(&mut self, now: Timestamp, successors: Vec<ReplicaKey>) -> Resigned {
        let local = self.options.node_id;
        let unaware: BTreeSet<i32> = self.voters().ids().filter(|id| *id != local).collect();
        Resigned { unaware, successors, election_at: self.election_timeout(now) }
    }

    /// Changes the state. A former leader ends its pending work.
    fn enter(&mut self, state: State, epoch: LeaderEpoch) {
        let former = std::mem::replace(&mut self.state, state);
        let former_epoch = std::mem::replace(&mut self.epoch, epoch);
        self.peers.reset_all();
        tracing::info!(
            epoch = epoch.0,
            state = %self.state.name(),
            former = %former.name(),
            leader = self.leader_id(),
            "the node's role in the metadata quorum has changed"
        );
        if let State::Leader(leader) = former {
            self.outputs.push_back(Output::Resigned(former_epoch));
            self.refuse_fetches();
            self.voter_change_lost(leader.change);
        }
    }

    /// Waits without a leader until one is found.
    pub(super) fn become_unattached(&mut self, now: Timestamp, epoch: LeaderEpoch, leader_id: Option<i32>) {
        // An election that is due stays due.
        let election_at = match &self.state {
            State::Candidate(state) => state.election_ends_at,
            State::Unattached(state) => state.election_at,
            State::Resigned(state) => state.election_at,
            State::Prospective(state) if !state.tally.is_lost() => state.election_ends_at,
            _ => self.election_timeout(now),
        };
        let voted = self.voted().filter(|_| epoch == self.epoch);
        self.enter(State::Unattached(Unattached { leader_id, voted, election_at }), epoch);
        self.persist();
    }

    pub(super) fn become_follower(
        &mut self,
        now: Timestamp,
        epoch: LeaderEpoch,
        leader_id: i32,
        endpoints: Endpoints,
    ) {
        assert_ne!(leader_id, self.options.node_id, "a replica cannot follow itself");
        let voted = self.voted().filter(|_| epoch == self.epoch);
        let follower = self.follower(now, leader_id, endpoints, voted);
        self.enter(State::Follower(follower), epoch);
        self.persist();
    }

    /// Begins a pre-vote.
    pub(super) fn become_prospective(&mut self, now: Timestamp) {
        let state = Prospective {
            leader_id: self.leader_id(),
            leader_endpoints: self.leader_endpoints().clone(),
            voted: self.voted(),
            tally: Tally::new(self.voters(), self.options.node_id),
            election_ends_at: self.election_timeout(now),
        };
        self.enter(State::Prospective(state), self.epoch);
        self.count_votes(now);
    }

    pub(super) fn become_candidate(&mut self, now: Timestamp) {
        let tally = Tally::new(self.voters(), self.options.node_id);
        let election_ends_at = self.election_timeout(now);
        self.enter(State::Candidate(Candidate { tally, election_ends_at }), LeaderEpoch(self.epoch.0 + 1));
        self.persist();
        self.count_votes(now);
    }

    /// Changes the state if the votes are sufficient.
    pub(super) fn count_votes(&mut self, now: Timestamp) {
        match &self.state {
            State::Prospective(state) if state.tally.is_won() && self.may_stand() => {
                self.become_candidate(now)
            }
            State::Prospective(state) if state.tally.is_lost() => self.give_up_prospect(now),
            State::Candidate(state) if state.tally.is_won() => {
                let granting = state.tally.granting();
                self.become_leader(now, &granting);
            }
            _ => {}
        }
    }

    /// The pre-vote has failed: returns to the leader, if one was known.
    fn give_up_prospect(&mut self, now: Timestamp) {
        self.warn_of_awaited_voters(now);
        let State::Prospective(state) = &self.state else { return };
        let (leader_id, endpoints) = (state.leader_id, state.leader_endpoints.clone());
        match leader_id {
            Some(leader_id) if !endpoints.is_empty() && leader_id != self.options.node_id => {
                self.become_follower(now, self.epoch, leader_id, endpoints);
            }
            _ => self.become_unattached(now, self.epoch, leader_id),
        }
    }

    fn become_leader(&mut self, now: Timestamp, granting: &[i32]) {
        let (key, epoch_start) = (self.options.key(), self.log.end_offset());
        let mut leader = Leader::new(now, key, epoch_start, self.voters(), &self.options.timeouts);
        if self.quorum.kraft_version() == 0 {
            leader.unlogged_voters = Some(self.voters().with(self.options.voter()));
        }
        self.enter(State::Leader(Box::new(leader)), self.epoch);
        self.persist();
        let records = self.epoch_records(granting);
        self.append_control_records(now, &records);
    }

    /// The first records of a leader's epoch. No record is committed before one of them is.
    fn epoch_records(&self, granting: &[i32]) -> Vec<ControlRecord> {
        let voter = |voter_id| Voter { voter_id, ..Voter::default() };
        let mut records = vec![ControlRecord::LeaderChange(LeaderChangeMessage {
            leader_id: self.options.node_id,
            voters: self.voters().ids().map(voter).collect(),
            granting_voters: granting.iter().copied().map(voter).collect(),
            ..LeaderChangeMessage::default()
        })];
        let kraft_version = self.quorum.kraft_version();
        if kraft_version > 0 {
            let local = self.options.voter();
            let is_known = self.voters().node(local.key.id) == Some(&local);
            if !self.quorum.has_logged_voters() || !is_known {
                let level = KRaftVersionRecord { kraft_version, ..KRaftVersionRecord::default() };
                records.push(ControlRecord::KraftVersion(level));
                records.push(ControlRecord::KraftVoters(self.voters().with(local).to_record()));
            }
        }
        records
    }

    /// As the leader, appends control records.
    pub(super) fn append_control_records(&mut self, now: Timestamp, records: &[ControlRecord]) {
        let place = BatchPlace { base_offset: self.log.end_offset(), epoch: self.epoch, timestamp: now };
        let mut batch = Vec::new();
        append_control(&mut batch, place, records);
        self.append_as_leader(now, Bytes::from(batch));
    }

    /// The leader's host refuses connections, so its process has ended, and the fetch timeout can be skipped.
    pub(super) fn leader_refused(&mut self, now: Timestamp, node: i32) {
        if !self.options.quick_failover {
            return;
        }
        let soon = Timestamp(now.0 + self.jitter.below(REFUSED_ELECTION_MS));
        if let State::Follower(state) = &mut self.state
            && state.leader_id == node
        {
            state.is_leader_refused = true;
            state.fetch_timeout_at = state.fetch_timeout_at.min(soon);
        }
    }

    /// Processes one due timeout. Returns whether the state has changed.
    pub(super) fn step(&mut self, now: Timestamp) -> bool {
        match &self.state {
            State::Unattached(state) => {
                let election_at = state.election_at;
                self.step_unattached(now, election_at)
            }
            State::Prospective(state) => {
                let (ends_at, voters) = (state.election_ends_at, state.tally.unanswered());
                if now >= ends_at && !self.is_shutting_down {
                    self.give_up_prospect(now);
                    return true;
                }
                self.ask_for_votes(now, ends_at, &voters, true)
            }
            State::Candidate(state) => {
                let (ends_at, is_lost) = (state.election_ends_at, state.tally.is_lost());
                let voters = if is_lost { Vec::new() } else { state.tally.unanswered() };
                if now >= ends_at && !self.is_shutting_down {
                    self.become_prospective(now);
                    return true;
                }
                self.ask_for_votes(now, ends_at, &voters, false)
            }
            State::Follower(_) => self.step_follower(now),
            State::Leader(_) => self.step_leader(now),
            State::Resigned(_) => self.step_resigned(now),
        }
    }

    fn step_unattached(&mut self, now: Timestamp, election_at: Timestamp) -> bool {
        if self.is_voter() && !self.is_shutting_down {
            if now >= election_at {
                self.become_prospective(now);
                return true;
            }
            self.wake_at(election_at);
        }
        self.look_for_leader(now);
        false
    }

    fn ask_for_votes(
        &mut self,
        now: Timestamp,
        ends_at: Timestamp,
        voters: &[ReplicaKey],
        is_pre_vote: bool,
    ) -> bool {
        self.wake_at(ends_at.max(Timestamp(now.0 + 1)));
        for &voter in voters {
            let Some(peer) = self.voter_peer(voter) else { continue };
            let (_, again_at) =
                self.send(now, peer, |raft| Request::Vote(raft.vote_request(voter, is_pre_vote)));
            self.wake_at(again_at);
        }
        false
    }

    fn step_follower(&mut self, now: Timestamp) -> bool {
        let State::Follower(state) = &self.state else { return false };
        let fetch_timeout_at = state.fetch_timeout_at;
        if self.is_voter() && !self.is_shutting_down {
            if now >= fetch_timeout_at {
                self.become_prospective(now);
                return true;
            }
            self.wake_at(fetch_timeout_at);
        }
        if !self.update_membership(now) {
            self.fetch_from_leader(now);
        }
        false
    }

    fn step_leader(&mut self, now: Timestamp) -> bool {
        let is_alone = self.is_only_voter();
        let State::Leader(leader) = &mut self.state else { return false };
        let has_lost_quorum = leader.has_lost_quorum(now);
        if leader.is_resigning || has_lost_quorum || (self.is_shutting_down && !is_alone) {
            if has_lost_quorum {
                tracing::warn!(
                    "a majority of the voters has not fetched in time: this node resigns as leader"
                );
            }
            let successors = leader.successors();
            let state = self.resigned(now, successors);
            self.enter(State::Resigned(state), self.epoch);
            return true;
        }
        leader.expire_observers(now);
        let (check_quorum_at, begin_epoch_at) = (leader.check_quorum_at, leader.begin_epoch_at);
        self.expire_voter_change(now);
        if !is_alone {
            self.wake_at(check_quorum_at);
            if now >= begin_epoch_at {
                self.begin_epoch(now);
            } else {
                self.wake_at(begin_epoch_at);
            }
        }
        false
    }

    /// Sends BeginQuorumEpoch to voters that do not fetch.
    fn begin_epoch(&mut self, now: Timestamp) {
        let period_ms = self.options.timeouts.fetch_ms / 2;
        let State::Leader(leader) = &mut self.state else { return };
        leader.begin_epoch_at = Timestamp(now.0 + period_ms);
        let silent = leader.silent_voters(now, period_ms);
        for voter in silent {
            let Some(peer) = self.voter_peer(voter) else { continue };
            self.send(now, peer, |raft| Request::BeginQuorumEpoch(raft.begin_request(voter)));
        }
        self.wake_at(Timestamp(now.0 + period_ms));
    }

    fn step_resigned(&mut self, now: Timestamp) -> bool {
        let State::Resigned(state) = &self.state else { return false };
        let (election_at, unaware) = (state.election_at, state.unaware.clone());
        if now >= election_at && !self.is_shutting_down {
            // In a new epoch, since this replica is still the leader of the current one.
            self.become_unattached(now, LeaderEpoch(self.epoch.0 + 1), None);
            return true;
        }
        self.wake_at(election_at.max(Timestamp(now.0 + 1)));
        for id in unaware {
            let Some(peer) = self.voter_peer(ReplicaKey { id, directory_id: None }) else { continue };
            let (_, again_at) = self.send(now, peer, |raft| Request::EndQuorumEpoch(raft.end_request()));
            self.wake_at(again_at);
        }
        false
    }

    /// The configured servers that are asked for the leader, in the order of their ids.
    fn bootstrap_peers(&self) -> Vec<Peer> {
        if self.options.bootstrap_servers.is_empty() {
            let voters =
                self.quorum.static_voters().iter().filter(|voter| voter.key.id != self.options.node_id);
            return voters.filter_map(|voter| self.peer(voter.key.id, &voter.endpoints)).collect();
        }
        let is_local = |host, port| {
            self.options.endpoints.iter().any(|endpoint| endpoint.host == host && endpoint.port == port)
        };
        let servers = self.options.bootstrap_servers.iter().zip((i32::MIN..=-2).rev());
        let remote = servers.filter(|((host, port), _)| !is_local(host.clone(), *port));
        remote.map(|((host, port), id)| Peer { id, host: host.clone(), port: *port }).collect()
    }

    /// Fetches from a configured controller. If it is not the leader, its response names the leader.
    pub(super) fn look_for_leader(&mut self, now: Timestamp) {
        let timeouts = self.options.timeouts;
        if let Some(due) = self.peers.in_flight(now, &timeouts) {
            self.wake_at(due);
            return;
        }
        let mut peers = self.bootstrap_peers();
        // A follower asks here because its leader has not answered. If the leader hangs, it would take another timeout.
        let leader = self.leader_endpoints();
        let is_leader = |peer: &Peer| {
            leader.iter().any(|endpoint| endpoint.host == peer.host && endpoint.port == peer.port)
        };
        if self.options.quick_failover && !peers.iter().all(is_leader) {
            peers.retain(|peer| !is_leader(peer));
        }
        let first = self.jitter.below(peers.len() as i64) as usize;
        let (before, from_first) = peers.split_at(first);
        let mut again_at = Timestamp(now.0 + timeouts.retry_backoff_ms);
        for peer in from_first.iter().chain(before) {
            match self.peers.readiness(peer.id, now, &timeouts) {
                Readiness::Ready | Readiness::TimedOut => {
                    again_at = self.send_fetch(now, peer.clone());
                    break;
                }
                Readiness::BackingOff(due) | Readiness::Awaiting(due) => again_at = again_at.min(due),
            }
        }
        if !peers.is_empty() {
            self.wake_at(again_at);
        }
    }
}
