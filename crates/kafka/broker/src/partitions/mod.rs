//! The partitions of which this node has a replica: their logs, and the requests that wait for them.
//!
//! [`Partitions`] opens the log directories, finds a request's partitions in its `TopicTable`, and follows the
//! metadata: it creates, configures, leads, follows and deletes replicas. A [`Partition`] appends and reads. One
//! background thread runs periodic tasks: flushes, retention, checkpoints, removal of files. Other threads compact
//! logs. None of this runs in an IO pool.
//!
//! Each partition's `role` holds the state of its replication. The [`fetchers`] copy partitions that other brokers
//! lead.

mod apply;
mod assignment;
mod background;
mod changes;
mod checkpoints;
mod cleaner;
mod deferred;
mod describe;
mod directory;
mod durability;
pub mod eligibility;
mod error;
mod event;
pub mod fetchers;
mod flush;
mod flush_times;
mod follow;
mod high_watermarks;
mod home;
mod last_run;
mod local_logs;
mod metrics;
mod mirrored;
mod moves;
mod open;
mod partition;
pub mod quota;
mod read;
mod repair;
mod replication;
mod rescue;
mod role;
mod room;
mod safe;
mod settings;
mod stalls;
mod strays;
#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
mod tiered;
mod topic;
mod traffic;
mod waiters;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use arc_swap::ArcSwap;
use ottla_config::ServerConfig;
use ottla_io::{Clock, Disk};
use ottla_record::Timestamp;
use ottla_replica::TopicIdPartition;
use ottla_wire::Uuid;
use parking_lot::Mutex;

pub use apply::{log_configs, replicated_partitions};
pub use assignment::Assignment;
use background::Background;
pub use background::DirectoryLosses;
pub use changes::SessionChanges;
pub(crate) use changes::WatchedPartition;
pub(crate) use cleaner::CleanerNumbers;
use cleaner::{Erasures, LogCleaner};
pub use directory::Directory;
use durability::SyncedTopics;
pub use error::{AppendFailure, PartitionError, ReadFailure};
use fetchers::Fetchers;
pub use flush::flush_all;
pub(crate) use flush_times::FlushTimes;
pub use local_logs::LocalLogs;
pub(crate) use metrics::TopicMetrics;
pub(crate) use mirrored::MirroredLog;
use moves::Moves;
pub use moves::Relocations;
pub use open::OpenError;
pub use open::{DirectoryToOpen, OpenPartitions, Opened};
pub use partition::{Append, Partition, TimestampAnswer};
pub use read::{FollowerFetch, Found, PartitionRead, Read, Reader};
pub use repair::{AskBroker, RepairRequest};
use replication::Replication;
pub(crate) use replication::ReplicationMetrics;
pub(crate) use room::room_for_cache;
pub use room::{is_ample, may_refuse_clients};
pub use settings::TopicSettings;
pub(crate) use topic::TopicTable;
pub use topic::{Topic, TopicState, Topics};
pub use waiters::{Progress, Registration, Wanted, wait_for};

use crate::metrics::Metric;

/// Topics that only the node itself writes to.
pub const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// The partitions of which this node has a replica.
pub struct Partitions {
    node_id: i32,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    config: ArcSwap<ServerConfig>,
    directories: Vec<Arc<Directory>>,
    topics: TopicTable,
    pub replication: Arc<Replication>,
    fetchers: Fetchers,
    /// The way through the store, for topics with `ottla.cross.zone=store`.
    pub zones: crate::zones::Zones,
    /// The epoch of the broker's registration, which a clean shutdown writes to its files.
    broker_epoch: AtomicI64,
    background: Mutex<Option<Background>>,
    cleaner: LogCleaner,
    erasures: Erasures,
    moves: Arc<Moves>,
    random: RandomState,
    /// Totals of deleted topics. Locked while topics are removed from the table.
    deleted_topics_metrics: Mutex<TopicMetrics>,
    flush_times: Arc<FlushTimes>,
    is_short_of_files: AtomicBool,
    synced_topics: SyncedTopics,
    /// Whether the metadata from before the start are applied.
    has_started: AtomicBool,
}

