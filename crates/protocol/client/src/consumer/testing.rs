//! A broker for tests of the consumer: a node with a topic, a group and its offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_record::{BatchBuilder, BatchSettings, Compressor, LeaderEpoch, NewRecord, Offset, Timestamp};
use ottla_wire::api::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ResponseTopicPartitions,
};
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use ottla_wire::api::find_coordinator::{Coordinator, FindCoordinatorResponse};
use ottla_wire::api::heartbeat::HeartbeatResponse;
use ottla_wire::api::join_group::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember};
use ottla_wire::api::leave_group::LeaveGroupResponse;
use ottla_wire::api::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic};
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use ottla_wire::api::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
use ottla_wire::api::sync_group::{SyncGroupRequest, SyncGroupResponse};
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Duration;

use super::protocol::encode_assignment;
use super::{Consumer, ConsumerConfig, TopicPartition};
use crate::testing::{Answer, Asked, Nodes, metadata};

pub(crate) const TOPIC: &str = "t";
pub(crate) const TOPIC_ID: Uuid = Uuid::from_halves(0, 0x7e57);

/// A batch of records with these values.
pub(crate) fn batch(settings: BatchSettings, values: &[&str]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(settings);
    for value in values {
        let value = Some(value.as_bytes());
        builder.append(&NewRecord { timestamp: Timestamp(0), key: None, value, headers: &[] }).unwrap();
    }
    builder.build(&mut Compressor::new()).unwrap()
}

/// The state of the broker and the errors that it returns.
#[derive(Debug, Default)]
pub(super) struct State {
    /// The records of each partition. Each is a batch of its own; the first has the offset `start`.
    pub(super) partitions: Vec<Vec<String>>,
    pub(super) start: i64,
    pub(super) leader_epoch: i32,
    pub(super) committed: BTreeMap<i32, i64>,
    pub(super) generation: i32,
    /// Number of nodes. The first one leads all partitions, the last one is the coordinator of all groups.
    pub(super) nodes: i32,
    /// Subscriptions that the group's leader gets instead of the member's own; the next one is first.
    pub(super) subscriptions: Vec<Bytes>,
    /// The partitions to assign, regardless of the leader's assignment.
    pub(super) given: Option<Vec<i32>>,
    /// In the consumer protocol, the last assignment that was sent.
    sent: Option<Vec<i32>>,
    /// Whether nodes do not know the topic id yet.
    pub(super) is_topic_new: bool,
    /// Errors to return for the next requests.
    pub(super) errors: BTreeMap<ApiKey, Vec<ErrorCode>>,
    /// The member id in each JoinGroup request.
    pub(super) joins: Vec<String>,
}

/// The broker in a test.
#[derive(Clone)]
pub(super) struct Broker {
    pub(super) state: Arc<Mutex<State>>,
    pub(super) nodes: Nodes,
}

impl Broker {
    pub(super) fn new(partitions: &[&[&str]]) -> Self {
        let texts = |values: &&[&str]| values.iter().map(|value| (*value).to_owned()).collect();
        let partitions = partitions.iter().map(texts).collect();
        let state = State { partitions, nodes: 1, ..State::default() };
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let nodes = Nodes::new(move |asked| answer(&mut shared.lock(), asked));
        Self { state, nodes }
    }

    pub(super) fn consumer(&self, entries: &[(&str, &str)]) -> Consumer {
        let own = [("bootstrap.servers", "memory:9001"), ("client.id", "test"), ("fetch.max.wait.ms", "50")];
        let config = ConsumerConfig::new(own.iter().chain(entries).copied()).unwrap();
        Consumer::with_connector(config, Box::new(self.nodes.clone()))
    }

    /// Returns these errors for the next requests of an API.
    pub(super) fn fail(&self, key: ApiKey, codes: &[ErrorCode]) {
        self.state.lock().errors.insert(key, codes.to_vec());
    }

    pub(super) fn count(&self, key: ApiKey) -> usize {
        self.nodes.keys().into_iter().filter(|asked| *asked == key).count()
    }
}

/// The responses that all kinds of consumers need: a cluster of one node with a topic of one partition.
pub(crate) fn coordinator_and_metadata(asked: &Asked) -> Answer {
    answer(&mut State { partitions: vec![Vec::new()], nodes: 1, ..State::default() }, asked)
}

