//! Replicas that must not lead, although the controller would elect them: those on a full volume, damaged ones, and those that came
//! back without their records.
//!
//! Kafka's controllers elect any in-sync replica whose log directory works. On a full volume such a leader refuses
//! producers for as long as it leads, though other replicas have space. If the last in-sync replica loses its disk, it
//! leads with an empty log, and its followers truncate theirs.
//!
//! The protocol has one way to exclude a single replica: AssignReplicasToDirs (KIP-858) with the directory
//! [`Uuid::LOST_DIRECTORY`]. The controller, Apache Kafka's as well as ours, then elects another in-sync replica,
//! removes this one from the ISR until it has caught up, and does not elect it. Once the node reports the real
//! directory, the replica may lead again, and the next preferred leader election returns its partitions. The
//! alternatives do not work. A fenced broker is hidden from clients with all its partitions, even those without other
//! replicas. A directory that heartbeats report as offline stays so until the next start. A leader cannot leave the ISR
//! by AlterPartition.
//!
//! With a `metadata.version` below 3.7, replicas have no directories in the metadata. The controller's choice then
//! stands.
//!
//! A replica with [holes](ottla_log::log::Damage) is excluded only while another one can lead. One that may lack the end of its log keeps its directory,
//! so that it can be elected if no log is longer. Its broker registers as after a crash, which removes it from the eligible leader
//! replicas, and reports the loss with [`Partition::log_end`].

use std::sync::Arc;

use ottla_controller::image::PartitionRegistration;
use ottla_controller::log_ends::LogEnd;
use ottla_record::Offset;
use ottla_replica::{Brokers, Leader};
use ottla_wire::Uuid;

use super::directory::Directory;
use super::last_run::{Doubt, LastRun};
use super::{Partition, Partitions};

/// How recently a follower must have caught up to replace a leader without space. One that has not may be dead.
const SUCCESSOR_LAG_MAX_MS: i64 = 3000;

/// With room for this many bytes, a replica of the list of remote segments does its work.
const LIST_BYTES_MIN: usize = 64 << 10;

/// Why a replica must not lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IneligibleReason {
    /// Its volume is full.
    NoRoom,
    /// It has come back without its log, and no other replica is sure to be elected instead.
    LostRecords,
    /// Its log is being repaired.
    Damaged,
}

/// Which replicas could lead a partition according to the metadata, from the view of this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Candidates {
    /// The other in-sync replicas whose log directories work.
    pub others: Vec<i32>,
    /// The replicas without a working log directory.
    pub lost: Vec<i32>,
    /// Whether this replica is in sync.
    pub is_in_sync: bool,
    /// Whether no broker leads, and this replica is in the ISR or an eligible leader replica (KIP-966).
    pub is_awaited: bool,
    /// Whether a broker leads.
    pub has_leader: bool,
    /// Whether no broker leads and the next election may choose this replica, while others that are not being removed may have
    /// records.
    pub may_displace_others: bool,
    /// Whether this replica was the last leader, and is not eligible because the controller has seen its broker stop uncleanly.
    pub is_distrusted: bool,
    /// The other replicas: the leader first, then those in sync.
    pub peers: Vec<PeerReplica>,
}

/// A replica on another broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerReplica {
    /// The broker.
    pub broker: i32,
    /// Whether a reassignment removes it.
    pub is_leaving: bool,
}

