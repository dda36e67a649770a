//! A partition at the broker that leads it.

mod isr;
mod progress;

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::ErrorCode;

pub use isr::{InSyncReplica, IsrChange, IsrState, Proposal};
pub use progress::FollowerProgress;

use crate::Brokers;
use isr::Pending;

/// A partition's metadata, as its leader needs them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The leader epoch, which increases with each election.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch, which increases with each change.
    pub partition_epoch: i32,
    /// All replicas, including the leader.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Whether the leader was elected uncleanly and has not reported yet that it has recovered.
    pub is_recovering: bool,
    /// Replicas whose log directory is lost, or on a full disk. They can join the ISR, but the high watermark does not
    /// wait for them.
    pub lost: Vec<i32>,
}

/// A partition's state in an AlterPartition response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedIsr {
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch.
    pub partition_epoch: i32,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

/// Configuration of a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// `min.insync.replicas` of the topic. At most the number of replicas applies.
    pub min_insync_replicas: usize,
    /// `replica.lag.time.max.ms`: a follower that has not caught up for this time leaves the ISR.
    pub lag_time_max_ms: i64,
}

/// A follower's fetch, after the leader has read its log and found that the logs do not diverge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fetch {
    /// The follower.
    pub broker: i32,
    /// The broker epoch of its process; -1 if the request does not have it.
    pub broker_epoch: i64,
    /// The fetch offset: the follower has all records below it.
    pub offset: Offset,
    /// The follower's log start offset.
    pub log_start: Offset,
    /// The leader's log end offset just before the read.
    pub leader_log_end: Offset,
}

/// Why a follower's fetch is ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnusableFetch {
    /// According to the leader's metadata, the broker has no replica. Newer metadata may differ.
    UnknownReplica,
    /// The broker has restarted since the request was sent.
    StaleBrokerEpoch,
}

/// The result of an event.
#[derive(Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Outcome {
    /// Whether the [high watermark](Leader::high_watermark) was raised.
    pub high_watermark_moved: bool,
    /// The proposal for the controller, to be passed to [`IsrUpdates`](crate::IsrUpdates).
    pub proposal: Option<Proposal>,
}

/// The records for which a produce request with `acks=all` waits.
///
/// The offset alone is not enough: after two elections another record may have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    /// The leader epoch in which the records were appended.
    pub leader_epoch: LeaderEpoch,
    /// Offset after the last record.
    pub offset: Offset,
}

/// The state of a [`Wait`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgement {
    /// Not all in-sync replicas have the records.
    Pending,
    /// All in-sync replicas have the records, and there are enough of them.
    Done,
    /// All in-sync replicas have the records, but there are fewer than `min.insync.replicas`.
    NotEnoughReplicas,
    /// Another broker has been the leader meanwhile, so the records may be lost.
    Lost,
}

/// A partition at the broker that leads it.
#[derive(Debug, Clone)]
pub struct Leader {
    broker: i32,
    settings: Settings,
    leader_epoch: LeaderEpoch,
    /// The first epoch since which no other broker has been the leader. The log was not truncated since then.
    led_since: LeaderEpoch,
    partition_epoch: i32,
    /// Log end offset at the beginning of the current epoch.
    epoch_start: Offset,
    log_end: Offset,
    high_watermark: Offset,
    isr: IsrState,
    lost: Vec<i32>,
    followers: Vec<FollowerProgress>,
}

impl Leader {
    /// Begins to lead. `log_end` is the end of the log, and `high_watermark` the last one that this broker knew as a
    /// follower.
    pub fn new(
        now: Timestamp,
        broker: i32,
        settings: Settings,
        assignment: &Assignment,
        log_end: Offset,
        high_watermark: Offset,
        brokers: &impl Brokers,
    ) -> (Self, Outcome) {
        let mut leader = Self {
            broker,
            settings,
            leader_epoch: LeaderEpoch::NONE,
            led_since: assignment.leader_epoch,
            partition_epoch: -1,
            epoch_start: log_end,
            log_end,
            high_watermark,
            isr: IsrState::new(Vec::new()),
            lost: Vec::new(),
            followers: Vec::new(),
        };
        let outcome = leader.handle_metadata(now, assignment, log_end, brokers);
        (leader, outcome)
    }

