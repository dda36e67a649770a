//! One run of a cleaner thread: find the dirtiest log and clean it, then apply retention.

use std::sync::Arc;

use ottla_log::cleaner::{CleanError, Cleanable, Cleaned, Cleaner, Pace};
use ottla_log::log::StorageError;
use ottla_log::manager::{CompactedLog, LastCleaning, LogManager, ManagerError, delete_old_segments, lock};
use ottla_record::Timestamp;
use parking_lot::Mutex;

use super::super::background::unless_retired;
use super::super::directory::Directory;
use super::Partitions;
use super::status::ThreadStatus;

/// The log to clean next.
struct Dirtiest {
    directory: Arc<Directory>,
    log: CompactedLog,
    cleanable: Cleanable,
}

impl Partitions {
    /// Cleans the log with the highest dirty ratio among those that are due. Returns whether one was cleaned.
    pub(super) fn clean_dirtiest(
        &self,
        cleaner: &mut Cleaner,
        pace: &mut Pace<'_>,
        status: &Mutex<ThreadStatus>,
    ) -> bool {
        loop {
            let Some(Dirtiest { directory, log, cleanable }) = self.find_dirtiest(status) else {
                return false;
            };
            let begun = with_manager(&directory, |manager| manager.begin_cleaning(&log, &cleanable));
            match begun {
                Some(true) => return self.clean(&directory, &log, &cleanable, cleaner, pace, status),
                // Another thread cleans it already, or the log is gone.
                Some(false) => {}
                None => return false,
            }
        }
    }

    /// Finds the dirtiest log among all compacted logs.
    fn find_dirtiest(&self, status: &Mutex<ThreadStatus>) -> Option<Dirtiest> {
        let now = self.now();
        let mut dirtiest: Option<Dirtiest> = None;
        let (mut max_dirty_ratio, mut compaction_delay_ms) = (0.0_f64, 0);
        for directory in self.directories.iter().filter(|directory| directory.is_online()) {
            let logs = directory.manager_for_all_logs().as_ref().map(LogManager::compacted_logs);
            for log in logs.unwrap_or_default() {
                let cleanable = self.cleanable(&log, now);
                let cleanable = match cleanable.map_err(CleanError::from) {
                    Ok(cleanable) => cleanable,
                    Err(error) => {
                        tracing::warn!(partition = %log.partition, %error, "cannot compute the dirty ratio of a log");
                        match error {
                            CleanError::Uncleanable(_) => set_uncleanable(directory, &log),
                            CleanError::Storage(error) => directory.report_failure(&error),
                            CleanError::Changed | CleanError::Stopped | CleanError::DiskFull(_) => {}
                        }
                        continue;
                    }
                };
                let ratio = cleanable.dirty_ratio();
                max_dirty_ratio = max_dirty_ratio.max(ratio);
                compaction_delay_ms = compaction_delay_ms.max(cleanable.compaction_delay_ms);
                let is_dirtier =
                    dirtiest.as_ref().is_none_or(|dirtiest| dirtiest.cleanable.dirty_ratio() < ratio);
                if cleanable.is_due() && is_dirtier && has_room_to_clean(directory, &log) {
                    dirtiest = Some(Dirtiest { directory: Arc::clone(directory), log, cleanable });
                }
            }
        }
        self.cleaner.note_run(now.0, max_dirty_ratio);
        status.lock().compaction_delay_ms = compaction_delay_ms;
        dirtiest
    }

