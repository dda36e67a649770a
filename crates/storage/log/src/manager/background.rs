//! Periodic work: flushes, retention, removal of deleted files, expiration of producers.

use ottla_record::{Offset, Timestamp};

use super::inventory::Inventory;
use super::{LogHandle, LogKind, LogManager, ManagerError, lock};
use crate::log::{DeletionJob, InventorySync, RemoteStart, StorageError};
use crate::paths::TopicPartition;

/// Flushes a log to stable storage without holding its lock meanwhile.
///
/// # Errors
///
/// If the disk fails, which takes the log out of use.
pub fn flush_log(handle: &LogHandle, now: Timestamp) -> Result<(), StorageError> {
    let job = lock(handle).flush_job()?;
    let outcome = job.run();
    lock(handle).complete_flush(outcome, now)
}

/// Deletes old segments as [`Log::delete_old_segments`](crate::log::Log::delete_old_segments) does, but syncs the
/// directory without the log's lock. Returns their number.
///
/// # Errors
///
/// If the disk fails, which takes the log out of use.
pub fn delete_old_segments(handle: &LogHandle, now: Timestamp) -> Result<usize, StorageError> {
    delete_segments(handle, |log| log.rename_old_segments(now))
}

fn delete_segments(
    handle: &LogHandle,
    rename: impl FnOnce(&mut crate::log::Log) -> Result<usize, StorageError>,
) -> Result<usize, StorageError> {
    let (deleted, sync) = {
        let mut log = lock(handle);
        (rename(&mut log)?, log.directory_sync())
    };
    if deleted > 0 {
        let synced = sync();
        lock(handle).complete_directory_sync(synced)?;
    }
    Ok(deleted)
}

/// Frees as much of a full volume as a log can: deletes what [`delete_old_segments`] does, and the active segment too
/// if all its records are deleted. A tiered log gives up all segments that are in the store.
///
/// # Errors
///
/// If the disk fails, which takes the log out of use.
pub fn free_room(handle: &LogHandle, now: Timestamp) -> Result<usize, StorageError> {
    lock(handle).roll_if_all_deleted(now)?;
    delete_segments(handle, |log| Ok(log.rename_old_segments(now)? + log.evict_copied(now)?))
}

impl LogManager {
    /// The logs to flush: those that were rolled, or that reached `flush.messages` or `flush.ms`. Pass each to
    /// [`flush_log`].
    pub fn due_flushes(&self, now: Timestamp) -> Vec<LogHandle> {
        let is_due = |handle: &LogHandle| {
            let log = lock(handle);
            log.is_flush_due(now) && !log.poison().is_some_and(|poison| poison.is_retired)
        };
        self.active_logs().into_iter().filter(is_due).collect()
    }

    /// The logs that have changed recently or have background work left. Some may have been removed since.
    pub fn active_logs(&self) -> Vec<LogHandle> {
        self.active.all()
    }

    /// Lists the new segments of the active logs, and finds those that have become idle. Called every second.
    pub fn sweep_active_logs(&self, now: Timestamp) -> Vec<InventorySync> {
        let syncs = self.active.sweep(now);
        self.first_sweep.call_once(|| Inventory::remove(&*self.disk, &self.dir));
        syncs
    }

    /// The logs to pass to [`free_room`]: all except those that are being cleaned or copied.
    pub fn logs_to_free_room(&self) -> Vec<LogHandle> {
        let compacted = self.compacted_logs().into_iter().map(|log| log.handle);
        self.uncompacted_logs().into_iter().chain(compacted).collect()
    }

    /// The logs that are not compacted; the cleaner handles the others ([`LogManager::compacted_logs`]). Pass each to
    /// [`delete_old_segments`] every `log.retention.check.interval.ms`.
    pub fn uncompacted_logs(&self) -> Vec<LogHandle> {
        let is_compacted = |handle: &LogHandle| lock(handle).config().cleanup_policy.compact;
        self.all_logs().map(|(_, handle)| handle).filter(|handle| !is_compacted(handle)).cloned().collect()
    }

