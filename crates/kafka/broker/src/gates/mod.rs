//! The gates of a node, and the limits that all its listeners share.

pub mod gate;
pub mod limits;
pub mod memory;
mod overrides;

use std::net::IpAddr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use ottla_config::{Endpoint, ServerConfig};
use ottla_io::Clock;
use ottla_quorum::hosts::{Resolver, SystemResolver};
use ottla_security::ClientQuotas;
use ottla_wire::api::Listener;
use parking_lot::Mutex;
use tracing::error;

use gate::Gate;
pub(crate) use limits::ListenerNumbers;
pub use memory::RequestMemory;

/// One gate for broker listeners and one for controller listeners, which have separate limits.
pub struct Gates {
    broker: Arc<Gate>,
    controller: Arc<Gate>,
    memory: Arc<RequestMemory>,
    /// The configured hosts with a connection limit of their own.
    hosts: Mutex<Vec<(String, i32)>>,
}

impl Gates {
    /// Creates the gates. Blocks until the hosts of the configuration are looked up.
    pub fn new(config: &ServerConfig, clock: &Arc<dyn Clock>) -> Arc<Self> {
        let names = |endpoints: Vec<&Endpoint>| -> Vec<_> {
            endpoints.into_iter().map(|endpoint| endpoint.listener.clone()).collect()
        };
        let brokers = names(config.listeners.broker_listeners().collect());
        let controllers = names(config.listeners.controller_listeners().collect());
        let hosts = config.connections_per_host();
        let gates = Arc::new(Self {
            broker: Gate::new(config, &brokers, Arc::clone(clock)),
            controller: Gate::new(config, &controllers, Arc::clone(clock)),
            memory: RequestMemory::new(config.keys.network.queued_max_request_bytes),
            hosts: Mutex::new(hosts.clone()),
        });
        gates.look_up(&hosts, &SystemResolver);
        gates
    }

    /// Applies a new configuration. The limits of its hosts apply once the hosts are looked up.
    pub fn configure(self: &Arc<Self>, config: &ServerConfig) {
        self.both().into_iter().for_each(|gate| gate.configure(config));
        self.update_hosts(config.connections_per_host(), SystemResolver);
    }

    /// Looks up the hosts if they have changed, on a thread of its own, since name servers may be slow.
    fn update_hosts(
        self: &Arc<Self>,
        hosts: Vec<(String, i32)>,
        resolver: impl Resolver + Send + 'static,
    ) -> Option<JoinHandle<()>> {
        {
            let mut configured = self.hosts.lock();
            if *configured == hosts {
                return None;
            }
            configured.clone_from(&hosts);
        }
        let are_addresses = hosts.iter().all(|(host, _)| host.parse::<IpAddr>().is_ok());
        let gates = Arc::clone(self);
        let look_up = move || gates.look_up(&hosts, &resolver);
        if are_addresses {
            look_up();
            return None;
        }
        let thread = thread::Builder::new().name("ottla-hosts".to_owned()).spawn(look_up);
        thread.inspect_err(|error| error!(%error, "cannot look up max.connections.per.ip.overrides")).ok()
    }

    fn look_up(&self, hosts: &[(String, i32)], resolver: &dyn Resolver) {
        let overrides = overrides::look_up(hosts, resolver);
        let configured = self.hosts.lock();
        // The configuration may have changed during the lookup.
        if *configured == hosts {
            self.both().into_iter().for_each(|gate| gate.set_overrides(overrides.clone()));
        }
    }

    /// Replaces the connection rate quotas of addresses.
    pub fn set_quotas(&self, quotas: &Arc<ClientQuotas>) {
        self.both().into_iter().for_each(|gate| gate.set_quotas(Arc::clone(quotas)));
    }

    /// The gate of the broker's or the controller's listeners.
    pub fn of(&self, listener: Listener) -> &Arc<Gate> {
        match listener {
            Listener::Broker => &self.broker,
            Listener::Controller => &self.controller,
        }
    }

    /// Both gates, the broker's first.
    pub(crate) fn both(&self) -> [&Arc<Gate>; 2] {
        [&self.broker, &self.controller]
    }

    /// The memory for requests of all listeners.
    pub fn memory(&self) -> &Arc<RequestMemory> {
        &self.memory
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;
    use std::sync::mpsc;

    use futures_util::FutureExt;
    use ottla_io::sim::SimClock;

    use super::*;
    use crate::request::Connection;

    const CLIENT: ([u8; 4], u16) = ([10, 0, 0, 1], 50_000);

    /// Resolves every host to the client's address, once the test has sent a message.
    struct SlowResolver(mpsc::Receiver<()>);

    impl Resolver for SlowResolver {
        fn addresses(&self, _: &str) -> io::Result<Vec<SocketAddr>> {
            self.0.recv().unwrap();
            Ok(vec![CLIENT.into()])
        }

        fn name(&self, _: IpAddr) -> io::Result<String> {
            Err(io::ErrorKind::NotFound.into())
        }
    }

    fn config(more: &str) -> ServerConfig {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
             controller.quorum.bootstrap.servers=localhost:9093\n{more}"
        );
        ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap()
    }

    fn gates() -> Arc<Gates> {
        let clock: Arc<dyn Clock> = Arc::new(SimClock::new(0));
        Gates::new(&config(""), &clock)
    }

    fn admits(gates: &Gates) -> bool {
        let endpoint = config("").listeners.broker_listeners().next().unwrap().clone();
        let connection = Arc::new(Connection::new(Arc::new(endpoint), Listener::Broker, CLIENT.into()));
        gates.broker.admit(&connection).now_or_never().unwrap().is_ok()
    }

    #[test]
    fn connections_do_not_wait_for_host_lookup() {
        let (gates, hosts) = (gates(), vec![("slow.example".to_owned(), 0)]);
        let (reply, replies) = mpsc::channel();
        let lookup = gates.update_hosts(hosts.clone(), SlowResolver(replies)).unwrap();
        assert!(admits(&gates));
        reply.send(()).unwrap();
        lookup.join().unwrap();
        assert!(!admits(&gates));
        assert!(gates.update_hosts(hosts, SystemResolver).is_none(), "the hosts have not changed");
        gates.configure(&config(""));
        assert!(admits(&gates));
    }

    #[test]
    fn lookup_for_old_configuration_is_ignored() {
        let gates = gates();
        let (reply, replies) = mpsc::channel();
        let lookup = gates.update_hosts(vec![("slow.example".to_owned(), 1)], SlowResolver(replies)).unwrap();
        gates.configure(&config("max.connections.per.ip.overrides=10.0.0.1:0\n"));
        reply.send(()).unwrap();
        lookup.join().unwrap();
        assert!(!admits(&gates));
    }
}
