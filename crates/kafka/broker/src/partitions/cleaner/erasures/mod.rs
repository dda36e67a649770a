//! Applies the orders of `ottla forget` to this node's logs.
//!
//! One thread does it, from the first order on, also if the cleaner is turned off. It shares the cleaner's limit of bytes per second.
//! What is done is kept in memory alone: after a restart the thread reads the batches at the offsets again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex as StdMutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use ottla_forget::messages::Progress;
use ottla_forget::{Offsets, Orders, PartitionId, Run};
use ottla_log::cleaner::{CleanError, Erasure, Pace, remove_deleted_files};
use ottla_log::log::Log;
use ottla_log::manager::{LogHandle, lock};
use ottla_log::paths::{PartitionDir, PartitionDirState, TopicPartition, partition_dir_name};
use ottla_record::{LeaderEpoch, Offset};
use parking_lot::Mutex;

use super::super::directory::Directory;
use super::super::home::Home;
use super::super::{Partition, PartitionError, Partitions};
use super::Stop;

/// The pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);

/// After so many rounds a replica that has failed is tried again.
const ROUNDS_AFTER_FAILURE: u64 = 50;

/// The orders, and how far this node has come with them.
#[derive(Debug, Default)]
pub(in super::super) struct Erasures {
    orders: Mutex<Arc<Orders>>,
    replicas: Mutex<BTreeMap<PartitionId, ReplicaState>>,
    stop: Arc<Stop>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// What the last attempt has left of a partition.
#[derive(Debug, Clone)]
struct ReplicaState {
    /// The log of the attempt; `None` if the node had no replica.
    log: Option<LogIdentity>,
    /// The offsets of all orders at that time.
    wanted: Arc<Offsets>,
    /// Those that no file of the log has. Its purge is the one that was done, which may end below the wanted one.
    erased: Arc<Offsets>,
    /// Why the log has others.
    obstacle: Option<Progress>,
    /// Why other directories may have the records.
    elsewhere: Option<Progress>,
    /// Whether no journal has the records of `erased`.
    has_purged_journals: bool,
}

/// A log between two truncations or repairs. After one, a follower may copy the records again from a leader that has not erased them yet.
#[derive(Debug, Clone)]
struct LogIdentity {
    handle: Weak<StdMutex<Log>>,
    rewrites: u64,
}

impl LogIdentity {
    fn of(handle: &LogHandle) -> Self {
        Self { handle: Arc::downgrade(handle), rewrites: crate::io_pool::lock(handle).rewrites() }
    }
}

impl PartialEq for LogIdentity {
    fn eq(&self, other: &Self) -> bool {
        self.handle.ptr_eq(&other.handle) && self.rewrites == other.rewrites
    }
}

impl Erasures {
    /// Stops the thread. The next start goes on.
    pub(in super::super) fn stop(&self) {
        self.stop.set();
        let thread = self.thread.lock().take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the thread that erases records has panicked");
        }
    }
}

impl Drop for Erasures {
    fn drop(&mut self) {
        self.stop.set();
    }
}

impl Partitions {
    /// Takes the orders of the metadata, and starts the thread with the first one.
    pub(in super::super) fn follow_orders(self: &Arc<Self>, orders: &Arc<Orders>) {
        if orders.is_empty() {
            return;
        }
        *self.erasures.orders.lock() = Arc::clone(orders);
        let mut thread = self.erasures.thread.lock();
        if thread.is_none() {
            let (partitions, stop) = (Arc::downgrade(self), Arc::clone(&self.erasures.stop));
            let builder = std::thread::Builder::new().name("ottla-eraser".to_owned());
            let started = builder.spawn(move || run(&partitions, &stop));
            *thread = started
                .inspect_err(|error| tracing::error!(%error, "cannot start the thread that erases records"))
                .ok();
        }
    }

