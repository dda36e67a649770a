//! Fetch, versions 4 to 18: reads records of partitions of which this node has a replica, with or without a fetch
//! session.
//!
//! The response is built by hand: headers and small record sets in memory, and between them parts of log files that
//! `sendfile` copies to the socket. A fetch that finds less than `min_bytes` registers with its partitions, which wake
//! it once there is more. A follower ends its wait by sending another request, since it has more partitions to copy.
//!
//! Followers read up to the log end offset, and their fetch offset tells the leader how far they have copied. Consumers
//! may read from followers: if `replica.selector.class` says so, the leader names one in their rack (KIP-392).
//!
//! A consumer above its quota gets no records, and its session stays as it was.

mod entry;
mod preferred;
mod read;
mod refuse;
mod respond;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::select;

use ottla_broker::Broker;
use ottla_broker::fetch_sessions::{
    FetchContext, FetchHeader, FetchSessions, PartitionKey, PartitionSummary, ReadAllInterval, TopicKey,
    WantedPartition,
};
use ottla_broker::partitions::{FollowerFetch, Partition, Reader, Registration, SessionChanges, Wanted};
use ottla_broker::request::RequestContext;
use ottla_log::log::FetchIsolation;
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use ottla_zones::messages::{PackedPartition, takes_compressed, takes_references};

use self::read::{Limits, PartitionResult, ReadResults, Target, read_all};
use self::respond::PartitionResponse;
use super::{Reply, RequestError, Started, decode};

/// From this version on, requests name topics by id (KIP-516).
const TOPIC_ID_VERSION_MIN: i16 = 13;
/// From this version on, the follower's id and epoch are in `replica_state` (KIP-903).
const REPLICA_STATE_VERSION_MIN: i16 = 15;
/// From this version on, consumers may read from followers (KIP-392).
const ANY_REPLICA_VERSION_MIN: i16 = 11;
/// Clients up to this version do not know `KAFKA_STORAGE_ERROR`.
const OLD_STORAGE_ERROR_VERSION_MAX: i16 = 5;

const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// The replica id of a log that moves between directories of one broker. All other negative ids are consumers.
const FUTURE_LOCAL_REPLICA: i32 = -3;

/// As often as an idle client fetches by default.
const READ_ALL_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// A fetch request in progress.
struct Fetch {
    broker: Arc<Broker>,
    context: RequestContext,
    session: FetchContext,
    sender: Sender,
    targets: Vec<Target>,
    limits: Limits,
    max_wait: Duration,
    /// Whether it is a follower that takes references to the store in place of bytes.
    takes_references: bool,
    takes_compressed: bool,
    /// Whether such a follower has just appended. It learns the new high watermark at once, since its consumers would otherwise wait for
    /// the next object.
    awaits_commit: bool,
}

/// What a fetch waits for.
enum Awaited {
    Partitions(Registration),
    /// This many bytes in any partition of the session.
    Session(Arc<SessionChanges>, i64),
}

impl Awaited {
    async fn done(&self) {
        match self {
            Self::Partitions(registration) => registration.done().await,
            Self::Session(changes, missing) => poll_fn(|context| changes.poll_bytes(context, *missing)).await,
        }
    }
}

/// The sender of a fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Sender {
    /// A client that can only read from leaders.
    Client,
    /// A consumer that may read from any replica, with its rack; empty if it names none.
    Consumer(KafkaString),
    /// A broker that copies partitions: its id and broker epoch, -1 if it names none.
    Follower(i32, i64),
}

impl Sender {
    fn of(request: &FetchRequest, version: i16) -> Self {
        let (id, epoch) = match version >= REPLICA_STATE_VERSION_MIN {
            true => (request.replica_state.replica_id, request.replica_state.replica_epoch),
            false => (request.replica_id, -1),
        };
        match id {
            0.. => Self::Follower(id, epoch),
            FUTURE_LOCAL_REPLICA => Self::Client,
            _ if version >= ANY_REPLICA_VERSION_MIN => Self::Consumer(request.rack_id.detach()),
            _ => Self::Client,
        }
    }

    const fn is_follower(&self) -> bool {
        matches!(self, Self::Follower(..))
    }