    /// Applies new metadata in which this broker is still the leader. Metadata older than the controller's last
    /// response are ignored.
    pub fn handle_metadata(
        &mut self,
        now: Timestamp,
        assignment: &Assignment,
        log_end: Offset,
        brokers: &impl Brokers,
    ) -> Outcome {
        if assignment.partition_epoch < self.partition_epoch {
            return Outcome::default();
        }
        self.log_end = log_end;
        self.lost.clone_from(&assignment.lost);
        let is_known = (assignment.partition_epoch, assignment.leader_epoch)
            == (self.partition_epoch, self.leader_epoch)
            && assignment.isr == self.isr.committed;
        if !is_known {
            // All earlier proposals are based on an outdated state.
            self.partition_epoch = assignment.partition_epoch;
            let has_left = |broker: i32| self.isr.may_contain(broker) && !assignment.isr.contains(&broker);
            let left = self.followers.iter_mut().filter(|follower| has_left(follower.broker));
            left.for_each(FollowerProgress::forget_progress);
            self.isr = IsrState::new(assignment.isr.clone());
        }
        let replicas = assignment.replicas.iter().filter(|replica| **replica != self.broker);
        let mut former = std::mem::take(&mut self.followers);
        self.followers = replicas
            .map(|&broker| match former.iter().position(|follower| follower.broker == broker) {
                Some(index) => former.swap_remove(index),
                None => FollowerProgress::new(broker),
            })
            .collect();
        if assignment.leader_epoch > self.leader_epoch {
            self.leader_epoch = assignment.leader_epoch;
            self.epoch_start = log_end;
            for follower in &mut self.followers {
                let is_in_sync = self.isr.committed.contains(&follower.broker);
                follower.begin_epoch(now, log_end, is_in_sync);
            }
        }
        let has_recovered = assignment.is_recovering && self.isr.pending.is_none();
        let proposal = has_recovered.then(|| self.propose(IsrChange::Recovered));
        Outcome { proposal, ..self.follow(now, brokers) }
    }

    /// Applies changed configuration of the topic or the node.
    pub fn handle_settings(&mut self, now: Timestamp, settings: Settings, brokers: &impl Brokers) -> Outcome {
        self.settings = settings;
        self.follow(now, brokers)
    }

    /// Records were appended; the log ends at `log_end` now.
    pub fn handle_append(&mut self, now: Timestamp, log_end: Offset, brokers: &impl Brokers) -> Outcome {
        assert!(log_end >= self.log_end, "a leader's log never gets shorter: {} to {log_end}", self.log_end);
        self.log_end = log_end;
        self.follow(now, brokers)
    }

    /// Processes a follower's fetch.
    ///
    /// # Errors
    ///
    /// If the follower is no known replica, or the request is from a process that was replaced.
    pub fn handle_fetch(
        &mut self,
        now: Timestamp,
        fetch: &Fetch,
        brokers: &impl Brokers,
    ) -> Result<Outcome, UnusableFetch> {
        let follower = self.followers.iter_mut().find(|follower| follower.broker == fetch.broker);
        let follower = follower.ok_or(UnusableFetch::UnknownReplica)?;
        let registered = brokers.serving(fetch.broker).map(|serving| serving.epoch);
        if fetch.broker_epoch != -1 && registered.is_some_and(|registered| registered > fetch.broker_epoch) {
            return Err(UnusableFetch::StaleBrokerEpoch);
        }
        let former_end = follower.log_end;
        follower.note(now, fetch);
        let (broker, has_moved) = (follower.broker, follower.log_end != former_end);
        let proposal = self.may_join(now, broker, brokers).then(|| self.propose(IsrChange::Expand(broker)));
        let outcome = if has_moved { self.follow(now, brokers) } else { Outcome::default() };
        Ok(Outcome { proposal, ..outcome })
    }

    /// Counts a repeated fetch of an in-sync follower that has all records. Returns false for any other fetch, which needs
    /// [`Self::handle_fetch`].
    pub fn handle_idle_fetch(&mut self, now: Timestamp, broker: i32, offset: Offset) -> bool {
        let is_idle =
            offset == self.log_end && self.isr.pending.is_none() && self.isr.committed.contains(&broker);
        let follower = self.followers.iter_mut().find(|follower| follower.broker == broker);
        let Some(follower) = follower.filter(|follower| is_idle && follower.log_end == offset) else {
            return false;
        };

        follower.renew(now);
        true
    }

