//! Share groups, whose members share partitions and acknowledge each record (KIP-932).
//!
//! The coordinator assigns each partition to one or more members, so no member has to revoke a partition before another gets it.
//! A partition is assigned only once the share coordinator stores the state of its records: see [`ShareStates`].
//!
//! Only records change a group. A [`ShareUpdate`] decides on copies; [`replay`] applies its records, and the next update sees the
//! result.

mod assign;
mod heartbeat;
mod records;
mod replay;
mod states;

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::Timestamp;
use ottla_wire::api::share_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_wire::{KafkaString, Uuid};

use crate::cluster::ClusterView;
use crate::consumer::Partitions;
use crate::java::timeline_place;

pub(crate) use heartbeat::ShareUpdate;
pub(crate) use states::ShareStates;

/// The epoch of a new group and of its empty target assignment.
const FIRST_EPOCH: i32 = 1;

/// The only assignor of share groups.
const ASSIGNOR: &str = "simple";

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMember {
    /// The id, which the client generates.
    pub id: KafkaString,
    /// The group epoch that the member has reached.
    pub epoch: i32,
    /// The epoch before, which the client may still have if it missed a response.
    pub previous_epoch: i32,
    /// The client's rack.
    pub rack_id: Option<KafkaString>,
    /// Its client id.
    pub client_id: KafkaString,
    /// The client's address.
    pub client_host: KafkaString,
    /// Topics that it subscribes to.
    pub topics: BTreeSet<KafkaString>,
    /// Partitions that it fetches from.
    pub assigned: Partitions,
}

impl ShareMember {
    fn new(id: KafkaString) -> Self {
        Self {
            id,
            epoch: 0,
            previous_epoch: -1,
            rack_id: None,
            client_id: KafkaString::EMPTY,
            client_host: KafkaString::EMPTY,
            topics: BTreeSet::new(),
            assigned: Partitions::new(),
        }
    }
}

/// A share group.
#[derive(Debug, Clone)]
pub struct ShareGroup {
    /// Its id.
    pub id: KafkaString,
    /// The group epoch, which increases when a new assignment is needed.
    pub epoch: i32,
    /// Hash over the subscribed topics in this epoch.
    metadata_hash: i64,
    /// The epoch for which the target assignment was computed.
    pub target_epoch: i32,
    /// When the target assignment was computed; 0 if unknown.
    target_timestamp: Timestamp,
    members: BTreeMap<KafkaString, ShareMember>,
    targets: BTreeMap<KafkaString, Partitions>,
    pub(crate) states: ShareStates,
    /// The epoch in which the hash was last compared with the topics; none if topics have changed since. Not stored in records.
    checked_epoch: Option<i32>,
}

impl ShareGroup {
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
            states: ShareStates::default(),
            checked_epoch: None,
        }
    }

    /// The member with this id.
    pub fn member(&self, id: &str) -> Option<&ShareMember> {
        self.members.get(id)
    }

    /// The members, by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &ShareMember> {
        self.members.values()
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Kafka's name of the group's state.
    pub fn state_name(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    /// Partitions whose state the share coordinator stores, and which may be assigned.
    pub fn initialized(&self) -> Partitions {
        self.states.initialized()
    }

    /// Topics have changed: the next heartbeat compares the hash.
    pub(crate) fn note_topics_changed(&mut self, changed: &BTreeSet<&KafkaString>) {
        if self.members().any(|member| member.topics.iter().any(|topic| changed.contains(topic))) {
            self.checked_epoch = None;
        }
    }

    /// The hash was compared with the topics for this epoch, whose record may still be in flight.
    pub(crate) fn note_topics_checked(&mut self, epoch: i32) {
        self.checked_epoch = Some(epoch);
    }

    /// The group and its members for ShareGroupDescribe.
    pub(crate) fn described(&self, cluster: &dyn ClusterView) -> DescribedGroup {
        let mut members: Vec<&ShareMember> = self.members().collect();
        members.sort_by_cached_key(|member| timeline_place(&member.id, self.members.len()));
        let member = |member: &ShareMember| Member {
            member_id: member.id.clone(),
            rack_id: member.rack_id.clone(),
            member_epoch: member.epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.topics.iter().cloned().collect(),
            assignment: named(cluster, &member.assigned),
            ..Member::default()
        };
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: KafkaString::from_static(self.state_name()),
            group_epoch: self.epoch,
            assignment_epoch: self.target_epoch,
            assignor_name: KafkaString::from_static(ASSIGNOR),
            members: members.into_iter().map(member).collect(),
            ..DescribedGroup::default()
        }
    }

    /// Checks the invariants.
    pub(crate) fn check(&self) {
        for (id, member) in &self.members {
            assert_eq!(*id, member.id, "members by their ids");
            assert!(
                member.assigned.values().all(|partitions| !partitions.is_empty()),
                "{id}: a topic has partitions"
            );
        }
    }
}

/// An assignment with topic names. Deleted topics are left out.
fn named(cluster: &dyn ClusterView, partitions: &Partitions) -> Assignment {
    let topic = |(&topic_id, partitions): (&Uuid, &BTreeSet<i32>)| {
        let topic_name = cluster.topic_by_id(topic_id)?.name;
        let partitions = partitions.iter().copied().collect();
        Some(TopicPartitions { topic_id, topic_name, partitions, ..TopicPartitions::default() })
    };
    Assignment { topic_partitions: partitions.iter().filter_map(topic).collect(), ..Assignment::default() }
}
