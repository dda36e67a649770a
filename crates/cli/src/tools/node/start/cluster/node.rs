//! A node of a local cluster, as a child process.

use std::fs::{self, File};
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio, id};

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};

use super::directory::Directory;
use super::page::Line;
use crate::tools::node::server::{PARENT, READY, SUPERVISOR_SOCKET};

pub(super) struct Node {
    pub(super) id: u16,
    /// The address for clients.
    address: String,
    pub(super) configuration: PathBuf,
    pub(super) log: PathBuf,
    /// Receives the node's message that it serves clients.
    supervisor: UnixDatagram,
    child: Child,
    has_ended: bool,
}

impl Node {
    pub(super) fn start(
        id: u16,
        address: String,
        binary: &Path,
        options: &[String],
        directory: &Directory,
    ) -> anyhow::Result<Self> {
        let (configuration, log) = (directory.configuration(id), directory.log(id));
        let file = File::options().create(true).append(true).open(&log);
        let file = file.with_context(|| format!("cannot write {}", log.display()))?;
        let socket = format!("ottla-{}-{id}", self::id());
        let supervisor =
            supervisor(&socket).context("cannot create the socket for the nodes' status notifications")?;
        let mut command = Command::new(binary);
        command.arg("server").arg(&configuration).args(options);
        command.env(PARENT, self::id().to_string()).env(SUPERVISOR_SOCKET, format!("@{socket}"));
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // At a terminal, Ctrl-C goes to the whole process group. Only the parent may get it, which stops the nodes in
        // order.
        let child = command.process_group(0).spawn().context("cannot start a node")?;
        Ok(Self { id, address, configuration, log, supervisor, child, has_ended: false })
    }

    pub(super) fn line(&self) -> Line {
        Line {
            id: self.id,
            address: self.address.clone(),
            process: self.process(),
            log: self.log.display().to_string(),
            configuration: self.configuration.display().to_string(),
        }
    }

    pub(super) fn process(&self) -> u32 {
        self.child.id()
    }

    /// Whether the node has reported that it serves clients since the last call.
    pub(super) fn is_ready(&self) -> bool {
        let mut buffer = [0; 64];
        // An error means that there is no message yet.
        self.supervisor.recv(&mut buffer).is_ok_and(|length| &buffer[..length] == READY.as_bytes())
    }

    /// The exit status, returned only once.
    pub(super) fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        if self.has_ended {
            return Ok(None);
        }
        let status = self.child.try_wait()?;
        self.has_ended = status.is_some();
        Ok(status)
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.has_ended
    }

    pub(super) fn send(&self, signal: Signal) {
        // The process id stays reserved until `ended` has returned its status, but the process itself may be gone.
        if !self.has_ended
            && let Err(error) = kill_process(Pid::from_child(&self.child), signal)
        {
            tracing::debug!(%error, node = self.id, "cannot send a signal");
        }
    }

    /// The last lines of its log.
    pub(super) fn last_log_lines(&self, count: usize) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }
}

fn supervisor(name: &str) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}
