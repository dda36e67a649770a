//! The records between the start offset and the end offset, stored as runs of offsets in the same state.

use std::collections::BTreeMap;

use ottla_record::{Offset, Timestamp};
use ottla_wire::KafkaString;

use super::DeadLetterCause;
use crate::{DeliveryState, OffsetRange};

/// A member's acquisition lock on a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) member: KafkaString,
    /// When it expires.
    pub(super) deadline: Timestamp,
}

/// State of a record for the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// A former leader delivered it and stored no state for it, only for later ones. It is fetched again like a new record.
    Unknown,
    /// It was fetched and a member may acquire it.
    Available,
    /// A member gave it back at this time. It is available once the group's [delay](super::RetryDelay) has passed.
    Delayed(Timestamp),
    /// A member has acquired it.
    Acquired(Lock),
    /// A member has acknowledged it, and the coordinator is storing that. No member can acquire it meanwhile.
    Writing {
        /// The member's lock, which is restored if the write fails before the lock expires.
        lock: Lock,
        next: Next,
        /// Number of the [`StateWrite`](super::StateWrite).
        write: u64,
    },
    /// It is never delivered again, but the start offset waits for its dead letter.
    Archiving(DeadLetterCause, Archiving),
    /// It is never delivered again.
    Final,
    /// The log has no record at this offset.
    Absent,
}

impl State {
    /// Whether the start offset may move past it.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::Final | Self::Absent)
    }

    /// Whether the record gets a dead letter, or will if the write in flight succeeds.
    pub(super) fn owes_dead_letter(&self) -> bool {
        matches!(self, Self::Archiving(..) | Self::Writing { next: Next::Archiving(_), .. })
    }

    /// Whether the record should be read from the log to be acquired.
    pub(super) fn is_fetchable(&self) -> bool {
        matches!(self, Self::Unknown | Self::Available)
    }
}

/// Whether the coordinator knows that a record gets a dead letter. The letter waits for that: a former leader, whose writes the
/// coordinator refuses, must not send letters for records that the group has processed since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Archiving {
    /// The write with this number stores it.
    Storing(u64),
    /// The write has failed, and is repeated after a pause.
    Unstored,
    /// The letter can be sent.
    Stored,
}

/// What becomes of a record that a member no longer holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Available,
    Acknowledged,
    Archiving(DeadLetterCause),
    Archived,
}

impl Next {
    /// Whether the start offset may move past the record.
    pub(super) fn is_final(self) -> bool {
        matches!(self, Self::Acknowledged | Self::Archived)
    }

    pub(super) fn stored(self) -> DeliveryState {
        match self {
            Self::Available => DeliveryState::Available,
            Self::Acknowledged => DeliveryState::Acknowledged,
            Self::Archiving(_) => DeliveryState::Archiving,
            Self::Archived => DeliveryState::Archived,
        }
    }
}

/// Successive offsets in the same state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Run {
    last: Offset,
    /// The batch of offsets that they were fetched in.
    pub(super) batch: OffsetRange,
    pub(super) state: State,
    /// How often they were delivered.
    pub(super) delivery_count: i16,
}

/// Runs by their first offset. They do not overlap.
#[derive(Debug, Clone, Default)]
pub(super) struct Records {
    runs: BTreeMap<Offset, Run>,
}

impl Records {
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// All runs, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (OffsetRange, &Run)> {
        self.runs.iter().map(|(&first, run)| (OffsetRange { first, last: run.last }, run))
    }

    /// The run that contains an offset.
    pub(super) fn at(&self, offset: Offset) -> Option<(OffsetRange, &Run)> {
        let (&first, run) = self.runs.range(..=offset).next_back()?;
        (run.last >= offset).then_some((OffsetRange { first, last: run.last }, run))
    }

    /// The runs within a range, in order, cut to the range.
    pub(super) fn within(&self, range: OffsetRange) -> impl Iterator<Item = (OffsetRange, &Run)> {
        let first = self.at(range.first).map_or(range.first, |(run, _)| run.first);
        let runs = self.runs.range(first..=range.last);
        runs.filter_map(move |(&first, run)| {
            OffsetRange { first, last: run.last }.overlap(range).map(|part| (part, run))
        })
    }

    /// Sets the state of all offsets of a range, known or new.
    pub(super) fn set(&mut self, range: OffsetRange, batch: OffsetRange, state: State, delivery_count: i16) {
        let next = range.last + 1;
        self.split(range.first);
        self.split(next);
        let replaced: Vec<Offset> = self.runs.range(range.first..next).map(|(&first, _)| first).collect();
        for first in replaced {
            self.runs.remove(&first);
        }
        self.runs.insert(range.first, Run { last: range.last, batch, state, delivery_count });
        self.join(next);
        self.join(range.first);
    }

    /// Sets the state of offsets within one run; they keep their batch.
    pub(super) fn change(&mut self, range: OffsetRange, state: State, delivery_count: i16) {
        let batch = self.at(range.first).map_or(range, |(_, run)| run.batch);
        self.set(range, batch, state, delivery_count);
    }

    /// Removes all offsets below `offset`.
    pub(super) fn remove_below(&mut self, offset: Offset) {
        self.split(offset);
        self.runs = self.runs.split_off(&offset);
    }

    /// Splits the run that contains `at`, so that a run begins there.
    fn split(&mut self, at: Offset) {
        let Some((_, run)) = self.runs.range_mut(..at).next_back() else { return };
        if run.last >= at {
            let rest = run.clone();
            run.last = Offset(at.0 - 1);
            self.runs.insert(at, rest);
        }
    }

    /// Merges the run that begins at `at` with the run before it, if both have the same state.
    fn join(&mut self, at: Offset) {
        let Some(run) = self.runs.get(&at) else { return };
        let Some((&first, before)) = self.runs.range(..at).next_back() else { return };
        let is_alike = before.last + 1 == at && Run { last: run.last, ..before.clone() } == *run;
        if is_alike && let Some(run) = self.runs.remove(&at) {
            self.runs.insert(first, run);
        }
    }
}