    /// Proposes to remove followers from the ISR that have lagged for too long. Called every half of
    /// `replica.lag.time.max.ms`.
    pub fn check_followers(&mut self, now: Timestamp) -> Outcome {
        if self.isr.pending.is_some() {
            return Outcome::default();
        }
        let is_behind = |broker: &i32| {
            let follower = self.followers.iter().find(|follower| follower.broker == *broker);
            let lag_time_max_ms = self.settings.lag_time_max_ms;
            follower.is_none_or(|follower| !follower.is_caught_up(now, self.log_end, lag_time_max_ms))
        };
        let others = self.isr.committed.iter().copied().filter(|broker| *broker != self.broker);
        let leaving: Vec<i32> = others.filter(is_behind).collect();
        if leaving.is_empty() {
            return Outcome::default();
        }
        Outcome { proposal: Some(self.propose(IsrChange::Shrink(leaving))), high_watermark_moved: false }
    }

    /// Processes the controller's response to a proposal: the current state or an error. Also returns the change if
    /// this response has granted it.
    pub fn handle_answer(
        &mut self,
        now: Timestamp,
        proposal: &Proposal,
        answer: Result<&CommittedIsr, ErrorCode>,
        brokers: &impl Brokers,
    ) -> (Outcome, Option<IsrChange>) {
        let Some(pending) = self.isr.pending.take_if(|pending| pending.proposal == *proposal) else {
            // Newer metadata contain the result already.
            return (Outcome::default(), None);
        };
        match answer {
            Ok(state)
                if state.leader_epoch == self.leader_epoch
                    && state.partition_epoch >= self.partition_epoch =>
            {
                self.isr = IsrState::new(state.isr.clone());
                self.partition_epoch = state.partition_epoch;
                (self.follow(now, brokers), Some(pending.change))
            }
            // With these errors the proposal was certainly not applied, so the committed state is known.
            Err(ErrorCode::OperationNotAttempted) => (self.follow(now, brokers), None),
            Err(ErrorCode::IneligibleReplica) => {
                let joining =
                    |follower: &&mut FollowerProgress| pending.change == IsrChange::Expand(follower.broker);
                self.followers.iter_mut().filter(joining).for_each(|follower| follower.refuse(now));
                (self.follow(now, brokers), None)
            }
            Ok(_) => self.wait_for_metadata(pending),
            Err(error) if awaits_metadata(error) => self.wait_for_metadata(pending),
            Err(_) => {
                let proposal = Some(pending.proposal.clone());
                self.isr.pending = Some(pending);
                (Outcome { proposal, high_watermark_moved: false }, None)
            }
        }
    }

    /// The proposal to send after an event whose outcome has `proposal`. The report of a recovery is held back until the broker
    /// `is_ready`, so that the metadata remember the unclean election over a restart.
    pub fn proposal_to_send(
        &mut self,
        proposal: Option<Proposal>,
        is_ready: impl FnOnce() -> bool,
    ) -> Option<Proposal> {
        match &mut self.isr.pending {
            Some(pending)
                if pending.change == IsrChange::Recovered && (pending.is_held || proposal.is_some()) =>
            {
                pending.is_held = !is_ready();
                (!pending.is_held).then(|| pending.proposal.clone())
            }
            _ => proposal,
        }
    }

    /// It is unknown whether the proposal was applied, so it stays pending until the next metadata.
    fn wait_for_metadata(&mut self, pending: Pending) -> (Outcome, Option<IsrChange>) {
        self.isr.pending = Some(pending);
        (Outcome::default(), None)
    }

    fn propose(&mut self, change: IsrChange) -> Proposal {
        let mut isr = self.isr.committed.clone();
        match &change {
            IsrChange::Expand(broker) => isr.push(*broker),
            IsrChange::Shrink(leaving) => isr.retain(|broker| !leaving.contains(broker)),
            IsrChange::Recovered => {}
        }
        let epoch_of = |broker: i32| self.follower(broker).and_then(|follower| follower.broker_epoch);
        let in_sync = |broker| InSyncReplica { broker, broker_epoch: epoch_of(broker).unwrap_or(-1) };
        let proposal = Proposal {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            isr: isr.into_iter().map(in_sync).collect(),
        };
        self.isr.pending = Some(Pending { change, proposal: proposal.clone(), is_held: false });
        proposal
    }

    /// Whether a follower can join the ISR now. It must have all records that were acknowledged before this epoch: it
    /// could become the leader.
    fn may_join(&self, now: Timestamp, broker: i32, brokers: &impl Brokers) -> bool {
        let has_caught_up = |follower: &FollowerProgress| {
            follower.log_end >= self.high_watermark
                && follower.log_end >= self.epoch_start
                && !follower.is_refused(now)
                && is_eligible(follower, brokers)
        };
        self.isr.pending.is_none()
            && !self.isr.committed.contains(&broker)
            && self.follower(broker).is_some_and(has_caught_up)
    }