    /// Whether this node's log directories are free of these records. `None` if it has neither a replica nor the remains of one.
    pub fn erasure_progress(&self, id: PartitionId, offsets: &Offsets) -> Option<Progress> {
        let partition = self.topics().by_id(id.topic_id)?.partition(id.partition).cloned();
        let state = self.erasures.replicas.lock().get(&id).cloned();
        let not_yet = || Progress::waiting("the log has not been checked yet");
        let partition = match partition {
            Ok(partition) => partition,
            Err(PartitionError::Offline) => {
                return Some(Progress::failed("the replica's log directory is offline"));
            }
            Err(_) => {
                return state
                    .filter(|state| state.log.is_none())
                    .map_or_else(|| Some(not_yet()), |state| state.elsewhere);
            }
        };
        let home = partition.home();
        let (log, offsets) = (Some(LogIdentity::of(&home.log)), &due_offsets(&home, offsets));
        Some(match state.filter(|state| state.log == log) {
            Some(state) if state.erased.covers(offsets) => state.elsewhere.unwrap_or_else(Progress::done),
            Some(state) => state.obstacle.unwrap_or_else(not_yet),
            None => not_yet(),
        })
    }

    /// The records of a partition that all orders erase.
    pub(in super::super) fn erased_offsets(&self, partition: &Partition) -> Arc<Offsets> {
        self.erasures.orders.lock().of_partition(id_of(partition)).cloned().unwrap_or_default()
    }

    /// Whether a replica may still have records that an order erases.
    pub(in super::super) fn has_pending_erasure(&self, partition: &Partition) -> bool {
        let wanted = self.erased_offsets(partition);
        let erased = self
            .erasures
            .replicas
            .lock()
            .get(&id_of(partition))
            .map(|state| Arc::clone(&state.erased))
            .unwrap_or_default();
        partition
            .with_log(|log| wanted.runs().iter().any(|run| log.has_reached(run) && !erased.covers_run(run)))
    }

    /// Makes an attempt at each partition that is not done, and at those that have failed if `retries_failed`.
    fn erase_due(&self, orders: &Orders, retries_failed: bool, pace: &mut Pace<'_>) {
        let mut attempts = Vec::new();
        for (id, wanted) in orders.partitions() {
            let Some(topic) = self.topics().by_id(id.topic_id).cloned() else {
                self.erasures.replicas.lock().remove(&id);
                continue;
            };
            let replica = topic.partition(id.partition).ok().map(|partition| (partition, partition.home()));
            let log = replica.as_ref().map(|(_, home)| LogIdentity::of(&home.log));
            let former = self.erasures.replicas.lock().get(&id).filter(|former| former.log == log).cloned();
            let rests = |progress: &Progress| progress.has_failed && !retries_failed;
            if former.as_ref().is_some_and(|former| {
                // A follower may learn of the start offset after the order.
                let purge = replica.as_ref().and_then(|(_, home)| due_purge(home, wanted));
                Arc::ptr_eq(&former.wanted, wanted)
                    && (former.obstacle.is_some() || former.erased.purge_below() >= purge)
                    && former.obstacle.iter().chain(&former.elsewhere).all(rests)
            }) {
                continue;
            }
            // Without a replica, nothing tells whether the order is new.
            let has_purged_journals = former
                .as_ref()
                .is_some_and(|former| former.has_purged_journals && Arc::ptr_eq(&former.wanted, wanted));
            let erased = former.map(|former| former.erased).unwrap_or_default();
            let mut state = ReplicaState {
                log,
                wanted: Arc::clone(wanted),
                erased: Arc::clone(&erased),
                obstacle: None,
                elsewhere: None,
                has_purged_journals,
            };
            if let Some((partition, home)) = &replica {
                state.obstacle = self.erase_replica(partition, home, &mut state, pace).err();
            }
            state.has_purged_journals &= Arc::ptr_eq(&erased, &state.erased);
            let name = TopicPartition { topic: topic.state.name.to_string(), partition: id.partition };
            attempts.push((id, name, replica.map(|(_, home)| home), state));
        }
        if attempts.is_empty() {
            return;
        }
        // A copy that is begun after this listing is made of the erased log.
        let listings: Vec<_> =
            self.online_directories().map(|directory| (directory, self.list(directory))).collect();
        for (id, name, home, mut state) in attempts {
            state.elsewhere = listings.iter().find_map(|(directory, listing)| {
                let is_home = home.as_ref().is_some_and(|home| Arc::ptr_eq(&home.directory, directory));
                let listing = listing.as_ref().map_err(Progress::failed);
                listing.and_then(|listing| self.remove_remains(directory, listing, &name, is_home)).err()
            });
            if !state.has_purged_journals {
                let failure = self.purge_journals(&name).err();
                state.has_purged_journals = failure.is_none();
                state.elsewhere = failure.or(state.elsewhere);
            }
            self.erasures.replicas.lock().insert(id, state);
        }
    }

