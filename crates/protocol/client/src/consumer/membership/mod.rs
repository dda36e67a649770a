//! The membership of a consumer in its group.
//!
//! Does no IO and never reads a clock: it creates requests, handles responses and says what to do next. Both protocols share
//! heartbeats, the poll timeout and leaving; [`classic`] members join with requests of their own, [`consumer`] members with
//! heartbeats.

mod classic;
mod consumer;

use std::time::Duration;

use ottla_wire::KafkaString;
use ottla_wire::api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use ottla_wire::api::heartbeat::HeartbeatRequest;
use ottla_wire::api::leave_group::LeaveGroupRequest;
use tokio::time::Instant;

pub(crate) use classic::{ClassicMember, GroupFailure, Joined, MemberState, leave_request};
pub(crate) use consumer::{ConsumerMember, TopicIdPartitions};

use crate::error::ClientError;

/// Identifies the membership; it changes with every rebalance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Generation {
    /// The generation or the member epoch; -1 outside the group.
    pub(crate) id: i32,
    /// Empty until the coordinator assigns one.
    pub(crate) member_id: KafkaString,
    /// The assignor that a classic group has selected.
    pub(crate) protocol: Option<KafkaString>,
}

impl Generation {
    pub(crate) const NONE: Self = Self { id: -1, member_id: KafkaString::EMPTY, protocol: None };

    /// Whether the member is not part of its group, so that its partitions are lost.
    pub(crate) fn is_none(&self) -> bool {
        self.id < 0 || self.member_id.is_empty()
    }
}

/// The constant properties of a member.
#[derive(Clone, Debug)]
pub(crate) struct MemberSettings {
    pub(crate) group_id: KafkaString,
    pub(crate) instance_id: Option<KafkaString>,
    pub(crate) rack: Option<KafkaString>,
    /// In the consumer protocol, the preferred server-side assignor.
    pub(crate) remote_assignor: Option<KafkaString>,
    /// In the classic protocol; in the consumer protocol the coordinator decides.
    pub(crate) session_timeout: Duration,
    /// In the classic protocol; in the consumer protocol the coordinator returns it.
    pub(crate) heartbeat_interval: Duration,
    pub(crate) max_poll_interval: Duration,
    pub(crate) retry_backoff: Duration,
}

impl MemberSettings {
    fn warn_of_late_poll(&self) {
        tracing::warn!(
            group = %self.group_id,
            max_poll_interval_ms = self.max_poll_interval.as_millis() as u64,
            "the time between two polls was longer than max.poll.interval.ms, leaving the group; increase that setting, or decrease \
             max.poll.records"
        );
    }
}

/// A heartbeat, with the data that identifies the membership that sent it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Heartbeat {
    Classic(HeartbeatRequest, Generation),
    /// With the number of the heartbeat.
    Consumer(ConsumerGroupHeartbeatRequest, u64),
}

/// The request with which a member leaves its group.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LeaveRequest {
    Classic(LeaveGroupRequest),
    Consumer(ConsumerGroupHeartbeatRequest),
}

/// What the heartbeat task has to do next.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum HeartbeatAction {
    /// Nothing until the membership changes.
    Rest,
    /// Nothing until this time.
    WaitUntil(Instant),
    Send(Heartbeat),
    /// The coordinator has not responded for the session timeout: look it up again.
    CoordinatorLost,
    /// The poll timeout has expired: leave, so that other members get the partitions.
    Leave(Option<LeaveRequest>),
}

/// The membership of a consumer, with one of the two protocols.
#[derive(Debug)]
pub(crate) enum Membership {
    Classic(Box<ClassicMember>),
    Consumer(Box<ConsumerMember>),
}

impl Membership {
    pub(crate) fn settings(&self) -> &MemberSettings {
        match self {
            Self::Classic(member) => member.settings(),
            Self::Consumer(member) => member.settings(),
        }
    }

    /// The member id and the generation to commit with.
    pub(crate) fn generation(&self) -> Generation {
        match self {
            Self::Classic(member) => member.generation().clone(),
            Self::Consumer(member) => member.generation(),
        }
    }

    /// Whether the member is stable, so that the coordinator accepts its commits.
    pub(crate) fn is_stable(&self) -> bool {
        match self {
            Self::Classic(member) => member.state() == MemberState::Stable && !member.generation().is_none(),
            Self::Consumer(member) => member.is_joined(),
        }
    }

    /// Whether the group is rebalancing.
    pub(crate) fn is_rebalancing(&self) -> bool {
        match self {
            Self::Classic(member) => {
                matches!(member.state(), MemberState::Preparing | MemberState::Completing)
            }
            // Members of the consumer protocol continue while partitions move.
            Self::Consumer(_) => false,
        }
    }

    /// The user polls, so heartbeats continue.
    ///
    /// # Errors
    ///
    /// The coordinator refused a heartbeat with an error that the user must know.
    pub(crate) fn polled(&mut self, now: Instant) -> Result<(), ClientError> {
        match self {
            Self::Classic(member) => member.polled(now).map_err(ClientError::from),
            Self::Consumer(member) => member.polled(now),
        }
    }

    /// When a waiting poll has to call [`polled`](Self::polled) again.
    pub(crate) fn next_polled(&self, now: Instant) -> Option<Instant> {
        match self {
            Self::Classic(member) => member.next_polled(now),
            Self::Consumer(member) => member.next_polled(now),
        }
    }

    /// What the heartbeat task has to do next.
    pub(crate) fn heartbeat(&mut self, now: Instant) -> HeartbeatAction {
        match self {
            Self::Classic(member) => member.heartbeat(now),
            Self::Consumer(member) => member.heartbeat(now),
        }
    }

    /// Leaves the group. Returns the request, if one is needed.
    pub(crate) fn leave(&mut self, reason: &str) -> Option<LeaveRequest> {
        match self {
            Self::Classic(member) => member.leave(reason),
            Self::Consumer(member) => member.leave(),
        }
    }
}

/// Milliseconds as a field of a request.
pub(crate) fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
