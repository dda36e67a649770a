//! Moves of replicas from one log directory of this node to another (KIP-113).
//!
//! A move copies the partition's log in portions while the partition is in use. Once the copy has caught up, the
//! controller is told the new directory (KIP-858). When the metadata have it, the last records are copied while appends
//! wait, and the copy replaces the log. After a restart the move resumes from the state of the disks and the metadata.
//!
//! `num.replica.alter.log.dirs.threads` threads do this, each for one partition at a time. They start with the first
//! moves. All together they copy at most `replica.alter.log.dirs.io.max.bytes.per.second`.

mod begin;
mod resume;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use ottla_config::ServerConfig;
use ottla_io::Clock;
use ottla_log::paths::TopicPartition;
use ottla_quorum::registration::MisplacedReplica;
use ottla_wire::Uuid;
use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

use super::directory::Directory;
use super::{Partition, Partitions};
use step::StepResult;

/// A replica: topic id and partition number.
type ReplicaKey = (Uuid, i32);

/// The moves of a node.
pub(super) struct Moves {
    clock: Arc<dyn Clock>,
    table: Mutex<Table>,
    /// Notified when the table changes.
    changed: Condvar,
    /// New log directories to report to the controller.
    pub(super) relocations: Arc<Relocations>,
    /// The log directory for replicas that do not exist here yet, by requests to move them.
    preferred: Mutex<BTreeMap<TopicPartition, Uuid>>,
}

#[derive(Debug, Default)]
struct Table {
    moves: BTreeMap<ReplicaKey, Move>,
    threads: Vec<JoinHandle<()>>,
    /// Number of threads without work.
    idle: usize,
    threads_max: usize,
    is_stopped: bool,
    /// Bytes per second that all threads together may copy.
    rate: f64,
    /// The threads wait until then, to keep the rate.
    throttled_until: Duration,
}

/// The move of one replica.
#[derive(Debug, Clone)]
struct Move {
    partition: Arc<Partition>,
    target: Arc<Directory>,
    /// Whether a thread is working on it.
    is_busy: bool,
    /// When to continue, in monotonic time.
    due: Duration,
}

/// The next move to work on.
enum Next {
    Ready(Move),
    At(Duration),
    Never,
}

impl Table {
    /// Takes the first move that is due. Moves finish one after another rather than all at the end.
    fn take(&mut self, now: Duration) -> Next {
        let throttled_until = self.throttled_until;
        let free = self.moves.values_mut().filter(|moving| !moving.is_busy);
        match free.min_by_key(|moving| moving.due.max(throttled_until).max(now)) {
            None => Next::Never,
            Some(next) if next.due.max(throttled_until) > now => Next::At(next.due.max(throttled_until)),
            Some(next) => {
                next.is_busy = true;
                Next::Ready(next.clone())
            }
        }
    }
}

impl Moves {
    pub(super) fn new(config: &ServerConfig, clock: Arc<dyn Clock>) -> Self {
        let threads = config.keys.general.num_replica_alter_log_dirs_threads;
        let threads = threads.and_then(|threads| usize::try_from(threads).ok());
        let threads_max = threads.unwrap_or(config.log_dirs.len());
        Self {
            clock,
            table: Mutex::new(Table { threads_max, rate: rate(config), ..Table::default() }),
            changed: Condvar::new(),
            relocations: Arc::default(),
            preferred: Mutex::default(),
        }
    }

    /// Applies a changed rate. Waits for the old rate end.
    pub(super) fn configure(&self, config: &ServerConfig) {
        let (mut table, rate) = (self.table.lock(), rate(config));
        if table.rate != rate {
            table.rate = rate;
            table.throttled_until = Duration::ZERO;
            self.changed.notify_all();
        }
    }

    /// Adds a move, and starts a thread if none is free.
    fn add(&self, partitions: &Arc<Partitions>, partition: &Arc<Partition>, target: &Arc<Directory>) {
        let mut table = self.table.lock();
        let (partition, target) = (Arc::clone(partition), Arc::clone(target));
        let due = Duration::ZERO;
        table.moves.insert(key_of(&partition), Move { partition, target, is_busy: false, due });
        if table.idle == 0 && table.threads.len() < table.threads_max && !table.is_stopped {
            let worker =
                Worker { partitions: Arc::downgrade(partitions), moves: Arc::clone(&partitions.moves) };
            let name = format!("ottla-move-{}", table.threads.len());
            match std::thread::Builder::new().name(name).spawn(move || worker.run()) {
                Ok(thread) => table.threads.push(thread),
                Err(error) => tracing::error!(%error, "cannot start a thread that moves replicas"),
            }
        }
        self.changed.notify_all();
    }

