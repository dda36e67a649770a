//! The producer.
//!
//! [`Producer::send`] copies a record into the newest batch of its partition, under the partition's lock, and returns. There is
//! one task for each broker: it takes batches that are full or have waited long enough, compresses them and sends them. All
//! decisions about the batches of a partition are in `partition`, which uses no connections or tasks.

mod answer;
mod batch;
mod config;
mod connections;
mod delivery;
mod error;
mod identity;
mod metrics;
mod order;
mod partition;
mod ratio;
mod record;
mod sender;
mod shared;
#[cfg(test)]
mod tests;
mod topic;
mod transaction;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use ottla_record::{Codec, NewRecord, Timestamp};
use ottla_wire::KafkaString;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

pub use self::connections::ProducerConnections;
pub use config::{Acks, ProducerConfig, ProducerOptions};
pub use delivery::{Delivery, RecordMetadata};
pub use error::ProduceError;
pub use metrics::{Counter, ProducerMetrics};
pub use order::SendOrder;
pub use record::ProducerRecord;
pub use transaction::{Cause, TransactionError, TransactionOperation};

use crate::client::Client;
use crate::config::ConfigError;
use crate::error::ClientError;
use crate::metadata::{MetadataOptions, TopicMetadata};
use crate::net::Pool;
use crate::net::{Backoff, Connector, Tcp};
use crate::partitioner::{Load, partition_of_key};
use crate::topic_partition::TopicPartition;
use partition::{Append, BatchLoss, Rules};
use shared::{Counted, Shared};
use topic::{Topic, View};

/// Sends records. Cheap to clone; all clones share their batches.
///
/// When the last clone is dropped, records that are not acknowledged fail. Call [`flush`](Self::flush) or [`close`](Self::close)
/// before.
#[derive(Debug, Clone)]
pub struct Producer {
    handle: Arc<HandleOfAll>,
}

/// Ends the producer, and its thread if it has one, when the last handle is dropped.
#[derive(Debug)]
struct HandleOfAll {
    shared: Arc<Shared>,
    /// Dropping it ends the producer's own thread.
    thread: Option<oneshot::Sender<()>>,
}

impl Drop for HandleOfAll {
    fn drop(&mut self) {
        self.shared.end();
        drop(self.thread.take());
    }
}

/// Why a record could not be appended immediately.
#[derive(Debug)]
enum Obstacle {
    /// The topic is unknown or does not have the requested partition.
    Topic,
    /// A new batch needs this much memory, in bytes.
    Memory(usize),
    Error(ProduceError),
}

impl From<TransactionError> for Obstacle {
    fn from(error: TransactionError) -> Self {
        Self::Error(error.into())
    }
}

impl From<ProduceError> for Obstacle {
    fn from(error: ProduceError) -> Self {
        Self::Error(error)
    }
}

impl Producer {
    /// Creates a producer, which connects when first used. Must be called within a tokio runtime.
    pub fn new(config: ProducerConfig) -> Self {
        Self::with_options(config, ProducerOptions::default())
    }

    /// The same with further settings.
    pub fn with_options(config: ProducerConfig, options: ProducerOptions) -> Self {
        Self::with_connector(config, options, Box::new(Tcp))
    }

