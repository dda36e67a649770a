//! A node of Apache Kafka or Ottla, with the same settings for both.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::files::{copy, renew, see};
use crate::{Pair, Product, Server, ports};
use anyhow::{Context, ensure};

/// The id of a cluster, unless the arguments for the storage tool have `--cluster-id`.
const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// Settings that differ from Kafka's defaults: a single node has no further replicas, and tests should not wait.
const SETTINGS: &str = "\
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
offsets.topic.num.partitions=3
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.num.partitions=2
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
";

/// A node with its own directory. It is killed when dropped.
#[derive(Debug)]
pub struct Node<'a> {
    pair: &'a Pair,
    product: Product,
    dir: PathBuf,
    ports: [u16; 2],
    environment: Vec<(String, String)>,
    launcher: Vec<String>,
    binary: Option<PathBuf>,
    server: Option<Server>,
}

impl<'a> Node<'a> {
    /// Formats a node, which is not started.
    pub fn formatted(pair: &'a Pair, product: Product, name: &str) -> anyhow::Result<Self> {
        Self::formatted_with(pair, product, name, &[])
    }

    /// The same with additional settings, which override those of all nodes here. `log.dirs` adds directories to the
    /// one that every node has, and `listeners` adds listeners to the two that every node has.
    pub fn formatted_with(
        pair: &'a Pair,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        Self::formatted_as(pair, product, name, settings, CLUSTER_ID)
    }

    /// The same with another cluster id, for a node that must be told from other clusters.
    pub fn formatted_as(
        pair: &'a Pair,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
        cluster_id: &str,
    ) -> anyhow::Result<Self> {
        let node = Self::laid_out(pair, product, name, settings, ports::free()?)?;
        node.format(&["--standalone", "--cluster-id", cluster_id])?;
        Ok(node)
    }

    /// Formats a single node with the features of a release, such as `4.3`.
    pub fn formatted_at(pair: &'a Pair, product: Product, name: &str, release: &str) -> anyhow::Result<Self> {
        Self::member(
            pair,
            product,
            name,
            &[],
            ports::free()?,
            &["--standalone", "--release-version", release],
        )
    }

    /// Formats a node that is only a broker, with the id 2, for the cluster of this single node. It is not started.
    pub fn second_broker(&self, name: &str, settings: &[(&str, &str)]) -> anyhow::Result<Self> {
        let controller = format!("127.0.0.1:{}", self.controller_port());
        let own = [
            ("node.id", "2"),
            ("process.roles", "broker"),
            ("controller.quorum.bootstrap.servers", &controller),
        ];
        Self::member(self.pair, self.product, name, &[&own, settings].concat(), ports::free()?, &[])
    }

    /// Formats a node of a cluster.
    pub(crate) fn member(
        pair: &'a Pair,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
        ports: [u16; 2],
        format: &[&str],
    ) -> anyhow::Result<Self> {
        let node = Self::laid_out(pair, product, name, settings, ports)?;
        node.format(format)?;
        Ok(node)
    }

    fn format(&self, arguments: &[&str]) -> anyhow::Result<()> {
        renew(&self.data())?;
        let mut format = self.pair.tool(self.product, "storage")?;
        format.arg("format").args(arguments).arg("-c").arg(self.properties());
        if !arguments.contains(&"--cluster-id") {
            format.args(["--cluster-id", CLUSTER_ID]);
        }
        let said =
            format.output().with_context(|| format!("cannot start the storage tool of {}", self.product))?;
        ensure!(
            said.status.success(),
            "format ended with {}: {}",
            said.status,
            String::from_utf8_lossy(&said.stderr)
        );
        Ok(())
    }

    /// A node of `product` on a copy of this node's directory, with the same addresses. Neither runs.
    pub fn successor(&self, product: Product, name: &str) -> anyhow::Result<Self> {
        self.successor_with(product, name, &[])
    }

    /// The same with additional settings, as for [`formatted_with`](Self::formatted_with).
    pub fn successor_with(
        &self,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let node = Self::laid_out(self.pair, product, name, settings, self.ports)?;
        copy(&self.data(), &node.data())?;
        Ok(node)
    }

