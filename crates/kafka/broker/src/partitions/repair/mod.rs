//! Repairs this node's damaged replicas from the other replicas and the object store.
//!
//! Damage is found when a log is loaded, when records are read, and by the [scrubber](scrub). One thread then runs the
//! [steps of a repair](ottla_log::repair). Meanwhile the replica continues to replicate new records, but does not lead if another one can.

mod messages;
mod quarantine;
mod report;
mod scrub;
mod sources;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use ottla_log::cleaner::{CleanError, Pace};
use ottla_log::log::Log;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::repair::{GivenUp, Repair, RepairOptions, Source};
use ottla_log::validate::ValidationScratch;
use ottla_record::LeaderEpoch;
use ottla_replica::TopicIdPartition;
use ottla_wire::api::{RequestBody, ResponseBody};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

pub use messages::RepairRequest;

use super::metrics::Counter;
use super::{Append, Partition, Partitions};
use crate::internode::{AskError, Peer, Peers, REPAIRS_CHANNEL};
use scrub::Scrubber;
use sources::{ReplicaSource, StoreSource};

/// The pause between two attempts while a replica is damaged, and while only quarantined files are left.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after an attempt that has failed with an error, since each may read whole segments.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);

/// The obstacle of a follower whose leader has not given up the records. One of Apache Kafka never does.
const NO_COPY: &str = "no other replica has these records; if this persists, make this broker the leader, so that it \
 discards the missing offsets";

/// Sends a request to another broker, and blocks until it is answered.
pub type AskBroker<'a> = dyn Fn(i32, RequestBody) -> Result<ResponseBody, AskError> + 'a;

/// The repairs of a node.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    /// The replicas with damage, quarantined files or losses.
    watched: Mutex<BTreeMap<TopicIdPartition, Watched>>,
    has_work: Notify,
    stopped: watch::Sender<bool>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    scrubber: Scrubber,
    pub(crate) corrupt_segments: Counter,
    pub(crate) copied_bytes: Counter,
    completed: Counter,
    last_completed_ms: AtomicI64,
}

#[derive(Debug, Clone, Default)]
struct Watched {
    /// Why the last attempt has not completed the repair.
    obstacle: Option<String>,
    /// The monotonic time before which there is no further attempt.
    rests_until: Duration,
}

impl Repairs {
    /// Watches a replica if its log needs that.
    pub(super) fn note(&self, id: TopicIdPartition, log: &Log) {
        if Self::concerns(log) {
            let mut watched = self.watched.lock();
            if watched.entry(id).or_default().obstacle.is_none() && log.damage().needs_repair() {
                self.has_work.notify_one();
            }
        }
    }

    /// Whether the last attempt has found that all replicas lack what this one does.
    pub(super) fn has_no_copy(&self, id: TopicIdPartition) -> bool {
        self.watched.lock().get(&id).is_some_and(|watched| watched.obstacle.as_deref() == Some(NO_COPY))
    }

    pub(super) fn concerns(log: &Log) -> bool {
        let damage = log.damage();
        damage.needs_repair() || damage.lacks_tail() || damage.has_quarantine() || !damage.losses().is_empty()
    }

    /// Stops the threads. The next start continues their work.
    pub(super) fn stop(&self) {
        self.stopped.send_replace(true);
        self.scrubber.stop();
        let threads = std::mem::take(&mut *self.threads.lock());
        if threads.into_iter().map(JoinHandle::join).filter(Result::is_err).count() > 0 {
            tracing::error!("a thread that verifies or repairs logs has panicked");
        }
    }
}

impl Partitions {
    pub(crate) fn repairs(&self) -> &Arc<Repairs> {
        &self.replication.repairs
    }

    /// Starts the threads that verify and repair logs.
    pub(super) fn start_repairs(self: &Arc<Self>, peers: Arc<dyn Peers>) {
        let repairing = {
            let partitions = Arc::downgrade(self);
            let repairs = Arc::clone(self.repairs());
            tokio::runtime::Builder::new_current_thread().enable_time().build().and_then(|runtime| {
                Builder::new()
                    .name("ottla-repair".to_owned())
                    .spawn(move || run(&partitions, &repairs, &*peers, &runtime))
            })
        };

        for started in [repairing, scrub::start(self)] {
            match started {
                Ok(thread) => self.repairs().threads.lock().push(thread),
                Err(error) => tracing::error!(%error, "cannot start a thread that verifies or repairs logs"),
            }
        }
    }