    /// Also those of other directories, from which the log may have moved.
    pub(in super::super) fn purge_journals(&self, name: &TopicPartition) -> Result<(), Progress> {
        self.online_directories().try_for_each(|directory| {
            let purged =
                directory.journal().map_or(Ok(()), |journal| journal.purge(name, &|log| self.flush(log)));
            purged.inspect_err(|error| directory.report_failure(error)).map_err(Progress::failed)
        })
    }

    /// Erases the offsets that the log has reached. Returns why others are left.
    fn erase_replica(
        &self,
        partition: &Partition,
        home: &Home,
        state: &mut ReplicaState,
        pace: &mut Pace<'_>,
    ) -> Result<(), Progress> {
        // No search has read the quarantine, so any order removes it.
        if lock(&home.log).damage().has_quarantine() {
            remove_deleted_files(&home.log).map_err(|error| obstacle(home, error))?;
        }

        // The offsets must be reached before they are read: until then a follower may get the records from its leader.
        let open = state.wanted.runs().iter().filter(|run| !state.erased.covers_run(run));
        let (reached, ahead): (Vec<_>, Vec<_>) = {
            let log = lock(&home.log);
            open.copied().partition(|run| log.has_reached(run))
        };
        if !reached.is_empty() {
            let reached = Offsets::from_iter(reached);
            self.erase_offsets(partition, home, &reached, pace)
                .unwrap_or_else(|error| Err(obstacle(home, error)))?;
            state.erased = Arc::new(state.erased.union(&reached));
        }
        if let Some(below) =
            due_purge(home, &state.wanted).filter(|below| Some(*below) > state.erased.purge_below())
        {
            // The log has forgotten the epochs below its start.
            let latest = lock(&home.log).latest_epoch().unwrap_or(LeaderEpoch::NONE);
            let run =
                |epoch| Run { leader_epoch: LeaderEpoch(epoch), first: Offset(0), last: Offset(below.0 - 1) };
            let deleted = (LeaderEpoch::NONE.0..=latest.0).map(run).collect();
            self.erase_offsets(partition, home, &deleted, pace)
                .unwrap_or_else(|error| Err(obstacle(home, error)))?;
            state.erased = Arc::new(state.erased.union(&Offsets::purging(below)));
        }
        match ahead.iter().map(|run| run.last).max() {
            Some(last) => Err(Progress::waiting(format!("it has not replicated offset {last} yet"))),
            None => Ok(()),
        }
    }

    fn erase_offsets(
        &self,
        partition: &Partition,
        home: &Home,
        offsets: &Offsets,
        pace: &mut Pace<'_>,
    ) -> Result<Result<(), Progress>, CleanError> {
        let (name, directory) = (partition.name(), &home.directory);
        if let Some(erasure) = Erasure::find(&home.log, offsets, self.now(), pace)? {
            if !directory.has_room_for(erasure.room_bytes()) {
                let (path, bytes) = (directory.path().display(), erasure.room_bytes());
                return Ok(Err(Progress::failed(format!(
                    "{path} does not have enough free space for a new segment of {bytes} bytes"
                ))));
            }
            let is_prepared = erasure.prepare(self.now())?;
            // The flush may let it rise.
            partition.update_high_watermark();
            if !is_prepared {
                return Ok(Err(Progress::waiting(
                    "the high watermark has not reached the end of the segment",
                )));
            }
            if !directory.manager().as_mut().is_some_and(|manager| manager.begin_erasure(&name)) {
                return Ok(Err(Progress::waiting("a compaction or repair of the log is still in progress")));
            }
            let rewritten = erasure.rewrite(self.now(), pace);
            if let Some(manager) = directory.manager().as_mut() {
                manager.end_erasure(&name);
            }
            let records = rewritten?;
            tracing::info!(partition = %name, records, "erased records");
        }
        remove_deleted_files(&home.log).map(Ok)
    }

