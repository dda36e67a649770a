//! Apache Kafka's Connect worker, which `ottla connect --java` runs, and the tools that control it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context;

use crate::process::{Output, until};
use crate::{Connectors, Node, Pair, Server, install, ports, run};

/// `ottla connect --java`, with an installation of connectors that all workers of a work directory share.
#[derive(Debug)]
pub struct ConnectWorker<'a> {
    pair: &'a Pair,
    node: String,
    port: u16,
    connectors: Connectors,
    log: PathBuf,
    /// Java's heap; by default that of `ottla connect`.
    heap_mib: Option<u32>,
    server: Option<Server>,
}

impl<'a> ConnectWorker<'a> {
    /// Installs missing connectors and starts a worker for the node.
    pub fn start(pair: &'a Pair, node: &Node<'_>, connectors: &[&str]) -> anyhow::Result<Self> {
        let [port] = ports::free()?;
        Self::start_at(pair, node, connectors, port)
    }

    /// The same on this port.
    pub fn start_at(pair: &'a Pair, node: &Node<'_>, connectors: &[&str], port: u16) -> anyhow::Result<Self> {
        Self::start_with(pair, node, connectors, port, None)
    }

    /// The same with another heap.
    pub fn start_with(
        pair: &'a Pair,
        node: &Node<'_>,
        connectors: &[&str],
        port: u16,
        heap_mib: Option<u32>,
    ) -> anyhow::Result<Self> {
        fetch_worker(pair)?;
        for connector in connectors.iter().filter(|name| !home(pair).join("plugins").join(name).is_dir()) {
            install::by_maven(connect_tool(pair, "connect").args(["install", connector]))?;
        }
        let log = node.dir().join("connect.log");
        let mut worker = Self {
            pair,
            node: node.bootstrap(),
            port,
            connectors: Connectors::new(&pair.ottla, port),
            log,
            heap_mib,
            server: None,
        };
        worker.start_again()?;
        Ok(worker)
    }

    /// Restarts the worker after its end, and returns when it answers.
    pub fn start_again(&mut self) -> anyhow::Result<()> {
        let mut connect = connect_tool(self.pair, "connect");
        connect.args([
            "--java",
            "--bootstrap-server",
            &self.node,
            "--port",
            &self.port.to_string(),
            "--timeout",
            "30s",
        ]);
        if let Some(heap_mib) = self.heap_mib {
            connect.args(["--heap", &heap_mib.to_string()]);
        }
        self.server = Some(Server::start(connect, self.port, &self.log)?);
        until(|| Ok(self.connector(&["list"])?.status == Some(0)))
    }

    /// Kills the supervisor; its worker must end as well.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.server.take().context("the worker does not run")?.kill()?;
        until(|| Ok(ports::is_free(self.port)))
    }

    /// Kills Java; the supervisor must restart it.
    pub fn kill_java(&self) -> anyhow::Result<()> {
        let java = self.java()?;
        run(Command::new("kill").args(["-KILL", &java.to_string()]))?;
        until(|| Ok(self.java().is_ok_and(|other| other != java)))?;
        until(|| Ok(self.connector(&["list"])?.status == Some(0)))
    }

    /// The process id of Java.
    pub fn java(&self) -> anyhow::Result<u32> {
        let pid = self.server.as_ref().context("the worker does not run")?.pid();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
        let java = children.split_whitespace().next().context("the supervisor has no worker")?;
        Ok(java.parse()?)
    }

    /// Runs `ottla connector`.
    pub fn connector(&self, words: &[&str]) -> anyhow::Result<Output> {
        self.connectors.run(words)
    }

    /// Creates a connector and returns when it runs with a task.
    pub fn create(&self, name: &str, words: &[&str]) -> anyhow::Result<()> {
        self.connectors.create(name, words)
    }
}

/// Downloads the worker's jars unless they are there. Any command that needs them does that.
pub fn fetch_worker(pair: &Pair) -> anyhow::Result<()> {
    install::by_maven(connect_tool(pair, "connect-plugin-path").arg("list"))
}

/// A tool with the folder of the installed connectors.
pub fn connect_tool(pair: &Pair, name: &str) -> Command {
    let mut tool = Command::new(&pair.ottla);
    tool.arg(name).arg("--dir").arg(home(pair));
    tool
}

fn home(pair: &Pair) -> PathBuf {
    pair.kafka.work.join("connect")
}
