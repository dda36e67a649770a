//! Consumer groups, whose partitions the coordinator assigns (KIP-848).
//!
//! The epoch of a group increases when the subscriptions of its members or their topics change. Then a target assignment is
//! computed. Each heartbeat brings a member closer to its target: it revokes partitions that it must give up, then gets those
//! that others have revoked.
//!
//! Only records change a group. A [`ConsumerUpdate`] decides on copies and its records are written at once; [`replay`] applies
//! them, and the next update sees the result.

mod check;
mod classic;
mod convert;
mod describe;
mod expression;
mod fence;
mod heartbeat;
mod member;
mod partitions;
mod reconcile;
mod records;
mod replay;
mod resolve;
mod subscriptions;
mod target;
mod update;

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::Timestamp;
use ottla_wire::{KafkaString, Uuid};

pub(crate) use convert::{Downgrade, Upgrade};
pub(crate) use member::AWAY;
pub use member::{ConsumerMember, MemberState};
pub use partitions::{OwnedPartitions, Partitions};
pub use resolve::{ExpressionsToResolve, ResolvedExpressions, TopicFilter};
pub(crate) use subscriptions::Subscriptions;
pub(crate) use update::{ConsumerUpdate, Plan, Refusal, TimerChange};

/// The epoch of a new group and of its empty target assignment.
const FIRST_EPOCH: i32 = 1;

/// State of a consumer group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumerGroupState {
    /// No members; it may have committed offsets.
    Empty,
    /// The target assignment is older than the group epoch.
    Assigning,
    /// Members are on their way to the target assignment.
    Reconciling,
    /// All members have their target assignments.
    Stable,
}

impl ConsumerGroupState {
    /// Kafka's name of the state.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// The topics that a regular expression matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResolvedExpression {
    pub(crate) topics: BTreeSet<KafkaString>,
    /// The version of the metadata that was searched.
    pub(crate) version: i64,
    /// The time of the search.
    pub(crate) timestamp: Timestamp,
}

/// A consumer group.
#[derive(Debug, Clone)]
pub struct ConsumerGroup {
    /// Its id.
    pub id: KafkaString,
    /// The group epoch, which increases when a new assignment is needed.
    pub epoch: i32,
    /// Hash over the subscribed topics in this epoch.
    pub(crate) metadata_hash: i64,
    /// The epoch for which the target assignment was computed.
    pub target_epoch: i32,
    /// When the target assignment was computed; 0 if unknown.
    target_timestamp: Timestamp,
    members: BTreeMap<KafkaString, ConsumerMember>,
    targets: BTreeMap<KafkaString, Partitions>,
    /// Member ids by instance id.
    static_members: BTreeMap<KafkaString, KafkaString>,
    /// The owner of each partition. A member stays the owner until it has revoked the partition.
    owners: BTreeMap<Uuid, BTreeMap<i32, KafkaString>>,
    subscriptions: Subscriptions,
    expressions: BTreeMap<KafkaString, ResolvedExpression>,
    /// How many members use the classic protocol.
    classic_members: usize,
    /// Whether there is a record with the partitions of topics, as releases before 4.1 write.
    has_partition_metadata: bool,
    /// The epoch in which the hash was last compared with the topics; none if topics have changed since. Not stored in records.
    checked_epoch: Option<i32>,
}

impl ConsumerGroup {
    /// Creates a group without members.
    pub(crate) fn new(id: KafkaString) -> Self {
        Self {
            id,
            epoch: FIRST_EPOCH,
            metadata_hash: 0,
            target_epoch: FIRST_EPOCH,
            target_timestamp: Timestamp(0),
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
            static_members: BTreeMap::new(),
            owners: BTreeMap::new(),
            subscriptions: Subscriptions::default(),
            expressions: BTreeMap::new(),
            classic_members: 0,
            has_partition_metadata: false,
            checked_epoch: None,
        }
    }

    /// The member with this id.
    pub fn member(&self, id: &str) -> Option<&ConsumerMember> {
        self.members.get(id)
    }

    /// The members, by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &ConsumerMember> {
        self.members.values()
    }

    /// The target assignment of a member.
    pub fn target(&self, member: &str) -> Option<&Partitions> {
        self.targets.get(member)
    }

    /// The member that owns a partition and may consume it.
    pub fn owner(&self, topic: Uuid, partition: i32) -> Option<&KafkaString> {
        self.owners.get(&topic)?.get(&partition)
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The state of the group.
    pub fn state(&self) -> ConsumerGroupState {
        if self.members.is_empty() {
            ConsumerGroupState::Empty
        } else if self.epoch > self.target_epoch {
            ConsumerGroupState::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch)) {
            ConsumerGroupState::Stable
        } else {
            ConsumerGroupState::Reconciling
        }
    }

    /// The member with this instance id.
    pub(crate) fn static_member(&self, instance_id: &str) -> Option<&ConsumerMember> {
        self.members.get(self.static_members.get(instance_id)?)
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.subscriptions.has_topic(topic)
    }

    /// Topics have changed. If members subscribe to one of them, the next heartbeat compares the hash.
    pub(crate) fn note_topics_changed(&mut self, changed: &BTreeSet<&KafkaString>) {
        if self.subscriptions.has_any(changed) {
            self.checked_epoch = None;
        }
    }

    /// The hash was compared with the topics for this epoch, whose record may still be in flight.
    pub(crate) fn note_topics_checked(&mut self, epoch: i32) {
        self.checked_epoch = Some(epoch);
    }

    /// Whether the hash must be compared with the topics: they have changed, or the record of the last comparison was not
    /// written.
    fn must_check_topics(&self) -> bool {
        self.checked_epoch.is_none_or(|epoch| self.epoch < epoch)
    }
}
