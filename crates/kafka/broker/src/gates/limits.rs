//! Limits on connections: in total, per listener, per IP address, and per second.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::{ListenerName, ServerConfig};
use ottla_security::{ClientQuotas, QuotaUsage, Recent, Windows};
use rustix::process::{Resource, getrlimit};

use super::overrides::Overrides;

/// Counts connections and enforces their limits. Callers pass in the time.
///
/// If there are several listeners, the inter-broker listener is protected: it accepts connections up to its own limit, however
/// many clients are connected.
#[derive(Debug)]
pub(super) struct ConnectionLimits {
    maxima: Maxima,
    overrides: Overrides,
    protected: Option<ListenerName>,
    listeners: BTreeMap<ListenerName, ListenerConnections>,
    open: usize,
    by_address: HashMap<IpAddr, usize>,
    rate: Recent,
    /// Limits on the connection rate of single addresses.
    quotas: Arc<ClientQuotas>,
    /// The connection rates of the addresses with such a limit.
    rate_by_address: QuotaUsage<IpAddr>,
}

/// The configured limits.
#[derive(Debug, Clone, PartialEq)]
struct Maxima {
    /// `max.connections`
    connections: usize,
    /// `max.connection.creation.rate`
    per_second: f64,
    /// `max.connections.per.ip`
    of_address: usize,
}

#[derive(Debug)]
struct ListenerConnections {
    connections_max: usize,
    per_second_max: f64,
    open: usize,
    opened: u64,
    rate: Recent,
    /// Delays in milliseconds of the connections that exceeded a connection rate.
    waits: Recent,
    blocked: Duration,
}

/// Metrics of a listener.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ListenerNumbers {
    /// The listener.
    pub(crate) name: ListenerName,
    /// Its open connections.
    pub(crate) open: usize,
    /// All its connections since the node's start.
    pub(crate) opened: u64,
    /// Recent rate of new connections.
    pub(crate) per_second: f64,
    /// Recent average delay, in milliseconds, of the connections that exceeded a connection rate.
    pub(crate) wait_ms: Option<f64>,
    /// Total time in which it accepted no connection because another one was waiting.
    pub(crate) blocked: Duration,
}

/// Why a connection is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RefusedConnection {
    /// It is closed at once.
    #[error(transparent)]
    TooMany(#[from] TooManyConnectionsError),
    /// It is closed after a delay, so that the client does not reconnect at once.
    #[error("{address} opens connections too quickly (quota connection_creation_rate)")]
    TooQuick {
        /// The address.
        address: IpAddr,
        /// The delay before it is closed.
        wait: Duration,
    },
}

/// An address has reached its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{address} has reached the limit of {max} open connections (max.connections.per.ip)")]
pub struct TooManyConnectionsError {
    /// The address.
    pub(crate) address: IpAddr,
    /// Its limit.
    pub(crate) max: usize,
}

impl ConnectionLimits {
    /// Starts without connections, and without limits for single addresses.
    pub(super) fn new(config: &ServerConfig, listeners: &[ListenerName]) -> Self {
        let quota = &config.keys.quota;
        let metrics = &config.keys.metrics;
        let wait_windows = Windows {
            length: Duration::from_millis(metrics.metrics_sample_window_ms.unsigned_abs()),
            count: metrics.metrics_num_samples.unsigned_abs(),
        };
        let windows = Windows {
            length: Duration::from_secs(quota.quota_window_size_seconds.unsigned_abs().into()),
            count: quota.quota_window_num.unsigned_abs(),
        };
        let inter_broker = &config.listeners.inter_broker_listener;
        let listener = |name: &ListenerName| {
            let (connections_max, per_second_max) = listener_maxima(config, name);
            let connections = ListenerConnections {
                connections_max,
                per_second_max,
                open: 0,
                opened: 0,
                rate: Recent::new(windows),
                waits: Recent::new(wait_windows),
                blocked: Duration::ZERO,
            };
            (name.clone(), connections)
        };
        Self {
            maxima: Maxima::of(config),
            overrides: Overrides::new(),
            protected: (listeners.len() > 1 && listeners.contains(inter_broker))
                .then(|| inter_broker.clone()),
            listeners: listeners.iter().map(listener).collect(),
            open: 0,
            by_address: HashMap::new(),
            rate: Recent::new(windows),
            quotas: Arc::default(),
            rate_by_address: QuotaUsage::new(windows),
        }
    }

