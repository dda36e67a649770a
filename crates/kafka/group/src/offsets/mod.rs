//! Committed offsets.

mod pending;

use std::collections::BTreeMap;

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::group::offset_commit::OffsetCommitValue;
use ottla_wire::{KafkaString, Uuid};

pub(crate) use pending::PendingOffsets;

/// A committed offset.
#[derive(Debug, Clone, PartialEq)]
pub struct OffsetAndMetadata {
    /// Offset of its record in the log; [`Offset::NONE`] before it is written.
    pub record_offset: Offset,
    /// The next offset that the group will read.
    pub committed_offset: Offset,
    /// Leader epoch of the last record that the group has read, or [`LeaderEpoch::NONE`].
    pub leader_epoch: LeaderEpoch,
    /// The client's metadata.
    pub metadata: KafkaString,
    /// When it was committed.
    pub commit_timestamp: Timestamp,
    /// When it expires, if the client has set a time.
    pub expire_timestamp: Option<Timestamp>,
    /// Id of the topic, or zero if unknown.
    pub topic_id: Uuid,
}

impl OffsetAndMetadata {
    pub(crate) fn from_record(record_offset: Offset, value: OffsetCommitValue) -> Self {
        let expires = value.expire_timestamp != -1;
        Self {
            record_offset,
            committed_offset: Offset(value.offset),
            leader_epoch: LeaderEpoch(value.leader_epoch),
            metadata: value.metadata.detach(),
            commit_timestamp: Timestamp(value.commit_timestamp),
            expire_timestamp: expires.then_some(Timestamp(value.expire_timestamp)),
            topic_id: value.topic_id,
        }
    }

    /// Whether it was committed for another topic with the same name.
    pub(crate) fn is_of_another(&self, topic_id: Uuid) -> bool {
        !self.topic_id.is_zero() && !topic_id.is_zero() && self.topic_id != topic_id
    }
}

/// The offsets of a topic, by partition.
pub(crate) type PartitionOffsets = BTreeMap<i32, OffsetAndMetadata>;
/// The offsets of a group, by topic.
pub(crate) type TopicOffsets = BTreeMap<KafkaString, PartitionOffsets>;

/// Committed offsets by group, topic and partition. There are no empty entries.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Offsets(BTreeMap<KafkaString, TopicOffsets>);

impl Offsets {
    /// The offset that a group has committed for a partition.
    pub fn find(&self, group: &str, topic: &str, partition: i32) -> Option<&OffsetAndMetadata> {
        self.0.get(group)?.get(topic)?.get(&partition)
    }

    pub(crate) fn of_group(&self, group: &str) -> Option<&TopicOffsets> {
        self.0.get(group)
    }

    /// All offsets: group, topic, partition, offset.
    pub fn iter(&self) -> impl Iterator<Item = (&KafkaString, &KafkaString, i32, &OffsetAndMetadata)> {
        self.0.iter().flat_map(|(group, topics)| {
            topics.iter().flat_map(move |(topic, partitions)| {
                partitions.iter().map(move |(partition, offset)| (group, topic, *partition, offset))
            })
        })
    }

    /// Like [`iter`](Self::iter), for the topics that are keys of `names`. It visits no offsets of other topics.
    pub(crate) fn of_topics<'a, V>(
        &'a self,
        names: &'a BTreeMap<&KafkaString, V>,
    ) -> impl Iterator<Item = (&'a KafkaString, &'a KafkaString, i32, &'a OffsetAndMetadata)> {
        self.0.iter().flat_map(move |(group, topics)| {
            let found: Vec<_> = if names.len() < topics.len() {
                names.keys().filter_map(|name| topics.get_key_value(*name)).collect()
            } else {
                topics.iter().filter(|(topic, _)| names.contains_key(topic)).collect()
            };
            found.into_iter().flat_map(move |(topic, partitions)| {
                partitions.iter().map(move |(partition, offset)| (group, topic, *partition, offset))
            })
        })
    }

    pub(crate) fn put(
        &mut self,
        group: &KafkaString,
        topic: &KafkaString,
        partition: i32,
        offset: OffsetAndMetadata,
    ) {
        entry(entry(&mut self.0, group), topic).insert(partition, offset);
    }

    pub(crate) fn remove(&mut self, group: &str, topic: &str, partition: i32) {
        let Some(topics) = self.0.get_mut(group) else { return };
        let Some(partitions) = topics.get_mut(topic) else { return };
        partitions.remove(&partition);
        if partitions.is_empty() {
            topics.remove(topic);
        }
        if topics.is_empty() {
            self.0.remove(group);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn check(&self) {
        for (group, topics) in &self.0 {
            assert!(!topics.is_empty(), "{group} is listed without offsets");
            assert!(topics.values().all(|partitions| !partitions.is_empty()), "{group} lists an empty topic");
        }
    }
}

/// The entry of `key`. The key is copied out of the request's buffer only if the entry is new.
fn entry<'a, V: Default>(map: &'a mut BTreeMap<KafkaString, V>, key: &KafkaString) -> &'a mut V {
    if !map.contains_key(key) {
        map.insert(key.detach(), V::default());
    }
    map.entry(key.clone()).or_default()
}
