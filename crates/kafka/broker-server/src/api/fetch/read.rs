//! Reads the partitions of a fetch, within its limits.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::fetch_sessions::{TopicKey, WantedPartition};
use ottla_broker::partitions::{
    Found, Partition, PartitionError, PartitionRead, Read, ReadFailure, Reader, Topic, TopicState, Topics,
};
use ottla_broker::remote::Arrival;
use ottla_broker::request::RequestContext;
use ottla_log::index::AbortedTransaction;
use ottla_log::log::{FetchIsolation, LogSlice, ReadError};
use ottla_log::offsets::OffsetAndEpoch;
use ottla_record::Offset;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{Sender, entry, preferred};

/// In place of an offset that is not known.
const UNKNOWN_OFFSET: i64 = -1;

/// The limits of a fetch.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// Maximum bytes of the response. Its first batch may exceed them.
    pub(super) bytes_max: i32,
    /// Minimum bytes: the fetch waits for them.
    pub(super) bytes_min: u64,
    /// The offset up to which records are visible.
    pub(super) isolation: FetchIsolation,
}

/// One partition of a fetch.
#[derive(Debug)]
pub(super) struct Target {
    /// The client's request for this partition.
    pub(super) wanted: WantedPartition,
    /// The topic, if it is known.
    pub(super) topic: Option<Arc<TopicState>>,
    /// The partition, or why it cannot be read.
    pub(super) partition: Result<Arc<Partition>, PartitionError>,
}

impl Target {
    /// Looks partitions up by their topic's name or id, once for all neighbours of one topic.
    pub(super) fn find_all(topics: &Topics, wanted: Vec<WantedPartition>) -> Vec<Self> {
        let mut targets: Vec<Self> = Vec::with_capacity(wanted.len());
        let mut found = Err(PartitionError::UnknownTopicId);
        for wanted in wanted {
            if targets.last().is_none_or(|last| last.wanted.key.topic != wanted.key.topic) {
                found = match &wanted.key.topic {
                    TopicKey::Name(name) => {
                        topics.by_name(name).ok_or(PartitionError::UnknownTopicOrPartition)
                    }
                    TopicKey::Id(id) => topics.by_id(*id).ok_or(PartitionError::UnknownTopicId),
                };
            }
            targets.push(Self::new(found, wanted));
        }
        targets
    }

    pub(super) fn has_topic_of(&self, other: &Self) -> bool {
        self.wanted.key.topic == other.wanted.key.topic
    }

    fn new(found: Result<&Arc<Topic>, PartitionError>, mut wanted: WantedPartition) -> Self {
        let partition = found.and_then(|topic| topic.partition(wanted.key.index)).cloned();
        let topic = found.ok().map(|topic| Arc::clone(&topic.state));
        if let (TopicKey::Name(name), Some(topic)) = (&mut wanted.key.topic, &topic) {
            // The name from the request would keep all bytes of the request in memory while the fetch waits.
            name.clone_from(&topic.name);
        }
        Self { topic, wanted, partition }
    }

    /// The topic's name and id for the response, which repeats only the one that the request used.
    pub(super) fn topic_names(&self) -> (KafkaString, Uuid) {
        match &self.wanted.key.topic {
            TopicKey::Name(name) => (name.clone(), Uuid::ZERO),
            TopicKey::Id(id) => (KafkaString::EMPTY, *id),
        }
    }
}

/// The result of reading one partition.
#[derive(Debug)]
pub(super) struct PartitionResult {
    pub(super) error: ErrorCode,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    pub(super) log_start_offset: i64,
    pub(super) diverging: Option<OffsetAndEpoch>,
    pub(super) aborted_transactions: Option<Vec<AbortedTransaction>>,
    pub(super) slice: Option<LogSlice>,
    /// The log end offset at the time of the read.
    pub(super) log_end_offset: Offset,
    /// Whether the client had all records that it may read.
    pub(super) is_at_end: bool,
    /// The replica that the consumer should read from instead of this one.
    pub(super) preferred_replica: Option<i32>,
    /// Ends when the records may have come from the remote store.
    pub(super) arrival: Option<Box<Arrival>>,
}

impl PartitionResult {
    pub(super) fn error(error: ErrorCode) -> Self {
        Self {
            error,
            high_watermark: UNKNOWN_OFFSET,
            last_stable_offset: UNKNOWN_OFFSET,
            log_start_offset: UNKNOWN_OFFSET,
            diverging: None,
            aborted_transactions: None,
            slice: None,
            log_end_offset: Offset::NONE,
            is_at_end: false,
            preferred_replica: None,
            arrival: None,
        }
    }