impl Candidates {
    pub(super) fn of(registration: &PartitionRegistration, node_id: i32) -> Self {
        let is_online =
            |broker: i32| registration.directory(broker).is_some_and(|id| id != Uuid::LOST_DIRECTORY);
        let others =
            registration.isr.iter().copied().filter(|&broker| broker != node_id && is_online(broker));
        let holders = || registration.isr.iter().chain(&registration.elr);
        let is_awaited = !registration.has_leader() && holders().any(|&broker| broker == node_id);
        let was_last_leader = registration.last_known_elr.contains(&node_id);
        let stays = |broker: &&i32| !registration.removing_replicas.contains(*broker);
        let has_others = registration.replicas.iter().filter(stays).any(|&broker| broker != node_id);
        let has_no_other_holder = holders().all(|&broker| broker == node_id);
        // If all replicas are empty, an unclean election needs one of them.
        let staying = || registration.replicas.iter().filter(stays);
        let is_last_resort = staying().all(|&broker| broker == node_id || !is_online(broker))
            && staying().find(|broker| !registration.last_known_elr.contains(broker)) == Some(&node_id);
        let peers = registration.replicas.iter().filter(|&&broker| broker != node_id);
        let mut peers: Vec<_> =
            peers.map(|broker| PeerReplica { broker: *broker, is_leaving: !stays(&broker) }).collect();
        peers.sort_by_key(|peer| {
            (peer.broker != registration.leader, !registration.isr.contains(&peer.broker))
        });

        Self {
            peers,
            is_distrusted: was_last_leader && !registration.has_leader() && !is_awaited,
            others: others.collect(),
            lost: registration.replicas.iter().copied().filter(|&broker| !is_online(broker)).collect(),
            is_in_sync: registration.isr.contains(&node_id),
            is_awaited,
            has_leader: registration.has_leader(),
            // The controller elects the last leader as soon as the last other holder has returned from a crash.
            may_displace_others: !registration.has_leader()
                && has_others
                && (was_last_leader || has_no_other_holder && (is_awaited || !is_last_resort)),
        }
    }
}

/// Whether a replica may lead.
#[derive(Debug, Default)]
pub(super) struct Eligibility {
    candidates: Candidates,
    ineligible: Option<IneligibleReason>,
    /// Whether it may lead again, and no broker has led since.
    is_returning: bool,
    /// Whether its log is new, and has not been in sync with a leader since.
    has_new_log: bool,
    /// That of its log directory, until it has been in sync with a leader.
    doubt: Doubt,
}

impl Partition {
    /// Applies newer metadata.
    pub(super) fn set_candidates(&self, candidates: &Candidates) {
        let mut eligibility = self.eligibility.lock();
        eligibility.candidates = candidates.clone();
        eligibility.is_returning &= candidates.is_awaited;
        eligibility.has_new_log &= !(candidates.has_leader && candidates.is_in_sync);
        if candidates.has_leader && candidates.is_in_sync {
            eligibility.doubt = Doubt::None;
        }
        // A damaged leader is better than none.
        if !candidates.has_leader
            && eligibility.ineligible.take_if(|reason| *reason == IneligibleReason::Damaged).is_some()
        {
            eligibility.is_returning = candidates.is_awaited;
        }
        let is_suspect = eligibility.has_new_log && candidates.may_displace_others;
        drop(eligibility);
        let has_lost_records = is_suspect && self.with_log(|log| log.log_end_offset()) == Offset(0);
        let mut eligibility = self.eligibility.lock();
        if !has_lost_records {
            // Another replica leads now, and this one copies its records; or no other replica is left.
            eligibility.ineligible.take_if(|reason| *reason == IneligibleReason::LostRecords);
        } else if eligibility.ineligible.replace(IneligibleReason::LostRecords)
            != Some(IneligibleReason::LostRecords)
        {
            tracing::error!(
                partition = %self.name(),
                "this replica has lost its records and cannot become leader: start the brokers of all \
                 replicas; if the partition still has no leader, elect the longest log with \
                 leader-election --election-type unclean"
            );
        }
    }

    /// Called if its log was missing and a new one was created, maybe by an earlier process. If this replica led, followers
    /// would truncate their logs.
    pub(super) fn note_new_log(&self, candidates: &Candidates) {
        self.eligibility.lock().has_new_log = true;
        self.set_candidates(candidates);
    }

    /// The end of its log, for an election.
    pub fn log_end(&self) -> LogEnd {
        let has_new_log = self.has_new_log();
        let doubt = self.eligibility.lock().doubt;
        self.with_log(|log| {
            let end = log.log_end_offset();
            let is_partial = log.damage().lacks_tail() || doubt == Doubt::Restored;
            LogEnd {
                epoch: log.leader_epochs().epoch_for_offset(Offset(end.0 - 1)).map_or(-1, |epoch| epoch.0),
                offset: end.0,
                is_lost: is_partial || end == Offset(0) && has_new_log,
                is_partial,
                may_lack_unsynced: doubt == Doubt::PowerLoss && log.config().flush_messages > 1,
                has_holes: log.damage().needs_repair(),
                alternative_epoch: log.alternative_epoch().map_or(-1, |batch| batch.epoch.0),
                undecided: log.first_undecided_offset().map_or(0, |first| end - first),
            }
        })
    }

