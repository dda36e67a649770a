//! The copy of one partition, at its leader in this cluster.
//!
//! After each election at the source, the leader first compares its log with the source's by OffsetForLeaderEpoch, as a consumer does.
//! Then it fetches in that leader epoch, so that the source refuses the fetch after the next election. Unlike a follower it never
//! truncates: the source may have lost records that only this copy still has.

use ottla_record::{Batches, LeaderEpoch, Magic, Offset, Timestamp};

use crate::messages::{PartitionStatus, State};

const FIRST_BACKOFF_MS: i64 = 100;
const BACKOFF_MS_MAX: i64 = 5000;

/// After this time without an answer, nothing is known about the source any more. It answers a fetch within half a second.
const CONTACT_AGE_MS_MAX: i64 = 2000;

/// What a copy needs of its own log.
pub trait CopiedLog {
    /// The log start offset.
    fn start(&self) -> Offset;
    /// The log end offset.
    fn end(&self) -> Offset;
    /// The leader epoch of the last record, if it has one.
    fn last_epoch(&self) -> Option<LeaderEpoch>;
    /// The newest epoch in the log up to this one, and its end offset.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)>;
}

/// The leader of a partition at the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceLeader {
    /// The broker.
    pub broker: i32,
    /// Its epoch; none if the source does not tell it.
    pub epoch: LeaderEpoch,
}

/// What to ask the source's leader next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Where this epoch ends; see [`PartitionCopy::handle_epoch_end`].
    EpochEnd(LeaderEpoch),
    /// Where its log starts and ends; see [`PartitionCopy::handle_bounds`].
    Bounds,
    /// The records from this offset on; see [`PartitionCopy::handle_fetched`].
    Records(Offset),
}

/// The source's answer to a fetch.
#[derive(Debug, Clone, Copy)]
pub struct Fetched<'a> {
    /// The source's log start offset.
    pub log_start: Offset,
    /// The source's high watermark.
    pub high_watermark: Offset,
    /// Batches, of which the last may be incomplete.
    pub records: &'a [u8],
    /// `delete.retention.ms` if the topic is compacted.
    pub delete_retention_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// The logs are equal up to `limit` at most.
    Compare {
        epoch: LeaderEpoch,
        limit: Offset,
    },
    Bounds,
    /// Above the end of the log if the source has deleted the records between.
    Fetch(Offset),
    /// The logs are equal up to this offset, and this one is longer.
    Diverged(Offset),
    /// The topic has no id, and the source's log is not the one that was copied.
    Replaced,
}

/// The copy of one partition, for one leader epoch of this cluster. Times are those of the wall clock.
#[derive(Debug, Clone)]
pub struct PartitionCopy {
    /// Whether the source's topic has an id, by which its replacement shows.
    has_topic_id: bool,
    /// `None` until the source's metadata name one, and after a failure.
    leader: Option<SourceLeader>,
    step: Step,
    /// Why it does not advance, until the next success.
    trouble: Option<(State, String)>,
    failures: u32,
    due: Timestamp,
    source_start: Offset,
    /// The source's high watermark, and since when it has been there.
    source_end: Option<(Offset, Timestamp)>,
    /// When the last fetch that succeeded was sent.
    contact: Option<Timestamp>,
    /// When it last had all records of the source, or began.
    complete_at: Timestamp,
    missed: i64,
}

impl PartitionCopy {
    /// A copy that has not asked the source yet. `complete_at` is when the log was last written, or now if it is empty.
    pub fn new(has_topic_id: bool, complete_at: Timestamp) -> Self {
        Self {
            has_topic_id,
            leader: None,
            step: Step::Bounds,
            trouble: None,
            failures: 0,
            due: Timestamp(0),
            source_start: Offset::NONE,
            source_end: None,
            contact: None,
            complete_at,
            missed: 0,
        }
    }

    /// When it needs the source's metadata; `None` while it knows the leader.
    pub fn metadata_due(&self) -> Option<Timestamp> {
        self.leader.is_none().then_some(self.due)
    }

