//! State that all partitions share: the live brokers, and requests to change in-sync replicas.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_config::ServerConfig;
use ottla_controller::image::MetadataImage;
use ottla_io::Clock;
use ottla_record::Timestamp;
use ottla_replica::{Brokers, IsrChange, IsrUpdates, Proposal, ServingBroker, TopicIdPartition};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::metrics::Counter;
use super::quota::ReplicationQuotas;
use super::repair::Repairs;
use crate::remote::RemoteTier;

/// The brokers that are registered and not fenced.
#[derive(Debug, Default)]
pub(super) struct LiveBrokers(BTreeMap<i32, ServingBroker>);

impl Brokers for LiveBrokers {
    fn serving(&self, broker: i32) -> Option<ServingBroker> {
        self.0.get(&broker).copied()
    }
}

/// Replication metrics since the node started, as in Kafka's `ReplicaManager` and `BrokerTopicMetrics`.
#[derive(Debug, Default)]
pub struct ReplicationMetrics {
    /// Additions to the ISR.
    pub expands: Counter,
    /// Changes that removed followers from the ISR.
    pub(crate) shrinks: Counter,
    /// Proposals that the controller refused, or answered too late.
    pub(crate) failed_updates: Counter,
    /// Bytes copied from other brokers.
    pub(crate) bytes_in: Counter,
    /// Bytes sent to followers.
    pub bytes_out: Counter,
}

/// State that all partitions share.
pub struct Replication {
    pub(super) node_id: i32,
    clock: Arc<dyn Clock>,
    brokers: ArcSwap<LiveBrokers>,
    lag_time_max_ms: AtomicI64,
    isr_updates: Mutex<IsrUpdates>,
    /// Notified of each new proposal in `isr_updates`.
    pub(super) has_updates: Notify,
    /// The replication quotas.
    pub quotas: ReplicationQuotas,
    /// The remote tier, if the node has a store.
    pub(super) remote: OnceLock<Arc<RemoteTier>>,
    pub(super) repairs: Arc<Repairs>,
    /// `ottla.verify.reads.enable`.
    pub(super) verifies_reads: bool,
    /// The metrics.
    pub(crate) metrics: ReplicationMetrics,
}

impl std::fmt::Debug for Replication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replication").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

/// Loads the brokers only when one is asked for, which an append with all followers in sync never does.
impl Brokers for Replication {
    fn serving(&self, broker: i32) -> Option<ServingBroker> {
        self.brokers().serving(broker)
    }
}

impl Replication {
    pub(super) fn new(node_id: i32, clock: Arc<dyn Clock>, config: &ServerConfig) -> Arc<Self> {
        Arc::new(Self {
            node_id,
            clock,
            brokers: ArcSwap::default(),
            lag_time_max_ms: AtomicI64::new(config.keys.replication.replica_lag_time_max_ms),
            isr_updates: Mutex::default(),
            has_updates: Notify::new(),
            quotas: ReplicationQuotas::new(config),
            remote: OnceLock::new(),
            repairs: Arc::default(),
            verifies_reads: config.keys.log.ottla_verify_reads_enable,
            metrics: ReplicationMetrics::default(),
        })
    }

    /// Monotonic time: setting the clock must not make followers fall behind.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp(i64::try_from(self.elapsed().as_millis()).unwrap_or(i64::MAX))
    }

    /// Wall-clock time.
    pub(super) fn wall_time(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    /// The monotonic time as a duration.
    pub(super) fn elapsed(&self) -> Duration {
        self.clock.monotonic()
    }

    /// The live brokers.
    pub(super) fn brokers(&self) -> arc_swap::Guard<Arc<LiveBrokers>> {
        self.brokers.load()
    }

    /// Whether a broker is registered and not fenced.
    pub(super) fn is_serving(&self, broker: i32) -> bool {
        self.brokers().serving(broker).is_some()
    }

    pub(super) fn lag_time_max_ms(&self) -> i64 {
        self.lag_time_max_ms.load(Ordering::Relaxed)
    }

    /// Applies a changed configuration.
    pub(super) fn configure(&self, config: &ServerConfig) {
        self.lag_time_max_ms.store(config.keys.replication.replica_lag_time_max_ms, Ordering::Relaxed);
        self.quotas.configure(config);
    }

    /// Updates the live brokers. Call it before the partitions apply the same metadata.
    pub(super) fn follow_brokers(&self, image: &MetadataImage) {
        let serving = image.cluster().unfenced().map(|broker| {
            let is_stopping = broker.in_controlled_shutdown;
            (broker.id, ServingBroker { epoch: broker.epoch, is_stopping })
        });
        self.brokers.store(Arc::new(LiveBrokers(serving.collect())));
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn set_brokers(&self, serving: &[(i32, i64)]) {
        let broker = |&(id, epoch): &(i32, i64)| (id, ServingBroker { epoch, is_stopping: false });
        self.brokers.store(Arc::new(LiveBrokers(serving.iter().map(broker).collect())));
    }

    /// Queues a proposal for the controller to change the ISR.
    pub(super) fn propose(&self, partition: TopicIdPartition, proposal: Proposal) {
        self.isr_updates.lock().submit(partition, proposal);
        self.has_updates.notify_one();
    }

    /// Calls `work` with the queued AlterPartition requests.
    pub(super) fn isr_updates<T>(&self, work: impl FnOnce(&mut IsrUpdates) -> T) -> T {
        work(&mut self.isr_updates.lock())
    }

    /// Counts the result of a proposal.
    pub(super) fn count(&self, granted: Option<&IsrChange>) {
        match granted {
            Some(IsrChange::Expand(_)) => self.metrics.expands.add(1),
            Some(IsrChange::Shrink(_)) => self.metrics.shrinks.add(1),
            Some(IsrChange::Recovered) => {}
            None => self.metrics.failed_updates.add(1),
        }
    }
}