    /// Closes the files of old segments until they are read again. Called with retention.
    ///
    /// # Errors
    ///
    /// If the disk fails, which takes the log out of use.
    pub fn release_old_segments(&self) -> Result<(), ManagerError> {
        self.all_logs().try_for_each(|(_, handle)| Ok(lock(handle).release_old_segments()?))
    }

    /// The deleted files of segments that are due to be removed, one job for each log.
    pub fn due_file_deletions(&self, now: Timestamp) -> Vec<DeletionJob> {
        self.active_logs().iter().filter_map(|handle| lock(handle).due_deletions(now)).collect()
    }

    /// Removes idle producers. Called every `producer.id.expiration.check.interval.ms`.
    pub fn remove_expired_producers(&self, now: Timestamp) {
        for (_, handle) in self.all_logs() {
            lock(handle).remove_expired_producers(now);
        }
    }

    /// Removes the records of a log from `target` on, and makes the lower recovery point durable. Returns whether there
    /// were any.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn truncate_to(
        &mut self,
        kind: LogKind,
        partition: &TopicPartition,
        target: Offset,
        now: Timestamp,
    ) -> Result<bool, ManagerError> {
        let changed = self.truncate_before_checkpoint(kind, partition, target, now)?;
        self.checkpoint_truncations()?;
        Ok(changed)
    }

    /// Truncates as [`LogManager::truncate_to`] does, but leaves the checkpoint to the caller, so that many logs share one.
    /// **[`LogManager::checkpoint_truncations`] must succeed before records are appended again.**
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn truncate_before_checkpoint(
        &mut self,
        kind: LogKind,
        partition: &TopicPartition,
        target: Offset,
        now: Timestamp,
    ) -> Result<bool, ManagerError> {
        self.change(kind, partition, target, |handle| lock(handle).truncate_to(target, now))
    }

    /// Removes all records of a log; the next one gets `new_offset`. The log then starts at `log_start_offset`, or at
    /// `new_offset` if that is `None`.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn truncate_fully_and_start_at(
        &mut self,
        kind: LogKind,
        partition: &TopicPartition,
        new_offset: Offset,
        log_start_offset: Option<Offset>,
        now: Timestamp,
    ) -> Result<bool, ManagerError> {
        let mut is_lower = false;
        let changed = self.change(kind, partition, new_offset, |handle| {
            let mut log = lock(handle);
            is_lower = new_offset < log.recovery_point();
            log.truncate_fully_and_start_at(new_offset, log_start_offset, now)?;
            Ok(true)
        })?;
        // New replicas start at their leader's first offset. Their recovery point stays, and there may be thousands of them.
        if is_lower {
            self.checkpoint_truncations()?;
        }
        Ok(changed)
    }

    /// Removes all records of a log, which continues behind a remote segment. Returns false, and does nothing, while the node's metadata
    /// do not have the topic tiered: such a log would drop its remote part, and as a leader delete it.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn start_behind_remote(
        &mut self,
        partition: &TopicPartition,
        start: &RemoteStart,
        now: Timestamp,
    ) -> Result<bool, ManagerError> {
        let mut is_lower = false;
        let changed = self.change(LogKind::Current, partition, start.next_offset, |handle| {
            let mut log = lock(handle);
            if !log.config().tiering.may_be_remote() {
                return Ok(false);
            }
            is_lower = start.next_offset < log.recovery_point();
            log.start_behind_remote(start, now).map(|()| true)
        })?;
        if is_lower {
            self.checkpoint_truncations()?;
        }
        Ok(changed)
    }

    /// Truncates a log to `target`. Returns whether that removed records.
    fn change(
        &mut self,
        kind: LogKind,
        partition: &TopicPartition,
        target: Offset,
        change: impl FnOnce(&LogHandle) -> Result<bool, StorageError>,
    ) -> Result<bool, ManagerError> {
        self.check_online()?;
        let Some(handle) = self.log(kind, partition).cloned() else { return Ok(false) };
        if kind == LogKind::Current {
            // This comes first, so that after a crash the records appended from `target` on never count as clean.
            self.lower_clean_to(partition, target)?;
        }
        let changed = change(&handle);
        let changed = self.offline_on_storage_failure(changed)?;
        self.checkpoints.has_truncation |= changed;
        Ok(changed)
    }
}
