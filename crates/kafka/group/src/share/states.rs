//! The states of a share group's partitions in the share coordinator.

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::Timestamp;
use ottla_wire::group::share_group_state_partition_metadata::{
    ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo,
};
use ottla_wire::{KafkaString, Uuid};

use crate::cluster::ClusterView;
use crate::consumer::Partitions;

/// The name of a deleted topic.
const UNKNOWN_NAME: &str = "<UNKNOWN>";

/// Partitions of a topic, and the time of the last record that names them.
#[derive(Debug, Clone, PartialEq, Eq)]
struct TopicStates {
    name: KafkaString,
    partitions: BTreeSet<i32>,
    since: Timestamp,
}

/// The partitions of a group whose state in the share coordinator exists, is being created or is being deleted.
///
/// A change is written before the share coordinator is called and again when it is done, so a coordinator that takes over knows
/// which changes may be incomplete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ShareStates {
    initializing: BTreeMap<Uuid, TopicStates>,
    initialized: BTreeMap<Uuid, TopicStates>,
    deleting: BTreeMap<Uuid, KafkaString>,
}

impl ShareStates {
    pub(super) fn initialized(&self) -> Partitions {
        self.initialized.iter().map(|(&topic, states)| (topic, states.partitions.clone())).collect()
    }

    /// The partitions of `topics` without a state, except those whose initialization started less than `retry_ms` ago.
    pub(super) fn missing<'a>(
        &self,
        cluster: &dyn ClusterView,
        topics: impl Iterator<Item = &'a KafkaString>,
        now: Timestamp,
        retry_ms: i64,
    ) -> Partitions {
        let mut missing = Partitions::new();
        for topic in topics.filter_map(|name| cluster.topic(name)) {
            let has_state = |partition: &i32| {
                let initialized = self.initialized.get(&topic.id);
                let initializing =
                    self.initializing.get(&topic.id).filter(|states| now.0 - states.since.0 < retry_ms);
                initialized
                    .into_iter()
                    .chain(initializing)
                    .any(|states| states.partitions.contains(partition))
            };
            let partitions: BTreeSet<i32> =
                (0..topic.partitions).filter(|partition| !has_state(partition)).collect();
            if !partitions.is_empty() {
                missing.insert(topic.id, partitions);
            }
        }
        missing
    }

    /// The states of these partitions are being initialized.
    pub(crate) fn begin_initializing(&mut self, cluster: &dyn ClusterView, partitions: &Partitions) {
        for (topic, partitions) in partitions {
            self.deleting.remove(topic);
            add(&mut self.initializing, cluster, *topic, partitions);
        }
    }

    /// The states of these partitions are initialized.
    pub(crate) fn end_initializing(&mut self, cluster: &dyn ClusterView, partitions: &Partitions) {
        self.abandon_initializing(partitions);

        // A request may name a topic without any partition that exists. The group then has no offsets of it.
        for (topic, partitions) in partitions.iter().filter(|(_, partitions)| !partitions.is_empty()) {
            add(&mut self.initialized, cluster, *topic, partitions);
        }
    }

    /// The states of these partitions could not be initialized.
    pub(crate) fn abandon_initializing(&mut self, partitions: &Partitions) {
        for (topic, partitions) in partitions {
            if let Some(states) = self.initializing.get_mut(topic) {
                states.partitions.retain(|partition| !partitions.contains(partition));
            }
        }
        self.initializing.retain(|_, states| !states.partitions.is_empty());
    }

    /// The states of these topics are being deleted. Returns the partitions that have a state or may have one after a failed
    /// deletion.
    pub(crate) fn begin_deleting(&mut self, cluster: &dyn ClusterView, topics: &[Uuid]) -> Partitions {
        let mut partitions = Partitions::new();
        for topic in topics {
            let known = cluster.topic_by_id(*topic);
            if self.deleting.contains_key(topic) {
                let count = known.as_ref().map_or(0, |topic| topic.partitions);
                partitions.entry(*topic).or_default().extend(0..count);
            }
            let of_topic = [self.initialized.remove(topic), self.initializing.remove(topic)];
            for states in of_topic.into_iter().flatten() {
                partitions.entry(*topic).or_default().extend(states.partitions);
                self.deleting.insert(*topic, states.name);
            }
        }
        partitions.retain(|_, partitions| !partitions.is_empty());
        partitions
    }

    /// The states of these topics are deleted, or the topics are.
    pub(crate) fn forget(&mut self, topics: &[Uuid]) {
        for topic in topics {
            self.initializing.remove(topic);
            self.initialized.remove(topic);
            self.deleting.remove(topic);
        }
    }

    /// All topics with a state or a change in progress.
    pub(crate) fn topics(&self) -> Vec<Uuid> {
        let topics = self.initializing.keys().chain(self.initialized.keys()).chain(self.deleting.keys());
        topics.copied().collect::<BTreeSet<Uuid>>().into_iter().collect()
    }

    /// Whether the topic is one of [`topics`](Self::topics).
    pub(crate) fn has_topic(&self, topic: Uuid) -> bool {
        self.initializing.contains_key(&topic) || self.can_delete(topic)
    }

    /// Whether the topic has states that can be deleted, or their deletion has not finished.
    pub(crate) fn can_delete(&self, topic: Uuid) -> bool {
        self.initialized.contains_key(&topic) || self.deleting.contains_key(&topic)
    }

    pub(super) fn of_record(value: ShareGroupStatePartitionMetadataValue, now: Timestamp) -> Self {
        let states = |topics: Vec<TopicPartitionsInfo>| {
            let of_topic = |topic: TopicPartitionsInfo| {
                let (name, partitions) = (topic.topic_name.detach(), topic.partitions.into_iter().collect());
                (topic.topic_id, TopicStates { name, partitions, since: now })
            };
            topics.into_iter().map(of_topic).collect()
        };
        Self {
            initializing: states(value.initializing_topics),
            initialized: states(value.initialized_topics),
            deleting: value
                .deleting_topics
                .into_iter()
                .map(|topic| (topic.topic_id, topic.topic_name.detach()))
                .collect(),
        }
    }

    pub(super) fn to_record(&self) -> ShareGroupStatePartitionMetadataValue {
        let infos = |states: &BTreeMap<Uuid, TopicStates>| {
            let info = |(&topic_id, states): (&Uuid, &TopicStates)| TopicPartitionsInfo {
                topic_id,
                topic_name: states.name.clone(),
                partitions: states.partitions.iter().copied().collect(),
                ..TopicPartitionsInfo::default()
            };
            states.iter().map(info).collect()
        };
        let deleting = self.deleting.iter().map(|(&topic_id, name)| TopicInfo {
            topic_id,
            topic_name: name.clone(),
            ..TopicInfo::default()
        });
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: infos(&self.initializing),
            initialized_topics: infos(&self.initialized),
            deleting_topics: deleting.collect(),
            ..ShareGroupStatePartitionMetadataValue::default()
        }
    }
}

