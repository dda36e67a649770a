//! A process that listens on a port.

use std::fs::File;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use crate::files::see;
use crate::{run, usage};

/// How long a server may take to open its port, and to stop. OpenSearch has needed over two minutes beside other scenarios.
const PATIENCE: Duration = Duration::from_secs(400);

/// How often a starting or stopping server is checked.
const LOOK: Duration = Duration::from_millis(1);

/// A running server. It is killed when dropped.
#[derive(Debug)]
pub struct Server {
    child: Child,
    log: PathBuf,
    opened: Duration,
}

impl Server {
    /// Starts `command` and returns when `port` is open on the loopback interface. Appends the server's output to
    /// `log`.
    pub fn start(mut command: Command, port: u16, log: &Path) -> anyhow::Result<Self> {
        let out = File::options().create(true).append(true).open(log);
        let out = out.with_context(|| format!("cannot open {}", log.display()))?;
        command.stdout(out.try_clone()?).stderr(out);
        let start = Instant::now();
        let child = command.spawn().with_context(|| format!("cannot start {:?}", command.get_program()))?;
        let mut server = Self { child, log: log.to_owned(), opened: Duration::ZERO };
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            if let Some(status) = server.child.try_wait()? {
                bail!("the server ended with {status} before it listened, {}", see(log));
            }
            if start.elapsed() > PATIENCE {
                bail!("the server did not listen within {PATIENCE:?}, {}", see(log));
            }
            thread::sleep(LOOK);
        }
        server.opened = start.elapsed();
        Ok(server)
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The time from the start to the open port.
    pub fn opened(&self) -> Duration {
        self.opened
    }

    /// The CPU seconds that it has used, in user mode and in the kernel.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        usage::cpu_seconds(self.pid())
    }

    /// A field of `/proc/PID/status` in KiB, such as `VmRSS`.
    pub fn memory_kib(&self, field: &str) -> anyhow::Result<u64> {
        usage::memory_kib(self.pid(), field)
    }

    /// Whether it still runs.
    pub fn is_running(&mut self) -> anyhow::Result<bool> {
        Ok(self.child.try_wait()?.is_none())
    }

    /// Sends SIGTERM and waits for the end.
    pub fn stop(mut self) -> anyhow::Result<ExitStatus> {
        run(Command::new("kill").arg(self.pid().to_string()))?;
        let end = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            if Instant::now() > end {
                bail!("the server did not stop within {PATIENCE:?}, {}", see(&self.log));
            }
            thread::sleep(LOOK);
        }
    }

    /// Makes the process hang, with its connections open.
    pub fn suspend(&self) -> anyhow::Result<()> {
        run(Command::new("kill").args(["-STOP", &self.pid().to_string()]))
    }

    /// Lets a suspended process continue.
    pub fn resume(&self) -> anyhow::Result<()> {
        run(Command::new("kill").args(["-CONT", &self.pid().to_string()]))
    }

    /// Kills the process: no file is closed or flushed.
    pub fn kill(mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