    /// Creates a producer with its own thread for compressing and sending batches.
    ///
    /// # Errors
    ///
    /// The thread or its runtime could not be started.
    pub fn with_own_thread(config: ProducerConfig) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let inside = runtime.enter();
        let mut producer = Self::new(config);
        drop(inside);
        let (guard, ended) = oneshot::channel::<()>();
        let name = producer.config().client.client_id.clone();
        let work = move || {
            let _ = runtime.block_on(ended);
            runtime.shutdown_background();
        };
        std::thread::Builder::new().name(name).spawn(work)?;
        if let Some(handle) = Arc::get_mut(&mut producer.handle) {
            handle.thread = Some(guard);
        }
        Ok(producer)
    }

    /// Creates a producer from Kafka's configuration keys, and those of [`ProducerOptions`].
    ///
    /// # Errors
    ///
    /// A value is not valid for its key.
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        let (config, options) = ProducerConfig::with_options(entries)?;
        Ok(Self::with_options(config, options))
    }

    pub(crate) fn with_connector(
        config: ProducerConfig,
        options: ProducerOptions,
        connector: Box<dyn Connector>,
    ) -> Self {
        let pool = Pool::new(Arc::new(config.client.clone()), connector.into());
        Self::with_pool(config, options, pool, Arc::default())
    }

    fn with_pool(
        config: ProducerConfig,
        options: ProducerOptions,
        pool: Pool,
        spare: shared::SpareBuilders,
    ) -> Self {
        let metadata = MetadataOptions {
            allow_auto_create: options.allow_auto_create_topics,
            topic_idle: Some(config.metadata_max_idle),
        };
        let client = Client::with_pool(pool, metadata);
        let rules = Rules {
            linger: config.linger,
            delivery_timeout: config.delivery_timeout,
            batch_size: config.batch_size,
            compression: config.compression,
            retries: config.retries,
            backoff: Backoff::new(config.client.retry_backoff, config.client.retry_backoff_max),
            is_idempotent: config.enable_idempotence,
            is_transactional: config.transactional_id.is_some(),
            skips_invalid: options.skip_invalid_records && config.transactional_id.is_some(),
            is_one_at_a_time: !config.enable_idempotence && config.max_in_flight == 1,
        };
        let shared = Arc::new(Shared::new(config, rules, client, spare));
        let watcher = tokio::spawn(watch(Arc::clone(&shared)));
        shared.keep_task(watcher.abort_handle());
        if shared.transactions.is_some() {
            let runner = tokio::spawn(run_transactions(Arc::clone(&shared)));
            shared.keep_task(runner.abort_handle());
        }
        Self { handle: Arc::new(HandleOfAll { shared, thread: None }) }
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.handle.shared
    }

    /// The configuration.
    pub fn config(&self) -> &ProducerConfig {
        &self.shared().config
    }

    /// The client underneath, for requests of other APIs.
    pub fn client(&self) -> &Client {
        &self.shared().client
    }

    /// The metrics.
    pub fn metrics(&self) -> &ProducerMetrics {
        &self.shared().metrics
    }

    /// The free buffer memory, in bytes.
    pub fn buffer_available(&self) -> usize {
        self.shared().memory.available_permits()
    }

    /// The metadata of a topic. Waits until it is known.
    ///
    /// # Errors
    ///
    /// The topic was not known within `max.block.ms`.
    pub fn topic<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<TopicMetadata>, ProduceError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.config().max_block;
            let topic = self.client().metadata().topic(&name.into(), deadline).await;
            topic.map_err(|error| ProduceError::Topic { topic: name.to_owned(), error })
        })
    }

    /// Sends a record. Waits up to `max.block.ms` for metadata and memory, which is rarely necessary. The [`Delivery`] returns
    /// the result.
    ///
    /// # Errors
    ///
    /// The record cannot be sent at all or not within `max.block.ms`.
    pub async fn send(&self, record: &ProducerRecord<'_>) -> Result<Delivery, ProduceError> {
        self.send_with(record, None).await
    }

    /// Like [`send`](Self::send), but an expired record leaves no gap: no later record of `order` is written to its partition
    /// without it. A record that the broker refuses does not stop later ones. Requires `enable.idempotence`.
    ///
    /// From the first call on, all pending records of that partition expire with the oldest one, also those of other callers.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send), or [`ProduceError::Expired`] if an earlier record of `order` for this partition has expired.
    pub async fn send_in_order(
        &self,
        record: &ProducerRecord<'_>,
        order: &mut SendOrder,
    ) -> Result<Delivery, ProduceError> {
        self.send_with(record, Some(order)).await
    }

    async fn send_with(
        &self,
        record: &ProducerRecord<'_>,
        mut order: Option<&mut SendOrder>,
    ) -> Result<Delivery, ProduceError> {
        // On a runtime with one thread, a caller that only sends would never let the senders run.
        tokio::task::coop::consume_budget().await;
        let sent = match self.append(record, &mut None, order.as_deref_mut()) {
            Ok(delivery) => Ok(delivery),
            Err(Obstacle::Error(error)) => Err(error),
            Err(obstacle) => self.send_after(record, obstacle, order).await,
        };
        sent.inspect_err(|error| self.note_failure(error))
    }

    /// A transaction with a missing record must not be committed.
    fn note_failure(&self, error: &ProduceError) {
        if let Some(transactions) = &self.shared().transactions
            && error.ends_transaction()
        {
            let loss = BatchLoss { error: error.clone(), is_unwritten: true };
            transactions.batch_failed(self.shared(), &loss);
        }
    }

    /// Sends a record if that is possible without waiting; returns `None` if [`send`](Self::send) would wait.
    ///
    /// # Errors
    ///
    /// The record cannot be sent.
    pub fn try_send(&self, record: &ProducerRecord<'_>) -> Result<Option<Delivery>, ProduceError> {
        match self.append(record, &mut None, None) {
            Ok(delivery) => Ok(Some(delivery)),
            Err(Obstacle::Error(error)) => {
                self.note_failure(&error);
                Err(error)
            }
            Err(_) => Ok(None),
        }
    }

    fn send_after<'a>(
        &'a self,
        record: &'a ProducerRecord<'a>,
        mut obstacle: Obstacle,
        mut order: Option<&'a mut SendOrder>,
    ) -> BoxFuture<'a, Result<Delivery, ProduceError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.config().max_block;
            let mut memory = None;
            loop {
                match obstacle {
                    Obstacle::Topic => self.learn(record, deadline).await?,
                    Obstacle::Memory(bytes) => memory = Some(self.wait_for_memory(bytes, deadline).await?),
                    Obstacle::Error(error) => return Err(error),
                }
                match self.append(record, &mut memory, order.as_deref_mut()) {
                    Ok(delivery) => return Ok(delivery),
                    Err(next) => obstacle = next,
                }
            }
        })
    }

    /// Fetches the metadata of the record's topic and of its partition, if it names one.
    async fn learn(&self, record: &ProducerRecord<'_>, deadline: Instant) -> Result<(), ProduceError> {
        let shared = self.shared();
        let name = KafkaString::from(record.topic);
        let failed = |error| ProduceError::Topic { topic: record.topic.to_owned(), error };
        let metadata = shared.client.metadata();
        let mut topic = metadata.topic(&name, deadline).await.map_err(failed)?;
        while let Some(partition) = record.partition
            && usize::try_from(partition).is_ok_and(|index| index >= topic.partitions.len())
        {
            let (partitions, topic_name) = (topic.partitions.len(), record.topic.to_owned());
            let missing = ProduceError::NoPartition { topic: topic_name, partition, partitions };
            metadata.refresh(deadline).await.map_err(|error| match error {
                ClientError::TimedOut { .. } => missing,
                error => failed(error),
            })?;
            topic = metadata.topic(&name, deadline).await.map_err(failed)?;
        }
        let config = &shared.config;
        let mut topics = shared.topics.write();
        let known = topics
            .entry(name)
            .or_insert_with(|| Arc::new(Topic::new(&topic, config.batch_size, config.adaptive_partitioning)));
        let any_moved = !known.update(&topic).is_empty();
        drop(topics);
        if any_moved {
            shared.wake_all();
        }
        Ok(())
    }

    async fn wait_for_memory(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, ProduceError> {
        let shared = self.shared();
        shared.metrics.buffer_waits.add(1);
        let _waiting = Counted::new(&shared.memory_waiters);
        // While a send waits for memory, batches are sent even if they are not full.
        shared.wake_all();
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        match timeout_at(deadline, Arc::clone(&shared.memory).acquire_many_owned(permits)).await {
            Ok(Ok(memory)) => Ok(memory),
            Ok(Err(_)) => Err(ProduceError::Closed),
            Err(_) => Err(ProduceError::BufferFull { needed: bytes, after: shared.config.max_block }),
        }
    }

    /// Appends a record to a batch of its partition, unless there is an obstacle. `memory` is for a new batch.
    fn append(
        &self,
        record: &ProducerRecord<'_>,
        memory: &mut Option<OwnedSemaphorePermit>,
        order: Option<&mut SendOrder>,
    ) -> Result<Delivery, Obstacle> {
        let shared = self.shared();
        let size = check(shared, record)?;
        let Some(topic) = shared.topics.read().get(record.topic).map(Arc::clone) else {
            return Err(Obstacle::Topic);
        };
        let view = topic.view.load();
        let (index, is_sticky) = partition_of(shared, &view, record);
        let partition = view.partition(index).ok_or_else(|| match record.partition {
            // The partition may have been added since.
            Some(0..) => Obstacle::Topic,
            _ => no_partition(&view, index).into(),
        })?;
        let new = NewRecord {
            timestamp: record.timestamp.unwrap_or_else(now),
            key: record.key,
            value: record.value,
            headers: record.headers,
        };
        let mut state = partition.state.lock();
        // Closing the producer fails its batches partition by partition; a batch added afterwards would never be sent.
        if shared.is_closed.load(Ordering::Relaxed) {
            return Err(ProduceError::Closed.into());
        }
        if let Some(transactions) = &shared.transactions {
            transactions.enlist(partition, &mut state)?;
        }

        let mut pending = None;
        if let Some(order) = order {
            state.batches.expire_together();
            pending = Some(order.pending(TopicPartition::new(topic.name.clone(), index))?);
        }

        let mut appended = state.batches.append(&new)?;
        if matches!(appended, Append::NeedsBatch) {
            let limit = batch_limit(shared, &topic).max(size);
            let memory = match memory.take() {
                Some(memory) => memory,
                None => reserve(shared, limit)?,
            };
            let builder = shared.builder();
            state.batches.open(Instant::now(), builder, limit, Some(memory), &shared.rules);
            partition.depth.store(state.batches.waiting() as u32, Ordering::Relaxed);
            shared.client.metadata().want(&topic.name);
            appended = state.batches.append(&new)?;
        }
        let Append::Done(appended) = appended else {
            return Err(ProduceError::Build("a record does not fit a batch made for it".to_owned()).into());
        };
        if let Some(transactions) = &shared.transactions {
            transactions.appended();
        }
        if let Some(pending) = pending {
            pending.push_back(appended.delivery.clone());
        }

        let was_listed = state.is_listed;
        shared.list(partition, &mut state);
        drop(state);
        if was_listed && (appended.is_full || appended.is_first) {
            shared.wake(partition.leader());
        }
        if is_sticky {
            view.sticky.appended(index, appended.bytes, appended.is_full, || loads(shared, &view));
        }
        Ok(appended.delivery)
    }

    /// Sends all appended records and waits until each is acknowledged or has failed.
    pub fn flush(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared().flush().await;
        })
    }

    /// Refuses further records, aborts an open transaction, waits up to `limit` for acknowledgements, and fails the remaining
    /// records.
    pub fn close(&self, limit: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let shared = self.shared();
            shared.is_closed.store(true, Ordering::Relaxed);
            let _ = timeout(limit, async {
                self.flush().await;
                if let Some(transactions) = &shared.transactions {
                    transactions.finish(shared).await;
                }
            })
            .await;
            shared.memory.close();
            if let Some(transactions) = &shared.transactions {
                transactions.close(shared);
            }
            shared.end();
        })
    }
}