    /// How the sender reads this partition.
    fn reader(&self, wanted: &WantedPartition, is_first_look: bool) -> Reader {
        match self {
            Self::Client => Reader::OfLeader,
            Self::Consumer(_) => Reader::OfAnyReplica,
            &Self::Follower(broker, broker_epoch) => {
                let log_start_offset = wanted.log_start_offset;
                Reader::Follower(FollowerFetch { broker, broker_epoch, log_start_offset, is_first_look })
            }
        }
    }
}

/// Reads, and responds at once if there is enough.
pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    let request: FetchRequest = decode(body.freeze(), context.api_version)?;
    let fetch = match Fetch::begin(broker, context, request) {
        Ok(fetch) => fetch,
        Err(reply) => return Ok(Started::Done(reply)),
    };
    count_requests(&fetch.targets);
    let read = fetch.read(true);
    if fetch.is_satisfied(&read) && fetch.doubtful(&read).is_empty() {
        return Ok(Started::Done(fetch.end(read)));
    }
    Ok(Started::Waiting(Box::pin(fetch.wait(read))))
}

/// Counts a fetch for the topics of these partitions. One that reads a partition again while it waits counts once.
fn count_requests(targets: &[Target]) {
    for of_topic in targets.chunk_by(Target::has_topic_of) {
        let mut partitions = of_topic.iter().flat_map(|target| &target.partition);
        if let Some(first) = partitions.next() {
            first.topic().metrics.total_fetch_requests.add(1 + partitions.count() as u64);
        }
    }
}

/// Looks partitions up, checks the client's rights, and lets the session watch them.
fn targets_of(
    broker: &Broker,
    context: &RequestContext,
    session: &FetchContext,
    sender: &Sender,
    wanted: Vec<WantedPartition>,
) -> Vec<Target> {
    if wanted.is_empty() {
        return Vec::new();
    }

    let mut targets = Target::find_all(&broker.partitions.topics(), wanted);
    if let Some(access) = context.access(broker) {
        refuse::forbidden(&access, sender.is_follower(), &mut targets, |topic| {
            context.connection.note_read(broker, context.api_key, topic)
        });
    }
    session.watch(
        targets.iter().filter_map(|target| Some((target.wanted.slot, target.partition.as_ref().ok()?))),
    );
    targets
}

impl Fetch {
    /// Finds the partitions to read.
    fn begin(broker: &Arc<Broker>, context: RequestContext, request: FetchRequest) -> Result<Self, Reply> {
        let version = context.api_version;
        let replica_id = match version >= REPLICA_STATE_VERSION_MIN {
            true => request.replica_state.replica_id,
            false => request.replica_id,
        };
        let sender = Sender::of(&request, version);
        let takes_references = sender.is_follower() && takes_references(&request.unknown_tagged_fields);
        let takes_compressed = takes_compressed(&request.unknown_tagged_fields);
        let awaits_commit = takes_references && request.session_epoch > 0 && !request.topics.is_empty();
        context.connection.is_of_follower.store(sender.is_follower(), Ordering::Relaxed);
        let header = FetchHeader {
            session_id: request.session_id,
            session_epoch: request.session_epoch,
            uses_topic_ids: version >= TOPIC_ID_VERSION_MIN,
            follower: sender.is_follower().then_some(replica_id),
            read_all_interval: read_all_interval(broker),
            now: broker.clock.monotonic(),
        };
        if !FetchSessions::is_valid_id(request.session_id) {
            return Err(Reply::message(refuse::whole(&request, version)));
        }
        let refusal = refuse::unknown_isolation(&request, version);
        // Followers have the replication quota instead.
        let quota_bytes_max = match &context.account {
            Some(account) if !sender.is_follower() => broker.quotas.fetch_bytes_max(account),
            _ => i32::MAX,
        };
        let (limits, max_wait) = limits(broker, &request, replica_id, quota_bytes_max);
        let (wanted, forgotten) = partitions_of(request, header.uses_topic_ids);
        let begun = broker.fetch_sessions.begin(header, wanted, forgotten);
        let (session, wanted) = begun.map_err(|error| respond::error_reply(broker, &context, error, 0))?;
        let targets = targets_of(broker, &context, &session, &sender, wanted);
        // Like Kafka, check the isolation level only if there is a partition to read.
        match refusal.filter(|_| targets.iter().any(|target| target.partition.is_ok())) {
            Some(refusal) => Err(Reply::message(refusal)),
            None => Ok(Self {
                broker: Arc::clone(broker),
                context,
                session,
                sender,
                targets,
                limits,
                max_wait,
                takes_references,
                takes_compressed,
                awaits_commit,
            }),
        }
    }

