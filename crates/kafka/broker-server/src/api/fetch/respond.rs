//! The response to a fetch, encoded by hand around the parts of log files that it contains.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::partitions::{PartitionError, TopicState};
use ottla_broker::request::RequestContext;
use ottla_log::index::AbortedTransaction;
use ottla_log::log::LogSlice;
use ottla_log::offsets::OffsetAndEpoch;
use ottla_wire::api::ApiKey;
use ottla_wire::api::fetch::{FetchResponse, NodeEndpoint};
use ottla_wire::codec::{Layout, Writer, write_tagged};
use ottla_wire::{ErrorCode, KafkaString, Message, Uuid};
use ottla_zones::messages::PackedPartition;

use super::Sender;
use super::read::{PartitionResult, Target};
use super::{OLD_STORAGE_ERROR_VERSION_MAX, TOPIC_ID_VERSION_MIN};
use crate::api::cost;
use crate::api::entries::Entries;
use crate::api::leaders::{CurrentLeader, LeaderEndpoint, Leaders, TopicRef};
use crate::api::{FilePiece, Piece, Reply};

/// From this version on, the response has an error and a session id (KIP-227).
const SESSION_VERSION_MIN: i16 = 7;
/// From this version on, the response has log start offsets.
const LOG_START_VERSION_MIN: i16 = 5;
/// From this version on, the response can name a preferred replica (KIP-392).
const PREFERRED_REPLICA_VERSION_MIN: i16 = 11;

/// From this version on, the response names the current leader of partitions that moved (KIP-951).
const LEADERS_VERSION_MIN: i16 = 16;

/// In place of a preferred replica: the consumer stays with the leader.
const NO_PREFERRED_REPLICA: i32 = -1;

/// Approximate bytes of a response's head, and of each partition.
const HEAD_BYTES: usize = 64;
const PARTITION_BYTES: usize = 96;

/// How many bytes of records are copied into a response, which costs less than a system call for each part of a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct CopyLimits {
    /// The limit for each partition.
    partition_bytes: usize,
    /// The limit for all partitions together: copies take memory until the client has read them.
    response_bytes: usize,
}

impl CopyLimits {
    /// For consumers.
    pub(super) const CONSUMER: Self = Self { partition_bytes: 16 << 10, response_bytes: 64 << 10 };
    /// For followers, which are few and read at once: a response in one piece wakes them once.
    pub(super) const FOLLOWER: Self = Self { partition_bytes: 256 << 10, response_bytes: 256 << 10 };
}

/// The response for one partition.
#[derive(Debug)]
pub(super) struct PartitionResponse {
    /// Name of the topic, if the request names topics by name.
    pub(super) topic: KafkaString,
    /// Id of the topic, if the request names topics by id.
    pub(super) topic_id: Uuid,
    /// Number of the partition.
    pub(super) index: i32,
    pub(super) error: ErrorCode,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    pub(super) log_start_offset: i64,
    pub(super) diverging: Option<OffsetAndEpoch>,
    pub(super) aborted_transactions: Option<Vec<AbortedTransaction>>,
    pub(super) slice: Option<LogSlice>,
    /// What a follower gets in place of the slice, if the store has some of its batches.
    pub(super) packed: Option<Box<PackedPartition>>,
    /// Whether the client had all records when it asked.
    pub(super) is_at_end: bool,
    /// The replica that the consumer should read from instead of this one.
    pub(super) preferred_replica: Option<i32>,
    /// The leader of the partition, if it is another node.
    pub(super) current_leader: Option<CurrentLeader>,
    /// The topic whose metrics count the bytes.
    pub(super) state: Option<Arc<TopicState>>,
}

impl PartitionResponse {
    pub(super) fn new(target: &mut Target, result: PartitionResult, version: i16) -> Self {
        let (topic, topic_id) = target.topic_names();
        let error = match result.error {
            ErrorCode::KafkaStorageError if version <= OLD_STORAGE_ERROR_VERSION_MAX => {
                ErrorCode::NotLeaderOrFollower
            }
            error => error,
        };
        Self {
            topic,
            topic_id,
            index: target.wanted.key.index,
            error,
            high_watermark: result.high_watermark,
            last_stable_offset: result.last_stable_offset,
            log_start_offset: result.log_start_offset,
            diverging: result.diverging,
            aborted_transactions: match target.partition {
                // For unknown partitions Kafka returns an empty list instead of null, at any isolation level.
                Err(PartitionError::UnknownTopicOrPartition | PartitionError::UnknownTopicId) => {
                    Some(Vec::new())
                }
                _ => result.aborted_transactions,
            },
            is_at_end: result.is_at_end,
            slice: result.slice,
            packed: None,
            preferred_replica: result.preferred_replica,
            current_leader: None,
            state: target.topic.take(),
        }
    }

