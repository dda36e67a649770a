//! Periodic tasks for the logs: flushes, retention, checkpoints, removal of files, expiry of producers. Also handles
//! the failure of a log directory.
//!
//! One thread runs all tasks one after another, so that they do not all use the disk at once. It never holds a log's
//! lock during long IO.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use ottla_config::ServerConfig;

use ottla_log::journal::{JOURNAL_BYTES, MaintainJournal};
use ottla_log::log::{InventorySync, StorageError};
use ottla_log::manager::{
    CloseOptions, LogHandle, LogManager, ManagerError, delete_old_segments, free_room, lock,
};

use ottla_record::Timestamp;
use ottla_wire::Uuid;
use tokio::sync::watch;

use super::Partitions;
use super::checkpoints::CheckpointThread;
use super::directory::Directory;
use super::event::Event;
use super::repair::Repairs;

/// Log directories that have failed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    /// Their ids.
    pub offline: Vec<Uuid>,
    /// Whether all have failed, so that the node must stop.
    pub none_left: bool,
}

/// Reports failures of log directories.
pub type DirectoryLosses = watch::Receiver<Losses>;

/// Interval of the tasks that check for due flushes, free space, and files to remove.
const TICK: Duration = Duration::from_secs(1);
/// Limit of new logs that are anchored in one directory before other tasks run. Each takes two syncs.
const ANCHORED_MAX: usize = 200;
/// The same for logs whose new leader epoch is stored.
const STORED_EPOCHS_MAX: usize = 50;

/// A periodic task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Flush,
    Anchor,
    MeasureRoom,
    MeasureTraffic,
    RemoveFiles,
    Retention,
    RecoveryPoints,
    LogStarts,
    HighWatermarks,
    ExpireProducers,
}

impl Task {
    fn interval(self, config: &ServerConfig) -> Duration {
        let keys = &config.keys;
        let ms = match self {
            Self::Flush | Self::Anchor | Self::MeasureRoom | Self::RemoveFiles => return TICK,
            Self::MeasureTraffic => return 5 * TICK,
            Self::Retention => keys.log.log_retention_check_interval_ms,
            Self::RecoveryPoints => keys.log.log_flush_offset_checkpoint_interval_ms.into(),
            Self::LogStarts => keys.log.log_flush_start_offset_checkpoint_interval_ms.into(),
            Self::HighWatermarks => keys.replication.replica_high_watermark_checkpoint_interval_ms,
            Self::ExpireProducers => keys.transaction.producer_id_expiration_check_interval_ms.into(),
        };
        Duration::from_millis(u64::try_from(ms).unwrap_or(0)).max(Duration::from_millis(1))
    }
}

/// The background thread.
#[derive(Debug)]
pub(super) struct Background {
    events: Sender<Event>,
    thread: JoinHandle<()>,
    checkpoints: Vec<CheckpointThread>,
}

impl Background {
    pub(super) fn start(
        partitions: &Arc<Partitions>,
        events: Sender<Event>,
        receiver: Receiver<Event>,
    ) -> io::Result<(Self, DirectoryLosses)> {
        let checkpoints = CheckpointThread::start_all(partitions)?;
        let (losses, watcher) = watch::channel(Losses::default());
        let worker = Worker { partitions: Arc::downgrade(partitions), losses };
        let thread =
            std::thread::Builder::new().name("ottla-log".to_owned()).spawn(move || worker.run(&receiver))?;
        Ok((Self { events, thread, checkpoints }, watcher))
    }

    fn stop(self) {
        self.events.send(Event::Stop).ok();
        self.checkpoints.into_iter().for_each(CheckpointThread::stop);
        if self.thread.join().is_err() {
            tracing::error!("the background thread of the logs has panicked");
        }
    }
}

struct Worker {
    partitions: Weak<Partitions>,
    losses: watch::Sender<Losses>,
}

