//! Decides which topics of a store are recovered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_tiered::report::TieredPartition;
use ottla_tiered::{Catalog, METADATA_TOPIC, PartitionId, RemoteSegment};
use ottla_wire::{KafkaString, Uuid};

use super::archive::{Archive, Unlisted};
use super::cluster::ClusterState;
use super::partition::{Partition, Relisting};
use crate::{Loss, Verdict};

/// The controller creates no more at once.
const PARTITIONS_MAX: i32 = 10_000;

/// What the user wants back.
pub struct Scope<'a> {
    /// Whether a topic is wanted.
    pub selects: &'a dyn Fn(&str) -> bool,
    /// Whether the user has named the topics.
    pub is_named: bool,
    /// Whether to pass gaps, and offsets that a log had given up.
    pub takes_all: bool,
    /// The topics that an unfinished run has created.
    pub unfinished: BTreeSet<KafkaString>,
}

/// A topic that must be created.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MissingTopic {
    /// Its id, which is part of the keys of its objects.
    pub id: Uuid,
    /// The number of its partitions, as far as the store knows them.
    pub partitions: i32,
    /// The highest leader epoch of its segments.
    pub leader_epoch: LeaderEpoch,
}

/// What brings the segments of a store back.
#[derive(Debug, Default)]
pub struct Plan {
    /// The topics to create, by name.
    pub missing: BTreeMap<KafkaString, MissingTopic>,
    /// The segments to list.
    pub relistings: Vec<Relisting>,
    /// What does not come back.
    pub losses: Vec<Loss>,
    /// Whether some of it would after a step by the user.
    pub is_blocked: bool,
}

impl Plan {
    /// Compares the store with the cluster and its list of segments.
    pub fn new(
        archive: &Archive,
        catalog: &Catalog,
        cluster: &ClusterState,
        scope: &Scope<'_>,
        now: Timestamp,
    ) -> Self {
        let ids: BTreeSet<PartitionId> =
            archive.partitions.keys().copied().chain(catalog.partitions().map(|(id, _)| id)).collect();
        let (stored, listed_topics): (BTreeSet<_>, BTreeSet<_>) =
            (ids.iter().map(|id| id.topic).collect(), catalog.partitions().map(|(id, _)| id.topic).collect());
        // In a cluster that has used tiers, an unknown topic was deleted, or belongs to another cluster with the same bucket.
        let is_new = (!cluster.topics.contains_key(METADATA_TOPIC) || !scope.unfinished.is_empty())
            && cluster
                .topics
                .iter()
                .all(|(name, id)| !stored.contains(id) || scope.unfinished.contains(name));
        let mut latest = BTreeMap::new();
        for segment in archive.partitions.values().flat_map(|unlisted| &unlisted.segments) {
            let own = (segment.changed, segment.partition.topic);
            latest.entry(&segment.topic).and_modify(|latest| *latest = own.max(*latest)).or_insert(own);
        }
        let (mut plan, none, empty) = (Self::default(), Unlisted::default(), TieredPartition::default());
        for id in ids {
            let (listed, unlisted) = (catalog.segments(id), archive.partitions.get(&id).unwrap_or(&none));
            let any = unlisted.segments.iter().chain(listed.iter().map(Arc::as_ref)).next();
            let Some(name) = any.map(|segment| &segment.topic).filter(|name| (scope.selects)(name)) else {
                continue;
            };
            let here = cluster.topics.get(name);
            let log = if here == Some(&id.topic) {
                let log = cluster
                    .logs
                    .get(&(name.clone(), id.index))
                    .or_else(|| scope.unfinished.contains(name).then_some(&empty));
                log.ok_or((
                    true,
                    "the partition must have a leader, and its topic must have remote.storage.enable=true",
                ))
            } else if listed_topics.contains(&id.topic)
                || latest.get(name).is_none_or(|(_, latest)| *latest != id.topic)
            {
                Err((false, "their topic was deleted"))
            } else if !is_new && !scope.is_named {
                Err((
                    false,
                    "their topic was deleted, or belongs to another cluster; otherwise, specify it \
                     with --topics",
                ))
            } else if id.index >= PARTITIONS_MAX {
                Err((false, "the partition number exceeds the maximum for a new topic"))
            } else if here.is_some() {
                Err((true, "another topic has the same name; stop its clients, and delete it"))
            } else {
                Ok(&empty)
            };
            match log {
                Ok(log) => {
                    let retention = cluster.retention.get(name).copied().unwrap_or_default();
                    let partition = Partition {
                        log,
                        retention,
                        listed: &listed,
                        unlisted,
                        takes_all: scope.takes_all,
                        is_new: here.is_none() || scope.unfinished.contains(name),
                        now,
                    };
                    plan.relistings.extend(partition.plan(&mut plan.losses));
                    unlisted
                        .segments
                        .iter()
                        .filter(|_| here.is_none())
                        .for_each(|segment| plan.create_topic_of(segment));
                }
                Err((is_blocked, reason)) => {
                    let Some(start) = unlisted.segments.iter().map(|segment| segment.start_offset).min()
                    else {
                        continue;
                    };
                    let end = unlisted.segments.iter().map(RemoteSegment::next_offset).max();
                    let (partition, reason) = (format!("{name}-{}", id.index), reason.to_owned());
                    plan.losses.push(Loss { verdict: Verdict::LeftOut, partition, start, end, reason });
                    plan.is_blocked |= is_blocked;
                }
            }
        }
        for (name, topic) in &plan.missing {
            let is_empty = |index: &i32| {
                !archive.partitions.contains_key(&PartitionId { topic: topic.id, index: *index })
            };
            plan.losses.extend((0..topic.partitions).filter(is_empty).map(|index| Loss {
                verdict: Verdict::MayBeLost,
                partition: format!("{name}-{index}"),
                start: Offset(0),
                end: None,
                reason: "the store has no segments of the partition".to_owned(),
            }));
        }
        plan.relistings.sort_by_key(|relisting| relisting.topic.clone());
        plan
    }

    fn create_topic_of(&mut self, segment: &RemoteSegment) {
        let topic = self.missing.entry(segment.topic.clone()).or_default();
        topic.id = segment.partition.topic;
        topic.partitions = topic.partitions.max(segment.partition.index.saturating_add(1));
        topic.leader_epoch = topic.leader_epoch.max(segment.last_epoch().unwrap_or_default());
    }
}
