//! One coordinator: a task with an inbox, a core and the partition that it writes to.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use ottla_coordinator::{Now, Reply, Token, Write, WriteId};
use ottla_io::Clock;
use ottla_log::producer_state::VerificationGuard;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_replica::{Acknowledgement, Wait};
use ottla_wire::ErrorCode;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::append::{Appender, BufferBytesMax};
use super::core::{ActionRunner, Core, Effects};
use super::gather::{Gathered, Linger};
use super::handle::{Call, Resignation, ResponseSender, ShardHandle, WeakShard, WriteMode};
use super::loader::{LoadFailure, load};
use super::loads::LoadGuard;
use super::stall::Stall;
use crate::partitions::Partition;

/// How long loading pauses while the process has too many open files.
const LOAD_PAUSE: Duration = Duration::from_millis(100);

/// Parts and settings of one coordinator.
pub(super) struct ShardOptions<C: Core> {
    /// The core, without any loaded records.
    pub(super) core: C,
    pub(super) action_runner: Arc<dyn ActionRunner<C>>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    /// Number of the codec for its batches.
    pub(super) compression_codec: i32,
    /// How long a write may take to be replicated before it fails.
    pub(super) commit_timeout: Duration,
    /// Size of a read while loading, in bytes.
    pub(super) load_bytes: u32,
    /// How long gathered writes wait for more.
    pub(super) linger: Linger,
    /// Most bytes that a buffer keeps between writes.
    pub(super) buffer_bytes_max: BufferBytesMax,
}

/// A coordinator that has not loaded its partition yet.
pub(super) struct Shard<C: Core> {
    options: ShardOptions<C>,
    inbox: mpsc::UnboundedReceiver<Call<C>>,
    resignation: Arc<Resignation>,
    loaded: watch::Sender<bool>,
    weak: WeakShard<C>,
}

impl<C: Core> Shard<C> {
    pub(super) fn new(options: ShardOptions<C>) -> (Self, ShardHandle<C>) {
        let (sender, inbox) = mpsc::unbounded_channel();
        let resignation = Arc::new(Resignation::default());
        let (loaded, is_loaded) = watch::channel(false);
        let weak = WeakShard(sender.downgrade());
        let handle = ShardHandle {
            inbox: sender,
            resignation: Arc::clone(&resignation),
            leader_epoch: options.leader_epoch,
            loaded: is_loaded,
        };
        (Self { options, inbox, resignation, loaded, weak }, handle)
    }

    /// Loads the partition and serves requests until the coordinator is signalled to stop. If loading fails, requests get
    /// `NOT_COORDINATOR`.
    pub(super) async fn run(self, load: LoadGuard) {
        let partition = self.options.partition.index();
        let loaded = self.load().await;
        drop(load);
        match loaded {
            None => {}
            Some(Err(error)) => tracing::error!(partition, %error, "{} cannot be loaded", C::NAME),
            Some(Ok(shard)) => {
                tracing::debug!(partition, "{} of a partition are loaded", C::NAME);
                shard.run().await;
            }
        }
    }

    /// Loads the partition on a blocking thread. Returns `None` if the coordinator was signalled to stop meanwhile.
    async fn load(self) -> Option<Result<LoadedShard<C>, LoadFailure>> {
        let Self { options, mut inbox, resignation, loaded, weak } = self;
        let ShardOptions { core, action_runner, clock, partition, leader_epoch, .. } = options;
        let (load_bytes, now) = (options.load_bytes, now(&*clock));
        let loading = {
            let (partition, resignation) = (Arc::clone(&partition), Arc::clone(&resignation));
            let is_wanted = move || !resignation.is_signalled();
            let pause = || std::thread::sleep(LOAD_PAUSE);
            tokio::task::spawn_blocking(move || load(&partition, core, load_bytes, now, is_wanted, pause))
        };
        tokio::pin!(loading);
        let mut early_events = Vec::new();
        let core = loop {
            tokio::select! {
                biased;
                () = resignation.signalled() => return None,
                loaded = &mut loading => match loaded {
                    Ok(core) => break core.transpose()?,
                    Err(error) => {
                        tracing::error!(%error, "loading {} has panicked", C::NAME);
                        return None;
                    }
                },
                Some(mut call) = inbox.recv() => match call.response.take() {
                    Some(response) => drop(response.send(Err(ErrorCode::CoordinatorLoadInProgress))),
                    None => early_events.push(call),
                }
            }
        };
        let core = match core {
            Ok(core) => core,
            Err(error) => return Some(Err(error)),
        };
        loaded.send_replace(true);
        let (codec, buffer_bytes_max) = (options.compression_codec, options.buffer_bytes_max);
        let appender = Appender::new(Arc::clone(&partition), leader_epoch, codec, buffer_bytes_max);
        Some(Ok(LoadedShard {
            core,
            action_runner,
            clock,
            appender,
            partition,
            commit_timeout: options.commit_timeout,
            inbox,
            early_events,
            resignation,
            weak,
            waiting: HashMap::new(),
            next_token: 0,
            uncommitted: VecDeque::new(),
            gathered: Gathered::new(options.linger),
            stall: Stall::default(),
        }))
    }
}

