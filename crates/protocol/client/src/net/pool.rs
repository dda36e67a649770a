//! The connections of a client: one for each node and purpose.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_link::{Connection, ConnectionError, ConnectionSettings, negotiate};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::addresses::HostAddresses;
use super::transport::Connector;
use super::{Backoff, shuffled};
use crate::config::{Address, ClientConfig};

/// What a connection is used for. Nodes respond to the requests of a connection in order, so a slow request would delay all later
/// ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Metadata, administration, producing, fetching.
    General,
    /// Requests to a group's coordinator, which may wait for other members.
    Coordinator,
}

/// The node at the other end of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Peer {
    /// A node known only by its address.
    Bootstrap(Address),
    /// A node of the cluster.
    Node(i32),
}

pub(crate) struct Pool {
    config: Arc<ClientConfig>,
    connector: Arc<dyn Connector>,
    lenders: Option<Lenders>,
    slots: Mutex<HashMap<(Peer, Purpose), Arc<Slot>>>,
    lost: Arc<Notify>,
}

/// The pools that have the connections of a shared consumer or producer.
struct Lenders {
    /// Many clients share it.
    general: Arc<Pool>,
    /// A consumer's own, since a rebalance blocks the connection.
    coordinator: Option<Arc<Pool>>,
    /// Drives the connections of both.
    runtime: Handle,
}

impl Lenders {
    const fn of(&self, purpose: Purpose) -> &Arc<Pool> {
        match (purpose, &self.coordinator) {
            (Purpose::Coordinator, Some(own)) => own,
            _ => &self.general,
        }
    }
}

/// The place of one connection.
#[derive(Debug, Default)]
struct Slot {
    current: Mutex<Option<(Address, Connection)>>,
    /// The time of the last failed attempt or lost connection.
    last_failure: Mutex<Option<Instant>>,
    /// Locked by the call that connects.
    attempts: tokio::sync::Mutex<Attempts>,
    /// Locked by the borrower that connects. It has the time and the error of the last attempt, if that failed.
    borrowers: tokio::sync::Mutex<Option<(Instant, ConnectionError)>>,
}

#[derive(Debug, Default)]
struct Attempts {
    failures: u32,
    /// Failed connection attempts in a row.
    setup_failures: u32,
    not_before: Option<Instant>,
    addresses: HostAddresses,
    /// Until when the node throttles the client, as seen on the last connection.
    throttled_until: Option<Instant>,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").field("slots", &self.slots).finish_non_exhaustive()
    }
}

impl Pool {
    pub(crate) fn new(config: Arc<ClientConfig>, connector: Arc<dyn Connector>) -> Self {
        Self { config, connector, lenders: None, slots: Mutex::new(HashMap::new()), lost: Arc::default() }
    }

    /// A pool that opens only its connections to coordinators, and never closes those of the lender.
    pub(crate) fn borrowing(config: ClientConfig, lender: &Arc<Self>, runtime: Handle) -> Self {
        let config = Arc::new(config);
        let new = || Self::new(Arc::clone(&config), Arc::clone(&lender.connector));
        Self {
            lenders: Some(Lenders {
                general: Arc::clone(lender),
                coordinator: Some(Arc::new(new())),
                runtime,
            }),
            ..new()
        }
    }

    /// A pool that has all its connections from the lender. No request on them may wait for other clients, as JoinGroup does.
    pub(crate) fn borrowing_all(config: ClientConfig, lender: &Arc<Self>) -> Self {
        let lenders = Lenders { general: Arc::clone(lender), coordinator: None, runtime: Handle::current() };
        Self { lenders: Some(lenders), ..Self::new(Arc::new(config), Arc::clone(&lender.connector)) }
    }

    pub(crate) const fn config(&self) -> &Arc<ClientConfig> {
        &self.config
    }

    fn slot(&self, peer: &Peer, purpose: Purpose) -> Option<Arc<Slot>> {
        let owner = self.lenders.as_ref().map_or(self, |lenders| lenders.of(purpose));
        owner.slots.lock().get(&(peer.clone(), purpose)).cloned()
    }

    /// Waits until a connection is lost, except by closing or idleness: the view of the cluster may be outdated.
    pub(crate) async fn connection_lost(&self) {
        self.lost.notified().await;
    }

    /// Sorts nodes for requests that any node can answer: connected ones first, those with the fewest requests in front; then the
    /// others in random order, recently failed ones last; then those that throttle the client.
    pub(crate) fn by_preference(&self, nodes: impl IntoIterator<Item = i32>) -> Vec<i32> {
        let mut nodes = shuffled(nodes.into_iter().collect());
        nodes.sort_by_cached_key(|id| {
            let peer = Peer::Node(*id);
            match self.open(&peer, Purpose::General) {
                Some(connection) => match connection.throttled_until() {
                    None => (0, connection.in_flight(), None),
                    until => (2, 0, until),
                },
                None => (1, 0, self.last_failure(&peer)),
            }
        });
        nodes
    }

    /// When a node could last not be reached or its connection was lost.
    pub(crate) fn last_failure(&self, peer: &Peer) -> Option<Instant> {
        let slot = self.slot(peer, Purpose::General)?;
        let lost = slot.current.lock().as_ref().and_then(|(_, connection)| connection.end());
        let lost = lost.filter(|(error, _)| error.is_loss()).map(|(_, at)| at);
        let failed = *slot.last_failure.lock();
        lost.max(failed)
    }

