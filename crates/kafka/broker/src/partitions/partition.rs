//! One partition of which this node has a replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU32, Ordering};

use ottla_controller::state_topics::StateTopic;
use ottla_coordinator::{TransactionEnd, TransactionalProducer};
use ottla_log::config::LogConfig;
use ottla_log::log::{
    AppendError, AppendInfo, FetchIsolation, LeaderAppendOptions, Log, TimestampQuery, read_segment_times,
};
use ottla_log::manager::{LogHandle, lock};
use ottla_log::offsets::{OffsetAndEpoch, TimestampAndOffset};
use ottla_log::paths::TopicPartition;
use ottla_log::producer_state::{
    AppendOrigin, ProducerStateEntry, Verification, VerificationGuard, VerificationState,
};
use ottla_log::validate::{Depth, ValidatedBatch, ValidationOptions, ValidationScratch, validate_to_depth};
use ottla_record::{LeaderEpoch, MarkerSettings, Offset, Timestamp};
use ottla_tiered::LogView;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;

use super::assignment::Assignment;
use super::directory::Directory;
use super::eligibility::Eligibility;
use super::error::{AppendFailure, DeleteFailure, PartitionError, ReadFailure};
use super::home::{Home, HomeCell};
use super::replication::Replication;
use super::role::Role;
use super::settings::TopicSettings;
use super::topic::TopicState;
use super::traffic::Traffic;
use super::waiters::{Progress, Waiters};
use crate::contracts::RefusedBatches;

/// Instead of a leader epoch: no broker leads the partition, or this replica is out of use.
pub(super) const NOT_LEADING: i32 = -1;
/// Instead of a leader epoch: this node follows another broker.
pub(super) const FOLLOWING: i32 = -2;

/// How long after a refused batch those behind it may still arrive.
const GAP_EXPLAINED_MS: i64 = 2000;

/// A partition of which this node has a replica.
///
/// One lock guards its log and is held briefly. Values that requests check first are atomics, which change under the
/// same lock.
#[derive(Debug)]
pub struct Partition {
    topic: Arc<TopicState>,
    index: i32,
    pub(super) home: HomeCell,
    /// The log directory according to the metadata, if they name one.
    pub(super) assigned_directory: Mutex<Option<Uuid>>,
    /// Whether this replica may lead, and what decides it.
    pub(super) eligibility: Mutex<Eligibility>,
    /// Shared by all partitions.
    pub(super) replication: Arc<Replication>,
    /// Leader, follower or neither.
    pub(super) role: Mutex<Role>,
    /// The newest metadata, while they wait for the log.
    pub(super) deferred: Mutex<Option<Arc<Assignment>>>,
    /// Counts how often a fetcher was assigned. That can change within a leader epoch, and only the last one may change the log.
    pub(super) fetcher_turn: AtomicU32,
    /// Until when this follower counts as having all committed records. Only the fetchers of `ottla.cross.zone=store` renew it.
    pub(super) current_until: AtomicI64,
    /// Held while a fetcher changes the log, or finds its first position.
    pub(super) copying: Mutex<()>,
    /// Held while a follower truncates the log. Locked before the log.
    pub(super) truncating: Mutex<()>,
    /// Whether the log was truncated, and the checkpoint may still have its old recovery point.
    pub(super) awaits_checkpoint: AtomicBool,
    /// How often this follower has truncated. Its log may then reach the same offsets with other batches.
    pub(super) truncations: AtomicU32,
    /// The epoch in which this node leads, or [`NOT_LEADING`] or [`FOLLOWING`].
    pub(super) leader_epoch: AtomicI32,
    /// The newest leader epoch in the metadata, whichever broker leads.
    pub(super) known_epoch: AtomicI32,
    /// The end offset of the log when the epoch began, if this node leads.
    pub(super) epoch_start_offset: AtomicI64,
    pub(super) replicas: AtomicU32,
    pub(super) in_sync: AtomicU32,
    /// Whether the replica was deleted or moved to another broker: its log is out of use.
    retired: AtomicBool,
    /// Whether a mirror keeps the partition read-only.
    pub(super) is_mirrored: AtomicBool,
    /// Whether this node leads with a log that may end before the remote segments do.
    pub(super) may_trail_store: AtomicBool,
    /// A copy of the log's high watermark, which requests read without the lock.
    pub(super) high_watermark: AtomicI64,
    waiters: Waiters,
    /// See [`Partition::explain_gap`].
    explains_gaps_until: AtomicI64,
    /// Stays empty without a contract.
    pub refused_batches: RefusedBatches,
    /// What clients write and read.
    pub traffic: Traffic,
    /// Held during a flush. Callers that waited for it often find their records flushed.
    pub(super) flushing: Mutex<()>,
}

