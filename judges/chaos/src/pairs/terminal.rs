//! Runs Ottla's tools, and keeps the transcript.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(super) use ottla_rival::terminal::{Output, Process, TRANSCRIPT, read_text, without_log};
use ottla_rival::terminal::{Transcript, isolate};

use crate::network;

/// After this time a person would press Ctrl-C.
const TOOL_TIMEOUT: Duration = Duration::from_secs(90);

/// The bucket checks no keys.
const ENVIRONMENT: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")];

#[derive(Debug, Clone)]
pub(crate) struct Terminal {
    ottla: PathBuf,
    /// Has the transcript and the logs.
    pub(super) dir: PathBuf,
    transcript: Transcript,
}

impl Terminal {
    pub(crate) fn new(ottla: &Path, dir: &Path) -> Self {
        Self { ottla: ottla.to_owned(), dir: dir.to_owned(), transcript: Transcript::new(dir) }
    }

    /// The command for a line that begins with `ottla`, on a node's machine or beside the cluster.
    pub(crate) fn command(&self, node: Option<i32>, line: &str) -> Command {
        let mut command = Command::new(&self.ottla);
        command.args(line.split_whitespace().skip(1).map(|word| word.trim_matches(['\'', '"'])));
        if let Some(node) = node {
            command = network::inside(node, &command);
        }
        isolate(&mut command).envs(ENVIRONMENT).current_dir(&self.dir);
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

    pub(crate) fn note(&self, text: &str) {
        self.transcript.note(&text.replace(&network::bootstrap(), "SERVERS"));
    }
}

/// The line with the cluster's addresses.
pub(crate) fn at_cluster(line: &str) -> String {
    format!("{line} --bootstrap-server {}", network::bootstrap())
}
