//! Checks that the ports of the nodes are free before any node starts, and chooses those of their services.

use std::io::{self, ErrorKind};
use std::net::TcpListener;

use anyhow::anyhow;

use super::configuration::{Configuration, PORTS_PER_NODE};
use crate::tools::node::start::configuration::SERVICES;

/// The distance between the ports of a service on one node and on the next.
const SERVICE_PORT_STEP: u16 = 100;

pub(super) fn must_be_free(configuration: &Configuration) -> anyhow::Result<()> {
    for id in 1..=configuration.count {
        let port = configuration.port_of(id);
        for (host, port) in [(configuration.host.as_str(), port), ("localhost", port + 1)] {
            listen((host, port)).map_err(|error| {
                let ports = configuration.count * PORTS_PER_NODE;
                let remedy = match error.kind() {
                    ErrorKind::AddrInUse => {
                        format!(
                            "stop the program that listens there, or choose other ports with --port, the first of {ports}"
                        )
                    }
                    _ => "choose another with --host or --port".to_owned(),
                };
                anyhow!("node {id} cannot listen on {host}:{port}: {error}\n{remedy}")
            })?;
        }
    }
    Ok(())
}

/// Chooses the listeners of all services. Returns why a service cannot run, for each whose port on the first node is taken.
pub(super) fn assign_services(configuration: &mut Configuration) -> Vec<String> {
    // The sockets stay open until all are chosen, so that no port is chosen twice.
    let (mut sockets, mut problems) = (Vec::new(), Vec::new());
    for id in 1..=configuration.count {
        for service in SERVICES {
            let wanted = configuration.wanted_listener(&service);
            if wanted.is_empty() || id > 1 && !configuration.services.contains_key(&(service.name, 1)) {
                continue;
            }
            match bind_service(&wanted, id) {
                Ok((socket, listener)) => {
                    sockets.push(socket);
                    configuration.services.insert((service.name, id), listener);
                }
                Err(error) => {
                    let hint = format!("choose another address with --override {}=HOST:PORT", service.key());
                    let title = if service.name == "registry" { "schema registry" } else { service.title };
                    problems.push(format!("no {title}: cannot listen on {wanted}: {error}; {hint}"));
                }
            }
        }
    }
    problems
}

/// Opens the port of a node for a service that has the listener `first` on the first node. Further nodes take any port if theirs is taken.
fn bind_service(first: &str, id: u16) -> io::Result<(TcpListener, String)> {
    let (front, port) = first
        .rsplit_once(':')
        .and_then(|(front, port)| Some((front, port.parse::<u16>().ok()?)))
        .ok_or(ErrorKind::InvalidInput)?;
    let host = front.rsplit("://").next().unwrap_or(front);
    let port = port.checked_add((id - 1) * SERVICE_PORT_STEP).filter(|_| port > 0).unwrap_or(0);
    let socket = match TcpListener::bind(format!("{host}:{port}")) {
        Err(_) if id > 1 => TcpListener::bind(format!("{host}:0"))?,
        bound => bound?,
    };
    let listener = format!("{front}:{}", socket.local_addr()?.port());
    Ok((socket, listener))
}

fn listen(address: impl std::net::ToSocketAddrs) -> io::Result<()> {
    TcpListener::bind(address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_node_avoids_a_taken_port() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(bind_service(&format!("127.0.0.1:{port}"), 1).is_err());
        let (socket, listener) =
            bind_service(&format!("https://127.0.0.1:{}", port - SERVICE_PORT_STEP), 2).unwrap();
        assert_eq!(listener, format!("https://{}", socket.local_addr().unwrap()));
    }
}