    /// Replaces the connection rate quotas of addresses.
    pub(super) fn set_quotas(&mut self, quotas: Arc<ClientQuotas>) {
        self.quotas = quotas;
    }

    /// Applies a new configuration.
    pub(super) fn configure(&mut self, config: &ServerConfig) {
        self.maxima = Maxima::of(config);
        for (name, listener) in &mut self.listeners {
            (listener.connections_max, listener.per_second_max) = listener_maxima(config, name);
        }
    }

    /// Replaces the connection limits of single addresses.
    pub(super) fn set_overrides(&mut self, overrides: Overrides) {
        self.overrides = overrides;
    }

    /// Counts a new connection. Returns how long it must wait, if connections come too quickly.
    pub(super) fn record_arrival(&mut self, listener: &ListenerName, now: Duration) -> Option<Duration> {
        let node_wait = if self.is_protected(listener) {
            None
        } else {
            self.rate.add(now, 1.0);
            self.rate.wait_for(self.maxima.per_second, now)
        };
        let listener = self.listeners.get_mut(listener)?;
        listener.rate.add(now, 1.0);
        let wait = node_wait.max(listener.rate.wait_for(listener.per_second_max, now));
        if let Some(wait) = wait {
            listener.waits.add(now, wait.as_secs_f64() * 1e3);
        }
        wait
    }

    /// Adds time in which a listener accepted no connection because one was waiting.
    pub(super) fn add_blocked_time(&mut self, listener: &ListenerName, time: Duration) {
        if let Some(listener) = self.listeners.get_mut(listener) {
            listener.blocked += time;
        }
    }

    /// Whether there is room for another connection on this listener.
    pub(super) fn has_room(&self, listener: &ListenerName) -> bool {
        self.listeners.get(listener).is_none_or(|listener| listener.open < listener.connections_max)
            && (self.is_protected(listener) || self.open < self.maxima.connections)
    }

    /// Counts a connection as open. Check [`has_room`](Self::has_room) before.
    ///
    /// # Errors
    ///
    /// If its address has reached its limit, or opens connections too quickly.
    pub(super) fn open(
        &mut self,
        listener: &ListenerName,
        address: IpAddr,
        now: Duration,
    ) -> Result<(), RefusedConnection> {
        let address = address.to_canonical();
        self.check_rate(listener, address, now)?;
        let max = self.overrides.get(&address).map_or(self.maxima.of_address, |max| count(*max));
        let count = self.by_address.get(&address).copied().unwrap_or(0);
        if count >= max {
            return Err(TooManyConnectionsError { address, max }.into());
        }
        self.by_address.insert(address, count + 1);
        self.open += 1;
        if let Some(listener) = self.listeners.get_mut(listener) {
            listener.open += 1;
            listener.opened += 1;
        }
        Ok(())
    }

    /// Charges a connection to its address's quota. If that refuses it, the connection counts in no rate.
    fn check_rate(
        &mut self,
        listener: &ListenerName,
        address: IpAddr,
        now: Duration,
    ) -> Result<(), RefusedConnection> {
        let Some(per_second_max) = self.quotas.connection_rate(address) else { return Ok(()) };
        let wait = self.rate_by_address.charge(now, address, per_second_max, 1.0);
        if wait.is_zero() {
            return Ok(());
        }
        self.rate_by_address.refund(now, address, 1.0);
        if !self.is_protected(listener) {
            self.rate.take_back();
        }
        if let Some(listener) = self.listeners.get_mut(listener) {
            listener.rate.take_back();
        }
        Err(RefusedConnection::TooQuick { address, wait: wait.min(self.rate_by_address.windows().length) })
    }

