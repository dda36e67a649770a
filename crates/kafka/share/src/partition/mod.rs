//! One partition as one share group sees it, on the broker that leads it.

mod acknowledge;
mod acquire;
mod check;
mod dead_letters;
mod delay;
mod fetched;
mod records;
#[cfg(test)]
mod tests;
mod write;

use ottla_coordinator::Reply;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use crate::state_batch::merge;
use crate::{DeliveryState, OffsetRange, StateBatch};

pub use acknowledge::Acknowledgement;
pub use acquire::{AcquireMode, AcquireRequest, AcquiredRecords};
pub use dead_letters::{DeadLetterCause, DeadLetters};
pub use delay::RetryDelay;
pub use fetched::{AbortedTransaction, FetchedBatch, mark_aborted};
pub use write::{StateWrite, leader_error};

use dead_letters::Outbox;
use records::{Archiving, Lock, Next, Records, State};
use write::StateWrites;

/// Limits from the configuration of the group and the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareLimits {
    /// How long a member may hold a record without acknowledging it.
    pub record_lock_duration_ms: i64,
    /// How often a record is delivered before it is archived.
    pub delivery_count_limit: i16,
    /// The most records in flight, from the start offset to the end offset. Whole batches may exceed it.
    pub partition_max_record_locks: i64,
    /// Whether members may renew their locks.
    pub allows_renewal: bool,
    /// Whether records that are rejected or delivered too often get a dead letter.
    pub has_dead_letters: bool,
    /// How long a record that was given back waits for its next delivery.
    pub retry_delay: RetryDelay,
}

/// The state that the share coordinator has stored for a share partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Increased when the group's offsets are reset. Each write names it.
    pub state_epoch: i32,
    /// The first offset that is not settled; none before a member has consumed.
    pub start_offset: Option<Offset>,
    /// The states of the offsets from there on.
    pub batches: Vec<StateBatch>,
}

/// What the caller has to do after an event.
#[derive(Debug, Default)]
#[must_use = "the write must be sent, and replies must leave"]
pub struct Outcome {
    /// Replies to send now.
    pub replies: Vec<Reply<Result<(), ErrorCode>>>,
    /// A write for the share coordinator. Its result goes to [`SharePartition::handle_written`]; until then there is no other
    /// write.
    pub write: Option<StateWrite>,
    /// Dead letters to write, in order of their offsets. The result goes to [`SharePartition::handle_dead_letters`]; until
    /// then there are no others.
    pub dead_letters: Vec<DeadLetters>,
    /// Whether records may have become available, so that waiting fetches should try again.
    pub has_more: bool,
    /// Whether this share partition must be dropped: there is a newer leader or state epoch, or the group or the topic is gone.
    pub is_fenced: bool,
}

/// One partition as one share group sees it, on the broker that leads it.
///
/// It tracks the offsets from the start offset, below which all records are settled, to the end offset, the first that was never
/// fetched. A fetch reads the log from [`next_fetch_offset`](Self::next_fetch_offset) and then [acquires](Self::acquire) what it
/// has read.
///
/// An acknowledged record is held back until the coordinator has stored the acknowledgement. If storing fails, the member holds
/// the record again, or, if its lock has expired meanwhile, the record becomes available.
#[derive(Debug)]
pub struct SharePartition {
    limits: ShareLimits,
    leader_epoch: LeaderEpoch,
    state_epoch: i32,
    start_offset: Offset,
    end_offset: Offset,
    /// Covers the offsets from the start offset to the end offset.
    records: Records,
    writes: StateWrites,
    outbox: Outbox,
    /// Whether the coordinator has stored the start offset. Without it the next leader might start further on and skip records
    /// that were delivered here.
    is_start_stored: bool,
    /// No lock expires, and no delay or pause ends, before this time.
    wake_at: Option<Timestamp>,
    outcome: Outcome,
}