impl Worker {
    fn run(self, events: &Receiver<Event>) {
        let Some(partitions) = self.partitions.upgrade() else { return };
        let mut schedule = Schedule::new(&partitions.config.load(), partitions.clock.monotonic());
        let clock = Arc::clone(&partitions.clock);
        drop(partitions);
        loop {
            let wait = schedule.next_due().saturating_sub(clock.monotonic());
            let event = events.recv_timeout(wait);
            let Some(partitions) = self.partitions.upgrade() else { return };
            match event {
                Ok(Event::DirectoryFailed { index, cause }) => {
                    partitions.fail_directory(index, &cause);
                    self.losses.send_replace(partitions.losses());
                }
                Ok(Event::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {
                    if let Some(task) = schedule.take_due(&partitions.config.load(), clock.monotonic()) {
                        partitions.run_task(task);
                        if task == Task::Anchor && partitions.has_created_logs() {
                            schedule.due.insert(task, clock.monotonic());
                        }
                    }
                }
            }
        }
    }
}

/// When each task is due, in monotonic time.
#[derive(Debug)]
struct Schedule {
    due: BTreeMap<Task, Duration>,
}

impl Schedule {
    fn new(config: &ServerConfig, now: Duration) -> Self {
        let delay = u64::try_from(config.keys.log.log_initial_task_delay_ms).unwrap_or(0);
        let first = now + Duration::from_millis(delay);
        let tasks = [Task::Retention, Task::RecoveryPoints, Task::LogStarts];
        let mut due: BTreeMap<_, _> = tasks.into_iter().map(|task| (task, first)).collect();
        // These do not wait for `log.initial.task.delay.ms`.
        let at_once = [
            Task::Flush,
            Task::Anchor,
            Task::MeasureRoom,
            Task::MeasureTraffic,
            Task::RemoveFiles,
            Task::HighWatermarks,
            Task::ExpireProducers,
        ];
        due.extend(at_once.map(|task| (task, now + task.interval(config))));
        Self { due }
    }

    fn next_due(&self) -> Duration {
        self.due.values().copied().min().unwrap_or(Duration::MAX)
    }

    /// The task that has been due longest. Its next run is due one interval from now, so that a task that takes longer
    /// than its interval does not keep the others from running.
    fn take_due(&mut self, config: &ServerConfig, now: Duration) -> Option<Task> {
        let due = self.due.iter_mut().filter(|(_, due)| **due <= now);
        let (task, due) = due.min_by_key(|(_, due)| **due)?;
        *due = now.saturating_add(task.interval(config));
        Some(*task)
    }
}

impl Partitions {
    /// Runs all tasks once.
    #[cfg(any(test, feature = "testing"))]
    pub fn run_all_tasks(&self) {
        let tasks = [
            Task::Retention,
            Task::Flush,
            Task::Anchor,
            Task::MeasureRoom,
            Task::RemoveFiles,
            Task::RecoveryPoints,
            Task::LogStarts,
            Task::HighWatermarks,
            Task::ExpireProducers,
        ];
        tasks.into_iter().for_each(|task| self.run_task(task));
    }

    /// Runs the tasks that are due every second.
    #[cfg(any(test, feature = "testing"))]
    pub fn run_tick(&self) {
        [Task::Flush, Task::Anchor, Task::MeasureRoom, Task::RemoveFiles]
            .into_iter()
            .for_each(|task| self.run_task(task));
    }

    /// Gives each directory a journal, as load would, but one that is quickly written.
    #[cfg(test)]
    pub(super) fn open_small_journals(&self) {
        for journal in self.directories.iter().filter_map(|directory| directory.journal()) {
            journal.note_demand(ottla_log::journal::BUSY_FLUSHES);
            journal
                .maintain(&MaintainJournal { bytes: Some(64 << 10), unique: 1 }, &|log| self.flush(log))
                .unwrap();
        }
    }