    fn watched_partitions(&self) -> Vec<(Arc<Partition>, Watched)> {
        let watched = self.repairs().watched.lock().clone();
        let found = watched.into_iter().filter_map(|(id, watched)| Some((self.partition_of(id)?, watched)));
        found.filter(|(partition, _)| partition.is_online()).collect()
    }

    /// Makes one attempt at each damaged replica. Returns whether damage is left.
    pub fn repair_replicas(&self, ask: &AskBroker<'_>, pace: &mut Pace<'_>) -> bool {
        let partitions = self.watched_partitions();
        // A repair can take minutes, for which the other damaged replicas must not keep leading.
        partitions.iter().for_each(|(partition, _)| self.update_damaged_eligibility(partition));
        self.trim_quarantines();

        let mut has_damage = false;
        for (partition, before) in partitions.iter().filter(|(partition, _)| partition.needs_repair()) {
            if before.rests_until <= self.clock.monotonic() {
                let watched = self.conclude_repair(partition, self.repair(partition, ask, pace));
                if let Some(obstacle) =
                    watched.obstacle.as_ref().filter(|_| watched.obstacle != before.obstacle)
                {
                    tracing::warn!(partition = %partition.name(), obstacle, "a damaged replica cannot be repaired yet");
                }
                self.repairs().watched.lock().insert(partition.id(), watched);
                self.update_damaged_eligibility(partition);
                self.trim_quarantines();
            }
            has_damage |= partition.needs_repair();
        }
        has_damage
    }

    /// Returns what the repair waits for.
    fn repair(
        &self,
        partition: &Partition,
        ask: &AskBroker<'_>,
        pace: &mut Pace<'_>,
    ) -> Result<Option<String>, CleanError> {
        let home = partition.home();
        let name = partition.name();
        let begun = home
            .directory
            .manager()
            .as_mut()
            .and_then(|manager| manager.begin_erasure(&name).then(|| manager.clean_to(&name)));
        let clean_to = begun.ok_or(CleanError::Changed)?;

        let erased = self.erased_offsets(partition);
        let mut pace = |bytes| pace(bytes);
        let mut repair =
            Repair::new(&home.log, RepairOptions { erased: &erased, clean_to, now: self.now() }, &mut pace);
        let outcome = self.run_repair(partition, &mut repair, ask);
        self.repairs().copied_bytes.add(repair.copied_bytes());

        let is_repaired = !partition.needs_repair();
        if let Some(manager) = home.directory.manager().as_mut() {
            manager.end_erasure(&name);
            if is_repaired && let Err(error) = manager.note_repair(&name) {
                home.directory.report(&error);
            }
        }
        outcome
    }

    fn run_repair(
        &self,
        partition: &Partition,
        repair: &mut Repair<'_>,
        ask: &AskBroker<'_>,
    ) -> Result<Option<String>, CleanError> {
        let directory = partition.directory();
        let bytes = repair.room_bytes();
        if bytes > 0 && !directory.has_room_for(bytes) {
            return Ok(Some(format!(
                "{} does not have enough free space to rewrite a segment",
                directory.path().display()
            )));
        }
        self.repairs().corrupt_segments.add(repair.remove_corrupt_batches()?);

        let epoch = partition.leader_epoch();
        let obstacle = match self.fill_holes(partition, repair, ask, false)? {
            None => self.fill_holes(partition, repair, ask, true)?,
            obstacle => obstacle,
        };
        if !repair.holes().is_empty() {
            if obstacle.is_some() {
                return Ok(obstacle);
            }
            // The leader alone decides, so that all replicas get the same placeholders.
            if epoch.is_none() || partition.leader_epoch() != epoch {
                return Ok(Some(NO_COPY.to_owned()));
            }

            let losses = match repair.give_up_holes()? {
                GivenUp::Closed(losses) => losses,
                GivenUp::Waits(aborts) => return Ok(Some(self.append_aborts(partition, epoch, aborts))),
            };
            for lost in losses {
                let name = partition.name();
                tracing::error!(
                    "{name} has lost offsets {} to {}: no replica has an intact copy",
                    lost.start,
                    lost.end.0 - 1
                );
            }
        }
        repair.rebuild_derived_state().map(|()| None)
    }