pub(super) fn answer(state: &mut State, asked: &Asked) -> Answer {
    let error =
        state.errors.get_mut(&asked.key).filter(|codes| !codes.is_empty()).map(|codes| codes.remove(0));
    let code = error.unwrap_or(ErrorCode::None);
    match &asked.body {
        RequestBody::Metadata(request) => state.metadata(request, code).into(),
        RequestBody::FindCoordinator(_) => state.coordinator(code).into(),
        RequestBody::JoinGroup(request) => state.join(request, code).into(),
        RequestBody::SyncGroup(request) => state.sync(request, code).into(),
        RequestBody::Heartbeat(_) => {
            HeartbeatResponse { error_code: code.number(), ..Default::default() }.into()
        }
        RequestBody::ConsumerGroupHeartbeat(request) => state.consumer_heartbeat(request, code).into(),
        RequestBody::LeaveGroup(_) => LeaveGroupResponse::default().into(),
        RequestBody::OffsetFetch(request) => state.offset_fetch(request, code).into(),
        RequestBody::OffsetCommit(request) => state.offset_commit(request, code).into(),
        RequestBody::ListOffsets(request) => state.list_offsets(request, code).into(),
        RequestBody::OffsetForLeaderEpoch(request) => state.epoch_end(request).into(),
        RequestBody::Fetch(request) => state.fetch(request, code),
        other => panic!("unexpected request: {other:?}"),
    }
}

impl State {
    fn coordinator(&self, code: ErrorCode) -> FindCoordinatorResponse {
        let coordinator = Coordinator {
            node_id: self.nodes,
            host: "memory".into(),
            port: 9000 + self.nodes,
            error_code: code.number(),
            ..Default::default()
        };
        FindCoordinatorResponse { coordinators: vec![coordinator], ..Default::default() }
    }

    /// Returns the topic if it is requested by name, by id or with all topics.
    fn metadata(&self, request: &MetadataRequest, code: ErrorCode) -> ResponseBody {
        let is_topic = |topic: &MetadataRequestTopic| {
            topic.name.as_deref() == Some(TOPIC) || (topic.topic_id == TOPIC_ID && !self.is_topic_new)
        };
        if request.topics.as_ref().is_some_and(|topics| !topics.iter().any(is_topic)) {
            return metadata(self.nodes, &[]).into();
        }
        let leaders = vec![1; self.partitions.len()];
        let mut response = metadata(self.nodes, &[(TOPIC, &leaders)]);
        response.topics[0].topic_id = TOPIC_ID;
        response.topics[0].error_code = code.number();
        for partition in &mut response.topics[0].partitions {
            partition.leader_epoch = self.leader_epoch;
        }
        response.into()
    }

