//! The view that groups have of the cluster: topics, racks and group configurations.

use std::collections::BTreeMap;
use std::fmt;

use ottla_wire::{KafkaString, Uuid};
use xxhash_rust::xxh3::xxh3_64;

/// The first byte of a hash: the version of its format.
const HASH_VERSION: u8 = 0;
/// The most cached hashes; beyond that the cache is cleared.
const HASHES_MAX: usize = 10_000;

/// A topic, as groups need it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupTopic {
    /// Its id.
    pub id: Uuid,
    /// Its name.
    pub name: KafkaString,
    /// How many partitions it has.
    pub partitions: i32,
}

/// Timeouts and intervals of a consumer group or a share group, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConsumerGroupTiming {
    /// A member is removed after this time without a heartbeat.
    pub session_timeout_ms: i32,
    /// Time between two heartbeats of a member.
    pub heartbeat_interval_ms: i32,
    /// Shortest time between two computations of the target assignment.
    pub assignment_interval_ms: i32,
}

/// The configuration of a streams group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamsGroupSettings {
    /// Timeouts and intervals.
    pub timing: ConsumerGroupTiming,
    /// How long a new group waits for more members before it assigns tasks, in milliseconds.
    pub initial_delay_ms: i32,
    /// How many standby replicas each stateful task has.
    pub standby_replicas: i32,
    /// How often members report the offsets of their tasks, in milliseconds.
    pub task_offset_interval_ms: i32,
    /// The lag at which a member counts a warm-up task as ready.
    pub acceptable_recovery_lag: i64,
}

/// The cluster as groups see it. The topics of a view never change: a new metadata image is a new view.
pub trait ClusterView: fmt::Debug + Send + Sync {
    /// Offset of the last metadata record in this view.
    fn version(&self) -> i64;

    /// The topic with this name.
    fn topic(&self, name: &str) -> Option<GroupTopic>;

    /// The topic with this id.
    fn topic_by_id(&self, id: Uuid) -> Option<GroupTopic>;

    /// The racks of the brokers that have a replica of a partition, without brokers that have no rack.
    fn racks(&self, topic: Uuid, partition: i32) -> Vec<KafkaString>;

    /// The effective configuration of a consumer group.
    fn consumer_group_timing(&self, group: &str) -> ConsumerGroupTiming;

    /// The effective configuration of a share group.
    fn share_group_timing(&self, group: &str) -> ConsumerGroupTiming;

    /// The effective configuration of a streams group.
    fn streams_group_settings(&self, group: &str) -> StreamsGroupSettings;

    /// Whether `metadata.version` ensures that every coordinator knows static members of streams groups.
    fn has_static_streams_members(&self) -> bool {
        true
    }
}

/// The topics that a metadata update changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicChanges {
    /// Names of created, changed and deleted topics.
    pub names: Vec<KafkaString>,
    /// Whether any was created.
    pub has_new: bool,
}

/// Cached hashes of topics. While the hash over its topics stays the same, a group needs no new assignment.
#[derive(Debug, Default)]
pub(crate) struct TopicHashes(BTreeMap<KafkaString, i64>);

impl TopicHashes {
    pub(crate) fn forget(&mut self, names: &[KafkaString]) {
        for name in names {
            self.0.remove(name);
        }
    }

    /// The hash over those of the topics that exist; 0 if none does. `names` must be sorted.
    pub(crate) fn of_all<'a>(
        &mut self,
        cluster: &dyn ClusterView,
        names: impl Iterator<Item = &'a KafkaString>,
    ) -> i64 {
        let mut bytes = Vec::new();
        for name in names {
            if let Some(hash) = self.of(cluster, name) {
                bytes.extend(hash.to_le_bytes());
            }
        }
        if bytes.is_empty() { 0 } else { xxh3_64(&bytes) as i64 }
    }

    fn of(&mut self, cluster: &dyn ClusterView, name: &KafkaString) -> Option<i64> {
        if let Some(hash) = self.0.get(name) {
            return Some(*hash);
        }
        let topic = cluster.topic(name)?;
        let hash = hash_of(cluster, &topic);
        if self.0.len() >= HASHES_MAX {
            self.0.clear();
        }
        self.0.insert(topic.name, hash);
        Some(hash)
    }
}

