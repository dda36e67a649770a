//! Opening a log directory: its lock, its checkpoints, and all its logs, with several threads.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Once, PoisonError};

use ottla_io::{Disk, DiskLock, EntryKind};
use ottla_record::{Offset, Timestamp};

use super::checkpoints::Checkpoints;
use super::cleaning::Cleaning;

use super::inventory::Inventory;
use super::removal::DirectoryDeletions;
use super::threads::run_on;
use super::{LockedError, LogHandle, LogManager, ManagerError, lock};
use crate::clean_shutdown::{CleanShutdownFile, Shutdown};
use crate::config::LogConfig;
use crate::error::DiskError;
use crate::header_checksums::{self, HeaderChecksums};
use crate::journal::{self, Journal};
use crate::log::{ActiveLogs, LoadSummary, Log, OpenError, OpenOptions, Salvage, stay_from};
use crate::offsets::LogOffsetMetadata;
use crate::paths::{LOCK, PartitionDir, PartitionDirState, TopicPartition};

/// The metadata log, which the quorum opens itself.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// Directory of the cache of tiered storage.
pub const REMOTE_INDEX_CACHE: &str = "remote-log-index-cache";
/// Directory where fsck puts recovered files; ext4 creates it with the file system.
const LOST_AND_FOUND: &str = "lost+found";

/// How to open a log directory.
pub struct ManagerOptions<'a> {
    /// Configuration of logs whose topic has none.
    pub default_config: Arc<LogConfig>,
    /// Configuration by topic.
    pub topic_configs: BTreeMap<String, Arc<LogConfig>>,
    /// Number of threads that load logs, `num.recovery.threads.per.data.dir`; at least one.
    pub threads: usize,
    /// Now.
    pub now: Timestamp,
    /// Called after each loaded log, from the thread that loaded it.
    pub progress: &'a (dyn Fn(&LoadProgress<'_>) + Sync),
}

impl fmt::Debug for ManagerOptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManagerOptions")
            .field("threads", &self.threads)
            .field("now", &self.now)
            .finish_non_exhaustive()
    }
}

/// What a broker knows about the logs that it opens.
#[derive(Debug, Clone, Copy)]
pub struct Replicas<'a> {
    /// The partitions of which other brokers have replicas, too.
    pub replicated: &'a BTreeSet<TopicPartition>,
    /// Whether the machine has restarted since the directory was last opened.
    pub has_rebooted: bool,
}

/// Progress of loading.
#[derive(Debug, Clone, Copy)]
pub struct LoadProgress<'a> {
    /// Logs loaded, this one included.
    pub loaded: usize,
    /// Logs in all.
    pub total: usize,
    /// The log that was loaded.
    pub log: &'a LoadedLog,
}

/// Result of loading one log.
#[derive(Debug, Clone)]
pub struct LoadedLog {
    /// Its directory.
    pub dir: PathBuf,
    /// What was done to it.
    pub summary: LoadSummary,
}

/// Result of opening a log directory.
#[derive(Debug, Clone)]
pub struct ManagerSummary {
    /// How the directory was closed.
    pub shutdown: Shutdown,
    /// Number of logs loaded.
    pub logs: usize,
    /// Logs that were changed while they were loaded.
    pub mended: Vec<LoadedLog>,
    /// Directories of deleted partitions, which are due to be removed.
    pub deleted_dirs: usize,
    /// Whether a log [lacks records](crate::log::Damage), or has vanished since a clean shutdown.
    pub has_damage: bool,
}

/// A partition's directory to load.
struct Task {
    dir: PathBuf,
    partition: TopicPartition,
    state: PartitionDirState,
}