    /// The result of a successful read, and the records available to it.
    fn of(read: PartitionRead, offset: Offset, isolation: FetchIsolation) -> (Self, Available) {
        let mut result = Self {
            high_watermark: read.high_watermark.0,
            last_stable_offset: read.last_stable_offset.0,
            log_start_offset: read.log_start_offset.0,
            log_end_offset: read.log_end_offset,
            ..Self::error(ErrorCode::None)
        };
        let end = match isolation {
            FetchIsolation::LogEnd => read.log_end_offset,
            FetchIsolation::HighWatermark => read.high_watermark,
            FetchIsolation::TransactionCommitted => read.last_stable_offset,
        };
        match read.found {
            Found::Diverging(diverging) => {
                result.diverging = Some(diverging);
                (result, Available::default())
            }
            Found::Pending(arrival) => {
                result.arrival = Some(Box::new(arrival));
                (result, Available::default())
            }
            Found::Records { read, is_behind } => {
                let bytes = read.slice.as_ref().map_or(0, |slice| slice.len);
                result.is_at_end = offset >= end;
                // A client cannot use an incomplete batch.
                let is_whole = !read.first_batch_incomplete;
                result.slice = read.slice.filter(|_| is_whole);
                result.aborted_transactions = read.aborted_transactions.filter(|_| is_whole || bytes == 0);
                (result, Available { bytes, is_behind: is_behind && bytes > 0, is_error_delayed: false })
            }
        }
    }

    /// Whether the reader has all records, and all are committed.
    pub(super) fn is_at_rest(&self) -> bool {
        self.is_at_end && self.slice.is_none() && self.high_watermark == self.log_end_offset.0
    }

    pub(super) fn bytes(&self) -> u32 {
        self.slice.as_ref().map_or(0, |slice| slice.len)
    }
}

/// The records available in a partition, including those that do not fit into this response. Those count towards
/// `min_bytes`, too: the client gets them with its next fetch, so this one need not wait.
#[derive(Debug, Clone, Copy, Default)]
struct Available {
    /// Bytes of records, at most the client's limit for this partition.
    bytes: u32,
    /// Whether waiting cannot add to them.
    is_behind: bool,
    /// Whether the remote store has failed, the log is being repaired, or the replica is stale. The client learns that with the records
    /// of other partitions, or after a wait, since it would ask again at once.
    is_error_delayed: bool,
}

/// The results of all partitions of a fetch.
#[derive(Debug)]
pub(super) struct ReadResults {
    /// One result per target, in the same order.
    pub(super) results: Vec<PartitionResult>,
    /// Bytes of records in the response.
    pub(super) bytes: u64,
    /// Bytes of records, including those that do not fit into the response.
    pub(super) bytes_available: u64,
    /// Whether to respond without waiting: after an error, for a diverging log or a preferred replica, or if waiting
    /// cannot add records.
    pub(super) is_urgent: bool,
}