    /// The log directory that a replica is moving to.
    pub(super) fn target(&self, partition: &Partition) -> Option<Arc<Directory>> {
        self.table.lock().moves.get(&key_of(partition)).map(|moving| Arc::clone(&moving.target))
    }

    /// Reports the log directory of a replica to the controller.
    pub(super) fn report_directory(&self, partition: &Partition, directory: Uuid) {
        self.relocations.report(key_of(partition), directory);
    }

    /// Removes a move once no thread is working on it. Returns its target directory.
    fn remove(&self, key: ReplicaKey) -> Option<Arc<Directory>> {
        let mut table = self.table.lock();
        while table.moves.get(&key)?.is_busy {
            self.changed.wait(&mut table);
        }
        table.moves.remove(&key).map(|moving| moving.target)
    }

    /// Called after a change of the metadata, for which moves may wait.
    pub(super) fn wake(&self) {
        let mut table = self.table.lock();
        if !table.moves.is_empty() {
            table.moves.values_mut().for_each(|moving| moving.due = Duration::ZERO);
            self.changed.notify_all();
        }
    }

    /// Stops the threads. Unfinished moves resume at the next start.
    pub(super) fn stop(&self) {
        let threads = {
            let mut table = self.table.lock();
            table.is_stopped = true;
            self.changed.notify_all();
            std::mem::take(&mut table.threads)
        };
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!("a thread that moves replicas has panicked");
            }
        }
    }

    /// Waits until a move is due and takes it. `None` if the threads must stop.
    fn next(&self) -> Option<Move> {
        let mut table = self.table.lock();
        table.idle += 1;
        let next = loop {
            if table.is_stopped {
                break None;
            }
            let now = self.clock.monotonic();
            match table.take(now) {
                Next::Ready(moving) => break Some(moving),
                Next::At(due) => drop(self.changed.wait_for(&mut table, due - now)),
                Next::Never => self.changed.wait(&mut table),
            }
        };
        table.idle -= 1;
        next
    }

    /// Updates the table after a step of a move.
    fn finish_step(&self, moving: &Move, result: StepResult) {
        let now = self.clock.monotonic();
        let mut table = self.table.lock();
        if let StepResult::Copied(bytes) = result {
            let rest = Duration::try_from_secs_f64(f64::from(bytes) / table.rate).unwrap_or(Duration::MAX);
            table.throttled_until = table.throttled_until.max(now).saturating_add(rest);
        }
        let key = key_of(&moving.partition);
        match result {
            StepResult::Done | StepResult::Failed => drop(table.moves.remove(&key)),
            StepResult::Copied(_) | StepResult::Rest(_) => {
                if let Some(moving) = table.moves.get_mut(&key) {
                    moving.is_busy = false;
                    let rest = if let StepResult::Rest(rest) = result { rest } else { Duration::ZERO };
                    moving.due = now.saturating_add(rest);
                }
            }
        }
        self.changed.notify_all();
    }
}

/// New log directories of replicas, to report to the controller. Only the last one of each replica counts.
#[derive(Debug, Default)]
pub struct Relocations {
    directories: Mutex<BTreeMap<ReplicaKey, Uuid>>,
    changed: Notify,
}

impl Relocations {
    fn report(&self, replica: ReplicaKey, directory: Uuid) {
        self.directories.lock().insert(replica, directory);
        self.changed.notify_one();
    }

    /// Waits until there are directories to report, and takes them.
    pub async fn next(&self) -> Vec<MisplacedReplica> {
        loop {
            let directories = self.take();
            if !directories.is_empty() {
                return directories;
            }
            self.changed.notified().await;
        }
    }

    /// Takes the directories to report now.
    pub fn take(&self) -> Vec<MisplacedReplica> {
        let directories = std::mem::take(&mut *self.directories.lock());
        let replica =
            |((topic_id, partition), directory)| MisplacedReplica { directory, topic_id, partition };
        directories.into_iter().map(replica).collect()
    }
}

fn rate(config: &ServerConfig) -> f64 {
    config.throttle.replica_alter_log_dirs_io_max_bytes_per_second as f64
}

fn key_of(partition: &Partition) -> ReplicaKey {
    (partition.topic().id, partition.index())
}

/// The state of one thread.
struct Worker {
    partitions: Weak<Partitions>,
    moves: Arc<Moves>,
}

impl Worker {
    fn run(self) {
        let mut buffer = Vec::new();
        while let Some(moving) = self.moves.next() {
            let Some(partitions) = self.partitions.upgrade() else { return };
            let result = partitions.run_step(&moving, &mut buffer);
            self.moves.finish_step(&moving, result);
        }
    }
}