    fn clean(
        &self,
        directory: &Directory,
        log: &CompactedLog,
        cleanable: &Cleanable,
        cleaner: &mut Cleaner,
        pace: &mut Pace<'_>,
        status: &Mutex<ThreadStatus>,
    ) -> bool {
        let started = self.clock.monotonic();
        let result = cleaner.clean(&log.handle, cleanable, self.now(), pace);
        if let Ok(Cleaned { stats, clean_to, .. }) = &result {
            let elapsed = self.clock.monotonic().saturating_sub(started);
            tracing::info!(
                partition = %log.partition, from = %cleanable.first_dirty_offset, to = %clean_to,
                elapsed_ms = elapsed.as_millis() as u64, bytes_read = stats.bytes_read,
                bytes_written = stats.bytes_written, messages_read = stats.messages_read,
                messages_written = stats.messages_written, segments_read = stats.segments_read,
                segments_written = stats.segments_written, "cleaned a log"
            );
            if stats.invalid_messages_read > 0 {
                let count = stats.invalid_messages_read;
                tracing::warn!(partition = %log.partition, count, "the cleaner removed records without a key");
            }
            let mut status = status.lock();
            (status.stats, status.elapsed) = (*stats, elapsed);
        }
        self.end_cleaning(directory, log, result)
    }

    /// Records the result of a cleaning. Returns whether the log was cleaned.
    fn end_cleaning(
        &self,
        directory: &Directory,
        log: &CompactedLog,
        result: Result<Cleaned, CleanError>,
    ) -> bool {
        let partition = &log.partition;
        let cleaning = match result {
            Ok(cleaned) => LastCleaning::Done(cleaned),
            Err(error @ (CleanError::Changed | CleanError::Stopped)) => {
                tracing::info!(%partition, %error, "stopped cleaning a log");
                LastCleaning::GivenUp
            }
            Err(CleanError::DiskFull(error)) => {
                tracing::warn!(%partition, %error, "no space to clean a log, will retry");
                LastCleaning::GivenUp
            }
            Err(CleanError::Uncleanable(error)) => {
                tracing::warn!(%partition, %error, "a log cannot be cleaned and is skipped until the next start");
                LastCleaning::Uncleanable
            }
            Err(CleanError::Storage(error)) => {
                directory.report_failure(&error);
                LastCleaning::GivenUp
            }
        };
        let ended = with_manager(directory, |manager| manager.end_cleaning(log, cleaning));
        ended.is_some() && matches!(cleaning, LastCleaning::Done(_))
    }

    /// Applies retention to compacted logs.
    pub(super) fn delete_old_segments_of_compacted(&self) {
        let now = self.now();
        for directory in self.directories.iter().filter(|directory| directory.is_online()) {
            let logs =
                directory.manager_for_all_logs().as_ref().map(LogManager::compacted_logs).unwrap_or_default();
            let deleted =
                logs.iter().try_for_each(|log| unless_retired(delete_old_segments(&log.handle, now)));
            if let Err(error) = deleted {
                directory.report(&error);
            }
        }
    }

    /// Computes what can be cleaned. Only flushed records of inactive segments can, so that the log is first rolled and
    /// flushed if needed. Soon after a roll that is quick.
    pub(super) fn cleanable(&self, log: &CompactedLog, now: Timestamp) -> Result<Cleanable, StorageError> {
        let is_flushed = {
            let mut log = lock(&log.handle);
            log.roll_if_compaction_is_due(now)?;
            log.cleanable_point() >= log.last_stable_offset().min(log.active_segment_base_offset())
        };
        if !is_flushed {
            self.flush(&log.handle)?;
        }
        Cleanable::of(&mut lock(&log.handle), log.clean_to, now)
    }
}

/// Whether there is space to clean a log. The cleaner writes a new segment before it deletes the old ones, and must not
/// use up the space that the node itself needs.
fn has_room_to_clean(directory: &Directory, log: &CompactedLog) -> bool {
    let bytes = {
        let log = lock(&log.handle);
        log.size().min(log.config().segment_bytes.into())
    };
    directory.has_room_for(bytes)
}

fn set_uncleanable(directory: &Directory, log: &CompactedLog) {
    if let Some(manager) = directory.manager().as_mut() {
        manager.set_uncleanable(log);
    }
}

/// Calls `ask` with the logs of a directory. Returns `None` if that fails, which it reports, or if the directory was
/// closed.
fn with_manager<T>(
    directory: &Directory,
    ask: impl FnOnce(&mut LogManager) -> Result<T, ManagerError>,
) -> Option<T> {
    let answer = directory.manager().as_mut().map(ask)?;
    answer.inspect_err(|error| directory.report(error)).ok()
}
