//! The state that the producer's handles and tasks share.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ottla_record::{BatchBuilder, BatchSettings};
use ottla_wire::KafkaString;
use parking_lot::{Mutex, RwLock};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::config::ProducerConfig;
use super::error::ProduceError;
use super::identity::Identities;
use super::metrics::ProducerMetrics;
use super::partition::Rules;
use super::sender::Sender;
use super::topic::{Partition, PartitionState, Topic};
use super::transaction::Transactions;
use crate::client::Client;
use crate::metadata::Cluster;

/// How many batch builders are kept to reuse their memory.
const SPARE_BUILDERS: usize = 64;

pub(super) type SpareBuilders = Arc<Mutex<Vec<BatchBuilder>>>;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) config: ProducerConfig,
    pub(super) rules: Rules,
    pub(super) client: Client,
    /// By name. If both locks are needed, this one is taken before that of a partition.
    pub(super) topics: RwLock<HashMap<KafkaString, Arc<Topic>>>,
    /// The free buffer memory, in bytes.
    pub(super) memory: Arc<Semaphore>,
    /// How many sends wait for memory.
    pub(super) memory_waiters: AtomicUsize,
    /// How many flushes are in progress.
    pub(super) flushes: AtomicUsize,
    pub(super) is_closed: AtomicBool,
    pub(super) identities: Identities,
    /// Only with a transactional id.
    pub(super) transactions: Option<Transactions>,
    /// Why the producer can no longer send anything.
    pub(super) fatal: Mutex<Option<ProduceError>>,
    pub(super) metrics: ProducerMetrics,
    broker_queues: Mutex<HashMap<i32, Arc<BrokerQueue>>>,
    spare: SpareBuilders,
    /// `None` once the producer is closed.
    tasks: Mutex<Option<Vec<AbortHandle>>>,
    runtime: Handle,
}

/// The partitions that a broker's sender has to handle. The queue of broker -1 is for partitions without a leader.
#[derive(Debug)]
pub(super) struct BrokerQueue {
    pub(super) broker: i32,
    /// Partitions that were added since the sender last checked.
    pub(super) incoming: Mutex<Vec<Arc<Partition>>>,
    pub(super) wake: Notify,
    /// Since when there are ready batches that the broker does not accept.
    blocked_since: Mutex<Option<Instant>>,
}

impl BrokerQueue {
    /// Records whether batches are ready, which from now on wait for the broker.
    pub(super) fn note_ready(&self, is_ready: bool, now: Instant) {
        let mut since = self.blocked_since.lock();
        *since = if is_ready { since.or(Some(now)) } else { None };
    }
}

impl Shared {
    pub(super) fn new(config: ProducerConfig, rules: Rules, client: Client, spare: SpareBuilders) -> Self {
        let memory = config.buffer_memory.min(Semaphore::MAX_PERMITS);
        let transactions = config
            .transactional_id
            .as_ref()
            .map(|id| Transactions::new(id, config.transaction_timeout, client.clone()));
        Self {
            transactions,
            rules,
            client,
            topics: RwLock::default(),
            memory: Arc::new(Semaphore::new(memory)),
            memory_waiters: AtomicUsize::new(0),
            flushes: AtomicUsize::new(0),
            is_closed: AtomicBool::new(false),
            identities: Identities::default(),
            fatal: Mutex::new(None),
            metrics: ProducerMetrics::default(),
            broker_queues: Mutex::default(),
            spare,
            tasks: Mutex::new(Some(Vec::new())),
            runtime: Handle::current(),
            config,
        }
    }

    /// Whether batches are sent before they are full, because a caller waits.
    pub(super) fn is_urgent(&self) -> bool {
        self.flushes.load(Ordering::Relaxed) > 0
            || self.memory_waiters.load(Ordering::Relaxed) > 0
            || self.is_closed.load(Ordering::Relaxed)
    }

    /// Sends all appended records and waits until each is acknowledged or has failed.
    pub(super) async fn flush(&self) {
        let _flushing = Counted::new(&self.flushes);
        let partitions = self.partitions();
        let results: Vec<_> =
            partitions.iter().flat_map(|p| p.state.lock().batches.results().collect::<Vec<_>>()).collect();
        self.wake_all();
        for result in &results {
            result.wait().await;
        }
    }

    /// Registers a task that ends with the producer.
    pub(super) fn keep_task(&self, task: AbortHandle) {
        match &mut *self.tasks.lock() {
            Some(tasks) => tasks.push(task),
            None => task.abort(),
        }
    }

    /// Ends the tasks and fails all batches that are not acknowledged.
    pub(super) fn end(&self) {
        let tasks = self.tasks.lock().take();
        tasks.iter().flatten().for_each(AbortHandle::abort);
        self.fail_all(&ProduceError::Closed);
        self.client.close();
    }

    /// Fails all batches that are not acknowledged.
    pub(super) fn fail_all(&self, error: &ProduceError) {
        for partition in self.partitions() {
            let failed = partition.state.lock().batches.abort(error);
            self.metrics.records_failed.add(failed);
        }
    }

