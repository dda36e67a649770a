//! A fetcher: copies partitions from one broker, with one request at a time.

mod references;
mod tiered;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_replica::{
    Answer, FetchPosition, FetchSession, FetchTarget, Follower, FollowerLog, LeaderBounds, Step,
    TopicIdPartition,
};
use ottla_wire::ErrorCode;
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, PartitionData, ReplicaState};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::{RequestBody, ResponseBody};

use super::{Change, Inbox, Partition, Partitions};
use crate::internode::Line;
use crate::io_pool::{BULK_BYTES, make_way, signalled};
use crate::partitions::flush_all;
use crate::partitions::follow::FollowError;

/// How often all partitions are looked at, not only those of the last response: retention may have raised a log start offset.
const CHECK_ALL_INTERVAL_MS: i64 = 5_000;

/// With many partitions, each adds this much to the interval.
const CHECK_ALL_PACE_MS: i64 = 10;

/// How soon a partition is looked at again that is throttled or has no room.
const PAUSE_MS: i64 = 50;

/// For how long the first records of new logs may delay the other partitions of a response, since each needs syncs. The remaining
/// new logs pause for as long, while the background thread goes on syncing them.
const NEW_LOGS_MS: i64 = 50;

/// How often partitions that serve clients in place of their leader learn that they are still current.
const NOTE_CURRENT_INTERVAL_MS: i64 = 250;

/// Parameters of a fetcher.
pub struct FetcherOptions {
    /// The broker to copy from.
    pub source: i32,
    pub partitions: Weak<Partitions>,
    pub line: Box<dyn Line>,
    pub inbox: Arc<Inbox>,
}

/// A partition that is being copied.
struct Followed {
    partition: Arc<Partition>,
    follower: Follower,
    /// The partition's `fetcher_turn` when it was assigned to this fetcher.
    turn: u32,
    /// Whether it had all replicated records after the last response. It is not throttled then.
    is_in_sync: bool,
    /// Whether the last response had no error for it, and left it with all committed records.
    is_current: bool,
    /// Whether its log has had a record, or needs no sync for the first one.
    is_anchored: bool,
    /// When it may be fetched again after it has made way for other partitions.
    resumes: Timestamp,
    /// Whether its log may have records that must be flushed before a fetch acknowledges them.
    awaits_flush: bool,
    /// The start of its log after the last step, which saves the next request a lock.
    log_start: Option<Offset>,
}

impl Followed {
    fn epoch(&self) -> LeaderEpoch {
        self.follower.position().leader_epoch
    }

    /// What to fetch now, or else when to look again: `None` before new metadata.
    fn target(&mut self, now: Timestamp) -> Result<FetchTarget, Option<Timestamp>> {
        let log_start = self.log_start.take();
        let due = self.follower.due().map(|due| due.max(self.resumes));
        if due.is_none_or(|due| due > now) {
            return Err(due);
        }
        let is_paused = !self.is_in_sync && self.partition.is_throttled() || self.partition.with_directory(|directory| directory.is_exhausted())
            // The background thread tries again.
            || self.awaits_flush && self.partition.must_flush();
        if is_paused {
            return Err(Some(Timestamp(now.0 + PAUSE_MS)));
        }
        Ok(FetchTarget {
            position: self.follower.position(),
            log_start: log_start.unwrap_or_else(|| self.partition.log_start_offset()),
        })
    }
}

/// Partitions that are left out of requests for a while.
#[derive(Default)]
struct Resting {
    partitions: BTreeSet<(Timestamp, TopicIdPartition)>,
}

impl Resting {
    /// The target of a partition, if it is followed and need not rest.
    fn target(
        &mut self,
        id: TopicIdPartition,
        followed: &mut Followed,
        now: Timestamp,
    ) -> Option<FetchTarget> {
        followed.target(now).map_err(|due| self.partitions.extend(due.map(|due| (due, id)))).ok()
    }

    fn next_due(&self) -> Option<Timestamp> {
        self.partitions.first().map(|(due, _)| *due)
    }

    fn take_due(&mut self, now: Timestamp) -> Option<TopicIdPartition> {
        self.next_due().filter(|due| *due <= now)?;
        self.partitions.pop_first().map(|(_, id)| id)
    }
}

/// What the fetcher does next.
pub enum Next {
    Ask(Box<FetchRequest>),
    /// Wait until this time, or for the next message if there is none.
    Rest(Option<Timestamp>),
    Stop,
}