fn now(clock: &dyn Clock) -> Now {
    let steady = i64::try_from(clock.monotonic().as_millis()).unwrap_or(i64::MAX);
    Now { steady: Timestamp(steady), time_of_day: Timestamp(clock.now_ms()) }
}

/// A write that is in the log but not committed.
struct Uncommitted {
    id: WriteId,
    wait: Wait,
    deadline: Instant,
}

/// A coordinator that has loaded its partition.
struct LoadedShard<C: Core> {
    core: C,
    action_runner: Arc<dyn ActionRunner<C>>,
    clock: Arc<dyn Clock>,
    partition: Arc<Partition>,
    appender: Appender,
    commit_timeout: Duration,
    inbox: mpsc::UnboundedReceiver<Call<C>>,
    /// Events that arrived during loading.
    early_events: Vec<Call<C>>,
    resignation: Arc<Resignation>,
    weak: WeakShard<C>,
    /// Requests without a response so far, at most as many as there are connections.
    waiting: HashMap<Token, ResponseSender<C>>,
    next_token: u64,
    /// Oldest first.
    uncommitted: VecDeque<Uncommitted>,
    gathered: Gathered<C::Record>,
    stall: Stall,
}

impl<C: Core> LoadedShard<C> {
    fn now(&self) -> Now {
        now(&*self.clock)
    }

    async fn run(mut self) {
        let now = self.now();
        let outcome = self.core.on_loaded(now);
        self.settle(outcome, WriteMode::Immediate);
        std::mem::take(&mut self.early_events).into_iter().for_each(|call| self.handle(call));
        loop {
            let grace = self.stall.grace_left(Instant::now());
            if grace.is_none() {
                self.handle_timeouts();
            }
            let linger = self.gathered.time_left();
            if linger == Some(Duration::ZERO) {
                self.append_gathered();
            }
            let timeout = self.until_next_timeout().max(grace.unwrap_or_default());
            let sleep = tokio::time::sleep(timeout.min(linger.unwrap_or(Duration::MAX)));
            let deadline = sleep.deadline();
            tokio::select! {
                biased;
                () = self.resignation.signalled() => break,
                acknowledgement = oldest_acknowledged(&self.partition, self.uncommitted.front()),
                    if !self.uncommitted.is_empty() => self.finish_oldest_write(acknowledgement),
                call = self.inbox.recv() => match call {
                    Some(call) => self.handle(call),
                    None => break,
                },
                () = sleep => {}
            }
            self.stall.note_wake(deadline, Instant::now());
        }
        self.stop();
    }

    fn handle(&mut self, call: Call<C>) {
        self.gathered.note_request();
        if call.write_mode != WriteMode::Gathered {
            self.append_gathered();
        }
        self.next_token += 1;
        let token = Token(self.next_token);
        if let Some(response) = call.response {
            self.waiting.insert(token, response);
        }
        let now = self.now();
        let outcome = (call.handler)(&mut self.core, now, token);
        self.settle(outcome, call.write_mode);
    }

    /// Sends replies, appends records and starts actions, also those that result from the writes.
    fn settle(&mut self, outcome: C::Outcome, write_mode: WriteMode) {
        let mut outcomes = VecDeque::from([outcome]);
        while let Some(outcome) = outcomes.pop_front() {
            let Effects { replies, writes, actions } = outcome.into();
            replies.into_iter().for_each(|reply| send_reply::<C>(&mut self.waiting, reply));
            for write in writes {
                outcomes.extend(match write_mode {
                    WriteMode::Gathered => self.gather(write),
                    WriteMode::Verified(guard) => self.write(write, Some(guard)),
                    WriteMode::Immediate => self.write(write, None),
                });
            }
            for action in actions {
                Arc::clone(&self.action_runner).begin(action, &self.weak);
            }
        }
    }

    /// Appends records. Returns an outcome if they are committed at once or could not be appended.
    fn write(&mut self, mut write: Write<C::Record>, guard: Option<VerificationGuard>) -> Option<C::Outcome> {
        let now = self.now();
        let id = write.id;
        match self.appender.append(&write, guard, now.time_of_day) {
            Err(error) => Some(self.core.failed(now, id, error)),
            Ok(appended) => {
                write.records.truncate(appended.records);
                self.written(now, write, appended.base_offset, appended.end_offset)
            }
        }
    }

    /// Reports appended records to the core. Returns an outcome if they are committed at once, because the high watermark has
    /// reached `end_offset`.
    fn written(
        &mut self,
        now: Now,
        write: Write<C::Record>,
        base_offset: Offset,
        end_offset: Offset,
    ) -> Option<C::Outcome> {
        let id = write.id;
        self.core.written(now, write, base_offset);

        // In a later epoch, the high watermark may stand for the records of another leader.
        let wait = Wait { leader_epoch: self.appender.leader_epoch(), offset: end_offset };
        if self.uncommitted.is_empty() && self.partition.has_replicated(&wait) {
            return Some(self.core.committed(now, id));
        }
        let deadline = Instant::now() + self.commit_timeout;

        self.uncommitted.push_back(Uncommitted { id, wait, deadline });
        None
    }

