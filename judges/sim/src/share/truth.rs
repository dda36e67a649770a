//! The expected state of each record, as the members know it.

use std::collections::BTreeMap;

use ottla_record::Timestamp;
use ottla_share::OffsetRange;
use ottla_wire::KafkaString;

use super::log::Log;
use super::member::AcknowledgeType;

/// The longest delay.
pub(super) const DELAY_MS_MAX: i64 = 30_000;

/// What has happened to a record.
#[derive(Debug, Clone, Copy, Default)]
struct Fate {
    deliveries: u32,
    /// A member has accepted it, and the leader may have stored that.
    was_accepted: bool,
    /// The same for a reject.
    was_rejected: bool,
    /// The acknowledgement for which the member got a confirmation.
    settled_by: Option<AcknowledgeType>,
    has_letter: bool,
    /// It got a letter before it had reached the delivery limit.
    has_early_letter: bool,
    /// The epoch of the leader that has confirmed a release, and the end of the delay. Later leaders must keep to it.
    delayed: Option<(i32, Timestamp)>,
}

/// The member that has acquired a record from one leader.
#[derive(Debug, Clone)]
pub(super) struct Holder {
    pub(super) member: KafkaString,
    /// When its lock expires, or when it has given the record back.
    pub(super) until: Timestamp,
    pub(super) delivery_count: i16,
}

/// All records that were delivered.
#[derive(Debug, Default)]
pub(super) struct Truth {
    /// The delay after the first delivery, which doubles with each further one.
    pub(super) first_delay_ms: i64,
    /// Deliveries that followed a delay.
    pub(super) delayed: u64,
    fates: BTreeMap<i64, Fate>,
    /// By leader epoch and offset.
    holders: BTreeMap<(i32, i64), Holder>,
}

/// The offsets of a range.
pub(super) fn offsets(range: OffsetRange) -> impl Iterator<Item = i64> {
    range.first.0..=range.last.0
}

impl Holder {
    fn end_of_delay(&self, first_delay_ms: i64) -> Timestamp {
        Timestamp(self.until.0 + (first_delay_ms << (self.delivery_count - 1)).min(DELAY_MS_MAX))
    }
}

impl Truth {
    pub(super) fn new(first_delay_ms: i64) -> Self {
        Self { first_delay_ms, ..Self::default() }
    }

    /// A leader has delivered records to a member.
    pub(super) fn deliver(
        &mut self,
        epoch: i32,
        is_newest: bool,
        holder: &Holder,
        range: OffsetRange,
        now: Timestamp,
    ) {
        for offset in offsets(range) {
            let fate = self.fates.entry(offset).or_default();
            fate.deliveries += 1;
            // A former leader may not know that a later one has settled the record.
            assert!(!is_newest || fate.settled_by.is_none(), "{offset} is settled and delivered again");
            assert!(!is_newest || !fate.has_letter, "{offset} has a dead letter and is delivered again");
            if let Some((_, end)) = fate.delayed.filter(|(by, _)| *by <= epoch) {
                assert!(end <= now, "{offset} is delivered at {now}, but its stored delay ends at {end}");
            }
            if let Some(former) = self.holders.insert((epoch, offset), holder.clone()) {
                assert!(
                    former.until <= now,
                    "{offset} is with {} and goes to {}",
                    former.member,
                    holder.member
                );
                let end = former.end_of_delay(self.first_delay_ms);
                assert!(end <= now, "{offset} is delivered at {now}, but its delay ends at {end}");
                self.delayed += u64::from(self.first_delay_ms > 0);
            }
        }
    }

    /// A member has accepted or rejected records, and the leader may have stored that.
    pub(super) fn acknowledge(&mut self, range: OffsetRange, kind: AcknowledgeType) {
        for offset in offsets(range) {
            let fate = self.fates.entry(offset).or_default();
            fate.was_accepted |= kind == AcknowledgeType::Accept;
            fate.was_rejected |= kind == AcknowledgeType::Reject;
        }
    }

    /// The accept or reject of records was confirmed. For offsets removed by compaction that may happen more than once.
    pub(super) fn settle(&mut self, range: OffsetRange, kind: AcknowledgeType, log: &Log) {
        for offset in offsets(range).filter(|offset| log.has(*offset)) {
            let fate = self.fates.entry(offset).or_default();
            assert!(fate.settled_by.replace(kind).is_none(), "{offset} is settled twice");
        }
    }

    /// The leader has confirmed that the member no longer holds these records since `since`.
    pub(super) fn release(&mut self, epoch: i32, range: OffsetRange, since: Timestamp) {
        for offset in offsets(range) {
            if let Some(holder) = self.holders.get_mut(&(epoch, offset)) {
                holder.until = holder.until.min(since);
            }
        }
    }

    /// The leader has stored the release of these records, so later leaders must keep to their delays.
    pub(super) fn delay(&mut self, epoch: i32, range: OffsetRange, log: &Log) {
        for offset in offsets(range).filter(|offset| log.has(*offset)) {
            if let Some(holder) = self.holders.get(&(epoch, offset)) {
                let end = holder.end_of_delay(self.first_delay_ms);
                self.fates.entry(offset).or_default().delayed = Some((epoch, end));
            }
        }
    }

    /// The member is gone.
    pub(super) fn release_all_of(&mut self, epoch: i32, member: &KafkaString, now: Timestamp) {
        let held =
            self.holders.iter_mut().filter(|((at, _), holder)| *at == epoch && holder.member == *member);
        held.for_each(|(_, holder)| holder.until = holder.until.min(now));
    }

    /// The topic has got a dead letter.
    pub(super) fn note_letter(&mut self, offset: i64, delivery_count_limit: i16) {
        let fate = self.fates.entry(offset).or_default();
        fate.has_letter = true;
        fate.has_early_letter |= fate.deliveries < u32::from(delivery_count_limit.unsigned_abs());
    }

    /// Checks the dead letters once the group has passed all records. A confirmed reject has a letter even if the log has lost
    /// the record since.
    pub(super) fn check_letters(&self, log: &Log) {
        for (&offset, fate) in &self.fates {
            let needs_letter =
                fate.settled_by == Some(AcknowledgeType::Reject) || log.has(offset) && !fate.was_accepted;
            assert!(fate.has_letter || !needs_letter, "{offset} is archived without a dead letter: {fate:?}");
            assert!(
                fate.was_rejected || !fate.has_early_letter,
                "{offset} has a dead letter without cause: {fate:?}"
            );
        }
    }

    /// The member has renewed its locks.
    pub(super) fn renew(&mut self, epoch: i32, range: OffsetRange, until: Timestamp) {
        for offset in offsets(range) {
            if let Some(holder) = self.holders.get_mut(&(epoch, offset)) {
                holder.until = until;
            }
        }
    }

    /// Checks a record below the start offset. Returns whether it was only given up, which takes the maximum number of
    /// deliveries.
    pub(super) fn check_passed(&self, offset: i64, delivery_count_limit: i16) -> bool {
        let fate = self.fates.get(&offset).copied().unwrap_or_default();
        let was_given_up = fate.deliveries >= u32::from(delivery_count_limit.unsigned_abs());
        let was_acknowledged = fate.was_accepted || fate.was_rejected;
        assert!(was_acknowledged || was_given_up, "{offset} is lost: {fate:?}");
        !was_acknowledged
    }

    pub(super) fn deliveries(&self) -> u64 {
        self.fates.values().map(|fate| u64::from(fate.deliveries)).sum()
    }

    pub(super) fn settled(&self) -> u64 {
        self.fates.values().filter(|fate| fate.settled_by.is_some()).count() as u64
    }
}