impl LogManager {
    /// Opens a log directory and all logs in it. A missing directory is created.
    ///
    /// Without a clean shutdown, the logs are recovered from their recovery points.
    ///
    /// # Errors
    ///
    /// If another process uses the directory, it has unexpected content, or a log cannot be opened. Other log
    /// directories are not affected.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: &ManagerOptions<'_>,
    ) -> Result<(Self, ManagerSummary), ManagerError> {
        Self::open_with(disk, dir, options, None)
    }

    /// Opens a directory as [`LogManager::open`] does. With `replicas`, damaged logs are kept for a [repair](crate::repair).
    ///
    /// # Errors
    ///
    /// As of [`LogManager::open`].
    pub fn open_with(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: &ManagerOptions<'_>,
        replicas: Option<Replicas<'_>>,
    ) -> Result<(Self, ManagerSummary), ManagerError> {
        let lock = take_lock(&*disk, dir)?;
        let (tasks, mut others) = survey(&*disk, dir)?;
        let shutdown = CleanShutdownFile::new(Arc::clone(&disk), dir).take()?;
        if shutdown == Shutdown::Unclean {
            // A crashed process may have created directories whose names are not durable yet.
            disk.sync_dir(dir).map_err(|source| DiskError {
                action: "sync",
                path: dir.to_owned(),
                source,
            })?;
        }
        let segments = journal::replay(&disk, dir)?;
        if segments > 0 {
            tracing::info!(dir = %dir.display(), segments, "replayed the journal's records into their segments");
        }
        let checkpoints = Checkpoints::new(&disk, dir);
        let (recovery_points, log_starts) =
            (checkpoints.read_recovery_points(), checkpoints.read_log_starts());
        let high_watermarks = checkpoints.read_high_watermarks();
        let clean_to = checkpoints.read_clean_to();
        let loaded = Loading {
            disk: &disk,
            options,
            clean_shutdown: shutdown != Shutdown::Unclean,
            recovery_points: recovery_points.clone(),
            log_starts: log_starts.clone(),
            clean_to: clean_to.as_ref(),
            high_watermarks: &high_watermarks,
            last_headers: header_checksums::read(&*disk, dir),
            inventory: Inventory::take(&*disk, dir, shutdown),
            replicas,
            tasks: &tasks,
            next: AtomicUsize::new(0),
            done: Mutex::default(),
        }
        .run()?;

        let mut summary = ManagerSummary {
            shutdown,
            logs: loaded.len(),
            mended: Vec::new(),
            deleted_dirs: others.deleted.len(),
            has_damage: loaded
                .iter()
                .any(|(_, log, _)| log.damage().needs_repair() || log.damage().lacks_tail()),
        };
        let due = Timestamp(options.now.0.saturating_add(options.default_config.file_delete_delay_ms));
        let mut deletions = DirectoryDeletions::default();
        for dir in others.deleted.drain(..) {
            deletions.push(stay_from(options.now)..due, dir);
        }
        let mut manager = Self {
            journal: Arc::new(Journal::new(Arc::clone(&disk), dir)),
            disk,
            dir: dir.to_owned(),
            _lock: lock,
            default_config: Arc::clone(&options.default_config),
            logs: BTreeMap::new(),
            future_logs: BTreeMap::new(),
            created: Vec::new(),
            stray_dirs: others.stray,
            checkpoints,
            deletions,
            cleaning: Cleaning::default(),
            offline: None,
            active: ActiveLogs::default(),
            has_replicas: replicas.is_some(),
            first_sweep: Once::new(),
        };
        for (index, mut log, loaded) in loaded {
            // The log directory was synced by a clean shutdown, or else above.
            log.set_name_durable();
            if let Some(offset) = high_watermarks.get(&tasks[index].partition) {
                log.update_high_watermark(LogOffsetMetadata::offset_only(*offset));
            }
            manager.add(&tasks[index], log)?;
            if loaded.summary != LoadSummary::default() {
                summary.mended.push(loaded);
            }
        }
        summary.has_damage |= shutdown != Shutdown::Unclean
            && recovery_points.iter().any(|(partition, end)| *end > Offset(0) && manager.lacks(partition));
        manager.correct_checkpoints(&recovery_points, &log_starts)?;
        manager.load_clean_to(clean_to)?;
        Ok((manager, summary))
    }

    /// Rewrites checkpoints that would be wrong after the next crash. A log that lost flushed records ends below its
    /// recovery point, and records appended there must not count as flushed. The entry of a deleted log must not apply
    /// to a later log with the same name.
    fn correct_checkpoints(
        &mut self,
        recovery_points: &BTreeMap<TopicPartition, Offset>,
        log_starts: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ManagerError> {
        let is_behind = |(partition, handle): (&TopicPartition, &LogHandle)| {
            recovery_points.get(partition).is_some_and(|offset| lock(handle).recovery_point() < *offset)
        };
        let is_gone = |partition: &TopicPartition| self.lacks(partition);
        let are_outdated = (
            self.all_logs().any(is_behind) || recovery_points.keys().any(is_gone),
            log_starts.keys().any(is_gone),
        );
        if are_outdated.0 {
            self.checkpoint_recovery_points()?;
        }
        if are_outdated.1 {
            self.checkpoint_log_starts()?;
        }
        Ok(())
    }

    fn lacks(&self, partition: &TopicPartition) -> bool {
        !self.logs.contains_key(partition) && !self.future_logs.contains_key(partition)
    }

    fn add(&mut self, task: &Task, log: Log) -> Result<(), ManagerError> {
        let logs = match task.state {
            PartitionDirState::Future => &mut self.future_logs,
            _ => &mut self.logs,
        };
        let previous: Option<LogHandle> = logs.insert(task.partition.clone(), self.active.add(log));
        match previous {
            None => Ok(()),
            Some(previous) => {
                let first = lock(&previous).dir().to_owned();
                Err(ManagerError::Duplicate {
                    partition: task.partition.clone(),
                    first,
                    second: task.dir.clone(),
                })
            }
        }
    }

    /// Takes the directory offline if the disk failed when a log was opened. A full disk or a lack of descriptors is no
    /// reason.
    pub(super) fn offline_on_open_failure(&mut self, error: &OpenError) {
        if let OpenError::Storage(storage) = error
            && !error.is_full()
            && !storage.is_out_of_files()
        {
            self.take_offline(&storage.to_string());
        }
    }

    /// Removes the directory of a log that could not be created for lack of room or descriptors. Another log directory
    /// may get the log, and the next start must not find two.
    pub(super) fn remove_unfinished(&self, dir: &Path) {
        let removed = self.disk.remove_dir_all(dir).and_then(|()| self.disk.sync_dir(&self.dir));
        if let Err(error) = removed {
            tracing::warn!(dir = %dir.display(), %error, "cannot remove a partially created log");
        }
    }
}