    fn run_task(&self, task: Task) {
        if task == Task::MeasureTraffic {
            return self.measure_traffic();
        }
        if task == Task::RecoveryPoints {
            self.check_open_files();
        }
        for directory in self.directories.iter().filter(|directory| directory.is_online()) {
            let done = match task {
                Task::Flush => {
                    // A log that cannot be flushed for now must not keep the journal from being freed.
                    let flushed = self.flush_due(directory);
                    self.sweep_logs(directory);
                    self.maintain_journal(directory)
                        .and(flushed)
                        .and_then(|()| checkpoint_new_log_starts(directory))
                }
                Task::Anchor => anchor_created(directory),
                Task::MeasureTraffic => Ok(()),
                Task::MeasureRoom => {
                    let measured = self.measure_room(directory);
                    self.update_leader_eligibility(directory);
                    measured
                }
                Task::RemoveFiles => {
                    self.close_files_if_short(directory);
                    self.remove_due_files(directory)
                }
                Task::HighWatermarks => self.checkpoint_high_watermarks(directory),
                Task::Retention => self.delete_old_segments(directory),
                Task::RecoveryPoints => with_manager(directory, |manager| {
                    manager.checkpoint_recovery_points()?;
                    manager.checkpoint_clean_to_if_outdated()
                }),
                Task::LogStarts => with_manager(directory, LogManager::checkpoint_log_starts),
                Task::ExpireProducers => with_manager(directory, |manager| {
                    manager.remove_expired_producers(self.now());
                    Ok(())
                }),
            };
            if let Err(error) = done {
                directory.report(&error);
            }
        }
    }

    fn has_created_logs(&self) -> bool {
        let has_created =
            |directory: &Arc<Directory>| directory.manager().as_ref().is_some_and(LogManager::has_created);
        self.online_directories().any(has_created)
    }

    fn flush_due(&self, directory: &Directory) -> Result<(), ManagerError> {
        let now = self.now();
        let due = directory
            .manager_for_active_logs()
            .as_ref()
            .map(|manager| manager.due_flushes(now))
            .unwrap_or_default();
        for_each_log(&due, |handle| self.flush(handle))
    }

    fn maintain_journal(&self, directory: &Directory) -> Result<(), ManagerError> {
        let Some(journal) = directory.journal() else { return Ok(()) };
        // The journal must not take the room that records need.
        let may_create = self.config.load().keys.log.ottla_flush_journal_enable
            && directory.has_room_for(4 * u64::from(JOURNAL_BYTES));
        let unique = self.unique(directory.id());
        Ok(journal
            .maintain(&MaintainJournal { bytes: may_create.then_some(JOURNAL_BYTES), unique }, &|log| {
                self.flush(log)
            })?)
    }

    /// Flushes a log, and makes records visible that had to wait for that.
    pub(super) fn flush(&self, handle: &LogHandle) -> Result<(), StorageError> {
        self.flush_times.flush(handle, self.now())?;
        let name = lock(handle).partition().clone();
        if let Ok(partition) = self.partition(&name.topic, name.partition) {
            partition.update_high_watermark();
        }
        Ok(())
    }

    /// Closes the files of old segments until they are read again, and applies retention to logs that are not
    /// compacted.
    fn delete_old_segments(&self, directory: &Directory) -> Result<(), ManagerError> {
        directory.forget_lack_of_files();
        with_manager(directory, |manager| manager.release_old_segments())?;
        let logs =
            directory.manager_for_all_logs().as_ref().map(LogManager::uncompacted_logs).unwrap_or_default();
        for_each_log(&logs, |handle| delete_old_segments(handle, self.now()))
    }

    /// Closes the files of old segments in all directories, if a request for this one has found no descriptor.
    fn close_files_if_short(&self, directory: &Directory) {
        if !directory.take_must_close_files() {
            return;
        }
        for directory in self.online_directories() {
            if let Err(error) = with_manager(directory, |manager| manager.release_old_segments()) {
                directory.report(&error);
            }
        }
    }

    /// Measures the free space. On a full volume retention does not wait for its interval, and deleted records do not
    /// wait for the segment to roll, which would never happen.
    fn measure_room(&self, directory: &Directory) -> Result<(), ManagerError> {
        directory.measure_room();
        if !directory.is_full() {
            return Ok(());
        }
        let logs =
            directory.manager_for_all_logs().as_ref().map(LogManager::logs_to_free_room).unwrap_or_default();
        for_each_log(&logs, |handle| free_room(handle, self.now()))?;
        self.remove_due_files(directory)?;
        directory.measure_room();
        Ok(())
    }