impl SharePartition {
    /// Continues from the stored state. A group that has not consumed yet starts at `first_offset`.
    ///
    /// Gaps between the stored batches are records that a former leader delivered and that were never settled. They are delivered
    /// again, and the earlier delivery is not counted. The stored state has no times, so the delays of records that were given
    /// back begin again.
    pub fn new(
        now: Timestamp,
        limits: ShareLimits,
        leader_epoch: LeaderEpoch,
        stored: &StoredState,
        first_offset: Offset,
    ) -> Self {
        let start_offset = stored.start_offset.unwrap_or(first_offset);
        let mut partition = Self {
            limits,
            leader_epoch,
            state_epoch: stored.state_epoch,
            start_offset,
            end_offset: start_offset,
            records: Records::default(),
            writes: StateWrites::default(),
            outbox: Outbox::default(),
            is_start_stored: stored.start_offset.is_some(),
            wake_at: None,
            outcome: Outcome::default(),
        };
        for batch in merge(&stored.batches, &[], start_offset) {
            partition.add_hole_before(batch.first_offset, State::Unknown);
            let range = OffsetRange { first: batch.first_offset, last: batch.last_offset };
            let state = match DeliveryState::of_stored(batch.delivery_state) {
                DeliveryState::Available => partition.given_back(now, now, batch.delivery_count),
                DeliveryState::Acknowledged | DeliveryState::Archived => State::Final,
                DeliveryState::Archiving => {
                    partition.pause_dead_letters(now);
                    // The cause is not stored. Kafka guesses it in the same way.
                    let cause = match batch.delivery_count >= limits.delivery_count_limit {
                        true => DeadLetterCause::DeliveryLimit,
                        false => DeadLetterCause::Rejected,
                    };
                    State::Archiving(cause, Archiving::Stored)
                }
            };
            partition.records.set(range, range, state, batch.delivery_count);
            partition.end_offset = batch.last_offset + 1;
        }
        partition.advance_start();
        partition
    }

    /// Changes the limits. Existing locks keep their deadlines; running delays get the new length.
    pub fn set_limits(&mut self, limits: ShareLimits) {
        if limits.retry_delay != self.limits.retry_delay {
            // The next timeout, which is now due, computes their ends.
            self.wake_by(Timestamp(0));
        }
        self.limits = limits;
    }

    /// The leader epoch of this broker.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The first offset that is not settled.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// The first offset that was never fetched.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// The offset to read the log from: that of the first available record.
    pub fn next_fetch_offset(&self) -> Offset {
        let wanted = self.records.iter().find(|(_, run)| run.state.is_fetchable());
        wanted.map_or(self.end_offset, |(range, _)| range.first)
    }

    /// Whether a fetch could acquire records: released ones, or new ones if the limit of records in flight allows it.
    pub fn can_acquire(&self) -> bool {
        self.next_fetch_offset() < self.end_offset
            || self.in_flight() < self.limits.partition_max_record_locks
    }

    fn in_flight(&self) -> i64 {
        self.end_offset - self.start_offset
    }

    /// The log start offset has moved: the records below it are gone. Those that get a dead letter still get it, and so may
    /// those that a member holds.
    pub fn handle_log_start(&mut self, log_start_offset: Offset) {
        let Some(below) = OffsetRange::new(self.start_offset, Offset(log_start_offset.0 - 1)) else { return };
        let is_kept = |state: &State| match state {
            State::Acquired(_) | State::Writing { .. } if self.limits.has_dead_letters => true,
            state => state.owes_dead_letter(),
        };
        let gone = self.records.within(below).filter(|(_, run)| !is_kept(&run.state));
        let gone: Vec<_> = gone.map(|(range, run)| (range, run.delivery_count)).collect();
        for (range, delivery_count) in gone {
            self.records.change(range, State::Absent, delivery_count);
        }
        self.add_hole_before(log_start_offset, State::Absent);
        self.advance_start();
    }

