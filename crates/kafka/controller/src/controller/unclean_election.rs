//! Chooses a leader when no member of ISR or ELR can lead.
//!
//! Apache Kafka takes the last leader, or in an unclean election the first replica that runs; the others then cut their logs to
//! its length. Here the longest log wins. Brokers that do not report their logs get Kafka's rules.

use ottla_record::Offset;

use super::partition_change::{Elected, Election, PartitionChange};
use crate::image::RecordLoss;
use crate::log_ends::{FEATURE, LogEnd};

impl PartitionChange<'_> {
    pub(super) fn unclean_leader(&self, elr: &[i32]) -> Option<Elected> {
        let trusted = self.trusted_replica(elr).or_else(|| self.last_resort(elr));
        let first = trusted.or_else(|| {
            let any = || self.candidates().min_by_key(|&replica| self.has_lost_log(replica));
            (self.election == Election::Unclean).then(any).flatten()
        })?;
        let leader = self
            .candidates()
            .fold(first, |best, other| if self.is_better(other, best) { other } else { best });

        let may_be_better = |replica: i32| self.log_end(replica).is_none() || self.is_better(replica, leader);
        let waits = self.may_wait
            && self.target_replicas.len() > 1
            && self.target_replicas.iter().any(|&replica| may_be_better(replica) && self.is_awaited(replica));
        let had_more = |&replica: &i32| self.was_complete(replica) && self.is_ahead(replica, leader);
        let may_lack_records = trusted.is_none_or(|trusted| self.may_have_had_more(trusted, leader))
            || self.target_replicas.iter().any(had_more);
        (!waits).then_some(Elected { leader, unclean: true, may_lack_records })
    }

    /// A replica that can lead and has received all acknowledged records, if no better one can return. It may have crashed since.
    fn trusted_replica(&self, elr: &[i32]) -> Option<i32> {
        if !self.target_isr.iter().chain(elr).all(|&holder| self.has_lost_log(holder)) {
            return None;
        }
        // A change of min.insync.replicas makes the metadata forget the last leader.
        if let &[only] = self.partition.replicas.as_slice()
            && self.sends_reports(only)
            && self.is_candidate(only)
        {
            return Some(only);
        }
        if let (true, &[last_leader]) = (self.elr_enabled, self.partition.last_known_elr.as_slice())
            && !self.would_erase_others(last_leader)
        {
            return Some(last_leader).filter(|&leader| self.is_candidate(leader));
        }
        // A broker that has restarted twice no longer knows that its empty log is a new one.
        let have_all_reported = self.target_replicas.iter().all(|&replica| self.log_end(replica).is_some());
        let is_credible =
            |end: LogEnd| !end.is_lost && (end.offset > 0 || end.offset == 0 && have_all_reported);
        self.candidates()
            .find(|&replica| self.was_complete(replica) && self.log_end(replica).is_some_and(is_credible))
    }

    /// A replica that had all acknowledged records and has lost the last ones, once the longest of all logs can lead. No better
    /// replica can return then.
    fn last_resort(&self, elr: &[i32]) -> Option<i32> {
        let is_matched = |replica: i32| match self.log_end(replica) {
            None | Some(LogEnd::OFFLINE) => self.target_removing.contains(&replica),
            Some(_) => self.candidates().any(|candidate| !self.is_ahead(replica, candidate)),
        };
        let are_all_known = self.target_replicas.iter().all(|&replica| is_matched(replica))
            && self.target_isr.iter().chain(elr).all(|&holder| self.has_lost_log(holder));

        let is_partial = |replica: i32| self.log_end(replica).is_some_and(|end| end.is_partial);
        self.candidates()
            .find(|&replica| are_all_known && self.had_all_records(replica) && is_partial(replica))
    }

    /// Whether a replica may have lost acknowledged records that the new leader lacks.
    fn may_have_had_more(&self, replica: i32, leader: i32) -> bool {
        let complete = || self.target_replicas.iter().copied().filter(|&other| self.had_all_records(other));
        let proves_loss = |other: i32| self.has_lost_log(other) && !self.is_ahead(leader, other);
        let rules_out_loss = |other: i32| {
            self.log_end(other).is_some_and(|end| !end.is_doubtful() && end != LogEnd::OFFLINE)
                && !self.is_ahead(other, leader)
        };
        self.log_end(replica).is_some_and(LogEnd::is_doubtful)
            && (proves_loss(replica) || !complete().any(rules_out_loss))
    }

    /// What the operator must learn about an election.
    pub(super) fn loss(&self, elected: &Elected) -> Option<RecordLoss> {
        let broker = elected.leader;
        ((elected.may_lack_records || self.may_have_had_more(broker, broker)) && self.sends_reports(broker))
            .then(|| RecordLoss {
                topic_id: self.id.topic,
                partition: self.id.partition,
                from: self
                    .log_end(broker)
                    .map(|end| Offset(end.offset.saturating_sub(end.undecided)))
                    .filter(|offset| offset.0 >= 0),
                broker,
                time: self.image.provenance.timestamp,
            })
    }

    /// Whether the replica has lost records, and others that stay may have them.
    pub(super) fn would_erase_others(&self, replica: i32) -> bool {
        let stays = |other: &i32| *other != replica && !self.target_removing.contains(other);
        self.has_lost_log(replica) && self.target_replicas.iter().any(stays)
    }

    /// Of two logs with the same end, one without holes is better.
    fn is_better(&self, one: i32, other: i32) -> bool {
        let has_holes = |replica| self.log_end(replica).map(|end| end.has_holes);
        self.is_ahead(one, other)
            || !self.is_ahead(other, one) && (has_holes(one), has_holes(other)) == (Some(false), Some(true))
    }

    /// Whether the replica has received all acknowledged records, according to the metadata or to this controller's memory.
    fn had_all_records(&self, replica: i32) -> bool {
        let holders = [&self.partition.isr, &self.partition.elr, &self.partition.last_known_elr];
        self.was_complete(replica) || holders.iter().any(|holders| holders.contains(&replica))
    }

    fn has_lost_log(&self, replica: i32) -> bool {
        self.log_end(replica).is_some_and(|end| end.is_lost)
    }

    fn candidates(&self) -> impl Iterator<Item = i32> {
        self.target_replicas.iter().copied().filter(|&replica| self.is_candidate(replica))
    }

    fn is_candidate(&self, replica: i32) -> bool {
        (self.is_acceptable_leader)(replica) && self.log_end(replica) != Some(LogEnd::OFFLINE)
    }

    fn was_complete(&self, replica: i32) -> bool {
        self.survivors.is_some_and(|survivors| survivors.was_complete(self.id, replica))
    }

    fn is_ahead(&self, one: i32, other: i32) -> bool {
        self.log_end(one).zip(self.log_end(other)).is_some_and(|(one, other)| one.is_ahead_of(other))
    }

    /// An unconfirmed epoch does not count if an earlier one is in its place in another replica. A log stores an epoch before it acknowledges
    /// its records, so the batch is corrupt, or this replica has never acknowledged it.
    fn log_end(&self, replica: i32) -> Option<LogEnd> {
        let end = self.reported_end(replica)?;
        if end.alternative_epoch < 0 {
            return Some(end);
        }

        let alternative = LogEnd { epoch: end.alternative_epoch, has_holes: true, ..end };
        let others = || {
            let others = self.target_replicas.iter().filter(|other| **other != replica);
            others.filter_map(|&other| self.reported_end(other))
        };
        let is_contradicted = others().all(|theirs| theirs.epoch != end.epoch)
            && others().any(|theirs| theirs.epoch < end.epoch && !alternative.is_ahead_of(theirs));
        Some(if is_contradicted { alternative } else { end })
    }

    fn reported_end(&self, replica: i32) -> Option<LogEnd> {
        self.survivors?
            .log_end(self.id, self.partition, replica)
            .filter(|_| self.unclean_shutdown != Some(replica))
    }

    fn is_awaited(&self, replica: i32) -> bool {
        let is_active = (self.is_acceptable_leader)(replica);
        let begins_wait = self.unclean_shutdown == Some(replica) || is_active && self.partition.has_leader();
        self.sends_reports(replica)
            && (begins_wait || self.survivors.is_some_and(|survivors| survivors.awaits(replica, is_active)))
    }

    fn sends_reports(&self, broker: i32) -> bool {
        self.image
            .cluster()
            .broker(broker)
            .is_some_and(|broker| broker.supported_features.contains_key(FEATURE))
    }
}
