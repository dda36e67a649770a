//! Fetch: followers copy the metadata log, and the leader learns their progress.

use bytes::Bytes;
use ottla_record::{Batches, LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::fetch::{
    EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchableTopicResponse,
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ReplicaState, SnapshotId as WireSnapshotId,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::answers::ReportedLeader;
use super::catch_up::LogEnd;
use super::{Raft, RequestContext, error_of};
use crate::METADATA_TOPIC;
use crate::log_view::{Continuation, EpochStart, SnapshotId};
use crate::message::{Output, Peer, Read, Request, Response};
use crate::peers::Readiness;
use crate::state::{SnapshotFetch, State};
use crate::voters::ReplicaKey;

/// Maximum number of fetches that wait for records. Further ones get a response at once.
const PARKED_MAX: usize = 1000;
/// First version whose requests have the topic's id instead of its name.
const TOPIC_ID_VERSION: i16 = 13;
/// First version whose requests have `replica_state`.
const REPLICA_STATE_VERSION: i16 = 15;
/// First version whose responses have the leader's address.
const ENDPOINTS_VERSION: i16 = 17;

/// A fetch that waits for records or a higher high watermark.
#[derive(Debug, Clone)]
pub(super) struct ParkedFetch {
    context: RequestContext,
    replica: ReplicaKey,
    epoch: LeaderEpoch,
    offset: Offset,
    last_epoch: LeaderEpoch,
    /// The high watermark that the follower knows.
    high_watermark: i64,
    bytes_max: u32,
    pub(super) expires_at: Timestamp,
}

impl Raft {
    /// Sends a fetch to a replica that is ready for one. Returns when it times out.
    pub(super) fn send_fetch(&mut self, now: Timestamp, to: Peer) -> Timestamp {
        self.comparing = self.batch_to_compare();
        let request = match self.comparing {
            Some(batch) => self.comparison_request(batch),
            None => self.fetch_request(self.log_end()),
        };
        self.send(now, to, |_| Request::Fetch(request)).1
    }

    pub(super) fn fetch_request(&self, (last_epoch, end_offset): LogEnd) -> FetchRequest {
        let partition = FetchPartition {
            current_leader_epoch: self.epoch.0,
            fetch_offset: end_offset.0,
            last_fetched_epoch: last_epoch.0,
            replica_directory_id: self.options.directory_id,
            high_watermark: self.committed.unwrap_or(Offset::NONE).0,
            ..FetchPartition::default()
        };
        let topic = FetchTopic {
            topic: KafkaString::from_static(METADATA_TOPIC),
            topic_id: Uuid::METADATA_TOPIC_ID,
            partitions: vec![partition],
            ..FetchTopic::default()
        };
        FetchRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            replica_state: ReplicaState { replica_id: self.options.node_id, ..ReplicaState::default() },
            max_wait_ms: self.options.timeouts.fetch_wait_ms,
            max_bytes: self.options.timeouts.fetch_bytes_max,
            topics: vec![topic],
            ..FetchRequest::default()
        }
    }

    /// Continues to copy the leader's log or snapshot. If the leader does not respond, looks for another one.
    pub(super) fn fetch_from_leader(&mut self, now: Timestamp) {
        let State::Follower(state) = &self.state else { return };
        let snapshot = state.snapshot;
        // A fetch acknowledges all records before its offset, so they must be synced.
        let is_acknowledged = self.log.is_flushed() || !self.options.is_controller;
        if !is_acknowledged || snapshot.is_some_and(|snapshot| snapshot.is_complete) {
            return;
        }
        let Some(leader) = self.peer(state.leader_id, &state.leader_endpoints) else {
            return self.look_for_leader(now);
        };
        let timeouts = self.options.timeouts;
        match self.peers.readiness(leader.id, now, &timeouts) {
            Readiness::TimedOut => {
                self.peers.reset(leader.id);
                self.compare_again();
                self.look_for_leader(now);
            }
            Readiness::BackingOff(due) => {
                self.wake_at(due);
                self.look_for_leader(now);
            }
            Readiness::Awaiting(due) => self.wake_at(due),
            Readiness::Ready => match self.peers.in_flight(now, &timeouts) {
                Some(due) => self.wake_at(due),
                None => {
                    let again_at = match snapshot {
                        Some(snapshot) => {
                            self.send(now, leader, |raft| {
                                Request::FetchSnapshot(raft.fetch_snapshot_request(snapshot))
                            })
                            .1
                        }
                        None => self.send_fetch(now, leader),
                    };
                    self.wake_at(again_at);
                }
            },
        }
    }

    pub(super) fn handle_fetch(&mut self, now: Timestamp, context: RequestContext, request: &FetchRequest) {
        let top_level = |error: ErrorCode| {
            Response::Fetch(FetchResponse { error_code: error.number(), ..FetchResponse::default() })
        };
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return self.reply(context.id, top_level(ErrorCode::InconsistentClusterId));
        }
        let is_metadata = |topic: &&FetchTopic| match context.version >= TOPIC_ID_VERSION {
            true => topic.topic_id == Uuid::METADATA_TOPIC_ID,
            false => topic.topic.as_str() == METADATA_TOPIC,
        };
        let topic = request.topics.first().filter(is_metadata).filter(|_| request.topics.len() == 1);
        let Some([partition]) = topic.map(|topic| &topic.partitions[..]) else {
            return self.reply(context.id, top_level(ErrorCode::InvalidRequest));
        };
        let replica_id = match context.version >= REPLICA_STATE_VERSION {
            true => request.replica_state.replica_id,
            false => request.replica_id,
        };
        let fetch = ParkedFetch {
            replica: ReplicaKey::new(replica_id, partition.replica_directory_id),
            epoch: LeaderEpoch(partition.current_leader_epoch),
            offset: Offset(partition.fetch_offset),
            last_epoch: LeaderEpoch(partition.last_fetched_epoch),
            high_watermark: partition.high_watermark,
            bytes_max: u32::try_from(request.max_bytes).unwrap_or(0),
            expires_at: Timestamp(now.0 + i64::from(request.max_wait_ms)),
            context,
        };
        let is_invalid = partition.partition != 0
            || request.max_wait_ms < 0
            || !fetch.offset.is_some()
            || !fetch.last_epoch.is_some()
            || fetch.last_epoch > fetch.epoch;
        if is_invalid {
            let response = self.fetch_response(&fetch.context, Err(ErrorCode::InvalidRequest));
            return self.reply(fetch.context.id, response);
        }
        self.note_log_end(replica_id, fetch.epoch, (fetch.last_epoch, fetch.offset));
        let may_wait = request.max_wait_ms > 0 && self.parked.len() < PARKED_MAX;
        if !self.try_fetch(now, &fetch, !may_wait) {
            self.parked.push(fetch);
        }
    }

    /// Responds to a fetch, unless it should wait and there is nothing new. Returns whether it responded.
    fn try_fetch(&mut self, now: Timestamp, fetch: &ParkedFetch, is_last: bool) -> bool {
        let refused = match self.check_leader_request(fetch.epoch) {
            Ok(()) if fetch.replica.id == self.options.node_id => {
                tracing::error!(
                    node = fetch.replica.id,
                    "another node with the same id is fetching the metadata log: each node requires a \
                     unique node.id"
                );
                Some(ErrorCode::UnknownServerError)
            }
            result => result.err(),
        };
        if let Some(error) = refused {
            let response = self.fetch_response(&fetch.context, Err(error));
            self.reply(fetch.context.id, response);
            return true;
        }
        // A snapshot fills an empty log faster than the records that it contains.
        let snapshot = self.log.latest_snapshot().filter(|id| *id != SnapshotId::BOOTSTRAP);
        let continuation = match snapshot {
            Some(id) if fetch.offset == Offset(0) => Continuation::Snapshot(id),
            _ => self.log.continuation(fetch.offset, fetch.last_epoch),
        };
        let end_offset = self.log.end_offset();
        if continuation == Continuation::Valid && fetch.replica.id >= 0 {
            let timeouts = self.options.timeouts;
            if let State::Leader(leader) = &mut self.state {
                leader.fetched(now, fetch.replica, fetch.offset, end_offset, &timeouts);
            }
            self.advance_high_watermark(now);
        }
        let has_records = continuation == Continuation::Valid && fetch.offset < end_offset;
        let has_news = fetch.high_watermark < self.leader_high_watermark();
        if !is_last && !has_records && !has_news && continuation == Continuation::Valid {
            return false;
        }
        let response = self.fetch_response(&fetch.context, Ok(continuation));
        if has_records {
            let read = Read::Records { offset: fetch.offset, bytes_max: fetch.bytes_max };
            self.reply_reading(fetch.context.id, response, read);
        } else {
            self.reply(fetch.context.id, response);
        }
        true
    }

    fn leader_high_watermark(&self) -> i64 {
        match &self.state {
            State::Leader(leader) => leader.high_watermark.unwrap_or(Offset::NONE).0,
            _ => -1,
        }
    }

    fn fetch_response(&self, context: &RequestContext, result: Result<Continuation, ErrorCode>) -> Response {
        let mut partition = PartitionData {
            error_code: result.err().unwrap_or(ErrorCode::None).number(),
            high_watermark: if result.is_ok() { self.leader_high_watermark() } else { -1 },
            log_start_offset: self.log.start_offset().0,
            current_leader: LeaderIdAndEpoch {
                leader_id: self.leader_id().unwrap_or(-1),
                leader_epoch: self.epoch.0,
                ..LeaderIdAndEpoch::default()
            },
            records: Some(Bytes::new()),
            ..PartitionData::default()
        };
        match result {
            Ok(Continuation::Diverging(EpochStart { epoch, start_offset })) => {
                partition.diverging_epoch = EpochEndOffset {
                    epoch: epoch.0,
                    end_offset: start_offset.0,
                    ..EpochEndOffset::default()
                };
            }
            Ok(Continuation::Snapshot(id)) => {
                partition.snapshot_id = WireSnapshotId {
                    end_offset: id.end_offset.0,
                    epoch: id.epoch.0,
                    ..WireSnapshotId::default()
                };
            }
            Ok(Continuation::Valid) | Err(_) => {}
        }
        let topic = FetchableTopicResponse {
            topic: KafkaString::from_static(METADATA_TOPIC),
            topic_id: Uuid::METADATA_TOPIC_ID,
            partitions: vec![partition],
            ..FetchableTopicResponse::default()
        };
        let endpoint = self.leader_endpoint_for(context, ENDPOINTS_VERSION);
        let endpoint = endpoint.map(|(node_id, host, port)| NodeEndpoint {
            node_id,
            host,
            port: port.into(),
            ..NodeEndpoint::default()
        });
        Response::Fetch(FetchResponse {
            responses: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..FetchResponse::default()
        })
    }

    /// Sends new records to waiting fetches.
    pub(super) fn answer_fetches(&mut self, now: Timestamp) {
        for fetch in std::mem::take(&mut self.parked) {
            if !self.try_fetch(now, &fetch, false) {
                self.parked.push(fetch);
            }
        }
    }

    /// Responds to fetches that have waited long enough. This does not count as contact with the replica.
    pub(super) fn expire_fetches(&mut self, now: Timestamp) {
        for fetch in self.parked.extract_if(.., |fetch| fetch.expires_at <= now).collect::<Vec<_>>() {
            let response = self.fetch_response(&fetch.context, Ok(Continuation::Valid));
            self.reply(fetch.context.id, response);
        }
    }

    /// Refuses all waiting fetches, so that their senders look for the new leader.
    pub(super) fn refuse_fetches(&mut self) {
        for fetch in std::mem::take(&mut self.parked) {
            let response = self.fetch_response(&fetch.context, Err(ErrorCode::NotLeaderOrFollower));
            self.reply(fetch.context.id, response);
        }
    }

    /// Processes a response. Returns whether it was useful.
    pub(super) fn handle_fetch_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &FetchResponse,
    ) -> bool {
        let Some(partition) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
            return self.unexpected(node, error_of(response.error_code));
        };
        let endpoint = response.node_endpoints.first();
        let endpoint = endpoint.and_then(|node| Some((node.host.clone(), u16::try_from(node.port).ok()?)));
        let reported = ReportedLeader {
            error: error_of(partition.error_code),
            leader_id: partition.current_leader.leader_id,
            epoch: LeaderEpoch(partition.current_leader.leader_epoch),
            endpoint,
        };
        if let Some(handled) = self.learn_leader(now, node, &reported) {
            return handled;
        }
        if reported.error != ErrorCode::None {
            return self.unexpected(node, reported.error);
        }
        if !self.is_follower() {
            return true;
        }
        let diverging = &partition.diverging_epoch;
        let snapshot = &partition.snapshot_id;
        if let Some(batch) = self.comparing {
            if !self.compare(batch, partition) {
                return false;
            }
        } else if self.batch_to_compare().is_some() {
            // This fetch has only found the leader. The next one compares.
            return true;
        } else if diverging.epoch >= 0 {
            let end = EpochStart {
                epoch: LeaderEpoch(diverging.epoch),
                start_offset: Offset(diverging.end_offset),
            };
            if !self.truncate(end) {
                return false;
            }
        } else if snapshot.epoch >= 0 && snapshot.end_offset >= 0 {
            let id =
                SnapshotId { end_offset: Offset(snapshot.end_offset), epoch: LeaderEpoch(snapshot.epoch) };
            if let State::Follower(state) = &mut self.state {
                state.snapshot = Some(SnapshotFetch { id, position: 0, is_complete: false });
            }
            self.outputs.push_back(Output::BeginSnapshot(id));
        } else {
            self.append_as_follower(partition.records.as_ref().unwrap_or(&Bytes::new()));
            if partition.high_watermark >= 0 {
                self.commit(Offset(partition.high_watermark));
                self.note_high_watermark(Offset(partition.high_watermark));
            }
        }
        if let State::Follower(state) = &mut self.state {
            state.has_compared = true;
        }
        self.leader_answered(now);
        true
    }

    /// Postpones the next election, because the leader has responded.
    pub(super) fn leader_answered(&mut self, now: Timestamp) {
        let fetch_timeout_at = self.fetch_timeout(now);
        if let State::Follower(state) = &mut self.state {
            state.fetch_timeout_at = fetch_timeout_at;
            state.has_fetched = true;
            state.is_leader_refused = false;
        }
    }

    /// Appends the batches that continue the log. Incomplete or corrupt ones are fetched again.
    fn append_as_follower(&mut self, records: &Bytes) {
        let mut taken = 0;
        for batch in Batches::new(records) {
            let Ok(batch) = batch else { break };
            // A late response may have batches of an epoch that this replica does not know yet.
            let is_next = batch.base_offset == self.log.end_offset()
                && batch.partition_leader_epoch <= self.epoch
                && batch.partition_leader_epoch >= self.log.last_epoch();
            if !is_next || batch.verify().is_err() {
                let (offset, end_offset) = (batch.base_offset.0, self.log.end_offset().0);
                tracing::warn!(
                    offset,
                    end_offset,
                    "the leader sent a batch that is damaged or does not continue the log"
                );
                break;
            }
            taken += batch.size_in_bytes();
            self.appended(&batch);
        }
        if taken > 0 {
            self.outputs.push_back(Output::Append(records.slice(..taken)));
        }
    }
}