    /// A response without records.
    #[cfg(test)]
    pub(super) fn empty() -> Self {
        Self {
            topic: KafkaString::EMPTY,
            topic_id: Uuid::ZERO,
            index: 0,
            error: ErrorCode::None,
            high_watermark: 0,
            last_stable_offset: 0,
            log_start_offset: 0,
            diverging: None,
            aborted_transactions: None,
            slice: None,
            packed: None,
            is_at_end: true,
            preferred_replica: None,
            current_leader: None,
            state: None,
        }
    }

    fn has_topic_of(&self, other: &Self) -> bool {
        match (&self.state, &other.state) {
            (Some(one), Some(other)) if Arc::ptr_eq(one, other) => true,
            _ => self.topic_id == other.topic_id && self.topic == other.topic,
        }
    }
}

/// Counts the records for `ottla cost`.
pub(super) fn count_cost(
    broker: &Broker,
    context: &RequestContext,
    sender: &Sender,
    partitions: &[PartitionResponse],
) {
    if matches!(sender, Sender::Follower(follower, _) if !cost::is_far(broker, *follower)) {
        return;
    }
    let sent = |partition: &PartitionResponse| match &partition.packed {
        Some(packed) => packed.bytes(),
        None => partition.slice.as_ref().map_or(0, |slice| slice.len as usize),
    };
    for of_topic in partitions.chunk_by(PartitionResponse::has_topic_of) {
        let (Some(topic), bytes @ 1..) = (&of_topic[0].state, of_topic.iter().map(sent).sum::<usize>())
        else {
            continue;
        };
        match sender {
            Sender::Follower(..) => topic.meter.lock().replicate(bytes),
            Sender::Consumer(rack) => cost::count_consumed(broker, context, topic, bytes, rack),
            Sender::Client => cost::count_consumed(broker, context, topic, bytes, ""),
        }
    }
}

/// The response with these partitions.
pub(super) fn reply(
    broker: &Arc<Broker>,
    context: &RequestContext,
    session_id: i32,
    is_from_follower: bool,
    partitions: &mut [PartitionResponse],
) -> Reply {
    for of_topic in partitions.chunk_by(PartitionResponse::has_topic_of) {
        let bytes =
            of_topic.iter().flat_map(|partition| &partition.slice).map(|slice| u64::from(slice.len)).sum();
        match &of_topic[0].state {
            _ if is_from_follower => broker.partitions.replication_metrics().bytes_out.add(bytes),
            Some(state) => state.metrics.bytes_out.add(bytes),
            None => {}
        }
    }

    broker.requests.fetched(is_from_follower, partitions.iter().map(|partition| partition.error));
    let head = Head { error: ErrorCode::None, session_id, ..Head::of(context) };
    let is_elsewhere = |error| matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
    let has_leaders = head.version >= LEADERS_VERSION_MIN
        && partitions.iter().any(|partition| is_elsewhere(partition.error));
    let mut endpoints = match has_leaders {
        true => add_leaders(partitions, is_elsewhere, broker, context),
        false => Vec::new(),
    };
    if is_from_follower {
        // Followers know the leaders' endpoints from the metadata log.
        endpoints.clear();
    }
    let limits = if is_from_follower { CopyLimits::FOLLOWER } else { CopyLimits::CONSUMER };
    Reply::Pieces(encode(&head, partitions, &endpoints, limits))
}

/// Fills in the leaders of partitions that another node leads; returns their endpoints.
fn add_leaders(
    partitions: &mut [PartitionResponse],
    is_elsewhere: impl Fn(ErrorCode) -> bool,
    broker: &Broker,
    context: &RequestContext,
) -> Vec<NodeEndpoint> {
    let image = broker.metadata.image();
    let mut leaders = Leaders::new(&image, context.connection.endpoint.listener.as_str())
        .with_entries(Entries::of(broker, context, &image));
    for partition in partitions.iter_mut().filter(|partition| is_elsewhere(partition.error)) {
        let name = TopicRef::Id(partition.topic_id);
        partition.current_leader = Some(leaders.of(name, partition.index));
    }
    let endpoint = |LeaderEndpoint { id: node_id, host, port, rack }| NodeEndpoint {
        node_id,
        host,
        port,
        rack,
        ..NodeEndpoint::default()
    };
    leaders.endpoints.into_iter().map(endpoint).collect()
}

