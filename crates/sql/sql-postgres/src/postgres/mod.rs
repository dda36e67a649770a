//! The listener for PostgreSQL's clients.
//!
//! The crate `pgwire` encodes and decodes the messages. Its own server is not used, since that holds all rows of a prepared statement
//! in memory, and cannot cancel a question once rows flow.

mod binary;
mod commands;
mod connection;
mod login;
mod socket;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_http::server::{Connection as Stream, ConnectionOptions, Listener, Running, Service, Threads};
use ottla_service::{Caller, Peer, ServiceClient, ServiceContext};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use self::connection::Connection;
use crate::engine::{Engine, Limits, STACK_BYTES, Session};
use crate::error::{QueryError, Result, code};
use crate::topics::Source;

const CONNECTIONS_MAX: usize = 500;

/// The questions of a node. Its engine starts with the first one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct QueryService(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    context: ServiceContext,
    sql: Option<Peer>,
    limits: Limits,
    engine: Mutex<Option<Engine>>,
    /// What cancels the running question of each connection, by its process id and secret.
    cancels: Mutex<HashMap<(i32, i32), Arc<Notify>>>,
}

impl QueryService {
    /// `sql` is the node's server of streaming SQL.
    pub fn new(context: ServiceContext, sql: Option<Peer>, limits: Limits) -> Self {
        Self(Arc::new(Inner { context, sql, limits, engine: Mutex::default(), cancels: Mutex::default() }))
    }

    /// A session with the rights of the caller.
    ///
    /// # Errors
    ///
    /// The engine cannot start.
    pub fn session(&self, caller: &Caller) -> Result<Session, QueryError> {
        let Inner { context, sql, limits, engine, .. } = &*self.0;
        let mut engine = engine.lock();
        let engine = match &mut *engine {
            Some(engine) => engine,
            none => none.insert(start(limits).map_err(|error| {
                QueryError::new(
                    code::INTERNAL,
                    format!("queries cannot start; is ottla.query.spill.dir writable? {error}"),
                )
            })?),
        };
        let client = |peer: &Option<Peer>| peer.as_ref().map(|peer| ServiceClient::of_peer(peer, caller));
        Ok(engine.session(Source {
            user: caller.principal.name().to_owned(),
            login: context.cluster.acting_for(caller),
            registry: client(&context.registry),
            sql: client(sql),
            own_login: Some(context.cluster.own().clone()),
        }))
    }

    async fn serve(self, stream: Stream, address: SocketAddr) {
        let served = async {
            let Some(admitted) = Box::pin(login::admit(&self, stream, address)).await? else { return Ok(()) };
            Box::pin(Connection::new(&self, admitted).run()).await
        };
        if let Err::<(), io::Error>(error) = served.await {
            tracing::debug!(%address, %error, "a connection for queries has ended");
        }
    }
}

/// The directory is the node's own, so the spills in it are those of a run that was killed.
fn start(limits: &Limits) -> io::Result<Engine> {
    for entry in
        limits.spill_directory.iter().filter_map(|directory| directory.read_dir().ok()).flatten().flatten()
    {
        if entry.file_name().to_string_lossy().starts_with("datafusion-") {
            std::fs::remove_dir_all(entry.path())?;
        }
    }
    let mut limits = limits.clone();
    if let Some(directory) =
        limits.spill_directory.take_if(|directory| std::fs::create_dir_all(directory).is_err())
    {
        tracing::warn!(
            "{} cannot be created, so queries spill to the temporary directory; see ottla.query.spill.dir",
            directory.display()
        );
    }
    if let Some(directory) = &limits.spill_directory {
        // It is often the disk of the logs, which a question must not fill.
        let disk = rustix::fs::statvfs(directory)?;
        limits.spill_bytes = limits.spill_bytes.min(disk.f_bavail.saturating_mul(disk.f_frsize) / 2);
    }
    Engine::new(limits)
}

impl Service for QueryService {
    const THREADS: Threads = Threads { name: "postgres", workers: 2, stack_bytes: STACK_BYTES / 16 };
    const NICENESS: i32 = 10;

    /// TLS begins within the protocol, so the listener has none.
    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions {
            count_max: Some(CONNECTIONS_MAX),
            keepalive: true,
            ..ConnectionOptions::default()
        }
    }

    fn run(self, listener: Listener, mut stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            if let Err(error) = listener
                .serve_each(|stream, address| self.clone().serve(stream, address), stopped.clone())
                .await
            {
                tracing::error!(%error, "the listener for queries has stopped");
                let _ = stopped.wait_for(|stopped| *stopped).await;
            }
        })
    }
}
