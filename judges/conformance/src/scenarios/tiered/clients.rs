//! The process of `java/Tiered.java`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ChildStdin;
use std::time::Duration;

use anyhow::{Context, bail};
use ottla_rival::files::see;

use crate::process::{Followed, follow_with_input};
use crate::test_bed::TestBed;

/// The time limit of a whole scenario.
const LIFETIME: Duration = Duration::from_secs(2 * 3600);

/// Clients that remember all that they have written. They end when dropped.
#[derive(Debug)]
pub(super) struct Clients {
    answers: Followed,
    commands: ChildStdin,
    log: PathBuf,
}

impl Clients {
    /// Starts them, with their log in `dir`.
    pub(super) fn start(bed: &TestBed, bootstrap: &str, dir: &Path) -> anyhow::Result<Self> {
        let log = dir.join("clients.log");
        let (answers, commands) = follow_with_input(bed.java("Tiered").arg(bootstrap), LIFETIME, &log)?;
        Ok(Self { answers, commands, log })
    }

    /// Runs a command and returns its result.
    pub(super) fn ask(&mut self, command: &str) -> anyhow::Result<String> {
        let ended = || format!("the clients have ended, {}", see(&self.log));
        writeln!(self.commands, "{command}").with_context(ended)?;
        let answer = self.answers.lines.next().with_context(ended)??;
        match answer.strip_prefix("ok ") {
            Some(result) => Ok(result.to_owned()),
            None => bail!("`{command}` {answer}; see {}", self.log.display()),
        }
    }

    /// Runs a command that has no result.
    pub(super) fn run(&mut self, command: &str) -> anyhow::Result<()> {
        self.ask(command).map(drop)
    }

    /// Waits until a topic has nothing left to copy or delete, and then reads it all.
    pub(super) fn settle_and_read(&mut self, topic: &str) -> anyhow::Result<()> {
        self.run(&format!("settle {topic}"))?;
        self.run(&format!("read {topic}"))
    }

    /// Writes about eight small segments to each of two partitions, and reads the whole topic once they are remote.
    pub(super) fn write_and_read(&mut self, topic: &str) -> anyhow::Result<()> {
        self.run(&format!("write {topic} 1000000"))?;
        self.settle_and_read(topic)
    }
}