    /// The next question and the leader to ask; `None` if it waits for metadata or for an operator.
    pub fn question(&self) -> Option<(SourceLeader, Question)> {
        let question = match self.step {
            Step::Compare { epoch, .. } => Question::EpochEnd(epoch),
            Step::Bounds => Question::Bounds,
            Step::Fetch(offset) => Question::Records(offset),
            Step::Diverged(_) | Step::Replaced => return None,
        };
        Some((self.leader?, question))
    }

    /// Whether the source's current leader has answered a fetch.
    pub fn is_in_contact(&self) -> bool {
        self.contact.is_some()
    }

    /// The source's log start offset, up to which this log may be deleted; none before the first fetch.
    pub fn source_start(&self) -> Offset {
        self.source_start
    }

    /// The source's metadata name this leader.
    pub fn handle_leader(&mut self, now: Timestamp, leader: SourceLeader, log: &impl CopiedLog) {
        // Without an id, only its absence shows that a topic with as many records as this one is another.
        if !self.has_topic_id && matches!(self.trouble, Some((State::SourceGone, _))) && log.end() > Offset(0)
        {
            self.step = Step::Replaced;
        }
        if self.step == Step::Replaced {
            self.leader = Some(leader);
            return;
        }
        // Metadata that are older than the known ones cost only a failed request.
        if self.leader != Some(leader) && now >= self.due {
            (self.leader, self.contact) = (Some(leader), None);
            self.compare(log.end(), log);
        }
    }

    /// A request has failed, or the metadata name no leader. It waits longer after each failure, and then asks for metadata.
    pub fn handle_failure(&mut self, now: Timestamp, state: State, error: impl ToString) {
        self.trouble = Some((state, error.to_string()));
        self.leader = None;
        self.contact = None;
        if now >= self.due {
            let backoff_ms = FIRST_BACKOFF_MS.saturating_mul(1 << self.failures.min(20));
            self.failures = self.failures.saturating_add(1);
            self.due = Timestamp(now.0.saturating_add(backoff_ms.min(BACKOFF_MS_MAX)));
        }
    }

    /// An operator has given a command, perhaps after mending the cause of failures.
    pub fn retry_at_once(&mut self) {
        (self.failures, self.due) = (0, Timestamp(0));
    }

    fn compare(&mut self, limit: Offset, log: &impl CopiedLog) {
        match log.last_epoch() {
            Some(epoch) => self.step = Step::Compare { epoch, limit },
            None => self.end_comparison(limit, log),
        }
    }

    fn end_comparison(&mut self, common: Offset, log: &impl CopiedLog) {
        if common < log.end() {
            (self.step, self.trouble) = (Step::Diverged(common), None);
        } else {
            self.step = Step::Fetch(log.end());
        }
    }

    /// The source's newest epoch up to the one of the question, with its end offset; `None` if it knows no later one.
    pub fn handle_epoch_end(&mut self, answer: Option<(LeaderEpoch, Offset)>, log: &impl CopiedLog) {
        let (Step::Compare { epoch: asked, limit }, Some(leader)) = (self.step, self.leader) else { return };
        let is_ahead = leader.epoch.is_some() && asked > leader.epoch;
        // The epoch of a log never falls, and it never gets shorter within one.
        let has_shrunk =
            answer.is_some_and(|(epoch, end)| epoch == leader.epoch && epoch == asked && end < limit);
        if !self.has_topic_id && (is_ahead || has_shrunk) {
            self.step = Step::Replaced;
            return;
        }
        let (epoch, end) = match answer {
            Some((epoch, end)) => (epoch.min(asked), end),
            None if is_ahead => (leader.epoch, limit),
            // Messages of the old formats have no epochs.
            None => return self.end_comparison(limit, log),
        };
        let (own_epoch, own_end) = log.end_of_epoch(epoch).unwrap_or((epoch, limit));
        let limit = limit.min(end).min(own_end);
        // Only an epoch that both logs have shows where they part.
        if (own_epoch < epoch || answer.is_none()) && limit > log.start() {
            self.step = Step::Compare { epoch: own_epoch, limit };
        } else {
            self.end_comparison(limit, log);
        }
    }

    /// The source has refused the offset of a fetch.
    pub fn handle_out_of_range(&mut self) {
        self.step = Step::Bounds;
    }