    /// Removes deleted files after `file.delete.delay.ms`, or at once if space is short. Readers still have them
    /// open.
    fn remove_due_files(&self, directory: &Directory) -> Result<(), ManagerError> {
        let is_short = directory.is_full() || !directory.has_ample_room();
        let now = || if is_short { Timestamp(i64::MAX) } else { self.now() };
        let jobs =
            directory.manager_for_active_logs().as_ref().map(|manager| manager.due_file_deletions(now()));
        for job in jobs.unwrap_or_default() {
            job.run()?;
        }
        loop {
            let job = directory.manager().as_mut().and_then(|manager| manager.due_directory_deletion(now()));
            match job {
                Some(job) => job.run()?,
                None => return Ok(()),
            }
        }
    }

    /// Writes the start offsets of all logs now, and blocks meanwhile. Returns whether each directory has taken them.
    pub fn checkpoint_log_starts(&self) -> bool {
        let written = self
            .online_directories()
            .map(|directory| with_manager(directory, LogManager::checkpoint_log_starts));
        written.filter(Result::is_err).count() == 0
    }

    /// Finds the logs that have become idle, and those in which other work has found damage.
    fn sweep_logs(&self, directory: &Directory) {
        let swept = directory
            .manager_for_active_logs()
            .as_ref()
            .map(|manager| (manager.sweep_active_logs(self.now()), manager.active_logs()));
        let (inventories, active) = swept.unwrap_or_default();
        // After an upgrade, all logs get their first list. The kernel writes the others within a minute.
        inventories.into_iter().take(ANCHORED_MAX).for_each(InventorySync::run);

        let changed = active.iter().map(lock).filter(|log| log.has_unstored_epoch());
        changed.take(STORED_EPOCHS_MAX).for_each(|mut log| log.store_leader_epochs());

        for handle in active {
            let name =
                Some(lock(&handle)).filter(|log| Repairs::concerns(log)).map(|log| log.partition().clone());
            if let Some(partition) = name.and_then(|name| self.partition(&name.topic, name.partition).ok()) {
                partition.note_damage();
                self.update_damaged_eligibility(&partition);
            }
        }
        self.resolve_doubt(directory);
    }

    /// Takes a log directory offline, and wakes all requests that wait for its partitions.
    fn fail_directory(&self, index: usize, cause: &str) {
        let Some(directory) = self.directories.get(index) else { return };
        directory.set_offline();
        if let Some(manager) = directory.manager().as_mut() {
            manager.take_offline(cause);
        }
        for topic in self.topics().iter() {
            let lost = topic.partitions().filter(|partition| Arc::ptr_eq(&partition.directory(), directory));
            lost.for_each(|partition| partition.waiters().wake_all());
        }
        self.end_moves_of(directory);
    }

    /// The log directories that have failed.
    pub(crate) fn losses(&self) -> Losses {
        let offline = self.directories.iter().filter(|directory| !directory.is_online());
        let none_left = offline.clone().count() == self.directories.len();
        // The controller does not know a directory whose id could not be read.
        let offline = offline.map(|directory| directory.id()).filter(|id| *id != Uuid::ZERO);
        Losses { none_left, offline: offline.collect() }
    }

    /// Stops the periodic tasks.
    pub fn stop_background(&self) {
        let background = self.background.lock().take();
        if let Some(background) = background {
            background.stop();
        }
    }