    /// The queue of a broker. Starts its sender if there is none.
    pub(super) fn broker_queue(self: &Arc<Self>, broker: i32) -> Arc<BrokerQueue> {
        let mut broker_queues = self.broker_queues.lock();
        let queue = broker_queues.entry(broker).or_insert_with(|| {
            let queue = BrokerQueue {
                broker,
                incoming: Mutex::default(),
                wake: Notify::new(),
                blocked_since: Mutex::default(),
            };
            let queue = Arc::new(queue);
            let sender = Sender::new(Arc::clone(self), Arc::clone(&queue));
            let task = self.runtime.spawn(sender.run());
            self.keep_task(task.abort_handle());
            queue
        });
        Arc::clone(queue)
    }

    /// Adds a partition to the queue of its leader, unless it is in a queue.
    pub(super) fn list(self: &Arc<Self>, partition: &Arc<Partition>, state: &mut PartitionState) {
        if !std::mem::replace(&mut state.is_listed, true) {
            let queue = self.broker_queue(partition.leader());
            queue.incoming.lock().push(Arc::clone(partition));
            queue.wake.notify_one();
        }
    }

    /// The brokers that have accepted nothing for `partitioner.availability.timeout.ms` although batches are ready.
    pub(super) fn blocked_brokers(&self) -> Vec<i32> {
        let Some(timeout) = self.config.availability_timeout.filter(|_| self.config.adaptive_partitioning)
        else {
            return Vec::new();
        };
        let is_blocked = |queue: &&Arc<BrokerQueue>| {
            queue.blocked_since.lock().is_some_and(|since| since.elapsed() > timeout)
        };
        self.broker_queues.lock().values().filter(is_blocked).map(|queue| queue.broker).collect()
    }

    pub(super) fn wake(&self, broker: i32) {
        if let Some(queue) = self.broker_queues.lock().get(&broker) {
            queue.wake.notify_one();
        }
    }

    pub(super) fn wake_all(&self) {
        self.broker_queues.lock().values().for_each(|queue| queue.wake.notify_one());
    }

    /// A batch builder, if possible one that reuses memory.
    pub(super) fn builder(&self) -> BatchBuilder {
        let spare = self.spare.lock().pop();
        spare.unwrap_or_else(|| BatchBuilder::new(BatchSettings::default()))
    }

    pub(super) fn give_back(&self, builder: BatchBuilder) {
        let mut spare = self.spare.lock();
        if spare.len() < SPARE_BUILDERS {
            spare.push(builder);
        }
    }

    /// Reports a failed batch of the partition to the transaction. The partition stays locked until then, so that any task which
    /// locks it after the failure finds the transaction informed.
    pub(super) fn report_failure(&self, state: &mut PartitionState) {
        if let Some(transactions) = &self.transactions
            && let Some(loss) = state.batches.take_failure()
        {
            transactions.batch_failed(self, &loss);
        }
    }

    /// All known partitions.
    pub(super) fn partitions(&self) -> Vec<Arc<Partition>> {
        let topics = self.topics.read();
        topics.values().flat_map(|topic| topic.view.load().partitions.clone()).collect()
    }

    /// Applies new metadata. Senders hand over partitions with a new leader themselves; they only have to be woken.
    pub(super) fn update(&self, cluster: &Cluster) {
        let topics: Vec<Arc<Topic>> = self.topics.read().values().cloned().collect();
        let mut any_moved = false;
        for topic in topics {
            match cluster.topic(&topic.name) {
                Some(metadata) if !metadata.partitions.is_empty() => {
                    any_moved |= !topic.update(metadata).is_empty();
                }
                Some(_) => {}
                None => self.forget(&topic),
            }
        }
        if any_moved {
            self.wake_all();
        }
    }

    /// Drops a topic that is no longer in the metadata, unless its sequence numbers are still needed. While it has batches in
    /// flight, its leaders must be known, so it is requested again.
    fn forget(&self, topic: &Arc<Topic>) {
        let is_busy = |partition: &Arc<Partition>| !partition.state.lock().batches.is_empty();
        if topic.view.load().partitions.iter().any(is_busy) {
            return self.client.metadata().want(&topic.name);
        }
        let mut topics = self.topics.write();
        // One reference is the map's and one the caller's; the owner of another one may be about to append.
        if Arc::strong_count(topic) > 2 {
            return;
        }
        let is_forgettable = |partition: &Arc<Partition>| {
            let state = partition.state.lock();
            state.batches.is_forgettable(self.identities.current())
        };
        if topic.view.load().partitions.iter().all(is_forgettable) {
            topics.remove(topic.name.as_str());
        }
    }
}

/// Counts a waiting call while it exists, as its future may be dropped at any time.
pub(super) struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    pub(super) fn new(counter: &'a AtomicUsize) -> Self {
        counter.fetch_add(1, Ordering::Relaxed);
        Self(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
