//! FetchSnapshot: followers whose log ends before the leader's begins copy a snapshot in parts (KIP-630).

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::fetch_snapshot::{
    FetchSnapshotRequest, FetchSnapshotResponse, LeaderIdAndEpoch, NodeEndpoint, RequestPartitionSnapshot,
    RequestSnapshotId, RequestTopicSnapshot, ResponsePartitionSnapshot, ResponseSnapshotId,
    ResponseTopicSnapshot,
};
use ottla_wire::control::ControlRecord;
use ottla_wire::{ErrorCode, KafkaString};

use super::answers::ReportedLeader;
use super::{Raft, RequestContext, error_of};
use crate::METADATA_TOPIC;
use crate::log_view::SnapshotId;
use crate::message::{Output, Read, Response};
use crate::state::{SnapshotFetch, State};
use crate::voters::ReplicaKey;

impl Raft {
    pub(super) fn fetch_snapshot_request(&self, snapshot: SnapshotFetch) -> FetchSnapshotRequest {
        let partition = RequestPartitionSnapshot {
            current_leader_epoch: self.epoch.0,
            snapshot_id: RequestSnapshotId {
                end_offset: snapshot.id.end_offset.0,
                epoch: snapshot.id.epoch.0,
                ..RequestSnapshotId::default()
            },
            position: i64::try_from(snapshot.position).unwrap_or(i64::MAX),
            replica_directory_id: self.options.directory_id,
            ..RequestPartitionSnapshot::default()
        };
        let topic = RequestTopicSnapshot {
            name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..RequestTopicSnapshot::default()
        };
        FetchSnapshotRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            replica_id: self.options.node_id,
            max_bytes: self.options.timeouts.fetch_snapshot_bytes_max,
            topics: vec![topic],
            ..FetchSnapshotRequest::default()
        }
    }

    pub(super) fn handle_fetch_snapshot(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &FetchSnapshotRequest,
    ) {
        let top_level = |error: ErrorCode| {
            let error_code = error.number();
            Response::FetchSnapshot(FetchSnapshotResponse { error_code, ..FetchSnapshotResponse::default() })
        };
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return self.reply(context.id, top_level(ErrorCode::InconsistentClusterId));
        }
        let [topic] = &request.topics[..] else {
            return self.reply(context.id, top_level(ErrorCode::InvalidRequest));
        };
        let [partition] = &topic.partitions[..] else {
            return self.reply(context.id, top_level(ErrorCode::InvalidRequest));
        };
        let result = match topic.name.as_str() == METADATA_TOPIC && partition.partition == 0 {
            true => self.snapshot_piece(request.max_bytes, partition),
            false => Err(ErrorCode::UnknownTopicOrPartition),
        };
        if result.is_ok() {
            let replica = ReplicaKey::new(request.replica_id, partition.replica_directory_id);
            let timeouts = self.options.timeouts;
            if let State::Leader(leader) = &mut self.state {
                leader.heard_from(now, replica, &timeouts);
            }
        }
        let mut answered = ResponsePartitionSnapshot {
            index: partition.partition,
            error_code: result.as_ref().err().copied().unwrap_or(ErrorCode::None).number(),
            current_leader: LeaderIdAndEpoch {
                leader_id: self.leader_id().unwrap_or(-1),
                leader_epoch: self.epoch.0,
                ..LeaderIdAndEpoch::default()
            },
            ..ResponsePartitionSnapshot::default()
        };
        if let Ok((size, Read::Snapshot { id, position, .. })) = &result {
            answered.snapshot_id = ResponseSnapshotId {
                end_offset: id.end_offset.0,
                epoch: id.epoch.0,
                ..ResponseSnapshotId::default()
            };
            answered.size = i64::try_from(*size).unwrap_or(i64::MAX);
            answered.position = i64::try_from(*position).unwrap_or(i64::MAX);
        }
        let topic = ResponseTopicSnapshot {
            name: topic.name.clone(),
            partitions: vec![answered],
            ..ResponseTopicSnapshot::default()
        };
        let endpoint = self.leader_endpoint_for(context, 1).map(|(node_id, host, port)| NodeEndpoint {
            node_id,
            host,
            port,
            ..NodeEndpoint::default()
        });
        let response = Response::FetchSnapshot(FetchSnapshotResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..FetchSnapshotResponse::default()
        });
        match result {
            Ok((_, read)) => self.reply_reading(context.id, response, read),
            Err(_) => self.reply(context.id, response),
        }
    }

    /// The snapshot's size, and the part to read.
    fn snapshot_piece(
        &self,
        bytes_max: i32,
        request: &RequestPartitionSnapshot,
    ) -> Result<(u64, Read), ErrorCode> {
        self.check_leader_request(LeaderEpoch(request.current_leader_epoch))?;
        let id = SnapshotId {
            end_offset: Offset(request.snapshot_id.end_offset),
            epoch: LeaderEpoch(request.snapshot_id.epoch),
        };
        let size = self.log.snapshot_size(id).filter(|_| id != SnapshotId::BOOTSTRAP);
        let size = size.ok_or(ErrorCode::SnapshotNotFound)?;
        let position = u64::try_from(request.position).ok().filter(|position| *position < size);
        let position = position.ok_or(ErrorCode::PositionOutOfRange)?;
        let bytes_max = u32::try_from(bytes_max).unwrap_or(0).max(1);
        Ok((size, Read::Snapshot { id, position, bytes_max }))
    }

    /// Processes a response. Returns whether it was useful.
    pub(super) fn handle_fetch_snapshot_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &FetchSnapshotResponse,
    ) -> bool {
        let Some(partition) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
            return self.unexpected(node, error_of(response.error_code));
        };
        let reported = ReportedLeader {
            error: error_of(partition.error_code),
            leader_id: partition.current_leader.leader_id,
            epoch: LeaderEpoch(partition.current_leader.leader_epoch),
            endpoint: response.node_endpoints.first().map(|node| (node.host.clone(), node.port)),
        };
        if let Some(handled) = self.learn_leader(now, node, &reported) {
            return handled;
        }
        let State::Follower(state) = &mut self.state else { return true };
        let Some(fetch) = &mut state.snapshot else { return true };
        let id = SnapshotId {
            end_offset: Offset(partition.snapshot_id.end_offset),
            epoch: LeaderEpoch(partition.snapshot_id.epoch),
        };
        let is_next = id == fetch.id && u64::try_from(partition.position).ok() == Some(fetch.position);
        let piece = &partition.unaligned_records;
        if reported.error == ErrorCode::SnapshotNotFound || (reported.error == ErrorCode::None && !is_next) {
            // The leader has a newer snapshot, which it names in the next Fetch response.
            state.snapshot = None;
            self.leader_answered(now);
            return true;
        }
        if reported.error != ErrorCode::None || piece.is_empty() {
            return self.unexpected(node, reported.error);
        }
        fetch.position += piece.len() as u64;
        let is_complete = u64::try_from(partition.size).is_ok_and(|size| fetch.position >= size);
        fetch.is_complete = is_complete;
        self.outputs.push_back(Output::WriteSnapshot(piece.clone()));
        if is_complete {
            self.outputs.push_back(Output::InstallSnapshot(id));
        }
        self.leader_answered(now);
        true
    }

    /// A snapshot was installed, as requested by [`Output::InstallSnapshot`]. The log begins and ends after it.
    /// `control` are the control records of the snapshot.
    pub fn handle_snapshot_installed(
        &mut self,
        now: Timestamp,
        id: SnapshotId,
        size: u64,
        records: &[ControlRecord],
    ) {
        self.log.restart_at(id, size);
        self.uncommitted.clear();
        self.quorum.load_snapshot(id.end_offset, records);
        if let State::Follower(state) = &mut self.state {
            state.snapshot = None;
        }
        self.commit(id.end_offset);
        self.advance(now);
    }

    /// A snapshot from the leader could not be written or read; it is fetched again.
    pub fn handle_snapshot_failed(&mut self, now: Timestamp) {
        if let State::Follower(state) = &mut self.state {
            state.snapshot = None;
        }
        self.advance(now);
    }
}
