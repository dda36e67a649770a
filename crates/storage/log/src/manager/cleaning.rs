//! Which logs are to be cleaned, and how far each one is clean. The caller runs the
//! [`Cleaner`](crate::cleaner::Cleaner).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_record::{Offset, Timestamp};

use super::{LogHandle, LogManager, ManagerError, lock};
use crate::cleaner::{Cleanable, Cleaned};
use crate::paths::TopicPartition;

/// State of cleaning in a log directory.
#[derive(Debug, Default)]
pub(super) struct Cleaning {
    /// First dirty offsets, as in the checkpoint. Every log that was ever cleaned has an entry, even if its current
    /// policy is `delete`, because it may have gaps between its segments.
    pub(super) clean_to: BTreeMap<TopicPartition, Offset>,
    /// Logs that are being cleaned, or rewritten by an erasure.
    in_progress: BTreeSet<TopicPartition>,
    /// Those of them that an erasure or a repair holds. These wait for each other.
    reserved: BTreeSet<TopicPartition>,
    /// Logs that are being copied to another log directory and must not be cleaned meanwhile.
    paused: BTreeSet<TopicPartition>,
    /// Logs that cannot be cleaned; they are skipped until the next start.
    uncleanable: BTreeSet<TopicPartition>,
    /// Whether the checkpoint differs: it has entries of logs that are gone, or could not be written.
    pub(super) is_outdated: bool,
}

/// A log that may be cleaned.
#[derive(Debug, Clone)]
pub struct CompactedLog {
    /// Its partition.
    pub partition: TopicPartition,
    /// The log.
    pub handle: LogHandle,
    /// First dirty offset; `None` if it was never cleaned.
    pub clean_to: Option<Offset>,
}

/// Result of a cleaning.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum LastCleaning {
    /// The log was cleaned.
    Done(Cleaned),
    /// The cleaning was stopped or interrupted, and can be tried again.
    GivenUp,
    /// The log cannot be cleaned.
    Uncleanable,
}

impl LogManager {
    /// The compacted logs, except those that are being cleaned or copied, or cannot be cleaned.
    pub fn compacted_logs(&self) -> Vec<CompactedLog> {
        if self.offline.is_some() {
            return Vec::new();
        }
        let Cleaning { clean_to, in_progress, paused, uncleanable, .. } = &self.cleaning;
        let is_free = |partition| {
            !in_progress.contains(partition)
                && !paused.contains(partition)
                && !uncleanable.contains(partition)
        };
        let compacted = self.logs.iter().filter(|(partition, handle)| {
            is_free(*partition) && lock(handle).config().cleanup_policy.compact
        });
        let log = |(partition, handle): (&TopicPartition, &LogHandle)| CompactedLog {
            partition: partition.clone(),
            handle: Arc::clone(handle),
            clean_to: clean_to.get(partition).copied(),
        };
        compacted.map(log).collect()
    }

