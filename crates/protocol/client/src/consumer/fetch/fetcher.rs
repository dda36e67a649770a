//! Creates fetch requests and handles their responses.

mod sharing;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use ottla_record::{Decompressor, LeaderEpoch, Offset};
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, PartitionData};
use ottla_wire::{ErrorCode, KafkaString, Uuid, Versions};
use tokio::time::{Duration, Instant};

use super::fetched::{Fetched, Reading};
use super::session::{Session, TOPIC_IDS_VERSION, Wanted, WantedPartitions};
use super::shared::SharedReader;
use crate::config::{Address, ClientConfig};
use crate::consumer::TopicPartition;
use crate::consumer::config::FetchConfig;
use crate::consumer::error::ConsumerError;
use crate::consumer::membership::milliseconds;
use crate::consumer::offset_reset::OffsetReset;
use crate::consumer::position::Position;
use crate::consumer::records::{ConsumerRecords, PartitionRecords};
use crate::consumer::subscription::SubscriptionState;
use crate::metadata::{Broker, Cluster, LeaderHint};

/// The largest size of a decompressed batch.
pub(crate) const DECOMPRESSED_BYTES_MAX: usize = i32::MAX as usize;
/// How many bytes of the decompressor's buffer are kept between polls.
const DECOMPRESSOR_BYTES_KEPT: usize = 4 << 20;

/// While a backlog fills the buffer, the other partitions are fetched so often. A slow user may need minutes for compressed batches.
const BYPASS_INTERVAL: Duration = Duration::from_millis(250);
/// So few bytes of a partition with nothing buffered are returned before the backlog of others.
const BYPASS_BYTES: usize = 64 << 10;

/// A fetch request for a broker.
#[derive(Clone, Debug)]
pub(crate) struct FetchCall {
    pub(crate) node: i32,
    pub(crate) request: FetchRequest,
    pub(crate) versions: Versions,
}

/// The result of a fetch.
#[derive(Debug)]
pub(crate) struct FetchAnswer {
    pub(crate) node: i32,
    /// The response with its version; `None` if there was none.
    pub(crate) response: Option<(FetchResponse, i16)>,
}

/// What responses say about the cluster's metadata.
#[derive(Debug, Default)]
pub(crate) struct ClusterNews {
    /// Whether the client's metadata is outdated.
    pub(crate) is_stale: bool,
    /// Leaders that brokers returned with errors (KIP-951).
    pub(crate) leaders: Vec<LeaderHint>,
    /// The addresses of these leaders.
    pub(crate) brokers: Vec<Broker>,
}

/// Fetches records and buffers them until the user polls.
#[derive(Debug)]
pub(crate) struct Fetcher {
    config: FetchConfig,
    /// How long a preferred replica is used before the leader is asked again.
    replica_lease: Duration,
    sessions: BTreeMap<i32, Session>,
    in_flight: HashSet<i32>,
    /// Brokers that did not respond are not asked before this time.
    retry_at: BTreeMap<i32, Instant>,
    /// When each broker last got a fetch.
    asked_at: BTreeMap<i32, Instant>,
    buffer: VecDeque<Fetched>,
    /// The offsets after the buffered batches, if the buffer continues from the current position.
    ahead: BTreeMap<TopicPartition, Offset>,
    decompressor: Decompressor,
    /// Whether compaction has removed records between those that were collected.
    pub(crate) has_met_gap: bool,
    /// If it is set, it fetches and buffers in place of the fields above.
    shared: Option<Box<SharedReader>>,
}

impl Fetcher {
    pub(crate) fn new(config: FetchConfig, client: &ClientConfig) -> Self {
        Self {
            config,
            replica_lease: client.metadata_max_age,
            sessions: BTreeMap::new(),
            in_flight: HashSet::new(),
            retry_at: BTreeMap::new(),
            asked_at: BTreeMap::new(),
            buffer: VecDeque::new(),
            ahead: BTreeMap::new(),
            decompressor: Decompressor::with_limit(DECOMPRESSED_BYTES_MAX),
            has_met_gap: false,
            shared: None,
        }
    }

    pub(crate) fn is_read_committed(&self) -> bool {
        self.config.read_committed
    }

