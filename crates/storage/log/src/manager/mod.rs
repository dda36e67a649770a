//! The logs of one log directory: one entry of `log.dirs`.
//!
//! A [`LogManager`] locks the directory, opens its logs, creates new ones, and writes the directory's checkpoints. It
//! reads no clock: callers pass the time and ask what is due. It starts threads only to load, checkpoint and close logs.
//!
//! Logs are returned as [`LogHandle`]s. If one of them fails, the disk cannot be trusted, and the whole directory goes
//! [offline](LogManager::take_offline). Other directories are not affected.

mod background;
mod checkpointer;
mod checkpoints;
mod cleaning;
mod close;
mod created;
mod error;
mod inventory;
mod load;
mod removal;
mod threads;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{Disk, DiskLock};
use ottla_record::{Offset, Timestamp};
use ottla_wire::Uuid;

pub use background::{delete_old_segments, flush_log, free_room};
pub use checkpointer::{CheckpointRound, Checkpointer, checkpoint_log};
pub use cleaning::{CompactedLog, LastCleaning};
pub use close::CloseOptions;
pub use created::CreatedLogs;
pub use error::{CreateError, LockedError, ManagerError, OfflineError};
pub use load::{LoadProgress, LoadedLog, ManagerOptions, ManagerSummary, REMOTE_INDEX_CACHE, Replicas};
pub use removal::{DirectoryDeletionJob, RemoveLog};

use crate::config::LogConfig;
use crate::journal::Journal;
use crate::log::{ActiveLogs, Log, OpenOptions, StorageError};
pub use crate::log::{LogHandle, lock};
use crate::paths::{PartitionDirState, TopicPartition, partition_dir_name};
use checkpoints::Checkpoints;
use cleaning::Cleaning;
use removal::DirectoryDeletions;

/// The logs of one log directory.
#[derive(Debug)]
pub struct LogManager {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Keeps the directory locked.
    _lock: Box<dyn DiskLock>,
    default_config: Arc<LogConfig>,
    logs: BTreeMap<TopicPartition, LogHandle>,
    /// Copies of logs in other log directories, which will replace them.
    future_logs: BTreeMap<TopicPartition, LogHandle>,
    /// New logs that were not [anchored](Log::anchor) yet.
    created: Vec<LogHandle>,
    /// Directories of partitions that the cluster does not know; they are kept until an operator removes them.
    stray_dirs: Vec<PathBuf>,
    checkpoints: Checkpoints,
    journal: Arc<Journal>,
    deletions: DirectoryDeletions,
    cleaning: Cleaning,
    offline: Option<OfflineError>,
    active: ActiveLogs,
    /// Whether a broker has opened the directory, which needs the logs' inventories at its next start.
    has_replicas: bool,
    first_sweep: std::sync::Once,
}

/// Whether a log is the partition's own, or a copy that will replace one in another log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogKind {
    /// The partition's own log.
    Current,
    /// A copy that has not caught up yet.
    Future,
}

/// How to create a log.
#[derive(Debug, Clone)]
pub struct CreateLog {
    /// Whether to create a log or a copy.
    pub kind: LogKind,
    /// Its configuration; `None` for the directory's default.
    pub config: Option<Arc<LogConfig>>,
    /// Id of its topic.
    pub topic_id: Option<Uuid>,
    /// A random number for the name of a copy's directory.
    pub unique: u128,
    /// Now.
    pub now: Timestamp,
}

impl LogManager {
    /// The log directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Its journal, which is used without the manager.
    pub fn journal(&self) -> &Arc<Journal> {
        &self.journal
    }

    /// The partition's log, if this directory has one.
    pub fn log(&self, kind: LogKind, partition: &TopicPartition) -> Option<&LogHandle> {
        self.logs_of(kind).get(partition)
    }

    /// All logs of this kind, by partition.
    pub fn logs(&self, kind: LogKind) -> impl ExactSizeIterator<Item = (&TopicPartition, &LogHandle)> {
        self.logs_of(kind).iter()
    }

    /// Directories of partitions that the cluster does not know.
    pub fn stray_dirs(&self) -> &[PathBuf] {
        &self.stray_dirs
    }

    /// Sets the configuration of logs whose topic has none.
    pub fn set_default_config(&mut self, config: Arc<LogConfig>) {
        self.default_config = config;
    }

