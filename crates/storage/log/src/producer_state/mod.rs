//! What a partition knows of its idempotent and transactional producers.
//!
//! It keeps the epoch, the last batches and the open transaction of each producer, to detect duplicates and gaps and to
//! compute the last stable offset. All of it can be rebuilt from the log; snapshot files shorten the replay.

mod append_info;
mod entry;
mod image;
mod marker;
mod snapshot;
mod snapshots;
#[cfg(test)]
mod tests;
mod transactions;
mod verification;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{DirEntry, Disk};
use ottla_record::{Batch, BatchHeader, Decompressor, Offset, ProducerId, Timestamp};

pub use append_info::{AppendOrigin, ProducerAppendInfo, ProducerBatch, ProducerMarker, ProducerStateError};
pub use entry::{BATCHES_RETAINED, BatchMetadata, ProducerStateEntry};
pub(crate) use image::ProducerImage;
pub use snapshot::{decode_snapshot, encode_snapshot, read_snapshot};
pub use snapshots::UnsyncedSnapshot;
pub use transactions::CompletedTransaction;
pub use verification::{Verification, VerificationGuard, VerificationState};

use self::snapshots::Snapshots;
use self::transactions::Transactions;
use self::verification::Verifications;
use crate::error::{DiskError, SnapshotError};
use crate::offsets::LogOffsetMetadata;

/// Time after its timeout at which an open transaction counts as hanging, in milliseconds.
const LATE_TRANSACTION_BUFFER_MS: i64 = 5 * 60 * 1000;

/// The part of the topic's configuration that producer state needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerStateConfig {
    /// Idle time after which a producer without an open transaction is removed, `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// Longest transaction timeout, `transaction.max.timeout.ms`.
    pub max_transaction_timeout_ms: i64,
}

/// The producers of one partition.
///
/// As in Kafka, only expiration limits the memory: about 200 bytes for each recent producer.
#[derive(Debug)]
pub struct ProducerStateManager {
    config: ProducerStateConfig,
    /// Sorted by id, so that equal states have equal snapshots.
    producers: BTreeMap<ProducerId, ProducerStateEntry>,
    transactions: Transactions,
    verifications: Verifications,
    snapshots: Snapshots,
    map_end_offset: Offset,
    last_snapshot_offset: Offset,
}

impl ProducerStateManager {
    /// No producers. The snapshots are found in `listing`, the listing of the partition's directory.
    pub fn new(
        disk: Arc<dyn Disk>,
        dir: Arc<Path>,
        config: ProducerStateConfig,
        listing: &[DirEntry],
    ) -> Self {
        Self {
            config,
            producers: BTreeMap::new(),
            transactions: Transactions::default(),
            verifications: Verifications::default(),
            snapshots: Snapshots::new(disk, dir, listing),
            map_end_offset: Offset(0),
            last_snapshot_offset: Offset(0),
        }
    }

    /// Begins the checks of an append; [`ProducerStateManager::update`] applies the changes.
    pub fn prepare_update(&self, producer_id: ProducerId, origin: AppendOrigin) -> ProducerAppendInfo {
        let verification = self.verifications.state(producer_id).copied();
        match self.producers.get(&producer_id) {
            Some(current) => ProducerAppendInfo::new(current, origin, verification),
            None => ProducerAppendInfo::new(&ProducerStateEntry::empty(producer_id), origin, verification),
        }
    }

    /// Applies checked changes.
    pub fn update(&mut self, append: ProducerAppendInfo) {
        let ProducerAppendInfo { updated, started, .. } = append;
        match self.producers.get_mut(&updated.producer_id) {
            Some(entry) => entry.update(&updated),
            None => drop(self.producers.insert(updated.producer_id, updated)),
        }
        for transaction in started {
            self.transactions.start(transaction);
        }
    }

