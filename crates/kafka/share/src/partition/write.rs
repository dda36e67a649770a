//! Writes of a share partition's state to the share coordinator.

use ottla_coordinator::{Reply, Token};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::ErrorCode;
use ottla_wire::api::write_share_group_state::PartitionData;

use super::records::{Archiving, Lock, Next, State};
use super::{Outcome, SharePartition};
use crate::state_batch::merge;
use crate::{OffsetRange, StateBatch};

/// A change for the share coordinator to store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateWrite {
    /// Identifies the write.
    pub number: u64,
    /// The state epoch that the leader knows.
    pub state_epoch: i32,
    /// The epoch of the leader.
    pub leader_epoch: LeaderEpoch,
    /// The first offset that is not settled, before this write takes effect.
    pub start_offset: Offset,
    /// How many offsets from there on are settled once this write takes effect.
    pub delivery_complete_count: i32,
    /// The changed states.
    pub batches: Vec<StateBatch>,
}

impl From<&StateWrite> for PartitionData {
    /// The partition number is left for the caller to set.
    fn from(write: &StateWrite) -> Self {
        Self {
            state_epoch: write.state_epoch,
            leader_epoch: write.leader_epoch.0,
            start_offset: write.start_offset.0,
            delivery_complete_count: write.delivery_complete_count,
            state_batches: write.batches.iter().map(Into::into).collect(),
            ..Self::default()
        }
    }
}

/// Changes that are written together, with the requests that wait for them.
#[derive(Debug, Default)]
struct Changes {
    number: u64,
    /// Whether to write it. There may be no batches, if only the start offset has to be stored.
    is_needed: bool,
    batches: Vec<StateBatch>,
    waiting: Vec<Token>,
}

/// Writes of a share partition, one at a time: if one overtook another, the stored start offset would move back.
#[derive(Debug, Default)]
pub(super) struct StateWrites {
    in_flight: Option<Changes>,
    gathered: Changes,
}

impl StateWrites {
    /// Adds a change to the next write.
    pub(super) fn add(&mut self, batch: StateBatch) {
        self.gathered.batches.push(batch);
        self.gathered.is_needed = true;
    }

    /// Writes the start offset even if no state changes.
    pub(super) fn add_start(&mut self) {
        self.gathered.is_needed = true;
    }

    /// Holds the reply to a request back until the next write is stored.
    pub(super) fn wait(&mut self, token: Token) {
        self.gathered.waiting.push(token);
    }

    /// Number of the next write.
    pub(super) fn next_number(&self) -> u64 {
        self.gathered.number
    }

    /// Whether the result of a write is outstanding.
    pub(super) fn is_under_way(&self, number: u64) -> bool {
        let in_flight = self.in_flight.as_ref().is_some_and(|changes| changes.number == number);
        in_flight || self.gathered.is_needed && self.gathered.number == number
    }

    /// Whether nothing is being written or waits to be written.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_none() && !self.gathered.is_needed
    }

    /// The requests that wait for any write.
    pub(super) fn into_tokens(self) -> impl Iterator<Item = Token> {
        let in_flight = self.in_flight.into_iter().flat_map(|changes| changes.waiting);
        in_flight.chain(self.gathered.waiting)
    }

    pub(super) fn invariants(&self) {
        assert!(
            self.in_flight.is_some() || !self.gathered.is_needed,
            "changes are written at once if they can be"
        );
        assert!(self.gathered.is_needed || self.gathered.waiting.is_empty(), "answers wait for a write");
    }
}

impl SharePartition {
    /// Changes the state of records that a member holds, once the change is stored.
    pub(super) fn settle(&mut self, range: OffsetRange, lock: Lock, delivery_count: i16, next: Next) {
        let write = self.writes.next_number();
        self.records.change(range, State::Writing { lock, next, write }, delivery_count);
        self.writes.add(StateBatch::new(range, next.stored(), delivery_count));
    }

    /// Sends the gathered changes, unless a write is in flight.
    pub(super) fn begin_write(&mut self) {
        if self.writes.in_flight.is_some() || !self.writes.gathered.is_needed {
            return;
        }
        let next = Changes { number: self.writes.next_number() + 1, ..Changes::default() };
        let changes = std::mem::replace(&mut self.writes.gathered, next);
        self.outcome.write = Some(StateWrite {
            number: changes.number,
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: self.delivery_complete_count(),
            batches: merge(&[], &changes.batches, self.start_offset),
        });
        self.writes.in_flight = Some(changes);
    }

    /// How many offsets are settled, counting the changes in flight.
    fn delivery_complete_count(&self) -> i32 {
        let settled = self.records.iter().filter(|(_, run)| match run.state {
            State::Writing { next, .. } => next.is_final(),
            ref state => state.is_final(),
        });
        let count: i64 = settled.map(|(range, _)| range.count()).sum();
        i32::try_from(count).unwrap_or(i32::MAX)
    }

    /// Handles the result of a write; an error also if the coordinator could not be reached.
    ///
    /// If it failed, the member holds its records again until its lock expires. The coordinator may have stored the change all
    /// the same: that does no harm, since the next delivery has a higher count.
    pub fn handle_written(&mut self, now: Timestamp, number: u64, result: Result<(), ErrorCode>) -> Outcome {
        let Some(changes) = self.writes.in_flight.take_if(|changes| changes.number == number) else {
            return Outcome::default();
        };
        let result = result.map_err(leader_error);
        self.is_start_stored |= result.is_ok();
        let written: Vec<_> = self
            .records
            .iter()
            .filter_map(|(range, run)| match &run.state {
                State::Writing { lock, next, write } if *write == number => {
                    Some((range, run.delivery_count, lock.clone(), *next))
                }
                _ => None,
            })
            .collect();
        for (range, delivery_count, lock, next) in written {
            if result.is_ok() {
                self.enter(now, range, delivery_count, next, Archiving::Stored);
            } else if lock.deadline <= now {
                self.end_lock(now, range, delivery_count);
            } else {
                self.wake_by(lock.deadline);
                self.records.change(range, State::Acquired(lock), delivery_count);
            }
        }
        let replies = changes.waiting.into_iter().map(|token| Reply { token, response: result });
        self.outcome.replies.extend(replies);
        self.outcome.is_fenced = result.is_err_and(is_fencing);
        self.note_archiving_stored(now, number, result);
        self.advance_start();
        self.begin_write();
        self.take_outcome()
    }
}

/// Translates an error of the share coordinator for a member, which talks only to the partition's leader.
pub fn leader_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::GroupIdNotFound | ErrorCode::UnknownTopicOrPartition => error,
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch | ErrorCode::NotLeaderOrFollower => {
            ErrorCode::NotLeaderOrFollower
        }
        _ => ErrorCode::UnknownServerError,
    }
}

/// Whether the error means that this leader's state is outdated for good.
fn is_fencing(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NotLeaderOrFollower | ErrorCode::GroupIdNotFound | ErrorCode::UnknownTopicOrPartition
    )
}
