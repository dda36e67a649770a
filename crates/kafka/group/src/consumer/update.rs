//! Updates of a consumer group.

use ottla_coordinator::Now;
use ottla_wire::{ErrorCode, KafkaString};

use super::{ConsumerGroup, Downgrade};
use crate::cluster::{ClusterView, TopicHashes};
use crate::config::GroupCoordinatorConfig;
use crate::record::GroupRecord;
use crate::timer::Timer;

/// Why a request is refused. It has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) error: ErrorCode,
    /// The error message for the client.
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: message.into() }
    }
}

/// A change of a timer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TimerChange {
    /// Sets the timer to this many milliseconds, replacing an earlier setting.
    Start(Timer, i32),
    /// Sets the timer unless it is running.
    StartIfIdle(Timer, i32),
    /// Cancels the timer.
    Stop(Timer),
}

/// The result of an update.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// Records to write as one batch.
    pub(crate) records: Vec<GroupRecord>,
    pub(crate) timers: Vec<TimerChange>,
    /// Regular expressions whose topics have to be found.
    pub(crate) expressions: Vec<KafkaString>,
    /// The epoch for which the hash was compared with the topics.
    pub(crate) checked_epoch: Option<i32>,
    /// The classic group that replaces this group.
    pub(crate) downgrade: Option<Box<Downgrade>>,
}

/// An update of a consumer group. It works on copies and is applied completely or not at all.
pub(crate) struct ConsumerUpdate<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a GroupCoordinatorConfig,
    pub(crate) cluster: &'a dyn ClusterView,
    pub(crate) hashes: &'a mut TopicHashes,
    /// Version of the metadata in which topics were last created.
    pub(crate) new_topics_version: i64,
    /// Whether a search for the topics of the group's expressions is in progress.
    pub(crate) is_resolving: bool,
    /// The current group. A new one is empty or converted from a classic group.
    pub(crate) group: &'a ConsumerGroup,
    pub(crate) plan: Plan,
}

impl ConsumerUpdate<'_> {
    /// Starts the session of a member.
    pub(super) fn start_session(&mut self, member: &KafkaString, timeout_ms: i32) {
        let timer = Timer::ConsumerSession(self.group.id.clone(), member.clone());
        self.plan.timers.push(TimerChange::Start(timer, timeout_ms));
    }

    /// The error for an unknown member id.
    pub(super) fn unknown_member(&self, member: &str) -> Refusal {
        let message = format!("there is no member {member} in group {}", self.group.id);
        Refusal::new(ErrorCode::UnknownMemberId, message)
    }
}