/// Options of an append as the leader.
#[derive(Debug, Clone, Copy)]
pub struct Append {
    /// The source of the records: a client or a coordinator.
    pub origin: AppendOrigin,
    /// Whether all in-sync replicas must get the batch (`acks=all`), so that `min.insync.replicas` applies.
    pub needs_all_replicas: bool,
    /// The leader epoch that the caller expects; `None` accepts any.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The result of [`Partition::start_verification`], once the coordinator has confirmed the transaction.
    pub verification: Option<VerificationGuard>,
    /// For a marker, the version of its transaction protocol.
    pub transaction_version: Option<i16>,
    /// The current time.
    pub now: Timestamp,
}

impl Append {
    /// An append with `acks=all` and this origin.
    pub fn as_client(origin: AppendOrigin, now: Timestamp) -> Self {
        Self {
            origin,
            needs_all_replicas: true,
            leader_epoch: None,
            verification: None,
            transaction_version: None,
            now,
        }
    }
}

impl Partition {
    pub(super) fn new(
        topic: Arc<TopicState>,
        index: i32,
        log: LogHandle,
        directory: Arc<Directory>,
        replication: Arc<Replication>,
    ) -> Arc<Self> {
        let high_watermark = lock(&log).high_watermark();
        Arc::new(Self {
            topic,
            index,
            home: HomeCell::new(log, directory),
            assigned_directory: Mutex::new(None),
            eligibility: Mutex::default(),
            replication,
            role: Mutex::new(Role::Idle),
            deferred: Mutex::new(None),
            fetcher_turn: AtomicU32::new(0),
            current_until: AtomicI64::new(i64::MAX),
            copying: Mutex::new(()),
            truncating: Mutex::new(()),
            awaits_checkpoint: AtomicBool::new(false),
            truncations: AtomicU32::new(0),
            leader_epoch: AtomicI32::new(NOT_LEADING),
            known_epoch: AtomicI32::new(LeaderEpoch::NONE.0),
            epoch_start_offset: AtomicI64::new(0),
            replicas: AtomicU32::new(0),
            in_sync: AtomicU32::new(0),
            retired: AtomicBool::new(false),
            is_mirrored: AtomicBool::new(false),
            may_trail_store: AtomicBool::new(false),
            high_watermark: AtomicI64::new(high_watermark.0),
            waiters: Waiters::default(),
            explains_gaps_until: AtomicI64::new(i64::MIN),
            refused_batches: RefusedBatches::default(),
            traffic: Traffic::default(),
            flushing: Mutex::new(()),
        })
    }

    /// The topic.
    pub fn topic(&self) -> &Arc<TopicState> {
        &self.topic
    }

    /// The number within the topic.
    pub fn index(&self) -> i32 {
        self.index
    }