    /// When a broker that failed may be asked again.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.retry_at.values().copied().min()
    }

    /// The position has changed, so the buffered records of the partition do not follow it.
    pub(crate) fn forget(&mut self, partition: &TopicPartition) {
        self.shared.iter_mut().for_each(|shared| shared.forget(partition));
        self.drop_buffered(partition);
    }

    /// The same, but a shared consumer may still read what the cache has.
    pub(crate) fn drop_buffered(&mut self, partition: &TopicPartition) {
        self.ahead.remove(partition);
        self.buffer.retain(|fetched| fetched.partition != *partition);
    }

    /// Drops buffered records of partitions that are no longer assigned.
    pub(crate) fn retain(&mut self, subscription: &SubscriptionState) {
        if let Some(shared) = &mut self.shared {
            shared.retain(|partition| {
                subscription.state(partition).is_some_and(|state| state.position().is_some())
            });
        }
        self.ahead.retain(|partition, _| subscription.state(partition).is_some());
        self.buffer.retain(|fetched| subscription.state(&fetched.partition).is_some());
    }

    /// The fetches that are due, at most one for each broker.
    pub(crate) fn calls(
        &mut self,
        now: Instant,
        subscription: &SubscriptionState,
        cluster: &Cluster,
        news: &mut ClusterNews,
    ) -> Vec<FetchCall> {
        self.retry_at.retain(|_, at| *at > now);
        let mut wanted = self.wanted_by_node(now, subscription, cluster, news);
        // A session must also learn that it has no partitions left.
        for (node, session) in &self.sessions {
            if !session.is_idle() && cluster.brokers.contains_key(node) {
                wanted.entry(*node).or_default();
            }
        }
        let mut calls = Vec::new();
        for (node, mut partitions) in wanted {
            let busy = self.in_flight.contains(&node) || self.retry_at.contains_key(&node);
            if busy {
                continue;
            }
            let is_full = self.buffered_bytes(node, subscription) >= self.read_ahead_bytes();
            if is_full {
                if self.asked_at.get(&node).is_some_and(|at| now < *at + BYPASS_INTERVAL) {
                    continue;
                }
                self.buffer.iter().for_each(|fetched| _ = partitions.remove(&fetched.partition));
                self.asked_at.insert(node, now);
                // Many partitions with a backlog must not fill the memory.
                if partitions.is_empty()
                    || self.buffered_bytes(node, subscription) >= self.read_ahead_bytes().saturating_mul(4)
                {
                    continue;
                }
            }
            self.asked_at.insert(node, now);
            // A session repeats no end offset, so a partition that was assigned again would have no known lag until its next record.
            let lacks_end = |partition: &TopicPartition| {
                subscription.state(partition).is_some_and(|state| state.high_watermark.is_none())
                    && partitions.contains_key(partition)
            };
            if let Some(session) =
                self.sessions.get_mut(&node).filter(|session| session.partitions().any(lacks_end))
            {
                session.close_and_restart();
            }
            let mut call = self.call(node, partitions);
            if is_full {
                // The next fetch of the backlog must not wait for this one.
                (call.request.max_wait_ms, call.request.min_bytes) = (0, 0);
            }
            calls.push(call);
        }
        calls
    }

    fn call(&mut self, node: i32, partitions: WantedPartitions) -> FetchCall {
        let mut request = FetchRequest {
            max_wait_ms: milliseconds(self.config.max_wait),
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            isolation_level: i8::from(self.config.read_committed),
            rack_id: self.config.rack.clone(),
            ..Default::default()
        };
        if partitions.is_empty() {
            // The request only removes partitions from the session.
            (request.max_wait_ms, request.min_bytes) = (0, 0);
        }
        let with_ids = self.sessions.entry(node).or_default().fill(&mut request, partitions);
        self.in_flight.insert(node);
        let newest = if with_ids { i16::MAX } else { TOPIC_IDS_VERSION - 1 };
        FetchCall { node, request, versions: Versions::new(0, newest) }
    }

    fn wanted_by_node(
        &self,
        now: Instant,
        subscription: &SubscriptionState,
        cluster: &Cluster,
        news: &mut ClusterNews,
    ) -> BTreeMap<i32, WantedPartitions> {
        let mut nodes: BTreeMap<i32, WantedPartitions> = BTreeMap::new();
        for (partition, state) in subscription.partitions() {
            let Some(position) = state.fetchable().filter(|_| state.is_due(now)) else { continue };
            let nearby = state
                .preferred_replica
                .filter(|(id, until)| *until > now && cluster.brokers.contains_key(id));
            let leader = position.leader.id.filter(|id| cluster.brokers.contains_key(id));
            // A fetch by name could return records of a new topic before the metadata shows that it is another one.
            let topic = cluster.topic(&partition.topic);
            let is_deleted = topic.is_some_and(|topic| {
                matches!(topic.error, ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable)
                    && topic.partitions.is_empty()
            });
            let Some(node) = nearby.map(|(id, _)| id).or(leader).filter(|_| !is_deleted) else {
                news.is_stale = true;
                continue;
            };
            let wanted = Wanted {
                topic_id: topic.map_or_else(Uuid::default, |topic| topic.id),
                offset: self.ahead.get(partition).copied().unwrap_or(position.offset).0,
                leader_epoch: position.leader.epoch.unwrap_or(LeaderEpoch::NONE).0,
                max_bytes: self.config.max_partition_bytes,
            };
            nodes.entry(node).or_default().insert(partition.clone(), wanted);
        }
        nodes
    }

    /// No further fetch is sent to a broker while this many bytes of it are buffered.
    fn read_ahead_bytes(&self) -> usize {
        usize::try_from(self.config.max_bytes / 2).unwrap_or(0).max(1)
    }

    /// Paused partitions do not count, as they may stay buffered forever.
    fn buffered_bytes(&self, node: i32, subscription: &SubscriptionState) -> usize {
        let counts = |fetched: &&Fetched| {
            let is_paused = subscription.state(&fetched.partition).is_some_and(|state| state.paused);
            fetched.node == node && !is_paused
        };
        self.buffer.iter().filter(counts).map(Fetched::bytes_left).sum()
    }

    /// Handles a response. An error for the user is returned only after everything else is done.
    pub(crate) fn handle(
        &mut self,
        now: Instant,
        retry_at: Instant,
        answer: FetchAnswer,
        subscription: &mut SubscriptionState,
    ) -> (ClusterNews, Result<(), ConsumerError>) {
        let mut news = ClusterNews::default();
        self.in_flight.remove(&answer.node);
        let Some(mut session) = self.sessions.remove(&answer.node) else { return (news, Ok(())) };
        let Some((response, version)) = answer.response else {
            session.failed();
            // If this was a preferred replica, the leaders may still respond.
            for partition in session.partitions() {
                if let Some(state) = subscription.state_mut(partition) {
                    state.preferred_replica = None;
                }
            }
            self.retry_at.insert(answer.node, retry_at);
            self.sessions.insert(answer.node, session);
            news.is_stale = true;
            return (news, Ok(()));
        };
        let mut result = Ok(());
        match session.handle(&response, version) {
            Ok(()) => {
                news.brokers = brokers(&response);
                let buffered = self.buffer.len();
                for topic in response.responses {
                    let Some(name) = session.topic(&topic, version).cloned() else { continue };
                    for data in topic.partitions {
                        let partition =
                            TopicPartition { topic: name.clone(), partition: data.partition_index };
                        let Some(wanted) = session.wanted(&partition).copied() else { continue };
                        let source = Source { node: answer.node, wanted, now, retry_at };
                        let handled = self.handle_partition(source, partition, data, subscription, &mut news);
                        result = result.and(handled);
                    }
                }
                self.pass_backlog(buffered);
            }
            Err(lost) => {
                tracing::debug!(node = answer.node, code = lost.0.name(), "the fetch session is lost");
                if lost.0 == ErrorCode::UnknownTopicId || lost.0 == ErrorCode::FetchSessionTopicIdError {
                    news.is_stale = true;
                }
                if lost.0 != ErrorCode::FetchSessionIdNotFound {
                    self.retry_at.insert(answer.node, retry_at);
                }
            }
        }
        self.sessions.insert(answer.node, session);
        (news, result)
    }

    fn handle_partition(
        &mut self,
        source: Source,
        partition: TopicPartition,
        data: PartitionData,
        subscription: &mut SubscriptionState,
        news: &mut ClusterNews,
    ) -> Result<(), ConsumerError> {
        let reset = subscription.default_reset();
        let Some(state) = subscription.state_mut(&partition) else { return Ok(()) };
        let Some(position) = state.position() else { return Ok(()) };
        let expected = self.ahead.get(&partition).copied().unwrap_or(position.offset);
        if expected.0 != source.wanted.offset {
            // The position has changed while the request was in flight.
            return Ok(());
        }
        match ErrorCode::from(data.error_code) {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => {
                if state.preferred_replica.take().is_some() || expected != position.offset {
                    // The leader may have the records; or the buffered ones come first, and then the next fetch decides.
                    return Ok(());
                }
                if reset == OffsetReset::None {
                    return Err(ConsumerError::OutOfRange { partition, offset: position.offset });
                }
                tracing::info!(%partition, offset = position.offset.0, "fetch position is out of range, resetting");
                state.reset_by_policy(reset);
                return Ok(());
            }
            code => {
                // The leader may have records that a preferred replica lacks, and it can name another replica.
                state.preferred_replica = None;
                state.retry_at = Some(source.retry_at);
                news.note_leader(&partition, &data);
                return partition_error(code, partition, position, news);
            }
        }
        state.set_bounds(data.log_start_offset, data.last_stable_offset, data.high_watermark);
        if data.preferred_read_replica >= 0 {
            state.preferred_replica = Some((data.preferred_read_replica, source.now + self.replica_lease));
        }
        let Some(records) = data.records.filter(|records| !records.is_empty()) else { return Ok(()) };
        let fetched =
            Fetched::new(partition.clone(), source.node, expected, records, data.aborted_transactions);
        match fetched.end() {
            Some(end) => self.ahead.insert(partition, end.max(expected)),
            // The error is found when the records are polled; until then they must not be fetched again.
            None => self.ahead.insert(partition, expected),
        };
        self.buffer.push_back(fetched);
        Ok(())
    }

    /// Moves quiet partitions among the entries from `first_new` on before the backlog of others, which may have come in small pieces.
    fn pass_backlog(&mut self, first_new: usize) {
        if self.buffer.iter().map(Fetched::bytes_left).sum::<usize>() < BYPASS_BYTES {
            return;
        }
        let mut totals = HashMap::<&TopicPartition, usize>::new();
        for fetched in &self.buffer {
            *totals.entry(&fetched.partition).or_default() += fetched.bytes_left();
        }
        let has_backlog = |fetched: &Fetched| totals[&fetched.partition] >= BYPASS_BYTES;
        let Some(backlog) = self.buffer.iter().position(has_backlog) else { return };
        let is_alone = |fetched: &Fetched| totals[&fetched.partition] == fetched.bytes_left();
        let passing: Vec<usize> = (first_new.max(backlog)..self.buffer.len())
            .filter(|index| is_alone(&self.buffer[*index]) && !has_backlog(&self.buffer[*index]))
            .collect();
        let entries = self.buffer.make_contiguous();
        for (place, index) in (backlog..).zip(passing) {
            entries[place..=index].rotate_right(1);
        }
    }

    /// Returns up to `max` buffered records of partitions that may be consumed now.
    pub(crate) fn collect(
        &mut self,
        max: usize,
        subscription: &mut SubscriptionState,
    ) -> Result<ConsumerRecords, ConsumerError> {
        let mut records = ConsumerRecords::default();
        let mut left = max;
        let mut put_off = VecDeque::new();
        let mut result = Ok(());
        while left > 0 {
            let Some(mut fetched) = self.buffer.pop_front() else { break };
            let Some(state) = subscription.state_mut(&fetched.partition) else { continue };
            let Some(position) = state.fetchable() else {
                if state.paused && state.position().is_some() {
                    put_off.push_back(fetched);
                } else {
                    self.ahead.remove(&fetched.partition);
                }
                continue;
            };
            if position.offset != fetched.next_offset() {
                // Outdated: the position has changed, or the partition was revoked and assigned again.
                self.forget(&fetched.partition);
                continue;
            }
            let mut taken = PartitionRecords::new(fetched.partition.clone());
            let mut reading = Reading {
                read_committed: self.config.read_committed,
                check_crcs: self.config.check_crcs,
                decompressor: &mut self.decompressor,
            };
            let outcome = fetched.take(left, &mut reading, &mut taken);
            self.has_met_gap |= fetched.has_gap;
            if fetched.next_offset() > position.offset {
                let offset_epoch = fetched.last_epoch().or(position.offset_epoch);
                state.seek_validated(Position { offset: fetched.next_offset(), offset_epoch, ..position });
            }
            left -= taken.len();
            if !taken.is_empty() {
                records.push(taken);
            }
            match outcome {
                Ok(true) => self.buffer.push_front(fetched),
                Ok(false) => self.finish(&fetched),
                Err(error) => {
                    self.forget(&fetched.partition);
                    result = Err(error);
                    break;
                }
            }
        }
        put_off.append(&mut self.buffer);
        self.buffer = put_off;
        self.decompressor.shrink_to(DECOMPRESSOR_BYTES_KEPT);
        match result {
            // Records that could be read are returned first. The error occurs again with the next poll.
            Err(error) if records.is_empty() => Err(error),
            _ => Ok(records),
        }
    }

    /// The batches are completely returned. If nothing is buffered after them, the next fetch starts at the position.
    fn finish(&mut self, fetched: &Fetched) {
        if !self.buffer.iter().any(|other| other.partition == fetched.partition) {
            self.ahead.remove(&fetched.partition);
        }
    }

    /// The requests that close all sessions.
    pub(crate) fn close(&mut self) -> Vec<FetchCall> {
        self.buffer.clear();
        self.ahead.clear();
        let idle = |node: &i32| !self.in_flight.contains(node);
        let sessions = self.sessions.iter_mut().filter(|(node, _)| idle(node));
        let call = |(node, session): (&i32, &mut Session)| {
            let request = session.close()?;
            Some(FetchCall { node: *node, request, versions: Versions::ALL })
        };
        sessions.filter_map(call).collect()
    }
}