    /// The open connection or, after the backoff, a new one.
    pub(crate) async fn connection(
        &self,
        peer: Peer,
        purpose: Purpose,
        address: &Address,
    ) -> Result<Connection, ConnectionError> {
        let Some(lenders) = &self.lenders else { return self.own_connection(peer, purpose, address).await };
        let lender = lenders.of(purpose);
        let slot = Arc::clone(lender.slots.lock().entry((peer.clone(), purpose)).or_default());
        if let Some(connection) = slot.open_to(address) {
            return Ok(connection);
        }

        // Borrowers share one attempt and its error. Otherwise each would wait for the backoffs of all before it.
        let asked = Instant::now();
        let lender = Arc::clone(lender);
        let address = address.clone();
        let attempt = lenders.runtime.spawn(async move {
            let mut last_error = slot.borrowers.lock().await;
            if let Some((_, error)) = last_error.as_ref().filter(|(failed, _)| *failed > asked) {
                return Err(error.clone());
            }
            let result = Box::pin(lender.own_connection(peer, purpose, &address)).await;
            *last_error = result.as_ref().err().map(|error| (Instant::now(), error.clone()));
            result
        });
        attempt.await.unwrap_or(Err(ConnectionError::ClosedByClient))
    }

    async fn own_connection(
        &self,
        peer: Peer,
        purpose: Purpose,
        address: &Address,
    ) -> Result<Connection, ConnectionError> {
        let slot = Arc::clone(self.slots.lock().entry((peer, purpose)).or_default());
        if let Some(connection) = slot.open_to(address) {
            return Ok(connection);
        }
        let mut attempts = slot.attempts.lock().await;
        if let Some(connection) = slot.open_to(address) {
            return Ok(connection);
        }
        self.note_end(&slot, &mut attempts);
        if let Some(due) = attempts.not_before {
            sleep_until(due).await;
        }
        match self.connect(address, &mut attempts).await {
            Ok(connection) => {
                (attempts.failures, attempts.not_before) = (0, None);
                if let Some(until) = attempts.throttled_until.take() {
                    connection.throttle_until(until);
                }
                *slot.current.lock() = Some((address.clone(), connection.clone()));
                Ok(connection)
            }
            Err(error) => {
                self.note_failure(&slot, &mut attempts, Instant::now());
                // Failures are logged, but not each attempt.
                if attempts.failures.is_power_of_two() {
                    tracing::warn!("{error}; the node may not be available");
                }
                Err(error)
            }
        }
    }

    /// A connection that was lost counts as a failure at that time.
    fn note_end(&self, slot: &Slot, attempts: &mut Attempts) {
        let Some((_, connection)) = slot.current.lock().take() else { return };
        attempts.throttled_until = connection.throttled_until();
        attempts.addresses.look_up_again();
        match connection.end() {
            None => connection.close(),
            Some((error, at)) if error.is_loss() => {
                tracing::debug!(%error, "connection ended");
                self.note_failure(slot, attempts, at);
            }
            Some(_) => {}
        }
    }

    fn note_failure(&self, slot: &Slot, attempts: &mut Attempts, at: Instant) {
        *slot.last_failure.lock() = Some(at);
        attempts.failures = attempts.failures.saturating_add(1);
        let backoff = Backoff::new(self.config.reconnect_backoff, self.config.reconnect_backoff_max);
        attempts.not_before = Some(at + backoff.jittered(attempts.failures));
    }

    /// Connects to the next IP address of the host.
    async fn connect(
        &self,
        address: &Address,
        attempts: &mut Attempts,
    ) -> Result<Connection, ConnectionError> {
        let config = &*self.config;
        let setup = Backoff::new(config.connection_setup_timeout, config.connection_setup_timeout_max);
        attempts.setup_failures = attempts.setup_failures.saturating_add(1);
        let limit = setup.jittered(attempts.setup_failures);
        let connecting = async {
            let target = attempts.addresses.next(&*self.connector, address).await?;
            let stream = self.connector.connect(target, config).await?;
            config.security.encrypt(stream, &address.host).await
        };
        let stream = ottla_link::within(limit, address, connecting).await?;
        attempts.setup_failures = 0;
        let settings = ConnectionSettings {
            client_id: config.client_id.as_str().into(),
            in_flight_max: config.in_flight_max,
            response_bytes_max: config.response_bytes_max,
            idle: config.connections_max_idle,
            lost: Arc::clone(&self.lost),
        };
        let connection = Connection::start(stream, settings);
        negotiate(&connection, config.request_timeout).await?;
        config.security.log_in(&connection, &address.host, config.request_timeout).await?;
        Ok(connection)
    }

    /// The open connection, if there is one.
    pub(crate) fn open(&self, peer: &Peer, purpose: Purpose) -> Option<Connection> {
        let slot = self.slot(peer, purpose)?;
        let current = slot.current.lock();
        current.as_ref().map(|(_, connection)| connection).filter(|connection| connection.is_open()).cloned()
    }

    /// Drops the connections to all peers except these.
    pub(crate) fn retain(&self, mut keep: impl FnMut(&Peer) -> bool) {
        self.slots.lock().retain(|(peer, _), _| keep(peer));
    }

    /// Closes all connections.
    pub(crate) fn close(&self) {
        self.lenders.iter().flat_map(|lenders| &lenders.coordinator).for_each(|own| own.close());
        for (_, slot) in self.slots.lock().drain() {
            if let Some((_, connection)) = slot.current.lock().take() {
                connection.close();
            }
        }
    }
}

impl Slot {
    fn open_to(&self, address: &Address) -> Option<Connection> {
        let current = self.current.lock();
        let fits = |entry: &&(Address, Connection)| entry.0 == *address && entry.1.is_open();
        current.as_ref().filter(fits).map(|(_, connection)| connection.clone())
    }
}
