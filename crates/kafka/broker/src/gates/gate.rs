//! Delays, refuses or evicts connections to keep them within their limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_config::{ListenerName, ServerConfig};
use ottla_io::Clock;
use ottla_security::ClientQuotas;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::limits::{ConnectionLimits, ListenerNumbers, RefusedConnection};
use super::overrides::Overrides;
use crate::request::Connection;

/// Admits the connections of listeners that share their limits. As in Kafka, brokers and controllers have separate limits.
pub struct Gate {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    /// Notified when there may be room for a waiting connection.
    changed: Notify,
}

struct State {
    limits: ConnectionLimits,
    /// Open connections, in the order of their arrival.
    open: BTreeMap<u64, OpenConnection>,
    next_id: u64,
}

struct OpenConnection {
    connection: Arc<Connection>,
    eviction: Arc<Notify>,
    is_evicted: bool,
}

/// Room for one open connection, freed when dropped.
pub struct Permit {
    gate: Arc<Gate>,
    id: u64,
    eviction: Arc<Notify>,
}

/// Metrics of the connections that a gate admits.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct GateNumbers {
    /// Recent rate of new connections on all listeners.
    pub(crate) per_second: f64,
    /// Metrics of each listener.
    pub(crate) listeners: Vec<ListenerNumbers>,
}

impl Gate {
    /// Starts without connections.
    pub(crate) fn new(config: &ServerConfig, listeners: &[ListenerName], clock: Arc<dyn Clock>) -> Arc<Self> {
        let limits = ConnectionLimits::new(config, listeners);
        Arc::new(Self {
            clock,
            state: Mutex::new(State { limits, open: BTreeMap::new(), next_id: 0 }),
            changed: Notify::new(),
        })
    }

    /// Applies a new configuration, and evicts the least recently used connections if it allows fewer than are open.
    pub(crate) fn configure(&self, config: &ServerConfig) {
        let mut state = self.state.lock();
        state.limits.configure(config);
        state.evict_excess();
        drop(state);
        self.changed.notify_waiters();
    }

    /// Replaces the connection limits of single addresses.
    pub(super) fn set_overrides(&self, overrides: Overrides) {
        self.state.lock().limits.set_overrides(overrides);
    }

    /// Replaces the connection rate quotas of addresses.
    pub(super) fn set_quotas(&self, quotas: Arc<ClientQuotas>) {
        self.state.lock().limits.set_quotas(quotas);
    }

    /// Waits until the rate of new connections is within its limits and there is room for this one. The listener accepts no other
    /// connection meanwhile.
    ///
    /// # Errors
    ///
    /// If its address has too many connections already, or opens them too quickly.
    pub async fn admit(self: &Arc<Self>, connection: &Arc<Connection>) -> Result<Permit, RefusedConnection> {
        let listener = &connection.endpoint.listener;
        let arrived = self.clock.monotonic();
        let wait = self.state.lock().limits.record_arrival(listener, arrived);
        if let Some(wait) = wait {
            tokio::time::sleep(wait).await;
        } else if let Some(admitted) = self.try_admit(connection) {
            return admitted;
        }
        let admitted = self.wait_for_room(connection).await;
        let blocked = self.clock.monotonic().saturating_sub(arrived);
        self.state.lock().limits.add_blocked_time(listener, blocked);
        admitted
    }

    async fn wait_for_room(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
    ) -> Result<Permit, RefusedConnection> {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(admitted) = self.try_admit(connection) {
                return admitted;
            }
            changed.await;
        }
    }

    /// None if there is no room.
    fn try_admit(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
    ) -> Option<Result<Permit, RefusedConnection>> {
        let mut state = self.state.lock();
        if !state.limits.has_room(&connection.endpoint.listener) {
            return None;
        }
        let (now, address) = (self.clock.monotonic(), connection.client_address.ip());
        if let Err(error) = state.limits.open(&connection.endpoint.listener, address, now) {
            return Some(Err(error));
        }
        connection.touch(now);
        let id = state.next_id;
        state.next_id += 1;
        let eviction = Arc::new(Notify::new());
        let open = OpenConnection {
            connection: Arc::clone(connection),
            eviction: Arc::clone(&eviction),
            is_evicted: false,
        };
        state.open.insert(id, open);
        state.evict_excess();
        Some(Ok(Permit { gate: Arc::clone(self), id, eviction }))
    }

    /// The current metrics.
    pub(crate) fn numbers(&self) -> GateNumbers {
        let now = self.clock.monotonic();
        let limits = &mut self.state.lock().limits;
        GateNumbers { per_second: limits.per_second(now), listeners: limits.by_listener(now) }
    }
}

impl State {
    /// Evicts connections until the rest is within the limit, the least recently used first.
    fn evict_excess(&mut self) {
        let evicted = self.open.values().filter(|open| open.is_evicted).count();
        for _ in evicted..self.limits.excess() {
            let can_evict = |open: &&mut OpenConnection| {
                !open.is_evicted && !self.limits.is_protected(&open.connection.endpoint.listener)
            };
            let last_active = |open: &&mut OpenConnection| open.connection.last_active();
            let Some(open) = self.open.values_mut().filter(can_evict).min_by_key(last_active) else { return };
            open.is_evicted = true;
            open.eviction.notify_one();
        }
    }
}