impl std::fmt::Debug for Partitions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partitions")
            .field("node_id", &self.node_id)
            .field("directories", &self.directories)
            .finish_non_exhaustive()
    }
}

impl Partitions {
    /// The id of this node.
    pub fn node_id(&self) -> i32 {
        self.node_id
    }

    /// The topics and their partitions.
    pub fn topics(&self) -> arc_swap::Guard<Arc<Topics>> {
        self.topics.load()
    }

    /// The partition with this topic name and number.
    ///
    /// # Errors
    ///
    /// If it does not exist, this node has no replica, or its log directory has failed.
    pub fn partition(&self, topic: &str, index: i32) -> Result<Arc<Partition>, PartitionError> {
        let topics = self.topics();
        let topic = topics.by_name(topic).ok_or(PartitionError::UnknownTopicOrPartition)?;
        topic.partition(index).cloned()
    }

    fn partition_of(&self, id: TopicIdPartition) -> Option<Arc<Partition>> {
        self.topics().by_id(id.topic)?.partition(id.partition).ok().cloned()
    }

    /// The log directories, in the order of `log.dirs`.
    pub fn directories(&self) -> &[Arc<Directory>] {
        &self.directories
    }

    /// Whether a log directory has a file with this name.
    pub(crate) fn has_marker(&self, name: &str) -> bool {
        self.directories
            .iter()
            .any(|directory| self.disk.exists(&directory.path().join(name)).unwrap_or(false))
    }

    /// Creates or removes an empty file in each log directory. Returns whether that has worked in any.
    pub(crate) fn set_marker(&self, name: &str, is_set: bool) -> bool {
        let paths = self
            .directories
            .iter()
            .filter(|directory| directory.is_online())
            .map(|directory| directory.path().join(name));
        let set = |path: std::path::PathBuf| {
            if is_set { self.disk.write_atomically(&path, &[]) } else { self.disk.remove_file(&path) }
        };
        paths.flat_map(set).count() > 0
    }

    /// The current topics, and the counters of all deleted ones.
    pub(crate) fn topics_and_gone(&self) -> (Arc<Topics>, Vec<(&'static Metric, u64)>) {
        let gone = self.deleted_topics_metrics.lock();
        (Arc::clone(&self.topics()), gone.counters().collect())
    }

    /// The node's current configuration.
    pub fn config(&self) -> arc_swap::Guard<Arc<ServerConfig>> {
        self.config.load()
    }

    /// Sets the epoch of the broker's registration, which a clean shutdown writes to its files.
    pub fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Release);
    }

    /// How long flushes of its logs take.
    pub(crate) fn flush_times(&self) -> &FlushTimes {
        &self.flush_times
    }

    /// Replication metrics since the node started.
    pub fn replication_metrics(&self) -> &ReplicationMetrics {
        &self.replication.metrics
    }

    /// New log directories of replicas, to be sent to the controller.
    pub fn relocations(&self) -> Arc<Relocations> {
        Arc::clone(&self.moves.relocations)
    }

    /// Sends the log directory of a replica to the controller.
    fn report_directory(&self, partition: &Partition, directory: Uuid) {
        self.moves.report_directory(partition, directory);
    }

    /// Whether a replica is moving to another log directory.
    fn is_moving(&self, partition: &Partition) -> bool {
        self.moves.target(partition).is_some()
    }

    /// Whether a replica is moving to the log directory with this id.
    pub fn is_moving_to(&self, partition: &Partition, directory: Uuid) -> bool {
        self.moves.target(partition).is_some_and(|target| target.id() == directory)
    }

    fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// A random number, for names of directories.
    fn unique(&self, of: Uuid) -> u128 {
        let half = |salt: u8| u128::from(self.random.hash_one((of, salt, self.clock.monotonic())));
        half(0) << 64 | half(1)
    }
}
