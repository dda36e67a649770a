//! The role of this node for a partition: leader, follower, or neither.

use std::sync::atomic::Ordering;

use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::Log;
use ottla_log::offsets::LogOffsetMetadata;
use ottla_mirror::Phase;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_replica::{
    Acknowledgement, CommittedIsr, Fetch, Leader, Outcome, Proposal, Settings, TopicIdPartition, Wait,
};
use ottla_wire::ErrorCode;

use super::Partition;
use super::assignment::Assignment;
use super::error::PartitionError;
use super::partition::{FOLLOWING, NOT_LEADING};
use super::replication::Replication;
use super::waiters::Progress;

/// The role of this node for a partition. Locked while the log is locked, or alone.
#[derive(Debug)]
pub(super) enum Role {
    /// There is no leader, or this replica is out of use.
    Idle,
    /// It leads. The [`Leader`] tracks the followers.
    Leads(Box<Leader>),
    /// It copies the log from this broker.
    Follows(i32),
}

impl Partition {
    /// Applies new metadata.
    pub(super) fn assign(&self, assignment: &Assignment) {
        *self.assigned_directory.lock() = assignment.directory;
        self.set_candidates(&assignment.candidates);
        let before = self.high_watermark();
        let is_changed = {
            // A follower finishes truncating before it can lead: a leader's log is never truncated.
            let _not_truncating = self.truncating.lock();
            self.make_accepted_cut(assignment);
            if let Err(error) = self.checkpoint_truncation() {
                self.directory().report(&error);
            }
            self.with_log(|log| self.assign_role(assignment, log))
        };
        if is_changed {
            self.waiters().wake_all();
        }
        self.announce_high_watermark(before);
    }

    /// Returns whether the role or the leader epoch has changed.
    fn assign_role(&self, assignment: &Assignment, log: &mut Log) -> bool {
        let mut role = self.role.lock();
        if let Role::Leads(leader) = &*role
            && leader.partition_epoch() > assignment.partition_epoch
        {
            // The response to an AlterPartition request was newer than this metadata.
            return false;
        }
        let state = || (self.leader_epoch.load(Ordering::Acquire), self.known_epoch.load(Ordering::Acquire));
        let former = state();
        let count = |replicas: &[i32]| u32::try_from(replicas.len()).unwrap_or(u32::MAX);
        self.replicas.store(count(&assignment.replicas), Ordering::Release);
        self.in_sync.store(count(&assignment.isr), Ordering::Release);
        self.known_epoch.store(assignment.leader_epoch.0, Ordering::Release);
        self.is_mirrored.store(self.mirror_phase().is_some(), Ordering::Release);
        if self.mirror_phase().is_none() {
            // An epoch without a leader has no records.
            let is_unused = assignment.leader < 0 && log.alternative_epoch().is_some();
            log.drop_corrupt_epoch(LeaderEpoch(assignment.leader_epoch.0 - i32::from(is_unused)));
        }

        // It has caught up, or an election has accepted the loss.
        if assignment.leader >= 0 && assignment.isr.contains(&self.replication.node_id) {
            // A reassignment adds a follower that has caught up to the ISR and elects it in one step.
            let has_caught_up = matches!(*role, Role::Follows(_)) && !assignment.is_recovering;
            if !has_caught_up {
                self.end_doubtful_transactions(assignment, log);
            }
            log.forget_missing_tail();
        }
        if assignment.leader == self.replication.node_id {
            log.confirm_last_epoch();
            self.lead(&mut role, assignment, log);
        } else {
            let has_leader = assignment.leader >= 0;
            self.may_trail_store.fetch_and(!has_leader, Ordering::AcqRel);
            *role = if has_leader { Role::Follows(assignment.leader) } else { Role::Idle };
            let epoch = if has_leader { FOLLOWING } else { NOT_LEADING };
            self.leader_epoch.store(epoch, Ordering::Release);
        }
        former != state()
    }

    /// Only a promotion can end the transactions of a mirror.
    fn end_doubtful_transactions(&self, assignment: &Assignment, log: &mut Log) {
        let leads = assignment.leader == self.replication.node_id && self.mirror_phase().is_none();
        if leads
            && log.damage().lacks_tail()
            && let Err(error) =
                log.abort_open_transactions(assignment.leader_epoch, self.replication.wall_time())
        {
            tracing::error!(partition = %self.name(), %error, "cannot abort the open transactions; end them with ottla transactions abort");
        }
    }