/// Creates the log directory durably if it is missing, and locks it.
fn take_lock(disk: &dyn Disk, dir: &Path) -> Result<Box<dyn DiskLock>, ManagerError> {
    let failed = |action, source| DiskError { action, path: dir.to_owned(), source };
    if !disk.exists(dir).map_err(|source| failed("look for", source))? {
        disk.create_dir_all(dir).map_err(|source| failed("create", source))?;
        if let Some(parent) = dir.parent() {
            disk.sync_dir(parent).map_err(|source| failed("create", source))?;
        }
    }
    let lock = disk.try_lock(&dir.join(LOCK)).map_err(|source| failed("lock", source))?;
    Ok(lock.ok_or_else(|| LockedError { dir: dir.to_owned() })?)
}

/// Directories that are not loaded as logs.
#[derive(Default)]
struct Others {
    deleted: Vec<PathBuf>,
    stray: Vec<PathBuf>,
}

/// Sorts the directories into logs and others.
fn survey(disk: &dyn Disk, log_dir: &Path) -> Result<(Vec<Task>, Others), ManagerError> {
    let listing = disk.list(log_dir).map_err(|source| DiskError {
        action: "list",
        path: log_dir.to_owned(),
        source,
    })?;
    let (mut tasks, mut others) = (Vec::new(), Others::default());
    for entry in listing {
        let is_no_log = [REMOTE_INDEX_CACHE, LOST_AND_FOUND].contains(&entry.name.as_str());
        if entry.kind != EntryKind::Directory || is_no_log {
            continue;
        }
        let dir = log_dir.join(&entry.name);
        let Some(PartitionDir { partition, state }) = PartitionDir::parse(&entry.name) else {
            return Err(ManagerError::Open { dir: dir.clone(), source: OpenError::Name(dir) });
        };
        match state {
            _ if partition.topic == METADATA_TOPIC => {}
            PartitionDirState::Delete => others.deleted.push(dir),
            PartitionDirState::Stray => others.stray.push(dir),
            PartitionDirState::Live | PartitionDirState::Future => tasks.push(Task { dir, partition, state }),
        }
    }
    Ok((tasks, others))
}

