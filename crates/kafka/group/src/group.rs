//! Groups that commit offsets, of all protocols.

use ottla_wire::{ErrorCode, KafkaString, Uuid};

use crate::classic::{CONSUMER_PROTOCOL_TYPE, ClassicGroup};
use crate::consumer::{ConsumerGroup, ConsumerMember};
use crate::record::GroupRecord;
use crate::streams::{StreamsGroup, StreamsMember};

/// The first version of OffsetCommit that members of consumer and streams groups may use.
const EPOCH_VERSION: i16 = 9;

/// Type and protocol type of streams groups.
const STREAMS: &str = "streams";

/// A group that commits offsets.
#[derive(Debug, Clone)]
pub(crate) enum Group {
    /// Its members compute the assignment.
    Classic(Box<ClassicGroup>),
    /// The coordinator assigns partitions.
    Consumer(Box<ConsumerGroup>),
    /// The coordinator assigns tasks of a Kafka Streams application.
    Streams(Box<StreamsGroup>),
}

/// The client that commits offsets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a KafkaString>,
    /// Generation or member epoch; below 0 for clients outside the group.
    pub(crate) epoch: i32,
    /// Version of OffsetCommit; none for TxnOffsetCommit.
    pub(crate) version: Option<i16>,
}

impl Committer<'_> {
    /// Whether a client outside the group may commit: the group has no members, or the transactional commit names none.
    fn may_be_outside(self, is_empty: bool) -> bool {
        let names_member = self.epoch >= 0 || !self.member_id.is_empty() || self.instance_id.is_some();
        self.epoch < 0 && is_empty || self.version.is_none() && !names_member
    }
}

/// The partitions that a client may commit offsets for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CommitScope<'a> {
    /// All.
    All,
    /// Partitions that the member has had since this epoch or before.
    HeldSince(&'a ConsumerMember, i32),
    /// Source partitions of tasks that the member has had since this epoch or before.
    TasksSince(&'a StreamsGroup, &'a StreamsMember, i32),
}

impl Group {
    pub(crate) fn classic(&self) -> Option<&ClassicGroup> {
        match self {
            Self::Classic(group) => Some(group),
            Self::Consumer(_) | Self::Streams(_) => None,
        }
    }

    pub(crate) fn classic_mut(&mut self) -> Option<&mut ClassicGroup> {
        match self {
            Self::Classic(group) => Some(group),
            Self::Consumer(_) | Self::Streams(_) => None,
        }
    }

    pub(crate) fn consumer(&self) -> Option<&ConsumerGroup> {
        match self {
            Self::Consumer(group) => Some(group),
            Self::Classic(_) | Self::Streams(_) => None,
        }
    }

    pub(crate) fn consumer_mut(&mut self) -> Option<&mut ConsumerGroup> {
        match self {
            Self::Consumer(group) => Some(group),
            Self::Classic(_) | Self::Streams(_) => None,
        }
    }

    pub(crate) fn streams(&self) -> Option<&StreamsGroup> {
        match self {
            Self::Streams(group) => Some(group),
            Self::Classic(_) | Self::Consumer(_) => None,
        }
    }

    pub(crate) fn streams_mut(&mut self) -> Option<&mut StreamsGroup> {
        match self {
            Self::Streams(group) => Some(group),
            Self::Classic(_) | Self::Consumer(_) => None,
        }
    }

    pub(crate) fn id(&self) -> &KafkaString {
        match self {
            Self::Classic(group) => &group.id,
            Self::Consumer(group) => &group.id,
            Self::Streams(group) => &group.id,
        }
    }