    fn lead(&self, role: &mut Role, assignment: &Assignment, log: &mut Log) {
        let epoch = assignment.leader_epoch;
        let is_new_epoch = self.leader_epoch() != Some(epoch);
        let (now, brokers) = (self.replication.now(), self.replication.brokers());
        let (log_end, settings) = (log.log_end_offset(), self.replica_settings());
        let state = assignment.for_leader();
        let outcome = if let Role::Leads(leader) = role {
            // The outcome of `handle_metadata` includes this one.
            let _ = leader.handle_settings(now, settings, &**brokers);
            leader.handle_metadata(now, &state, log_end, &**brokers)
        } else {
            let (node_id, high_watermark) = (self.replication.node_id, log.high_watermark());
            let (leader, outcome) =
                Leader::new(now, node_id, settings, &state, log_end, high_watermark, &**brokers);
            *role = Role::Leads(Box::new(leader));
            outcome
        };
        let Role::Leads(leader) = role else { return };
        self.epoch_start_offset.store(leader.epoch_start().0, Ordering::Release);
        if self.mirror_phase().is_some_and(|phase| phase < Phase::Ending) {
            // This removes no record, only epochs of this cluster without any. It fails only for a log that is out of use.
            let _ = log.truncate_to(log_end, now);
        } else if is_new_epoch
            && log.poison().is_none()
            && log.latest_epoch().is_none_or(|latest| latest < epoch)
        {
            // After a restart within the same epoch the log already has an entry for it.
            log.assign_epoch_start_offset(EpochEntry { epoch, start_offset: log_end });
        }
        // An only replica is elected uncleanly after each crash, but the store has nothing that it had not flushed.
        let may_trail_others = assignment.is_recovering && assignment.replicas.len() > 1;
        if is_new_epoch && (may_trail_others || log_end == Offset(0) && epoch.0 > 0) {
            self.await_store();
        }
        self.leader_epoch.store(epoch.0, Ordering::Release);
        // A new leader makes all replicated records visible at once, even unflushed ones, since its coordinators load
        // all of them.
        let max = if is_new_epoch { log.log_end_offset_metadata() } else { log.high_watermark_max() };
        self.apply_outcome(leader, outcome, log, max);
    }

    fn replica_settings(&self) -> Settings {
        let min_insync_replicas = self.topic().settings().min_insync_replicas;
        Settings {
            min_insync_replicas: usize::try_from(min_insync_replicas).unwrap_or(usize::MAX),
            lag_time_max_ms: self.replication.lag_time_max_ms(),
        }
    }

    /// The partition's id in AlterPartition requests.
    pub(super) fn id(&self) -> TopicIdPartition {
        TopicIdPartition { topic: self.topic().id, partition: self.index() }
    }

    /// Applies the outcome of an event at the leader. The high watermark of the log rises to `max` at most.
    fn apply_outcome(&self, leader: &mut Leader, outcome: Outcome, log: &mut Log, max: LogOffsetMetadata) {
        let replicated = leader.high_watermark();
        let visible = match replicated >= max.offset {
            true => max,
            false => LogOffsetMetadata::offset_only(replicated),
        };
        if visible.offset > log.high_watermark() || visible.position.is_some() {
            log.maybe_increment_high_watermark(visible);
        }
        self.high_watermark.store(log.high_watermark().0, Ordering::SeqCst);
        if let Some(proposal) = leader.proposal_to_send(outcome.proposal, || !self.awaits_store()) {
            self.replication.propose(self.id(), proposal);
        }
    }

    /// Passes an event to the leader's state machine, if this node leads, and applies the outcome.
    fn handle_leader_event(
        &self,
        log: &mut Log,
        event: impl FnOnce(&mut Leader, Timestamp, &Replication) -> Outcome,
    ) {
        let Role::Leads(leader) = &mut *self.role.lock() else { return };
        // Without followers the time decides nothing, and reading the clock would slow down every append.
        let now = if leader.followers().is_empty() { Timestamp(0) } else { self.replication.now() };
        let outcome = event(leader, now, &self.replication);
        let max = log.high_watermark_max();
        self.apply_outcome(leader, outcome, log, max);
    }

    /// Called after each append by the leader.
    pub(super) fn note_append(&self, log: &mut Log) {
        let log_end = log.log_end_offset();
        self.handle_leader_event(log, |leader, now, brokers| leader.handle_append(now, log_end, brokers));
    }

    /// Updates the high watermark after a flush or a change of settings.
    pub(super) fn update_high_watermark(&self) {
        let before = self.high_watermark();
        let settings = self.replica_settings();
        self.with_log(|log| {
            self.handle_leader_event(log, |leader, now, brokers| {
                leader.handle_settings(now, settings, brokers)
            });
        });
        self.announce_high_watermark(before);
    }

    /// Wakes requests that wait for the high watermark, if it has moved. New bytes are not counted: a fetch that finds
    /// too few waits again.
    pub(super) fn announce_high_watermark(&self, before: Offset) {
        let high_watermark = self.high_watermark();
        if high_watermark > before {
            self.waiters().advance(&Progress { high_watermark, visible_bytes: u32::MAX, appended_bytes: 0 });
        }
    }

    /// Wakes requests that wait until all replicas have deleted records, if the low watermark has moved.
    pub(super) fn announce_low_watermark(&self, before: Option<Offset>) {
        let low_watermark = self.low_watermark();
        if let Some(low_watermark) = low_watermark.filter(|_| low_watermark > before) {
            self.waiters().advance_low(low_watermark);
        }
    }