/// Runs the requests of the producer's transactions.
async fn run_transactions(shared: Arc<Shared>) {
    if let Some(transactions) = &shared.transactions {
        transactions.run(&shared).await;
    }
}

/// Checks a record as far as that needs no metadata. Returns how many bytes a batch with only this record needs.
fn check(shared: &Shared, record: &ProducerRecord<'_>) -> Result<usize, ProduceError> {
    if shared.is_closed.load(Ordering::Relaxed) {
        return Err(ProduceError::Closed);
    }
    if let Some(timestamp) = record.timestamp.filter(|timestamp| !timestamp.is_some()) {
        return Err(ProduceError::NegativeTimestamp(timestamp.0));
    }
    let size = record.size_at_most();
    let limits = [
        ("max.request.size", shared.config.max_request_size),
        ("buffer.memory", shared.config.buffer_memory),
    ];
    match limits.into_iter().find(|(_, limit)| size > *limit) {
        Some((key, limit)) => Err(ProduceError::RecordTooLarge { size, key, limit }),
        None => Ok(size),
    }
}

/// The partition of a record, and whether the sticky partitioner has chosen it.
fn partition_of(shared: &Shared, view: &View, record: &ProducerRecord<'_>) -> (i32, bool) {
    if let Some(partition) = record.partition {
        return (partition, false);
    }
    if let Some(partitioner) = &shared.config.partitioner {
        return (partitioner.partition(&view.metadata, record.key, record.value), false);
    }
    match record.key.filter(|_| !shared.config.ignore_keys) {
        Some(key) if view.count > 0 => (partition_of_key(key, view.count), false),
        _ => (view.sticky.current(|| loads(shared, view)), true),
    }
}