fn add(
    states: &mut BTreeMap<Uuid, TopicStates>,
    cluster: &dyn ClusterView,
    topic: Uuid,
    partitions: &BTreeSet<i32>,
) {
    let name =
        || cluster.topic_by_id(topic).map_or(KafkaString::from_static(UNKNOWN_NAME), |topic| topic.name);
    let new = || TopicStates { name: name(), partitions: BTreeSet::new(), since: Timestamp(0) };
    states.entry(topic).or_insert_with(new).partitions.extend(partitions);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{ConsumerGroupTiming, FixedCluster};

    #[test]
    fn topic_without_partitions_has_no_states_to_delete() {
        let topics = [Uuid([1; 16]), Uuid([2; 16])];
        let partitions = Partitions::from([(topics[0], [0].into()), (topics[1], BTreeSet::new())]);
        let timing = ConsumerGroupTiming {
            session_timeout_ms: 1,
            heartbeat_interval_ms: 1,
            assignment_interval_ms: 0,
        };
        let cluster = FixedCluster::new(timing);
        let mut states = ShareStates::default();

        states.begin_initializing(&cluster, &partitions);
        states.end_initializing(&cluster, &partitions);

        assert_eq!(topics.map(|topic| states.can_delete(topic)), [true, false]);
    }
}
