//! A share partition that this node leads. It connects the state machine [`SharePartition`] with requests, the log and the share
//! coordinator.

mod retired;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_coordinator::Token;
use ottla_io::Clock;
use ottla_log::log::FetchIsolation;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_share::{
    Acknowledgement, AcquireMode, AcquireRequest, DeadLetters, Outcome, Request, Response, SharePartition,
    StateBatch, StatePartition, StateWrite, StoredState, leader_error,
};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use self::retired::Use;
use super::dead_letters::{DeadLetterWriter, Source};
use super::read::{READ_BYTES_MAX, acquired_batches, read_records};
use super::settings::ShareSettings;
use super::{Fetched, SharePartitionManager, ShareStates};
use crate::partitions::{Found, Partition, PartitionRead, Read, Reader, TimestampAnswer};

/// Dead letters that fail for less than this are not logged: a leader may be changing.
const QUIET_FAILURE_MS: i64 = 1000;

/// The member of a fetch, and what it may acquire in a partition.
#[derive(Debug, Clone, Copy)]
pub struct FetchLimits<'a> {
    pub member: &'a KafkaString,
    pub mode: AcquireMode,
    /// Preferred number of records in a batch.
    pub batch_size: i64,
    pub records_max: i64,
    pub bytes_max: u32,
}

enum Phase {
    /// The state is being read from the share coordinator.
    Loading,
    Serving(Box<SharePartition>),
    /// Unusable. If this node still leads the partition, the next request opens a new share partition.
    Closed(ErrorCode),
}

struct Inner {
    phase: Phase,
    usage: Use,
    /// The last state of a retired share partition that is closed, if it has delays.
    delays: Option<Box<SharePartition>>,
    /// Since when dead letters fail.
    failing_since: Option<Timestamp>,
    settings: ShareSettings,
    /// Requests whose acknowledgements are not stored yet.
    waiting: HashMap<Token, oneshot::Sender<Result<(), ErrorCode>>>,
    next_token: u64,
    /// Fetches that wait for an available record.
    fetches: Vec<Arc<Notify>>,
    /// Counts events after which waiting fetches should try again.
    change: u64,
    /// When the timer task wakes.
    timer_at: Option<Timestamp>,
}

/// A share partition that this node leads.
pub struct LedSharePartition {
    key: StatePartition,
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    states: Arc<ShareStates>,
    dead_letters: Arc<DeadLetterWriter>,
    clock: Arc<dyn Clock>,
    inner: Mutex<Inner>,
    /// Wakes the timer task when a lock, delay or pause ends before `timer_at`, or to end the task.
    timer: Notify,
}

impl fmt::Debug for LedSharePartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LedSharePartition").field("key", &self.key).finish_non_exhaustive()
    }
}

impl LedSharePartition {
    /// Starts to load the state from the share coordinator. `retired` is the share partition that this one replaces. Needs an
    /// async runtime.
    pub(super) fn open(
        manager: &SharePartitionManager,
        key: StatePartition,
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        settings: ShareSettings,
        retired: Option<Arc<Self>>,
    ) -> Arc<Self> {
        let inner = Inner {
            phase: Phase::Loading,
            usage: Use::Active,
            delays: None,
            failing_since: None,
            settings,
            waiting: HashMap::new(),
            next_token: 0,
            fetches: Vec::new(),
            change: 0,
            timer_at: None,
        };
        let opened = Arc::new(Self {
            key,
            partition,
            leader_epoch,
            states: Arc::clone(&manager.states),
            dead_letters: Arc::clone(&manager.dead_letters),
            clock: Arc::clone(&manager.clock),
            inner: Mutex::new(inner),
            timer: Notify::new(),
        });
        crate::io_pool::spawn(Arc::clone(&opened).run(retired));
        opened
    }

    fn now(&self) -> Timestamp {
        Timestamp(i64::try_from(self.clock.monotonic().as_millis()).unwrap_or(i64::MAX))
    }