/// Reads the partitions in order, until the response is full.
pub(super) fn read_all(
    broker: &Broker,
    context: &RequestContext,
    sender: &Sender,
    targets: &[Target],
    limits: &Limits,
    is_first_look: bool,
) -> ReadResults {
    let selector = preferred::Selector::of(broker, sender);
    let is_of_client = !sender.is_follower() && broker.partitions.zones.is_on();
    let has_zone = is_of_client && context.zone(broker).is_some();
    let mut reading = ReadResults {
        results: Vec::with_capacity(targets.len()),
        bytes: 0,
        bytes_available: 0,
        is_urgent: false,
    };
    let mut bytes_left = limits.bytes_max;
    for target in targets {
        let (result, available) = match &target.partition {
            // The client may also be here since the topic had entries before.
            Ok(partition)
                if is_of_client
                    && (has_zone || partition.topic().settings().crosses_by_store)
                    && entry::is_out_of_sync(broker, partition) =>
            {
                (entry::try_again(), Available::default())
            }
            Ok(partition) => {
                let reader = match sender {
                    // An entry stands in for the leader, also for a client that knows nothing of followers.
                    Sender::Client if has_zone && partition.topic().settings().crosses_by_store => {
                        Reader::OfAnyReplica
                    }
                    _ => sender.reader(&target.wanted, is_first_look),
                };
                let (bytes_left, is_first) = match sender {
                    &Sender::Follower(broker, _) if partition.is_held_back_from(broker) => (0, false),
                    _ => (bytes_left, reading.bytes == 0),
                };
                let preferred =
                    selector.as_ref().and_then(|selector| selector.select(partition, &target.wanted));
                let read =
                    || read_one(broker, partition, &target.wanted, reader, limits, bytes_left, is_first);
                let found = preferred.map_or_else(read, |preferred| (preferred, Available::default()));

                // Other brokers may still name a stale replica, so it serves the records that it has.
                let has_read_all =
                    found.0.is_at_end || target.wanted.fetch_offset > partition.high_watermark();
                match is_of_client && has_read_all && partition.is_stale() {
                    true => {
                        (entry::try_again(), Available { is_error_delayed: true, ..Available::default() })
                    }
                    false => found,
                }
            }
            // As in Kafka, an unknown topic or partition does not end the wait.
            Err(error) => (PartitionResult::error(error.code()), Available::default()),
        };
        // A fetch of damaged records waits and reads again, but counts once.
        if is_first_look
            && available.is_error_delayed
            && let Ok(partition) = &target.partition
            && partition.needs_repair()
        {
            partition.topic().metrics.failed_fetch_requests.add(1);
        }

        let is_failed_read =
            target.partition.is_ok() && result.error != ErrorCode::None && !available.is_error_delayed;
        reading.is_urgent |= is_failed_read || result.diverging.is_some() || available.is_behind;
        reading.is_urgent |= result.preferred_replica.is_some();
        reading.is_urgent |= matches!(target.partition, Err(error) if is_answered_at_once(error));
        bytes_left = bytes_left.saturating_sub_unsigned(result.bytes()).max(0);
        reading.bytes += u64::from(result.bytes());
        reading.bytes_available += u64::from(available.bytes);
        reading.results.push(result);
    }
    reading
}

/// Whether Kafka finds this error only when it reads, and then responds at once.
const fn is_answered_at_once(error: PartitionError) -> bool {
    !matches!(error, PartitionError::UnknownTopicId | PartitionError::UnknownTopicOrPartition)
}

fn read_one(
    broker: &Broker,
    partition: &Partition,
    wanted: &WantedPartition,
    reader: Reader,
    limits: &Limits,
    bytes_left: i32,
    is_first: bool,
) -> (PartitionResult, Available) {
    let bytes_max = wanted.bytes_max.min(bytes_left);
    let read = Read {
        reader,
        offset: wanted.fetch_offset,
        bytes_max: u32::try_from(bytes_max).unwrap_or(0),
        min_one_message: is_first,
        isolation: limits.isolation,
        current_leader_epoch: wanted.current_leader_epoch,
        last_fetched_epoch: wanted.last_fetched_epoch,
    };
    let error = match partition.read(&read) {
        // With a negative limit Kafka fails if there are records to read.
        Ok(read) if bytes_max < 0 && wanted.fetch_offset < read.high_watermark => {
            ErrorCode::UnknownServerError
        }
        Ok(read) => return PartitionResult::of(read, wanted.fetch_offset, limits.isolation),
        Err(failure @ (ReadFailure::Remote(_) | ReadFailure::Log(ReadError::Damaged(_)))) => {
            log_failure(broker, partition, wanted.fetch_offset, &failure);
            return (
                PartitionResult::error(failure.code()),
                Available { is_error_delayed: true, ..Available::default() },
            );
        }
        Err(ReadFailure::MovedToRemote { log_start_offset, high_watermark }) => {
            let error = PartitionResult::error(ErrorCode::OffsetMovedToTieredStorage);
            let result = PartitionResult {
                log_start_offset: log_start_offset.0,
                high_watermark: high_watermark.0,
                ..error
            };
            return (result, Available::default());
        }
        Err(failure) => {
            log_failure(broker, partition, wanted.fetch_offset, &failure);
            failure.code()
        }
    };
    if matches!(error, ErrorCode::UnknownServerError | ErrorCode::CorruptMessage) {
        partition.topic().metrics.failed_fetch_requests.add(1);
    }
    (PartitionResult::error(error), Available::default())
}

/// Logs why a read failed: as an error if the log is damaged.
fn log_failure(broker: &Broker, partition: &Partition, offset: Offset, error: &ReadFailure) {
    let (topic, partition) = (partition.topic(), partition.index());
    let name = &topic.name;
    let is_damage = matches!(error, ReadFailure::Log(ReadError::Damaged(_)));
    if is_damage && broker.client_log_limiter.is_new_damage(topic.id, partition, broker.clock.monotonic()) {
        tracing::error!(topic = %name, partition, %offset, %error, "records cannot be read, since a batch is damaged");
    } else {
        tracing::debug!(topic = %name, partition, %offset, %error, "read refused");
    }
}
