//! The node of a test.

use std::io;
use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use ottla_broker_server::{Node, NodeOptions, StartError};
use ottla_client::admin::{CreateTopicsOptions, GroupFilter, NewTopic, TransactionFilter};
use ottla_client::{Admin, ClientError, ConfigError};
use ottla_config::{ConfigErrors, ServerConfig, UnreadableFile, Written};
use ottla_io::{Clock, Disk, MemoryDisk};
use ottla_quorum::storage::{FormatError, Formatter, random_bytes};
use ottla_record::Timestamp;
use ottla_wire::Uuid;
use tokio::runtime::Builder;

use crate::builder::TestServerBuilder;
use crate::clock::MovableClock;

/// How long a request of the server to its own node may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A running node. It stops when dropped, and its data is gone then.
///
/// It can be started and dropped in and outside of async code. Both block for some milliseconds.
pub struct TestServer {
    /// `None` only while it is dropped.
    node: Option<Node>,
    clock: Arc<MovableClock>,
    bootstrap_servers: String,
}

/// Why a node for tests did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartTestServerError {
    /// The configuration cannot be read.
    #[error(transparent)]
    Unreadable(#[from] UnreadableFile),
    /// The configuration has a wrong value.
    #[error("the configuration is not valid:\n{0}")]
    Config(#[from] ConfigErrors),
    /// The log directories cannot be created.
    #[error("cannot create the log directories in memory: {0}")]
    Directories(#[source] io::Error),
    /// The log directories cannot be formatted.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The node did not start, for example because another program uses the port.
    #[error(transparent)]
    Node(#[from] StartError),
    /// The configuration has no listener for clients.
    #[error("`listeners` has no listener for clients")]
    NoListener,
    /// No client can be created for the topics.
    #[error("cannot create topics: {0}")]
    Client(#[from] ConfigError),
    /// The node did not answer the request for the topics.
    #[error("cannot create topics: {0}")]
    Topics(#[source] ClientError),
    /// The node refused a topic.
    #[error("cannot create topic {name}: {source}")]
    Topic {
        /// Its name.
        name: String,
        /// Why.
        source: ClientError,
    },
    /// The system has no room for another thread or runtime.
    #[error("cannot start a runtime: {0}")]
    Runtime(#[source] io::Error),
}

impl TestServer {
    /// Starts a node with the defaults. It serves clients when this returns.
    ///
    /// # Panics
    ///
    /// If the node does not start. [`TestServerBuilder::start`] returns an error instead.
    #[track_caller]
    pub fn start() -> Self {
        match Self::builder().start() {
            Ok(server) => server,
            Err(error) => panic!("{error}"),
        }
    }

    /// A node that has yet to be configured and started.
    pub fn builder() -> TestServerBuilder {
        TestServerBuilder::default()
    }

    /// Must not run in an async runtime.
    pub(crate) fn new(written: Written, topics: &[NewTopic]) -> Result<Self, StartTestServerError> {
        let config = ServerConfig::from_written(&written)?;
        for warning in &config.warnings {
            tracing::warn!("{warning}");
        }
        let clock = Arc::new(MovableClock::default());
        let disk = MemoryDisk::new(Arc::clone(&clock) as Arc<dyn Clock>);
        format(&disk, &config, Timestamp(clock.now_ms()))?;
        let controllers = config.listeners.controller_listener_names.clone();
        let node = Node::start(NodeOptions {
            written,
            config,
            disk: Arc::new(disk),
            clock: Arc::clone(&clock) as Arc<dyn Clock>,
            loggers: Arc::default(),
        })?;
        let for_clients = node.listeners().iter().find(|listener| !controllers.contains(&listener.name));
        let bootstrap_servers = for_clients.map(|listener| listener.address.to_string());
        let server = Self {
            node: Some(node),
            clock,
            bootstrap_servers: bootstrap_servers.ok_or(StartTestServerError::NoListener)?,
        };
        if !topics.is_empty() {
            let runtime = Builder::new_current_thread().enable_all().build();
            runtime.map_err(StartTestServerError::Runtime)?.block_on(server.create(topics))?;
        }
        Ok(server)
    }

    async fn create(&self, topics: &[NewTopic]) -> Result<(), StartTestServerError> {
        let created =
            admin(self.bootstrap_servers())?.create_topics(topics, CreateTopicsOptions::default()).await;
        for (name, result) in created.map_err(StartTestServerError::Topics)? {
            result.map_err(|source| StartTestServerError::Topic { name: name.to_string(), source })?;
        }
        Ok(())
    }

    /// The `HOST:PORT` for `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> &str {
        &self.bootstrap_servers
    }

    /// Moves the node's clock forward, both its time of day and its timers. A real hour need not pass to see what happens
    /// after one.
    ///
    /// What follows this clock:
    ///
    /// - Sessions and rebalances of groups, and time limits of transactions. All that are due have ended when a request
    ///   arrives that is sent after this returns. A member that is alive has missed its heartbeats, too, and joins again.
    /// - Retention by `retention.ms` and the expiry of producer ids. They run within a second of real time.
    /// - Which records compaction may take. The cleaner itself looks every `log.cleaner.backoff.ms` of real time.
    /// - Timestamps that the node sets, expiry of committed offsets and delegation tokens, and quotas.
    ///
    /// What does not: locks of records in share groups, waits within a request, such as `fetch.max.wait.ms` and
    /// `request.timeout.ms`, the idle time of connections, and the clocks of clients, which set the timestamps of records by
    /// default.
    ///
    /// After more than 24 days at once, the node may have no leaders until its broker's next heartbeat, at most two
    /// seconds later. Clients wait for that by themselves.
    pub fn advance(&self, by: Duration) {
        self.clock.advance(by);
        let servers = self.bootstrap_servers();
        on_own_thread(|| {
            if let Ok(runtime) = Builder::new_current_thread().enable_all().build() {
                runtime.block_on(wake_coordinators(servers));
            }
        });
    }

    /// Waits for a failure after which the node cannot go on.
    pub async fn failed(&self) -> Arc<str> {
        match &self.node {
            Some(node) => node.failed().await,
            None => std::future::pending().await,
        }
    }
}

impl std::fmt::Debug for TestServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TestServer")
            .field("bootstrap_servers", &self.bootstrap_servers)
            .finish_non_exhaustive()
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if let Some(node) = self.node.take() {
            // A panic is printed, and must not hide the one that may have ended the test.
            let _ = thread::spawn(|| node.shutdown()).join();
        }
    }
}

fn format(disk: &MemoryDisk, config: &ServerConfig, now: Timestamp) -> Result<(), StartTestServerError> {
    for directory in config.log_dirs.iter().chain([&config.metadata_log_dir]) {
        disk.create_dir_all(Path::new(directory)).map_err(StartTestServerError::Directories)?;
    }
    let cluster_id = Uuid::random(random_bytes).to_string();
    Ok(Formatter::for_config(config, cluster_id)?.run(disk, now, &mut random_bytes, &mut |_| {})?)
}

/// A client that does not pause between its requests, since the node runs.
fn admin(bootstrap_servers: &str) -> Result<Admin, ConfigError> {
    let config = [("bootstrap.servers", bootstrap_servers), ("retry.backoff.ms", "1")];
    Ok(Admin::from_properties(config)?.with_timeout(TIMEOUT))
}

/// Coordinators sleep until a time that was right before the clock moved, unless a request comes. They answer it and then
/// handle all timeouts, so that the second answer proves that they have.
async fn wake_coordinators(bootstrap_servers: &str) {
    let Ok(admin) = admin(bootstrap_servers) else { return };
    for _ in 0..2 {
        let (groups, transactions) = (GroupFilter::default(), TransactionFilter::default());
        let listed = tokio::join!(admin.list_groups(&groups), admin.list_transactions(&transactions));
        if let (Err(error), _) | (_, Err(error)) = listed {
            tracing::warn!(%error, "coordinators may handle timeouts late");
        }
    }
}

/// Runs blocking work on a thread of its own. A node and its clients have their own runtimes, which cannot start within
/// that of a test.
pub(crate) fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let ended = thread::scope(|scope| scope.spawn(work).join());
    ended.unwrap_or_else(|panic| resume_unwind(panic))
}