/// The source of a response and the requested partitions.
#[derive(Clone, Copy, Debug)]
struct Source {
    node: i32,
    wanted: Wanted,
    now: Instant,
    /// When a partition with an error is fetched again.
    retry_at: Instant,
}

fn partition_error(
    code: ErrorCode,
    partition: TopicPartition,
    position: Position,
    news: &mut ClusterNews,
) -> Result<(), ConsumerError> {
    match code {
        ErrorCode::NotLeaderOrFollower
        | ErrorCode::ReplicaNotAvailable
        | ErrorCode::KafkaStorageError
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::OffsetNotAvailable
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::InconsistentTopicId => {
            tracing::debug!(%partition, code = code.name(), "cannot fetch, asking for metadata");
            news.is_stale = true;
            Ok(())
        }
        ErrorCode::UnknownLeaderEpoch | ErrorCode::UnknownServerError => {
            tracing::debug!(%partition, code = code.name(), "cannot fetch, trying again");
            Ok(())
        }
        ErrorCode::CorruptMessage => Err(ConsumerError::Corrupt {
            partition,
            offset: position.offset,
            reason: "the broker reported corrupt data".to_owned(),
        }),
        other => Err(other.into()),
    }
}

impl ClusterNews {
    fn note_leader(&mut self, partition: &TopicPartition, data: &PartitionData) {
        let leader = &data.current_leader;
        if leader.leader_id >= 0 && leader.leader_epoch >= 0 {
            self.leaders.push(LeaderHint {
                topic: partition.topic.clone(),
                partition: partition.partition,
                leader: leader.leader_id,
                leader_epoch: LeaderEpoch(leader.leader_epoch),
            });
        }
    }
}

pub(super) fn brokers(response: &FetchResponse) -> Vec<Broker> {
    let broker = |node: &ottla_wire::api::fetch::NodeEndpoint| Broker {
        id: node.node_id,
        // An invalid port becomes 0, to which no connection is possible.
        address: Address::new(&*node.host, u16::try_from(node.port).unwrap_or(0)),
        rack: node.rack.as_ref().map(KafkaString::as_str).map(str::to_owned),
    };
    response.node_endpoints.iter().map(broker).collect()
}
