//! The machine of a node, with its disk and its configuration file.

use std::fs;
use std::path::PathBuf;

use anyhow::ensure;

use super::certificate::{self, TLS_PORT};
use super::plan::{Fault, Plan, Voters};
use super::terminal::{Process, Terminal, read_text};
use crate::disk::Disk;
use crate::network::{self, BROKER_PORT, CONTROLLER_PORT, NODES};

pub(super) const DISK_BYTES: usize = 12 << 20;

/// Little to do, and short waits. The timeouts that decide whether a node is alive leave room for a busy machine.
const SETTINGS: &str = "\
process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
default.replication.factor=3
min.insync.replicas=2
auto.create.topics.enable=false
offsets.topic.num.partitions=1
rlmm.config.remote.log.metadata.topic.num.partitions=2
group.initial.rebalance.delay.ms=0
num.io.threads=1
num.network.threads=1
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
replica.lag.time.max.ms=5000
log.initial.task.delay.ms=0
log.retention.check.interval.ms=500
log.segment.delete.delay.ms=0
remote.log.manager.task.interval.ms=500
remote.log.manager.task.retry.backoff.max.ms=1000
ottla.remote.delete.delay.ms=0
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Here,
    /// It will return by itself, with its disk.
    Late,
    /// Lost for good, with its disk.
    Gone,
}

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) id: i32,
    pub(super) disk: Disk,
    pub(super) presence: Presence,
    pub(super) is_cut: bool,
    pub(super) has_foreign_file: bool,
    terminal: Terminal,
    process: Option<Process>,
}

impl Machine {
    pub(super) fn new(id: i32, terminal: &Terminal) -> anyhow::Result<Self> {
        let disk = Disk::mount_small(&format!("node-{id}"), DISK_BYTES)?;
        let terminal = terminal.clone();
        Ok(Self {
            id,
            disk,
            presence: Presence::Here,
            is_cut: false,
            has_foreign_file: false,
            terminal,
            process: None,
        })
    }

    pub(super) fn configure(&self, plan: &Plan, store: &str) -> anyhow::Result<()> {
        let (id, host) = (self.id, network::host(self.id));
        let quorum = match plan.voters {
            Voters::Static => {
                format!("voters={}", NODES.map(|id| format!("{id}@{}", controller(id))).join(","))
            }
            Voters::Dynamic => format!("bootstrap.servers={}", NODES.map(controller).join(",")),
        };
        let (listener, tls) = match plan.pair.has(Fault::Certificate) {
            true => (format!(",SSL://{host}:{TLS_PORT}"), certificate::node_settings()),
            false => Default::default(),
        };
        let zones = if plan.has_zones { network::zone_settings(id) } else { String::new() };
        // The smallest cache is larger than the disk.
        let settings = format!(
            "{SETTINGS}{zones}node.id={id}\ncontroller.quorum.{quorum}\nlog.dirs={}\nottla.remote.storage={store}\n\
             rsm.config.fetch.chunk.cache.path=/run/cache-{id}\n\
             listeners=PLAINTEXT://{host}:{BROKER_PORT},CONTROLLER://{}{listener}\n{tls}",
            self.data().display(),
            controller(id)
        );
        Ok(fs::write(self.terminal.dir.join(properties(id)), settings)?)
    }

    /// Formats the disk as that of a first voter.
    pub(super) fn format(&self, cluster_id: &str, voters: Voters) -> anyhow::Result<()> {
        let mut line =
            format!("ottla storage format --cluster-id {cluster_id} --config {}", properties(self.id));
        if voters == Voters::Dynamic {
            let voter = |id| format!("{id}@{}:{id}{}", controller(id), &cluster_id[1..]);
            line += &format!(" --initial-controllers {}", NODES.map(voter).join(","));
        }
        let output = self.terminal.run_quietly(None, &line)?;
        ensure!(output.is_ok, "{}", output.text);
        Ok(())
    }

    /// Starts a command that runs the node.
    pub(super) fn start_with(&mut self, line: &str) -> anyhow::Result<()> {
        self.kill();

        self.process = Some(Process::start(self.terminal.command(Some(self.id), line), self.log_file())?);
        Ok(())
    }

    pub(super) fn kill(&mut self) {
        self.process = None;
    }

    pub(super) fn runs(&mut self) -> bool {
        self.process.as_mut().is_some_and(Process::runs)
    }

    pub(super) fn mend_network(&mut self) -> anyhow::Result<()> {
        self.is_cut = false;
        network::mend(self.id)
    }

    pub(super) fn delete_foreign_file(&mut self) -> anyhow::Result<()> {
        self.has_foreign_file = false;
        self.disk.free()
    }

    pub(super) fn is_formatted(&self) -> bool {
        self.data().join("meta.properties").exists()
    }

    pub(super) fn data(&self) -> PathBuf {
        self.disk.dir().join("data")
    }

    pub(super) fn log(&self) -> String {
        read_text(&self.log_file())
    }

    fn log_file(&self) -> PathBuf {
        self.terminal.dir.join(format!("node-{}.log", self.id))
    }
}

/// The configuration file of a node, in the terminal's directory.
pub(super) fn properties(node: i32) -> String {
    format!("node-{node}.properties")
}

fn controller(node: i32) -> String {
    format!("{}:{CONTROLLER_PORT}", network::host(node))
}
