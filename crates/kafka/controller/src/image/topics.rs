//! Topics and their partitions.

use std::sync::Arc;

use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::clear_elr::ClearElrRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::partition_change::PartitionChangeRecord;
use ottla_wire::metadata::topic::TopicRecord;
use ottla_wire::{KafkaString, Uuid};

use super::error::ReplayError;
use super::partition::PartitionRegistration;
use super::shared_map::SharedMap;
use crate::features::MetadataVersion;
use crate::outcome::VersionedRecord;

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImage {
    /// Its name.
    pub name: KafkaString,
    /// Its id.
    pub id: Uuid,
    /// Its partitions by number. In a log of Kafka they are numbered from 0 without gaps.
    pub partitions: SharedMap<i32, Arc<PartitionRegistration>>,
}

/// All topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicsImage {
    by_id: SharedMap<Uuid, Arc<TopicImage>>,
    by_name: SharedMap<KafkaString, Arc<TopicImage>>,
}

impl TopicsImage {
    /// The topic with this id.
    pub fn topic(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.by_id.get(&id)
    }

    /// The topic with this name.
    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_name.get(name)
    }

    /// The id of the topic with this name.
    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.by_name.get(name).map(|topic| topic.id)
    }

    /// A partition.
    pub fn partition(&self, topic: Uuid, partition: i32) -> Option<&Arc<PartitionRegistration>> {
        self.by_id.get(&topic)?.partitions.get(&partition)
    }

    /// All topics, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.values()
    }

    /// The topics from a name on, sorted by name; for responses with several pages.
    pub fn iter_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Arc<TopicImage>> {
        let from = (std::ops::Bound::Included(name), std::ops::Bound::Unbounded);
        self.by_name.range::<str, _>(from).map(|(_, topic)| topic)
    }

    /// Number of topics.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are no topics.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) fn replay_topic(&mut self, record: &TopicRecord) -> Result<(), ReplayError> {
        let exists = |name: &str, existing| ReplayError::TopicExists {
            name: name.to_owned(),
            existing,
            id: record.topic_id,
        };
        if let Some(existing) = self.topic_id(&record.name) {
            return Err(exists(&record.name, existing));
        }
        if let Some(topic) = self.by_id.get(&record.topic_id) {
            return Err(exists(&topic.name, topic.id));
        }
        self.put(TopicImage {
            name: record.name.detach(),
            id: record.topic_id,
            partitions: SharedMap::default(),
        });
        Ok(())
    }

    /// Removes the topic and returns its name.
    pub(super) fn replay_remove(&mut self, id: Uuid) -> Result<KafkaString, ReplayError> {
        let name = self.known(id)?.name.clone();
        self.by_id.remove(&id);
        self.by_name.remove(&name);
        Ok(name)
    }

    pub(super) fn replay_partition(&mut self, record: &PartitionRecord) -> Result<(), ReplayError> {
        let registration = PartitionRegistration::from_record(record)?;
        self.put_partition(record.topic_id, record.partition_id, registration)
    }

    pub(super) fn replay_change(&mut self, record: &PartitionChangeRecord) -> Result<(), ReplayError> {
        let (topic, partition) = (record.topic_id, record.partition_id);
        let registration = self.known(topic)?.partitions.get(&partition);
        let changed =
            registration.ok_or(ReplayError::UnknownPartition { topic, partition })?.changed(record)?;
        self.put_partition(topic, partition, changed)
    }

    /// Clears the eligible leader replicas in a record. Returns the changed partitions.
    pub(super) fn replay_clear_elr(
        &mut self,
        record: &ClearElrRecord,
    ) -> Result<Vec<(Uuid, i32)>, ReplayError> {
        let topics: Vec<Arc<TopicImage>> = if record.topic_name.is_empty() {
            self.by_id.values().cloned().collect()
        } else {
            let unknown = || ReplayError::UnknownTopicName(record.topic_name.to_string());
            vec![Arc::clone(self.topic_by_name(&record.topic_name).ok_or_else(unknown)?)]
        };
        let mut changed = Vec::new();
        for topic in topics {
            for (&partition, registration) in &topic.partitions {
                if let Some(cleared) = registration.without_elr() {
                    self.put_partition(topic.id, partition, cleared)?;
                    changed.push((topic.id, partition));
                }
            }
        }
        Ok(changed)
    }

    fn known(&self, id: Uuid) -> Result<&TopicImage, ReplayError> {
        self.by_id.get(&id).map(|topic| &**topic).ok_or(ReplayError::UnknownTopic(id))
    }

    fn put_partition(
        &mut self,
        id: Uuid,
        partition: i32,
        state: PartitionRegistration,
    ) -> Result<(), ReplayError> {
        let mut topic = self.known(id)?.clone();
        topic.partitions.insert(partition, Arc::new(state));
        self.put(topic);
        Ok(())
    }

    fn put(&mut self, topic: TopicImage) {
        let topic = Arc::new(topic);
        self.by_name.insert(topic.name.clone(), Arc::clone(&topic));
        self.by_id.insert(topic.id, topic);
    }

    pub(super) fn write(&self, version: MetadataVersion, with_elr: bool, records: &mut Vec<VersionedRecord>) {
        for topic in self.by_id.values() {
            let record =
                TopicRecord { name: topic.name.clone(), topic_id: topic.id, ..TopicRecord::default() };
            records.push(VersionedRecord::new(record, 0));
            for (&partition, registration) in &topic.partitions {
                let record = registration.to_record(topic.id, partition, version, with_elr);
                records.push(VersionedRecord {
                    record: MetadataRecord::Partition(record),
                    version: version.partition_record_version(),
                });
            }
        }
    }

    /// Checks that names and ids match, and the invariants of each partition.
    pub(crate) fn invariants(&self) {
        for topic in self.by_id.values() {
            topic.partitions.values().for_each(|partition| partition.invariants());
        }
        assert_eq!(self.by_id.len(), self.by_name.len(), "as many names as ids");
        for (name, topic) in &self.by_name {
            let by_id = self.by_id.get(&topic.id).expect("the id of a name");
            assert!(topic.name == *name && Arc::ptr_eq(topic, by_id), "the topic of the name {name}");
        }
    }
}
