//! The differences between two images.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_security::AccessRules;
use ottla_wire::{KafkaString, Uuid};

use super::MetadataImage;
use super::client_quotas::ClientQuotaEntity;
use super::cluster::BrokerRegistration;
use super::configurations::ConfigResource;
use super::partition::PartitionRegistration;
use super::topics::TopicImage;

/// The parts of an image that records have changed, even if later records reverted this.
#[derive(Debug, Clone, Default)]
pub(super) struct Touched {
    /// Topics, each with its new or changed partitions.
    pub(super) topics: BTreeMap<Uuid, BTreeSet<i32>>,
    pub(super) configs: BTreeSet<ConfigResource>,
    pub(super) brokers: BTreeSet<i32>,
    pub(super) features: bool,
    pub(super) client_quotas: BTreeSet<ClientQuotaEntity>,
    pub(super) acls: BTreeSet<Uuid>,
}

impl Touched {
    /// All parts that may differ between two images. This costs as much as they are large, so it is only for snapshots
    /// and the first image of a node.
    pub(super) fn between(one: &MetadataImage, other: &MetadataImage) -> Self {
        let both = [one, other];
        let mut topics: BTreeMap<Uuid, BTreeSet<i32>> = BTreeMap::new();
        for topic in both.iter().flat_map(|image| image.topics.iter()) {
            topics.entry(topic.id).or_default().extend(topic.partitions.keys());
        }
        Self {
            topics,
            configs: both
                .iter()
                .flat_map(|image| image.configs.resources())
                .map(|(resource, _)| resource.clone())
                .collect(),
            brokers: both.iter().flat_map(|image| image.cluster.brokers.keys()).copied().collect(),
            features: true,
            client_quotas: both
                .iter()
                .flat_map(|image| image.client_quotas.entities.keys())
                .cloned()
                .collect(),
            acls: both.iter().flat_map(|image| image.acls.entries.keys()).copied().collect(),
        }
    }

    pub(super) fn add_partition(&mut self, topic: Uuid, partition: i32) {
        self.topics.entry(topic).or_default().insert(partition);
    }

    /// Adds the parts that later records have changed.
    pub(super) fn add(&mut self, later: Self) {
        let Self { topics, configs, brokers, features, client_quotas, acls } = later;
        for (topic, partitions) in topics {
            self.topics.entry(topic).or_default().extend(partitions);
        }
        self.configs.extend(configs);
        self.brokers.extend(brokers);
        self.features |= features;
        self.client_quotas.extend(client_quotas);
        self.acls.extend(acls);
    }
}

/// The differences between two published images. Values that were changed back are not included, and neither is what
/// was created and deleted in between.
#[derive(Debug, Clone)]
pub struct MetadataDelta {
    /// The earlier image.
    pub previous: Arc<MetadataImage>,
    /// The later image.
    pub image: Arc<MetadataImage>,
    touched: Touched,
}

impl MetadataDelta {
    /// All differences between two images.
    pub fn between(previous: Arc<MetadataImage>, image: Arc<MetadataImage>) -> Self {
        let touched = Touched::between(&previous, &image);
        Self::new(previous, image, touched)
    }
}

/// A new or changed partition.
#[derive(Debug, Clone, Copy)]
pub struct PartitionChanges<'a> {
    /// Its topic.
    pub topic: &'a Arc<TopicImage>,
    /// Its number.
    pub partition: i32,
    /// Its earlier state; `None` if it is new.
    pub previous: Option<&'a Arc<PartitionRegistration>>,
    /// Its current state.
    pub current: &'a Arc<PartitionRegistration>,
}

/// A partition with a replica on one broker.
#[derive(Debug, Clone)]
pub struct LocalPartition {
    /// Name of the topic.
    pub topic: KafkaString,
    /// Id of the topic.
    pub topic_id: Uuid,
    /// Number of the partition.
    pub partition: i32,
    /// Its state after the change, or before its deletion.
    pub registration: Arc<PartitionRegistration>,
    /// Whether the broker had no replica before.
    pub is_new: bool,
    /// Whether the leader epoch has increased.
    pub is_new_leader_epoch: bool,
}

/// The changes that one broker must apply to its replicas.
#[derive(Debug, Clone, Default)]
pub struct LocalChanges {
    /// Replicas to delete, because of a deleted topic or a reassignment.
    pub deleted: Vec<LocalPartition>,
    /// Partitions that the broker leads now, new or with a changed state.
    pub leaders: Vec<LocalPartition>,
    /// Partitions that the broker follows, including those without a leader.
    pub followers: Vec<LocalPartition>,
}

impl MetadataDelta {
    pub(super) fn new(previous: Arc<MetadataImage>, image: Arc<MetadataImage>, touched: Touched) -> Self {
        Self { previous, image, touched }
    }

