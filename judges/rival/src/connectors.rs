//! `ottla connector` for one worker.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::install::MAVEN_TIMEOUT;
use crate::process::{Output, execute, until};

/// The connectors of the worker at a port of this machine.
#[derive(Debug)]
pub struct Connectors {
    ottla: PathBuf,
    port: u16,
}

impl Connectors {
    /// Uses this binary of Ottla.
    pub fn new(ottla: &Path, port: u16) -> Self {
        Self { ottla: ottla.to_owned(), port }
    }

    /// Runs `ottla connector`.
    pub fn run(&self, words: &[&str]) -> anyhow::Result<Output> {
        let mut connector = Command::new(&self.ottla);
        connector.arg("connector").args(words).arg("--worker").arg(format!("http://127.0.0.1:{}", self.port));
        execute(connector, "", MAVEN_TIMEOUT)
    }

    /// Creates a connector and returns when it runs with a task.
    pub fn create(&self, name: &str, words: &[&str]) -> anyhow::Result<()> {
        self.run(&[&["create", name], words].concat())?.ok()?;
        self.until_status(name, "connector: RUNNING\ntask 0: RUNNING\n")
    }

    /// Waits until the status of a connector begins with these lines.
    pub fn until_status(&self, name: &str, lines: &str) -> anyhow::Result<()> {
        until(|| {
            let status = self.run(&["status", name])?.stdout;
            ensure!(!status.contains("FAILED"), "{name} has failed:\n{status}");
            Ok(status.starts_with(lines))
        })
        .with_context(|| format!("the status of {name} does not become {lines:?}"))
    }
}