/// Approximate bytes of the response. Partitions without records do not count, since they may be left out.
pub(super) fn size<'a>(partitions: impl Iterator<Item = &'a PartitionResponse>) -> usize {
    let slices = partitions.filter_map(|partition| partition.slice.as_ref());
    HEAD_BYTES + slices.map(|slice| PARTITION_BYTES + slice.len as usize).sum::<usize>()
}

/// The response to a client above its quota, which gets no records.
pub(super) fn throttled_reply(context: &RequestContext, session_id: i32, wait: Duration) -> Reply {
    let throttle_time_ms = i32::try_from(wait.as_millis()).unwrap_or(i32::MAX);
    Reply::Pieces(encode(
        &Head { session_id, throttle_time_ms, ..Head::of(context) },
        &[],
        &[],
        CopyLimits::CONSUMER,
    ))
}

/// A response that consists of an error.
pub(super) fn error_reply(
    broker: &Broker,
    context: &RequestContext,
    error: ErrorCode,
    session_id: i32,
) -> Reply {
    let of = context.connection.request_type(ApiKey::Fetch);
    broker.requests.fetched(of.is_from_follower, std::iter::once(error));
    Reply::Pieces(encode(&Head { error, session_id, ..Head::of(context) }, &[], &[], CopyLimits::CONSUMER))
}

/// The fields before the partitions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Head {
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) error: ErrorCode,
    pub(super) session_id: i32,
    pub(super) throttle_time_ms: i32,
}

impl Head {
    fn of(context: &RequestContext) -> Self {
        Self {
            version: context.api_version,
            correlation_id: context.correlation_id,
            error: ErrorCode::None,
            session_id: 0,
            throttle_time_ms: 0,
        }
    }
}

/// The response with its header: bytes in memory, and between them the parts of files that `sendfile` copies.
pub(super) fn encode(
    head: &Head,
    partitions: &[PartitionResponse],
    endpoints: &[NodeEndpoint],
    limits: CopyLimits,
) -> Vec<Piece> {
    let layout = Layout::new(head.version, FetchResponse::FLEXIBLE);
    let slices = partitions.iter().filter_map(|partition| partition.slice.as_ref());
    let small = slices.map(|slice| slice.len as usize).filter(|len| *len <= limits.partition_bytes);
    let copied = small.sum::<usize>().min(limits.response_bytes);
    let mut out = Out {
        pieces: Vec::new(),
        buffer: BytesMut::with_capacity(HEAD_BYTES + PARTITION_BYTES * partitions.len() + copied),
        copied_bytes: 0,
        limits,
        layout,
    };
    out.head(head, partitions.chunk_by(PartitionResponse::has_topic_of).count());
    for of_topic in partitions.chunk_by(PartitionResponse::has_topic_of) {
        out.topic(of_topic);
    }
    match endpoints {
        [] => no_tags(&mut out.writer(), layout),
        endpoints => endpoints_tag(&mut out.writer(), layout, endpoints),
    }
    out.cut();
    out.pieces
}

/// A response being written.
struct Out {
    pieces: Vec<Piece>,
    buffer: BytesMut,
    /// Bytes of records that were copied.
    copied_bytes: usize,
    limits: CopyLimits,
    layout: Layout,
}

