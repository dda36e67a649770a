//! Producers that run during a scenario and report how many of their records are acknowledged.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::files::see;

use crate::process::{Followed, Running, follow};

/// A producer that runs until a certain file exists. It ends when dropped.
#[derive(Debug)]
pub(crate) struct Load {
    process: Running,
    /// The reports since the last check.
    told: Receiver<u64>,
    acknowledged: u64,
    stop: PathBuf,
    errors: PathBuf,
}

impl Load {
    /// Starts a producer that runs until the file `stop` exists. Its errors go to the file `errors`. It is killed if it
    /// runs longer than `timeout`.
    pub(crate) fn start(
        command: &Command,
        timeout: Duration,
        stop: &Path,
        errors: &Path,
    ) -> anyhow::Result<Self> {
        let Followed { process, lines } = follow(command, timeout, errors)?;
        let (tell, told) = channel();
        // Always read the reports, since a full pipe would block the producer.
        thread::spawn(move || {
            let counts = lines.map_while(Result::ok).map_while(|line| line.parse().ok());
            counts.map_while(|count| tell.send(count).ok()).for_each(drop);
        });
        Ok(Self { process, told, acknowledged: 0, stop: stop.to_owned(), errors: errors.to_owned() })
    }

    /// Waits until this many further records are acknowledged.
    pub(crate) fn makes_progress(&mut self, records: u64) -> anyhow::Result<()> {
        self.acknowledged = self.told.try_iter().last().unwrap_or(self.acknowledged);
        self.reaches(self.acknowledged + records)
    }

    /// Waits until this many records are acknowledged in total.
    pub(crate) fn reaches(&mut self, records: u64) -> anyhow::Result<()> {
        while self.acknowledged < records {
            let told = self.told.recv();
            self.acknowledged = told.with_context(|| format!("the load has ended, {}", see(&self.errors)))?;
        }
        Ok(())
    }

    /// Waits until the producer has finished its current records and ended.
    pub(crate) fn stop(self) -> anyhow::Result<()> {
        fs::write(&self.stop, "")?;
        self.process.finish().with_context(|| see(&self.errors))
    }
}