    /// Begins to clean a log. Returns `false` if its state has changed since [`LogManager::compacted_logs`]; otherwise
    /// [`LogManager::end_cleaning`] must follow.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn begin_cleaning(
        &mut self,
        log: &CompactedLog,
        cleanable: &Cleanable,
    ) -> Result<bool, ManagerError> {
        self.check_online()?;
        let is_here = self.logs.get(&log.partition).is_some_and(|handle| Arc::ptr_eq(handle, &log.handle));
        let is_paused = self.cleaning.paused.contains(&log.partition);
        let is_as_seen = self.cleaning.clean_to.get(&log.partition) == log.clean_to.as_ref();
        if !is_here || is_paused || !is_as_seen || !self.cleaning.in_progress.insert(log.partition.clone()) {
            return Ok(false);
        }
        let first_dirty_offset = cleanable.first_dirty_offset;
        let known = self.cleaning.clean_to.insert(log.partition.clone(), first_dirty_offset);
        if known != Some(first_dirty_offset) || self.cleaning.is_outdated {
            // Recovery must expect gaps before there are any.
            if let Err(error) = self.checkpoint_clean_to() {
                self.cleaning.in_progress.remove(&log.partition);
                return Err(error);
            }
        }
        Ok(true)
    }

    /// Prevents a log from being cleaned until [`LogManager::resume_cleaning`]; a running cleaning ends.
    pub fn pause_cleaning(&mut self, partition: &TopicPartition) {
        if let Some(handle) = self.logs.get(partition) {
            lock(handle).abort_cleaning();
            self.cleaning.paused.insert(partition.clone());
        }
    }

    /// Keeps cleanings away from a log until [`LogManager::end_erasure`], which must follow if this returns `true`. Otherwise a
    /// cleaning is running, which will end soon, or a repair.
    pub fn begin_erasure(&mut self, partition: &TopicPartition) -> bool {
        let is_free = self.cleaning.in_progress.insert(partition.clone());
        if is_free {
            self.cleaning.reserved.insert(partition.clone());
        } else if !self.cleaning.reserved.contains(partition)
            && let Some(handle) = self.logs.get(partition)
        {
            lock(handle).abort_cleaning();
        }
        is_free
    }

    /// Ends an erasure.
    pub fn end_erasure(&mut self, partition: &TopicPartition) {
        self.cleaning.reserved.remove(partition);
        self.cleaning.in_progress.remove(partition);
    }

    /// Called after a repair, which may have removed what made the log uncleanable, and added records that it had cleaned.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn note_repair(&mut self, partition: &TopicPartition) -> Result<(), ManagerError> {
        self.cleaning.uncleanable.remove(partition);
        let Some(log) = self.logs.get(partition).map(lock) else { return Ok(()) };
        let start = log.log_start_offset();
        let has_earlier_segment = log.segment_offsets(Offset(0)).start < start;
        drop(log);

        // A hole below the start offset would return after a crash.
        if has_earlier_segment {
            self.checkpoint_log_starts()?;
        }
        self.lower_clean_to(partition, start)
    }

    /// Allows a log to be cleaned again.
    pub fn resume_cleaning(&mut self, partition: &TopicPartition) {
        self.cleaning.paused.remove(partition);
    }

    /// Ends a cleaning and writes the new first dirty offset.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn end_cleaning(&mut self, log: &CompactedLog, cleaning: LastCleaning) -> Result<(), ManagerError> {
        self.cleaning.in_progress.remove(&log.partition);
        let is_here = self.logs.get(&log.partition).is_some_and(|handle| Arc::ptr_eq(handle, &log.handle));
        if !is_here {
            return Ok(());
        }
        match cleaning {
            LastCleaning::Done(cleaned) => {
                // If the log was truncated meanwhile, it may end below this offset.
                let is_unchanged = lock(&log.handle).segments_unchanged_since(cleaned.segments_version);
                if is_unchanged {
                    self.cleaning.clean_to.insert(log.partition.clone(), cleaned.clean_to);
                    self.checkpoint_clean_to()?;
                }
            }
            LastCleaning::GivenUp => {}
            LastCleaning::Uncleanable => self.set_uncleanable(log),
        }
        Ok(())
    }

    /// Notes that a log cannot be cleaned, so that it is skipped until the next start.
    pub fn set_uncleanable(&mut self, log: &CompactedLog) {
        if self.logs.get(&log.partition).is_some_and(|handle| Arc::ptr_eq(handle, &log.handle)) {
            self.cleaning.uncleanable.insert(log.partition.clone());
        }
    }

    /// Logs that cannot be cleaned.
    pub fn uncleanable_logs(&self) -> impl ExactSizeIterator<Item = &TopicPartition> {
        self.cleaning.uncleanable.iter()
    }

    /// Dirty bytes of the logs that cannot be cleaned. Logs whose dirty bytes are unknown are left out.
    pub fn uncleanable_bytes(&self, now: Timestamp) -> u64 {
        let bytes = |partition: &TopicPartition| {
            let log = self.logs.get(partition)?;
            let clean_to = self.cleaning.clean_to.get(partition).copied();
            let mut log = lock(log);
            if log.damage().needs_repair() {
                return Some(log.tail_bytes(clean_to.unwrap_or(Offset(0))));
            }
            Some(Cleanable::of(&mut log, clean_to, now).ok()?.cleanable_bytes)
        };
        self.cleaning.uncleanable.iter().filter_map(bytes).sum()
    }

    /// First dirty offset of a log; `None` if it was never cleaned. A copy in another log directory takes it over.
    pub fn clean_to(&self, partition: &TopicPartition) -> Option<Offset> {
        self.cleaning.clean_to.get(partition).copied()
    }

    /// Sets the first dirty offset of a log that replaced one in another log directory.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn set_clean_to(&mut self, partition: &TopicPartition, offset: Offset) -> Result<(), ManagerError> {
        self.check_online()?;
        self.cleaning.clean_to.insert(partition.clone(), offset);
        self.checkpoint_clean_to()
    }

    /// Takes over the checkpoint as far as it is valid. A log that lost records in a crash is dirty from its start,
    /// since others may be appended in their place. If the checkpoint is unreadable, any log may have been cleaned.
    pub(super) fn load_clean_to(
        &mut self,
        checkpointed: Option<BTreeMap<TopicPartition, Offset>>,
    ) -> Result<(), ManagerError> {
        let is_unreadable = checkpointed.is_none();
        let checkpointed = checkpointed.unwrap_or_default();
        let mut clean_to = BTreeMap::new();
        let mut changed = is_unreadable && !self.logs.is_empty();
        for (partition, handle) in &self.logs {
            let log = lock(handle);
            let start = log.log_start_offset();
            match checkpointed.get(partition) {
                Some(offset) if *offset <= log.log_end_offset() => {
                    clean_to.insert(partition.clone(), *offset);
                }
                None if !is_unreadable => {}
                _ => {
                    clean_to.insert(partition.clone(), start);
                    changed = true;
                }
            }
        }
        // The entry of a deleted log must not apply to a later log with the same name.
        changed |= clean_to.len() != checkpointed.len();
        self.cleaning.clean_to = clean_to;
        if changed { self.checkpoint_clean_to() } else { Ok(()) }
    }

    /// Lowers the first dirty offset of a log that changes from `target` on.
    pub(super) fn lower_clean_to(
        &mut self,
        partition: &TopicPartition,
        target: Offset,
    ) -> Result<(), ManagerError> {
        match self.cleaning.clean_to.get_mut(partition) {
            Some(clean_to) if *clean_to > target => {
                *clean_to = target;
                self.checkpoint_clean_to()
            }
            _ => Ok(()),
        }
    }

    /// Forgets a log that leaves the directory. The checkpoint must be written afterwards.
    pub(super) fn forget_cleaning_of(&mut self, partition: &TopicPartition) {
        self.cleaning.uncleanable.remove(partition);
        self.cleaning.paused.remove(partition);
        self.cleaning.is_outdated |= self.cleaning.clean_to.remove(partition).is_some();
    }

    /// Writes the first dirty offsets if the last attempt failed, as on a full volume. Called with the recovery points.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn checkpoint_clean_to_if_outdated(&mut self) -> Result<(), ManagerError> {
        if self.cleaning.is_outdated { self.checkpoint_clean_to() } else { Ok(()) }
    }
}
