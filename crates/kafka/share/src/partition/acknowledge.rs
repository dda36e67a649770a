//! Acknowledgements of records by members.

use ottla_coordinator::{Reply, Token};
use ottla_record::{Offset, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use super::records::{Next, State};
use super::{DeadLetterCause, Outcome, SharePartition};
use crate::OffsetRange;

/// How a member acknowledges a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AcknowledgeType {
    /// The offset has no record.
    Gap,
    /// The member has processed it.
    Accept,
    /// Another member may process it.
    Release,
    /// No member should get it again.
    Reject,
    /// The member needs more time: its lock is renewed.
    Renew,
}

impl AcknowledgeType {
    fn from_id(id: i8) -> Option<Self> {
        Some(match id {
            0 => Self::Gap,
            1 => Self::Accept,
            2 => Self::Release,
            3 => Self::Reject,
            4 => Self::Renew,
            _ => return None,
        })
    }
}

/// An acknowledgement of a range of offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgement {
    range: OffsetRange,
    /// One type for the whole range, or one for each offset.
    types: Vec<AcknowledgeType>,
}

impl Acknowledgement {
    /// Parses the acknowledgements of one partition: first offset, last offset and the ids of the types. Renewals are refused
    /// unless the request announces them with `may_renew`.
    ///
    /// # Errors
    /// `INVALID_REQUEST` if the ranges are out of order or malformed.
    pub fn parse_all<'a>(
        batches: impl IntoIterator<Item = (i64, i64, &'a [i8])>,
        may_renew: bool,
    ) -> Result<Vec<Self>, ErrorCode> {
        let mut previous_last = -1;
        let mut parsed = Vec::new();
        for (first, last, types) in batches {
            let range = OffsetRange::new(Offset(first), Offset(last)).ok_or(ErrorCode::InvalidRequest)?;
            let has_types = types.len() == 1 || types.len() as i64 == range.count();
            let types = types.iter().map(|id| AcknowledgeType::from_id(*id)).collect::<Option<Vec<_>>>();
            let types = types.ok_or(ErrorCode::InvalidRequest)?;
            if first < previous_last || !has_types || !may_renew && types.contains(&AcknowledgeType::Renew) {
                return Err(ErrorCode::InvalidRequest);
            }
            previous_last = last;
            parsed.push(Self { range, types });
        }
        Ok(parsed)
    }

    /// Splits the range into parts with one type each, in order.
    fn parts(&self) -> Vec<(OffsetRange, AcknowledgeType)> {
        if let [all] = self.types[..] {
            return vec![(self.range, all)];
        }
        let mut next = self.range.first;
        let alike = self.types.chunk_by(|one, other| one == other).map(|alike| {
            let range = OffsetRange { first: next, last: next + (alike.len() as i64 - 1) };
            next = Offset(range.last.0.saturating_add(1));
            (range, alike[0])
        });
        alike.collect()
    }
}

impl SharePartition {
    /// Applies a member's acknowledgements: all of them or none. The reply is sent once the coordinator has stored them.
    ///
    /// Offsets below the start offset are ignored, as they are settled. The reply is `INVALID_RECORD_STATE` if the member no
    /// longer holds a record or has acknowledged it already, and `INVALID_REQUEST` if the offset was never handed out.
    pub fn acknowledge(
        &mut self,
        now: Timestamp,
        member: &KafkaString,
        acknowledgements: &[Acknowledgement],
        token: Token,
    ) -> Outcome {
        match self.check_acknowledgements(member, acknowledgements) {
            Err(error) => self.outcome.replies.push(Reply { token, response: Err(error) }),
            Ok(()) => {
                let mut is_change = false;
                for (range, acknowledge_type) in acknowledgements.iter().flat_map(Acknowledgement::parts) {
                    is_change |= self.apply_acknowledgement(now, member, range, acknowledge_type);
                }
                match is_change {
                    true => self.writes.wait(token),
                    false => self.outcome.replies.push(Reply { token, response: Ok(()) }),
                }
            }
        }
        self.begin_write();
        self.take_outcome()
    }

    fn check_acknowledgements(
        &self,
        member: &KafkaString,
        acknowledgements: &[Acknowledgement],
    ) -> Result<(), ErrorCode> {
        let mut previous_last = Offset::NONE;
        for Acknowledgement { range, types } in acknowledgements {
            let Some(range) = OffsetRange::new(range.first.max(self.start_offset), range.last) else {
                continue;
            };
            if self.records.is_empty() || range.first <= previous_last {
                return Err(ErrorCode::InvalidRecordState);
            }
            if range.last >= self.end_offset {
                return Err(ErrorCode::InvalidRequest);
            }
            let has = |state: &State| match state {
                State::Acquired(lock) => lock.member == *member,
                // The acquired range may contain offsets without records.
                State::Absent => true,
                _ => false,
            };
            let may_renew = self.limits.allows_renewal || !types.contains(&AcknowledgeType::Renew);
            if !may_renew || !self.records.within(range).all(|(_, run)| has(&run.state)) {
                return Err(ErrorCode::InvalidRecordState);
            }
            previous_last = range.last;
        }
        Ok(())
    }

    /// Applies one acknowledgement to the records that the member holds; returns whether there is anything to write.
    fn apply_acknowledgement(
        &mut self,
        now: Timestamp,
        member: &KafkaString,
        range: OffsetRange,
        acknowledge_type: AcknowledgeType,
    ) -> bool {
        let Some(range) = OffsetRange::new(range.first.max(self.start_offset), range.last) else {
            return false;
        };
        let held = self.records.within(range).filter_map(|(part, run)| match &run.state {
            State::Acquired(lock) => Some((part, lock.clone(), run.delivery_count)),
            _ => None,
        });
        let mut is_change = false;
        for (part, lock, delivery_count) in held.collect::<Vec<_>>() {
            let next = match acknowledge_type {
                AcknowledgeType::Accept => Next::Acknowledged,
                AcknowledgeType::Release => self.state_after_release(delivery_count),
                AcknowledgeType::Reject => self.state_after_failure(DeadLetterCause::Rejected),
                AcknowledgeType::Gap => Next::Archived,
                AcknowledgeType::Renew => {
                    let lock = self.lock(now, member);
                    self.records.change(part, State::Acquired(lock), delivery_count);
                    continue;
                }
            };
            self.settle(part, lock, delivery_count, next);
            is_change = true;
        }
        is_change
    }
}