    /// The start and the end of the source's log.
    pub fn handle_bounds(&mut self, now: Timestamp, start: Offset, end: Offset, log: &impl CopiedLog) {
        if start > log.end() {
            self.step = Step::Fetch(start);
        } else if end < log.end() {
            self.compare(end, log);
        } else {
            self.handle_failure(
                now,
                State::Retrying,
                "the source rejected an offset that is within its log's range",
            );
        }
    }

    /// The answer to a fetch that was sent at `asked_at`. Returns `None` if its records must not be appended. Otherwise the log must
    /// first be emptied and go on at the returned offset if that is above its end, and [`PartitionCopy::handle_appended`] follows.
    pub fn handle_fetched(
        &mut self,
        asked_at: Timestamp,
        now: Timestamp,
        fetched: &Fetched<'_>,
        log: &impl CopiedLog,
    ) -> Option<Offset> {
        let Step::Fetch(position) = self.step else { return None };
        self.source_start = fetched.log_start;
        if self.source_end.is_none_or(|(end, _)| end != fetched.high_watermark) {
            self.source_end = Some((fetched.high_watermark, now));
        }
        let is_late = fetched.delete_retention_ms.is_some_and(|kept| asked_at - self.complete_at > kept);
        if is_late && log.start() < log.end() && has_hole(position, fetched.records) {
            self.handle_failure(now, State::Stale, "");
            return None;
        }
        if position == log.end() {
            return Some(position);
        }
        // The source's log may start within a batch, which the log takes whole.
        let first = Batches::new(fetched.records).next().and_then(Result::ok).map(|batch| batch.base_offset);
        let start = first.or_else(|| (fetched.high_watermark <= position).then_some(position))?.min(position);
        if log.end() > Offset(0) {
            self.missed += position.0 - log.end().0;
        }
        Some(start)
    }

    /// The records of a fetch are in the log.
    pub fn handle_appended(&mut self, asked_at: Timestamp, log: &impl CopiedLog) {
        self.step = Step::Fetch(log.end());
        (self.trouble, self.failures) = (None, 0);
        self.contact = Some(asked_at);
        self.handle_no_news(asked_at);
    }

    /// A fetch that was sent at `asked_at` has succeeded, and the source has left the partition out since nothing has changed.
    pub fn handle_no_news(&mut self, asked_at: Timestamp) {
        let (Step::Fetch(position), Some((end, _)), Some(_)) = (self.step, self.source_end, self.contact)
        else {
            return;
        };
        self.contact = Some(asked_at);
        if position >= end {
            self.complete_at = asked_at;
        }
    }

    /// Its part of the status.
    pub fn status(&self, now: Timestamp) -> PartitionStatus {
        let state = match (self.step, &self.trouble) {
            (Step::Diverged(_), None | Some((State::Retrying, _))) => State::Diverged,
            (Step::Replaced, _) => State::MadeAnew,
            (_, Some((state, _))) => *state,
            _ if self.contact.is_none() => State::Starting,
            _ if self.missed > 0 => State::Gap,
            _ => State::Copying,
        };
        let contact = self.contact.filter(|contact| now - *contact <= CONTACT_AGE_MS_MAX);
        let is_complete = contact == Some(self.complete_at);
        let error = self.trouble.as_ref().filter(|_| state == State::Retrying).map_or("", |(_, error)| error);
        PartitionStatus {
            state: state as i8,
            error: format!("{error:.1000}").into(),
            source_end_offset: self.source_end.map_or(-1, |(end, _)| end.0),
            diverging_offset: match self.step {
                Step::Diverged(offset) if state == State::Diverged => offset.0,
                _ => -1,
            },
            missed_records: self.missed,
            lag_ms: if is_complete { 0 } else { (now - self.complete_at).max(0) },
            quiet_ms: contact
                .zip(self.source_end)
                .map_or(0, |(contact, (_, since))| (contact - since).max(0)),
            ..PartitionStatus::default()
        }
    }
}

/// Whether compaction has removed a record from these batches, or between `position` and them.
fn has_hole(mut position: Offset, records: &[u8]) -> bool {
    Batches::new(records).flatten().filter(|batch| batch.magic == Magic::V2).any(|batch| {
        let is_after_hole = batch.base_offset > position;
        position = batch.next_offset();
        is_after_hole || i64::from(batch.records_count) < batch.offset_count()
    })
}

#[cfg(test)]
mod tests;
