//! The coordinators of one internal topic.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, AtomicI32, Ordering};
use std::time::Duration;

use ottla_controller::features::TRANSACTION_VERSION;
use ottla_controller::image::{MetadataDelta, MetadataImage};
use ottla_coordinator::{Now, Token, partition_for};
use ottla_group::{DeletedTopic, TopicChanges};
use ottla_io::Clock;
use ottla_log::producer_state::VerificationGuard;
use ottla_record::LeaderEpoch;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use parking_lot::{Mutex, RwLock};

use super::append::BufferBytesMax;
use super::core::{ActionRunner, Core, MetadataChange};
use super::gather::Linger;
use super::handle::{ShardHandle, WriteMode};
use super::loads::LoadTracker;
use super::shard::{Shard, ShardOptions};
use super::threads::Threads;
use crate::auto_create::TopicCreator;
use crate::broker::Broker;
use crate::partitions::{Partition, Partitions};

/// Creates an empty core for a leader epoch of its partition, with the current metadata.
type NewCore<C> = dyn Fn(LeaderEpoch, &Arc<MetadataImage>) -> C + Send + Sync;

/// Parts and settings of the coordinators of a topic.
pub(crate) struct CoordinatorOptions<C: Core> {
    /// The internal topic.
    pub(crate) topic: &'static str,
    /// Number of partitions that it is created with.
    pub(crate) partition_count: i32,
    /// Number of threads for the coordinators. Each starts with its first partition.
    pub(crate) threads: usize,
    /// The partitions of which this node has a replica.
    pub(crate) partitions: Arc<Partitions>,
    /// The clock for timeouts and timestamps.
    pub(crate) clock: Arc<dyn Clock>,
    /// Called for each leader epoch in which this node leads a partition.
    pub(crate) new_core: Box<NewCore<C>>,
    /// Runs their actions.
    pub(crate) action_runner: Arc<dyn ActionRunner<C>>,
    /// Number of the codec for their batches.
    pub(crate) compression_codec: i32,
    /// How long a write may take to be replicated before it fails.
    pub(crate) commit_timeout: Duration,
    /// Size of a read while loading, in bytes.
    pub(crate) load_bytes: u32,
    /// How long gathered writes wait for more.
    pub(crate) linger: Linger,
    /// Most bytes that a buffer of a coordinator keeps between writes.
    pub(crate) buffer_bytes_max: BufferBytesMax,
}

/// The coordinators of one internal topic: one for each partition that this node leads.
pub struct Coordinators<C: Core> {
    options: CoordinatorOptions<C>,
    shards: RwLock<BTreeMap<i32, ShardHandle<C>>>,
    /// Number of partitions that ids are distributed over: as many as the topic had when this node first saw it, or will have.
    partition_count: AtomicI32,
    /// Id of the topic that `partition_count` is from.
    topic_id: Mutex<Option<Uuid>>,
    /// Level of the feature `transaction.version`.
    transaction_version: AtomicI16,
    threads: Threads,
    loads: Arc<LoadTracker>,
    /// Held by the request that creates the topic.
    creating: tokio::sync::Mutex<()>,
}

impl<C: Core> fmt::Debug for Coordinators<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coordinators")
            .field("topic", &self.options.topic)
            .field("shards", &self.shards.read().len())
            .finish_non_exhaustive()
    }
}

impl<C: Core> Coordinators<C> {
    /// Coordinators, and the threads that they need, start when the metadata makes this node a leader.
    pub(crate) fn new(options: CoordinatorOptions<C>) -> Self {
        let threads = Threads::new(options.threads, C::NAME);
        let partition_count = AtomicI32::new(options.partition_count);
        Self {
            options,
            shards: RwLock::default(),
            partition_count,
            topic_id: Mutex::default(),
            transaction_version: AtomicI16::new(0),
            threads,
            loads: LoadTracker::new(C::NAME),
            creating: Default::default(),
        }
    }

    /// The partition for the state of this group or transactional id.
    pub fn partition_of(&self, id: &str) -> i32 {
        partition_for(id, self.partition_count.load(Ordering::Acquire))
    }

    /// A partition of the topic, if this node has a replica.
    pub fn partition(&self, index: i32) -> Option<Arc<Partition>> {
        self.options.partitions.partition(self.options.topic, index).ok()
    }

