//! Sets of partitions, and the partitions that a member owns.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;
use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::group::consumer_group_current_member_assignment::TopicPartitions;

/// Partitions by topic id. Each topic has at least one.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// The partitions of a member, each with the member epoch in which it was assigned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OwnedPartitions(BTreeMap<Uuid, BTreeMap<i32, i32>>);

impl OwnedPartitions {
    /// Partitions that were all assigned in `epoch`.
    pub(crate) fn given(partitions: &Partitions, epoch: i32) -> Self {
        let mut owned = Self::default();
        for (&topic, partitions) in partitions {
            partitions.iter().for_each(|&partition| owned.insert(topic, partition, epoch));
        }
        owned
    }

    /// Reads partitions from a record. Old records have no epochs; `epoch` is used then.
    pub(crate) fn from_record(topics: &[TopicPartitions], epoch: i32) -> Self {
        let mut owned = Self::default();
        for topic in topics {
            let epochs = topic.assignment_epochs.as_ref();
            let epochs = epochs.filter(|epochs| epochs.len() == topic.partitions.len());
            for (index, &partition) in topic.partitions.iter().enumerate() {
                let epoch = epochs.map_or_else(|| epoch.max(0), |epochs| epochs[index]);
                owned.insert(topic.topic_id, partition, epoch);
            }
        }
        owned
    }

    pub(crate) fn to_record(&self) -> Vec<TopicPartitions> {
        let topics = self.0.iter().map(|(&topic_id, partitions)| TopicPartitions {
            topic_id,
            partitions: partitions.keys().copied().collect(),
            assignment_epochs: Some(partitions.values().copied().collect()),
            ..TopicPartitions::default()
        });
        topics.collect()
    }

    /// The member epoch in which a partition was assigned; none if the member does not have it.
    pub fn epoch(&self, topic: Uuid, partition: i32) -> Option<i32> {
        self.0.get(&topic)?.get(&partition).copied()
    }

    /// Whether the member has the partition.
    pub fn contains(&self, topic: Uuid, partition: i32) -> bool {
        self.epoch(topic, partition).is_some()
    }

    /// Whether there are no partitions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All partitions.
    pub fn iter(&self) -> impl Iterator<Item = (Uuid, i32)> {
        self.0
            .iter()
            .flat_map(|(&topic, partitions)| partitions.keys().map(move |&partition| (topic, partition)))
    }

    /// The partition numbers of each topic.
    pub fn by_topic(&self) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
        self.0.iter().map(|(&topic, partitions)| (topic, partitions.keys().copied().collect()))
    }

    pub(crate) fn insert(&mut self, topic: Uuid, partition: i32, epoch: i32) {
        self.0.entry(topic).or_default().insert(partition, epoch);
    }

    /// Splits the partitions into those that may stay and the others.
    pub(crate) fn split(&self, stays: impl Fn(Uuid, i32) -> bool) -> (Self, Self) {
        let (mut staying, mut others) = (Self::default(), Self::default());
        for (&topic, partitions) in &self.0 {
            for (&partition, &epoch) in partitions {
                let part = if stays(topic, partition) { &mut staying } else { &mut others };
                part.insert(topic, partition, epoch);
            }
        }
        (staying, others)
    }

    /// Adds all partitions of `others`.
    pub(crate) fn extend(&mut self, others: Self) {
        for (topic, partitions) in others.0 {
            self.0.entry(topic).or_default().extend(partitions);
        }
    }

    /// The same partitions, assigned before any epoch.
    pub(crate) fn without_epochs(mut self) -> Self {
        self.0.values_mut().flat_map(BTreeMap::values_mut).for_each(|epoch| *epoch = 0);
        self
    }

    /// Whether the client reports any of these partitions as owned.
    pub(crate) fn intersects(&self, reported: &[RequestTopicPartitions]) -> bool {
        any_reported(reported, |topic, partition| self.contains(topic, partition))
    }

    /// Whether all partitions that the client reports as owned are among these.
    pub(crate) fn includes(&self, reported: &[RequestTopicPartitions]) -> bool {
        !any_reported(reported, |topic, partition| !self.contains(topic, partition))
    }
}

fn any_reported(reported: &[RequestTopicPartitions], is_meant: impl Fn(Uuid, i32) -> bool) -> bool {
    reported.iter().any(|topic| topic.partitions.iter().any(|&partition| is_meant(topic.topic_id, partition)))
}
