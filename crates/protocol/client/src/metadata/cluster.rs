//! A client's view of the cluster.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_record::LeaderEpoch;
use ottla_wire::{ErrorCode, ErrorKind, KafkaString, Uuid};

use crate::config::Address;

/// A snapshot of the cluster's metadata: its nodes, and the topics that the client has asked for.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    /// The cluster id, if a node has returned it.
    pub cluster_id: Option<String>,
    /// The node that accepts requests for the controller, if a node has returned it.
    pub controller: Option<i32>,
    /// The live nodes, by id.
    pub brokers: BTreeMap<i32, Broker>,
    pub(super) topics: HashMap<KafkaString, Arc<TopicMetadata>>,
    pub(super) names: HashMap<Uuid, KafkaString>,
    /// Increases with each change of this client's view; 0 before the first metadata.
    pub version: u64,
}

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    /// Its id.
    pub id: i32,
    /// Its address.
    pub address: Address,
    /// Its rack, if it has one.
    pub rack: Option<String>,
}

/// The metadata of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMetadata {
    /// Its name.
    pub name: KafkaString,
    /// Its id; zero if nodes do not return it.
    pub id: Uuid,
    /// Whether it is an internal topic.
    pub is_internal: bool,
    /// Its error, if there is one; then there are no partitions.
    pub error: ErrorCode,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionMetadata>,
}

/// The metadata of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// Its number within the topic.
    pub index: i32,
    /// Its leader, if there is one.
    pub leader: Option<i32>,
    /// The leader epoch; -1 if nodes do not return it, or not reliably.
    pub leader_epoch: LeaderEpoch,
    /// Its replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Its in-sync replicas.
    pub in_sync: Vec<i32>,
    /// Its offline replicas.
    pub offline: Vec<i32>,
    /// Its error, such as a missing leader.
    pub error: ErrorCode,
}

impl Cluster {
    /// The metadata of a topic.
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicMetadata>> {
        self.topics.get(name)
    }

    /// The metadata of the topic with this id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicMetadata>> {
        self.names.get(&id).and_then(|name| self.topics.get(name))
    }

    /// All known topics without an error, in any order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicMetadata>> {
        self.topics.values().filter(|topic| topic.error == ErrorCode::None)
    }

    /// The metadata of a partition.
    pub fn partition(&self, topic: &str, index: i32) -> Option<&PartitionMetadata> {
        self.topic(topic)?.partition(index)
    }

    /// Whether something is missing that may exist soon, such as a leader or a topic that is being created.
    pub(super) fn lacks_something(&self) -> bool {
        let may_come = |error: ErrorCode| error.kind() == ErrorKind::StaleMetadata;
        self.topics.values().any(|topic| {
            may_come(topic.error) || topic.partitions.iter().any(|partition| may_come(partition.error))
        })
    }

    /// The leader of a partition, if it is known and alive.
    pub fn leader(&self, topic: &str, index: i32) -> Option<&Broker> {
        self.brokers.get(&self.partition(topic, index)?.leader?)
    }
}

impl TopicMetadata {
    /// The metadata of a partition.
    pub fn partition(&self, index: i32) -> Option<&PartitionMetadata> {
        let position = self.partitions.binary_search_by_key(&index, |partition| partition.index).ok()?;
        self.partitions.get(position)
    }
}