    /// Like [`partition_of`](Self::partition_of), but creates the topic if it does not exist.
    pub async fn created_partition_of(&self, broker: &Arc<Broker>, id: &str) -> i32 {
        let is_missing = broker.metadata.peek().topics().topic_by_name(self.options.topic).is_none();
        if is_missing {
            // Of several requests at once, the first creates the topic and the others then find it.
            let _turn = self.creating.lock().await;
            TopicCreator::of(broker).create_missing(&[KafkaString::from_static(self.options.topic)]).await;
        }
        let partition = self.partition_of(id);
        if is_missing {
            // An empty partition loads quickly. Waiting for it spares the client a COORDINATOR_LOAD_IN_PROGRESS.
            self.loaded(partition).await;
        }
        partition
    }

    /// Sends a request to the coordinator of an id and waits for the response.
    ///
    /// # Errors
    ///
    /// `NOT_COORDINATOR` if this node does not coordinate the id, `COORDINATOR_LOAD_IN_PROGRESS` while the partition loads.
    pub async fn call(
        &self,
        id: &str,
        handler: impl FnOnce(&mut C, Now, Token) -> C::Outcome + Send + 'static,
    ) -> Result<C::Response, ErrorCode> {
        self.call_partition(self.partition_of(id), handler).await
    }

    /// Sends a request to the coordinator of a partition and waits for the response.
    ///
    /// # Errors
    ///
    /// As [`call`](Self::call).
    pub async fn call_partition(
        &self,
        partition: i32,
        handler: impl FnOnce(&mut C, Now, Token) -> C::Outcome + Send + 'static,
    ) -> Result<C::Response, ErrorCode> {
        self.call_verified(partition, None, handler).await
    }

    /// The same for a request that writes in a transaction. The partition requires the guard for the first batch.
    ///
    /// # Errors
    ///
    /// As [`call`](Self::call).
    pub async fn call_verified(
        &self,
        partition: i32,
        guard: Option<VerificationGuard>,
        handler: impl FnOnce(&mut C, Now, Token) -> C::Outcome + Send + 'static,
    ) -> Result<C::Response, ErrorCode> {
        self.call_shard(partition, guard.map_or(WriteMode::Immediate, WriteMode::Verified), handler).await
    }

    /// Like [`call`](Self::call), but the records are gathered into one batch with those of other requests. The core must decide
    /// the same whether earlier gathered records are appended or not.
    ///
    /// # Errors
    ///
    /// As [`call`](Self::call).
    pub async fn call_gathered(
        &self,
        id: &str,
        handler: impl FnOnce(&mut C, Now, Token) -> C::Outcome + Send + 'static,
    ) -> Result<C::Response, ErrorCode> {
        self.call_shard(self.partition_of(id), WriteMode::Gathered, handler).await
    }

    async fn call_shard(
        &self,
        partition: i32,
        write_mode: WriteMode,
        handler: impl FnOnce(&mut C, Now, Token) -> C::Outcome + Send + 'static,
    ) -> Result<C::Response, ErrorCode> {
        let shard = self.shards.read().get(&partition).cloned();
        shard.ok_or(ErrorCode::NotCoordinator)?.call(Box::new(handler), write_mode).await
    }

    /// Waits until a partition is loaded, if this node coordinates it.
    pub async fn loaded(&self, partition: i32) {
        let shard = self.shards.read().get(&partition).cloned();
        if let Some(shard) = shard {
            shard.loaded().await;
        }
    }

    /// The partitions that this node coordinates.
    pub fn coordinated(&self) -> Vec<i32> {
        self.shards.read().keys().copied().collect()
    }

