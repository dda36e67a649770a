//! DescribeQuorum: the voters and observers with their progress (KIP-642).

use ottla_record::{Offset, Timestamp};
use ottla_wire::api::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, ReplicaState, ResponsePartitionData,
    ResponseTopicData,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{Raft, RequestContext};
use crate::METADATA_TOPIC;
use crate::leader::{Leader, Progress};
use crate::message::Response;
use crate::state::State;
use crate::voters::{Endpoint, VoterNode};

/// First version whose responses have directories, nodes and error messages.
const NODES_VERSION: i16 = 2;

impl Raft {
    pub(super) fn handle_describe_quorum(
        &mut self,
        now: Timestamp,
        context: &RequestContext,
        request: &DescribeQuorumRequest,
    ) {
        let is_quorum = match &request.topics[..] {
            [topic] => {
                topic.topic_name.as_str() == METADATA_TOPIC
                    && matches!(&topic.partitions[..], [one] if one.partition_index == 0)
            }
            _ => false,
        };
        let response = match &self.state {
            _ if !is_quorum => unknown(request, context.version),
            State::Leader(leader) => self.describe(now, context.version, leader),
            _ => not_leading(context.version),
        };
        self.reply(context.id, Response::DescribeQuorum(response));
    }

    fn describe(&self, now: Timestamp, version: i16, leader: &Leader) -> DescribeQuorumResponse {
        let replica = |progress: &Progress| {
            // The leader always has its own log.
            let is_leader = progress.key.id == self.options.node_id;
            let timestamp =
                |time: Option<Timestamp>| if is_leader { now.0 } else { time.map_or(-1, |time| time.0) };
            ReplicaState {
                replica_id: progress.key.id,
                replica_directory_id: match version >= NODES_VERSION {
                    true => progress.key.directory_or_zero(),
                    false => Uuid::ZERO,
                },
                log_end_offset: progress.end_offset.unwrap_or(Offset::NONE).0,
                last_fetch_timestamp: timestamp(progress.last_fetch),
                last_caught_up_timestamp: timestamp(progress.last_caught_up),
                ..ReplicaState::default()
            }
        };
        let partition = ResponsePartitionData {
            leader_id: self.options.node_id,
            leader_epoch: self.epoch.0,
            high_watermark: leader.high_watermark.unwrap_or(Offset::NONE).0,
            current_voters: leader.voters().map(replica).collect(),
            observers: leader.observers().map(replica).collect(),
            ..ResponsePartitionData::default()
        };
        let nodes = self.voters().iter().map(node);
        DescribeQuorumResponse {
            topics: vec![of_partition(partition)],
            nodes: if version >= NODES_VERSION { nodes.collect() } else { Vec::new() },
            ..DescribeQuorumResponse::default()
        }
    }
}

fn node(voter: &VoterNode) -> Node {
    let listener = |endpoint: &Endpoint| Listener {
        name: endpoint.listener.clone(),
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Listener::default()
    };
    Node {
        node_id: voter.key.id,
        listeners: voter.endpoints.iter().map(listener).collect(),
        ..Node::default()
    }
}

fn of_partition(partition: ResponsePartitionData) -> ResponseTopicData {
    ResponseTopicData {
        topic_name: KafkaString::from_static(METADATA_TOPIC),
        partitions: vec![partition],
        ..ResponseTopicData::default()
    }
}

fn message(error: ErrorCode, version: i16) -> Option<KafkaString> {
    (version >= NODES_VERSION).then(|| KafkaString::from_static(error.message()))
}

fn not_leading(version: i16) -> DescribeQuorumResponse {
    let error = ErrorCode::NotLeaderOrFollower;
    let partition = ResponsePartitionData {
        error_code: error.number(),
        error_message: message(error, version),
        ..ResponsePartitionData::default()
    };
    DescribeQuorumResponse { topics: vec![of_partition(partition)], ..DescribeQuorumResponse::default() }
}

/// The response to a request for another partition than the metadata log.
fn unknown(request: &DescribeQuorumRequest, version: i16) -> DescribeQuorumResponse {
    let error = ErrorCode::UnknownTopicOrPartition;
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| ResponsePartitionData {
            partition_index: partition.partition_index,
            error_code: error.number(),
            error_message: message(error, version),
            ..ResponsePartitionData::default()
        });
        ResponseTopicData {
            topic_name: topic.topic_name.clone(),
            partitions: partitions.collect(),
            ..ResponseTopicData::default()
        }
    });
    DescribeQuorumResponse { topics: topics.collect(), ..DescribeQuorumResponse::default() }
}