pub struct Fetcher {
    options: FetcherOptions,
    followed: HashMap<TopicIdPartition, Followed>,
    session: FetchSession,
    /// Partitions whose fetch position may have changed since the last request.
    changed: Vec<TopicIdPartition>,
    resting: Resting,
    /// Partitions that were truncated since the last request. They share a checkpoint.
    truncated: Vec<Arc<Partition>>,
    /// The partitions of a response that must be flushed, each with its end.
    unflushed: Vec<(Arc<Partition>, Offset)>,
    /// When the positions of all partitions were last looked at.
    all_checked: Option<Timestamp>,
    /// From when on it takes references to the store in place of bytes; `None` for never.
    references_from: Option<Timestamp>,
    /// When its partitions were last noted as current.
    current_noted: Option<Timestamp>,
}

impl Fetcher {
    pub fn new(options: FetcherOptions) -> Self {
        Self {
            options,
            followed: HashMap::new(),
            session: FetchSession::default(),
            changed: Vec::new(),
            resting: Resting::default(),
            truncated: Vec::new(),
            unflushed: Vec::new(),
            all_checked: None,
            references_from: None,
            current_noted: None,
        }
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn inbox(&self) -> Arc<Inbox> {
        Arc::clone(&self.options.inbox)
    }

    /// Copies until it is stopped.
    pub(super) async fn run(mut self) {
        let inbox = Arc::clone(&self.options.inbox);
        tokio::select! {
            biased;
            () = signalled(inbox.stopped.notified()) => {}
            () = self.copy() => {}
        }
    }

    async fn copy(&mut self) {
        loop {
            match self.next_step() {
                Next::Stop => return,
                Next::Rest(until) => self.rest(until).await,
                Next::Ask(request) => self.ask(*request).await,
            }
        }
    }

    async fn rest(&mut self, until: Option<Timestamp>) {
        const LONG: Duration = Duration::from_secs(3600);
        let now = self.options.partitions.upgrade().map(|partitions| partitions.replication.now());
        let wait = match (until, now) {
            (Some(until), Some(now)) => Duration::from_millis(u64::try_from(until - now).unwrap_or(0)),
            _ => LONG,
        };
        let _ = tokio::time::timeout(wait, self.options.inbox.notify.notified()).await;
    }

    /// Handles messages, and returns what to do next.
    pub fn next_step(&mut self) -> Next {
        let Some(partitions) = self.options.partitions.upgrade() else { return Next::Stop };
        let changes = std::mem::take(&mut *self.options.inbox.state.lock()).changes;
        let now = partitions.replication.now();
        let config = partitions.config();
        let keys = &config.keys.replication;
        let added = changes.iter().filter(|change| matches!(change, Change::Follow { .. })).count();
        if added > 0 {
            tracing::info!(
                source = self.options.source,
                partitions = added,
                "started to replicate partitions"
            );
        }
        for change in changes {
            match change {
                Change::Follow { partition, epoch, turn } => {
                    self.changed.push(partition.id());
                    self.follow(partition, (epoch, turn), now, keys.replica_fetch_backoff_ms.into());
                }
                Change::Forget(partition) => {
                    self.changed.push(partition);
                    self.followed.remove(&partition);
                }
            }
        }
        for partition in self.truncated.drain(..) {
            if let Err(error) = partition.checkpoint_truncation() {
                partition.directory().report(&error);
            }
        }
        let request = self.request(now, keys.replica_fetch_max_bytes);
        let due = self.resting.next_due();
        if self.session.partitions() == 0 {
            // The request is not sent, so the source still has the old partitions.
            self.session.handle_failure();
            return Next::Rest(due);
        }
        // A partition that rests should not also wait for the records of the others.
        let rest_ms = due.map_or(i32::MAX, |due| i32::try_from(due - now).unwrap_or(i32::MAX).max(1));
        let broker_epoch = partitions.broker_epoch.load(std::sync::atomic::Ordering::Acquire);
        Next::Ask(Box::new(FetchRequest {
            replica_state: ReplicaState {
                replica_id: partitions.node_id,
                replica_epoch: broker_epoch,
                ..ReplicaState::default()
            },
            max_wait_ms: keys.replica_fetch_wait_max_ms.min(rest_ms),
            min_bytes: keys.replica_fetch_min_bytes,
            max_bytes: keys.replica_fetch_response_max_bytes,
            unknown_tagged_fields: self.reference_fields(&partitions, now),
            ..request
        }))
    }

    /// The next request of the session. It usually looks only at partitions that may have changed: with many partitions, looking
    /// at all would cost more than copying the records of the few busy ones.
    fn request(&mut self, now: Timestamp, bytes_max: i32) -> FetchRequest {
        let Self { followed, session, changed, resting, .. } = self;
        let interval_ms = CHECK_ALL_INTERVAL_MS.max(CHECK_ALL_PACE_MS * followed.len() as i64);
        if session.has_begun() && self.all_checked.is_some_and(|checked| now - checked < interval_ms) {
            changed.extend(std::iter::from_fn(|| resting.take_due(now)));
            changed.sort_unstable();
            changed.dedup();
            let target =
                |id| (id, followed.get_mut(&id).and_then(|followed| resting.target(id, followed, now)));
            return session.request_changed(changed.drain(..).map(target), bytes_max);
        }
        self.all_checked = Some(now);
        changed.clear();
        resting.partitions.clear();
        let targets =
            followed.iter_mut().filter_map(|(id, followed)| Some((*id, resting.target(*id, followed, now)?)));
        session.request(targets.collect(), bytes_max)
    }

    fn follow(
        &mut self,
        partition: Arc<Partition>,
        (epoch, turn): (LeaderEpoch, u32),
        now: Timestamp,
        backoff_ms_max: i64,
    ) {
        // The fetcher before may still be appending.
        drop(partition.copying.lock());
        let started = partition.as_follower(epoch, |log| Follower::new(now, epoch, backoff_ms_max, log));
        // On an error the metadata have changed, and this fetcher or another will get a new message.
        let Ok((follower, first)) = started else { return };
        let id = partition.id();
        tracing::debug!(topic = %partition.topic().name, partition = partition.index(), source = self.options.source, %epoch,
            offset = %follower.position().offset, "following");
        let awaits_flush = partition.must_flush();
        self.followed.insert(
            id,
            Followed {
                partition,
                follower,
                turn,
                is_in_sync: false,
                // A partition that stays in the session over a new epoch is in no response until it has news.
                is_current: true,
                is_anchored: false,
                resumes: now,
                awaits_flush,
                log_start: None,
            },
        );
        if let Some(first) = first {
            self.apply_step(id, &first, &[], now);
        }
    }

    /// Sends a Fetch request, and appends the records of the response.
    pub async fn ask(&mut self, request: FetchRequest) {
        let mut sent = self.send(request.into()).await;
        let Some(partitions) = self.options.partitions.upgrade() else { return };
        if let Some(ResponseBody::Fetch(response)) = sent.as_mut().filter(|_| self.references_from.is_some())
        {
            Box::pin(self.fill_gaps(&partitions, response)).await;
        }
        let now = partitions.replication.now();
        let answered = match sent {
            Some(ResponseBody::Fetch(response)) => {
                self.session.handle_response(&response).map(|()| response).map_err(|error| error.name())
            }
            _ => {
                self.session.handle_failure();
                Err("the broker cannot be reached")
            }
        };
        match answered {
            Ok(response) => self.handle(&partitions, response, now).await,
            Err(error) => {
                tracing::debug!(source = self.options.source, error, "a fetch failed");
                for followed in
                    self.followed.values_mut().filter(|followed| followed.follower.due().is_some())
                {
                    followed.follower.handle_failure(now);
                }
                // With a backoff of 0 and a failure that comes at once, the task would never end its turn.
                tokio::task::yield_now().await;
            }
        }
    }

    /// Sends a request and waits for its response. A new leader's producers wait until the fetcher copies their partition, so a
    /// request that waits for records is hurried then.
    async fn send(&mut self, request: RequestBody) -> Option<ResponseBody> {
        let FetcherOptions { source, line, inbox, .. } = &mut self.options;
        let hurry = pin!(inbox.has_new_partition());
        line.ask(request, hurry)
            .await
            .inspect_err(|error| tracing::debug!(source, %error, "a request failed"))
            .ok()
    }

    async fn handle(&mut self, partitions: &Partitions, response: FetchResponse, now: Timestamp) {
        let (mut out_of_range, mut moved) = (Vec::new(), Vec::new());
        let mut copied = 0;
        for topic in response.responses {
            for data in &topic.partitions {
                if copied >= BULK_BYTES {
                    copied = 0;
                    make_way().await;
                }
                copied += data.records.as_ref().map_or(0, |records| records.len());
                let id = TopicIdPartition { topic: topic.topic_id, partition: data.partition_index };
                let Some(position) = self.session.sent(&id).map(|target| target.position) else { continue };
                self.changed.push(id);
                if self.makes_way(partitions, id, data, now) {
                    continue;
                }
                let is_moved = data.error_code == ErrorCode::OffsetMovedToTieredStorage.number();
                let log_start = Offset(data.log_start_offset);
                match self.handle_partition(id, &position, data, now) {
                    Some(Step::AskBounds) => out_of_range.push(id),
                    Some(Step::Wait) if is_moved => moved.push((id, log_start)),
                    _ => {}
                }
            }
        }
        self.note_current(partitions, now);
        self.flush(now).await;
        for id in out_of_range {
            self.fetch_leader_bounds(id, now).await;
        }
        let began = partitions.replication.now();
        for (id, log_start) in moved {
            // Each takes requests and syncs. The others come again with their next fetch, after the partitions that are in sync.
            if partitions.replication.now() - began >= NEW_LOGS_MS {
                break;
            }
            Box::pin(self.start_behind_remote(partitions, id, log_start)).await;
        }
    }

    /// A response leaves out the partitions without news, so it speaks for all that are in the session.
    fn note_current(&mut self, partitions: &Partitions, now: Timestamp) {
        let is_recent = self.current_noted.is_some_and(|noted| now - noted < NOTE_CURRENT_INTERVAL_MS);
        if self.references_from.is_none() || is_recent {
            return;
        }

        self.current_noted = Some(now);
        let until = partitions.current_until();
        for (id, followed) in &self.followed {
            if followed.is_current && self.session.sent(id).is_some() {
                followed.partition.note_current(until);
            }
        }
    }

    async fn flush(&mut self, now: Timestamp) {
        if self.unflushed.is_empty() {
            return;
        }
        let unflushed = std::mem::take(&mut self.unflushed);
        // The directory has logged a failure.
        for ((partition, _), flushed) in unflushed.iter().zip(flush_all(&unflushed, now).await) {
            if let Some(followed) = self.followed.get_mut(&partition.id()) {
                followed.awaits_flush = flushed.is_err();
            }
        }
    }

    /// Whether the first records of a new log are left for a later request, since the response that came at `came` has already
    /// taken long.
    fn makes_way(
        &mut self,
        partitions: &Partitions,
        id: TopicIdPartition,
        data: &PartitionData,
        came: Timestamp,
    ) -> bool {
        if data.records.as_ref().is_none_or(|records| records.is_empty()) {
            return false;
        }

        let Some(followed) = self.followed.get_mut(&id).filter(|followed| !followed.is_anchored) else {
            return false;
        };
        let now = partitions.replication.now();
        followed.is_anchored =
            now - came < NEW_LOGS_MS || followed.partition.with_log(|log| log.is_anchored());
        if !followed.is_anchored {
            followed.resumes = Timestamp(now.0 + NEW_LOGS_MS);
        }
        !followed.is_anchored
    }

    fn handle_partition(
        &mut self,
        id: TopicIdPartition,
        position: &FetchPosition,
        data: &PartitionData,
        now: Timestamp,
    ) -> Option<Step> {
        let followed = self.followed.get_mut(&id)?;
        let answer = answer_of(data);
        if answer.error != ErrorCode::None {
            let (topic, error) = (&followed.partition.topic().name, answer.error.name());
            tracing::debug!(%topic, partition = id.partition, ?position, error, "the leader refused a fetch");
        }
        let (epoch, follower) = (followed.epoch(), &mut followed.follower);
        let step =
            followed.partition.as_follower(epoch, |log| follower.handle_answer(now, position, &answer, log));
        let Ok(step) = step else {
            self.followed.remove(&id);
            return None;
        };
        let records = data.records.as_deref().unwrap_or_default();
        followed.partition.count_copied(records.len() as u64);
        self.apply_step(id, &step, records, now);
        if let Some(followed) = self.followed.get_mut(&id) {
            followed.is_in_sync = followed.follower.position().offset >= answer.high_watermark;
            followed.is_current = followed.is_in_sync && answer.error == ErrorCode::None;
        }
        Some(step)
    }

    /// Applies a step of the follower, and continues at the new end of the log.
    fn apply_step(&mut self, id: TopicIdPartition, step: &Step, records: &[u8], now: Timestamp) {
        let Some(followed) = self.followed.get_mut(&id) else { return };
        let epoch = followed.epoch();
        let Followed { partition, follower, log_start, turn, .. } = followed;
        if let Step::Truncate(_) | Step::StartAt(_) = step {
            self.truncated.push(Arc::clone(partition));
            tracing::debug!(topic = %partition.topic().name, partition = id.partition, ?step, "truncating a log that diverges from its leader's");
        }

        let taken =
            partition.lock_for_fetcher(*turn).ok_or(FollowError::NotFollowing(epoch)).and_then(|_copying| {
                if !records.is_empty() {
                    partition.replication.metrics.bytes_in.add(records.len() as u64);
                }
                partition.apply_step(epoch, step, records, partition.replication.wall_time(), |log| {
                    follower.resume(log);
                    *log_start = Some(log.log_start());
                })
            });

        match taken {
            Ok(end) => self.unflushed.extend(end.map(|end| (Arc::clone(partition), end))),
            Err(FollowError::NotFollowing(_)) => drop(self.followed.remove(&id)),
            // The directory logs it once.
            Err(FollowError::NoRoom) => drop(follower.handle_failure(now)),
            Err(error) => {
                let (topic, number) = (&partition.topic().name, id.partition);
                // The directory logs a lack of descriptors once.
                if !error.storage().is_some_and(|error| error.is_out_of_files()) {
                    tracing::error!(%topic, partition = number, %error, "cannot replicate a partition from its leader");
                }
                if let Some(error) = error.storage() {
                    partition.report_failure(error);
                }
                follower.handle_failure(now);
            }
        }
    }

    /// Gets the start and end offset of the leader's log, since the fetch offset was out of range.
    async fn fetch_leader_bounds(&mut self, id: TopicIdPartition, now: Timestamp) {
        const EARLIEST: i64 = -2;
        const LATEST: i64 = -1;
        let Some(followed) = self.followed.get(&id) else { return };
        let (epoch, partition) = (followed.epoch(), Arc::clone(&followed.partition));
        let log_end = self.leader_offset(&partition, epoch, LATEST).await;
        let log_start = self.leader_offset(&partition, epoch, EARLIEST).await;
        let Some(followed) = self.followed.get_mut(&id) else { return };
        let (Some(log_start), Some(log_end)) = (log_start, log_end) else {
            followed.follower.handle_failure(now);
            return;
        };
        let bounds = LeaderBounds { log_start, log_end };
        let follower = &mut followed.follower;
        if let Ok(step) = partition.as_follower(epoch, |log| follower.handle_bounds(now, bounds, log)) {
            self.apply_step(id, &step, &[], now);
        }
    }

    async fn leader_offset(
        &mut self,
        partition: &Partition,
        epoch: LeaderEpoch,
        timestamp: i64,
    ) -> Option<Offset> {
        let asked = ListOffsetsPartition {
            partition_index: partition.index(),
            current_leader_epoch: epoch.0,
            timestamp,
            ..ListOffsetsPartition::default()
        };
        let topic = ListOffsetsTopic {
            name: partition.topic().name.clone(),
            partitions: vec![asked],
            ..ListOffsetsTopic::default()
        };
        let replica_id = self.options.partitions.upgrade()?.node_id;
        let request = ListOffsetsRequest { replica_id, topics: vec![topic], ..ListOffsetsRequest::default() };
        let Some(ResponseBody::ListOffsets(response)) = self.send(request.into()).await else {
            return None;
        };
        let answer = response.topics.first()?.partitions.first()?;
        (answer.error_code == 0).then_some(Offset(answer.offset)).filter(|offset| offset.is_some())
    }
}

fn answer_of(data: &PartitionData) -> Answer {
    let diverging = &data.diverging_epoch;
    Answer {
        error: ErrorCode::from_number(data.error_code).unwrap_or(ErrorCode::UnknownServerError),
        diverging: (diverging.end_offset >= 0)
            .then_some((LeaderEpoch(diverging.epoch), Offset(diverging.end_offset))),
        high_watermark: Offset(data.high_watermark),
        log_start: Offset(data.log_start_offset),
    }
}