    /// New topics.
    pub fn created_topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        let is_new = |topic: &&Arc<TopicImage>| self.previous.topics.topic(topic.id).is_none();
        self.touched_topics(&self.image).filter(is_new)
    }

    /// Deleted topics, in their last state.
    pub fn deleted_topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        let is_gone = |topic: &&Arc<TopicImage>| self.image.topics.topic(topic.id).is_none();
        self.touched_topics(&self.previous).filter(is_gone)
    }

    /// New or changed partitions, in new and existing topics.
    pub fn changed_partitions(&self) -> impl Iterator<Item = PartitionChanges<'_>> {
        self.touched_topics(&self.image).flat_map(|topic| {
            let before = self.previous.topics.topic(topic.id);
            self.touched.topics[&topic.id].iter().filter_map(move |&partition| {
                let current = topic.partitions.get(&partition)?;
                let previous = before.and_then(|topic| topic.partitions.get(&partition));
                let is_same =
                    previous.is_some_and(|previous| Arc::ptr_eq(previous, current) || previous == current);
                (!is_same).then_some(PartitionChanges { topic, partition, previous, current })
            })
        })
    }

    /// The changes that a broker must apply to its replicas.
    pub fn local_changes(&self, broker: i32) -> LocalChanges {
        let mut changes = LocalChanges::default();
        for topic in self.deleted_topics() {
            for (&partition, registration) in &topic.partitions {
                if registration.replicas.contains(&broker) {
                    changes.deleted.push(LocalPartition::deleted(topic, partition, registration));
                }
            }
        }
        for change in self.changed_partitions() {
            let had_replica = change.previous.filter(|previous| previous.replicas.contains(&broker));
            if !change.current.replicas.contains(&broker) {
                if let Some(previous) = had_replica {
                    changes.deleted.push(LocalPartition::deleted(change.topic, change.partition, previous));
                }
                continue;
            }
            let local = LocalPartition {
                topic: change.topic.name.clone(),
                topic_id: change.topic.id,
                partition: change.partition,
                registration: Arc::clone(change.current),
                is_new: had_replica.is_none(),
                is_new_leader_epoch: change
                    .previous
                    .is_none_or(|previous| previous.leader_epoch != change.current.leader_epoch),
            };
            match change.current.leader == broker {
                true => changes.leaders.push(local),
                false => changes.followers.push(local),
            }
        }
        changes
    }

    /// Resources with changed dynamic configurations, including deleted topics.
    pub fn changed_configs(&self) -> impl Iterator<Item = &ConfigResource> {
        let differs = |resource: &&ConfigResource| {
            self.previous.configs.values(resource) != self.image.configs.values(resource)
        };
        self.touched.configs.iter().filter(differs)
    }

    /// New and changed brokers with their registration, and removed ones with `None`.
    pub fn changed_brokers(&self) -> BTreeMap<i32, Option<&Arc<BrokerRegistration>>> {
        let change = |&id: &i32| {
            let (before, after) = (self.previous.cluster.broker(id), self.image.cluster.broker(id));
            (before != after).then_some((id, after))
        };
        self.touched.brokers.iter().filter_map(change).collect()
    }

    /// Whether the level of a feature changed.
    pub fn features_changed(&self) -> bool {
        self.touched.features && self.previous.features != self.image.features
    }

    /// Whether quotas changed.
    pub fn client_quotas_changed(&self) -> bool {
        let before = &self.previous.client_quotas.entities;
        let after = &self.image.client_quotas.entities;

        self.touched.client_quotas.iter().any(|entity| before.get(entity) != after.get(entity))
    }

    /// Whether ACLs changed.
    pub fn acls_changed(&self) -> bool {
        self.changed_acls().next().is_some()
    }

    /// The [effective ACLs](MetadataImage::effective_acls) of the later image, given those of the earlier one.
    pub fn apply_to_acls(&self, rules: &AccessRules) -> AccessRules {
        if self.previous.has_acl_address_ranges() != self.image.has_acl_address_ranges() {
            return AccessRules::new(self.image.effective_acls());
        }

        let effective = |image: &MetadataImage, id| Some(image.effective_acl(image.acls.rule(id)?));
        let removed = self.changed_acls().filter_map(|id| effective(&self.previous, id));
        let added = self.changed_acls().filter_map(|id| effective(&self.image, id));

        rules.changed(removed, added)
    }

    fn changed_acls(&self) -> impl Iterator<Item = Uuid> {
        let differs = |id: &Uuid| self.previous.acls.entries.get(id) != self.image.acls.entries.get(id);
        self.touched.acls.iter().copied().filter(differs)
    }

    fn touched_topics<'a>(&'a self, image: &'a MetadataImage) -> impl Iterator<Item = &'a Arc<TopicImage>> {
        self.touched.topics.keys().filter_map(|&id| image.topics.topic(id))
    }
}

impl LocalPartition {
    fn deleted(topic: &TopicImage, partition: i32, registration: &Arc<PartitionRegistration>) -> Self {
        Self {
            topic: topic.name.clone(),
            topic_id: topic.id,
            partition,
            registration: Arc::clone(registration),
            is_new: false,
            is_new_leader_epoch: false,
        }
    }
}
