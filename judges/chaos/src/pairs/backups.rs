//! A job that runs `ottla backup` again and again, and mails what each run has printed to the person on call.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{mem, thread};

use parking_lot::Mutex;

use super::bucket;
use super::load::{BULK, TIERED};
use super::plan::Plan;
use super::terminal::{Output, Process, Terminal, at_cluster};

const PREFIX: &str = "backup";
const INTERVAL: Duration = Duration::from_secs(2);
const LOOK: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Backups {
    /// The runs that have ended, each with the time of its start.
    pub(super) runs: Vec<(Instant, Output)>,
    /// Whether the next run gets `--full`.
    pub(super) is_full_due: bool,
    pub(super) is_paused: bool,
    running: Option<Process>,
    started: Option<Instant>,
}

pub(super) fn url() -> String {
    bucket::url(PREFIX)
}

pub(super) fn dir() -> PathBuf {
    Path::new(bucket::DIR).join(PREFIX)
}

impl Backups {
    /// The job is paused at first, and ends when it is dropped.
    pub(super) fn schedule(terminal: &Terminal, plan: &Plan) -> Arc<Mutex<Self>> {
        let mut line = at_cluster(&format!("ottla backup {}", url()));
        if !plan.backs_up_tiers {
            line += &format!(" --exclude {TIERED}|{BULK}");
        }
        let job =
            Self { runs: Vec::new(), is_full_due: false, is_paused: true, running: None, started: None };
        let job = Arc::new(Mutex::new(job));
        let (scheduled, terminal) = (Arc::downgrade(&job), terminal.clone());
        thread::spawn(move || {
            while let Some(result) = scheduled.upgrade().map(|job| job.lock().advance(&terminal, &line)) {
                if let Err(error) = result {
                    terminal.note(&format!("the job for backups fails: {error:#}"));
                }
                thread::sleep(LOOK);
            }
        });
        job
    }

    /// Kills the current run, if there is one.
    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        if let Some((started, run)) = self.started.zip(self.running.take()) {
            self.runs.push((started, run.finish(Duration::ZERO)?));
        }
        Ok(())
    }

    pub(super) fn has_succeeded_since(&self, time: Instant) -> bool {
        self.runs.last().is_some_and(|(started, output)| *started >= time && output.is_ok)
    }

    fn advance(&mut self, terminal: &Terminal, line: &str) -> anyhow::Result<()> {
        if self.running.as_mut().is_some_and(Process::runs) {
            return Ok(());
        }
        self.kill()?;
        if !self.is_paused && self.started.is_none_or(|started| started.elapsed() >= INTERVAL) {
            let full = if mem::take(&mut self.is_full_due) { " --full" } else { "" };
            self.started = Some(Instant::now());
            self.running = Some(terminal.start("backup", None, &format!("{line}{full}"))?);
        }
        Ok(())
    }
}