    /// The only member is the leader. It must join again with the id that it is given.
    fn join(&mut self, request: &JoinGroupRequest, code: ErrorCode) -> JoinGroupResponse {
        self.joins.push(request.member_id.as_str().to_owned());
        let member_id = KafkaString::from_static("member");
        let code = match code {
            ErrorCode::None if request.member_id.is_empty() => ErrorCode::MemberIdRequired,
            code => code,
        };
        if code != ErrorCode::None {
            return JoinGroupResponse { error_code: code.number(), member_id, ..Default::default() };
        }
        self.generation += 1;
        let metadata = match self.subscriptions.is_empty() {
            true => request.protocols[0].metadata.clone(),
            false => self.subscriptions.remove(0),
        };
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_name: Some(request.protocols[0].name.clone()),
            leader: member_id.clone(),
            members: vec![JoinGroupResponseMember {
                member_id: member_id.clone(),
                metadata,
                ..Default::default()
            }],
            member_id,
            ..Default::default()
        }
    }

    /// Assigns the only member all partitions, or those in `given`.
    fn consumer_heartbeat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
        code: ErrorCode,
    ) -> ConsumerGroupHeartbeatResponse {
        if code != ErrorCode::None || request.member_epoch < 0 {
            return ConsumerGroupHeartbeatResponse {
                error_code: code.number(),
                member_epoch: request.member_epoch,
                ..Default::default()
            };
        }
        let all = (0..self.partitions.len() as i32).collect();
        let given = Some(self.given.clone().unwrap_or(all));
        let is_change = request.member_epoch == 0 || self.sent != given;
        if is_change {
            self.generation += 1;
            self.sent.clone_from(&given);
        }
        let partitions = given.into_iter().flatten().collect();
        let topic = ResponseTopicPartitions { topic_id: TOPIC_ID, partitions, ..Default::default() };
        ConsumerGroupHeartbeatResponse {
            member_epoch: self.generation,
            heartbeat_interval_ms: 1000,
            assignment: is_change.then(|| Assignment { topic_partitions: vec![topic], ..Default::default() }),
            ..Default::default()
        }
    }

    fn sync(&self, request: &SyncGroupRequest, code: ErrorCode) -> SyncGroupResponse {
        let assignment = match &self.given {
            Some(given) => {
                let given: Vec<_> = given.iter().map(|index| TopicPartition::new(TOPIC, *index)).collect();
                encode_assignment(&given).unwrap()
            }
            None => request.assignments.first().map_or(Bytes::new(), |own| own.assignment.clone()),
        };
        SyncGroupResponse { error_code: code.number(), assignment, ..Default::default() }
    }

    fn offset_fetch(&self, request: &OffsetFetchRequest, code: ErrorCode) -> OffsetFetchResponse {
        let asked = request.groups[0].topics.iter().flatten().flat_map(|topic| &topic.partition_indexes);
        let partition = |index: &i32| OffsetFetchResponsePartitions {
            partition_index: *index,
            committed_offset: self.committed.get(index).copied().unwrap_or(-1),
            ..Default::default()
        };
        let topic = OffsetFetchResponseTopics {
            name: TOPIC.into(),
            topic_id: TOPIC_ID,
            partitions: asked.map(partition).collect(),
            ..Default::default()
        };
        let group = OffsetFetchResponseGroup {
            group_id: request.groups[0].group_id.clone(),
            topics: vec![topic],
            error_code: code.number(),
            ..Default::default()
        };
        OffsetFetchResponse { groups: vec![group], ..Default::default() }
    }

    fn offset_commit(&mut self, request: &OffsetCommitRequest, code: ErrorCode) -> OffsetCommitResponse {
        let mut topic =
            OffsetCommitResponseTopic { name: TOPIC.into(), topic_id: TOPIC_ID, ..Default::default() };
        for partition in request.topics.iter().flat_map(|topic| &topic.partitions) {
            if code == ErrorCode::None {
                self.committed.insert(partition.partition_index, partition.committed_offset);
            }
            topic.partitions.push(OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.number(),
                ..Default::default()
            });
        }
        OffsetCommitResponse { topics: vec![topic], ..Default::default() }
    }

    fn end(&self, partition: i32) -> i64 {
        self.start + self.partitions[partition as usize].len() as i64
    }

    fn list_offsets(&self, request: &ListOffsetsRequest, code: ErrorCode) -> ListOffsetsResponse {
        let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
        let found = asked.map(|partition| ListOffsetsPartitionResponse {
            partition_index: partition.partition_index,
            error_code: code.number(),
            offset: if partition.timestamp == -2 { self.start } else { self.end(partition.partition_index) },
            leader_epoch: self.leader_epoch,
            ..Default::default()
        });
        let topic = ListOffsetsTopicResponse {
            name: TOPIC.into(),
            partitions: found.collect(),
            ..Default::default()
        };
        ListOffsetsResponse { topics: vec![topic], ..Default::default() }
    }

    /// All epochs except the last one end at the log start offset.
    fn epoch_end(&self, request: &OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
        let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
        let ends = asked.map(|partition| EpochEndOffset {
            partition: partition.partition,
            leader_epoch: partition.leader_epoch,
            end_offset: self.end(partition.partition),
            ..Default::default()
        });
        let topic = OffsetForLeaderTopicResult {
            topic: TOPIC.into(),
            partitions: ends.collect(),
            ..Default::default()
        };
        OffsetForLeaderEpochResponse { topics: vec![topic], ..Default::default() }
    }

    /// Responds at once if there are records, and otherwise when the wait time is over.
    fn fetch(&self, request: &FetchRequest, code: ErrorCode) -> Answer {
        let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
        let data: Vec<PartitionData> = asked
            .map(|partition| {
                let index = partition.partition;
                let at = partition.fetch_offset;
                let is_inside = (self.start..=self.end(index)).contains(&at);
                let code = match code {
                    ErrorCode::None if partition.current_leader_epoch < self.leader_epoch => {
                        ErrorCode::FencedLeaderEpoch
                    }
                    ErrorCode::None if !is_inside => ErrorCode::OffsetOutOfRange,
                    code => code,
                };
                PartitionData {
                    partition_index: index,
                    error_code: code.number(),
                    high_watermark: self.end(index),
                    records: (code == ErrorCode::None).then(|| self.records(index, at)),
                    ..Default::default()
                }
            })
            .collect();
        let is_empty = |data: &PartitionData| data.records.as_ref().is_some_and(Bytes::is_empty);
        let must_wait = data.iter().all(is_empty);
        let topic = FetchableTopicResponse {
            topic: TOPIC.into(),
            topic_id: TOPIC_ID,
            partitions: data,
            ..Default::default()
        };
        let response = FetchResponse { responses: vec![topic], ..Default::default() };
        if !must_wait {
            return response.into();
        }
        let (sender, receiver) = oneshot::channel();
        let wait = Duration::from_millis(request.max_wait_ms.unsigned_abs().into());
        tokio::spawn(async move {
            tokio::time::sleep(wait).await;
            // The consumer may be closed.
            let _ = sender.send(response.into());
        });
        Answer::Later(receiver)
    }

    fn records(&self, partition: i32, from: i64) -> Bytes {
        let values = &self.partitions[partition as usize][(from - self.start) as usize..];
        let settings = |offset| BatchSettings {
            base_offset: Offset(offset),
            partition_leader_epoch: LeaderEpoch(self.leader_epoch),
            ..Default::default()
        };
        (from..)
            .zip(values)
            .flat_map(|(offset, value)| batch(settings(offset), &[value]))
            .collect::<Vec<u8>>()
            .into()
    }
}
