//! The IO of tiered storage. `ottla_tiered` has its steps and decisions.
//!
//! One thread with an async runtime of its own talks to the `store`, reads and writes the `metadata` topic, and runs the [`tasks`] of
//! the partitions that this broker leads. It hands all work on the disk to other threads. Requests `read` from the cache in their
//! own turn, and never wait for the store there.

pub mod archive;
mod erasure;
mod folder;
mod metadata;
mod problems;
mod read;
mod recovery;
mod report;
mod settings;
mod store;
pub mod tasks;
pub mod tier;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use ottla_controller::image::MetadataDelta;
use ottla_io::{Clock, Disk};
use ottla_log::manager::REMOTE_INDEX_CACHE;
use ottla_object_stores::Store;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::Timestamp;
use ottla_tiered::{Cache, CacheOptions, PartitionId};
use ottla_wire::KafkaString;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};

pub use self::erasure::erasure_progress;
use self::metadata::MetadataState;
pub use self::problems::Action;
use self::problems::Problems;
pub use self::read::{Arrival, RemoteFailure};
pub use self::recovery::held_report;
pub use self::report::report;
pub use self::settings::RemoteError;
pub use self::settings::RemoteSettings;
use crate::broker::Broker;
use crate::internode::Peers;
use crate::io_pool::WatchedDisk;
use crate::partitions::{Partitions, room_for_cache};

/// What a broker without a store says about a tiered topic.
pub(crate) const NO_STORE: &str =
    "the topic is tiered, but this broker has no remote storage; set ottla.remote.storage";

/// Bytes of a segment that are downloaded at once.
const PIECE_BYTES: u32 = 4 << 20;

/// The cache keeps this size on a full volume, as far as its reserve allows. With less, a reader might never have all pieces of a batch.
const CACHE_BYTES_MIN: u64 = 32 << 20;

/// What this broker has done for a topic since it started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TopicCounts {
    pub(crate) copies: u64,
    pub(crate) copy_errors: u64,
    pub(crate) copied_bytes: u64,
    pub(crate) fetches: u64,
    pub(crate) fetch_errors: u64,
    pub(crate) fetched_bytes: u64,
    pub(crate) deletions: u64,
    pub(crate) deletion_errors: u64,
    pub(crate) follower_starts: u64,
    pub(crate) follower_start_errors: u64,
}

