//! Checks that the ports of the nodes are free before any node starts.

use std::io::{self, ErrorKind};
use std::net::TcpListener;

use anyhow::anyhow;

use super::configuration::{Configuration, PORTS_PER_NODE};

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

/// Why the first node cannot run a schema registry; `None` if it can.
pub(super) fn registry_taken(configuration: &Configuration) -> Option<String> {
    let address = configuration.registry()?;
    let error = listen(address.as_str()).err()?;
    let hint = "choose another address with --override ottla.registry.listener=HOST:PORT";
    Some(format!("cannot listen on {address}: {error}; {hint}"))
}

fn listen(address: impl std::net::ToSocketAddrs) -> io::Result<()> {
    TcpListener::bind(address).map(drop)
}