    fn laid_out(
        pair: &'a Pair,
        product: Product,
        name: &str,
        settings: &[(&str, &str)],
        ports: [u16; 2],
    ) -> anyhow::Result<Self> {
        let dir = pair.kafka.work.join("nodes").join(name);
        renew(&dir)?;
        let node = Self {
            pair,
            product,
            dir,
            ports,
            environment: Vec::new(),
            launcher: Vec::new(),
            binary: None,
            server: None,
        };
        let [port, controller] = ports;
        let more = |wanted: &str| {
            let values = settings.iter().filter(|(key, _)| *key == wanted);
            values.map(|(_, value)| format!(",{value}")).collect::<String>()
        };
        let (directories, listeners) = (more("log.dirs"), more("listeners"));
        let has_servers = settings.iter().any(|(key, _)| *key == "controller.quorum.bootstrap.servers");
        let servers = format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n");
        let servers = if has_servers { "" } else { &servers };
        let is_only_broker = settings.contains(&("process.roles", "broker"));
        let controller =
            if is_only_broker { String::new() } else { format!(",CONTROLLER://127.0.0.1:{controller}") };
        let own = format!(
            "listeners=PLAINTEXT://127.0.0.1:{port}{controller}{listeners}\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{port}{listeners}\n\
             {servers}log.dirs={}{directories}\n",
            node.data().display()
        );
        fs::write(node.properties(), format!("{}{own}", merged(settings)))?;
        Ok(node)
    }

    /// Uses the binary of `product` from the next start on, with the same directory and settings.
    pub fn switch_to(&mut self, product: Product) {
        self.product = product;
    }

    /// Gives its process these environment variables from the next start on.
    pub fn set_environment(&mut self, variables: &[(&str, &str)]) {
        self.environment = variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    }

    /// From the next start on, runs the node through a command such as `taskset`, and with another binary if one is given.
    pub fn set_launcher(&mut self, launcher: &[String], binary: Option<&Path>) {
        self.launcher = launcher.to_vec();
        self.binary = binary.map(Path::to_owned);
    }

    /// Starts the node and returns when it listens.
    pub fn start(&mut self) -> anyhow::Result<()> {
        let mut command = self.pair.server(self.product, &self.properties());
        if !self.launcher.is_empty() || self.binary.is_some() {
            let program = self.binary.as_deref().map_or_else(|| command.get_program(), Path::as_os_str);
            let mut launched = Command::new("env");
            launched.args(&self.launcher).arg(program).args(command.get_args());
            launched.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
            command = launched;
        }

        command.envs(self.environment.iter().cloned());
        self.server = Some(Server::start(command, self.ports[0], &self.log())?);
        Ok(())
    }

    /// Stops the node and waits for its end.
    pub fn stop(&mut self) -> anyhow::Result<()> {
        let server = self.server.take().context("the node does not run")?;
        let status = server.stop()?;
        // After SIGTERM, Java ends with status 128 + 15.
        ensure!(matches!(status.code(), Some(0 | 143)), "the node stopped with {status}");
        Ok(())
    }

    /// Kills its process.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.server.take().context("the node does not run")?.kill()
    }

    /// Fails if the node has ended.
    pub fn must_run(&mut self) -> anyhow::Result<()> {
        let log = self.log();
        let server = self.server.as_mut().context("the node does not run")?;
        ensure!(server.is_running()?, "the node has ended, {}", see(&log));
        Ok(())
    }

    /// Its process.
    pub fn server(&self) -> anyhow::Result<&Server> {
        self.server.as_ref().context("the node does not run")
    }

    /// The bootstrap server.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0])
    }

    /// The port for clients.
    pub fn port(&self) -> u16 {
        self.ports[0]
    }

    /// The port of its controller.
    pub fn controller_port(&self) -> u16 {
        self.ports[1]
    }

    /// Its log directory.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The directory for other files that belong to it.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Its configuration file.
    pub fn properties(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    /// Adds lines to its configuration file, for the next start.
    pub fn configure(&self, lines: &str) -> anyhow::Result<()> {
        let before = fs::read_to_string(self.properties())?;
        Ok(fs::write(self.properties(), format!("{before}\n{lines}\n"))?)
    }

    /// The value of a key in its configuration file.
    pub fn setting(&self, key: &str) -> anyhow::Result<String> {
        let properties = fs::read_to_string(self.properties())?;
        let value = properties.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        Ok(value.with_context(|| format!("{} has no {key}", self.properties().display()))?.to_owned())
    }

    /// The file with what it has printed.
    pub fn log(&self) -> PathBuf {
        self.dir.join("server.log")
    }
}

/// [`SETTINGS`] with additional ones, which override them.
fn merged(others: &[(&str, &str)]) -> String {
    let is_replaced = |line: &&str| {
        others.iter().any(|(key, _)| line.strip_prefix(key).is_some_and(|rest| rest.starts_with('=')))
    };
    let mut merged: String =
        SETTINGS.lines().filter(|line| !is_replaced(line)).map(|line| format!("{line}\n")).collect();
    merged.extend(others.iter().map(|(key, value)| format!("{key}={value}\n")));
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn additional_settings_override_defaults() {
        let merged = merged(&[("node.id", "0"), ("num.partitions", "4")]);
        let lines: Vec<&str> = merged.lines().filter(|line| line.starts_with('n')).collect();
        assert_eq!(lines, ["node.id=0", "num.partitions=4"]);
        assert!(merged.contains("process.roles=broker,controller\n"));
    }
}
