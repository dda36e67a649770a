//! The state machine of a replica.

mod answers;
mod catch_up;
mod comparison;
mod describe;
mod epochs;
mod fetch;
mod reconfigure;
mod snapshot;
#[cfg(test)]
mod tests;
mod transitions;
mod update_voter;
mod vote;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use ottla_record::{Batch, Batches, LeaderEpoch, Offset, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};
use thiserror::Error;

use crate::control::control_records;
use crate::election::Election;
use crate::history::QuorumHistory;
use crate::jitter::Jitter;
use crate::log_view::{EpochStart, LogView, SnapshotId};
use crate::message::{
    Inbound, LeaderAndEpoch, Output, Peer, Read, Request, RequestId, Response, SendFailure, SendId,
};
use crate::options::RaftOptions;
use crate::peers::{Peers, Readiness};
use crate::state::{State, StateName, Unattached};
use crate::voters::{Endpoint, Endpoints, ReplicaKey, VoterSet};

pub use comparison::{BatchId, OtherHistory};
pub use reconfigure::KraftVersionError;

use catch_up::CatchUp;
use fetch::ParkedFetch;

/// Maximum number of transitions at once. More would be an endless loop.
const STEPS_MAX: usize = 8;

/// This replica does not lead in this epoch, so it cannot append.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("this node is not the leader of the metadata quorum in epoch {0}")]
pub struct NotLeader(pub LeaderEpoch);

/// A replica of the metadata log: voter or observer.
#[derive(Debug)]
pub struct Raft {
    options: RaftOptions,
    jitter: Jitter,
    log: LogView,
    quorum: QuorumHistory,
    epoch: LeaderEpoch,
    state: State,
    /// The last high watermark in an [`Output::Committed`].
    committed: Option<Offset>,
    last_committed: Option<BatchId>,
    /// The batches that this process has appended after `last_committed`, except those of `NoOpRecord`s.
    uncommitted: VecDeque<BatchId>,
    /// The batch that the last fetch asked for, if that was a comparison. One fetch is in flight at a time.
    comparing: Option<BatchId>,
    catch_up: Option<CatchUp>,
    persisted: Option<Election>,
    peers: Peers,
    /// Errors of other replicas in their last responses, since none was successful.
    refusals: BTreeMap<i32, ErrorCode>,
    parked: Vec<ParkedFetch>,
    outputs: VecDeque<Output>,
    /// The last requested sync.
    flush_asked: Option<(u64, Offset)>,
    told_leader: LeaderAndEpoch,
    wake_at: Option<Timestamp>,
    is_shutting_down: bool,
}

impl Raft {
    /// Restores a replica from its last persisted election and its log. If it was the leader, it lets other voters go
    /// first; if it was a candidate, it continues its election.
    pub fn new(
        now: Timestamp,
        options: RaftOptions,
        election: Option<Election>,
        last_committed: Option<BatchId>,
        log: LogView,
        quorum: QuorumHistory,
    ) -> Self {
        let unattached = Unattached { leader_id: None, voted: None, election_at: now };
        let mut raft = Self {
            jitter: Jitter::new(options.seed),
            options,
            log,
            quorum,
            epoch: LeaderEpoch(0),
            state: State::Unattached(unattached),
            committed: None,
            last_committed,
            uncommitted: VecDeque::new(),
            comparing: None,
            catch_up: None,
            persisted: election,
            peers: Peers::default(),
            refusals: BTreeMap::new(),
            parked: Vec::new(),
            outputs: VecDeque::new(),
            flush_asked: None,
            told_leader: LeaderAndEpoch::default(),
            wake_at: None,
            is_shutting_down: false,
        };
        raft.begin_catch_up();
        raft.start(now, election.unwrap_or_default());
        raft.advance(now);
        raft
    }

    /// The next action; `None` until another event.
    pub fn poll_output(&mut self) -> Option<Output> {
        if let Some(output) = self.outputs.pop_front() {
            return Some(output);
        }
        let (generation, end_offset) = (self.log.generation(), self.log.end_offset());
        let is_asked = self.flush_asked == Some((generation, end_offset));
        (!self.log.is_flushed() && !is_asked).then(|| {
            self.flush_asked = Some((generation, end_offset));
            Output::Flush { generation, end_offset }
        })
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.wake_at
    }