/// A loaded log and the index of its task.
type Loaded = (usize, Log, LoadedLog);

/// Work that is shared by the loading threads.
struct Loading<'a> {
    disk: &'a Arc<dyn Disk>,
    options: &'a ManagerOptions<'a>,
    clean_shutdown: bool,
    recovery_points: BTreeMap<TopicPartition, Offset>,
    log_starts: BTreeMap<TopicPartition, Offset>,
    clean_to: Option<&'a BTreeMap<TopicPartition, Offset>>,
    high_watermarks: &'a BTreeMap<TopicPartition, Offset>,
    last_headers: HeaderChecksums,
    inventory: Inventory,
    replicas: Option<Replicas<'a>>,
    tasks: &'a [Task],
    next: AtomicUsize,
    done: Mutex<Vec<Loaded>>,
}

impl Loading<'_> {
    fn run(self) -> Result<Vec<Loaded>, ManagerError> {
        run_on(self.options.threads, self.tasks.len(), || self.work())?;
        let mut done = self.done.into_inner().unwrap_or_else(PoisonError::into_inner);
        done.sort_by_key(|(index, ..)| *index);
        Ok(done)
    }

    /// Loads logs until none is left. The first failure stops all threads.
    fn work(&self) -> Result<(), ManagerError> {
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(task) = self.tasks.get(index) else { return Ok(()) };
            let (log, summary) = self.open_log(task).map_err(|source| {
                self.next.store(self.tasks.len(), Ordering::Relaxed);
                ManagerError::Open { dir: task.dir.clone(), source }
            })?;
            let loaded = LoadedLog { dir: task.dir.clone(), summary };
            let mut done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
            let progress = LoadProgress { loaded: done.len() + 1, total: self.tasks.len(), log: &loaded };
            (self.options.progress)(&progress);
            done.push((index, log, loaded));
        }
    }

    fn open_log(&self, task: &Task) -> Result<(Log, LoadSummary), OpenError> {
        let offset = |offsets: &BTreeMap<_, _>| offsets.get(&task.partition).copied().unwrap_or(Offset(0));
        let salvage =
            self.replicas.filter(|_| task.state == PartitionDirState::Live).map(|replicas| Salvage {
                is_replicated: replicas.replicated.contains(&task.partition),
                lost_unsynced: replicas.has_rebooted && !self.clean_shutdown,
                high_watermark: offset(self.high_watermarks),
                last_header: self.last_headers.get(&task.partition).copied(),
                clean_to: self.clean_to.map_or(Offset(i64::MAX), offset),
            });
        Log::open_with(
            Arc::clone(self.disk),
            &task.dir,
            &self.open_options(&task.partition),
            salvage,
            self.inventory.of(&task.dir),
        )
    }

    fn open_options(&self, partition: &TopicPartition) -> OpenOptions {
        let config = self.options.topic_configs.get(&partition.topic).unwrap_or(&self.options.default_config);
        let offset = |offsets: &BTreeMap<_, _>| offsets.get(partition).copied().unwrap_or(Offset(0));
        OpenOptions {
            config: Arc::clone(config),
            clean_shutdown: self.clean_shutdown,
            recovery_point: offset(&self.recovery_points),
            log_start_offset: offset(&self.log_starts),
            was_compacted: self.clean_to.is_none_or(|clean_to| clean_to.contains_key(partition)),
            topic_id: None,
            now: self.options.now,
        }
    }
}
