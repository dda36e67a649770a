//! Advertised listeners, with hosts and ports that are known only after the node has opened its sockets.

use std::net::SocketAddr;

use ottla_config::Endpoint;
use tracing::warn;

use crate::hosts::{self, SystemResolver};

const LOCALHOST: &str = "localhost";

/// Completes advertised listeners. A missing host becomes the name of this machine, and port 0 the port that the
/// operating system has assigned to the listener.
pub fn completed(endpoints: &[Endpoint], bound: &[(String, SocketAddr)]) -> Vec<Endpoint> {
    let completed = |endpoint: &Endpoint| {
        let port_of_listener = || {
            let listener = bound.iter().find(|(name, _)| name == endpoint.listener.as_str());
            listener.map_or(0, |(_, address)| address.port())
        };
        Endpoint {
            host: Some(endpoint.host.clone().unwrap_or_else(machine_name)),
            port: if endpoint.port == 0 { port_of_listener() } else { endpoint.port },
            ..endpoint.clone()
        }
    };
    endpoints.iter().map(completed).collect()
}

/// The canonical name of this machine. Blocks until name servers respond.
fn machine_name() -> String {
    let name = rustix::system::uname();
    let name = name.nodename().to_string_lossy();
    hosts::canonical_name_of(&name, &SystemResolver).unwrap_or_else(|error| {
        warn!(host = %name, %error, "cannot resolve the name of this machine; only clients on the same machine can connect");
        LOCALHOST.to_owned()
    })
}

#[cfg(test)]
mod tests {
    use ottla_config::{ListenerName, SecurityProtocol};

    use super::*;

    #[test]
    fn missing_hosts_and_ports_are_completed() {
        let endpoint = |name, host: Option<&str>, port| Endpoint {
            listener: ListenerName::new(name).expect("a name"),
            security_protocol: SecurityProtocol::Plaintext,
            host: host.map(str::to_owned),
            port,
        };
        let bound = [("A".to_owned(), SocketAddr::from(([127, 0, 0, 1], 4711)))];
        let advertised =
            completed(&[endpoint("A", Some("example.com"), 0), endpoint("B", Some("b"), 9093)], &bound);
        assert_eq!(advertised, [endpoint("A", Some("example.com"), 4711), endpoint("B", Some("b"), 9093)]);
        let advertised = completed(&[endpoint("A", None, 1)], &bound);
        assert!(advertised[0].host.as_ref().is_some_and(|host| !host.is_empty()), "{advertised:?}");
    }
}