    /// The name of the partition in log directories.
    pub(super) fn name(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.name.to_string(), partition: self.index }
    }

    /// The log directory according to the metadata, if they name one.
    pub(super) fn assigned_directory(&self) -> Option<Uuid> {
        *self.assigned_directory.lock()
    }

    /// The requests that wait for this partition.
    pub fn waiters(&self) -> &Waiters {
        &self.waiters
    }

    /// Whether this node leads the partition and its log directory works.
    pub(crate) fn is_leader(&self) -> bool {
        self.leader_epoch().is_some() && !self.retired.load(Ordering::Acquire) && self.is_online()
    }

    /// The epoch in which this node leads, if it does.
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        Some(LeaderEpoch(self.leader_epoch.load(Ordering::Acquire))).filter(|epoch| epoch.is_some())
    }

    /// Applies a changed topic configuration to the log.
    pub(super) fn configure(&self, config: &Arc<LogConfig>) {
        self.with_log(|log| log.set_config(Arc::clone(config)));
    }

    /// Ends the use of this replica: it was deleted or moved to another broker.
    pub(super) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
        *self.role.lock() = Role::Idle;
        self.leader_epoch.store(NOT_LEADING, Ordering::Release);
        self.waiters.wake_all();
    }

    /// Whether the use of this replica has ended.
    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    fn check_leader(&self) -> Result<LeaderEpoch, PartitionError> {
        self.check_leader_in(&self.home.load())
    }

    fn check_leader_in(&self, home: &Home) -> Result<LeaderEpoch, PartitionError> {
        if self.retired.load(Ordering::Acquire) || self.awaits_store() {
            return Err(PartitionError::NotLeader);
        }
        if !home.directory.is_online() {
            return Err(PartitionError::Offline);
        }
        self.leader_epoch().ok_or(PartitionError::NotLeader)
    }

    /// Checks the request's leader epoch, and that this node leads.
    pub(super) fn check_epoch(&self, known: Option<LeaderEpoch>) -> Result<LeaderEpoch, PartitionError> {
        self.check_replica_epoch(known)?;
        self.check_leader()
    }

    /// Checks the request's leader epoch, and that this replica is readable, as leader or follower.
    pub(super) fn check_replica_epoch(&self, known: Option<LeaderEpoch>) -> Result<(), PartitionError> {
        if self.retired.load(Ordering::Acquire) || self.awaits_store() {
            return Err(PartitionError::NotLeader);
        }
        if !self.is_online() {
            return Err(PartitionError::Offline);
        }
        let current = LeaderEpoch(self.known_epoch.load(Ordering::Acquire));
        match known {
            Some(known) if known < current => Err(PartitionError::FencedLeaderEpoch),
            Some(known) if known > current => Err(PartitionError::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// Checks the request's leader epoch, and that this node leads.
    pub fn check_client_epoch(&self, known: Option<LeaderEpoch>) -> Result<LeaderEpoch, PartitionError> {
        self.check_epoch(known)
    }

    /// Whether this node copies the partition from another broker.
    pub(crate) fn is_follower(&self) -> bool {
        self.leader_epoch.load(Ordering::Acquire) == FOLLOWING && self.is_online()
    }

    /// The number of in-sync replicas, and `min.insync.replicas`, which counts as no more than the replicas that exist.
    pub(super) fn replicas_in_sync(&self) -> (u32, u32) {
        self.replicas_in_sync_with(&self.topic.settings())
    }

    fn replicas_in_sync_with(&self, settings: &TopicSettings) -> (u32, u32) {
        let replicas = self.replicas.load(Ordering::Acquire);
        let needed = settings.min_insync_replicas.min(replicas);
        (self.in_sync.load(Ordering::Acquire), needed)
    }

    /// Whether there are enough in-sync replicas for `acks=all`.
    pub(crate) fn has_enough_replicas(&self) -> bool {
        let (in_sync, needed) = self.replicas_in_sync();
        in_sync >= needed
    }

    /// Whether no other replica is in sync.
    pub fn is_alone_in_sync(&self) -> bool {
        self.in_sync.load(Ordering::Acquire) <= 1
    }

    /// Whether the in-sync replicas are exactly as many as `min.insync.replicas`.
    pub(crate) fn has_just_enough_replicas(&self) -> bool {
        let (in_sync, needed) = self.replicas_in_sync();
        in_sync == needed
    }

    /// Whether the partition is under-replicated.
    pub(crate) fn is_under_replicated(&self) -> bool {
        self.in_sync.load(Ordering::Acquire) < self.replicas.load(Ordering::Acquire)
    }

    /// Appends the one batch in `records` and writes offsets and leader epoch into it.
    ///
    /// If the result says that the log must be flushed, the caller must call [`flush_all`](super::flush_all) or [`Partition::flush`]
    /// before it responds. Consumers do not see the records until then.
    pub fn append(
        &self,
        records: &mut [u8],
        append: &Append,
        scratch: &mut ValidationScratch,
    ) -> Result<AppendInfo, AppendFailure> {
        let (info, progress) =
            self.append_unannounced(records, append, &self.topic.settings(), scratch, Depth::Records)?;
        if let Some(progress) = progress {
            self.announce(&progress);
        }
        Ok(info)
    }

    /// Appends like [`Partition::append`], but wakes no request: the caller passes the progress to
    /// [`Partition::announce`] once it has appended all batches, so that a follower's fetch finds them together.
    pub fn append_unannounced(
        &self,
        records: &mut [u8],
        append: &Append,
        settings: &TopicSettings,
        scratch: &mut ValidationScratch,
        depth: Depth<'_>,
    ) -> Result<(AppendInfo, Option<Progress>), AppendFailure> {
        let home = self.home.load();
        self.check_leader_in(&home)?;
        if append.needs_all_replicas {
            let (in_sync, needed) = self.replicas_in_sync_with(settings);
            if in_sync < needed {
                return Err(AppendFailure::NotEnoughReplicas { in_sync, needed });
            }
        }
        if !self.has_room_in(&home.directory, records.len(), append.origin) {
            return Err(AppendFailure::NoRoom);
        }
        let options = ValidationOptions { origin: append.origin, now: append.now };
        let batch =
            validate_to_depth(records, &settings.log, &options, scratch, depth).map_err(AppendError::from)?;
        let appended = self.watch_append(|| {
            self.with_log_in(home, |log, home| {
                let verifies_transactions = settings.verifies_transactions;
                self.append_locked(batch, append, verifies_transactions, log, home)
            })
        });
        if let Err(AppendFailure::Log(AppendError::Storage(error))) = &appended {
            self.report_failure(error);
        }
        let (info, is_visible) = appended?;
        self.traffic.count_in(info.bytes.into());
        let progress = (!info.is_duplicate).then(|| {
            // The end of a transaction may make all its records visible to consumers of committed records.
            let is_marker = append.transaction_version.is_some();
            let bytes = if is_marker { u32::MAX } else { info.bytes };
            Progress {
                high_watermark: self.high_watermark(),
                visible_bytes: if is_visible { bytes } else { 0 },
                appended_bytes: info.bytes,
            }
        });
        Ok((info, progress))
    }

    /// The failure that a producer should get. A gap in sequences just after a passing refusal is probably the refused batch, which the
    /// producer will repeat, so the later batch gets a passing error, too. At OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka would raise its
    /// epoch and send all unacknowledged batches again, also those that a former leader has stored.
    pub fn explain_gap(&self, failure: AppendFailure) -> AppendFailure {
        let now = self.replication.now().0;
        match failure.code() {
            ErrorCode::NotLeaderOrFollower | ErrorCode::NotEnoughReplicas | ErrorCode::KafkaStorageError => {
                self.explains_gaps_until.store(now + GAP_EXPLAINED_MS, Ordering::Relaxed);
                failure
            }
            ErrorCode::OutOfOrderSequenceNumber if now < self.explains_gaps_until.load(Ordering::Relaxed) => {
                PartitionError::NotLeader.into()
            }
            _ => failure,
        }
    }

    /// Runs an append, and notes if it stalls.
    pub(super) fn watch_append<T>(&self, append: impl FnOnce() -> T) -> T {
        self.with_directory(|directory| directory.appends.watch(|| self.replication.now().0, append))
    }

    /// Wakes the requests that waited for this progress.
    pub fn announce(&self, progress: &Progress) {
        self.waiters.advance(progress);
    }

    /// The appended batch, and whether the high watermark has moved.
    fn append_locked(
        &self,
        batch: ValidatedBatch<'_>,
        append: &Append,
        verifies_transactions: bool,
        log: &mut Log,
        home: &Home,
    ) -> Result<(AppendInfo, bool), AppendFailure> {
        let leader_epoch = self.check_leader_in(home)?;
        if append.leader_epoch.is_some_and(|epoch| epoch != leader_epoch) {
            return Err(PartitionError::NotLeader.into());
        }
        self.check_not_mirrored()?;
        let options = LeaderAppendOptions {
            leader_epoch,
            origin: append.origin,
            transaction_version: append.transaction_version,
            now: append.now,
        };
        let verification = match verifies_transactions {
            true => Verification::Needed(append.verification),
            false => Verification::NotNeeded,
        };
        log.roll_at(home.directory.segment_bytes_max(), append.now).map_err(AppendError::from)?;
        let info = log.append_verified(batch, &options, verification)?;
        let before = log.high_watermark();
        self.note_append(log);
        Ok((info, log.high_watermark() > before))
    }

    /// Appends the marker that ends a transaction.
    pub fn append_marker(
        &self,
        end: &TransactionEnd,
        leader_epoch: Option<LeaderEpoch>,
        now: Timestamp,
        scratch: &mut ValidationScratch,
    ) -> Result<AppendInfo, AppendFailure> {
        let TransactionalProducer { id, epoch } = end.producer;
        if id.0 < 0 || epoch < 0 {
            return Err(AppendFailure::NoProducer);
        }
        let mut batch = end.marker.to_batch(&MarkerSettings {
            offset: Offset(0),
            timestamp: now,
            partition_leader_epoch: LeaderEpoch::NONE,
            producer_id: id,
            producer_epoch: epoch,
        });
        let append = Append {
            origin: AppendOrigin::Coordinator,
            needs_all_replicas: true,
            leader_epoch,
            verification: None,
            transaction_version: Some(end.transaction_version),
            now,
        };
        self.append(&mut batch, &append, scratch)
    }

    /// Notes that the coordinator is about to verify a producer's transaction, before its first batch is appended.
    /// `None` if this log already knows the transaction, so that there is nothing to verify.
    pub fn start_verification(
        &self,
        producer: TransactionalProducer,
        base_sequence: i32,
        supports_epoch_bump: bool,
        now: Timestamp,
    ) -> Result<Option<VerificationGuard>, AppendFailure> {
        let verification = VerificationState {
            created: now,
            lowest_sequence: base_sequence,
            producer_epoch: producer.epoch,
            supports_epoch_bump,
        };
        self.with_log(|log| {
            self.check_leader()?;
            Ok(log.start_verification(producer.id, verification).map_err(AppendError::from)?)
        })
    }

    /// Whether the coordinator must verify transactions (`transaction.partition.verification.enable`).
    pub fn verifies_transactions(&self) -> bool {
        self.topic.settings().verifies_transactions
    }

    /// The log start offset.
    pub fn log_start_offset(&self) -> Offset {
        self.with_log(|log| log.log_start_offset())
    }

    /// The offset for a timestamp, limited to what the reader may see. `isolation` is `None` if the reader is not a
    /// consumer.
    pub fn offset_for_timestamp(
        &self,
        query: TimestampQuery,
        isolation: Option<FetchIsolation>,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<TimestampAnswer, ReadFailure> {
        let leader_epoch = self.check_epoch(current_leader_epoch)?;
        read_segment_times(&self.home().log, query);
        // The answer of the local segments and the local start must be of one moment.
        let (local_max, local, remote) = self.with_log(|log| {
            let needs_max = matches!(query, TimestampQuery::MaxTimestamp) && log.has_remote_part();
            (
                needs_max.then(|| log.offset_for_timestamp(query)),
                self.timestamp_answer(query, isolation, leader_epoch, log),
                log.has_remote_part().then(|| LogView::of(log)),
            )
        });
        let found = match (query, remote, local_max.transpose()?) {
            (TimestampQuery::At(timestamp), Some(log), _) => {
                self.remote()?.offset_for_timestamp(self, &log, timestamp)?
            }
            (_, Some(log), Some(max)) => self.remote()?.offset_of_max_timestamp(
                self,
                &log,
                max.map_or(Timestamp(0), |max| max.timestamp),
            )?,
            _ => None,
        };
        found.map_or(local, |found| Ok(TimestampAnswer::Found(found)))
    }

    fn timestamp_answer(
        &self,
        query: TimestampQuery,
        isolation: Option<FetchIsolation>,
        leader_epoch: LeaderEpoch,
        log: &mut Log,
    ) -> Result<TimestampAnswer, ReadFailure> {
        let last_fetchable = match isolation {
            Some(FetchIsolation::TransactionCommitted) => log.last_stable_offset(),
            Some(FetchIsolation::HighWatermark) => log.high_watermark(),
            Some(FetchIsolation::LogEnd) | None => log.log_end_offset(),
        };
        let is_lagging =
            isolation.is_some() && self.epoch_start_offset.load(Ordering::Acquire) > log.high_watermark().0;
        let answer = match query {
            TimestampQuery::Latest if is_lagging => TimestampAnswer::NotAvailable,
            TimestampQuery::Latest => TimestampAnswer::Found(TimestampAndOffset {
                timestamp: Timestamp::NONE,
                offset: last_fetchable,
                // A consumer would take an epoch that the log does not know for a truncation.
                leader_epoch: if self.is_mirrored() { log.latest_epoch() } else { Some(leader_epoch) },
            }),
            TimestampQuery::Earliest | TimestampQuery::EarliestLocal => {
                log.offset_for_timestamp(query)?.map_or(TimestampAnswer::Nothing, TimestampAnswer::Found)
            }
            _ => match log.offset_for_timestamp(query)? {
                Some(found) if found.offset < last_fetchable => TimestampAnswer::Found(found),
                _ if is_lagging => TimestampAnswer::NotAvailable,
                _ => TimestampAnswer::Nothing,
            },
        };
        Ok(answer)
    }

    /// The end offset of this epoch, or of the newest known one before it.
    pub fn end_offset_for_epoch(
        &self,
        epoch: LeaderEpoch,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<OffsetAndEpoch>, PartitionError> {
        self.check_epoch(current_leader_epoch)?;
        Ok(self.with_log(|log| self.end_of_epoch(log, epoch)))
    }

    /// Deletes the records below an offset, or below the high watermark for -1. Returns the new log start offset.
    pub fn delete_records_below(&self, offset: i64) -> Result<Offset, DeleteFailure> {
        const HIGH_WATERMARK: i64 = -1;
        self.check_leader()?;
        let policy = self.topic.settings().log.cleanup_policy;
        let is_needed =
            StateTopic::of(&self.topic.name) == Some(StateTopic::Whole) && !self.is_damaged_list();
        if (policy.compact && !policy.delete) || is_needed || self.is_mirrored() {
            return Err(DeleteFailure::Policy);
        }
        self.with_log(|log| {
            let offset = if offset == HIGH_WATERMARK { log.high_watermark().0 } else { offset };
            if offset < 0 {
                return Err(DeleteFailure::InvalidOffset(offset));
            }
            log.maybe_increment_log_start_offset(Offset(offset))?;
            self.waiters.note_change();
            Ok(log.log_start_offset())
        })
    }

    /// The active producers in the log, on leaders and followers.
    pub fn producers(&self) -> Result<Vec<ProducerStateEntry>, PartitionError> {
        if !self.is_online() {
            self.check_leader()?;
        }
        Ok(self.with_log(|log| log.active_producers().cloned().collect()))
    }
}

/// The result of a query by timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampAnswer {
    /// The offset.
    Found(TimestampAndOffset),
    /// No record matches.
    Nothing,
    /// The high watermark has not reached the start of the new leader's epoch yet.
    NotAvailable,
}
