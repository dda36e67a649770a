//! The topics a node knows, and how requests find their partitions.

use std::borrow::Borrow;
use std::hash::{BuildHasher, Hash};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use hashbrown::{DefaultHashBuilder, HashTable};
use ottla_telemetry::RecentProducers;
use ottla_wire::{KafkaString, Uuid};
use parking_lot::Mutex;

use super::Partition;
use super::error::PartitionError;
use super::metrics::TopicMetrics;
use super::quota::ThrottledReplicas;
use super::settings::TopicSettings;
use crate::contracts::Breaches;

/// State that the partitions of a topic share.
#[derive(Debug)]
pub struct TopicState {
    /// Its name.
    pub name: KafkaString,
    /// Its id.
    pub id: Uuid,
    settings: ArcSwap<TopicSettings>,
    /// Whether the settings have ever throttled a replica. If not, replication need not load them.
    was_throttled: AtomicBool,
    /// Its counters.
    pub metrics: TopicMetrics,
    pub breaches: Breaches,
    /// The clients that write to it on this node.
    pub producers: Mutex<RecentProducers>,
    /// Its traffic on this node, for `ottla cost`.
    pub meter: Mutex<ottla_cost::Meter>,
    /// Whether its prefix has reached its [limit of bytes](crate::byte_limits).
    pub is_over_limit: AtomicBool,
}

impl TopicState {
    pub(super) fn new(name: KafkaString, id: Uuid, settings: TopicSettings, now: Duration) -> Arc<Self> {
        Arc::new(Self {
            name,
            id,
            was_throttled: AtomicBool::new(settings.throttled_replicas != ThrottledReplicas::default()),
            settings: ArcSwap::from_pointee(settings),
            metrics: TopicMetrics::default(),
            breaches: Breaches::default(),
            producers: Mutex::default(),
            meter: Mutex::new(ottla_cost::Meter::new(now.as_millis() as i64)),
            is_over_limit: AtomicBool::new(false),
        })
    }

    /// The settings of its partitions.
    pub fn settings(&self) -> Guard<Arc<TopicSettings>> {
        self.settings.load()
    }

    pub(super) fn set_settings(&self, settings: TopicSettings) {
        self.was_throttled
            .fetch_or(settings.throttled_replicas != ThrottledReplicas::default(), Ordering::Relaxed);
        self.settings.store(Arc::new(settings));
    }

    /// Whether the topic has throttled replicas that pass the test.
    pub(super) fn throttles(&self, test: impl FnOnce(&ThrottledReplicas) -> bool) -> bool {
        self.was_throttled.load(Ordering::Relaxed) && test(&self.settings().throttled_replicas)
    }
}

/// Whether this node has a replica of a partition.
#[derive(Debug, Clone)]
pub(crate) enum Replica {
    /// This node has one.
    Here(Arc<Partition>),
    /// This node has one, in a log directory that has failed.
    Offline,
    /// Only other brokers have replicas.
    Elsewhere,
}

/// A topic with its partitions.
#[derive(Debug)]
pub struct Topic {
    /// State that the partitions share.
    pub state: Arc<TopicState>,
    /// The partitions, by number.
    pub(crate) replicas: Vec<Replica>,
}

impl Topic {
    /// The partition with this number.
    ///
    /// # Errors
    ///
    /// If it does not exist, this node has no replica, or its log directory has failed.
    pub fn partition(&self, index: i32) -> Result<&Arc<Partition>, PartitionError> {
        let replica = usize::try_from(index).ok().and_then(|index| self.replicas.get(index));
        match replica {
            Some(Replica::Here(partition)) if partition.is_online() => Ok(partition),
            Some(Replica::Here(_) | Replica::Offline) => Err(PartitionError::Offline),
            Some(Replica::Elsewhere) => Err(PartitionError::NotLeader),
            None => Err(PartitionError::UnknownTopicOrPartition),
        }
    }

    /// The numbers of the partitions whose replica here is in a failed log directory.
    pub(crate) fn offline_replicas(&self) -> impl Iterator<Item = i32> {
        let is_offline = |replica: &Replica| match replica {
            Replica::Here(partition) => !partition.is_online(),
            Replica::Offline => true,
            Replica::Elsewhere => false,
        };
        (0..).zip(&self.replicas).filter(move |(_, replica)| is_offline(replica)).map(|(index, _)| index)
    }

    /// The partitions of which this node has a replica, in any state.
    pub fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.replicas.iter().filter_map(|replica| match replica {
            Replica::Here(partition) => Some(partition),
            Replica::Offline | Replica::Elsewhere => None,
        })
    }
}

/// All topics, by name and by id.
#[derive(Debug, Clone, Default)]
pub struct Topics {
    by_name: ShardedMap<KafkaString, Arc<Topic>>,
    by_id: ShardedMap<Uuid, Arc<Topic>>,
}

