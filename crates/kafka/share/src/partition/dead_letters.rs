//! Dead letters for records that are rejected or delivered too often (KIP-1191).
//!
//! A record is archived in three steps: the coordinator stores that it is archiving, the caller writes its letter, and the
//! coordinator stores that it is archived. A leader that finds an archiving record writes the letter, perhaps for the second
//! time. Kafka archives the record even if the letter fails; here the record waits, and the letter is tried again.

use ottla_record::{Offset, Timestamp};
use ottla_wire::ErrorCode;

use super::records::{Archiving, State};
use super::{Outcome, SharePartition};
use crate::{DeliveryState, OffsetRange, StateBatch};

/// The pause after the first failure. It doubles with each further one.
const PAUSE_MS_MIN: i64 = 100;
const PAUSE_MS_MAX: i64 = 5000;

/// Why a record gets a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadLetterCause {
    /// A member has rejected it.
    Rejected,
    /// It was given back after its last delivery.
    DeliveryLimit,
}

impl DeadLetterCause {
    /// Kafka's text in the letter's header.
    pub const fn message(self) -> &'static str {
        match self {
            Self::Rejected => "Offset rejected by client.",
            Self::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        }
    }
}

/// Successive records that each get a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadLetters {
    /// Their offsets.
    pub range: OffsetRange,
    /// How often they were delivered.
    pub delivery_count: i16,
    /// Why they get letters.
    pub cause: DeadLetterCause,
}

/// The letters that the caller is writing, or the pause after a failure.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    sending: Vec<DeadLetters>,
    paused_until: Option<Timestamp>,
    /// The length of the last pause; 0 after a success.
    pause_ms: i64,
}

impl Outbox {
    pub(super) fn is_sending(&self) -> bool {
        !self.sending.is_empty()
    }

    pub(super) fn paused_until(&self) -> Option<Timestamp> {
        self.paused_until
    }
}

impl SharePartition {
    /// How many records wait for their dead letters.
    pub fn dead_letters_owed(&self) -> i64 {
        let owed = self.records.iter().filter(|(_, run)| run.state.owes_dead_letter());
        owed.map(|(range, _)| range.count()).sum()
    }

    /// Handles the result of [`Outcome::dead_letters`]: the last offset whose letter is safely written, or none after a failure.
    /// The remaining letters are asked for again, after a failure with a pause.
    pub fn handle_dead_letters(&mut self, now: Timestamp, written_to: Option<Offset>) -> Outcome {
        let sent = std::mem::take(&mut self.outbox.sending);
        let Some(written_to) = written_to else {
            self.pause_after_failure(now);
            return self.take_outcome();
        };
        self.outbox.pause_ms = 0;
        for DeadLetters { range, delivery_count, .. } in sent {
            let Some(written) = OffsetRange::new(range.first, range.last.min(written_to)) else { break };
            // If this is not stored, the next leader only repeats the letters, so nothing waits for it.
            self.records.change(written, State::Final, delivery_count);
            self.writes.add(StateBatch::new(written, DeliveryState::Archived, delivery_count));
        }
        self.begin_dead_letters();
        self.advance_start();
        self.begin_write();
        self.take_outcome()
    }

    /// Notes the result of a write for records whose last lock has expired, and asks for the letters that are due.
    pub(super) fn note_archiving_stored(
        &mut self,
        now: Timestamp,
        number: u64,
        result: Result<(), ErrorCode>,
    ) {
        let next = if result.is_ok() { Archiving::Stored } else { Archiving::Unstored };
        let written = self.archiving(Archiving::Storing(number));
        for letters in &written {
            self.records.change(letters.range, State::Archiving(letters.cause, next), letters.delivery_count);
        }
        if result.is_err() && !written.is_empty() {
            self.pause_after_failure(now);
        }
        self.begin_dead_letters();
    }

    /// Repeats what has failed, if the pause is over.
    pub(super) fn resume_dead_letters(&mut self, now: Timestamp) {
        let Some(until) = self.outbox.paused_until else { return };
        if until > now {
            return self.wake_by(until);
        }
        self.outbox.paused_until = None;
        for DeadLetters { range, delivery_count, cause } in self.archiving(Archiving::Unstored) {
            let storing = Archiving::Storing(self.writes.next_number());
            self.records.change(range, State::Archiving(cause, storing), delivery_count);
            self.writes.add(StateBatch::new(range, DeliveryState::Archiving, delivery_count));
        }
        self.begin_dead_letters();
    }

    pub(super) fn pause_dead_letters(&mut self, until: Timestamp) {
        self.outbox.paused_until = Some(until);
        self.wake_by(until);
    }

    fn pause_after_failure(&mut self, now: Timestamp) {
        // A running pause is not extended, so that a series of failed writes cannot keep the letters back.
        if self.outbox.paused_until.is_none() {
            self.outbox.pause_ms = (self.outbox.pause_ms * 2).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
            self.pause_dead_letters(Timestamp(now.0.saturating_add(self.outbox.pause_ms)));
        }
    }

    fn begin_dead_letters(&mut self) {
        if !self.outbox.is_sending() && self.outbox.paused_until.is_none() {
            self.outbox.sending = self.archiving(Archiving::Stored);
            self.outcome.dead_letters.clone_from(&self.outbox.sending);
        }
    }

    /// The archiving records at this step.
    fn archiving(&self, wanted: Archiving) -> Vec<DeadLetters> {
        let found = self.records.iter().filter_map(|(range, run)| match run.state {
            State::Archiving(cause, step) if step == wanted => {
                Some(DeadLetters { range, delivery_count: run.delivery_count, cause })
            }
            _ => None,
        });
        found.collect()
    }
}