    /// Whether its log may end earlier than it did, and has not been in sync with a leader since.
    pub fn may_lack_records(&self) -> bool {
        self.has_new_log() || self.log_end().is_doubtful()
    }

    /// The other replicas: the leader first, then those in sync.
    pub(super) fn peers(&self) -> Vec<PeerReplica> {
        self.eligibility.lock().candidates.peers.clone()
    }

    /// Whether its log was missing, and the new one has not been in sync with a leader.
    fn has_new_log(&self) -> bool {
        self.eligibility.lock().has_new_log
    }

    /// Called after a move to another log directory, whose free space is not known yet.
    pub(super) fn forget_lack_of_room(&self) {
        self.eligibility.lock().ineligible.take_if(|reason| *reason == IneligibleReason::NoRoom);
    }

    /// The log directory to report to the controller.
    pub fn directory_to_tell(&self) -> Uuid {
        match self.eligibility.lock().ineligible {
            Some(_) => Uuid::LOST_DIRECTORY,
            None => self.directory().id(),
        }
    }

    /// Whether lack of space blocks others: producers, though another replica could lead, or a leader that waits for
    /// this follower.
    fn blocks_others(&self, directory: &Directory, candidates: &Candidates) -> bool {
        match self.has_successor(candidates) {
            Some(has_successor) => directory.is_full() && has_successor,
            None => directory.is_exhausted() && self.is_follower(),
        }
    }

    /// Whether a follower could take over now; `None` if this node does not lead.
    fn has_successor(&self, candidates: &Candidates) -> Option<bool> {
        let now = self.replication.now();
        let brokers = self.replication.brokers();
        let has_successor = |leader: &Leader| {
            leader.followers().iter().any(|follower| {
                candidates.others.contains(&follower.broker)
                    && leader.isr().committed().contains(&follower.broker)
                    && brokers.serving(follower.broker).is_some_and(|broker| !broker.is_stopping)
                    && follower.caught_up.is_some_and(|then| now - then <= SUCCESSOR_LAG_MAX_MS)
            })
        };
        self.with_leader(has_successor)
    }

    /// Decides whether it is intact enough to lead. Returns the directory to report to the controller, if the metadata differ.
    fn check_damage(&self) -> Option<Uuid> {
        let assigned = self.assigned_directory()?;
        let is_damaged = self.needs_repair() && !self.replication.repairs.has_no_copy(self.id());
        let mut eligibility = self.eligibility.lock();
        let before = eligibility.ineligible;
        if !is_damaged {
            eligibility.ineligible.take_if(|reason| *reason == IneligibleReason::Damaged);
        } else if self.has_successor(&eligibility.candidates).unwrap_or(eligibility.candidates.has_leader) {
            eligibility.ineligible.get_or_insert(IneligibleReason::Damaged);
        }

        let wanted =
            if eligibility.ineligible.is_some() { Uuid::LOST_DIRECTORY } else { self.directory().id() };
        (eligibility.ineligible != before && wanted != assigned || eligibility.is_returning).then_some(wanted)
    }

