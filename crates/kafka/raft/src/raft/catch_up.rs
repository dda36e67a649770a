//! A voter that began with an empty log may have lost a disk, and with it records and votes on which the others rely. The same holds for one
//! whose directory was restored from a copy.
//!
//! Until it has caught up with a leader, it helps to elect a node, itself included, only after all other voters have told it
//! where their logs end, and only if none of these logs is ahead of the candidate's. So only voters that are all empty found a
//! cluster. This needs no message that Kafka lacks: a voter without a leader keeps sending Vote and Fetch, which both have the
//! end of its log.

use std::collections::BTreeMap;

use ottla_record::{LeaderEpoch, Offset, Timestamp};

use super::Raft;

/// Minimum time between two warnings of a waiting voter.
const WARNING_INTERVAL_MS: i64 = 10_000;

/// The last epoch and the end offset of a log. Elections prefer the greater one.
pub(super) type LogEnd = (LeaderEpoch, Offset);

/// The state of a controller that began with an empty log and has not caught up yet.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// By voter, since the start of this process.
    reports: BTreeMap<i32, Report>,
    /// A leader's high watermark that the log has reached. The replica has caught up once it is synced that far.
    reached: Option<Offset>,
    warned_at: Option<Timestamp>,
}

#[derive(Debug)]
struct Report {
    /// The epoch of the voter's first request. The lost disk may have had a vote for it in any epoch up to this one.
    first_epoch: LeaderEpoch,
    log_end: LogEnd,
}

impl Raft {
    pub(super) fn log_end(&self) -> LogEnd {
        (self.log.last_epoch(), self.log.end_offset())
    }

    /// Decides at the start whether this replica has to catch up.
    pub(super) fn begin_catch_up(&mut self) {
        let is_unfinished = self.persisted.is_some_and(|election| election.is_catching_up);
        let may_lack_records = is_unfinished || self.log.end_offset() == Offset(0);
        // A part of the log does not prove it: its later records may add voters. But a leader had all of them, and Apache
        // Kafka or an older release, under which this node may have led, leaves `is_catching_up` as it is.
        let has_led = self.persisted.is_some_and(|election| election.leader_id == Some(self.options.node_id));
        let is_alone = self.is_only_voter() && (has_led || !self.quorum.has_logged_voters());
        self.catch_up = (self.options.is_controller && may_lack_records && !is_alone).then(CatchUp::default);
    }

    /// Notes what a request says about its sender.
    pub(super) fn note_log_end(&mut self, sender: i32, epoch: LeaderEpoch, log_end: LogEnd) {
        if let Some(catch_up) = &mut self.catch_up
            && self.quorum.voters().node(sender).is_some()
        {
            catch_up.reports.entry(sender).or_insert(Report { first_epoch: epoch, log_end }).log_end =
                log_end;
        }
    }

    /// Notes the high watermark of a leader of whose log this replica has a prefix.
    pub(super) fn note_high_watermark(&mut self, high_watermark: Offset) {
        if let Some(catch_up) = &mut self.catch_up
            && high_watermark <= self.log.end_offset()
        {
            catch_up.reached.get_or_insert(high_watermark);
        }
    }

    pub(super) fn end_catch_up_if_synced(&mut self) {
        let flushed = self.log.flushed();
        if self.catch_up.take_if(|catch_up| catch_up.reached.is_some_and(|end| end <= flushed)).is_some() {
            tracing::info!("this controller has caught up with the metadata log");
            self.persist();
        }
    }

    /// Whether a vote for a candidate with this log, in this epoch, is safe whatever a lost disk had.
    pub(super) fn may_elect(&self, log_end: LogEnd, epoch: LeaderEpoch) -> bool {
        let Some(catch_up) = &self.catch_up else { return true };
        // Without any report, this replica may not even know the voters.
        (!catch_up.reports.is_empty() || !self.options.absent_voters.is_empty())
            && self.unheard_voters(catch_up).is_empty()
            && catch_up.reports.values().all(|report| report.log_end <= log_end && report.first_epoch < epoch)
    }

    /// Whether this replica may become a candidate.
    pub(super) fn may_stand(&self) -> bool {
        self.may_elect(self.log_end(), LeaderEpoch(self.epoch.0 + 1))
    }

    fn unheard_voters(&self, catch_up: &CatchUp) -> Vec<i32> {
        let is_awaited = |id: &i32| *id != self.options.node_id && !self.options.absent_voters.contains(id);
        self.voters().ids().filter(is_awaited).filter(|id| !catch_up.reports.contains_key(id)).collect()
    }

    /// The voters without which this replica helps to elect no node: those that it has not heard from, or else those with the
    /// most recent log.
    pub(super) fn awaited_voters(&self) -> Vec<i32> {
        let Some(catch_up) = &self.catch_up else { return Vec::new() };
        let unheard = self.unheard_voters(catch_up);
        if !unheard.is_empty() {
            return unheard;
        }
        let best = catch_up.reports.values().map(|report| report.log_end).max();
        let best = best.filter(|best| *best > self.log_end());
        catch_up
            .reports
            .iter()
            .filter(|(_, report)| Some(report.log_end) == best)
            .map(|(id, _)| *id)
            .collect()
    }

    pub(super) fn warn_of_awaited_voters(&mut self, now: Timestamp) {
        let voters: Vec<String> = self.awaited_voters().iter().map(i32::to_string).collect();
        let is_only_voter = self.is_only_voter();
        if let Some(catch_up) = &mut self.catch_up
            && (is_only_voter || !voters.is_empty())
            && catch_up.warned_at.is_none_or(|at| now - at >= WARNING_INTERVAL_MS)
        {
            catch_up.warned_at = Some(now);
            if is_only_voter {
                tracing::warn!(
                    "this controller has not finished copying the metadata log, the rest of which may \
                     add voters, so it does not elect itself: start the other controllers. If it is \
                     the only voter, stop it, delete __cluster_metadata-0/catching-up and start it \
                     again"
                );
                return;
            }
            tracing::warn!(
                voters = voters.join(","),
                "this controller started with an empty or copied metadata log, so it waits for these \
                 voters, which may have metadata that an election without them would lose; start \
                 them, even in a new cluster. If one is permanently lost, start an empty node in its \
                 place, or restart this one with the id in ottla.quorum.absent.voters: either way, \
                 metadata that only that voter had is lost"
            );
        }
    }
}