    fn read(&self, is_first_look: bool) -> ReadResults {
        read_all(&self.broker, &self.context, &self.sender, &self.targets, &self.limits, is_first_look)
    }

    /// How long to wait at most. A fetch that has nothing but remote partitions waits for the store, as in Kafka.
    fn wait_time(&self, reading: &ReadResults) -> Duration {
        let is_all_remote = reading.results.iter().all(|result| result.arrival.is_some());
        if reading.results.is_empty() || !is_all_remote || self.session.has_others() {
            return self.max_wait;
        }
        let remote_ms = self.broker.partitions.config().keys.remote_log.remote_fetch_max_wait_ms;
        self.max_wait.max(Duration::from_millis(remote_ms.unsigned_abs().into()))
    }

    /// Whether to respond now.
    fn is_satisfied(&self, reading: &ReadResults) -> bool {
        self.wait_time(reading).is_zero()
            || reading.is_urgent
            || self.awaits_commit && self.uncommitted(reading).next().is_none()
            || reading.bytes_available >= self.limits.bytes_min
            || !self.session.has_others() && !self.targets.iter().any(|target| target.partition.is_ok())
    }

    /// The partitions of which the sender has records beyond the high watermark, each with its end.
    fn uncommitted<'a>(
        &'a self,
        reading: &'a ReadResults,
    ) -> impl Iterator<Item = (&'a Arc<Partition>, Offset)> {
        let behind = self
            .targets
            .iter()
            .zip(&reading.results)
            .filter(|(target, result)| result.high_watermark < target.wanted.fetch_offset.0);
        behind.filter_map(|(target, _)| Some((target.partition.as_ref().ok()?, target.wanted.fetch_offset)))
    }

    /// Waits until there is enough or `max_wait` is over, then responds.
    async fn wait(mut self, first: ReadResults) -> Reply {
        if self.is_satisfied(&first) {
            return self.end_confirmed(first).await;
        }
        let mut latest = first;
        let deadline = tokio::time::Instant::now() + self.wait_time(&latest);
        let mut has_waited = false;
        loop {
            let awaited = self.awaited(&latest);
            let commit = self.awaits_commit.then(|| self.uncommitted(&latest).next()).flatten().map(
                |(partition, end)| {
                    let mut registration = Registration::for_high_watermarks(1);
                    registration.add(partition, Wanted::HighWatermark(end));
                    Box::new(registration)
                },
            );
            // The first partition's is the earliest, and ends with any download.
            let arrival = latest.results.iter_mut().find_map(|result| result.arrival.take());
            // Records are read again later, so that no log file stays open. The session notices if partitions at rest change.
            let follows_changes = self.sender.is_follower() && self.session.changes().is_some();
            let at_rest = Some(latest)
                .filter(|read| follows_changes && read.results.iter().all(PartitionResult::is_at_rest));
            let done = async {
                // With many busy partitions, one has always changed since the last read. Yield, so that other requests
                // of this thread run and the deadline is checked.
                if has_waited {
                    tokio::task::yield_now().await;
                }
                match (arrival, &commit) {
                    (Some(arrival), _) => _ = select(pin!(awaited.done()), pin!(arrival.done())).await,
                    (_, Some(commit)) => _ = select(pin!(awaited.done()), pin!(commit.done())).await,
                    (None, None) => awaited.done().await,
                }
            };
            let check = self.next_check().filter(|check| *check < deadline);
            let has_timed_out = self.wait_until(check.unwrap_or(deadline), done).await;
            let is_over = has_timed_out && check.is_none();
            has_waited = true;
            drop(awaited);
            let known = self.targets.len();
            let has_changed = self.add_changed();
            let has_lost_partition = self.targets[known..].iter().any(|target| target.partition.is_err());
            latest = at_rest.filter(|_| is_over && !has_changed).unwrap_or_else(|| self.read(false));
            self.mark_deleted(&mut latest);

            let is_turned_away = has_timed_out && latest.results.iter().any(entry::is_refusal);
            if is_over || is_turned_away || has_lost_partition || self.is_satisfied(&latest) {
                return self.end_confirmed(latest).await;
            }
        }
    }

    /// Waits for `done`. Returns true if the wait is over before: at the deadline, or at a follower's next request.
    async fn wait_until(&self, deadline: tokio::time::Instant, done: impl Future<Output = ()>) -> bool {
        let mut waited = pin!(tokio::time::timeout_at(deadline, done));
        poll_fn(|context| {
            if self.sender.is_follower() && self.context.connection.has_next_request.load(Ordering::Relaxed) {
                return Poll::Ready(true);
            }
            waited.as_mut().poll(context).map(|waited| waited.is_err())
        })
        .await
    }

    /// Like Kafka, reports partitions as unknown if their topic was deleted during the wait. Partitions that now have
    /// another leader keep their error.
    fn mark_deleted(&self, reading: &mut ReadResults) {
        for (target, result) in self.targets.iter().zip(&mut reading.results) {
            if result.error != ErrorCode::NotLeaderOrFollower {
                continue;
            }
            let is_known = target
                .topic
                .as_ref()
                .is_none_or(|topic| self.broker.partitions.topics().by_id(topic.id).is_some());
            if !is_known {
                result.error = ErrorCode::UnknownTopicOrPartition;
            }
        }
    }

    /// Adds the partitions of the session that have changed during the wait. Returns whether there are any.
    fn add_changed(&mut self) -> bool {
        let Some(changed) = self.session.take_changed() else { return false };
        let mut new = targets_of(&self.broker, &self.context, &self.session, &self.sender, changed);
        count_requests(&new);

        if self.targets.is_empty() {
            self.targets = new;
        } else {
            self.targets.append(&mut new);
        }
        true
    }

    /// The bytes that are missing: in all partitions of a session, or in the partitions that were read.
    fn awaited(&self, reading: &ReadResults) -> Awaited {
        let missing = self.limits.bytes_min.saturating_sub(reading.bytes_available);
        let missing = i64::try_from(missing).unwrap_or(i64::MAX);
        match self.session.changes() {
            Some(changes) => Awaited::Session(Arc::clone(changes), missing),
            None => Awaited::Partitions(self.register(reading, missing)),
        }
    }

    fn register(&self, reading: &ReadResults, missing: i64) -> Registration {
        let mut registration = Registration::for_bytes(missing);
        for (target, result) in self.targets.iter().zip(&reading.results) {
            let Ok(partition) = &target.partition else { continue };
            let wanted = match self.sender.is_follower() {
                true => Wanted::Appended { seen: result.log_end_offset },
                // The remote store has failed, and the result has no high watermark.
                false if result.error != ErrorCode::None => {
                    Wanted::Bytes { seen: partition.high_watermark() }
                }
                false => Wanted::Bytes { seen: Offset(result.high_watermark) },
            };
            registration.add(partition, wanted);
        }
        registration
    }

    /// Ends the request and builds the response.
    fn end(self, reading: ReadResults) -> Reply {
        let Self {
            broker, context, session, sender, mut targets, takes_references, takes_compressed, ..
        } = self;
        for (target, result) in targets.iter().zip(&reading.results) {
            match (&target.partition, u64::from(result.bytes())) {
                (Ok(partition), bytes @ 1..) if sender.is_follower() => partition.count_sent(bytes),
                (Ok(partition), bytes @ 1..) => partition.traffic.count_out(bytes),
                _ => {}
            }
        }

        let results = targets.iter_mut().zip(reading.results);
        let mut partitions: Vec<_> = results
            .map(|(target, result)| PartitionResponse::new(target, result, context.api_version))
            .collect();
        if takes_references {
            for (target, partition) in targets.iter().zip(&mut partitions) {
                let (Some(slice), Some(topic)) = (&partition.slice, &partition.state) else { continue };
                partition.packed = broker
                    .partitions
                    .zones
                    .pack((topic.id, partition.index), target.wanted.fetch_offset, slice)
                    .map(|packed| Box::new(PackedPartition::new(packed, takes_compressed)));
            }
        }

        if let Some(account) = &context.account {
            if sender.is_follower() {
                context.exempt_from_quotas();
            } else {
                let bytes = respond::size(partitions.iter());
                let wait = broker.quotas.charge_fetch(account, bytes);
                if !wait.is_zero() {
                    return match broker.fetch_sessions.end_throttled(&session) {
                        Ok(session_id) => respond::throttled_reply(&context, session_id, wait),
                        Err((error, session_id)) => {
                            respond::error_reply(&broker, &context, error, session_id)
                        }
                    };
                }
            }
        }

        let wanted = targets.iter().map(|target| &target.wanted);
        match broker.fetch_sessions.end(&session, wanted, &mut partitions, PartitionResponse::summary) {
            Ok(session_id) => {
                if sender.is_follower() && matches!(session, FetchContext::Full(_)) {
                    let of_connection = &context.connection.follower_session;
                    broker.fetch_sessions.replace_of_follower(of_connection, Some(session_id));
                }

                respond::count_cost(&broker, &context, &sender, &partitions);
                respond::reply(&broker, &context, session_id, sender.is_follower(), &mut partitions)
            }
            Err((error, session_id)) => respond::error_reply(&broker, &context, error, session_id),
        }
    }
}