    /// Adds a batch of our own log, in recovery or when the state is rebuilt. Returns the transaction that it ends,
    /// which the caller must [complete](ProducerStateManager::complete_transaction).
    ///
    /// `batch` is required for control batches; for others the header is enough.
    pub fn replay(
        &mut self,
        header: &BatchHeader,
        batch: Option<&Batch<'_>>,
        decompressor: &mut Decompressor,
    ) -> Option<CompletedTransaction> {
        let mut completed = None;
        if header.has_producer_id() {
            let mut append = self.prepare_update(header.producer_id, AppendOrigin::Replication);
            let result = if header.attributes.is_control() {
                match batch.and_then(|batch| ProducerMarker::of(batch, None, decompressor)) {
                    Some(marker) => append.append_marker(&marker),
                    None => Ok(None),
                }
            } else {
                append.append_data(&ProducerBatch::of(header)).map(|()| None)
            };
            completed = result.expect("what is in the log is not refused");
            self.update(append);
            self.end_verification(header);
        }
        self.update_map_end_offset(header.next_offset());
        completed
    }

    /// Sets the offset up to which the state is current. Every append ends with this.
    pub fn update_map_end_offset(&mut self, end_offset: Offset) {
        self.map_end_offset = end_offset;
    }

    /// Offset up to which the state is current.
    pub fn map_end_offset(&self) -> Offset {
        self.map_end_offset
    }

    /// State of a producer.
    pub fn entry(&self, producer_id: ProducerId) -> Option<&ProducerStateEntry> {
        self.producers.get(&producer_id)
    }

    /// All producers, by id.
    pub fn active_producers(&self) -> impl ExactSizeIterator<Item = &ProducerStateEntry> {
        self.producers.values()
    }

