//! Runs Ottla's tools, and keeps the transcript.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use ottla_rival::process::wait;

use crate::network;

pub(super) const TRANSCRIPT: &str = "transcript.txt";

/// After this time a person would press Ctrl-C.
const TOOL_TIMEOUT: Duration = Duration::from_secs(90);

/// The bucket checks no keys.
const ENVIRONMENT: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret"), ("RUST_BACKTRACE", "0")];

#[derive(Debug, Clone)]
pub(super) struct Terminal {
    ottla: PathBuf,
    /// Has the transcript and the logs.
    pub(super) dir: PathBuf,
    begin: Instant,
}

/// What a tool has printed, and whether its status was 0.
#[derive(Debug, Clone)]
pub(super) struct Output {
    pub(super) is_ok: bool,
    pub(super) text: String,
}

/// It is killed when dropped.
#[derive(Debug)]
pub(super) struct Process {
    child: Child,
    output: PathBuf,
}

impl Terminal {
    pub(super) fn new(ottla: &Path, dir: &Path) -> Self {
        Self { ottla: ottla.to_owned(), dir: dir.to_owned(), begin: Instant::now() }
    }

    /// The command for a line that begins with `ottla`, on a node's machine or beside the cluster.
    pub(super) fn command(&self, node: Option<i32>, line: &str) -> Command {
        let mut command = Command::new(&self.ottla);
        command.args(line.split_whitespace().skip(1).map(|word| word.trim_matches(['\'', '"'])));
        if let Some(node) = node {
            command = network::inside(node, &command);
        }
        // The caller's keys and proxies are not for the sandbox.
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "TMPDIR"));
        command.envs(ENVIRONMENT).current_dir(&self.dir).stdin(Stdio::null());
        command
    }

    /// Starts a tool whose output replaces the file `NAME.out`.
    pub(super) fn start(&self, name: &str, node: Option<i32>, line: &str) -> anyhow::Result<Process> {
        let output = self.dir.join(format!("{name}.out"));
        File::create(&output)?;
        Process::start(self.command(node, line), output)
    }

    /// Runs a tool without a word in the transcript.
    pub(super) fn run_quietly(&self, node: Option<i32>, line: &str) -> anyhow::Result<Output> {
        self.start("tool", node, line)?.finish(TOOL_TIMEOUT)
    }

    pub(super) fn run(&self, node: Option<i32>, line: &str) -> anyhow::Result<Output> {
        let output = self.run_quietly(node, line)?;
        let machine = node.map(|node| format!("node{node}")).unwrap_or_default();
        self.note(&format!(
            "{machine}$ {line}\n{}{}",
            output.text,
            if output.is_ok { "" } else { "(failed)" }
        ));
        Ok(output)
    }

    pub(super) fn note(&self, text: &str) {
        let text = text.trim_end().replace(&network::bootstrap(), "SERVERS").replace('\n', "\n          ");
        let entry = format!("{:>6.1}  {text}\n", self.begin.elapsed().as_secs_f64());
        let file = File::options().create(true).append(true).open(self.dir.join(TRANSCRIPT));
        // The verdict does not depend on the transcript.
        let _ = file.and_then(|mut file| file.write_all(entry.as_bytes()));
    }
}

impl Process {
    /// Appends all that it prints to a file.
    pub(super) fn start(mut command: Command, output: PathBuf) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(&output)?;
        command.stderr(file.try_clone()?).stdout(file);
        Ok(Self { child: command.spawn().context("cannot start ottla")?, output })
    }

    pub(super) fn runs(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits for its end, and kills it after `timeout`.
    pub(super) fn finish(mut self, timeout: Duration) -> anyhow::Result<Output> {
        let is_ok = wait(&mut self.child, timeout)?.is_some_and(|status| status.success());
        Ok(Output { is_ok, text: without_log(&read_text(&self.output)) })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A file that does not exist yet is empty.
pub(super) fn read_text(file: &Path) -> String {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
}

/// What a command has said to the person: all but the lines of its log, which begin with a time.
pub(super) fn without_log(text: &str) -> String {
    let is_logged = |line: &str| {
        line.starts_with(char::is_numeric) && line.split(' ').next().is_some_and(|word| word.ends_with('Z'))
    };
    text.split_inclusive('\n').filter(|line| !is_logged(line)).collect()
}

/// The line with the cluster's addresses.
pub(super) fn at_cluster(line: &str) -> String {
    format!("{line} --bootstrap-server {}", network::bootstrap())
}