    /// Decides whether it has the space to lead. Returns the directory to report to the controller, if the metadata
    /// differ.
    fn check_room(&self, directory: &Directory, has_ample_room: bool) -> Option<Uuid> {
        let assigned = self.assigned_directory()?;
        let mut eligibility = self.eligibility.lock();
        let candidates = eligibility.candidates.clone();
        // Without enough replicas of the list in sync, no segment could leave a full disk.
        let has_reserve = self.is_segment_list() && directory.has_room_for_list(LIST_BYTES_MIN);
        match eligibility.ineligible {
            // A leader that only serves reads is better than none.
            Some(IneligibleReason::NoRoom) if has_ample_room || has_reserve || candidates.is_awaited => {
                eligibility.ineligible = None;
                eligibility.is_returning = candidates.is_awaited;
            }
            None if !has_reserve
                && !eligibility.is_returning
                && self.blocks_others(directory, &candidates) =>
            {
                eligibility.ineligible = Some(IneligibleReason::NoRoom);
            }
            _ => {}
        }
        let wanted = if eligibility.ineligible.is_some() { Uuid::LOST_DIRECTORY } else { directory.id() };
        let is_changed = assigned != wanted && [assigned, wanted].contains(&Uuid::LOST_DIRECTORY);
        // It has joined the ISR again since, and cannot keep up.
        let holds_up_leader = eligibility.ineligible == Some(IneligibleReason::NoRoom)
            && candidates.is_in_sync
            && directory.is_exhausted()
            && self.is_follower();
        // Apache Kafka's controller elects by the replica's previous directory, so that only the second request elects
        // a leader.
        (is_changed || holds_up_leader || eligibility.is_returning).then_some(wanted)
    }

    fn lacks_room(&self) -> bool {
        let eligibility = self.eligibility.lock();
        eligibility.ineligible == Some(IneligibleReason::NoRoom) || eligibility.is_returning
    }
}

impl Partitions {
    /// Makes a damaged replica give up leadership, and allows it again after the repair.
    pub(super) fn update_damaged_eligibility(&self, partition: &Partition) {
        if !self.is_moving(partition)
            && let Some(reported) = partition.check_damage()
        {
            self.report_directory(partition, reported);
        }
    }

    /// Gives a replica the doubt about its log directory when the node starts.
    pub(super) fn note_doubt(&self, partition: &Partition, candidates: &Candidates) {
        let directory = partition.directory();
        let mut start = directory.start.lock();
        if candidates.is_distrusted && start.doubt == Doubt::None {
            start.doubt = Doubt::Crash;
            if start.expects_clean_registration {
                tracing::warn!(dir = %directory.path().display(), "this broker has run without this log directory since the directory was closed, so \
                 the directory may be missing later records");
                start.doubt = Doubt::Restored;
            }
            LastRun::write(&*self.disk, directory.path(), start.doubt);
        }
        partition.eligibility.lock().doubt = start.doubt;
    }

    /// Ends the doubt about a log directory once all its replicas have been in sync.
    pub(super) fn resolve_doubt(&self, directory: &Directory) {
        if !self.has_started() || directory.start.lock().doubt == Doubt::None {
            return;
        }

        let mut is_resolved = true;
        self.for_each_in(directory, |partition| {
            is_resolved &= partition.eligibility.lock().doubt == Doubt::None
        });
        if is_resolved {
            directory.start.lock().doubt = Doubt::None;
            LastRun::write(&*self.disk, directory.path(), Doubt::None);
        }
    }

    /// Makes replicas in a full directory give up leadership, and allows it again once there is space. Called after
    /// each measurement of free space.
    pub(super) fn update_leader_eligibility(&self, directory: &Arc<Directory>) {
        let is_short = directory.is_full() || directory.is_exhausted();
        if !is_short && !directory.has_ineligible_replicas() {
            return;
        }
        let has_ample_room = !is_short && directory.has_ample_room();
        let (mut given_up, mut taken_back, mut has_ineligible) = (0, 0, false);
        for topic in self.topics().iter() {
            let here = topic.partitions().filter(|partition| Arc::ptr_eq(&partition.directory(), directory));
            for partition in here.filter(|partition| !self.is_moving(partition)) {
                if let Some(reported) = partition.check_room(directory, has_ample_room) {
                    let count =
                        if reported == Uuid::LOST_DIRECTORY { &mut given_up } else { &mut taken_back };
                    *count += 1;
                    self.report_directory(partition, reported);
                }
                has_ineligible |= partition.lacks_room();
            }
        }
        directory.set_has_ineligible_replicas(has_ineligible || taken_back > 0);
        let dir = directory.path().display();
        if given_up > 0 {
            tracing::warn!(%dir, partitions = given_up, "a log directory is full: leadership moves to replicas on other brokers");
        }
        if taken_back > 0 {
            tracing::info!(%dir, partitions = taken_back, "a log directory has space again: its replicas can become leaders again");
        }
    }
}
