//! Signals during the start of a node, which may take minutes after a crash, end it with Java's exit status.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// A node whose start never ends, since its `meta.properties` is a pipe to which nothing is written.
struct Starting {
    child: Child,
    _directory: TempDir,
}

impl Starting {
    /// Starts the node by `env` with an option about SIGHUP.
    fn new(signal: &str) -> io::Result<Self> {
        let mut command = Command::new("env");
        Self::by(command.args([signal, env!("CARGO_BIN_EXE_ottla"), "server"]))
    }

    /// Starts the node by a command, to which the configuration file is added.
    fn by(command: &mut Command) -> io::Result<Self> {
        let directory = TempDir::new()?;
        let path = |name: &str| directory.path().join(name);
        mknodat(CWD, path("meta.properties"), FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
        let configuration = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
             controller.quorum.voters=1@127.0.0.1:9093\nlog.dirs={}\n",
            directory.path().display()
        );
        fs::write(path("server.properties"), configuration)?;
        command.arg(path("server.properties"));
        let mut child = command.env_remove("OTTLA_LOG").stdout(Stdio::piped()).spawn()?;
        let mut log = BufReader::new(child.stdout.as_mut().expect("a pipe")).lines();
        assert!(
            log.any(|line| line.is_ok_and(|line| line.contains("starting"))),
            "it has ended: {:?}",
            child.wait()
        );
        Ok(Self { child, _directory: directory })
    }

    fn send(&self, signal: Signal) -> io::Result<()> {
        kill_process(Pid::from_child(&self.child), signal)?;
        Ok(())
    }

    /// The exit status; `None` if a signal has killed the process.
    fn ended(mut self) -> io::Result<Option<i32>> {
        Ok(self.child.wait()?.code())
    }
}

#[test]
fn signal_during_start_ends_the_node() -> io::Result<()> {
    for (signal, status) in [(Signal::TERM, 143), (Signal::INT, 130), (Signal::HUP, 129)] {
        let node = Starting::new("--default-signal=HUP")?;
        node.send(signal)?;
        assert_eq!(node.ended()?, Some(status), "{signal:?}");
    }
    Ok(())
}

#[test]
fn node_under_nohup_ignores_sighup() -> io::Result<()> {
    let node = Starting::new("--ignore-signal=HUP")?;
    node.send(Signal::HUP)?;
    node.send(Signal::TERM)?;
    assert_eq!(node.ended()?, Some(143));
    Ok(())
}

#[test]
fn node_of_local_cluster_ends_with_its_parent() -> io::Result<()> {
    let mut shell = Command::new("sh");
    let mut parent = Starting::by(shell.args([
        "-c",
        "OTTLA_PARENT=$$ \"$0\" server \"$1\" & wait",
        env!("CARGO_BIN_EXE_ottla"),
    ]))?;
    let log = parent.child.stdout.take().expect("a pipe");
    parent.send(Signal::KILL)?;
    assert_eq!(parent.child.wait()?.code(), None);
    // The pipe is closed when the node has ended, since it writes to it as well. Until then the node needs its
    // directory, which `parent` holds.
    let last = BufReader::new(log).lines().map_while(Result::ok).last().expect("a line");
    assert!(last.contains("exiting before the node has started"), "{last}");
    drop(parent);
    Ok(())
}