impl Topics {
    /// The topic with this name.
    pub fn by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic with this id.
    pub fn by_id(&self, id: Uuid) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// All topics, in no order.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_id.values()
    }

    pub(super) fn insert(&mut self, topic: Topic) {
        let topic = Arc::new(topic);
        self.by_name.insert(topic.state.name.clone(), Arc::clone(&topic));
        self.by_id.insert(topic.state.id, topic);
    }

    pub(super) fn remove(&mut self, id: Uuid) -> Option<Arc<Topic>> {
        let topic = self.by_id.remove(&id)?;
        // A newer topic may have the same name.
        if self.by_name.get(&topic.state.name).is_some_and(|named| named.state.id == id) {
            self.by_name.remove(&topic.state.name);
        }
        Some(topic)
    }
}

/// Number of branches of a [`ShardedMap`], and of shards in each branch.
const FAN_OUT: usize = 64;

type Slots<T> = [Option<Arc<T>>; FAN_OUT];
type Shard<K, V> = HashTable<(K, V)>;

/// A hash map whose clones share their entries. The hash of a key picks a branch and a shard in it, and a change copies
/// only these two. With 100,000 keys, a shard has 24.
#[derive(Debug, Clone)]
struct ShardedMap<K, V> {
    hasher: DefaultHashBuilder,
    branches: Slots<Slots<Shard<K, V>>>,
}

impl<K, V> Default for ShardedMap<K, V> {
    fn default() -> Self {
        Self { hasher: DefaultHashBuilder::default(), branches: [const { None }; FAN_OUT] }
    }
}

impl<K: Hash + Eq + Clone, V: Clone> ShardedMap<K, V> {
    /// The branch and the shard of a hash. A shard itself uses the lowest and the highest bits.
    const fn place(hash: u64) -> (usize, usize) {
        let middle = (hash >> 32) as usize;
        (middle % FAN_OUT, middle / FAN_OUT % FAN_OUT)
    }

    fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let hash = self.hasher.hash_one(key);
        let (branch, shard) = Self::place(hash);
        let shard = self.branches[branch].as_ref()?[shard].as_ref()?;
        shard.find(hash, |(other, _)| other.borrow() == key).map(|(_, value)| value)
    }

    fn values(&self) -> impl Iterator<Item = &V> {
        let shards = self.branches.iter().flatten().flat_map(|branch| branch.iter().flatten());
        shards.flat_map(|shard| shard.iter()).map(|(_, value)| value)
    }

    fn insert(&mut self, key: K, value: V) {
        let Self { hasher, branches } = self;
        let hash = hasher.hash_one(&key);
        let shard = Self::shard_mut(branches, hash);
        shard
            .entry(hash, |(other, _)| *other == key, |(other, _)| hasher.hash_one(other))
            .insert((key, value));
    }

    fn remove(&mut self, key: &K) -> Option<V> {
        let hash = self.hasher.hash_one(key);
        let found = Self::shard_mut(&mut self.branches, hash).find_entry(hash, |(other, _)| other == key);
        let ((_, value), _) = found.ok()?.remove();
        Some(value)
    }

    /// The shard of a hash, which is copied if a clone shares it.
    fn shard_mut(branches: &mut Slots<Slots<Shard<K, V>>>, hash: u64) -> &mut Shard<K, V> {
        let (branch, shard) = Self::place(hash);
        let branch = branches[branch].get_or_insert_with(|| Arc::new([const { None }; FAN_OUT]));
        Arc::make_mut(Arc::make_mut(branch)[shard].get_or_insert_default())
    }
}

/// The topics as requests see them. Reads take no lock. A change copies only the shards that it touches.
#[derive(Debug, Default)]
pub(crate) struct TopicTable {
    topics: ArcSwap<Topics>,
    changing: Mutex<()>,
}

impl TopicTable {
    /// The current topics.
    pub(crate) fn load(&self) -> Guard<Arc<Topics>> {
        self.topics.load()
    }

    /// Changes the topics. Requests see the whole change at once.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Topics) -> T) -> T {
        let _one_at_a_time = self.changing.lock();
        let mut topics = Topics::clone(&self.topics.load());
        let result = change(&mut topics);
        self.topics.store(Arc::new(topics));
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_of_a_clone_copies_few_entries() {
        let mut first = ShardedMap::default();
        for number in 0..10_000 {
            first.insert(KafkaString::from(format!("t{number}")), Arc::new(number));
        }
        let mut second = first.clone();
        second.insert("t1".into(), Arc::new(-1));
        assert_eq!(second.remove(&"t2".into()), Some(Arc::new(2)));
        assert_eq!(second.remove(&"t2".into()), None);
        let found = |map: &ShardedMap<KafkaString, Arc<i32>>| {
            ["t1", "t2", "t3"].map(|key| map.get(key).map(|value| **value))
        };
        assert_eq!(found(&first), [Some(1), Some(2), Some(3)]);
        assert_eq!(found(&second), [Some(-1), None, Some(3)]);
        assert_eq!((first.values().count(), second.values().count()), (10_000, 9_999));
        let copied = first.values().filter(|value| Arc::strong_count(value) > 1).count();
        assert!(copied < 100, "{copied}");
    }
}
