//! The read layer that the consumers of one process share: connections, fetched records and a memory budget.
//!
//! A shared consumer has no buffer. Each poll copies a few records from one `cache`, which can evict anything, so a consumer that
//! stops polling keeps no memory from the others. `reader` decides what a consumer lacks. `backlog` fetches that in the order of the
//! requests, and `tail` follows the ends of all partitions with one long poll for each login and broker.
//!
//! Two rules make the cache invisible. A consumer gets only records that were fetched after its last seek, and only once a broker
//! has answered a fetch of that partition with the consumer's own login. Errors are never shared.

mod backlog;
mod block;
mod budget;
mod cache;
mod connections;
mod reader;
mod tail;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use ottla_record::Decompressor;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Duration, Instant, sleep};

pub(super) use self::backlog::Outcome;
use self::budget::Budget;
pub use self::budget::{MemoryAccount, MemoryCharge, MemoryGate, ServiceUsage};
use self::cache::Cache;
use self::connections::{Connections, Queue};
pub(super) use self::reader::SharedReader;
use super::DECOMPRESSED_BYTES_MAX;
use crate::config::ClientConfig;
use crate::consumer::{Consumer, ConsumerConfig};
use crate::net::{Connector, Pool, Tcp};

/// How often expired records and unused logins are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The threads only receive and check batches, so a few serve many cores.
const CORES_PER_THREAD: usize = 4;
const THREADS_MAX: usize = 8;

/// How many bytes of a decompressor's buffer are kept between blocks.
const DECOMPRESSOR_BYTES_KEPT: usize = 1 << 20;

/// The connections, the cache and the memory budget of many consumers. Cheap to clone. Its threads start with the first consumer.
#[derive(Clone)]
pub struct SharedReads(Arc<Layer>);

/// How a consumer takes part in [`SharedReads`].
#[derive(Clone)]
pub struct ReaderOptions {
    /// The service that its memory counts for.
    pub service: &'static str,
    /// How it reads.
    pub kind: ReaderKind,
    /// The client id of its fetches, if that differs from the one in its group. Only equal ids share connections.
    pub fetch_client_id: Option<String>,
    /// Decides at each poll whose fetches of a topic the consumer may use.
    pub sharing: Arc<dyn Fn(&str) -> Sharing + Send + Sync>,
}

/// How a consumer reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReaderKind {
    /// It reads for a remote client, which may stall. It waits for memory before it takes a large record.
    Client,
    /// It reads for a job of the process, such as a sink, and never waits for memory that clients hold.
    Job,
    /// It is a job that reads short ranges in any order, so nothing is read ahead.
    Lookup,
}

/// Whose fetches a consumer may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// Those of all logins that have this value. They must belong to one cluster.
    All,
    /// Those of the same login and client id.
    Login,
    /// Only its own, so that the brokers check and count each byte.
    None,
}

/// The current figures of [`SharedReads`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadUsage {
    /// The bytes in the cache.
    pub cache_bytes: usize,
    /// The limit of these.
    pub cache_bytes_max: usize,
    /// The bytes of batches that brokers have sent so far.
    pub fetched_bytes: u64,
    /// The readers that wait for memory for a large record.
    pub waiting_readers: usize,
    /// What each service holds outside the cache.
    pub services: Vec<ServiceUsage>,
}

struct Layer {
    budget: Arc<Budget>,
    cache: Mutex<Cache>,
    /// Wakes the fetches that wait for an equal one.
    fetch_ended: Notify,
    /// Limits the fetches in flight to each broker, so that one that hangs does not take the whole budget.
    broker_slots: Mutex<HashMap<Queue, Arc<Semaphore>>>,
    logins: Mutex<Vec<Arc<Connections>>>,
    decompressors: Mutex<Vec<Decompressor>>,
    fetched_bytes: AtomicU64,
    next_id: AtomicU64,
    connector: Arc<dyn Connector>,
    threads: OnceLock<Threads>,
}

/// Connections need threads of their own, since the runtime of the consumer that has opened one may be busy or end.
struct Threads {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl SharedReads {
    /// A layer that uses about `bytes` of memory, including the copies that services make of polled records.
    pub fn new(bytes: usize) -> Self {
        Self::with_connector(bytes, Arc::new(Tcp))
    }

