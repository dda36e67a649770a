//! Members of the group: the records that they have acquired, and their acknowledgements.

use ottla_coordinator::Token;
use ottla_record::Timestamp;
use ottla_share::{Acknowledgement, OffsetRange};
use ottla_wire::{ErrorCode, KafkaString};

use super::leader::LOCK_MS;
use super::world::World;

/// Records that a member has acquired.
#[derive(Debug, Clone, Copy)]
pub(super) struct Acquired {
    /// The epoch of the leader that delivered them.
    pub(super) epoch: i32,
    pub(super) range: OffsetRange,
}

/// A member of the group.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: KafkaString,
    pub(super) acquired: Vec<Acquired>,
}

/// How a member acknowledges the records of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AcknowledgeType {
    Accept,
    Release,
    Reject,
    Renew,
}

impl AcknowledgeType {
    fn id(self) -> i8 {
        match self {
            Self::Accept => 1,
            Self::Release => 2,
            Self::Reject => 3,
            Self::Renew => 4,
        }
    }

    fn is_final(self) -> bool {
        matches!(self, Self::Accept | Self::Reject)
    }
}

/// An acknowledgement that the leader has not answered yet.
#[derive(Debug, Clone)]
pub(super) struct PendingAcknowledgement {
    member: KafkaString,
    acquired: Acquired,
    kind: AcknowledgeType,
    /// The records that the acknowledgement affects; it has no effect below the start offset.
    unsettled: Option<OffsetRange>,
    sent_at: Timestamp,
}

impl World {
    /// A member acknowledges records that it has acquired, or a part of them.
    pub(super) fn acknowledge(&mut self, index: usize) {
        let Some(last) = self.members[index].acquired.len().checked_sub(1) else { return };
        let acquired = self.members[index].acquired.swap_remove(self.dice.below(last as u64 + 1) as usize);
        let kind = match self.dice.below(20) {
            _ if !self.has_faults => AcknowledgeType::Accept,
            0..9 => AcknowledgeType::Accept,
            9..15 => AcknowledgeType::Release,
            15..18 => AcknowledgeType::Reject,
            _ => AcknowledgeType::Renew,
        };
        let mut part = acquired;
        if self.has_faults && self.dice.one_in(2) {
            let end = self.dice.below(acquired.range.count().unsigned_abs()) as i64;
            part.range.last = acquired.range.first + end;
            if let Some(rest) = OffsetRange::new(part.range.last + 1, acquired.range.last) {
                self.members[index].acquired.push(Acquired { range: rest, ..acquired });
            }
        }
        if kind == AcknowledgeType::Renew {
            self.members[index].acquired.push(part);
        }
        let member = self.members[index].name.clone();
        self.send_acknowledgement(PendingAcknowledgement {
            member,
            acquired: part,
            kind,
            unsettled: None,
            sent_at: self.now,
        });
    }

    fn send_acknowledgement(&mut self, mut pending: PendingAcknowledgement) {
        let (member, acquired, kind) = (pending.member.clone(), pending.acquired, pending.kind);
        let range = acquired.range;
        self.note(|_| format!("{member} sends {kind:?} for {}-{}", range.first, range.last));
        let Some(leader) = self.leaders.iter_mut().find(|leader| leader.epoch == acquired.epoch) else {
            return;
        };
        let Some(partition) = &mut leader.partition else { return };
        pending.unsettled = OffsetRange::new(range.first.max(partition.start_offset()), range.last);
        self.next_token += 1;
        let token = Token(self.next_token);
        self.pending_acknowledgements.insert(token, pending);
        let types = [kind.id()];
        let batch = (range.first.0, range.last.0, &types[..]);
        let parsed = Acknowledgement::parse_all([batch], true).unwrap_or_else(|error| panic!("{error}"));
        let outcome = partition.acknowledge(self.now, &member, &parsed, token);
        self.carry_out(acquired.epoch, outcome);
    }

    /// A member gets the response to an acknowledgement.
    pub(super) fn handle_acknowledgement_response(&mut self, token: Token, result: Result<(), ErrorCode>) {
        let Some(PendingAcknowledgement { member, acquired, kind, unsettled, sent_at }) =
            self.pending_acknowledgements.remove(&token)
        else {
            panic!("{token:?} is answered twice")
        };
        self.note(|_| {
            format!("  {member} gets {result:?} for {}-{}", acquired.range.first, acquired.range.last)
        });
        let may_be_stored = !matches!(result, Err(ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest));
        if let Some(range) = unsettled.filter(|_| may_be_stored && kind.is_final()) {
            self.truth.acknowledge(range, kind);
        }
        match result {
            Ok(()) => {
                if kind == AcknowledgeType::Renew {
                    let until = Timestamp(self.now.0 + LOCK_MS);
                    self.truth.renew(acquired.epoch, acquired.range, until);
                    return;
                }
                self.truth.release(acquired.epoch, acquired.range, sent_at);
                if let Some(range) = unsettled.filter(|_| kind == AcknowledgeType::Release) {
                    self.truth.delay(acquired.epoch, range, &self.log);
                }
                if let Some(range) = unsettled.filter(|_| kind.is_final()) {
                    self.truth.settle(range, kind, &self.log);
                }
            }
            Err(_) => {
                self.stats.refused += 1;
                let will_retry = kind != AcknowledgeType::Renew && self.dice.one_in(2);
                let member = self.members.iter_mut().find(|other| other.name == member);
                if let Some(member) = member.filter(|_| will_retry) {
                    member.acquired.push(acquired);
                }
            }
        }
    }

    /// A member crashes and a new one joins. Leaders may notice the closed connection.
    pub(super) fn replace_member(&mut self, index: usize) {
        self.members_created += 1;
        let name = KafkaString::from(format!("m{}", self.members_created));
        let former = std::mem::replace(&mut self.members[index], Member { name, acquired: Vec::new() });
        let is_seen = self.dice.one_in(2);
        self.note(|_| {
            format!("{} crashes, which {} seen", former.name, if is_seen { "is" } else { "is not" })
        });
        if !is_seen {
            return;
        }
        for index in 0..self.leaders.len() {
            let epoch = self.leaders[index].epoch;
            self.truth.release_all_of(epoch, &former.name, self.now);
            if let Some(partition) = &mut self.leaders[index].partition {
                let outcome = partition.release(&former.name);
                self.carry_out(epoch, outcome);
            }
        }
    }
}