/// The remote tier of a broker: what its requests and its thread share.
pub struct RemoteTier {
    settings: RemoteSettings,
    pub store: Store,
    cache: Arc<Cache>,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    metadata: MetadataState,
    /// Notified when a download was queued, or one has ended.
    has_downloads: Notify,
    /// Counts the downloads that have ended.
    arrivals: watch::Sender<u64>,
    problems: Problems,
    /// The partitions whose erasure has last failed for a damaged copy.
    unerasable: Mutex<BTreeSet<PartitionId>>,
    counts: Mutex<BTreeMap<KafkaString, TopicCounts>>,
    /// Requests to the store, by kind and by whether they have succeeded.
    requests: Mutex<BTreeMap<(&'static str, bool), u64>>,
}

impl RemoteTier {
    /// Opens the cache. The store is not asked yet.
    pub fn open(
        settings: RemoteSettings,
        partitions: &Partitions,
        disk: &Arc<dyn Disk>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, RemoteError> {
        let store = Store::open(&settings.store).map_err(|error| RemoteError(error.to_string()))?;
        let online = partitions.directories().iter().find(|directory| directory.is_online());
        let dir = settings
            .cache_dir
            .clone()
            .or_else(|| Some(online?.path().join(REMOTE_INDEX_CACHE)))
            .unwrap_or_default();
        let options = CacheOptions {
            dir: dir.clone(),
            piece_bytes: PIECE_BYTES,
            ahead_bytes_max: settings.ahead_bytes_max,
            retention_ms: settings.cache_retention_ms,
        };
        let disk: Arc<dyn Disk> = Arc::new(WatchedDisk::new(Arc::clone(disk), Arc::clone(clock)));
        let cache = Cache::open(Arc::clone(&disk), options, CACHE_BYTES_MIN).map_err(|error| {
            RemoteError(format!("the cache of remote segments in {} cannot be used: {error}", dir.display()))
        })?;
        tracing::info!(store = %settings.store, cache = %dir.display(), "tiered storage is enabled");
        Ok(Self {
            metadata: MetadataState::new(settings.metadata.remote_log_metadata_topic_num_partitions),
            settings,
            store,
            cache,
            disk,
            clock: Arc::clone(clock),
            has_downloads: Notify::new(),
            arrivals: watch::Sender::new(0),
            problems: Problems::new(Arc::clone(clock)),
            unerasable: Mutex::default(),
            counts: Mutex::default(),
            requests: Mutex::default(),
        })
    }

    fn count(&self, topic: &KafkaString, change: impl FnOnce(&mut TopicCounts)) {
        change(self.counts.lock().entry(topic.clone()).or_default());
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// Sizes the cache: a tenth of its volume unless configured, and less when the volume fills up, since logs come first.
    fn trim_cache(&self) {
        const FREE_BYTES_MAX: u64 = 1 << 30;
        let (used, configured) = (self.cache.counts().bytes, self.settings.cache_bytes);
        let bytes_max = self.disk.space(self.cache.dir()).map_or_else(
            |_| configured.unwrap_or(used).max(CACHE_BYTES_MIN),
            |space| {
                let room =
                    used.saturating_add(space.usable).saturating_sub((space.total / 8).min(FREE_BYTES_MAX));
                // On a tiny volume the cache alone could keep producers out.
                let least = (space.total / 3)
                    .min(CACHE_BYTES_MIN)
                    .min(used.saturating_add_signed(room_for_cache(space)));
                configured.unwrap_or(space.total / 10).min(room).max(least)
            },
        );
        self.cache.trim(bytes_max, self.now(), |segment| {
            self.metadata
                .segments(segment.partition)
                .is_none_or(|segments| segments.get(segment.id).is_some())
        });
        self.has_downloads.notify_one();
    }
}

/// Starts the thread once the partitions have applied the metadata. The thread ends with it.
pub struct RemotePublisher {
    broker: Arc<Broker>,
    peers: Arc<dyn Peers>,
    thread: Option<(oneshot::Sender<Infallible>, JoinHandle<()>)>,
}

impl RemotePublisher {
    pub fn new(broker: &Arc<Broker>, peers: &Arc<dyn Peers>) -> Self {
        Self { broker: Arc::clone(broker), peers: Arc::clone(peers), thread: None }
    }

    fn start_thread(&mut self, remote: Arc<RemoteTier>) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("ottla-remote-io")
            .build()?;
        let ((stop, stopped), broker, peers) =
            (oneshot::channel(), Arc::clone(&self.broker), Arc::clone(&self.peers));
        let work = move || {
            tokio::task::LocalSet::new().block_on(&runtime, async {
                tokio::select! {
                    () = tasks::run(tasks::Worker::new(broker, remote, peers)) => {}
                    _ = stopped => {}
                }
            });
            // A store on a network file system may hang. Logs refuse all work once they are closed.
            runtime.shutdown_background();
        };
        self.thread = Some((stop, thread::Builder::new().name("ottla-remote".to_owned()).spawn(work)?));
        Ok(())
    }
}

impl MetadataPublisher for RemotePublisher {
    fn apply(&mut self, _: &MetadataDelta) {
        if self.thread.is_none()
            && let Some(remote) = self.broker.partitions.remote().cloned()
            && let Err(error) = self.start_thread(remote)
        {
            tracing::error!(%error, "cannot start the thread for tiered storage");
        }
    }
}

impl Drop for RemotePublisher {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // A panic is logged already.
            let _ = thread.join();
        }
    }
}