    /// Notes the position of a follower. `found` is the position that its fetch was read from.
    pub(super) fn note_fetch(
        &self,
        log: &mut Log,
        fetch: &Fetch,
        found: LogOffsetMetadata,
    ) -> Result<(), PartitionError> {
        let Role::Leads(leader) = &mut *self.role.lock() else { return Err(PartitionError::NotLeader) };
        let brokers = self.replication.brokers();
        let outcome = leader.handle_fetch(self.replication.now(), fetch, &**brokers)?;
        // With the position of the read, the log need not look up its index.
        let max =
            match found.offset == leader.high_watermark() && found.offset < log.high_watermark_max().offset {
                true => found,
                false => log.high_watermark_max(),
            };
        self.apply_outcome(leader, outcome, log, max);
        Ok(())
    }

    /// Counts the fetch of an in-sync follower without a read, if the log has exactly these offsets and all are committed. Returns
    /// whether it has. Never waits for the log.
    pub(crate) fn note_idle_fetch(&self, broker: i32, offsets: std::ops::Range<Offset>) -> bool {
        let home = self.home.load();
        let Ok(log) = home.log.try_lock() else { return false };
        if (log.log_start_offset()..log.high_watermark()) != offsets {
            return false;
        }

        let Role::Leads(leader) = &mut *self.role.lock() else { return false };
        leader.handle_idle_fetch(self.replication.now(), broker, offsets.end)
    }

    /// Whether a broker has a replica, as far as this leader knows.
    pub(super) fn has_follower(&self, broker: i32) -> bool {
        let is_known = |leader: &Leader| leader.followers().iter().any(|follower| follower.broker == broker);
        self.with_leader(is_known).unwrap_or(false)
    }

    /// Proposes to remove followers from the ISR that have been behind for too long.
    pub(super) fn check_followers(&self) {
        if self.replicas.load(Ordering::Acquire) > 1 && self.is_leader() {
            self.with_log(|log| self.handle_leader_event(log, |leader, now, _| leader.check_followers(now)));
        }
    }

    /// Applies the controller's response to a proposal. Returns the proposal if it may be retried.
    pub(super) fn handle_isr_answer(
        &self,
        proposal: &Proposal,
        answer: Result<&CommittedIsr, ErrorCode>,
    ) -> Option<Proposal> {
        let before = self.high_watermark();
        let again = self.with_log(|log| {
            let Role::Leads(leader) = &mut *self.role.lock() else { return None };
            let (now, brokers) = (self.replication.now(), self.replication.brokers());
            let (mut outcome, granted) = leader.handle_answer(now, proposal, answer, &**brokers);
            self.replication.count(granted.as_ref());
            let (topic, partition, isr) = (&self.topic().name, self.index(), leader.isr().committed());
            match &granted {
                Some(change) => {
                    tracing::debug!(%topic, partition, ?isr, ?change, "in-sync replicas have changed")
                }
                None => {
                    tracing::debug!(%topic, partition, ?isr, ?answer, "in-sync replicas have not changed")
                }
            }
            self.in_sync.store(u32::try_from(isr.len()).unwrap_or(u32::MAX), Ordering::Release);
            let again = outcome.proposal.take();
            let max = log.high_watermark_max();
            self.apply_outcome(leader, outcome, log, max);
            again
        });
        self.announce_high_watermark(before);
        again
    }

    /// The state of an append that waits for all in-sync replicas.
    pub fn acknowledgement(&self, wait: &Wait) -> Acknowledgement {
        // The high watermark of the log may be lower than the replicated offset until the log is flushed.
        let is_visible = self.high_watermark() >= wait.offset;
        match &*self.role.lock() {
            Role::Leads(leader) if self.is_online() => match leader.acknowledgement(*wait) {
                Acknowledgement::Done | Acknowledgement::NotEnoughReplicas if !is_visible => {
                    Acknowledgement::Pending
                }
                acknowledgement => acknowledgement,
            },
            _ => Acknowledgement::Lost,
        }
    }

    /// Calls `look` with the leader's state; `None` if this node does not lead.
    pub fn with_leader<T>(&self, look: impl FnOnce(&Leader) -> T) -> Option<T> {
        match &*self.role.lock() {
            Role::Leads(leader) => Some(look(leader)),
            Role::Idle | Role::Follows(_) => None,
        }
    }

    /// Whether a replica is in the ISR that the controller has committed.
    pub fn is_in_sync(&self, broker: i32) -> bool {
        self.with_leader(|leader| leader.isr().committed().contains(&broker)).unwrap_or(false)
    }

    /// The lowest log start offset of all replicas on serving brokers.
    pub fn low_watermark(&self) -> Option<Offset> {
        let log_start = self.log_start_offset();
        let brokers = self.replication.brokers();
        self.with_leader(|leader| leader.low_watermark(log_start, &**brokers))
    }

    /// The broker that this node copies from, and its leader epoch.
    pub fn source(&self) -> Option<(i32, LeaderEpoch)> {
        match &*self.role.lock() {
            Role::Follows(leader) => Some((*leader, LeaderEpoch(self.known_epoch.load(Ordering::Acquire)))),
            Role::Idle | Role::Leads(_) => None,
        }
    }
}