/// How often a session checks all its partitions. Those at rest are otherwise not read, so their follower would seem to fall
/// behind.
fn read_all_interval(broker: &Broker) -> ReadAllInterval {
    let lag_time_max_ms = broker.config.keys.replication.replica_lag_time_max_ms;
    ReadAllInterval {
        min: READ_ALL_INTERVAL_MIN,
        max: Duration::from_millis(lag_time_max_ms.unsigned_abs() / 3),
    }
}

fn limits(
    broker: &Broker,
    request: &FetchRequest,
    replica_id: i32,
    quota_bytes_max: i32,
) -> (Limits, Duration) {
    let node_bytes_max = broker.config.keys.general.fetch_max_bytes;
    let bytes_max = request.max_bytes.min(node_bytes_max).min(quota_bytes_max);
    let is_from_consumer = replica_id < 0 && replica_id != FUTURE_LOCAL_REPLICA;
    let isolation = match request.isolation_level {
        _ if !is_from_consumer => FetchIsolation::LogEnd,
        READ_COMMITTED => FetchIsolation::TransactionCommitted,
        _ => FetchIsolation::HighWatermark,
    };
    let not_negative = |bytes: i32| u32::try_from(bytes).unwrap_or(0);
    let limits =
        Limits { bytes_max, bytes_min: not_negative(request.min_bytes.min(bytes_max)).into(), isolation };
    (limits, Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)))
}