    /// Returns the partition's log, or creates it.
    ///
    /// # Errors
    ///
    /// If the directory is offline, the existing log belongs to another topic, or the disk fails, which takes the
    /// directory offline.
    pub fn create_log(
        &mut self,
        partition: &TopicPartition,
        create: &CreateLog,
    ) -> Result<LogHandle, CreateError> {
        self.check_online()?;
        if let Some(handle) = self.log(create.kind, partition) {
            let handle = Arc::clone(handle);
            if let Some(topic_id) = create.topic_id {
                let mut log = lock(&handle);
                log.assign_topic_id(topic_id)?;
                if !log.is_anchored() {
                    self.created.push(Arc::clone(&handle));
                }
            }
            return Ok(handle);
        }
        self.forget_removed(partition).map_err(|error| match error {
            ManagerError::Offline(offline) => CreateError::from(offline),
            ManagerError::Disk(error) => CreateError::Open(StorageError::refused(error).into()),
            error => OfflineError { dir: self.dir.clone(), cause: error.to_string() }.into(),
        })?;
        let state = match create.kind {
            LogKind::Current => PartitionDirState::Live,
            LogKind::Future => PartitionDirState::Future,
        };
        let options = OpenOptions {
            config: Arc::clone(create.config.as_ref().unwrap_or(&self.default_config)),
            clean_shutdown: true,
            recovery_point: Offset(0),
            log_start_offset: Offset(0),
            was_compacted: false,
            topic_id: create.topic_id,
            now: create.now,
        };
        let dir = self.dir.join(partition_dir_name(partition, state, create.unique));
        let is_new = !self.disk.exists(&dir).unwrap_or(true);
        let opened = Log::open(Arc::clone(&self.disk), &dir, &options).and_then(|(mut log, _)| {
            log.use_inventory();
            if create.kind == LogKind::Future {
                // The next start continues a copy only if it knows the topic's id.
                log.anchor()?;
            }
            Ok(log)
        });
        let log = opened.inspect_err(|error| {
            self.offline_on_open_failure(error);
            if is_new && self.offline.is_none() {
                self.remove_unfinished(&dir);
            }
        })?;
        let handle = self.active.add(log);
        self.logs_of_mut(create.kind).insert(partition.clone(), Arc::clone(&handle));
        self.created.push(Arc::clone(&handle));
        Ok(handle)
    }

    /// Up to `max` new logs that may not be [anchored](Log::anchor) yet.
    pub fn take_created(&mut self, max: usize) -> CreatedLogs {
        let logs = self.created.split_off(self.created.len().saturating_sub(max));
        CreatedLogs { disk: Arc::clone(&self.disk), dir: self.dir.clone(), logs }
    }

    /// Whether [`LogManager::take_created`] would return any.
    pub fn has_created(&self) -> bool {
        !self.created.is_empty()
    }

    /// Why the directory is out of use, if it is.
    pub fn offline(&self) -> Option<&OfflineError> {
        self.offline.as_ref()
    }

    /// Takes the directory and all its logs out of use. The lock is kept; nothing is written any more.
    pub fn take_offline(&mut self, cause: &str) {
        if self.offline.is_some() {
            return;
        }
        tracing::error!(dir = %self.dir.display(), cause, "taking a log directory offline");
        self.offline = Some(OfflineError { dir: self.dir.clone(), cause: cause.to_owned() });
        for handle in self.logs.values().chain(self.future_logs.values()) {
            lock(handle).take_out_of_use(cause);
        }
    }

    /// Takes the directory offline if one of its logs has failed. Returns whether it is offline.
    pub fn check_logs(&mut self) -> bool {
        let failed = self
            .logs
            .values()
            .chain(self.future_logs.values())
            .find_map(|handle| lock(handle).poison().cloned());
        if let Some(failed) = failed {
            self.take_offline(&failed.to_string());
        }
        self.offline.is_some()
    }

    fn check_online(&self) -> Result<(), OfflineError> {
        match &self.offline {
            Some(offline) => Err(offline.clone()),
            None => Ok(()),
        }
    }

    fn logs_of(&self, kind: LogKind) -> &BTreeMap<TopicPartition, LogHandle> {
        match kind {
            LogKind::Current => &self.logs,
            LogKind::Future => &self.future_logs,
        }
    }

    fn logs_of_mut(&mut self, kind: LogKind) -> &mut BTreeMap<TopicPartition, LogHandle> {
        match kind {
            LogKind::Current => &mut self.logs,
            LogKind::Future => &mut self.future_logs,
        }
    }

    /// All logs, then all copies.
    fn all_logs(&self) -> impl Iterator<Item = (&TopicPartition, &LogHandle)> {
        self.logs.iter().chain(&self.future_logs)
    }
}