    /// Releases the records of a member that has left or whose session is closed.
    pub fn release(&mut self, member: &str) -> Outcome {
        let held = self.records.iter().filter_map(|(range, run)| match &run.state {
            State::Acquired(lock) if lock.member == *member => {
                Some((range, lock.clone(), run.delivery_count))
            }
            _ => None,
        });
        for (range, lock, delivery_count) in held.collect::<Vec<_>>() {
            let next = self.state_after_release(delivery_count);
            self.settle(range, lock, delivery_count, next);
        }
        self.begin_write();
        self.take_outcome()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout), if no event comes before.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.wake_at
    }

    /// Ends the expired locks, even if the change cannot be stored, and the delays and pauses that are over.
    pub fn handle_timeout(&mut self, now: Timestamp) -> Outcome {
        if self.wake_at.is_none_or(|wake_at| wake_at > now) {
            return Outcome::default();
        }
        self.wake_at = None;
        let timed = self
            .records
            .iter()
            .filter(|(_, run)| matches!(run.state, State::Acquired(_) | State::Delayed(_)));
        let timed: Vec<_> =
            timed.map(|(range, run)| (range, run.state.clone(), run.delivery_count)).collect();
        for (range, state, delivery_count) in timed {
            match state {
                State::Acquired(lock) if lock.deadline <= now => self.end_lock(now, range, delivery_count),
                State::Acquired(lock) => self.wake_by(lock.deadline),
                State::Delayed(since) => self.give_back(now, since, range, delivery_count),
                _ => {}
            }
        }
        self.resume_dead_letters(now);
        self.advance_start();
        self.begin_write();
        self.take_outcome()
    }

    /// Takes records back from a member whose lock has expired.
    fn end_lock(&mut self, now: Timestamp, range: OffsetRange, delivery_count: i16) {
        let next = self.state_after_release(delivery_count);
        self.enter(now, range, delivery_count, next, Archiving::Storing(self.writes.next_number()));
        self.writes.add(StateBatch::new(range, next.stored(), delivery_count));
    }

    /// Puts records that a member has held into their next state.
    fn enter(
        &mut self,
        now: Timestamp,
        range: OffsetRange,
        delivery_count: i16,
        next: Next,
        archiving: Archiving,
    ) {
        match next {
            Next::Available => self.give_back(now, now, range, delivery_count),
            Next::Acknowledged | Next::Archived => self.records.change(range, State::Final, delivery_count),
            Next::Archiving(cause) => {
                self.records.change(range, State::Archiving(cause, archiving), delivery_count)
            }
        }
    }

    /// Fails the waiting requests, because another broker leads the partition or the partition is gone.
    /// Afterwards the share partition only serves to [continue its delays](Self::continue_delays).
    pub fn close(&mut self, error: ErrorCode) -> Vec<Reply<Result<(), ErrorCode>>> {
        std::mem::take(&mut self.writes)
            .into_tokens()
            .map(|token| Reply { token, response: Err(error) })
            .collect()
    }

    fn state_after_release(&self, delivery_count: i16) -> Next {
        match delivery_count >= self.limits.delivery_count_limit {
            true => self.state_after_failure(DeadLetterCause::DeliveryLimit),
            false => Next::Available,
        }
    }

    fn state_after_failure(&self, cause: DeadLetterCause) -> Next {
        if self.limits.has_dead_letters { Next::Archiving(cause) } else { Next::Archived }
    }

    /// Whether the caller is carrying out a write or writing dead letters.
    pub fn is_busy(&self) -> bool {
        !self.writes.is_idle() || self.outbox.is_sending()
    }

    fn lock(&mut self, now: Timestamp, member: &KafkaString) -> Lock {
        let deadline = Timestamp(now.0.saturating_add(self.limits.record_lock_duration_ms));
        self.wake_by(deadline);
        Lock { member: member.clone(), deadline }
    }

    fn wake_by(&mut self, deadline: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(deadline, |wake_at| wake_at.min(deadline)));
    }

    /// Adds the offsets from the end offset up to `next`, if there are any.
    fn add_hole_before(&mut self, next: Offset, state: State) {
        if let Some(hole) = OffsetRange::new(self.end_offset, Offset(next.0 - 1)) {
            self.records.set(hole, hole, state, 0);
            self.end_offset = next;
        }
    }

    /// Moves the start offset past the settled records.
    fn advance_start(&mut self) {
        let unsettled = self.records.iter().find(|(_, run)| !run.state.is_final());
        let start_offset = unsettled.map_or(self.end_offset, |(range, _)| range.first);
        if start_offset > self.start_offset {
            self.records.remove_below(start_offset);
            self.start_offset = start_offset;
            // More records may be in flight now.
            self.outcome.has_more = true;
        }
    }

    fn take_outcome(&mut self) -> Outcome {
        std::mem::take(&mut self.outcome)
    }
}
