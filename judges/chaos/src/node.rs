//! A node of either product in its network namespace, with its disk and its clock.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::Context;
use ottla_rival::process::execute_ok;
use ottla_rival::{Pair, Product, run};

use crate::disk::Disk;
use crate::network::{self, BROKER_PORT, CONTROLLER_PORT, NODES};

const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// What differs from Kafka's defaults. All timeouts are the defaults. Small segments roll while the blows fall.
const SETTINGS: &str = "\
process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0
log.segment.bytes=1048576
";

/// It is killed when dropped.
#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub(crate) id: i32,
    pub(crate) disk: Disk,
    /// Has the binary for the next start.
    pub(crate) pair: &'a Pair,
    product: Product,
    /// Its configuration, clock and log, which are not on its disk.
    dir: PathBuf,
    /// Without it, the node has the machine's clock.
    clock_library: Option<PathBuf>,
    process: Option<Child>,
}

impl<'a> Node<'a> {
    pub(crate) fn formatted(
        id: i32,
        product: Product,
        pair: &'a Pair,
        clock_library: Option<&Path>,
        dir: PathBuf,
    ) -> anyhow::Result<Self> {
        fs::create_dir_all(&dir)?;
        let disk = Disk::mount(&format!("{product}-{id}"))?;
        let node = Self {
            id,
            disk,
            pair,
            product,
            dir,
            clock_library: clock_library.map(Path::to_owned),
            process: None,
        };
        let host = network::host(id);
        let voters = NODES.map(|id| format!("{id}@{}:{CONTROLLER_PORT}", network::host(id))).join(",");
        let settings = format!(
            "{SETTINGS}node.id={id}\ncontroller.quorum.voters={voters}\nlog.dirs={}\n\
             listeners=PLAINTEXT://{host}:{BROKER_PORT},CONTROLLER://{host}:{CONTROLLER_PORT}\n",
            node.data().display()
        );
        fs::write(node.properties(), settings)?;
        fs::write(node.clock(), 0_i64.to_ne_bytes())?;
        node.format()?;
        Ok(node)
    }

    /// Adds lines to its configuration.
    pub(crate) fn configure(&self, lines: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.properties(), format!("{}\n{lines}\n", fs::read_to_string(self.properties())?))?)
    }

    pub(crate) fn format(&self) -> anyhow::Result<()> {
        let mut storage = self.pair.tool(self.product, "storage")?;
        storage.args(["format", "--cluster-id", CLUSTER_ID, "-c"]).arg(self.properties());
        execute_ok(storage, "").map(drop)
    }

    /// Starts the process, and does not wait for it.
    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        let log = File::options().create(true).append(true).open(self.log())?;
        let mut server = network::inside(self.id, &self.pair.server(self.product, &self.properties()));
        if self.boot_id().exists() {
            server = with_boot_id(&self.boot_id(), &server);
        }
        if let Some(library) = &self.clock_library {
            server.env("LD_PRELOAD", library).env("CHAOS_CLOCK", self.clock());
        }

        server.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.process = Some(server.spawn().context("cannot start nsenter")?);
        Ok(())
    }

    /// Sends a signal, such as `STOP`.
    pub(crate) fn signal(&self, name: &str) -> anyhow::Result<()> {
        let process = self.process.as_ref().context("the node does not run")?;
        run(Command::new("kill").args(["-s", name, &process.id().to_string()]))
    }

    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }

    /// Kills a node that SIGSTOP has paused, and discards its unsynced writes. Its later starts see a new boot id.
    pub(crate) fn cut_power(&mut self) -> anyhow::Result<()> {
        self.disk.snapshot()?;
        self.kill()?;
        self.disk.revert_to_snapshot()?;

        Ok(fs::write(self.boot_id(), fs::read("/proc/sys/kernel/random/uuid")?)?)
    }

    /// The lines of its log that report a panic.
    pub(crate) fn panics(&self) -> anyhow::Result<Vec<String>> {
        let log = String::from_utf8_lossy(&fs::read(self.log())?).into_owned();
        let panics = log
            .lines()
            .filter(|line| line.contains("panicked at") && !line.contains(crate::install::FORMER_PANIC));
        Ok(panics.map(|line| format!("node {}: {line}", self.id)).collect())
    }

    /// The exit status if the process has ended. It is returned once.
    pub(crate) fn poll_exit(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let status = self.process.as_mut().map(Child::try_wait).transpose()?.flatten();
        if status.is_some() {
            self.process = None;
        }
        Ok(status)
    }

    /// Sets its wall clock ahead of the machine's.
    pub(crate) fn set_clock(&self, ahead_seconds: i64) -> anyhow::Result<()> {
        // The node has the file mapped, so it must never be shorter.
        Ok(File::options().write(true).open(self.clock())?.write_all_at(&ahead_seconds.to_ne_bytes(), 0)?)
    }

    /// Copies its disk out of the sandbox.
    pub(crate) fn keep_disk(&self) -> anyhow::Result<()> {
        ottla_rival::files::copy(self.disk.dir(), &self.dir.join("disk"))
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.disk.dir().join("data")
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.dir.join("server.log")
    }

    fn properties(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    fn boot_id(&self) -> PathBuf {
        self.dir.join("boot_id")
    }

    fn clock(&self) -> PathBuf {
        self.dir.join("clock")
    }
}

impl Drop for Node<'_> {
    fn drop(&mut self) {
        // After an error its disk may be frozen, and it would not end before that is thawed.
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(self.disk.dir()).output();
        let _ = self.kill();
    }
}

/// The same command in a mount namespace where the kernel's boot id is the content of `file`. It keeps its process id.
fn with_boot_id(file: &Path, command: &Command) -> Command {
    let script = r#"mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@""#;
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", script]).arg(file);
    unshare.arg(command.get_program()).args(command.get_args());
    unshare
}
