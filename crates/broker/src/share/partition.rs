//! A share partition that this node leads. It connects the state machine [`SharePartition`] with requests, the log and the share
//! coordinator.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_coordinator::Token;
use ottla_io::Clock;
use ottla_log::log::FetchIsolation;
use ottla_record::{
    Batch, Batches, Decompressor, EndTxnMarker, LeaderEpoch, Offset, ProducerId, Timestamp, TransactionResult,
};
use ottla_share::{
    AbortedTransaction, Acknowledgement, AcquireMode, AcquireRequest, AcquiredRecords, FetchedBatch, Outcome,
    Request, Response, SharePartition, StateBatch, StatePartition, StateWrite, StoredState, leader_error,
    mark_aborted,
};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::Fetched;
use super::ShareStates;
use super::settings::ShareSettings;
use crate::partitions::{Found, Partition, PartitionRead, Read, Reader, TimestampAnswer};

/// Most bytes per read, unless the first batch is larger. A fetch acquires a few hundred records.
const READ_BYTES_MAX: u32 = 1 << 20;
/// Limit on the decompressed size of a control batch.
const MARKER_BYTES_MAX: usize = 1 << 10;

/// The member of a fetch, and what it may acquire in a partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchLimits<'a> {
    pub(crate) member: &'a KafkaString,
    pub(crate) mode: AcquireMode,
    /// Preferred number of records in a batch.
    pub(crate) batch_size: i64,
    pub(crate) records_max: i64,
    pub(crate) bytes_max: u32,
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
pub(crate) struct LedSharePartition {
    key: StatePartition,
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    states: Arc<ShareStates>,
    clock: Arc<dyn Clock>,
    inner: Mutex<Inner>,
    /// Wakes the timer task when a lock expires before `timer_at`, or to end it.
    timer: Notify,
}

impl fmt::Debug for LedSharePartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LedSharePartition").field("key", &self.key).finish_non_exhaustive()
    }
}