    /// Applies a change of the metadata, after [`Partitions::apply`]: starts and stops coordinators, and reports the change to
    /// the cores.
    pub(crate) fn apply(&self, delta: &MetadataDelta) {
        self.count_partitions(&delta.image);
        let level = delta.image.features().level(TRANSACTION_VERSION);
        if self.transaction_version.swap(level, Ordering::AcqRel) != level {
            self.shards.read().values().for_each(|shard| shard.set_transaction_version(level));
        }
        let changes = delta.local_changes(self.options.partitions.node_id());
        let is_ours = |topic: &str| topic == self.options.topic;
        let lost = changes.deleted.iter().chain(&changes.followers).filter(|lost| is_ours(&lost.topic));
        let resigned = lost.filter(|lost| self.resign(lost.partition)).count();
        if resigned > 0 {
            tracing::info!(partitions = resigned, "this node no longer coordinates {}", C::NAME);
        }
        let _round = self.loads.start(0);
        for led in changes.leaders.iter().filter(|led| is_ours(&led.topic)) {
            self.elect(led.partition, led.registration.leader_epoch, &delta.image);
        }
        let deleted: Vec<DeletedTopic> = delta
            .deleted_topics()
            .map(|topic| DeletedTopic { name: topic.name.clone(), id: topic.id })
            .collect();
        if !deleted.is_empty() {
            self.shards.read().values().for_each(|shard| shard.topics_deleted(&deleted));
        }
        let change = MetadataChange {
            image: Arc::clone(&delta.image),
            node: Arc::clone(&self.options.partitions),
            topics: Arc::new(changed_topics(delta)),
        };
        self.shards.read().values().for_each(|shard| shard.set_metadata(change.clone()));
    }

    /// Counts the partitions of the topic when it is created. If partitions are added later, ids stay with theirs until the next
    /// start, as in Kafka: the new partitions lack their state.
    fn count_partitions(&self, image: &MetadataImage) {
        let topic = image.topics().topic_by_name(self.options.topic);
        let counted = std::mem::replace(&mut *self.topic_id.lock(), topic.map(|topic| topic.id));
        if let Some(topic) = topic.filter(|topic| counted != Some(topic.id)) {
            let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            self.partition_count.store(count, Ordering::Release);
        }
    }

    /// Starts the coordinator of a partition for a leader epoch.
    fn elect(&self, partition: i32, leader_epoch: LeaderEpoch, image: &Arc<MetadataImage>) {
        let mut shards = self.shards.write();
        if shards.get(&partition).is_some_and(|shard| shard.leader_epoch() >= leader_epoch) {
            return;
        }
        if let Some(former) = shards.remove(&partition) {
            former.resign();
        }
        let found = match self.options.partitions.partition(self.options.topic, partition) {
            Ok(found) => found,
            Err(error) => {
                tracing::error!(partition, %error, "cannot start the coordinator of {}", C::NAME);
                return;
            }
        };
        let (shard, handle) = Shard::new(ShardOptions {
            core: (self.options.new_core)(leader_epoch, image),
            action_runner: Arc::clone(&self.options.action_runner),
            clock: Arc::clone(&self.options.clock),
            partition: found,
            leader_epoch,
            compression_codec: self.options.compression_codec,
            commit_timeout: self.options.commit_timeout,
            load_bytes: self.options.load_bytes,
            linger: self.options.linger,
            buffer_bytes_max: Arc::clone(&self.options.buffer_bytes_max),
        });
        if let Err(error) = self.threads.spawn(partition, shard.run(self.loads.start(1))) {
            // Requests get `NOT_COORDINATOR` until the next leader epoch.
            tracing::error!(partition, %error, "cannot start a thread for the coordinator of {}", C::NAME);
            return;
        }
        shards.insert(partition, handle);
    }

    /// Stops the coordinator of a partition. Returns whether there was one.
    pub fn resign(&self, partition: i32) -> bool {
        let shard = self.shards.write().remove(&partition);
        if let Some(shard) = &shard {
            shard.resign();
        }
        shard.is_some()
    }

    /// Stops all coordinators, which respond to waiting requests, and then the threads.
    pub fn close(&self) {
        let shards = std::mem::take(&mut *self.shards.write());
        shards.values().for_each(ShardHandle::resign);
        self.threads.join();
    }
}

/// The topics that were created or deleted or have other partitions or replicas. Changes of leaders do not matter to groups.
fn changed_topics(delta: &MetadataDelta) -> TopicChanges {
    let moved = delta
        .changed_partitions()
        .filter(|change| change.previous.is_none_or(|previous| previous.replicas != change.current.replicas));
    let mut names: Vec<KafkaString> = moved.map(|change| change.topic.name.clone()).collect();
    names.dedup();
    names.extend(delta.deleted_topics().map(|topic| topic.name.clone()));
    TopicChanges { names, has_new: delta.created_topics().next().is_some() }
}
