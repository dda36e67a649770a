//! BeginQuorumEpoch and EndQuorumEpoch, with which a leader announces the beginning or end of its epoch.

use ottla_record::{LeaderEpoch, Timestamp};
use ottla_wire::api::{begin_quorum_epoch as begin, end_quorum_epoch as end};
use ottla_wire::{ErrorCode, KafkaString};

use super::answers::ReportedLeader;
use super::{Raft, RequestContext, error_of};
use crate::METADATA_TOPIC;
use crate::message::Response;
use crate::state::State;
use crate::voters::{Endpoint, Endpoints, ReplicaKey};

impl Raft {
    pub(super) fn begin_request(&self, voter: ReplicaKey) -> begin::BeginQuorumEpochRequest {
        let partition = begin::RequestPartitionData {
            voter_directory_id: voter.directory_or_zero(),
            leader_id: self.options.node_id,
            leader_epoch: self.epoch.0,
            ..begin::RequestPartitionData::default()
        };
        let topic = begin::RequestTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..begin::RequestTopicData::default()
        };
        let endpoint = |endpoint: &Endpoint| begin::LeaderEndpoint {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..begin::LeaderEndpoint::default()
        };
        begin::BeginQuorumEpochRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            voter_id: voter.id,
            topics: vec![topic],
            leader_endpoints: self.options.endpoints.iter().map(endpoint).collect(),
            ..begin::BeginQuorumEpochRequest::default()
        }
    }

    pub(super) fn handle_begin_quorum_epoch(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &begin::BeginQuorumEpochRequest,
    ) {
        let top_level = |error: ErrorCode| {
            let error_code = error.number();
            let response =
                begin::BeginQuorumEpochResponse { error_code, ..begin::BeginQuorumEpochResponse::default() };
            Response::BeginQuorumEpoch(response)
        };
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return self.reply(context.id, top_level(ErrorCode::InconsistentClusterId));
        }
        let partition = match &request.topics[..] {
            [topic] if topic.topic_name.as_str() == METADATA_TOPIC => topic.partitions.first(),
            _ => None,
        };
        let Some(partition) = partition.filter(|partition| partition.partition_index == 0) else {
            return self.reply(context.id, top_level(ErrorCode::InvalidRequest));
        };
        let endpoints = request.leader_endpoints.iter().map(|endpoint| Endpoint {
            listener: endpoint.name.detach(),
            host: endpoint.host.detach(),
            port: endpoint.port,
        });
        let (leader_id, epoch) = (partition.leader_id, LeaderEpoch(partition.leader_epoch));
        let result = self.check_voter_request(leader_id, epoch).and_then(|()| {
            self.follow_reported_leader(now, leader_id, epoch, endpoints.collect());
            let meant = ReplicaKey::new(request.voter_id, partition.voter_directory_id);
            self.check_voter_key(request.voter_id, meant)
        });
        let partition = begin::ResponsePartitionData {
            error_code: result.err().unwrap_or(ErrorCode::None).number(),
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: self.epoch.0,
            ..begin::ResponsePartitionData::default()
        };
        let topic = begin::ResponseTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..begin::ResponseTopicData::default()
        };
        let endpoint = self.leader_endpoint_for(context, 1).map(|(node_id, host, port)| {
            begin::NodeEndpoint { node_id, host, port, ..begin::NodeEndpoint::default() }
        });
        let response = begin::BeginQuorumEpochResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..begin::BeginQuorumEpochResponse::default()
        };
        self.reply(context.id, Response::BeginQuorumEpoch(response));
    }

    /// Follows the leader in a request. If its address is missing, it is looked up in the voters.
    fn follow_reported_leader(
        &mut self,
        now: Timestamp,
        leader_id: i32,
        epoch: LeaderEpoch,
        endpoints: Endpoints,
    ) {
        let endpoints = if endpoints.is_empty() { self.voters().endpoints(leader_id) } else { endpoints };
        self.follow(now, Some(leader_id), epoch, endpoints);
    }

    pub(super) fn handle_begin_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &begin::BeginQuorumEpochResponse,
    ) -> bool {
        let Some(partition) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
            return self.unexpected(node, error_of(response.error_code));
        };
        let reported = ReportedLeader {
            error: error_of(partition.error_code),
            leader_id: partition.leader_id,
            epoch: LeaderEpoch(partition.leader_epoch),
            endpoint: response.node_endpoints.first().map(|node| (node.host.clone(), node.port)),
        };
        self.learn_leader(now, node, &reported)
            .unwrap_or_else(|| reported.error == ErrorCode::None || self.unexpected(node, reported.error))
    }

    pub(super) fn end_request(&self) -> end::EndQuorumEpochRequest {
        let successors = match &self.state {
            State::Resigned(state) => &state.successors[..],
            _ => &[],
        };
        let candidate = |key: &ReplicaKey| end::ReplicaInfo {
            candidate_id: key.id,
            candidate_directory_id: key.directory_or_zero(),
            ..end::ReplicaInfo::default()
        };
        let partition = end::RequestPartitionData {
            leader_id: self.options.node_id,
            leader_epoch: self.epoch.0,
            preferred_successors: successors.iter().map(|key| key.id).collect(),
            preferred_candidates: successors.iter().map(candidate).collect(),
            ..end::RequestPartitionData::default()
        };
        let topic = end::RequestTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..end::RequestTopicData::default()
        };
        let endpoint = |endpoint: &Endpoint| end::LeaderEndpoint {
            name: endpoint.listener.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..end::LeaderEndpoint::default()
        };
        end::EndQuorumEpochRequest {
            cluster_id: Some(self.options.cluster_id.clone()),
            topics: vec![topic],
            leader_endpoints: self.options.endpoints.iter().map(endpoint).collect(),
            ..end::EndQuorumEpochRequest::default()
        }
    }

    pub(super) fn handle_end_quorum_epoch(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &end::EndQuorumEpochRequest,
    ) {
        let top_level = |error: ErrorCode| {
            let error_code = error.number();
            let response =
                end::EndQuorumEpochResponse { error_code, ..end::EndQuorumEpochResponse::default() };
            Response::EndQuorumEpoch(response)
        };
        if !self.is_own_cluster(request.cluster_id.as_ref()) {
            return self.reply(context.id, top_level(ErrorCode::InconsistentClusterId));
        }
        let partition = match &request.topics[..] {
            [topic] if topic.topic_name.as_str() == METADATA_TOPIC => topic.partitions.first(),
            _ => None,
        };
        let Some(partition) = partition.filter(|partition| partition.partition_index == 0) else {
            return self.reply(context.id, top_level(ErrorCode::InvalidRequest));
        };
        let endpoints = request.leader_endpoints.iter().map(|endpoint| Endpoint {
            listener: endpoint.name.detach(),
            host: endpoint.host.detach(),
            port: endpoint.port,
        });
        let (leader_id, epoch) = (partition.leader_id, LeaderEpoch(partition.leader_epoch));
        let result = self.check_voter_request(leader_id, epoch);
        if result.is_ok() {
            self.follow_reported_leader(now, leader_id, epoch, endpoints.collect());
            self.stand_as_successor(now, leader_id, &preferred_candidates(partition));
        }
        let partition = end::ResponsePartitionData {
            error_code: result.err().unwrap_or(ErrorCode::None).number(),
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: self.epoch.0,
            ..end::ResponsePartitionData::default()
        };
        let topic = end::ResponseTopicData {
            topic_name: KafkaString::from_static(METADATA_TOPIC),
            partitions: vec![partition],
            ..end::ResponseTopicData::default()
        };
        let endpoint = self.leader_endpoint_for(context, 1).map(|(node_id, host, port)| end::NodeEndpoint {
            node_id,
            host,
            port,
            ..end::NodeEndpoint::default()
        });
        let response = end::EndQuorumEpochResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..end::EndQuorumEpochResponse::default()
        };
        self.reply(context.id, Response::EndQuorumEpoch(response));
    }

    /// Begins an election at once if this replica is the first successor in the list, and later the further down it is.
    fn stand_as_successor(&mut self, now: Timestamp, leader_id: i32, successors: &[ReplicaKey]) {
        let local = self.options.key();
        let place = successors.iter().position(|successor| successor.is(local));
        let max = self.options.timeouts.election_backoff_max_ms;
        let backoff = match place {
            Some(0) => 0,
            Some(place) => ((max >> (successors.len() - 1).min(62)) << (place - 1).min(62)).min(max),
            None => max,
        };
        if let State::Follower(state) = &mut self.state
            && state.leader_id == leader_id
        {
            state.fetch_timeout_at = Timestamp(now.0 + backoff);
            state.has_fetched = false;
        }
    }

    pub(super) fn handle_end_answer(
        &mut self,
        now: Timestamp,
        node: i32,
        response: &end::EndQuorumEpochResponse,
    ) -> bool {
        let Some(partition) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
            return self.unexpected(node, error_of(response.error_code));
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
        if let State::Resigned(state) = &mut self.state {
            state.unaware.remove(&node);
        }
        true
    }
}

fn preferred_candidates(partition: &end::RequestPartitionData) -> Vec<ReplicaKey> {
    if partition.preferred_candidates.is_empty() {
        let known = |&id: &i32| ReplicaKey { id, directory_id: None };
        return partition.preferred_successors.iter().map(known).collect();
    }
    let key = |info: &end::ReplicaInfo| ReplicaKey::new(info.candidate_id, info.candidate_directory_id);
    partition.preferred_candidates.iter().map(key).collect()
}