    /// The records that delete the group, without its offsets.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        match self {
            Self::Classic(group) => vec![GroupRecord::group_tombstone(&group.id)],
            Self::Consumer(group) => group.tombstones().into_iter().collect(),
            Self::Streams(group) => group.tombstones(),
        }
    }

    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
            Self::Streams(group) => group.is_empty(),
        }
    }

    /// Kafka's name of the group type.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::Classic(_) => "classic",
            Self::Consumer(_) => "consumer",
            Self::Streams(_) => STREAMS,
        }
    }

    /// Kafka's name of the state.
    pub(crate) fn state_name(&self) -> &'static str {
        match self {
            Self::Classic(group) => group.state.name(),
            Self::Consumer(group) => group.state().name(),
            Self::Streams(group) => group.state().name(),
        }
    }

    /// The protocol type; empty for a group that never had members.
    pub(crate) fn protocol_type(&self) -> KafkaString {
        match self {
            Self::Classic(group) => group.protocol_type.clone().unwrap_or_default(),
            Self::Consumer(_) => KafkaString::from_static(CONSUMER_PROTOCOL_TYPE),
            Self::Streams(_) => KafkaString::from_static(STREAMS),
        }
    }

    /// Whether a member subscribes to the topic or may do so.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(group) => group.is_subscribed_to(topic),
            Self::Consumer(group) => group.is_subscribed_to(topic),
            Self::Streams(group) => group.is_subscribed_to(topic),
        }
    }

    /// Checks which partitions a client may commit offsets for.
    ///
    /// # Errors
    /// If the client is outside a group with members, unknown to the group, or has a wrong epoch.
    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<CommitScope<'_>, ErrorCode> {
        let Committer { member_id, instance_id, epoch, version } = committer;
        match self {
            Self::Classic(group) if version.is_some() => {
                group.validate_offset_commit(epoch, member_id, instance_id).map(|()| CommitScope::All)
            }
            Self::Classic(group) => {
                group.validate_txn_offset_commit(epoch, member_id, instance_id).map(|()| CommitScope::All)
            }
            Self::Consumer(group) => check_consumer_commit(group, committer),
            Self::Streams(group) => check_streams_commit(group, committer),
        }
    }
}

/// A member with an old epoch may have missed a response. It may commit for the partitions that it had before.
fn check_consumer_commit<'a>(
    group: &'a ConsumerGroup,
    committer: Committer<'_>,
) -> Result<CommitScope<'a>, ErrorCode> {
    let Committer { member_id, epoch, version, .. } = committer;
    if committer.may_be_outside(group.is_empty()) {
        return Ok(CommitScope::All);
    }
    let member = group.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
    if version.is_some_and(|version| version < EPOCH_VERSION) && !member.is_classic() {
        return Err(ErrorCode::UnsupportedVersion);
    }
    match epoch.cmp(&member.epoch) {
        std::cmp::Ordering::Equal => Ok(CommitScope::All),
        std::cmp::Ordering::Less => Ok(CommitScope::HeldSince(member, epoch)),
        std::cmp::Ordering::Greater => Err(stale_epoch(member)),
    }
}

/// The same for members of streams groups, whose tasks read partitions.
fn check_streams_commit<'a>(
    group: &'a StreamsGroup,
    committer: Committer<'_>,
) -> Result<CommitScope<'a>, ErrorCode> {
    let Committer { member_id, epoch, version, .. } = committer;
    if committer.may_be_outside(group.is_empty()) {
        return Ok(CommitScope::All);
    }
    let member = group.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
    if version.is_some_and(|version| version < EPOCH_VERSION) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    match epoch.cmp(&member.epoch) {
        std::cmp::Ordering::Equal => Ok(CommitScope::All),
        std::cmp::Ordering::Less => Ok(CommitScope::TasksSince(group, member, epoch)),
        std::cmp::Ordering::Greater => Err(ErrorCode::StaleMemberEpoch),
    }
}

/// The error for a member with a wrong epoch.
pub(crate) fn stale_epoch(member: &ConsumerMember) -> ErrorCode {
    if member.is_classic() { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch }
}

impl CommitScope<'_> {
    /// Checks whether offsets may be committed for a partition.
    ///
    /// # Errors
    /// If the member does not have the partition or got it after the epoch that it names.
    pub(crate) fn check(self, topic: (&str, Uuid), partition: i32) -> Result<(), ErrorCode> {
        let (name, id) = topic;
        let (since, epoch, error) = match self {
            Self::All => return Ok(()),
            Self::HeldSince(member, epoch) => {
                let since = member.assigned.epoch(id, partition);
                (since.or_else(|| member.revoking.epoch(id, partition)), epoch, stale_epoch(member))
            }
            Self::TasksSince(group, member, epoch) => {
                let subtopology = group.subtopology_of(name);
                let since = subtopology.and_then(|subtopology| member.task_epoch(subtopology, partition));
                (since, epoch, ErrorCode::StaleMemberEpoch)
            }
        };
        if since.is_some_and(|since| since <= epoch) { Ok(()) } else { Err(error) }
    }
}