impl Permit {
    /// Waits until the connection is evicted to make room for another.
    pub async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.gate.state.lock();
        if let Some(OpenConnection { connection, .. }) = state.open.remove(&self.id) {
            state.limits.close(&connection.endpoint.listener, connection.client_address.ip());
        }
        drop(state);
        self.gate.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;
    use ottla_config::Endpoint;
    use ottla_io::sim::SimClock;
    use ottla_wire::api::Listener;

    use super::*;

    /// A gate for two listeners; the first is the inter-broker listener.
    struct Rig {
        clock: SimClock,
        endpoints: Vec<Arc<Endpoint>>,
        gate: Arc<Gate>,
    }

    fn config(more: &str) -> ServerConfig {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=IN://localhost:9091,OUT://localhost:9092,CONTROLLER://localhost:9093\n\
             listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=IN\ncontroller.quorum.bootstrap.servers=localhost:9093\n{more}"
        );
        ServerConfig::from_properties("server.properties", file.as_bytes()).expect("a valid configuration")
    }

    impl Rig {
        fn new(more: &str) -> Self {
            let config = config(more);
            let endpoints: Vec<_> = config.listeners.broker_listeners().cloned().map(Arc::new).collect();
            let names: Vec<_> = endpoints.iter().map(|endpoint| endpoint.listener.clone()).collect();
            let clock = SimClock::new(0);
            Self { gate: Gate::new(&config, &names, Arc::new(clock.clone())), clock, endpoints }
        }

        fn connection(&self, listener: usize) -> Arc<Connection> {
            let endpoint = Arc::clone(&self.endpoints[listener]);
            Arc::new(Connection::new(endpoint, Listener::Broker, ([10, 0, 0, 1], 50_000).into()))
        }

        /// Opens a connection that is admitted at once.
        fn enter(&self, listener: usize) -> Permit {
            self.clock.advance(Duration::from_secs(1));
            let connection = self.connection(listener);
            self.gate.admit(&connection).now_or_never().expect("there is room").expect("it is admitted")
        }
    }

    fn is_evicted(permit: &Permit) -> bool {
        permit.evicted().now_or_never().is_some()
    }

    #[test]
    fn connection_waits_for_room() {
        let rig = Rig::new("max.connections=1\n");
        let first = rig.enter(1);
        let connection = rig.connection(1);
        let admitted = rig.gate.admit(&connection);
        tokio::pin!(admitted);
        assert!(admitted.as_mut().now_or_never().is_none());
        rig.clock.advance(Duration::from_secs(3));
        drop(first);
        assert!(admitted.as_mut().now_or_never().is_some());
        let clients = &rig.gate.numbers().listeners[1];
        assert_eq!((clients.open, clients.opened, clients.blocked.as_secs()), (0, 2, 3));
    }

    #[test]
    fn raised_limit_admits_waiting_connection() {
        let rig = Rig::new("max.connections=1\n");
        let _first = rig.enter(1);
        let connection = rig.connection(1);
        let admitted = rig.gate.admit(&connection);
        tokio::pin!(admitted);
        assert!(admitted.as_mut().now_or_never().is_none());
        rig.gate.configure(&config("max.connections=2\n"));
        assert!(admitted.now_or_never().is_some());
    }

    #[test]
    fn brokers_evict_least_recently_used_connection() {
        let rig = Rig::new("max.connections=2\n");
        let clients = [rig.enter(1), rig.enter(1)];
        rig.clock.advance(Duration::from_secs(1));
        let of_first = Arc::clone(&rig.gate.state.lock().open[&0].connection);
        of_first.touch(rig.clock.monotonic());
        let broker = rig.enter(0);
        assert_eq!(clients.each_ref().map(is_evicted), [false, true]);
        let _another = rig.enter(0);
        assert_eq!(clients.each_ref().map(is_evicted), [true, false], "the second was evicted before");
        assert!(!is_evicted(&broker));
    }

    #[test]
    fn lowered_limit_evicts_connections() {
        let rig = Rig::new("");
        let clients: [Permit; 3] = std::array::from_fn(|_| rig.enter(1));
        rig.gate.configure(&config("max.connections=1\n"));
        assert_eq!(clients.each_ref().map(is_evicted), [true, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn creation_rate_delays_connections() {
        let rig = Rig::new("max.connection.creation.rate=1\n");
        let connection = rig.connection(1);
        for _ in 0..10 {
            assert!(rig.gate.admit(&connection).now_or_never().is_some());
        }
        let before = tokio::time::Instant::now();
        assert!(rig.gate.admit(&connection).await.is_ok());
        assert_eq!(before.elapsed().as_secs(), 1);
    }
}
