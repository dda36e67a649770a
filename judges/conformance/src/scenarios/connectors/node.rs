//! A node with all its services, as `ottla` starts it without a configuration file.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::{Connectors, Product, Server, ports};

use crate::clients::java_connector;
use crate::process::{execute_ok, until};
use crate::test_bed::TestBed;

/// The settings with the addresses of services, each of which needs a port.
const SERVICES: [&str; 5] = [
    "ottla.connect.listener",
    "ottla.registry.listener",
    "ottla.sql.listener",
    "ottla.console.listener",
    "ottla.webhook.listener",
];

/// The name of the node's directory, unless a test runs several nodes.
const NAME: &str = "connectors";

/// The node. With Apache Kafka's, `ottla connect` runs the same connectors beside it.
pub(in super::super) struct Node<'a> {
    pub(in super::super) connectors: Connectors,
    /// `KAFKA_OPTS` of its next start, for Apache's worker.
    pub(in super::super) java_options: Option<String>,
    bed: &'a TestBed,
    dir: PathBuf,
    port: u16,
    services: [u16; SERVICES.len()],
    server: Option<Server>,
    kafka: Option<ottla_rival::Node<'a>>,
    /// `XDG_DATA_HOME` of the user who has installed connectors in Java; none if there are none.
    data_home: Option<PathBuf>,
    /// Further settings of `ottla start`, as `KEY=VALUE`.
    overrides: &'a [&'a str],
}

impl<'a> Node<'a> {
    pub(in super::super) fn start(bed: &'a TestBed) -> anyhow::Result<Self> {
        Self::start_with(bed, bed.subject == Product::Kafka, None)
    }

    /// The connectors run in a process of their own, which outlives the node.
    pub(in super::super) fn start_apart(bed: &'a TestBed) -> anyhow::Result<Self> {
        Self::start_with(bed, true, None)
    }

    /// Connectors can also run in Java, and this one is installed.
    pub(in super::super) fn start_with_java(bed: &'a TestBed, connector: &str) -> anyhow::Result<Self> {
        let data_home = bed.work().join("data-home");
        java_connector(&bed.pair.ottla, &data_home, connector)?;
        Self::start_with(bed, bed.subject == Product::Kafka, Some(data_home))
    }

    /// One of several nodes of Ottla that run at the same time, with further settings as `KEY=VALUE`.
    pub(in super::super) fn start_named(
        bed: &'a TestBed,
        name: &str,
        overrides: &'a [&'a str],
    ) -> anyhow::Result<Self> {
        let mut node = Self { overrides, ..Self::prepare(bed, name, None)? };
        node.start_again()?;
        Ok(node)
    }

    fn start_with(bed: &'a TestBed, is_apart: bool, data_home: Option<PathBuf>) -> anyhow::Result<Self> {
        let formatted = || ottla_rival::Node::formatted(&bed.pair, bed.subject, NAME);
        let kafka = is_apart.then(formatted).transpose()?;
        let mut node = Self { data_home, ..Self::prepare(bed, NAME, kafka)? };
        node.start_again()?;
        Ok(node)
    }

    fn prepare(bed: &'a TestBed, name: &str, kafka: Option<ottla_rival::Node<'a>>) -> anyhow::Result<Self> {
        let dir = bed.work().join("nodes").join(name);
        if kafka.is_none() {
            renew(&dir)?;
        }
        let port = kafka.as_ref().map_or_else(neighbouring_ports, |node| Ok(node.port()))?;
        let services: [u16; SERVICES.len()] = ports::free()?;
        let connectors = Connectors::new(&bed.pair.ottla, services[0]);
        Ok(Self {
            connectors,
            java_options: None,
            bed,
            dir,
            port,
            services,
            server: None,
            kafka,
            data_home: None,
            overrides: &[],
        })
    }

    /// Starts the node after its end, and returns when its connectors can be controlled.
    pub(in super::super) fn start_again(&mut self) -> anyhow::Result<()> {
        let connect_port = self.connect_port();
        let mut ottla = Command::new(&self.bed.pair.ottla);
        ottla.envs(self.data_home.iter().map(|home| ("XDG_DATA_HOME", home)));
        ottla.envs(self.java_options.iter().map(|options| ("KAFKA_OPTS", options)));
        if let Some(kafka) = &mut self.kafka {
            kafka.start()?;
            ottla.args(["connect", "--built-in", "--bootstrap-server", &kafka.bootstrap()]);
            ottla.args(["--port", &connect_port.to_string(), "--timeout", "30s"]);
        } else {
            ottla.args(["start", "--port", &self.port.to_string(), "--dir"]).arg(self.dir.join("data"));
            for (key, port) in SERVICES.iter().zip(self.services) {
                ottla.arg("--override").arg(format!("{key}=127.0.0.1:{port}"));
            }
            ottla.args(self.overrides.iter().flat_map(|setting| ["--override", setting]));
        }
        self.server = Some(Server::start(ottla, connect_port, &self.dir.join("ottla.log"))?);
        until(|| Ok(self.connectors.run(&["list"])?.status == Some(0)))
    }

    /// Kills the node, and with it the connectors.
    pub(in super::super) fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(kafka) = &mut self.kafka {
            kafka.kill()?;
        }
        self.server.take().context("the node does not run")?.kill()
    }

    /// Kills the node, and starts it again after this time. The connectors run all the while.
    pub(in super::super) fn interrupt_kafka(&mut self, time: Duration) -> anyhow::Result<()> {
        let kafka = self.kafka.as_mut().context("the connectors end with the node")?;
        kafka.kill()?;
        thread::sleep(time);
        kafka.start()
    }

    /// How often a test kills the node.
    pub(super) fn kills(&self) -> usize {
        self.bed.pick(10, 1)
    }

    /// The directory for files of the tests.
    pub(in super::super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The id of the process in which the connectors run.
    pub(in super::super) fn pid(&self) -> anyhow::Result<u32> {
        Ok(self.server.as_ref().context("the node does not run")?.pid())
    }

    /// The port of Connect's REST API.
    pub(in super::super) fn connect_port(&self) -> u16 {
        self.services[0]
    }

    /// The port of the SQL server.
    pub(in super::super) fn sql_port(&self) -> u16 {
        self.services[2]
    }

    /// The committed records of a topic in a format of kcat; empty if the topic does not exist yet.
    pub(in super::super) fn committed(&self, topic: &str, format: &str) -> anyhow::Result<String> {
        self.bed.committed_as(format, &self.bootstrap(), topic)
    }

    /// The values of a topic's records, one a line. Those without a value are empty lines.
    pub(in super::super) fn changes(&self, topic: &str) -> anyhow::Result<String> {
        self.committed(topic, "%s\\n")
    }

    /// Writes lines to a topic, each as a record.
    pub(super) fn produce(&self, topic: &str, lines: &str) -> anyhow::Result<()> {
        let mut kcat = self.bed.kcat.command();
        kcat.args(["-b", &self.bootstrap(), "-P", "-t", topic]);
        execute_ok(kcat, lines).map(drop)
    }

    pub(in super::super) fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

/// A free port before another free one, on which the controller listens.
pub(in super::super) fn neighbouring_ports() -> anyhow::Result<u16> {
    loop {
        let [port, next] = ports::free()?;
        if next == port + 1 {
            return Ok(port);
        }
    }
}