/// The hash that Kafka stores in its records: over id, name, partitions and racks.
fn hash_of(cluster: &dyn ClusterView, topic: &GroupTopic) -> i64 {
    let mut bytes = vec![HASH_VERSION];
    // Kafka hashes numbers in little-endian order.
    let (most, least) = topic.id.0.split_at(8);
    bytes.extend(most.iter().rev().chain(least.iter().rev()));
    put_text(&mut bytes, &topic.name);
    bytes.extend(topic.partitions.to_le_bytes());
    for partition in 0..topic.partitions {
        bytes.extend(partition.to_le_bytes());
        let mut racks = cluster.racks(topic.id, partition);
        racks.sort();
        for rack in racks {
            bytes.extend((rack.encode_utf16().count() as i32).to_le_bytes());
            put_text(&mut bytes, &rack);
        }
    }
    xxh3_64(&bytes) as i64
}

/// Appends a string as Kafka hashes it: UTF-16 code units, then their number.
fn put_text(bytes: &mut Vec<u8>, text: &str) {
    let start = bytes.len();
    bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    let units = (bytes.len() - start) / 2;
    bytes.extend((units as i32).to_le_bytes());
}

/// A fixed view for tests and simulators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FixedCluster {
    /// Offset of the last metadata record.
    pub version: i64,
    /// Its topics, by name.
    pub topics: BTreeMap<KafkaString, GroupTopic>,
    /// The racks of the partitions; partition `n` has the entry `n` modulo their number.
    pub racks: Vec<Vec<KafkaString>>,
    /// The timing of all groups.
    pub timing: ConsumerGroupTiming,
}

impl FixedCluster {
    /// Without topics.
    pub fn new(timing: ConsumerGroupTiming) -> Self {
        Self { version: 0, topics: BTreeMap::new(), racks: Vec::new(), timing }
    }

    /// Adds a topic or replaces the one with the same name.
    pub fn put_topic(&mut self, name: &str, id: Uuid, partitions: i32) {
        let topic = GroupTopic { id, name: name.into(), partitions };
        self.topics.insert(topic.name.clone(), topic);
        self.version += 1;
    }
}

impl ClusterView for FixedCluster {
    fn version(&self) -> i64 {
        self.version
    }

    fn topic(&self, name: &str) -> Option<GroupTopic> {
        self.topics.get(name).cloned()
    }

    fn topic_by_id(&self, id: Uuid) -> Option<GroupTopic> {
        self.topics.values().find(|topic| topic.id == id).cloned()
    }

    fn racks(&self, _topic: Uuid, partition: i32) -> Vec<KafkaString> {
        let index = partition as usize % self.racks.len().max(1);
        self.racks.get(index).cloned().unwrap_or_default()
    }

    fn consumer_group_timing(&self, _group: &str) -> ConsumerGroupTiming {
        self.timing
    }

    fn share_group_timing(&self, _group: &str) -> ConsumerGroupTiming {
        self.timing
    }

    fn streams_group_settings(&self, _group: &str) -> StreamsGroupSettings {
        StreamsGroupSettings {
            timing: self.timing,
            initial_delay_ms: 0,
            standby_replicas: 0,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_hashes_match_kafka() {
        let timing = ConsumerGroupTiming {
            session_timeout_ms: 0,
            heartbeat_interval_ms: 0,
            assignment_interval_ms: 0,
        };
        let mut cluster = FixedCluster::new(timing);
        cluster.put_topic("ab", Uuid::from_halves(1, 2), 2);
        cluster.racks = vec![vec!["r1".into()], vec!["r22".into(), "r1".into()]];
        let topic = cluster.topic("ab").unwrap();
        assert_eq!(hash_of(&cluster, &topic), -9_202_622_612_499_488_370);
        let mut hashes = TopicHashes::default();
        hashes.0.insert("ab".into(), -9_202_622_612_499_488_370);
        hashes.0.insert("b".into(), 7);
        let names = ["ab".into(), "absent".into(), "b".into()];
        assert_eq!(hashes.of_all(&cluster, names.iter()), 5_214_565_920_967_065_782);
        assert_eq!(hashes.of_all(&cluster, [].iter()), 0);
    }
}