    /// Adds records to the open batch. Returns an outcome if they cannot be written.
    fn gather(&mut self, write: Write<C::Record>) -> Option<C::Outcome> {
        let now = self.now();
        let mut gathered = self.appender.gather(&write, self.gathered.is_empty(), now.time_of_day);
        if gathered == Ok(false) {
            self.append_gathered();
            gathered = self.appender.gather(&write, true, now.time_of_day);
        }
        match gathered {
            Ok(_) => {
                self.gathered.push(write, self.inbox.len());
                None
            }
            Err(error) => Some(self.core.failed(now, write.id, error)),
        }
    }

    /// Appends the open batch.
    fn append_gathered(&mut self) {
        let writes = self.gathered.take();
        if writes.is_empty() {
            return;
        }
        let now = self.now();
        let appended = self.appender.append_gathered(now.time_of_day);
        let mut next_offset = appended.map_or(Offset::NONE, |(base_offset, _)| base_offset);
        for write in writes {
            let (base_offset, id) = (next_offset, write.id);
            next_offset += write.records.len() as i64;
            let outcome = match appended {
                Ok((_, end_offset)) => self.written(now, write, base_offset, end_offset),
                Err(error) => Some(self.core.failed(now, id, error)),
            };
            if let Some(outcome) = outcome {
                self.settle(outcome, WriteMode::Immediate);
            }
        }
    }

    /// Reports to the core that the oldest uncommitted write is committed or has failed.
    fn finish_oldest_write(&mut self, acknowledgement: Acknowledgement) {
        self.append_gathered();
        let Some(write) = self.uncommitted.pop_front() else { return };
        let now = self.now();
        let outcome = match acknowledgement {
            // Too few replicas for the next write, but all replicas that could become leader have this one.
            Acknowledgement::Done | Acknowledgement::NotEnoughReplicas => self.core.committed(now, write.id),
            Acknowledgement::Pending => self.core.failed(now, write.id, ErrorCode::RequestTimedOut),
            Acknowledgement::Lost => self.core.failed(now, write.id, ErrorCode::NotLeaderOrFollower),
        };
        self.settle(outcome, WriteMode::Immediate);
    }

    /// Handles timeouts, but first the requests in the inbox: if the coordinator was delayed, one of them may be the heartbeat of
    /// a member whose session seems to have expired.
    fn handle_timeouts(&mut self) {
        if !self.is_due() {
            return;
        }
        for _ in 0..self.inbox.len() {
            let Ok(call) = self.inbox.try_recv() else { break };
            self.handle(call);
        }
        while self.is_due() {
            self.append_gathered();
            let now = self.now();
            let outcome = self.core.handle_timeout(now);
            self.settle(outcome, WriteMode::Immediate);
            self.delete_old_records();
        }
    }

    /// Deletes the records that the core no longer needs.
    fn delete_old_records(&mut self) {
        let Some(offset) = self.core.take_cut() else { return };
        if let Err(error) = self.partition.delete_records_below(offset.0) {
            let partition = self.partition.index();
            tracing::warn!(partition, %offset, %error, "old records of {} cannot be deleted", C::NAME);
        }
    }

    fn is_due(&self) -> bool {
        self.core.poll_timeout().is_some_and(|due| due <= self.now().steady)
    }

    fn until_next_timeout(&self) -> Duration {
        const LONG: Duration = Duration::from_secs(3600);
        let Some(due) = self.core.poll_timeout() else { return LONG };
        let wait = due.0.saturating_sub(self.now().steady.0);
        // The clock rounds down to milliseconds. One more makes sure that the timeout is due on waking.
        Duration::from_millis(u64::try_from(wait).unwrap_or(0) + 1).min(LONG)
    }

    /// Responds to all waiting requests, also those in the inbox, that this is no longer the coordinator.
    fn stop(mut self) {
        self.inbox.close();
        for reply in self.core.on_unloaded() {
            send_reply::<C>(&mut self.waiting, reply);
        }
        while let Ok(call) = self.inbox.try_recv() {
            if let Some(response) = call.response {
                let _ = response.send(Err(ErrorCode::NotCoordinator));
            }
        }
    }
}

/// Sends a reply, unless the client has disconnected.
fn send_reply<C: Core>(waiting: &mut HashMap<Token, ResponseSender<C>>, reply: Reply<C::Response>) {
    if let Some(response) = waiting.remove(&reply.token) {
        let _ = response.send(Ok(reply.response));
    }
}

/// Waits until the oldest write is replicated, has timed out, or the partition has another leader.
async fn oldest_acknowledged(partition: &Arc<Partition>, oldest: Option<&Uncommitted>) -> Acknowledgement {
    let Some(oldest) = oldest else { return Acknowledgement::Pending };
    let timeout = oldest.deadline.saturating_duration_since(Instant::now());
    partition.wait_for(oldest.wait, timeout).await
}