    /// Flushes all logs and closes the log directories cleanly, so that the next start needs no recovery. Blocks for as
    /// long as the disk takes.
    ///
    /// Directories that fail are left as after a crash, and each failure is logged.
    pub fn close(&self) {
        self.stop_fetchers();
        self.cleaner.stop();
        self.erasures.stop();
        self.repairs().stop();
        self.moves.stop();
        self.stop_background();
        let threads = self.config.load().keys.log.num_recovery_threads_per_data_dir;
        let options = CloseOptions {
            broker_epoch: self.broker_epoch.load(Ordering::Acquire),
            threads: usize::try_from(threads).unwrap_or(1).max(1),
            now: self.now(),
        };
        for directory in self.directories.iter().filter(|directory| directory.is_online()) {
            self.resolve_doubt(directory);
            let checkpointed = self.checkpoint_high_watermarks(directory);
            directory.set_offline();
            let Some(manager) = directory.manager().take() else { continue };
            if let Err(error) = checkpointed.and_then(|()| manager.close(&options)) {
                tracing::error!(dir = %directory.path().display(), %error, "log directory was not closed cleanly");
            }
        }
    }
}

/// Otherwise, deleted records would return if a follower is killed before the periodic checkpoint and then leads.
fn checkpoint_new_log_starts(directory: &Directory) -> Result<(), ManagerError> {
    if !directory.has_new_log_start.swap(false, Ordering::Relaxed) {
        return Ok(());
    }
    with_manager(directory, LogManager::checkpoint_log_starts)
}

/// Does the work for new logs that would otherwise delay their first appends.
fn anchor_created(directory: &Directory) -> Result<(), ManagerError> {
    let created = directory.manager().as_mut().map(|manager| manager.take_created(ANCHORED_MAX));
    created.map_or(Ok(()), |created| Ok(created.anchor()?))
}

/// Calls `work` for each log. An error for lack of space or of file descriptors does not stop the others: the first of
/// them is returned at the end.
fn for_each_log<T>(
    logs: &[LogHandle],
    work: impl Fn(&LogHandle) -> Result<T, StorageError>,
) -> Result<(), ManagerError> {
    let mut first_refusal = Ok(());
    for handle in logs {
        match unless_retired(work(handle)) {
            Err(error) if error.is_full() || error.is_out_of_files() => {
                first_refusal = first_refusal.and(Err(error))
            }
            done => done?,
        }
    }
    first_refusal
}

/// A log that was deleted or moved meanwhile is not a failure.
pub(super) fn unless_retired<T>(result: Result<T, StorageError>) -> Result<(), ManagerError> {
    match result {
        Err(error) if error.is_retired() => Ok(()),
        result => Ok(result.map(drop)?),
    }
}

fn with_manager(
    directory: &Directory,
    work: impl FnOnce(&mut LogManager) -> Result<(), ManagerError>,
) -> Result<(), ManagerError> {
    directory.manager_for_all_logs().as_mut().map_or(Ok(()), work)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn config(more: &str) -> ServerConfig {
        let file = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                    listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.quorum.voters=1@localhost:9093\n\
                    log.dirs=/d\n";
        ServerConfig::from_properties("server.properties", format!("{file}{more}").as_bytes()).unwrap()
    }

    #[test]
    fn slow_task_does_not_block_others() {
        let config = config("");
        let mut now = Duration::from_secs(3600);
        let mut schedule = Schedule::new(&config, Duration::ZERO);
        let done: BTreeSet<_> = (0..20)
            .filter_map(|_| {
                now += TICK * 2;
                schedule.take_due(&config, now)
            })
            .collect();
        assert_eq!(done, schedule.due.into_keys().collect());
    }

    #[test]
    fn only_retention_waits_for_initial_delay() {
        let config =
            config("producer.id.expiration.check.interval.ms=500\nlog.retention.check.interval.ms=500\n");
        let mut schedule = Schedule::new(&config, Duration::ZERO);
        let due_by = |schedule: &mut Schedule, ms| {
            let now = Duration::from_millis(ms);
            std::iter::from_fn(|| schedule.take_due(&config, now)).collect::<Vec<_>>()
        };
        assert_eq!(due_by(&mut schedule, 499), []);
        assert_eq!(due_by(&mut schedule, 500), [Task::ExpireProducers]);
        assert_eq!(due_by(&mut schedule, 999), []);
        assert!(!due_by(&mut schedule, 29_999).contains(&Task::Retention));
        assert!(due_by(&mut schedule, 30_000).contains(&Task::Retention));
    }
}