    /// Processes timeouts.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.advance(now);
    }

    /// A request was received. Its response may come later.
    pub fn handle_request(&mut self, now: Timestamp, inbound: Inbound) {
        let Inbound { id, listener, version, request } = inbound;
        let context = RequestContext { id, listener, version };
        match request {
            Request::Vote(request) => self.handle_vote(now, &context, &request),
            Request::BeginQuorumEpoch(request) => self.handle_begin_quorum_epoch(now, &context, &request),
            Request::EndQuorumEpoch(request) => self.handle_end_quorum_epoch(now, &context, &request),
            Request::Fetch(request) => self.handle_fetch(now, context, &request),
            Request::FetchSnapshot(request) => self.handle_fetch_snapshot(now, &context, &request),
            Request::DescribeQuorum(request) => self.handle_describe_quorum(now, &context, &request),
            Request::AddVoter(request) => self.handle_add_voter(now, &context, &request),
            Request::RemoveVoter(request) => self.handle_remove_voter(now, &context, &request),
            Request::UpdateVoter(request) => self.handle_update_voter(now, &context, &request),
            Request::ApiVersions(_) => unreachable!("the shell answers ApiVersions"),
        }
        self.advance(now);
    }

    /// A response to a request to `node` was received.
    pub fn handle_response(&mut self, now: Timestamp, node: i32, id: SendId, response: Response) {
        if self.peers.is_expected(node, id) {
            let is_success = self.handle_answer(now, node, response);
            if is_success {
                self.refusals.remove(&node);
            }
            self.peers.answered(node, id, is_success, now);
            self.advance(now);
        }
    }

    /// A request to `node` has failed.
    pub fn handle_failure(&mut self, now: Timestamp, node: i32, id: SendId, failure: SendFailure) {
        if !self.peers.is_expected(node, id) {
            return;
        }
        if failure == SendFailure::UnsupportedVersion
            && matches!(self.state, State::Prospective(_))
            && self.may_stand()
        {
            // The voter does not support pre-votes, so it is asked for its vote.
            self.become_candidate(now);
        } else {
            self.peers.answered(node, id, false, now);
            self.compare_again();
            self.voter_change_failed(node, "it does not respond");
            if failure == SendFailure::Refused {
                self.leader_refused(now, node);
            }
        }
        self.advance(now);
    }

    /// The log was synced, as requested by [`Output::Flush`].
    pub fn handle_flushed(&mut self, now: Timestamp, generation: u64, end_offset: Offset) {
        self.log.flush(generation, end_offset);
        let (key, flushed) = (self.options.key(), self.log.flushed());
        if let State::Leader(leader) = &mut self.state {
            leader.flushed(key, flushed);
            self.advance_high_watermark(now);
        }
        self.advance(now);
    }

    /// Appends complete batches, which must continue the log, in the epoch in which this replica leads.
    ///
    /// # Errors
    /// If it does not lead in this epoch. Then nothing was appended.
    ///
    /// # Panics
    /// If the bytes are no batches, or do not continue the log.
    pub fn append(&mut self, now: Timestamp, epoch: LeaderEpoch, batches: Bytes) -> Result<(), NotLeader> {
        if epoch != self.epoch || !matches!(self.state, State::Leader(_)) {
            return Err(NotLeader(epoch));
        }
        self.append_as_leader(now, batches);
        self.advance(now);
        Ok(())
    }

    /// A snapshot of committed records was completed.
    pub fn add_snapshot(&mut self, id: SnapshotId, size: u64) {
        self.log.add_snapshot(id, size);
    }

    /// The log before this offset, which is in a snapshot, was removed.
    pub fn move_log_start(&mut self, start_offset: Offset) {
        self.log.move_start(start_offset);
        self.quorum.forget_before(start_offset);
    }

    /// Resigns if this replica still leads in this epoch, because its controller cannot continue.
    pub fn resign(&mut self, now: Timestamp, epoch: LeaderEpoch) {
        if epoch == self.epoch
            && let State::Leader(leader) = &mut self.state
        {
            leader.is_resigning = true;
            self.advance(now);
        }
    }

    /// Begins to shut down: a leader lets the other voters elect a new one, and this replica begins no election. It is
    /// done when [`is_shut_down`](Self::is_shut_down) returns true; the caller may also stop waiting.
    pub fn shut_down(&mut self, now: Timestamp) {
        self.is_shutting_down = true;
        self.advance(now);
    }

    /// Whether the quorum no longer needs this replica.
    pub fn is_shut_down(&self) -> bool {
        let has_remote_leader = self.leader_id().is_some_and(|leader| leader != self.options.node_id);
        self.is_shutting_down && (!self.is_voter() || self.is_only_voter() || has_remote_leader)
    }

    /// The current epoch and its leader.
    pub fn leader(&self) -> LeaderAndEpoch {
        LeaderAndEpoch {
            leader_id: self.leader_id(),
            epoch: self.epoch,
            endpoints: self.leader_endpoints().clone(),
        }
    }

    /// Whether this replica leads.
    pub fn is_leader(&self) -> bool {
        matches!(self.state, State::Leader(_))
    }

    /// Highest known epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Name of the current state.
    pub fn state_name(&self) -> StateName {
        self.state.name()
    }

    /// Offset after the last record that is known to be committed.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.committed
    }

    /// Start, end and epochs of the log.
    pub fn log(&self) -> &LogView {
        &self.log
    }

    /// Voters and `kraft.version`.
    pub fn quorum(&self) -> &QuorumHistory {
        &self.quorum
    }

    /// Whether this replica is a voter.
    pub fn is_voter(&self) -> bool {
        self.quorum.voters().is_voter(self.options.key())
    }

    /// Checks the invariants.
    ///
    /// # Panics
    /// If one is violated, which is a bug.
    pub fn invariants(&self) {
        self.log.invariants();
        assert!(self.log.last_epoch() <= self.epoch, "the log holds records of a later epoch");
        if let Some(committed) = self.committed {
            assert!(committed <= self.log.end_offset(), "committed records are missing");
        }
        if let State::Follower(follower) = &self.state {
            assert_ne!(follower.leader_id, self.options.node_id, "a replica follows itself");
            assert!(!follower.leader_endpoints.is_empty(), "the leader cannot be reached");
        }
        assert!(self.parked.is_empty() || self.is_leader(), "only a leader lets fetches wait");
    }

    fn is_only_voter(&self) -> bool {
        self.quorum.voters().len() == 1 && self.is_voter()
    }

    fn voters(&self) -> &VoterSet {
        self.quorum.voters()
    }

    /// Sets the next wake-up to this time, unless it is earlier.
    fn wake_at(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |known| known.min(at)));
    }

    /// Processes all due timeouts and computes the next wake-up.
    fn advance(&mut self, now: Timestamp) {
        self.end_catch_up_if_synced();
        self.expire_fetches(now);
        for _ in 0..STEPS_MAX {
            self.wake_at = None;
            if !self.step(now) {
                break;
            }
        }
        if let Some(due) = self.parked.iter().map(|parked| parked.expires_at).min() {
            self.wake_at(due);
        }
        let leader = self.leader();
        if leader != self.told_leader {
            self.told_leader = leader.clone();
            self.outputs.push_back(Output::Leader(leader));
        }
    }

    /// Sends a request if the replica is ready for one. Returns when to try again.
    fn send(
        &mut self,
        now: Timestamp,
        to: Peer,
        request: impl FnOnce(&Self) -> Request,
    ) -> (bool, Timestamp) {
        let timeouts = self.options.timeouts;
        match self.peers.readiness(to.id, now, &timeouts) {
            Readiness::Awaiting(due) | Readiness::BackingOff(due) => (false, due),
            Readiness::Ready | Readiness::TimedOut => {
                let request = request(self);
                let id = self.peers.sent(to.id, now);
                self.outputs.push_back(Output::Send { to, id, request });
                (true, Timestamp(now.0 + timeouts.request_ms))
            }
        }
    }

    /// A voter with its address on the listener between voters.
    fn voter_peer(&self, voter: ReplicaKey) -> Option<Peer> {
        let endpoints = self.voters().endpoints(voter.id);
        self.peer(voter.id, &endpoints)
    }

    fn peer(&self, id: i32, endpoints: &Endpoints) -> Option<Peer> {
        let Endpoint { host, port, .. } = endpoints.of_listener(&self.options.listener)?.clone();
        Some(Peer { id, host, port })
    }

    fn reply(&mut self, to: RequestId, response: Response) {
        self.outputs.push_back(Output::Reply { to, response, read: None });
    }

    fn reply_reading(&mut self, to: RequestId, response: Response, read: Read) {
        self.outputs.push_back(Output::Reply { to, response, read: Some(read) });
    }

    /// Appends batches of this replica's own epoch, sends them to waiting fetches, and updates the voters if they have
    /// changed.
    fn append_as_leader(&mut self, now: Timestamp, batches: Bytes) {
        let mut appended = 0;
        for batch in Batches::new(&batches) {
            let batch = batch.expect("a leader appends whole batches");
            assert_eq!(batch.base_offset, self.log.end_offset(), "a batch goes on where the log ends");
            assert_eq!(batch.partition_leader_epoch, self.epoch, "a leader appends in its own epoch");
            self.appended(&batch);
            appended += batch.size_in_bytes();
        }
        assert_eq!(appended, batches.len(), "a leader appends whole batches");
        let voters = self.quorum.voters();
        if let State::Leader(leader) = &mut self.state {
            leader.set_voters(voters);
        }
        self.outputs.push_back(Output::Append(batches));
        self.answer_fetches(now);
    }

    /// Updates the state after a batch was appended.
    fn appended(&mut self, batch: &Batch<'_>) {
        self.log.append(batch.partition_leader_epoch, batch.last_offset() + 1);
        if comparison::is_history(batch) {
            self.uncommitted.push_back(BatchId::of(batch));
        }
        for (offset, record) in &control_records(batch) {
            self.quorum.replay(*offset, record);
        }
    }

    /// Truncates the log to the last offset that it shares with the leader's. Returns whether that is possible.
    fn truncate(&mut self, leader_end: EpochStart) -> bool {
        let end_offset = self.log.common_end(leader_end);
        let committed = self.committed.max(self.log.latest_snapshot().map(|id| id.end_offset));
        if committed.is_some_and(|committed| end_offset < committed) {
            self.report_missing_record(end_offset);
            return false;
        }
        if end_offset < self.log.end_offset() {
            self.log.truncate(end_offset);
            self.quorum.truncate(end_offset);
            self.uncommitted.retain(|batch| batch.base_offset < end_offset);
            self.outputs.push_back(Output::Truncate(end_offset));
        }
        true
    }

    /// Reports the high watermark to the caller.
    fn commit(&mut self, high_watermark: Offset) {
        let high_watermark = high_watermark.min(self.log.end_offset());
        if self.committed.is_none_or(|known| known < high_watermark) {
            self.committed = Some(high_watermark);
            while let Some(batch) = self.uncommitted.pop_front_if(|batch| batch.base_offset < high_watermark)
            {
                self.last_committed = Some(batch);
            }
            self.outputs.push_back(Output::Committed(high_watermark));
        }
    }

    /// Updates the leader's high watermark.
    fn advance_high_watermark(&mut self, now: Timestamp) {
        let State::Leader(leader) = &mut self.state else { return };
        let Some(high_watermark) = leader.advance_high_watermark() else { return };
        let is_new = !std::mem::replace(&mut leader.is_announced, true);
        self.commit(high_watermark);
        self.note_high_watermark(high_watermark);
        if is_new {
            self.outputs.push_back(Output::Leading(self.epoch));
        }
        self.voter_change_committed(high_watermark);
        self.answer_fetches(now);
    }
}

/// The sender of a request, with listener and version.
#[derive(Debug, Clone)]
struct RequestContext {
    id: RequestId,
    listener: KafkaString,
    version: i16,
}

/// The error with this number. An unknown one is handled as an unexpected error.
fn error_of(number: i16) -> ErrorCode {
    ErrorCode::from_number(number).unwrap_or(ErrorCode::UnknownServerError)
}
