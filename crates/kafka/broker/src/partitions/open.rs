//! Opens the log directories when a node starts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::mpsc;

use arc_swap::ArcSwap;
use ottla_config::ServerConfig;
use ottla_io::{Clock, Disk};
use ottla_log::clean_shutdown::Shutdown;
use ottla_log::config::{LogConfig, Tiering};
use ottla_log::log::OpenError as LogOpenError;
use ottla_log::manager::{
    LoadProgress, LogManager, ManagerError, ManagerOptions, ManagerSummary, OfflineError, Replicas,
};
use ottla_log::paths::TopicPartition;
use ottla_record::Timestamp;
use ottla_wire::Uuid;
use parking_lot::Mutex;

use super::Partitions;
use super::background::{Background, DirectoryLosses};
use super::cleaner::{Erasures, LogCleaner};
use super::directory::{Directory, DirectoryStart};
use super::fetchers::Fetchers;
use super::flush_times::FlushTimes;
use super::last_run::{Doubt, LastRun};
use super::moves::Moves;
use super::replication::Replication;
use super::settings::log_config;
use super::topic::TopicTable;
use crate::io_pool::WatchedDisk;

/// A log directory to open.
#[derive(Debug, Clone)]
pub struct DirectoryToOpen {
    /// Its path, as configured.
    pub path: PathBuf,
    /// Its id, from its `meta.properties`; `None` if that cannot be read.
    pub id: Option<Uuid>,
}

/// Parameters of [`Partitions::open`].
pub struct OpenPartitions<'a> {
    /// The id of this node.
    pub node_id: i32,
    /// The disk.
    pub disk: Arc<dyn Disk>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The node's configuration with dynamic values.
    pub config: Arc<ServerConfig>,
    /// The log directories, in the order of `log.dirs`.
    pub directories: Vec<DirectoryToOpen>,
    /// Log configurations of topics with overrides.
    pub topics: BTreeMap<String, Arc<LogConfig>>,
    /// The partitions of which other brokers have replicas, too.
    pub replicated: BTreeSet<TopicPartition>,
    /// Called after each loaded log.
    pub progress: &'a (dyn Fn(&LoadProgress<'_>) + Sync),
}

/// The opened log directories.
#[derive(Debug)]
pub struct Opened {
    /// The partitions. Requests find none of them before the metadata are applied.
    pub partitions: Arc<Partitions>,
    /// A summary of each directory that could be opened.
    pub summaries: Vec<(PathBuf, ManagerSummary)>,
    /// The epoch with which the broker registers as stopped cleanly; -1 if it cannot.
    pub previous_broker_epoch: i64,
    /// Reports directories that fail from now on.
    pub losses: DirectoryLosses,
}

/// Why the log directories of a node cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A directory is in use, or its contents are invalid.
    #[error(transparent)]
    Directory(#[from] ManagerError),
    /// No directory works.
    #[error("no log directory of log.dirs can be used; the last failed with: {0}")]
    NoneLeft(String),
    /// A thread could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] std::io::Error),
}

impl Partitions {
    /// Opens the log directories in parallel. A directory that fails is skipped, as long as another works.
    ///
    /// Blocks until all logs are loaded and, after a crash, recovered.
    ///
    /// # Errors
    ///
    /// If a directory is in use or its contents are invalid, or if none works.
    pub fn open(open: OpenPartitions<'_>) -> Result<Opened, OpenError> {
        let results = open_all(&open);
        let (events, receiver) = mpsc::channel();
        let mut directories = Vec::with_capacity(results.len());
        let flush_times = Arc::new(FlushTimes::new(Arc::clone(&open.clock)));
        let mut summaries = Vec::new();
        let mut last_failure = None;
        for ((index, to_open), result) in open.directories.iter().enumerate().zip(results) {
            let mut start = DirectoryStart::default();
            let manager = match result {
                Ok((manager, summary, found)) => {
                    start = found;
                    summaries.push((to_open.path.clone(), summary));
                    Some(manager)
                }
                Err(error) if is_failure_of_disk(&error) => {
                    tracing::error!(dir = %to_open.path.display(), %error, "log directory is offline at startup");
                    last_failure = Some(error.to_string());
                    None
                }
                Err(error) => return Err(error.into()),
            };
            let directory = Directory::new(
                index,
                to_open.path.clone(),
                to_open.id.unwrap_or(Uuid::ZERO),
                manager,
                Arc::clone(&open.disk),
                events.clone(),
                Arc::clone(&flush_times),
            );
            let is_cordoned =
                open.config.cordoned_log_dirs.iter().any(|dir| *dir == to_open.path.to_string_lossy());
            directory.set_cordoned(is_cordoned);
            *directory.start.lock() = start;
            directories.push(Arc::new(directory));
        }
        if summaries.is_empty() {
            return Err(OpenError::NoneLeft(last_failure.unwrap_or_else(|| "log.dirs is empty".to_owned())));
        }
        let previous_broker_epoch = previous_broker_epoch(&summaries);
        for directory in &directories {
            directory.start.lock().expects_clean_registration |= previous_broker_epoch >= 0;
        }

        let moves = Arc::new(Moves::new(&open.config, Arc::clone(&open.clock)));
        let cleaner = LogCleaner::new(&open.config, open.clock.now_ms());
        let partitions = Arc::new(Self {
            fetchers: Fetchers::default(),
            zones: crate::zones::Zones::default(),
            replication: Replication::new(open.node_id, Arc::clone(&open.clock), &open.config),
            node_id: open.node_id,
            disk: open.disk,
            clock: open.clock,
            config: ArcSwap::from(open.config),
            directories,
            topics: TopicTable::default(),
            broker_epoch: AtomicI64::new(-1),
            background: Mutex::new(None),
            cleaner,
            erasures: Erasures::default(),
            moves,
            random: Default::default(),
            deleted_topics_metrics: Mutex::default(),
            flush_times,
            synced_topics: Default::default(),
            is_short_of_files: AtomicBool::new(false),
            has_started: AtomicBool::new(false),
        });
        let (background, losses) = Background::start(&partitions, events, receiver)?;
        *partitions.background.lock() = Some(background);
        partitions.pause_cleaning_of_copied();
        Ok(Opened { partitions, summaries, previous_broker_epoch, losses })
    }
}

