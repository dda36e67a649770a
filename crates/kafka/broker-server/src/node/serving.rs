//! The threads that serve clients.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::health::watch_health;
use ottla_broker::internode::Peers;
use ottla_broker::io_pool::IoPool;
use ottla_broker::metrics::MetricsEndpoint;
use ottla_config::{ServerConfig, Written};
use ottla_quorum::dead_brokers::Dialler;
use tokio::sync::{Semaphore, mpsc, watch};
use tracing::warn;

use super::start::Securities;
use super::watch::{FailureWatch, watch_for_failures};
use crate::net::{self, BindError, BoundSocket, CLOSING_MAX, ConnectionOptions, Entrance, IoThreads};

/// The cause of a fatal failure, once there is one.
pub(super) type Failure = watch::Receiver<Option<Arc<str>>>;

/// Passes sockets to the thread that accepts connections.
pub(super) struct Acceptor(mpsc::UnboundedSender<BoundSocket>);

impl Acceptor {
    /// Starts to accept connections.
    pub(super) fn listen(&self, socket: BoundSocket) -> Result<(), BindError> {
        socket.listen()?;
        // The thread runs as long as the node.
        let _ = self.0.send(socket);
        Ok(())
    }
}

/// The running threads.
pub(super) struct ServingThreads {
    pub(super) thread: JoinHandle<()>,
    pub(super) failure: Failure,
    pub(super) acceptor: Acceptor,
}

/// What the threads need besides the [`Broker`].
pub(super) struct ServingOptions {
    pub(super) metrics: Option<MetricsEndpoint>,
    pub(super) losses: ottla_broker::partitions::DirectoryLosses,
    pub(super) suspected: mpsc::UnboundedReceiver<i32>,
    pub(super) prober: Arc<dyn Peers>,
    pub(super) stopped: watch::Receiver<bool>,
    pub(super) securities: Securities,
    pub(super) pools: Arc<[IoPool]>,
}

impl ServingOptions {
    /// Starts the thread that accepts connections. It ends after the last connection.
    pub(super) fn start(self, written: &Written, broker: &Arc<Broker>) -> io::Result<ServingThreads> {
        let Self { metrics, losses, suspected, prober, stopped, securities, pools } = self;
        let (sender, mut sockets) = mpsc::unbounded_channel::<BoundSocket>();
        let network = &broker.config.keys.network;
        let options = ConnectionOptions {
            request_bytes_max: network.socket_request_max_bytes,
            idle_max: u64::try_from(network.connections_max_idle_ms).ok().map(Duration::from_millis),
            memory: Arc::clone(broker.gates.memory()),
            linger: Arc::default(),
        };
        pools.iter().for_each(|pool| broker.idle_share.add_pool(pool.gauge()));
        let (io_threads, connections) = IoThreads::new(pools, broker, options, &stopped);
        let send_buffer_bytes =
            buffer_bytes(written, "socket.send.buffer.bytes", network.socket_send_buffer_bytes);
        let send_buffer_bytes = usize::try_from(send_buffer_bytes).ok().filter(|bytes| *bytes > 0);
        let (failed, failure) = watch::channel(None);
        let failure_watch = FailureWatch {
            controller: broker.controller.clone(),
            losses,
            relocations: broker.partitions.relocations(),
            failed,
        };
        let dialler = Dialler {
            metadata: Arc::clone(&broker.metadata),
            controller: broker.controller.clone(),
            clock: Arc::clone(&broker.clock),
            node_id: broker.config.node_id,
            listener: broker.config.listeners.inter_broker_listener.to_string(),
            is_watching: broker.suspects.is_some() && broker.config.process_roles.controller,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (broker, gates) = (Arc::clone(broker), Arc::clone(&broker.gates));
        let closing = Arc::new(Semaphore::new(CLOSING_MAX));
        let work = move || {
            runtime.block_on(async move {
                let mut tasks = tokio::task::JoinSet::new();
                let (owner, mut stop) = (Arc::clone(&broker), stopped.clone());
                tasks.spawn(async move {
                    tokio::select! {
                        () = owner.fetch_sessions.expire_forever(&*owner.clock) => {}
                        _ = stop.wait_for(|stop| *stop) => {}
                    }
                });
                let (certificates, audit) = (broker.certificates.clone(), Arc::clone(&broker.audit));
                let relay = ottla_broker::security::relay_forever(Arc::clone(&broker));
                let limits = ottla_broker::byte_limits::check_forever(Arc::clone(&broker));
                let (watching, mut stop) = (watch_health(Arc::clone(&broker), prober), stopped.clone());
                tasks.spawn(async move {
                    tokio::select! {
                        () = watching => {}
                        () = certificates.check_forever() => {}
                        () = audit.count_forever() => {}
                        () = limits => {}
                        () = relay => {}
                        _ = stop.wait_for(|stop| *stop) => {}
                    }
                });
                if let Some(endpoint) = metrics {
                    let serving = endpoint.serve(broker, stopped.clone());
                    tasks.spawn(async move {
                        if let Err(error) = serving.await {
                            warn!(%error, "the metrics endpoint has failed");
                        }
                    });
                }
                tasks.spawn(watch_for_failures(failure_watch, stopped.clone()));
                let mut stop = stopped.clone();
                tasks.spawn(async move {
                    tokio::select! {
                        () = dialler.run(suspected) => {}
                        _ = stop.wait_for(|stop| *stop) => {}
                    }
                });
                loop {
                    tokio::select! {
                        Some(socket) = sockets.recv() => {
                            let gate = Arc::clone(gates.of(socket.listener));
                            let Some(security) = securities.get(&socket.endpoint.listener) else { continue };
                            let security = Arc::clone(security);
                            let entrance = Entrance {
                                gate,
                                threads: io_threads.clone(),
                                send_buffer_bytes,
                                security,
                                closing: Arc::clone(&closing),
                            };
                            tasks.spawn(net::accept(socket, entrance, stopped.clone()));
                        }
                        ended = tasks.join_next() => if ended.is_none() {
                            break;
                        }
                    }
                }
                drop(io_threads);
                connections.ended().await;
            });
        };
        let thread = thread::Builder::new().name("ottla-accept".to_owned()).spawn(work)?;
        Ok(ServingThreads { thread, failure, acceptor: Acceptor(sender) })
    }
}

/// How many IO threads may work at once: one per core, or fewer if `num.network.threads` and `num.io.threads` are set and their sum is smaller: an IO thread
/// does the work of both for its connections.
pub(super) fn io_thread_count(written: &Written, config: &ServerConfig) -> usize {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    if !["num.network.threads", "num.io.threads"].iter().any(|key| written.contains(key)) {
        return cores;
    }
    let (network, io) = (config.keys.network.num_network_threads, config.keys.general.num_io_threads);
    usize::try_from(network.saturating_add(io)).map_or(1, |threads| threads.clamp(1, cores))
}

/// The configured size of socket buffers; -1, the operating system's choice, if the key is not set. Such buffers grow as needed,
/// unlike those of a fixed size, and Kafka's default is small for large responses.
pub(super) fn buffer_bytes(written: &Written, key: &str, bytes: i32) -> i32 {
    if written.contains(key) { bytes } else { -1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_size_is_fixed_only_if_configured() {
        const KEY: &str = "socket.send.buffer.bytes";
        let written = |file: &str| Written::from_file("server.properties", file.as_bytes()).unwrap();
        assert_eq!(buffer_bytes(&written(""), KEY, 102_400), -1);
        assert_eq!(buffer_bytes(&written("socket.send.buffer.bytes=102400"), KEY, 102_400), 102_400);
    }
}