    /// Whether there are no producers and no transactions that wait for replication.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && !self.transactions.has_unreplicated()
    }

    /// The last stable offset after this transaction is complete and the whole log is replicated.
    pub fn last_stable_offset(&self, completed: &CompletedTransaction) -> Offset {
        let next = self.transactions.oldest_ongoing_besides(completed.producer_id);
        let behind_marker = Offset(completed.last_offset.0.saturating_add(1));
        next.map_or(behind_marker, |transaction| transaction.first_offset.offset)
    }

    /// Ends a transaction. It limits the last stable offset until its marker is below the high watermark.
    pub fn complete_transaction(&mut self, completed: &CompletedTransaction) {
        self.transactions.end(completed.first_offset, completed.last_offset);
    }

    /// First offset of the oldest transaction that is open or whose marker is not replicated.
    pub fn first_unstable_offset(&self) -> Option<LogOffsetMetadata> {
        self.transactions.first_unstable()
    }

    /// First offset of the oldest open transaction.
    pub fn first_undecided_offset(&self) -> Option<Offset> {
        self.transactions.oldest_ongoing().map(|transaction| transaction.first_offset.offset)
    }

    /// Removes transactions whose markers are below the high watermark.
    pub fn on_high_watermark_updated(&mut self, high_watermark: Offset) {
        self.transactions.replicated_to(high_watermark);
    }

    /// Updates the state after the log start offset was raised.
    pub fn on_log_start_offset_incremented(&mut self, log_start_offset: Offset) {
        self.transactions.replicated_to(log_start_offset);
        self.map_end_offset = self.map_end_offset.max(log_start_offset);
        self.last_snapshot_offset = self.latest_snapshot_offset().unwrap_or(log_start_offset);
    }

    /// Whether a transaction has been open for longer than the longest timeout allows.
    pub fn has_late_transaction(&self, now: Timestamp) -> bool {
        let Some(oldest) = self.transactions.oldest_ongoing() else { return false };
        let last_timestamp =
            self.entry(oldest.producer_id).map_or(Timestamp::NONE, |entry| entry.last_timestamp);
        let limit = self.config.max_transaction_timeout_ms.saturating_add(LATE_TRANSACTION_BUFFER_MS);
        last_timestamp.0 > 0 && now.0.saturating_sub(last_timestamp.0) > limit
    }

    /// Removes idle producers, and verifications that were never completed.
    pub fn remove_expired_producers(&mut self, now: Timestamp) {
        let config = self.config;
        self.producers.retain(|_, entry| !is_expired(entry, &config, now));
        self.verifications.remove_older_than(config.producer_id_expiration_ms, now);
    }

    /// Changes the configuration.
    pub fn set_config(&mut self, config: ProducerStateConfig) {
        self.config = config;
    }

    /// Notes that a producer's coordinator is asked whether its transaction is open.
    pub fn begin_verification(
        &mut self,
        producer_id: ProducerId,
        state: VerificationState,
    ) -> VerificationGuard {
        self.verifications.begin(producer_id, state)
    }

    /// The pending verification of a producer's transaction.
    pub fn verification(&self, producer_id: ProducerId) -> Option<&VerificationState> {
        self.verifications.state(producer_id)
    }

    /// Whether this guard belongs to the producer's pending verification.
    pub fn is_verified(&self, producer_id: ProducerId, guard: VerificationGuard) -> bool {
        self.verifications.guard(producer_id) == Some(guard)
    }

    /// Ends the verification of a producer after a transactional batch or a marker was appended: the log now knows that
    /// the transaction is open, or that it has ended.
    pub fn end_verification(&mut self, header: &BatchHeader) {
        let Some(state) = self.verifications.state(header.producer_id) else { return };
        // The marker may have the epoch of the next transaction, whose verification may be pending already.
        let is_of_next = state.supports_epoch_bump
            && header.attributes.is_control()
            && header.producer_epoch == state.producer_epoch;
        if header.attributes.is_transactional() && !is_of_next {
            self.verifications.end(header.producer_id);
        }
    }

    /// Removes snapshots outside the log and loads the newest remaining one, unless the state is already current at
    /// `log_end_offset`. The caller must then replay the log from [`ProducerStateManager::map_end_offset`].
    pub fn truncate_and_reload(
        &mut self,
        log_start_offset: Offset,
        log_end_offset: Offset,
        now: Timestamp,
    ) -> Result<(), DiskError> {
        self.snapshots.remove_where(|offset| offset > log_end_offset || offset <= log_start_offset)?;
        if log_end_offset == self.map_end_offset {
            self.on_log_start_offset_incremented(log_start_offset);
            return Ok(());
        }
        // Replicated records are never truncated, so transactions that wait for replication are removed too.
        self.producers.clear();
        self.transactions.clear();
        self.load_latest_snapshot(log_start_offset, now)
    }

    /// Removes all producers and snapshots; the state is then current at `offset`.
    pub fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), DiskError> {
        self.producers.clear();
        self.transactions.clear();
        self.snapshots.remove_where(|_| true)?;
        self.last_snapshot_offset = Offset(0);
        self.map_end_offset = offset;
        Ok(())
    }

    /// Sets the producers of a log without records, and makes them durable.
    pub(crate) fn start_with(
        &mut self,
        entries: Vec<ProducerStateEntry>,
        now: Timestamp,
    ) -> Result<(), DiskError> {
        self.load(entries, now);
        self.take_snapshot().map(drop)
    }

    /// Writes and syncs a snapshot at the current end offset, unless there is one. Returns its path.
    pub fn take_snapshot(&mut self) -> Result<Option<PathBuf>, DiskError> {
        let Some(snapshot) = self.write_snapshot()? else { return Ok(None) };
        snapshot.sync()?;
        Ok(Some(snapshot.path().to_owned()))
    }

    /// Like [`ProducerStateManager::take_snapshot`], but the caller must sync it.
    pub fn write_snapshot(&mut self) -> Result<Option<UnsyncedSnapshot>, DiskError> {
        if self.map_end_offset <= self.last_snapshot_offset {
            return Ok(None);
        }
        let snapshot = self.snapshots.write(self.map_end_offset, self.producers.values())?;
        self.last_snapshot_offset = self.map_end_offset;
        Ok(Some(snapshot))
    }

    /// Removes the snapshots below `offset`.
    pub fn delete_snapshots_before(&mut self, offset: Offset) -> Result<(), DiskError> {
        self.snapshots.remove_where(|snapshot| snapshot < offset)
    }

    /// Renames the snapshot at `offset`, to be removed later. Returns its new path.
    pub fn mark_snapshot_deleted(&mut self, offset: Offset) -> Result<Option<PathBuf>, DiskError> {
        self.snapshots.mark_deleted(offset)
    }

    /// Removes snapshots without a segment at their offset, except the newest if it is above all base offsets: a clean
    /// shutdown leaves one there.
    pub fn remove_stray_snapshots(&mut self, base_offsets: &[Offset]) -> Result<(), DiskError> {
        let newest_stray =
            self.snapshots.offsets().iter().rfind(|offset| !base_offsets.contains(offset)).copied();
        let newest_segment = base_offsets.iter().max().copied();
        let kept = newest_stray.filter(|stray| newest_segment.is_none_or(|segment| *stray >= segment));
        self.snapshots.remove_where(|offset| !base_offsets.contains(&offset) && Some(offset) != kept)
    }

    /// Offsets of the snapshots, ascending.
    pub fn snapshots(&self) -> impl DoubleEndedIterator<Item = Offset> {
        self.snapshots.offsets().iter().copied()
    }

    /// Offset of the newest snapshot.
    pub fn latest_snapshot_offset(&self) -> Option<Offset> {
        self.snapshots.offsets().last().copied()
    }

    /// Forgets where transactions begin within their segments, after one was rewritten.
    pub(crate) fn forget_positions(&mut self) {
        self.transactions = self.transactions.without_positions();
    }

    /// Takes the producers and transactions of a state at the same offset.
    pub(crate) fn adopt(&mut self, other: &Self) {
        self.producers = other.producers.clone();
        self.transactions = other.transactions.without_positions();
    }

    /// Replaces the snapshots above `start`, up to the end of `replayed`, with one of that state.
    pub(crate) fn replace_snapshots(&mut self, start: Offset, replayed: &Self) -> Result<(), DiskError> {
        let end = replayed.map_end_offset;
        self.snapshots.remove_where(|offset| start < offset && offset < end)?;
        self.snapshots.write(end, replayed.producers.values())?.sync()
    }

    /// Takes over the state of `former`, which has the same records in another directory, and its pending
    /// verifications. The next snapshot is written even if there is one at that offset.
    pub(crate) fn take_over_from(&mut self, former: &mut Self) {
        self.adopt(former);
        self.verifications = std::mem::take(&mut former.verifications);
        self.map_end_offset = former.map_end_offset;
        self.last_snapshot_offset = Offset(0);
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.snapshots.set_dir(dir);
    }

    fn load_latest_snapshot(&mut self, log_start_offset: Offset, now: Timestamp) -> Result<(), DiskError> {
        while let Some(offset) = self.latest_snapshot_offset() {
            match self.snapshots.read(offset) {
                Ok(entries) => {
                    self.load(entries, now);
                    self.last_snapshot_offset = offset;
                    self.map_end_offset = offset;
                    return Ok(());
                }
                Err(SnapshotError::Disk(error)) if error.source.kind() != io::ErrorKind::NotFound => {
                    return Err(error);
                }
                // The snapshot was found corrupt while an index was rebuilt, or was removed by other software.
                Err(error) => {
                    tracing::warn!(%error, "a producer snapshot is unusable; falling back to the previous snapshot");
                    self.snapshots.remove(offset)?;
                }
            }
        }
        self.last_snapshot_offset = log_start_offset;
        self.map_end_offset = log_start_offset;
        Ok(())
    }

    fn load(&mut self, entries: Vec<ProducerStateEntry>, now: Timestamp) {
        for entry in entries {
            if !is_expired(&entry, &self.config, now) {
                self.insert(entry);
            }
        }
    }

    fn insert(&mut self, entry: ProducerStateEntry) {
        if let Some(first_offset) = entry.current_transaction_first_offset {
            self.transactions.start(transactions::OngoingTransaction {
                producer_id: entry.producer_id,
                first_offset: LogOffsetMetadata::offset_only(first_offset),
            });
        }
        self.producers.insert(entry.producer_id, entry);
    }
}

fn is_expired(entry: &ProducerStateEntry, config: &ProducerStateConfig, now: Timestamp) -> bool {
    let idle_ms = now.0.saturating_sub(entry.last_timestamp.0);
    entry.current_transaction_first_offset.is_none() && idle_ms >= config.producer_id_expiration_ms
}
