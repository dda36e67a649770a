//! Deleting logs, and replacing a log with its copy from another log directory.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::Disk;
use ottla_record::Timestamp;

use super::{LogHandle, LogKind, LogManager, ManagerError, lock};
use crate::error::DiskError;
use crate::log::{StorageError, stay_from};
use crate::paths::{PartitionDirState, TopicPartition, partition_dir_name};

/// Renamed directories that are due to be removed, each with the period for which it is kept. They are also removed
/// before that period if the clock was set back.
#[derive(Debug, Default)]
pub(super) struct DirectoryDeletions {
    queue: VecDeque<(Range<Timestamp>, PathBuf)>,
}

impl DirectoryDeletions {
    pub(super) fn push(&mut self, stay: Range<Timestamp>, dir: PathBuf) {
        self.queue.push_back((stay, dir));
    }

    fn take_due(&mut self, now: Timestamp) -> Option<PathBuf> {
        let due = self.queue.iter().position(|(stay, _)| !stay.contains(&now))?;
        self.queue.remove(due).map(|(_, dir)| dir)
    }
}

/// Removes one deleted directory; runs without any lock.
#[derive(Debug)]
#[must_use = "the directory stays until the job is run"]
pub struct DirectoryDeletionJob {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl DirectoryDeletionJob {
    /// The directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Removes the directory and its content; a missing directory is no error.
    pub fn run(self) -> Result<(), DiskError> {
        match self.disk.remove_dir_all(&self.dir) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(DiskError { action: "remove", path: self.dir, source })
            }
            _ => Ok(()),
        }
    }
}

/// How to remove a log from the log directory.
#[derive(Debug, Clone, Copy)]
pub struct RemoveLog {
    /// Whether to remove a log or a copy.
    pub kind: LogKind,
    /// A random number for the new name of the directory.
    pub unique: u128,
    /// Now.
    pub now: Timestamp,
}

