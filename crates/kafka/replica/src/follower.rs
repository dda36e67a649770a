//! A partition at a broker that copies it from its leader.

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::ErrorCode;

/// The parts of its own log that a follower needs.
pub trait FollowerLog {
    /// Offset of the first record that is not deleted.
    fn log_start(&self) -> Offset;
    /// Offset of the next record.
    fn log_end(&self) -> Offset;
    /// Offset below which all records are known to be replicated.
    fn high_watermark(&self) -> Offset;
    /// The newest leader epoch in the log, if there is one.
    fn latest_epoch(&self) -> Option<LeaderEpoch>;
    /// The newest epoch in the log up to this one, and its end offset.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)>;
}

/// The part of a Fetch request for one partition. A response only counts if the follower is still at this position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchPosition {
    /// The leader's epoch according to the metadata.
    pub leader_epoch: LeaderEpoch,
    /// Offset to fetch from: the end of the follower's log.
    pub offset: Offset,
    /// The epoch of the follower's last record, with which the leader detects whether the logs diverge.
    pub last_fetched_epoch: Option<LeaderEpoch>,
}

/// The leader's response for one partition, without the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answer {
    /// The error, if there was one.
    pub error: ErrorCode,
    /// If the logs diverge, the last epoch that both know, and its end offset at the leader.
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
}

/// Start and end offset of a leader's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderBounds {
    /// First offset in the log.
    pub log_start: Offset,
    /// Offset of the next record.
    pub log_end: Offset,
}

/// The next step of a follower. After each step that changes the log, call [`Follower::resume`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Append the received records, but no batch with an epoch above `epoch_max`: a late response may have records from
    /// a newer leader. Then raise the high watermark and the log start offset as far as the log allows.
    Append {
        /// The epoch of the request.
        epoch_max: LeaderEpoch,
        /// The leader's high watermark.
        high_watermark: Offset,
        /// The leader's log start offset.
        log_start: Offset,
    },
    /// Truncate the log to this offset.
    Truncate(Offset),
    /// Remove all records and continue at this offset, since the leader or this log has deleted those below it.
    StartAt(Offset),
    /// Ask the leader for the bounds of its log, and call [`Follower::handle_bounds`].
    AskBounds,
    /// Do nothing. The follower fetches again at [`Follower::due`], or after new metadata.
    Wait,
    /// Do nothing: the response is outdated.
    Ignore,
}

/// Time before a retry after the first failure. It is doubled after each further one.
const FIRST_BACKOFF_MS: i64 = 10;

/// A partition at a broker that copies it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follower {
    position: FetchPosition,
    /// When the next fetch is due; `None` while the leader has a newer epoch than the metadata.
    due: Option<Timestamp>,
    /// Number of failures since the last success.
    failures: u32,
    backoff_ms_max: i64,
}

impl Follower {
    /// Begins to follow the leader of an epoch. The returned step must be executed first: a log without epochs cannot
    /// be compared with the leader's, so only its replicated records are kept.
    ///
    /// `backoff_ms_max` is `replica.fetch.backoff.ms`.
    pub fn new(
        now: Timestamp,
        leader_epoch: LeaderEpoch,
        backoff_ms_max: i64,
        log: &impl FollowerLog,
    ) -> (Self, Option<Step>) {
        let has_epochs = log.latest_epoch().is_some();
        let first = (!has_epochs && log.high_watermark() < log.log_end()).then(|| log.high_watermark());
        let position = FetchPosition { leader_epoch, offset: log.log_end(), last_fetched_epoch: None };
        let mut follower = Self { position, due: Some(now), failures: 0, backoff_ms_max };
        follower.resume(log);
        (follower, first.map(Step::Truncate))
    }

    /// Updates the position after a step or another change of the log.
    pub fn resume(&mut self, log: &impl FollowerLog) {
        self.position.offset = log.log_end();
        self.position.last_fetched_epoch = log.latest_epoch();
    }

    /// The position for the next Fetch.
    pub fn position(&self) -> FetchPosition {
        self.position
    }

    /// When the partition can be fetched again; `None` before new metadata.
    pub fn due(&self) -> Option<Timestamp> {
        self.due
    }

    /// Processes the leader's response to a Fetch for `request`.
    pub fn handle_answer(
        &mut self,
        now: Timestamp,
        request: &FetchPosition,
        answer: &Answer,
        log: &impl FollowerLog,
    ) -> Step {
        if *request != self.position {
            return Step::Ignore;
        }
        match answer.error {
            ErrorCode::None => {
                self.failures = 0;
                match answer.diverging {
                    // The leader's high watermark does not apply to records that the leader does not have.
                    Some((epoch, end)) => truncation(common_end(epoch, end, log), log),
                    None => Step::Append {
                        epoch_max: request.leader_epoch,
                        high_watermark: answer.high_watermark,
                        log_start: answer.log_start,
                    },
                }
            }
            ErrorCode::OffsetOutOfRange => Step::AskBounds,
            ErrorCode::FencedLeaderEpoch => {
                self.due = None;
                Step::Wait
            }
            _ => self.handle_failure(now),
        }
    }

    /// Processes the bounds of the leader's log, after the follower's end offset was out of its range.
    pub fn handle_bounds(&mut self, now: Timestamp, bounds: LeaderBounds, log: &impl FollowerLog) -> Step {
        let log_end = log.log_end();
        if bounds.log_end < log_end {
            truncation(bounds.log_end, log)
        } else if bounds.log_start > log_end {
            Step::StartAt(bounds.log_start)
        } else {
            // The leader has appended records meanwhile.
            self.handle_failure(now)
        }
    }

    /// Notes a temporary failure, such as an unreachable leader.
    pub fn handle_failure(&mut self, now: Timestamp) -> Step {
        let backoff_ms = FIRST_BACKOFF_MS.saturating_mul(1 << self.failures.min(20));
        self.failures = self.failures.saturating_add(1);
        self.due = Some(Timestamp(now.0.saturating_add(backoff_ms.min(self.backoff_ms_max))));
        Step::Wait
    }
}

/// A log forgets the epochs of its deleted records, so they may diverge, too. If they stayed in its first segment, a recovery would find
/// their epochs before the lower ones of the leader.
fn truncation(target: Offset, log: &impl FollowerLog) -> Step {
    if (Offset(1)..=log.log_start()).contains(&target) {
        Step::StartAt(target)
    } else {
        Step::Truncate(target)
    }
}

/// The end of the common part of both logs. `epoch` is the leader's last epoch up to the follower's last one, and ends
/// at `end` there.
///
/// If the follower does not have that epoch, its next smaller one may be longer than the leader's; the next response
/// will show this.
fn common_end(epoch: LeaderEpoch, end: Offset, log: &impl FollowerLog) -> Offset {
    let common = match log.end_of_epoch(epoch) {
        Some((known, own_end)) if known == epoch => own_end.min(end),
        Some((_, own_end)) => own_end,
        None => end,
    };
    common.min(log.log_end())
}
