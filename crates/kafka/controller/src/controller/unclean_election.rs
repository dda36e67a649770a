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
        let trusted = self.trusted_replica(elr);
        let first = trusted.or_else(|| {
            let any = || self.candidates().min_by_key(|&replica| self.has_lost_log(replica));
            (self.election == Election::Unclean).then(any).flatten()
        })?;
        // If all logs are damaged, their intact parts do not show which has the newest records. The last leader has.
        let has_rivals = !trusted.is_some_and(|trusted| self.has_lost_log(trusted));
        let leader = self
            .candidates()
            .filter(|_| has_rivals)
            .fold(first, |best, other| if self.is_ahead(other, best) { other } else { best });
        let may_be_better =
            |replica: i32| self.log_end(replica).is_none() || has_rivals && self.is_ahead(replica, leader);
        let waits = self.may_wait
            && self.target_replicas.len() > 1
            && self.target_replicas.iter().any(|&replica| may_be_better(replica) && self.is_awaited(replica));
        let had_more = |&replica: &i32| self.was_complete(replica) && self.is_ahead(replica, leader);
        let may_lack_records = trusted.is_none() || self.target_replicas.iter().any(had_more);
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

    /// What the operator must learn about an election.
    pub(super) fn loss(&self, elected: &Elected) -> Option<RecordLoss> {
        let broker = elected.leader;
        ((elected.may_lack_records || self.has_lost_log(broker)) && self.sends_reports(broker)).then(|| {
            RecordLoss {
                topic_id: self.id.topic,
                partition: self.id.partition,
                from: self.log_end(broker).map(|end| Offset(end.offset)).filter(|offset| offset.0 >= 0),
                broker,
                time: self.image.provenance.timestamp,
            }
        })
    }

    /// Whether the replica has lost records, and others that stay may have them. If each has lost a part, as when old segments were
    /// removed on all brokers, no better leader can return.
    pub(super) fn would_erase_others(&self, replica: i32) -> bool {
        let stays = |other: &i32| *other != replica && !self.target_removing.contains(other);
        let is_partial =
            |&replica: &i32| self.log_end(replica).is_some_and(|end| end.is_lost && end.epoch >= 0);
        self.has_lost_log(replica)
            && self.target_replicas.iter().any(stays)
            && !self.target_replicas.iter().all(is_partial)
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

    fn log_end(&self, replica: i32) -> Option<LogEnd> {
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