    /// Loads the state, and then ends expired locks, delays and pauses until the share partition is closed.
    async fn run(self: Arc<Self>, retired: Option<Arc<Self>>) {
        let delays = match retired {
            Some(retired) => retired.hand_over().await,
            None => None,
        };
        match self.load().await {
            Ok(mut core) => {
                if let Some(former) = delays {
                    core.continue_delays(self.now(), &former);
                }
                let mut inner = self.inner.lock();
                if matches!(inner.phase, Phase::Loading) {
                    core.set_limits(inner.settings.limits);
                    inner.phase = Phase::Serving(Box::new(core));
                }
                inner.wake_fetches();
            }
            Err(error) => {
                tracing::warn!(group = %self.key.group_id, partition = ?self.key, %error, "a share partition cannot be loaded");
                return self.close(error);
            }
        }
        while let Some(wait) = self.handle_timeout() {
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = self.timer.notified() => {}
            }
        }
    }

    async fn load(&self) -> Result<SharePartition, ErrorCode> {
        let request = Request::Read { leader_epoch: self.leader_epoch.0 };
        let response = self.states.ask(&self.key, &request).await;
        let stored = match response {
            Response::Read(state) if state.error_code == 0 => StoredState {
                state_epoch: state.state_epoch,
                start_offset: Some(Offset(state.start_offset)).filter(|offset| offset.is_some()),
                batches: state.state_batches.iter().map(StateBatch::from).collect(),
            },
            failed => return Err(leader_error(failed.error())),
        };
        let settings = self.inner.lock().settings;
        let first_offset = match stored.start_offset {
            Some(offset) => offset,
            None => self.first_offset(settings)?,
        };
        Ok(SharePartition::new(self.now(), settings.limits, self.leader_epoch, &stored, first_offset))
    }

    /// The start offset of a group that has not consumed yet.
    fn first_offset(&self, settings: ShareSettings) -> Result<Offset, ErrorCode> {
        let query = settings.start_query(Timestamp(self.clock.now_ms()));
        let isolation = Some(FetchIsolation::HighWatermark);
        let result = self.partition.offset_for_timestamp(query, isolation, Some(self.leader_epoch));
        match result.map_err(|error| error.code())? {
            TimestampAnswer::Found(found) => Ok(found.offset),
            // All records are older.
            TimestampAnswer::Nothing => Ok(self.partition.high_watermark()),
            TimestampAnswer::NotAvailable => Err(ErrorCode::OffsetNotAvailable),
        }
    }

    /// Ends expired locks, delays and pauses. Returns the time until the next one ends; none if the share partition is closed.
    fn handle_timeout(self: &Arc<Self>) -> Option<Duration> {
        /// The wait without locks. A new lock wakes the timer.
        const LONG: Duration = Duration::from_secs(3600);
        let now = self.now();
        let mut inner = self.inner.lock();
        let Phase::Serving(core) = &mut inner.phase else { return None };
        let outcome = core.handle_timeout(now);
        let next = core.poll_timeout();
        self.settle(&mut inner, outcome);
        inner.timer_at = next;
        let wait = next.map(|next| Duration::from_millis((next.0 - now.0).max(1).unsigned_abs()));
        Some(wait.unwrap_or(LONG).min(LONG))
    }

    /// Whether it is open and the node still leads the partition in the same leader epoch.
    pub(super) fn is_current(&self) -> bool {
        let is_open = !matches!(self.inner.lock().phase, Phase::Closed(_));
        is_open && self.is_of_leader()
    }

    /// Whether the node still leads the partition in the same leader epoch.
    pub(super) fn is_of_leader(&self) -> bool {
        self.partition.leader_epoch() == Some(self.leader_epoch)
    }

    /// How many records wait for dead letters whose last attempt has failed.
    pub(super) fn dead_letters_blocked(&self) -> i64 {
        let inner = self.inner.lock();
        match &inner.phase {
            Phase::Serving(core) if inner.failing_since.is_some() => core.dead_letters_owed(),
            _ => 0,
        }
    }

    pub(super) fn group(&self) -> &KafkaString {
        &self.key.group_id
    }

    pub fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Changes the settings of the group.
    pub(super) fn configure(&self, settings: ShareSettings) {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.settings != settings {
            inner.settings = settings;
            if let Phase::Serving(core) = &mut inner.phase {
                core.set_limits(settings.limits);
                self.wake_timer(core.poll_timeout(), inner.timer_at);
            }
        }
    }

    /// Reads the log and acquires available records for a member.
    ///
    /// # Errors
    /// The share partition is closed, or the log cannot be read.
    pub fn fetch(self: &Arc<Self>, limits: &FetchLimits<'_>) -> Result<Fetched, ErrorCode> {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.usage != Use::Active {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let (change, isolation) = (inner.change, inner.settings.isolation);
        loop {
            let core = match &mut inner.phase {
                Phase::Loading => return Ok(Fetched::Nothing { change, seen: None }),
                Phase::Closed(error) => return Err(*error),
                Phase::Serving(core) if !core.can_acquire() => {
                    return Ok(Fetched::Nothing { change, seen: None });
                }
                Phase::Serving(core) => core,
            };
            let (read, fetch_offset) = self.read_log(core, isolation, limits.bytes_max)?;
            let seen = Some(read.high_watermark);
            let Some(read) = read_records(read)? else {
                return Ok(Fetched::Nothing { change, seen });
            };
            let request = AcquireRequest {
                member: limits.member,
                mode: limits.mode,
                batch_size: limits.batch_size,
                records_max: limits.records_max,
                fetch_offset,
            };
            let (acquired, outcome) = core.acquire(self.now(), &request, &read.batches);
            self.wake_timer(core.poll_timeout(), inner.timer_at);
            // Records of aborted transactions are skipped, so the next read may find more.
            let has_advanced = core.next_fetch_offset() > fetch_offset;
            self.settle(inner, outcome);
            if !acquired.is_empty() {
                return Ok(Fetched::Records { records: acquired_batches(read.bytes, &acquired), acquired });
            }
            if !has_advanced {
                return Ok(Fetched::Nothing { change, seen });
            }
        }
    }

    /// The result for a fetch that is full already.
    pub fn nothing(&self) -> Fetched {
        Fetched::Nothing { change: self.inner.lock().change, seen: Some(self.partition.high_watermark()) }
    }

    /// How many bytes a fetch could read now.
    pub fn bytes_there(&self, bytes_max: u32) -> u32 {
        let mut guard = self.inner.lock();
        let isolation = guard.settings.isolation;
        let Phase::Serving(core) = &mut guard.phase else { return 0 };
        if !core.can_acquire() {
            return 0;
        }
        match self.read_log(core, isolation, bytes_max) {
            Ok((PartitionRead { found: Found::Records { read, .. }, .. }, _)) => {
                read.slice.map_or(0, |slice| slice.len)
            }
            Ok((PartitionRead { found: Found::Pending(_), .. }, _)) => 0,
            // Lets the fetch run, which then returns the error.
            _ => u32::MAX,
        }
    }

    /// Reads from the first available record, or from the log start offset if that has moved above it. Also returns the offset.
    fn read_log(
        &self,
        core: &mut SharePartition,
        isolation: FetchIsolation,
        bytes_max: u32,
    ) -> Result<(PartitionRead, Offset), ErrorCode> {
        let read = |offset| {
            self.partition.read(&Read {
                reader: Reader::OfLeader,
                offset,
                bytes_max: bytes_max.min(READ_BYTES_MAX),
                min_one_message: true,
                isolation,
                current_leader_epoch: Some(self.leader_epoch),
                last_fetched_epoch: None,
            })
        };
        let offset = core.next_fetch_offset();
        match read(offset).map_err(|error| error.code()) {
            Ok(found) => Ok((found, offset)),
            Err(ErrorCode::OffsetOutOfRange) => {
                core.handle_log_start(self.partition.log_start_offset());
                let offset = core.next_fetch_offset();
                read(offset).map(|found| (found, offset)).map_err(|error| error.code())
            }
            Err(error) => Err(error),
        }
    }

    /// Applies a member's acknowledgements and waits until they are stored.
    pub async fn acknowledge(
        self: &Arc<Self>,
        member: &KafkaString,
        acknowledgements: &[Acknowledgement],
    ) -> Result<(), ErrorCode> {
        let stored = {
            let mut guard = self.inner.lock();
            let inner = &mut *guard;
            inner.next_token += 1;
            let token = Token(inner.next_token);
            let core = match &mut inner.phase {
                // This leader has not delivered any records yet.
                Phase::Loading => return Err(ErrorCode::InvalidRecordState),
                Phase::Closed(error) => return Err(*error),
                Phase::Serving(core) => core,
            };
            let outcome = core.acknowledge(self.now(), member, acknowledgements, token);
            self.wake_timer(core.poll_timeout(), inner.timer_at);
            let (sender, stored) = oneshot::channel();
            inner.waiting.insert(token, sender);
            self.settle(inner, outcome);
            stored
        };
        stored.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
    }

    /// Releases the records of a member.
    pub(super) fn release(self: &Arc<Self>, member: &str) {
        let mut inner = self.inner.lock();
        if let Phase::Serving(core) = &mut inner.phase {
            let outcome = core.release(member);
            self.settle(&mut inner, outcome);
        }
    }

    /// Closes the share partition. All waiting requests fail with this error.
    pub(super) fn close(&self, error: ErrorCode) {
        let mut inner = self.inner.lock();
        self.close_locked(&mut inner, error);
    }

    fn close_locked(&self, inner: &mut Inner, error: ErrorCode) {
        if let Phase::Serving(mut core) = std::mem::replace(&mut inner.phase, Phase::Closed(error)) {
            for reply in core.close(error) {
                inner.reply(reply.token, reply.response);
            }
            inner.delays = Some(core).filter(|core| inner.usage != Use::Active && core.has_delays());
        }
        inner.wake_fetches();
        self.timer.notify_one();
    }

    /// Wakes the timer task if the core has a timeout before `timer_at`.
    fn wake_timer(&self, next: Option<Timestamp>, timer_at: Option<Timestamp>) {
        if next.is_some_and(|next| timer_at.is_none_or(|timer_at| next < timer_at)) {
            self.timer.notify_one();
        }
    }

    /// Sends replies, stores state, writes dead letters and wakes fetches, as the core demands.
    fn settle(self: &Arc<Self>, inner: &mut Inner, outcome: Outcome) {
        for reply in outcome.replies {
            inner.reply(reply.token, reply.response);
        }
        if outcome.is_fenced {
            tracing::info!(group = %self.key.group_id, partition = ?self.key, "a share partition is fenced");
            return self.close_locked(inner, ErrorCode::NotLeaderOrFollower);
        }
        if outcome.has_more {
            inner.wake_fetches();
        }
        // Without a runtime the node is stopping, and the next leader takes over.
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        if let Some(write) = outcome.write {
            crate::io_pool::spawn(Arc::clone(self).store(write));
        }
        if !outcome.dead_letters.is_empty() {
            crate::io_pool::spawn(Arc::clone(self).write_dead_letters(outcome.dead_letters));
        }
        self.close_if_finished(inner);
    }

    /// Writes dead letters and reports the result to the core.
    async fn write_dead_letters(self: Arc<Self>, letters: Vec<DeadLetters>) {
        let source = Source { key: &self.key, partition: &self.partition, leader_epoch: self.leader_epoch };
        let written = self.dead_letters.write(&source, &letters).await;
        let now = self.now();
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        let Phase::Serving(core) = &mut inner.phase else { return };
        match &written {
            Ok(_) => inner.failing_since = None,
            Err(error) => {
                if now.0 - inner.failing_since.get_or_insert(now).0 >= QUIET_FAILURE_MS {
                    self.dead_letters.log(&source, error);
                }
            }
        }
        let outcome = core.handle_dead_letters(now, written.ok());
        self.wake_timer(core.poll_timeout(), inner.timer_at);
        self.settle(inner, outcome);
    }

    /// Stores a change in the share coordinator and reports the result to the core.
    async fn store(self: Arc<Self>, write: StateWrite) {
        let response = self.states.ask(&self.key, &Request::Write((&write).into())).await;
        let result = match response.error() {
            ErrorCode::None => Ok(()),
            error => Err(error),
        };
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        let Phase::Serving(core) = &mut inner.phase else { return };
        let outcome = core.handle_written(self.now(), write.number, result);
        self.wake_timer(core.poll_timeout(), inner.timer_at);
        self.settle(inner, outcome);
    }

    /// Registers a waiting fetch. It is woken at once if the change counter is no longer `seen`.
    pub(super) fn add_fetch(&self, fetch: &Arc<Notify>, seen: u64) {
        let mut inner = self.inner.lock();
        if inner.change == seen {
            inner.fetches.push(Arc::clone(fetch));
        } else {
            fetch.notify_one();
        }
    }

    pub(super) fn remove_fetch(&self, fetch: &Arc<Notify>) {
        self.inner.lock().fetches.retain(|other| !Arc::ptr_eq(other, fetch));
    }
}

impl Inner {
    fn reply(&mut self, token: Token, response: Result<(), ErrorCode>) {
        if let Some(sender) = self.waiting.remove(&token) {
            // The client may have disconnected.
            let _ = sender.send(response);
        }
    }

    fn wake_fetches(&mut self) {
        self.change = self.change.wrapping_add(1);
        self.fetches.drain(..).for_each(|fetch| fetch.notify_one());
    }
}