fn loads(shared: &Shared, view: &View) -> Vec<Load> {
    let blocked = shared.blocked_brokers();
    view.loads(|broker| blocked.contains(&broker))
}

fn no_partition(view: &View, partition: i32) -> ProduceError {
    let partitions = view.count;
    ProduceError::NoPartition { topic: view.metadata.name.to_string(), partition, partitions }
}

/// The size of a batch before compression, so that it is full after it, judging by the topic's compression ratio.
fn batch_limit(shared: &Shared, topic: &Topic) -> usize {
    let config = &shared.config;
    match config.compression.codec() {
        Codec::None => config.batch_size,
        _ => topic.ratio.before_compression(config.batch_size).min(config.max_request_size),
    }
}

fn reserve(shared: &Shared, bytes: usize) -> Result<OwnedSemaphorePermit, Obstacle> {
    let bytes = bytes.min(shared.config.buffer_memory);
    let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
    // Sends that already wait for memory come first.
    if shared.memory_waiters.load(Ordering::Relaxed) > 0 {
        return Err(Obstacle::Memory(bytes));
    }
    Arc::clone(&shared.memory).try_acquire_many_owned(permits).map_err(|_| Obstacle::Memory(bytes))
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// Applies changes of leaders and new partitions from the metadata.
async fn watch(shared: Arc<Shared>) {
    let mut version = 0;
    loop {
        let cluster = shared.client.metadata().changed(version).await;
        version = cluster.version;
        shared.update(&cluster);
    }
}