    /// Ends transactions that may have ended in a lost range, before their producers can commit them. Returns what the repair waits for.
    fn append_aborts(
        &self,
        partition: &Partition,
        epoch: Option<LeaderEpoch>,
        aborts: Vec<Vec<u8>>,
    ) -> String {
        let append = Append {
            origin: AppendOrigin::Coordinator,
            needs_all_replicas: false,
            leader_epoch: epoch,
            verification: None,
            // The marker has the producer's current epoch, which the first version of transactions allows.
            transaction_version: Some(0),
            now: self.now(),
        };

        let appended = aborts.into_iter().try_for_each(|mut abort| {
            partition.append(&mut abort, &append, &mut ValidationScratch::new()).map(drop)
        });
        match appended {
            Ok(()) => {
                "the followers must first fetch the abort markers of the affected transactions".to_owned()
            }
            Err(failure) => format!(
                "the broker cannot abort a transaction that may have ended in the lost range: {}",
                failure.code().name()
            ),
        }
    }

    /// Tries all sources. Returns why one that may have the records could not answer.
    fn fill_holes(
        &self,
        partition: &Partition,
        repair: &mut Repair<'_>,
        ask: &AskBroker<'_>,
        is_last_resort: bool,
    ) -> Result<Option<String>, CleanError> {
        let mut obstacle = None;
        for peer in partition.peers() {
            let source: &mut dyn Source =
                &mut ReplicaSource::new(self, partition, peer.broker, ask, is_last_resort);
            // A reassignment away from a dead broker is the operator's way to stop waiting for it.
            let reason = repair
                .fill_holes(source, is_last_resort)?
                .filter(|_| !peer.is_leaving || self.replication.is_serving(peer.broker));
            obstacle = obstacle.or_else(|| {
                reason.map(|reason| format!("broker {} may have the records, but {reason}", peer.broker))
            });
        }

        if partition.topic().settings().log.tiering.may_be_remote() {
            let reason = repair.fill_holes(&mut StoreSource(partition), is_last_resort)?;
            obstacle = obstacle.or_else(|| {
                reason.map(|reason| format!("the object store may have the records, but {reason}"))
            });
        }
        Ok(obstacle)
    }

    fn conclude_repair(&self, partition: &Partition, outcome: Result<Option<String>, CleanError>) -> Watched {
        // A repair flushes the log, and fetches may wait at its holes.
        partition.update_high_watermark();
        partition.announce_download();

        let mut watched = Watched::default();
        match outcome {
            Ok(None) if !partition.needs_repair() => {
                tracing::info!(partition = %partition.name(), "repaired a damaged replica");
                self.repairs().completed.add(1);
                self.repairs().last_completed_ms.store(self.now().0, Ordering::Relaxed);
            }
            Ok(obstacle) => watched.obstacle = obstacle,
            Err(CleanError::Changed | CleanError::Stopped) => {}
            // The next attempt begins with the segment in which this one has found more damage.
            Err(error) if error.is_damage() => watched.obstacle = Some(error.to_string()),
            Err(error) => {
                if let CleanError::Storage(error) = &error {
                    partition.report_failure(error);
                }
                watched = Watched {
                    obstacle: Some(error.to_string()),
                    rests_until: self.clock.monotonic() + FAILURE_PAUSE,
                };
            }
        }
        watched
    }
}

impl Partition {
    /// Whether its log has holes or corrupt batches.
    pub fn needs_repair(&self) -> bool {
        self.with_log(|log| log.damage().needs_repair())
    }

    /// Starts a repair if its log needs one.
    pub(super) fn note_damage(&self) {
        self.with_log(|log| self.replication.repairs.note(self.id(), log));
    }
}

fn run(
    partitions: &Weak<Partitions>,
    repairs: &Repairs,
    peers: &dyn Peers,
    runtime: &tokio::runtime::Runtime,
) {
    let stopped = || async { drop(repairs.stopped.subscribe().wait_for(|stopped| *stopped).await) };
    let ask = |broker, request| {
        runtime.block_on(async {
            tokio::select! {
                answer = peers.ask(Peer::Broker(broker), REPAIRS_CHANNEL, request) => answer,
                () = stopped() => Err(AskError::Unreachable("this node stops".to_owned())),
            }
        })
    };
    let mut pace =
        |_| if *repairs.stopped.borrow() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };

    while let Some(partitions) = partitions.upgrade().filter(|_| !*repairs.stopped.borrow()) {
        let pause = if partitions.repair_replicas(&ask, &mut pace) { RETRY_INTERVAL } else { IDLE_INTERVAL };
        drop(partitions);
        runtime.block_on(async {
            tokio::select! {
                _ = tokio::time::timeout(pause, repairs.has_work.notified()) => {}
                () = stopped() => {}
            }
        });
    }
}