/// The previous broker epoch is known only if the clean shutdown files of all directories agree on it. A broker that has lost records
/// withholds it, so that the controller no longer counts its replicas as complete.
fn previous_broker_epoch(summaries: &[(PathBuf, ManagerSummary)]) -> i64 {
    let epochs = summaries.iter().map(|(_, summary)| match summary.shutdown {
        Shutdown::Unclean => None,
        Shutdown::Clean { broker_epoch } => broker_epoch.filter(|_| !summary.has_damage),
    });
    epochs.reduce(|one, other| one.filter(|_| one == other)).flatten().unwrap_or(-1)
}

type OpenedDirectory = (LogManager, ManagerSummary, DirectoryStart);

fn open_directory(
    open: &OpenPartitions<'_>,
    path: &Path,
    options: &ManagerOptions<'_>,
) -> Result<OpenedDirectory, ManagerError> {
    let last_run = LastRun::read(&*open.disk, path);
    let replicas =
        Replicas { replicated: &open.replicated, has_rebooted: last_run.has_rebooted != Some(false) };
    let disk = WatchedDisk::new(Arc::clone(&open.disk), Arc::clone(&open.clock));
    let (manager, summary) = LogManager::open_with(Arc::new(disk), path, options, Some(replicas))?;

    let was_closed = summary.shutdown != Shutdown::Unclean;
    let doubt = last_run.doubt(was_closed);
    let dir = path.display();
    match doubt {
        Doubt::None | Doubt::Crash => {}
        Doubt::PowerLoss => {
            tracing::warn!(%dir, "the machine has crashed or lost power, so records that were not flushed may be lost")
        }
        Doubt::Restored => {
            tracing::warn!(%dir, "this log directory was copied while it was in use, and may be missing later records")
        }
    }
    LastRun::write(&*open.disk, path, doubt);
    Ok((
        manager,
        summary,
        DirectoryStart { doubt, expects_clean_registration: was_closed && last_run.is_copy },
    ))
}

fn open_all(open: &OpenPartitions<'_>) -> Vec<Result<OpenedDirectory, ManagerError>> {
    // The stored metadata may not know yet that a topic is tiered. Its log would then forget the records that are only remote.
    let until_applied =
        |config: &Arc<LogConfig>| match open.config.keys.remote_log.remote_log_storage_system_enable {
            true => Arc::new(LogConfig { tiering: Tiering::Unknown, ..LogConfig::clone(config) }),
            false => Arc::clone(config),
        };
    let default_config = until_applied(&Arc::new(log_config(&open.config.topic_defaults, &open.config)));
    let threads = usize::try_from(open.config.keys.log.num_recovery_threads_per_data_dir).unwrap_or(1);
    let options = ManagerOptions {
        default_config,
        topic_configs: open
            .topics
            .iter()
            .map(|(topic, config)| (topic.clone(), until_applied(config)))
            .collect(),
        threads: threads.max(1),
        now: Timestamp(open.clock.now_ms()),
        progress: open.progress,
    };
    let open_one = |to_open: &DirectoryToOpen| match to_open.id {
        Some(_) => open_directory(open, &to_open.path, &options),
        None => {
            let cause = "its meta.properties cannot be read".to_owned();
            Err(OfflineError { dir: to_open.path.clone(), cause }.into())
        }
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            open.directories.iter().map(|to_open| scope.spawn(|| open_one(to_open))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// Whether an error is a failure of the disk, with which the node can start, or needs an operator.
fn is_failure_of_disk(error: &ManagerError) -> bool {
    match error {
        ManagerError::Disk(_) | ManagerError::Storage(_) | ManagerError::Offline(_) => true,
        ManagerError::Open { source, .. } => {
            matches!(source, LogOpenError::Storage(error) if error.disk().is_some())
        }
        ManagerError::Locked(_) | ManagerError::Duplicate { .. } => false,
    }
}