impl LedSharePartition {
    /// Starts to load the state from the share coordinator. Needs an async runtime.
    pub(super) fn open(
        key: StatePartition,
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        settings: ShareSettings,
        states: Arc<ShareStates>,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        let inner = Inner {
            phase: Phase::Loading,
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
            states,
            clock,
            inner: Mutex::new(inner),
            timer: Notify::new(),
        });
        crate::io_pool::spawn(Arc::clone(&opened).run());
        opened
    }

    fn now(&self) -> Timestamp {
        Timestamp(i64::try_from(self.clock.monotonic().as_millis()).unwrap_or(i64::MAX))
    }

    /// Loads the state, and then ends expired locks until the share partition is closed.
    async fn run(self: Arc<Self>) {
        match self.load().await {
            Ok(core) => {
                let mut inner = self.inner.lock();
                if matches!(inner.phase, Phase::Loading) {
                    inner.phase = Phase::Serving(Box::new(core));
                }
                inner.wake_fetches();
            }
            Err(error) => {
                tracing::warn!(group = %self.key.group_id, partition = ?self.key, %error, "a share partition cannot be loaded");
                return self.close(error);
            }
        }
        while let Some(wait) = self.end_expired_locks() {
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
        Ok(SharePartition::new(settings.limits, self.leader_epoch, &stored, first_offset))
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

    /// Ends expired locks. Returns the time until the next one expires; none if the share partition is closed.
    fn end_expired_locks(self: &Arc<Self>) -> Option<Duration> {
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
        is_open && self.partition.leader_epoch() == Some(self.leader_epoch)
    }

    pub(crate) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Changes the settings of the group.
    pub(super) fn configure(&self, settings: ShareSettings) {
        let mut inner = self.inner.lock();
        if inner.settings != settings {
            inner.settings = settings;
            if let Phase::Serving(core) = &mut inner.phase {
                core.set_limits(settings.limits);
            }
        }
    }

    /// Reads the log and acquires available records for a member.
    ///
    /// # Errors
    /// The share partition is closed, or the log cannot be read.
    pub(crate) fn fetch(self: &Arc<Self>, limits: &FetchLimits<'_>) -> Result<Fetched, ErrorCode> {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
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
    pub(crate) fn nothing(&self) -> Fetched {
        Fetched::Nothing { change: self.inner.lock().change, seen: Some(self.partition.high_watermark()) }
    }

    /// How many bytes a fetch could read now.
    pub(crate) fn bytes_there(&self, bytes_max: u32) -> u32 {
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
    pub(crate) async fn acknowledge(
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
        if let Phase::Serving(core) = std::mem::replace(&mut inner.phase, Phase::Closed(error)) {
            for reply in core.close(error) {
                inner.reply(reply.token, reply.response);
            }
        }
        inner.wake_fetches();
        self.timer.notify_one();
    }

    /// Wakes the timer task if a lock expires before `timer_at`.
    fn wake_timer(&self, next: Option<Timestamp>, timer_at: Option<Timestamp>) {
        if next.is_some_and(|next| timer_at.is_none_or(|timer_at| next < timer_at)) {
            self.timer.notify_one();
        }
    }

    /// Sends replies, stores state and wakes fetches, as the core demands.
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
        if let (Some(write), Ok(_)) = (outcome.write, tokio::runtime::Handle::try_current()) {
            crate::io_pool::spawn(Arc::clone(self).store(write));
        }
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

/// Records of the log, and the description of their batches for the core.
struct ReadRecords {
    bytes: Vec<u8>,
    batches: Vec<FetchedBatch>,
}

/// Reads the records from the file; none if the read found none.
fn read_records(read: PartitionRead) -> Result<Option<ReadRecords>, ErrorCode> {
    let Found::Records { read, .. } = read.found else { return Ok(None) };
    let Some(slice) = read.slice.filter(|slice| slice.len > 0) else { return Ok(None) };
    let mut records = vec![0; slice.len as usize];
    if let Err(error) = slice.file.read_exact_at(&mut records, slice.position.into()) {
        tracing::error!(%error, "records of a share group cannot be read");
        return Err(ErrorCode::KafkaStorageError);
    }
    let aborted = read.aborted_transactions.unwrap_or_default();
    let aborted = aborted.iter().map(|transaction| AbortedTransaction {
        producer_id: transaction.producer_id,
        first_offset: transaction.first_offset,
    });
    let batches = fetched_batches(&records, &aborted.collect::<Vec<_>>());
    Ok(Some(ReadRecords { bytes: records, batches }))
}

/// Describes the complete batches.
fn fetched_batches(records: &[u8], aborted: &[AbortedTransaction]) -> Vec<FetchedBatch> {
    let mut decompressor = Decompressor::with_limit(MARKER_BYTES_MAX);
    let whole = Batches::new(records).map_while(Result::ok);
    let mut batches: Vec<FetchedBatch> = whole
        .map(|batch| FetchedBatch {
            base_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            transaction_of: match batch.attributes.is_transactional() {
                true => batch.producer_id,
                false => ProducerId::NONE,
            },
            is_abort_marker: batch.attributes.is_control() && is_abort_marker(&batch, &mut decompressor),
            is_aborted: false,
        })
        .collect();
    mark_aborted(&mut batches, aborted);
    batches
}

fn is_abort_marker(batch: &Batch<'_>, decompressor: &mut Decompressor) -> bool {
    let Ok(mut records) = batch.records(decompressor) else { return false };
    let marker = records.next().and_then(Result::ok).and_then(|record| EndTxnMarker::of(&record).ok());
    marker.is_some_and(|marker| marker.result == TransactionResult::Abort)
}

/// The range of batches with acquired records. Batches are sent whole.
fn acquired_batches(records: Vec<u8>, acquired: &[AcquiredRecords]) -> Bytes {
    let (Some(first), Some(last)) = (acquired.first(), acquired.last()) else { return Bytes::new() };
    let (first, last) = (first.range.first, last.range.last);
    let (mut start, mut end) = (0, 0);
    let mut batches = Batches::new(&records);
    while let Some(Ok(batch)) = batches.next() {
        if batch.last_offset() < first {
            start = batches.position();
        }
        if batch.base_offset <= last {
            end = batches.position();
        }
    }
    Bytes::from(records).slice(start..end.max(start))
}
