//! Starts accepted connections in the IO pools.

use std::net::TcpStream as StdTcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_broker::Broker;
use ottla_broker::gates::gate::Permit;
use ottla_broker::io_pool::IoPool;
use ottla_broker::io_pool::signalled;
use ottla_broker::request::Connection;
use ottla_broker::security::ListenerSecurity;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, mpsc, watch};
use tracing::{debug, warn};

use super::connection::{ConnectionOptions, ConnectionTask};

/// New connections that may wait for their first turn; more wait in the listening socket's backlog.
const HAND_OVER_MAX: usize = 20;

/// An accepted connection on its way to its IO pool.
pub(crate) struct Accepted {
    pub(crate) stream: StdTcpStream,
    pub(crate) connection: Arc<Connection>,
    pub(crate) permit: Permit,
    pub(crate) security: Arc<ListenerSecurity>,
}

/// A handle to the threads that serve connections.
#[derive(Debug, Clone)]
pub(crate) struct IoThreads {
    pools: Arc<[IoPool]>,
    next: Arc<AtomicUsize>,
    waiting: Arc<Semaphore>,
    broker: Arc<Broker>,
    options: ConnectionOptions,
    stop: watch::Receiver<bool>,
    /// Each connection holds a copy, so that [`Connections`] notices the end of the last one.
    open: mpsc::Sender<()>,
}

/// Waits for the end of all connections.
#[derive(Debug)]
pub(crate) struct Connections(mpsc::Receiver<()>);

impl Connections {
    /// Ends when all connections have ended, and no [`IoThreads`] can start another.
    pub(crate) async fn ended(mut self) {
        self.0.recv().await;
    }
}

impl IoThreads {
    pub(crate) fn new(
        pools: Arc<[IoPool]>,
        broker: &Arc<Broker>,
        options: ConnectionOptions,
        stop: &watch::Receiver<bool>,
    ) -> (Self, Connections) {
        let (open, connections) = mpsc::channel(1);
        let waiting = Arc::new(Semaphore::new(HAND_OVER_MAX * pools.len()));
        let (broker, stop) = (Arc::clone(broker), stop.clone());
        (Self { pools, next: Arc::default(), waiting, broker, options, stop, open }, Connections(connections))
    }

    /// Hands a connection to the next pool in turn; waits if too many have not had their first turn.
    pub(crate) async fn hand_over(&self, accepted: Accepted) {
        let Ok(place) = Arc::clone(&self.waiting).acquire_owned().await else { return };
        let pool = &self.pools[self.next.fetch_add(1, Ordering::Relaxed) % self.pools.len()];
        let options = ConnectionOptions { linger: Arc::clone(pool.linger()), ..self.options.clone() };
        let (broker, stop, open) = (Arc::clone(&self.broker), self.stop.clone(), self.open.clone());
        pool.spawn(async move {
            drop(place);
            let Accepted { stream, connection, permit, security } = accepted;
            if let Some(task) = task_of(broker, connection, stream, options, &security) {
                run_until_evicted(task, permit, stop).await;
            }
            drop(open);
        });
    }
}

/// Registers the socket with the event queue of the calling thread's pool.
fn task_of(
    broker: Arc<Broker>,
    connection: Arc<Connection>,
    stream: StdTcpStream,
    options: ConnectionOptions,
    security: &Arc<ListenerSecurity>,
) -> Option<Box<ConnectionTask>> {
    let stream = TcpStream::from_std(stream);
    let stream =
        stream.inspect_err(|error| debug!(%error, "connection failed before its first request")).ok()?;
    let task = ConnectionTask::new(broker, connection, stream, options).protected(security);
    task.inspect_err(|error| warn!(%error, "connection refused")).ok().map(Box::new)
}

/// Serves a connection until it ends or is evicted.
async fn run_until_evicted(task: Box<ConnectionTask>, permit: Permit, stop: watch::Receiver<bool>) {
    tokio::select! {
        biased;
        () = task.run(stop) => {}
        () = signalled(permit.evicted()) => debug!("connection evicted because too many are open (max.connections)"),
    }
}