    /// Raises the high watermark to the offset that all possible next leaders have. Followers that are about to join
    /// count as well; otherwise they could never reach the high watermark.
    fn follow(&mut self, now: Timestamp, brokers: &impl Brokers) -> Outcome {
        if !self.has_enough_replicas() {
            return Outcome::default();
        }
        let mut end = self.log_end;
        for follower in &self.followers {
            let is_about_to_join = || {
                follower.is_caught_up(now, self.log_end, self.settings.lag_time_max_ms)
                    && is_eligible(follower, brokers)
                    && !self.lost.contains(&follower.broker)
            };
            if follower.log_end < end && (self.isr.may_contain(follower.broker) || is_about_to_join()) {
                end = follower.log_end;
            }
        }
        let high_watermark_moved = end > self.high_watermark;
        self.high_watermark = self.high_watermark.max(end);
        Outcome { high_watermark_moved, proposal: None }
    }

    /// The state of a wait.
    pub fn acknowledgement(&self, wait: Wait) -> Acknowledgement {
        if wait.leader_epoch < self.led_since || wait.leader_epoch > self.leader_epoch {
            Acknowledgement::Lost
        } else if self.high_watermark < wait.offset {
            Acknowledgement::Pending
        } else if self.isr.len_max() < self.min_insync_replicas() {
            Acknowledgement::NotEnoughReplicas
        } else {
            Acknowledgement::Done
        }
    }

    /// The required number of in-sync replicas: that of the topic, but at most all replicas.
    pub fn min_insync_replicas(&self) -> usize {
        self.settings.min_insync_replicas.min(self.followers.len() + 1)
    }

    /// Whether the committed ISR is large enough to acknowledge records.
    pub fn has_enough_replicas(&self) -> bool {
        self.isr.committed.len() >= self.min_insync_replicas()
    }

    /// Offset below which all records are replicated.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Log end offset at the beginning of the current epoch.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// The current leader epoch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The newest known partition epoch.
    pub fn partition_epoch(&self) -> i32 {
        self.partition_epoch
    }

    /// The in-sync replicas.
    pub fn isr(&self) -> &IsrState {
        &self.isr
    }

    /// The followers.
    pub fn followers(&self) -> &[FollowerProgress] {
        &self.followers
    }

    fn follower(&self, broker: i32) -> Option<&FollowerProgress> {
        self.followers.iter().find(|follower| follower.broker == broker)
    }

    /// The lowest log start offset of all replicas on serving brokers, for which DeleteRecords waits.
    pub fn low_watermark(&self, log_start: Offset, brokers: &impl Brokers) -> Offset {
        let serving = self.followers.iter().filter(|follower| brokers.serving(follower.broker).is_some());
        serving.map(|follower| follower.log_start).fold(log_start, Offset::min)
    }

    /// Checks the invariants.
    ///
    /// # Panics
    ///
    /// If one is violated, which is a bug.
    pub fn invariants(&self) {
        assert!(self.high_watermark <= self.log_end, "what is replicated is in the leader's log: {self:?}");
        assert!(self.epoch_start <= self.log_end, "the epoch began within the log: {self:?}");
        assert!(self.led_since <= self.leader_epoch, "epochs grow: {self:?}");
        assert!(self.isr.committed.contains(&self.broker), "a leader is in sync with itself: {self:?}");
        assert!(self.follower(self.broker).is_none(), "it does not follow itself: {self:?}");
        let Some(pending) = &self.isr.pending else { return };
        let proposed = &pending.proposal.isr;
        assert!(proposed.iter().any(|replica| replica.broker == self.broker), "nor leaves: {self:?}");
        assert!(
            proposed.iter().all(|replica| self.isr.may_contain(replica.broker)),
            "the maximal ISR holds what was asked for: {self:?}"
        );
    }
}

/// Whether a follower can be in the ISR: its broker is serving and not stopping, and the fetches come from the
/// registered process. A replaced process may have had records that the new one lacks.
fn is_eligible(follower: &FollowerProgress, brokers: &impl Brokers) -> bool {
    let Some(fetched_as) = follower.broker_epoch else { return false };
    let may_join = |epoch| fetched_as == -1 || fetched_as == epoch;
    brokers.serving(follower.broker).is_some_and(|serving| !serving.is_stopping && may_join(serving.epoch))
}

/// Errors after which only new metadata show the current state.
const fn awaits_metadata(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
    )
}
