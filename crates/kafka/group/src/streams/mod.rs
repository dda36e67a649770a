//! Streams groups, whose members are threads of a Kafka Streams application and whose tasks the coordinator assigns (KIP-1071).
//!
//! Members send the topology of the application. The coordinator finds the internal topics that are missing, and once all exist,
//! the number of tasks. From then on a streams group works as a consumer group does, with tasks instead of partitions.
//!
//! State that must survive changes only through records. A [`StreamsUpdate`] decides on copies; [`replay`] applies its records,
//! and the next update sees the result.

mod assign;
mod describe;
mod heartbeat;
mod member;
mod reconcile;
mod records;
mod replay;
mod tasks;
mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::api::streams_group_describe::TaskOffset;
use ottla_wire::group::streams_group_topology::StreamsGroupTopologyValue;

pub(crate) use heartbeat::StreamsUpdate;
pub(crate) use member::AWAY;
pub use member::{QueryEndpoint, StreamsMember, StreamsMemberState};
pub use tasks::{TaskIds, Tasks};

use topology::{ConfiguredTopology, required_topics, sources};

/// The epoch of a new group and of its empty target assignment.
const FIRST_EPOCH: i32 = 1;

/// State of a streams group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamsGroupState {
    /// No members; it may have committed offsets.
    Empty,
    /// Topics that the topology needs are missing or have a wrong number of partitions.
    NotReady,
    /// The target assignment is older than the group epoch.
    Assigning,
    /// Members are on their way to the target assignment.
    Reconciling,
    /// All members have their target assignments.
    Stable,
}

impl StreamsGroupState {
    /// Kafka's name of the state.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// A group epoch and the inputs of its assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GroupEpoch {
    number: i32,
    /// Hash over the topics of the topology.
    metadata_hash: i64,
    /// The epoch of the topology that can run with these topics; -1 for none.
    validated_topology_epoch: i32,
    /// Configuration of the assignor.
    assignment_configs: BTreeMap<KafkaString, KafkaString>,
}

/// A streams group.
#[derive(Debug, Clone)]
pub struct StreamsGroup {
    /// Its id.
    pub id: KafkaString,
    epoch: GroupEpoch,
    /// The epoch for which the target assignment was computed.
    pub target_epoch: i32,
    /// When the target assignment was computed; 0 if unknown.
    target_timestamp: Timestamp,
    topology: Option<StreamsGroupTopologyValue>,
    members: BTreeMap<KafkaString, StreamsMember>,
    targets: BTreeMap<KafkaString, Tasks>,
    /// The topology, configured for the existing topics. Like all fields below, it is not stored in records.
    configured: Option<Arc<ConfiguredTopology>>,
    /// The epoch in which the hash was last compared with the topics; none if topics have changed since.
    checked_epoch: Option<i32>,
    /// Increases when the query endpoints or their partitions change.
    endpoint_epoch: i32,
    /// The member that has asked the whole application to shut down.
    shutdown_requester: Option<KafkaString>,
    /// What members have reported of their changelogs, for descriptions of the group.
    task_offsets: BTreeMap<KafkaString, TaskOffsets>,
}

/// The last reports of a member.
#[derive(Debug, Clone, Default)]
struct TaskOffsets {
    restored: Vec<TaskOffset>,
    ends: Vec<TaskOffset>,
}

impl StreamsGroup {
    /// Creates a group without members.
    pub(crate) fn new(id: KafkaString) -> Self {
        Self {
            id,
            epoch: GroupEpoch {
                number: FIRST_EPOCH,
                metadata_hash: 0,
                validated_topology_epoch: 0,
                assignment_configs: BTreeMap::new(),
            },
            target_epoch: FIRST_EPOCH,
            target_timestamp: Timestamp(0),
            topology: None,
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
            configured: None,
            checked_epoch: None,
            endpoint_epoch: 0,
            shutdown_requester: None,
            task_offsets: BTreeMap::new(),
        }
    }

    /// The group epoch, which increases when a new assignment is needed.
    pub fn epoch(&self) -> i32 {
        self.epoch.number
    }

    /// The member with this id.
    pub fn member(&self, id: &str) -> Option<&StreamsMember> {
        self.members.get(id)
    }

    /// The member with this instance id.
    fn static_member(&self, instance_id: &KafkaString) -> Option<&StreamsMember> {
        self.members().find(|member| member.instance_id.as_ref() == Some(instance_id))
    }

    /// The members, by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &StreamsMember> {
        self.members.values()
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The state of the group.
    pub fn state(&self) -> StreamsGroupState {
        let topology_epoch = self.topology.as_ref().map(|topology| topology.epoch);
        if self.members.is_empty() {
            StreamsGroupState::Empty
        } else if topology_epoch != Some(self.epoch.validated_topology_epoch) {
            StreamsGroupState::NotReady
        } else if self.epoch.number > self.target_epoch {
            StreamsGroupState::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch)) {
            StreamsGroupState::Stable
        } else {
            StreamsGroupState::Reconciling
        }
    }

    /// Whether the topology reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.subtopology_of(topic).is_some()
    }

    /// The subtopology that reads a topic.
    pub(crate) fn subtopology_of(&self, topic: &str) -> Option<&KafkaString> {
        let parts = self.topology.as_ref()?.subtopologies.iter();
        let mut readers = parts.filter(|part| sources(part).any(|source| source.as_str() == topic));
        readers.next().map(|part| &part.subtopology_id)
    }

    /// Topics have changed: the next heartbeat compares the hash.
    pub(crate) fn note_topics_changed(&mut self, changed: &BTreeSet<&KafkaString>) {
        let required = self.topology.as_ref().map(required_topics).unwrap_or_default();
        if !required.is_disjoint(changed) {
            self.checked_epoch = None;
        }
    }

    /// Checks the invariants.
    pub(crate) fn check(&self) {
        for (id, member) in &self.members {
            assert_eq!(*id, member.id, "members by their ids");
            let must_revoke = member.state == StreamsMemberState::UnrevokedTasks;
            assert!(!must_revoke || !member.revoking.is_empty(), "{id} waits for nothing");
            assert!(member.epoch <= self.epoch.number, "{id} is ahead of its group");
        }
        let stranger = self.targets.keys().find(|member| !self.members.contains_key(*member));
        assert_eq!(stranger, None, "{}: only members have targets", self.id);
    }
}
