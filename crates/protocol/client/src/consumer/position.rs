//! The position of a consumer in a partition, and the steps until records can be fetched from it.

use ottla_record::{LeaderEpoch, Offset};
use tokio::time::Instant;

use super::offset_reset::{AutoReset, OffsetReset};

/// The leader of a partition, as far as the client knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leader {
    /// Its node id; `None` if there is no leader or it is unknown.
    pub(crate) id: Option<i32>,
    /// The leader epoch; `None` if unknown.
    pub(crate) epoch: Option<LeaderEpoch>,
}

/// The offset of the next record to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: Offset,
    /// Leader epoch of the record before it, to detect truncation (KIP-320).
    pub(crate) offset_epoch: Option<LeaderEpoch>,
    /// The leader for which the position was validated.
    pub(crate) leader: Leader,
}

impl Position {
    /// A position without epoch or leader.
    pub(crate) fn at(offset: Offset) -> Self {
        Self { offset, offset_epoch: None, leader: Leader::default() }
    }
}

/// What has to happen before the partition can be fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartitionPhase {
    /// Its committed offset is fetched.
    Initializing,
    /// The offset for the reset policy is looked up.
    AwaitingReset(OffsetReset),
    /// A new leader has to confirm that the position is in its log.
    AwaitingValidation(Position),
    /// Nothing: records can be fetched.
    Fetching(Position),
}

/// The state of an assigned partition.
#[derive(Clone, Debug)]
pub(crate) struct PartitionState {
    pub(crate) phase: PartitionPhase,
    /// Whether the user has paused it.
    pub(crate) paused: bool,
    /// Whether it will be revoked once its offset is committed. No more records are returned.
    pub(crate) pending_revocation: bool,
    pub(crate) high_watermark: Option<Offset>,
    pub(crate) last_stable_offset: Option<Offset>,
    pub(crate) log_start_offset: Option<Offset>,
    /// The replica to fetch from instead of the leader, until this time (KIP-392).
    pub(crate) preferred_replica: Option<(i32, Instant)>,
    /// No request for its position is sent before this time.
    pub(crate) retry_at: Option<Instant>,
    /// While a reset is awaited: whether the policy has begun it, and not a seek.
    is_auto_reset: bool,
    /// The position before that reset.
    reset_from: Option<Offset>,
    /// The reset by the policy that the user has not taken yet.
    pub(crate) auto_reset: Option<AutoReset>,
}

impl Default for PartitionState {
    fn default() -> Self {
        Self {
            phase: PartitionPhase::Initializing,
            paused: false,
            pending_revocation: false,
            high_watermark: None,
            last_stable_offset: None,
            log_start_offset: None,
            preferred_replica: None,
            retry_at: None,
            is_auto_reset: false,
            reset_from: None,
            auto_reset: None,
        }
    }
}

impl PartitionState {
    /// The position, validated or not.
    pub(crate) fn position(&self) -> Option<Position> {
        match self.phase {
            PartitionPhase::AwaitingValidation(position) | PartitionPhase::Fetching(position) => {
                Some(position)
            }
            PartitionPhase::Initializing | PartitionPhase::AwaitingReset(_) => None,
        }
    }

    /// The position, if records may be fetched from it and returned.
    pub(crate) fn fetchable(&self) -> Option<Position> {
        match self.phase {
            PartitionPhase::Fetching(position) if !self.paused && !self.pending_revocation => Some(position),
            _ => None,
        }
    }

    pub(crate) fn seek_validated(&mut self, position: Position) {
        self.phase = PartitionPhase::Fetching(position);
        self.retry_at = None;
    }

    /// Seeks to a position that the leader may have to validate.
    pub(crate) fn seek_unvalidated(&mut self, position: Position) {
        self.seek_validated(position);
        self.validate(position);
    }

    fn validate(&mut self, position: Position) {
        self.retry_at = None;
        self.phase = match (position.offset_epoch, position.leader.epoch) {
            (Some(_), Some(_)) => PartitionPhase::AwaitingValidation(position),
            _ => PartitionPhase::Fetching(position),
        };
    }

    /// Begins a reset because there is no position, or it is out of range.
    pub(crate) fn reset_by_policy(&mut self, policy: OffsetReset) {
        self.reset_from = self.position().map(|position| position.offset);
        self.reset(policy);
        self.is_auto_reset = true;
    }

    pub(crate) fn complete_reset(&mut self, policy: OffsetReset, to: Position) {
        if self.is_auto_reset {
            let from = self.auto_reset.map_or(self.reset_from, |earlier| earlier.from);
            self.auto_reset = Some(AutoReset { from, to: to.offset, policy });
        }
        self.seek_unvalidated(to);
    }

    pub(crate) fn reset(&mut self, to: OffsetReset) {
        self.is_auto_reset = false;
        self.phase = PartitionPhase::AwaitingReset(to);
        self.preferred_replica = None;
        self.retry_at = None;
    }

    /// Sets the leader. A new leader has to validate the position.
    pub(crate) fn update_leader(&mut self, leader: Leader) {
        let Some(position) = self.position() else { return };
        if leader.id.is_some() && position.leader != leader {
            self.validate(Position { leader, ..position });
            self.preferred_replica = None;
        }
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.retry_at.is_none_or(|at| at <= now)
    }

    /// Takes the offsets that a broker has reported, except for negative ones, which it does not know.
    pub(crate) fn set_bounds(&mut self, log_start_offset: i64, last_stable_offset: i64, high_watermark: i64) {
        let known = |offset: i64| (offset >= 0).then_some(Offset(offset));
        self.log_start_offset = known(log_start_offset).or(self.log_start_offset);
        self.last_stable_offset = known(last_stable_offset).or(self.last_stable_offset);
        self.high_watermark = known(high_watermark).or(self.high_watermark);
    }
}
