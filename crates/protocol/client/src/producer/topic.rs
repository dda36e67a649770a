//! The topics that a producer sends to, with their partitions.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicU32, Ordering};

use arc_swap::ArcSwap;
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::partition::Batches;
use super::ratio::Ratio;
use crate::metadata::TopicMetadata;
use crate::partitioner::{Load, Sticky};

/// A topic that the producer sends to.
#[derive(Debug)]
pub(super) struct Topic {
    pub(super) name: KafkaString,
    pub(super) view: ArcSwap<View>,
    /// Locked while a new view is created.
    updating: Mutex<()>,
    pub(super) ratio: Ratio,
    batch_size: usize,
    is_adaptive: bool,
}

/// The current state of the topic.
#[derive(Debug)]
pub(super) struct View {
    pub(super) metadata: Arc<TopicMetadata>,
    /// By index; includes partitions that no longer exist.
    pub(super) partitions: Vec<Arc<Partition>>,
    /// The current number of partitions. It may be smaller if the topic was deleted and created again.
    pub(super) count: usize,
    pub(super) sticky: Arc<Sticky>,
}

/// A partition that the producer sends to.
#[derive(Debug)]
pub(super) struct Partition {
    pub(super) topic: KafkaString,
    pub(super) index: i32,
    /// The leader; -1 without one.
    pub(super) leader: AtomicI32,
    /// How many batches wait; used to choose partitions.
    pub(super) depth: AtomicU32,
    pub(super) state: Mutex<PartitionState>,
}

#[derive(Debug)]
pub(super) struct PartitionState {
    pub(super) batches: Batches,
    /// Whether the partition is in the queue of a sender.
    pub(super) is_listed: bool,
    /// Number of the last transaction that included the partition.
    pub(super) transaction: u64,
}

impl Partition {
    fn new(topic: &KafkaString, index: i32) -> Self {
        let state =
            PartitionState { batches: Batches::new(topic.clone(), index), is_listed: false, transaction: 0 };
        Self {
            topic: topic.clone(),
            index,
            leader: AtomicI32::new(-1),
            depth: AtomicU32::new(0),
            state: Mutex::new(state),
        }
    }

    pub(super) fn leader(&self) -> i32 {
        self.leader.load(Ordering::Relaxed)
    }
}

impl Topic {
    pub(super) fn new(metadata: &Arc<TopicMetadata>, batch_size: usize, is_adaptive: bool) -> Self {
        let name = metadata.name.clone();
        let sticky = Arc::new(Sticky::new(batch_size, is_adaptive));
        let view = View { metadata: Arc::clone(metadata), partitions: Vec::new(), count: 0, sticky };
        let topic = Self {
            name,
            view: ArcSwap::from_pointee(view),
            updating: Mutex::new(()),
            ratio: Ratio::new(),
            batch_size,
            is_adaptive,
        };
        topic.update(metadata);
        topic
    }

    /// Applies new metadata. Returns the partitions whose leader has changed.
    pub(super) fn update(&self, metadata: &Arc<TopicMetadata>) -> Vec<Arc<Partition>> {
        let _updating = self.updating.lock();
        let view = self.view.load();
        let mut partitions = view.partitions.clone();
        for index in partitions.len()..metadata.partitions.len() {
            partitions.push(Arc::new(Partition::new(&self.name, index as i32)));
        }
        let mut moved = Vec::new();
        for partition in &partitions {
            let known = metadata.partition(partition.index);
            let leader = known.and_then(|known| known.leader).unwrap_or(-1);
            if partition.leader.swap(leader, Ordering::Relaxed) != leader {
                moved.push(Arc::clone(partition));
            }
        }
        let known = metadata.partitions.len();
        // Outdated metadata may have fewer partitions; only a new topic really has fewer.
        let (count, sticky) = match metadata.id == view.metadata.id {
            true => (known.max(view.count), Arc::clone(&view.sticky)),
            false => (known, Arc::new(Sticky::new(self.batch_size, self.is_adaptive))),
        };
        self.view.store(Arc::new(View { metadata: Arc::clone(metadata), partitions, count, sticky }));
        moved
    }
}

impl View {
    /// A partition, if the topic has it.
    pub(super) fn partition(&self, index: i32) -> Option<&Arc<Partition>> {
        let position = usize::try_from(index).ok().filter(|position| *position < self.count)?;
        self.partitions.get(position)
    }

    /// The state of each partition for the partitioner. `is_blocked` says whether a broker accepts no batches.
    pub(super) fn loads(&self, is_blocked: impl Fn(i32) -> bool) -> Vec<Load> {
        let load = |partition: &Arc<Partition>| Load {
            partition: partition.index,
            is_available: partition.leader() >= 0 && !is_blocked(partition.leader()),
            waiting: partition.depth.load(Ordering::Relaxed),
        };
        self.partitions.iter().take(self.count).map(load).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use ottla_record::LeaderEpoch;
    use ottla_wire::{ErrorCode, Uuid};

    use super::*;
    use crate::metadata::PartitionMetadata;

    fn metadata(id: Uuid, partitions: i32) -> Arc<TopicMetadata> {
        let partition = |index| PartitionMetadata {
            index,
            leader: Some(1),
            leader_epoch: LeaderEpoch(0),
            replicas: Vec::new(),
            in_sync: Vec::new(),
            offline: Vec::new(),
            error: ErrorCode::None,
        };
        let partitions = (0..partitions).map(partition).collect();
        let (name, error) = ("t".into(), ErrorCode::None);
        Arc::new(TopicMetadata { name, id, is_internal: false, error, partitions })
    }

    #[test]
    fn each_partition_is_made_once() {
        for _ in 0..20 {
            let topic = Topic::new(&metadata(Uuid::ZERO, 0), 1, true);
            let (more, start) = (metadata(Uuid::ZERO, 1000), Barrier::new(2));
            let update = || {
                start.wait();
                topic.update(&more).len()
            };
            let found = std::thread::scope(|scope| {
                let other = scope.spawn(update);
                update() + other.join().unwrap()
            });
            assert_eq!(found, 1000);
        }
    }
    #[test]
    fn recreated_topic_may_have_fewer_partitions() {
        let [elder, younger] = [1, 2].map(|id| Uuid::from_halves(0, id));
        let topic = Topic::new(&metadata(elder, 9), 1, true);
        topic.update(&metadata(elder, 3));
        assert_eq!(topic.view.load().loads(|_| false).len(), 9);
        topic.view.load().sticky.current(|| vec![Load { partition: 8, is_available: true, waiting: 0 }]);
        topic.update(&metadata(younger, 1));
        let view = topic.view.load();
        assert!(view.partition(0).is_some() && view.partition(1).is_none());
        assert_eq!(view.sticky.current(|| view.loads(|_| false)), 0);
    }
}
