//! A running node: its parts start in order and stop in reverse order.

mod check;
mod error;
mod in_use;
mod publish;
mod serving;
mod start;
#[cfg(test)]
mod tests;
mod unsupported;
mod watch;

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;

use ottla_config::{ServerConfig, Written};
use ottla_io::{Clock, Disk};
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::{ControllerHandle, MetadataJoin};
use tokio::sync::watch::{Receiver, Sender};
use tracing::warn;

pub use check::{StartCheck, StoredNode};
pub use error::{MetadataError, StartError};
pub use in_use::InUseError;
pub use unsupported::UnsupportedError;

use ottla_broker::coordinator::group::GroupCoordinators;
use ottla_broker::coordinator::share::ShareCoordinators;
use ottla_broker::coordinator::transaction::TransactionCoordinators;
use ottla_broker::loggers::Loggers;
use ottla_broker::metrics::Monitor;
use ottla_broker::partitions::{LocalLogs, Partitions};
use ottla_broker::security::LocalAccess;
use ottla_broker::share::SharePartitionManager;

use crate::net::BoundSocket;
use crate::probes::{Phase, Probes};

/// Options for starting a node.
#[derive(Clone)]
pub struct NodeOptions {
    /// The properties file with its overrides.
    pub written: Written,
    /// The configuration that results from it.
    pub config: ServerConfig,
    /// The disk with the log directories.
    pub disk: Arc<dyn Disk>,
    /// The clock of all its parts.
    pub clock: Arc<dyn Clock>,
    /// The loggers of the process.
    pub loggers: Arc<Loggers>,
}

/// A listener of a running node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundListener {
    /// Its name.
    pub name: String,
    /// Its address, with the actual port if the configured one is 0.
    pub address: SocketAddr,
}

/// A running node. Dropping it is like a crash; [`shutdown`](Self::shutdown) stops it in order.
pub struct Node {
    listeners: Vec<BoundListener>,
    metrics_address: Option<SocketAddr>,
    monitor: Monitor,
    probes: Probes,
    logs: LocalLogs,
    access: LocalAccess,
    stop: Sender<bool>,
    failure: Receiver<Option<Arc<str>>>,
    /// The thread that accepts connections, and ends after the last one.
    thread: JoinHandle<()>,
    partitions: Arc<Partitions>,
    groups: Arc<GroupCoordinators>,
    transactions: Arc<TransactionCoordinators>,
    share_states: Arc<ShareCoordinators>,
    shares: Arc<SharePartitionManager>,
    controller: ControllerHandle,
    dynamic_config: Arc<DynamicConfig>,
    metadata: MetadataJoin,
    /// `controlled.shutdown.enable`
    has_controlled_shutdown: bool,
}

impl Node {
    /// Starts a node. It serves clients when this returns.
    ///
    /// Blocks until all logs are loaded and, after a crash, recovered. Must not be called in an async runtime.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub fn start(options: NodeOptions) -> Result<Self, StartError> {
        start::start(options)
    }

    /// The listeners with their addresses.
    pub fn listeners(&self) -> &[BoundListener] {
        &self.listeners
    }

    /// Address of the metrics endpoint, if it is enabled.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// The node's configuration, with the dynamic values of this moment.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.dynamic_config.current()
    }

    /// The metrics of the node.
    pub fn monitor(&self) -> Monitor {
        self.monitor.clone()
    }

    /// Access to the logs of partitions that this node leads.
    pub fn local_logs(&self) -> LocalLogs {
        self.logs.clone()
    }

    /// Gives the node the schemas for the contracts of topics. Until then, producers must retry records whose schemas it would refuse.
    pub fn check_contracts_by(&self, schemas: Arc<dyn ottla_contract::SchemaSource>) {
        if let Some(broker) = self.monitor.broker() {
            broker.contracts.set_source(schemas);
        }
    }

    /// Passwords, rights and quotas of the node's clients.
    pub fn local_access(&self) -> LocalAccess {
        self.access.clone()
    }

    /// Whether the cluster has a topic, according to the metadata of this node. A mirrored one does not count before its promotion: the
    /// connectors and queries in it still run at the source.
    pub fn has_topic(&self, name: &str) -> bool {
        self.partitions.topics().by_name(name).is_some_and(|topic| topic.state.settings().mirror.is_none())
    }

    /// Whether a mirror copies a topic from another cluster, according to the metadata of this node.
    pub fn mirrors_topic(&self, name: &str) -> bool {
        let topics = self.partitions.topics();
        topics.by_name(name).is_some_and(|topic| {
            topic.state.settings().mirror.as_ref().is_some_and(|mirror| !mirror.is_restore)
        })
    }

    /// Whether a log directory or the metadata log refuses writes for lack of space.
    pub fn has_full_disk(&self) -> bool {
        self.monitor.broker().is_some_and(|broker| broker.has_full_disk())
    }

    /// Waits for a fatal failure, such as that of the metadata log or of the last log directory. The caller must then stop the
    /// node.
    pub async fn failed(&self) -> Arc<str> {
        let mut failure = self.failure.clone();
        let cause = failure.wait_for(Option::is_some).await.ok().and_then(|cause| cause.clone());
        match cause {
            Some(cause) => cause,
            None => std::future::pending().await,
        }
    }

    /// Stops the node in order: moves its leaderships to other brokers, unless `controlled.shutdown.enable` is false, and closes
    /// the connections and then the logs. Blocks until all records are on disk. Must not be called in an async runtime.
    pub fn shutdown(self) {
        self.probes.enter(Phase::Stopping);
        // First for the partitions that this node leads, and then for what has arrived while it was still an entry.
        self.partitions.zones.drain(&self.partitions);
        if self.has_controlled_shutdown {
            self.controlled_shutdown();
            self.partitions.zones.drain(&self.partitions);
        }
        // Coordinators stop while there are connections, so that waiting requests get NOT_COORDINATOR.
        self.shares.close();
        self.share_states.close();
        self.transactions.close();
        self.groups.close();
        // The metadata stops while the listeners are open, since the next quorum leader must reach this node. Its log is in a
        // directory that stays locked until the partitions are closed.
        self.metadata.stop();
        self.stop.send_replace(true);
        // A panic is logged already.
        let _ = self.thread.join();
        self.partitions.close();
    }

    fn controlled_shutdown(&self) {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let result = runtime.map(|runtime| runtime.block_on(self.controller.controlled_shutdown()));
        if !matches!(result, Ok(Ok(()))) {
            warn!("stopping without a controlled shutdown");
        }
    }
}

impl BoundListener {
    fn of(socket: &BoundSocket) -> Self {
        Self { name: socket.endpoint.listener.to_string(), address: socket.address }
    }
}