    /// Counts a connection as closed.
    pub(super) fn close(&mut self, listener: &ListenerName, address: IpAddr) {
        let address = address.to_canonical();
        match self.by_address.get_mut(&address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.by_address.remove(&address)),
        }
        self.open -= 1;
        if let Some(listener) = self.listeners.get_mut(listener) {
            listener.open -= 1;
        }
    }

    /// How many connections of unprotected listeners must be evicted, because the protected one took their room or the limit was
    /// lowered.
    pub(super) fn excess(&self) -> usize {
        self.open.saturating_sub(self.maxima.connections)
    }

    /// Whether connections of this listener are never evicted.
    pub(super) fn is_protected(&self, listener: &ListenerName) -> bool {
        self.protected.as_ref() == Some(listener)
    }

    /// Recent rate of new connections on all listeners.
    pub(super) fn per_second(&mut self, now: Duration) -> f64 {
        self.rate.per_second(now)
    }

    /// Metrics of each listener.
    pub(super) fn by_listener(&mut self, now: Duration) -> Vec<ListenerNumbers> {
        let numbers = |(name, listener): (&ListenerName, &mut ListenerConnections)| ListenerNumbers {
            name: name.clone(),
            open: listener.open,
            opened: listener.opened,
            per_second: listener.rate.per_second(now),
            wait_ms: listener.waits.average(now),
            blocked: listener.blocked,
        };
        self.listeners.iter_mut().map(numbers).collect()
    }
}

impl Maxima {
    fn of(config: &ServerConfig) -> Self {
        let network = &config.keys.network;
        Self {
            connections: count(network.max_connections).min(connections_by_file_limit()),
            per_second: network.max_connection_creation_rate.into(),
            of_address: count(network.max_connections_per_ip),
        }
    }
}

/// The connections that leave a quarter of the process's file descriptors to the logs, which would fail without one.
fn connections_by_file_limit() -> usize {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    files.map_or(usize::MAX, |files| files - files / 4)
}

/// A configured limit; negative values mean 0.
fn count(max: i32) -> usize {
    usize::try_from(max).unwrap_or(0)
}