impl LogManager {
    /// Deletes a partition's log: its directory is renamed to `-delete` at once, and removed after
    /// `file.delete.delay.ms`. Returns whether there was one.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn delete_log(
        &mut self,
        partition: &TopicPartition,
        remove: &RemoveLog,
    ) -> Result<bool, ManagerError> {
        Ok(self.delete_logs([(partition, *remove)])? > 0)
    }

    /// Deletes logs as [`LogManager::delete_log`] does, but syncs the log directory only once. Returns their number.
    ///
    /// The checkpoints list all logs, so they are not written for each deletion. They lose the names at their next interval, or
    /// before a log of the same name is created.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn delete_logs<'a>(
        &mut self,
        logs: impl IntoIterator<Item = (&'a TopicPartition, RemoveLog)>,
    ) -> Result<usize, ManagerError> {
        let mut deleted = 0;
        for (partition, remove) in logs {
            if let Some(handle) = self.rename_away(partition, &remove, PartitionDirState::Delete)? {
                self.schedule_deletion(&handle, remove.now);
                deleted += 1;
            }
        }
        if deleted > 0 {
            self.sync_names()?;
            self.checkpoint_clean_to_if_outdated()?;
        }
        Ok(deleted)
    }

    /// Sets a partition's log aside because the cluster does not know it: its directory is renamed to `-stray` and
    /// kept. Returns whether there was one.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    pub fn set_stray(
        &mut self,
        partition: &TopicPartition,
        remove: &RemoveLog,
    ) -> Result<bool, ManagerError> {
        let Some(handle) = self.rename_away(partition, remove, PartitionDirState::Stray)? else {
            return Ok(false);
        };
        let dir = lock(&handle).dir().to_owned();
        tracing::warn!(%partition, dir = %dir.display(), "a log is unknown to the cluster and was renamed as stray");
        self.stray_dirs.push(dir);
        self.sync_names()?;
        self.checkpoint_clean_to_if_outdated()?;
        Ok(true)
    }

    /// Replaces a partition's log with its copy, which has caught up and gets the partition's name. The caller must
    /// delete the old log in the other log directory. The checkpoints need no change, since they list the copy under
    /// the same name.
    ///
    /// # Errors
    ///
    /// If the directory is or goes offline.
    ///
    /// # Panics
    ///
    /// If there is no copy, or the partition's log is in this directory as well.
    pub fn promote_future_log(&mut self, partition: &TopicPartition) -> Result<LogHandle, ManagerError> {
        self.check_online()?;
        assert!(!self.logs.contains_key(partition), "{partition} and its copy in one directory");
        let handle =
            self.future_logs.remove(partition).expect("a copy was asked to take its partition's place");
        let renamed = lock(&handle).rename_dir(&partition.to_string());
        self.offline_on_storage_failure(renamed)?;
        self.logs.insert(partition.clone(), Arc::clone(&handle));
        Ok(handle)
    }

    /// The next deleted directory that is due to be removed.
    pub fn due_directory_deletion(&mut self, now: Timestamp) -> Option<DirectoryDeletionJob> {
        let dir = self.deletions.take_due(now)?;
        Some(DirectoryDeletionJob { disk: Arc::clone(&self.disk), dir })
    }

    /// Makes the names of the logs' directories durable.
    fn sync_names(&mut self) -> Result<(), ManagerError> {
        let failed = |source| DiskError { action: "sync", path: self.dir.clone(), source };
        let synced = self.disk.sync_dir(&self.dir).map_err(failed);
        self.offline_on_failure(synced)
    }

    /// Renames a log's directory, and takes the log out of use. The new name is durable after [`Self::sync_names`].
    fn rename_away(
        &mut self,
        partition: &TopicPartition,
        remove: &RemoveLog,
        state: PartitionDirState,
    ) -> Result<Option<LogHandle>, ManagerError> {
        self.check_online()?;
        let Some(handle) = self.logs_of_mut(remove.kind).remove(partition) else { return Ok(None) };
        // If only a copy is removed, the entry belongs to the partition's log.
        if !self.logs.contains_key(partition) {
            self.forget_cleaning_of(partition);
        }
        let mut log = lock(&handle);
        let renamed = log.rename_dir_unsynced(&partition_dir_name(partition, state, remove.unique));
        log.retire_from_use("its partition was removed from this log directory");
        log.drop_files();
        self.checkpoints.note_removal(partition);
        drop(log);
        self.offline_on_storage_failure(renamed)?;
        Ok(Some(handle))
    }

    fn schedule_deletion(&mut self, handle: &LogHandle, now: Timestamp) {
        // As in Kafka, the topic's own delay applies only to its segments.
        let due = Timestamp(now.0.saturating_add(self.default_config.file_delete_delay_ms));
        self.deletions.push(stay_from(now)..due, lock(handle).dir().to_owned());
    }

    /// Takes the directory offline if a log failed.
    pub(super) fn offline_on_storage_failure<T>(
        &mut self,
        result: Result<T, StorageError>,
    ) -> Result<T, ManagerError> {
        result.map_err(|error| {
            self.take_offline(&error.to_string());
            error.into()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_io::sim::{SimClock, SimDisk};

    use super::super::{CreateLog, ManagerOptions};
    use super::*;
    use crate::config::LogConfig;

    #[test]
    fn deleted_directory_is_due_after_clock_is_set_back() {
        let mut deletions = DirectoryDeletions::default();
        deletions.push(Timestamp(100)..Timestamp(200), PathBuf::from("a-0.1-delete"));
        assert_eq!(deletions.take_due(Timestamp(199)), None);
        assert!(deletions.take_due(Timestamp(99)).is_some());
    }

    #[test]
    fn deletion_during_directory_sync_is_no_failure() {
        let now = Timestamp(1);
        let options = ManagerOptions {
            default_config: Arc::new(LogConfig::default()),
            topic_configs: BTreeMap::new(),
            threads: 1,
            now,
            progress: &|_| {},
        };
        let disk = Arc::new(SimDisk::new(0, &SimClock::new(now.0)));
        let (mut manager, _) = LogManager::open(disk, Path::new("/data"), &options).expect("opens");
        let partition = TopicPartition { topic: "a".to_owned(), partition: 0 };
        let create = CreateLog { kind: LogKind::Current, config: None, topic_id: None, unique: 0, now };
        let handle = manager.create_log(&partition, &create).expect("creates");
        let sync = lock(&handle).directory_sync();
        let remove = RemoveLog { kind: LogKind::Current, unique: 1, now };
        assert!(manager.delete_log(&partition, &remove).expect("deletes"));
        manager.due_directory_deletion(Timestamp(i64::MAX)).expect("due").run().expect("removes");
        let synced = lock(&handle).complete_directory_sync(sync());
        assert!(synced.as_ref().is_err_and(StorageError::is_retired), "{synced:?}");
    }
}