/// The partitions that a request adds to its session, and those that it removes.
fn partitions_of(request: FetchRequest, uses_topic_ids: bool) -> (Vec<WantedPartition>, Vec<PartitionKey>) {
    let topic_key = |name: &KafkaString, id: Uuid| match uses_topic_ids {
        true => TopicKey::Id(id),
        false => TopicKey::Name(name.clone()),
    };
    let mut wanted = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in &request.topics {
        let key = topic_key(&topic.topic, topic.topic_id);
        let of_topic = topic.partitions.iter().map(|partition| wanted_partition(key.clone(), partition));
        wanted.extend(of_topic);
    }
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        let key = topic_key(&topic.topic, topic.topic_id);
        topic.partitions.iter().map(move |&index| PartitionKey { topic: key.clone(), index })
    });
    (wanted, forgotten.collect())
}

fn wanted_partition(topic: TopicKey, partition: &FetchPartition) -> WantedPartition {
    let epoch = |epoch: i32| Some(LeaderEpoch(epoch)).filter(|epoch| epoch.is_some());
    WantedPartition {
        key: PartitionKey { topic, index: partition.partition },
        fetch_offset: Offset(partition.fetch_offset),
        bytes_max: partition.partition_max_bytes,
        current_leader_epoch: epoch(partition.current_leader_epoch),
        last_fetched_epoch: epoch(partition.last_fetched_epoch),
        log_start_offset: Offset(partition.log_start_offset),
        slot: 0,
    }
}

impl PartitionResponse {
    fn summary(&self) -> PartitionSummary {
        PartitionSummary {
            has_records: self.slice.is_some(),
            has_error: self.error != ErrorCode::None,
            redirects: self.diverging.is_some() || self.preferred_replica.is_some(),
            high_watermark: self.high_watermark,
            log_start_offset: self.log_start_offset,
            is_at_end: self.is_at_end,
        }
    }
}