/// The limits on a listener's connections and on new ones per second: its own values, or else the node's.
fn listener_maxima(config: &ServerConfig, listener: &ListenerName) -> (usize, f64) {
    let own = config.for_listener(listener);
    let network = own.as_ref().map_or(&config.keys.network, |own| &own.network);
    (count(network.max_connections), network.max_connection_creation_rate.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(5);
    const ONE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const TWO: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn config(more: &str) -> ServerConfig {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=IN://localhost:9091,OUT://localhost:9092,CONTROLLER://localhost:9093\n\
             listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=IN\ncontroller.quorum.bootstrap.servers=localhost:9093\n{more}"
        );
        ServerConfig::from_properties("server.properties", file.as_bytes()).expect("a valid configuration")
    }

    fn name(name: &str) -> ListenerName {
        ListenerName::new(name).expect("a name")
    }

    fn limits(more: &str) -> ConnectionLimits {
        ConnectionLimits::new(&config(more), &[name("IN"), name("OUT")])
    }

    #[test]
    fn address_limit_or_override() {
        let mut limits = limits("max.connections.per.ip=1\n");
        limits.set_overrides(Overrides::from([(TWO, 2)]));
        let out = name("OUT");
        let error = |address, max| Err(TooManyConnectionsError { address, max }.into());
        assert_eq!(limits.open(&out, ONE, NOW), Ok(()));
        let mapped = "::ffff:10.0.0.1".parse().expect("an address");
        assert_eq!(limits.open(&out, mapped, NOW), error(ONE, 1));
        assert_eq!([limits.open(&out, TWO, NOW), limits.open(&out, TWO, NOW)], [Ok(()); 2]);
        assert_eq!(limits.open(&out, TWO, NOW), error(TWO, 2));
        limits.close(&out, ONE);
        assert_eq!(limits.open(&out, ONE, NOW), Ok(()));
        limits.configure(&config("max.connections.per.ip=3\n"));
        assert_eq!(limits.open(&out, TWO, NOW), error(TWO, 2));
        limits.set_overrides(Overrides::new());
        assert_eq!(limits.open(&out, TWO, NOW), Ok(()));
    }

    #[test]
    fn inter_broker_listener_evicts_clients() {
        let mut limits = limits("max.connections=2\nlistener.name.in.max.connections=3\n");
        let (brokers, clients) = (name("IN"), name("OUT"));
        (0..2).for_each(|_| limits.open(&clients, ONE, NOW).unwrap());
        assert!(!limits.has_room(&clients) && limits.has_room(&brokers));
        assert_eq!(limits.excess(), 0);
        (0..3).for_each(|_| limits.open(&brokers, TWO, NOW).unwrap());
        assert!(!limits.has_room(&brokers));
        assert_eq!(limits.excess(), 3);
    }

    #[test]
    fn single_listener_is_not_protected() {
        let mut limits = ConnectionLimits::new(&config("max.connections=1\n"), &[name("IN")]);
        limits.open(&name("IN"), ONE, NOW).unwrap();
        assert!(!limits.has_room(&name("IN")));
    }

    #[test]
    fn lowered_limit_leaves_excess_connections() {
        let mut limits = limits("");
        (0..5).for_each(|_| limits.open(&name("OUT"), ONE, NOW).unwrap());
        limits.configure(&config("max.connections=4\nlistener.name.out.max.connections=2\n"));
        assert_eq!(limits.excess(), 1);
        limits.close(&name("OUT"), ONE);
        assert!(!limits.has_room(&name("OUT")));
    }

    #[test]
    fn creation_rate_delays_connections() {
        let now = Duration::from_secs(5);
        let mut limits =
            limits("max.connection.creation.rate=2\nlistener.name.in.max.connection.creation.rate=1\n");
        let (brokers, clients) = (name("IN"), name("OUT"));
        assert!((0..20).all(|_| limits.record_arrival(&clients, now).is_none()));
        assert_eq!(limits.record_arrival(&clients, now), Some(Duration::from_millis(500)));
        // Clients do not slow down brokers, whose listener has a limit of its own.
        assert!((0..10).all(|_| limits.record_arrival(&brokers, now).is_none()));
        assert_eq!(limits.record_arrival(&brokers, now), Some(Duration::from_secs(1)));
        assert_eq!(limits.per_second(now), 2.1);
    }

    #[test]
    fn address_over_its_rate_is_refused() {
        let mut limits = limits("");
        let mut quotas = ClientQuotas::new();
        quotas.set_connection_rate(Some(ONE), 2.0);
        limits.set_quotas(Arc::new(quotas));
        let out = name("OUT");
        let connect = |limits: &mut ConnectionLimits, address, now| {
            assert_eq!(limits.record_arrival(&out, now), None);
            limits.open(&out, address, now)
        };
        assert!((0..20).all(|_| connect(&mut limits, ONE, NOW).is_ok()));
        let refused = RefusedConnection::TooQuick { address: ONE, wait: Duration::from_millis(500) };
        assert_eq!(connect(&mut limits, ONE, NOW), Err(refused));
        assert_eq!(limits.by_listener(NOW)[1].per_second, 2.0, "a refused connection does not count");
        assert_eq!(connect(&mut limits, TWO, NOW), Ok(()), "others have no quota");
        assert_eq!(connect(&mut limits, ONE, NOW + Duration::from_secs(11)), Ok(()));
    }
}