    /// The directories of partitions in a log directory, by partition.
    fn list(&self, directory: &Directory) -> Result<Listing, String> {
        let entries = self.disk.list(directory.path());
        let mut listing = Listing::new();
        for entry in
            entries.map_err(|error| format!("cannot list {}: {error}", directory.path().display()))?
        {
            if let Some(PartitionDir { partition, state }) = PartitionDir::parse(&entry.name) {
                listing.entry(partition).or_default().push((state, entry.name));
            }
        }
        Ok(listing)
    }

    /// Removes the deleted logs of a partition without `file.delete.delay.ms`. Fails if there is another log than the replica's.
    fn remove_remains(
        &self,
        directory: &Directory,
        listing: &Listing,
        name: &TopicPartition,
        is_home: bool,
    ) -> Result<(), Progress> {
        // Long names of topics are shortened in the names of these directories.
        let shortened = |state| Some(PartitionDir::parse(&partition_dir_name(name, state, 0))?.partition);
        let names =
            [Some(name.clone()), shortened(PartitionDirState::Delete), shortened(PartitionDirState::Stray)];
        let names: BTreeSet<_> = names.into_iter().flatten().collect();
        let mut result = Ok(());
        for (state, entry) in names.iter().filter_map(|name| listing.get(name)).flatten() {
            let path = directory.path().join(entry);
            let shown = path.display();
            result = result.and(match state {
                PartitionDirState::Live if is_home => Ok(()),
                PartitionDirState::Live | PartitionDirState::Future => Err(Progress::waiting(format!(
                    "the replica is being moved, and {shown} may contain the records until the move \
                     finishes"
                ))),
                PartitionDirState::Stray => Err(Progress::failed(format!(
                    "{shown} is a stray log that may still contain the records; remove it"
                ))),
                PartitionDirState::Delete => {
                    let removed = self.disk.remove_dir_all(&path).or_else(|error| match error.kind() {
                        std::io::ErrorKind::NotFound => Ok(()),
                        _ => Err(error),
                    });
                    let synced = removed.and_then(|()| self.disk.sync_dir(directory.path()));
                    synced.map_err(|error| Progress::failed(format!("cannot remove {shown}: {error}")))
                }
            });
        }
        result
    }
}

fn id_of(partition: &Partition) -> PartitionId {
    PartitionId { topic_id: partition.topic().id, partition: partition.index() }
}

/// The offset below which a replica must purge its files. It never passes the replica's own start offset.
fn due_purge(home: &Home, offsets: &Offsets) -> Option<Offset> {
    let below = offsets.purge_below()?.min(crate::io_pool::lock(&home.log).log_start_offset());
    (below > Offset(0)).then_some(below)
}

/// The offsets with the purge that is due on a replica.
fn due_offsets(home: &Home, offsets: &Offsets) -> Offsets {
    let purge = due_purge(home, offsets).map(Offsets::purging).unwrap_or_default();
    offsets.runs().iter().copied().chain(purge.stored_runs()).collect()
}

type Listing = BTreeMap<TopicPartition, Vec<(PartitionDirState, String)>>;

/// What the status says after an error. A failure of the disk is reported to its directory.
fn obstacle(home: &Home, error: CleanError) -> Progress {
    match &error {
        CleanError::Changed | CleanError::Stopped => {
            let log = lock(&home.log);
            return log
                .poison()
                .map_or_else(|| Progress::waiting("the log changed during the erasure"), Progress::failed);
        }
        CleanError::Storage(error) => home.directory.report_failure(error),
        CleanError::DiskFull(_) | CleanError::Uncleanable(_) => {}
    }
    let partition = lock(&home.log).partition().clone();
    tracing::warn!(%partition, %error, "cannot erase records, will retry");
    Progress::failed(error)
}

fn run(partitions: &Weak<Partitions>, stop: &Stop) {
    for round in 0_u64.. {
        let Some(partitions) = partitions.upgrade().filter(|_| !stop.sleep(Duration::ZERO)) else { return };
        let mut pace = |bytes| {
            let delay = partitions.cleaner.throttle.delay(bytes, partitions.clock.monotonic());
            if stop.sleep(delay) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let orders = Arc::clone(&partitions.erasures.orders.lock());
        partitions.erase_due(&orders, round % ROUNDS_AFTER_FAILURE == 0, &mut pace);
        drop(partitions);
        stop.sleep(ROUND_INTERVAL);
    }
}

#[cfg(test)]
mod tests;