impl Out {
    fn writer(&mut self) -> Writer<'_> {
        Writer::new(&mut self.buffer)
    }

    /// Ends the current piece of bytes.
    fn cut(&mut self) {
        if !self.buffer.is_empty() {
            self.pieces.push(Piece::Bytes(self.buffer.split().freeze()));
        }
    }

    fn head(&mut self, head: &Head, topics: usize) {
        let layout = self.layout;
        let mut writer = self.writer();
        writer.put(&head.correlation_id.to_be_bytes());
        if ApiKey::Fetch.response_header_version(head.version) > 0 {
            writer.put(&[0]);
        }
        writer.put(&head.throttle_time_ms.to_be_bytes());
        if head.version >= SESSION_VERSION_MIN {
            writer.put(&head.error.number().to_be_bytes());
            writer.put(&head.session_id.to_be_bytes());
        }
        writer.put_len(topics, layout);
    }

    fn topic(&mut self, of_topic: &[PartitionResponse]) {
        let Some(first) = of_topic.first() else { return };
        let layout = self.layout;
        let mut writer = self.writer();
        match layout.version >= TOPIC_ID_VERSION_MIN {
            true => writer.put(&first.topic_id.0),
            false => writer.put_string(&first.topic, layout),
        }
        writer.put_len(of_topic.len(), layout);
        drop(writer);
        of_topic.iter().for_each(|partition| self.partition(partition));
        no_tags(&mut self.writer(), layout);
    }

    fn partition(&mut self, partition: &PartitionResponse) {
        let layout = self.layout;
        let mut writer = self.writer();
        writer.put(&partition.index.to_be_bytes());
        writer.put(&partition.error.number().to_be_bytes());
        writer.put(&partition.high_watermark.to_be_bytes());
        writer.put(&partition.last_stable_offset.to_be_bytes());
        if layout.version >= LOG_START_VERSION_MIN {
            writer.put(&partition.log_start_offset.to_be_bytes());
        }
        aborted_transactions(&mut writer, layout, partition.aborted_transactions.as_deref());
        if layout.version >= PREFERRED_REPLICA_VERSION_MIN {
            writer.put(&partition.preferred_replica.unwrap_or(NO_PREFERRED_REPLICA).to_be_bytes());
        }
        if let Some(packed) = &partition.packed {
            writer.put_bytes(&packed.records, layout);
            // A partition with records neither diverges nor has another leader.
            return packed.fields.write(&mut writer, layout);
        }
        writer.put_len(partition.slice.as_ref().map_or(0, |slice| slice.len as usize), layout);
        drop(writer);
        if let Some(slice) = &partition.slice {
            self.records(slice);
        }
        if layout.flexible {
            partition_tags(&mut self.writer(), partition);
        }
    }

    fn records(&mut self, slice: &LogSlice) {
        if self.copy(slice) {
            return;
        }
        self.cut();
        self.pieces.push(Piece::File(FilePiece {
            file: Arc::clone(&slice.file),
            position: slice.position.into(),
            len: slice.len as usize,
        }));
    }

    /// Copies a small record set into the response; returns whether it did. If the file cannot be read, that shows when
    /// the response is sent, as for large ones.
    fn copy(&mut self, slice: &LogSlice) -> bool {
        let (start, len) = (self.buffer.len(), slice.len as usize);
        if len > self.limits.partition_bytes || self.copied_bytes + len > self.limits.response_bytes {
            return false;
        }
        self.buffer.resize(start + len, 0);
        if slice.file.read_exact_at(&mut self.buffer[start..], slice.position.into()).is_err() {
            self.buffer.truncate(start);
            return false;
        }
        self.copied_bytes += len;
        true
    }
}

fn aborted_transactions(writer: &mut Writer<'_>, layout: Layout, aborted: Option<&[AbortedTransaction]>) {
    let Some(aborted) = aborted else { return writer.put_null(layout) };
    writer.put_len(aborted.len(), layout);
    for transaction in aborted {
        writer.put(&transaction.producer_id.0.to_be_bytes());
        writer.put(&transaction.first_offset.0.to_be_bytes());
        no_tags(writer, layout);
    }
}

fn no_tags(writer: &mut Writer<'_>, layout: Layout) {
    if layout.flexible {
        writer.put(&[0]);
    }
}

/// The tagged fields of a partition: the diverging epoch and the current leader, both structs without tagged fields.
fn partition_tags(writer: &mut Writer<'_>, partition: &PartitionResponse) {
    const DIVERGING: u8 = 0;
    const DIVERGING_SIZE: u8 = 4 + 8 + 1;
    const LEADER: u8 = 1;
    const LEADER_SIZE: u8 = 4 + 4 + 1;
    let leader = partition.current_leader.filter(|leader| *leader != CurrentLeader::NONE);
    writer.put(&[u8::from(partition.diverging.is_some()) + u8::from(leader.is_some())]);
    if let Some(diverging) = partition.diverging {
        writer.put(&[DIVERGING, DIVERGING_SIZE]);
        writer.put(&diverging.leader_epoch.0.to_be_bytes());
        writer.put(&diverging.offset.0.to_be_bytes());
        writer.put(&[0]);
    }
    if let Some(leader) = leader {
        writer.put(&[LEADER, LEADER_SIZE]);
        writer.put(&leader.id.to_be_bytes());
        writer.put(&leader.epoch.to_be_bytes());
        writer.put(&[0]);
    }
}

/// The tagged field of the whole response.
fn endpoints_tag(writer: &mut Writer<'_>, layout: Layout, endpoints: &[NodeEndpoint]) {
    const ENDPOINTS: u32 = 0;
    writer.put(&[1]);
    write_tagged(&endpoints.to_vec(), writer, layout, ENDPOINTS);
}
