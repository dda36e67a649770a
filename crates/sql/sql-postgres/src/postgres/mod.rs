//! The listener for PostgreSQL's clients.
//!
//! The crate `pgwire` encodes and decodes the messages. Its own server is not used, since that holds all rows of a prepared statement
//! in memory, and cannot cancel a question once rows flow.

mod binary;
mod commands;
mod connection;
mod copy;
mod login;
mod role;
mod socket;
mod views;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use ottla_http::server::{
    Connection as Stream, ConnectionOptions, Listener, MemoryPressure, MemoryState, Running, Service, Threads,
};
use ottla_service::handover::{self, TlsSettings};
use ottla_service::memory::QUERY_SERVICE;
use ottla_service::{Caller, Peer, ServiceClient, ServiceContext};
use ottla_sql_state::views::LocalViews;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::{Notify, watch};

use self::connection::Connection;
pub(crate) use self::copy::CopyOptions;
use crate::engine::{Limits, STACK_BYTES};
use crate::error::{QueryError, Result, code};
use crate::process::QueryProcess;
use crate::session::{Place, Session};
use crate::settings::{LEGACY, Settings, TypeRules};
use crate::topics::CLIENT_ID;
use crate::views::lookup::{Lookups, ViewServer};

const CONNECTIONS_MAX: usize = 500;

/// The questions of a node. Their process starts with the first one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct QueryService(Arc<Inner>);

/// The other services of the node that questions use, each with the settings of its port if that has TLS.
#[derive(Debug, Default)]
pub struct Peers {
    /// The schema registry.
    pub registry: Option<(Peer, Option<TlsSettings>)>,
    /// The server of streaming SQL.
    pub sql: Option<(Peer, Option<TlsSettings>)>,
    /// The rows that this server has in the same process.
    pub views: LocalViews,
}

#[derive(Debug)]
struct Inner {
    context: ServiceContext,
    peers: Peers,
    limits: Limits,
    process_bytes: usize,
    /// The default of its sessions.
    type_rules: TypeRules,
    process: OnceLock<Arc<QueryProcess>>,
    /// The lookups of all sessions share its connections. It has no login.
    sql_client: Option<ServiceClient>,
    /// What cancels the running question of each connection, by its process id and secret.
    cancels: Mutex<HashMap<(i32, i32), Arc<Notify>>>,
}

impl QueryService {
    /// `process_bytes` is the memory that the process for queries can never exceed. The binary must call
    /// [`serve`](crate::process::child::serve) if its first argument asks for that.
    pub fn new(
        context: ServiceContext,
        peers: Peers,
        limits: Limits,
        process_bytes: usize,
        type_rules: TypeRules,
    ) -> Self {
        let sql_client = peers.sql.as_ref().map(|(peer, _)| {
            let client = ServiceClient::new(&peer.url);
            match &peer.tls {
                Some(tls) => client.with_tls(Arc::clone(tls)),
                None => client,
            }
        });
        Self(Arc::new(Inner {
            sql_client,
            context,
            peers,
            limits,
            process_bytes,
            type_rules,
            process: OnceLock::new(),
            cancels: Mutex::default(),
        }))
    }

    /// A session with the rights of the caller.
    ///
    /// # Errors
    ///
    /// The node's own login cannot be handed to another process.
    pub fn session(&self, caller: &Caller) -> Result<Session, QueryError> {
        let Inner { context, peers, limits, process_bytes, process, .. } = &*self.0;
        let login =
            |login| handover::describe_login(login).map_err(|error| QueryError::new(code::CONNECTION, error));
        let client = |peer: &Option<(Peer, Option<TlsSettings>)>| {
            peer.as_ref().map(|(peer, tls)| handover::describe_client(peer, tls.as_ref(), caller))
        };
        let acting = context.cluster.acting_for(caller);
        let logins = json!({
            "login": login(&acting)?,
            "has_quota": context.cluster.node().is_some_and(|node| node.has_fetch_quota(caller, CLIENT_ID.1)),
            "masks": context.cluster.masks(caller).to_string(),
            "own": login(context.cluster.own())?,
            "registry": client(&peers.registry),
            "sql": client(&peers.sql),
        });
        let process = process.get_or_init(|| {
            let process = Arc::new(QueryProcess::new(with_spill_directory(limits), *process_bytes));
            let measured = Arc::downgrade(&process);
            context.cluster.memory().add_gauge(QUERY_SERVICE, move || {
                measured.upgrade().map_or(0, |process| process.resident_bytes())
            });
            process
        });
        let sql_client =
            self.0.sql_client.clone().map(|client| match logins["sql"]["authorization"].as_str() {
                Some(header) => client.with_authorization(header.to_owned()),
                None => client,
            });
        let lookups = Lookups::new(sql_client.map(|client| ViewServer {
            client,
            local: peers.views.clone(),
            caller: caller.clone(),
        }));
        let place = Place::Child(Arc::clone(process), logins.into());

        let mut settings = Settings::new(caller.principal.name());
        settings.has_namesake_team = context.cluster.has_namesake_team(caller);
        if self.0.type_rules == TypeRules::Legacy {
            settings.set(LEGACY.0, LEGACY.1)?;
        }
        Ok(Session { place, settings, lookups, timeout: limits.timeout })
    }

    /// Whether the sessions of a caller have fields hidden from them.
    pub fn hides_fields(&self, caller: &Caller) -> bool {
        !self.0.context.cluster.masks(caller).is_empty()
    }

    /// Tells a connection when it must free the room that a slow client holds for a very long row.
    fn row_pressure(&self) -> MemoryPressure {
        let service = self.clone();
        let state = move || match service.0.process.get() {
            Some(process) if process.is_exhausted() => MemoryState::Exhausted,
            Some(process) if process.is_short_of_room() => MemoryState::Short,
            _ => MemoryState::Ample,
        };
        MemoryPressure { state: Arc::new(state), ..self.0.context.cluster.memory().pressure() }
    }

    async fn serve(self, stream: Stream, address: SocketAddr) {
        let served = async {
            let Some(admitted) = Box::pin(login::admit(&self, stream, address)).await? else { return Ok(()) };
            let (role, ended) = role::Role::new(&self.0.context.logins, &admitted.login);
            Box::pin(Connection::new(&self, admitted, role).run_until(ended)).await
        };
        if let Err::<(), io::Error>(error) = served.await {
            tracing::debug!(%address, %error, "a query connection has ended");
        }
    }
}

fn with_spill_directory(limits: &Limits) -> Limits {
    let mut limits = limits.clone();
    if let Some(directory) =
        limits.spill_directory.take_if(|directory| std::fs::create_dir_all(directory).is_err())
    {
        tracing::warn!(
            "{} cannot be created, so queries spill to the temporary directory; see ottla.query.spill.dir",
            directory.display()
        );
    }
    limits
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
                tracing::error!(%error, "the query listener has stopped");
                let _ = stopped.wait_for(|stopped| *stopped).await;
            }
        })
    }
}
