//! The node of `ottla --secure`, on free ports.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context;
use ottla_rival::files::{renew, see};
use ottla_rival::{Server, ports};

use crate::process::{execute_ok, until};
use crate::test_bed::TestBed;

/// The other services that such a node has, by their names in `ottla.NAME.listener`.
const SERVICES: [&str; 7] = ["registry", "sql", "connect", "rest", "webhook", "console", "mqtt"];

/// A node with TLS, logins and ACLs. It stops when it is dropped.
#[derive(Debug)]
pub(super) struct SecuredNode {
    /// Has the certificates in `certs`, and the node in `data`.
    pub(super) dir: PathBuf,
    port: u16,
    server: Option<Server>,
}

impl SecuredNode {
    pub(super) fn start(bed: &TestBed, name: &str, query_port: u16) -> anyhow::Result<Self> {
        let dir = bed.work().join("nodes").join(name);
        renew(&dir)?;
        let ottla = |arguments: &[&str]| {
            let mut command = Command::new(&bed.pair.ottla);
            command.current_dir(&dir).args(arguments);
            command
        };
        execute_ok(ottla(&["tls", "certs", "localhost"]), "")?;

        // The controller has the next port.
        let mut pairs = (0..100).filter_map(|_| ports::free::<2>().ok());
        let [port, _] = pairs.find(|[port, next]| *next == port + 1).context("no two free ports in a row")?;
        let mut node = ottla(&["--secure", "certs", "--dir", "data", "--port", &port.to_string()]);
        node.arg("--override").arg(format!("ottla.query.listener=postgresql+tls://localhost:{query_port}"));
        for (service, port) in SERVICES.into_iter().zip(ports::free::<{ SERVICES.len() }>()?) {
            let scheme = if service == "mqtt" { "mqtts" } else { "https" };
            node.arg("--override").arg(format!("ottla.{service}.listener={scheme}://localhost:{port}"));
        }
        let page = dir.join("start.log");
        let node = Self { server: Some(Server::start(node, port, &page)?), dir, port };
        until(|| Ok(fs::read_to_string(&page)?.contains("ready in"))).with_context(|| see(&page))?;
        Ok(node)
    }

    pub(super) fn bootstrap(&self) -> String {
        format!("localhost:{}", self.port)
    }
}

impl Drop for SecuredNode {
    /// The first process must end its node itself, so that none outlives the scenario.
    fn drop(&mut self) {
        if let Some(Err(error)) = self.server.take().map(Server::stop) {
            eprintln!("      {error:#}");
        }
    }
}