    fn with_connector(bytes: usize, connector: Arc<dyn Connector>) -> Self {
        let budget = Arc::new(Budget::new(bytes));
        Self(Arc::new(Layer {
            cache: Mutex::new(Cache::new(budget.cache_bytes)),
            budget,
            fetch_ended: Notify::new(),
            broker_slots: Mutex::default(),
            logins: Mutex::default(),
            decompressors: Mutex::default(),
            fetched_bytes: AtomicU64::new(0),
            next_id: AtomicU64::new(0),
            connector,
            threads: OnceLock::new(),
        }))
    }

    /// Starts the threads now. They get the priority of the calling thread, and that of a service may be low.
    pub fn start(&self) {
        self.0.runtime();
    }

    /// A consumer that reads through this layer. Only its connection to a group's coordinator is its own.
    pub fn consumer(&self, config: ConsumerConfig, options: ReaderOptions) -> Consumer {
        let client_id = options.fetch_client_id.as_ref().unwrap_or(&config.client.client_id);
        let connections = self.0.connections(Connections::config_of(&config.client, client_id));
        let pool = Pool::borrowing(config.client.clone(), &connections.general, self.0.runtime().clone());

        let account = self.account(options.service, options.kind);
        let reader = SharedReader::new(Arc::clone(&self.0), connections, account, &config.fetch, options);
        // Its heartbeats run on the threads of the layer, so that a busy service does not lose its partitions.
        let _runtime = self.0.runtime().enter();
        Consumer::shared(config, pool, |fetcher| fetcher.share(reader))
    }

    /// The account for what a service makes of records, such as responses that wait for their clients.
    pub fn account(&self, service: &'static str, kind: ReaderKind) -> MemoryAccount {
        self.0.budget.account(service, kind)
    }

    /// Whether more than half of the memory for large records is in use.
    pub fn is_short(&self) -> bool {
        self.0.budget.is_short()
    }

    /// Whether readers wait for memory, and none has got any for some seconds. Only the end of stalled connections may free it.
    pub fn is_exhausted(&self) -> bool {
        self.0.budget.is_exhausted()
    }

    /// The current figures.
    pub fn usage(&self) -> ReadUsage {
        ReadUsage {
            cache_bytes: self.0.cache.lock().bytes(),
            cache_bytes_max: self.0.budget.cache_bytes,
            fetched_bytes: self.0.fetched_bytes.load(Ordering::Relaxed),
            waiting_readers: self.0.budget.waiting(),
            services: self.0.budget.usage(),
        }
    }
}

impl fmt::Debug for SharedReads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedReads").finish_non_exhaustive()
    }
}

impl Layer {
    fn runtime(&self) -> &Handle {
        &self.threads.get_or_init(Threads::start).handle
    }

    fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    fn connections(self: &Arc<Self>, config: ClientConfig) -> Arc<Connections> {
        let mut logins = self.logins.lock();
        if let Some(known) = logins.iter().find(|known| known.serves(&config)) {
            return Arc::clone(known);
        }

        if logins.is_empty() {
            self.runtime().spawn(sweep(Arc::downgrade(self)));
        }
        let connections = Arc::new(Connections::new(self.next_id(), config, Arc::clone(&self.connector)));
        logins.push(Arc::clone(&connections));
        connections
    }

    /// Lends a decompressor. There are only as many as threads have needed at once.
    fn with_decompressor<T>(&self, work: impl FnOnce(&mut Decompressor) -> T) -> T {
        let idle = self.decompressors.lock().pop();
        let mut decompressor = idle.unwrap_or_else(|| Decompressor::with_limit(DECOMPRESSED_BYTES_MAX));
        let result = work(&mut decompressor);

        decompressor.shrink_to(DECOMPRESSOR_BYTES_KEPT);
        self.decompressors.lock().push(decompressor);
        result
    }
}

/// Runs as long as the layer has a login.
async fn sweep(layer: Weak<Layer>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(layer) = layer.upgrade() else { return };
        layer.cache.lock().expire(Instant::now());

        let mut logins = layer.logins.lock();
        logins.retain(|connections| Arc::strong_count(connections) > 1);
        if logins.is_empty() {
            return;
        }
    }
}

impl Threads {
    fn start() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let count = (cores / CORES_PER_THREAD).clamp(1, THREADS_MAX);
        match Builder::new_multi_thread().worker_threads(count).thread_name("reads").enable_all().build() {
            Ok(runtime) => Self { handle: runtime.handle().clone(), runtime: Some(runtime) },
            Err(error) => {
                tracing::warn!(%error, "shared reads run on the threads of their first service");
                Self::of_caller()
            }
        }
    }

    fn of_caller() -> Self {
        Self { handle: Handle::current(), runtime: None }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // An ordinary drop panics within a task.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
