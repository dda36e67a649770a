//! Runs the commands of a recording with one binary, in an empty folder and on the default ports.

use std::any::Any;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;
use ottla_rival::Server;
use ottla_rival::files::renew;

use super::FOLDER;
use super::recording::{Mode, Recording, Step};
use super::results::{is_expected, normalised};
use crate::process::execute;
use crate::scenarios::recipes::servers::{self, Setup};
use crate::scenarios::recipes::{PATIENCE, RECIPES, Terminal};
use crate::scenarios::test_server::path_with_ottla;
use crate::test_bed::TestBed;

/// After a command that writes, a result is recorded once it has not changed for so long.
const SETTLING: Duration = Duration::from_secs(10);

/// How long a replay waits for further results once one has differed.
const PATIENCE_AFTER_DIFFERENCE: Duration = Duration::from_secs(15);

const PAUSE: Duration = Duration::from_millis(300);

pub(super) struct Session {
    terminal: Terminal,
    node: Option<Server>,
    _servers: Box<dyn Any>,
    /// The end of the last command that may have written something.
    written: Instant,
    /// The standard error of the last command.
    errors: String,
}

impl Session {
    pub(super) fn open(
        bed: &TestBed,
        binary: &Path,
        name: &str,
        recording: &Recording,
    ) -> anyhow::Result<Self> {
        let needs_postgres = recording.steps.iter().any(|step| step.command.starts_with("createdb"));
        let usual: (&str, Setup, Duration) =
            (name, if needs_postgres { servers::postgres } else { servers::none }, PATIENCE);
        let (_, setup, patience) =
            RECIPES.iter().copied().find(|(recipe, ..)| *recipe == name).unwrap_or(usual);

        let dir = bed.work().join("nodes").join(name);
        renew(&dir)?;
        let servers = setup(bed, &dir)?;

        let terminal = Terminal { dir, path: path_with_ottla(binary, &bed.work().join("bin"))?, patience };
        Ok(Self { terminal, node: None, _servers: servers, written: Instant::now(), errors: String::new() })
    }

    /// Gives each step the result that it has with this binary.
    pub(super) fn record(mut self, recording: &mut Recording) -> anyhow::Result<()> {
        for step in &mut recording.steps {
            step.result = self.run(step, "")?;

            let mut changed = self.written;
            while step.only_reads && changed.elapsed() < SETTLING {
                thread::sleep(SETTLING / 4);
                let result = self.run(step, "")?;
                if result != step.result {
                    ensure!(
                        self.written.elapsed() < self.terminal.patience,
                        "the result of {} keeps changing: {result:?}",
                        step.command
                    );
                    step.result = result;
                    changed = Instant::now();
                }
            }
            if step.result.last().is_some_and(|line| line.starts_with("[status ")) {
                println!("      recorded as an error: {}\n        {}", step.command, self.errors.trim());
            }
        }
        Ok(())
    }

    /// Fails with all differences.
    pub(super) fn replay(mut self, recording: &Recording, mode: Mode) -> anyhow::Result<()> {
        let legacy = if mode == Mode::Legacy { recording.legacy() } else { String::new() };
        let mut differences = Vec::new();
        for step in &recording.steps {
            let patience =
                if differences.is_empty() { self.terminal.patience } else { PATIENCE_AFTER_DIFFERENCE };
            let expected = step.expected(mode);

            let mut found = self.run(step, &legacy)?;
            let mut pause = PAUSE;
            while !is_expected(&step.command, expected, &found)
                && step.only_reads
                && self.written.elapsed() < patience
            {
                thread::sleep(pause);
                pause += pause / 4;
                found = self.run(step, &legacy)?;
            }

            if !is_expected(&step.command, expected, &found) {
                let [expected, found] = [expected, &found].map(|lines| lines.join("\n  "));
                differences.push(format!(
                    "$ {}\nexpected:\n  {expected}\nfound:\n  {found}\n{}",
                    step.command, self.errors
                ));
            }
        }

        // A report shows only the start of a long error.
        differences.iter().for_each(|difference| println!("{difference}"));
        ensure!(differences.is_empty(), "{} results differ; they are printed above", differences.len());
        Ok(())
    }

    fn run(&mut self, step: &Step, legacy: &str) -> anyhow::Result<Vec<String>> {
        if step.command == "ottla" {
            let option =
                if legacy.is_empty() { String::new() } else { format!("--override ottla.legacy={legacy}") };
            let started = self.terminal.start_node(&format!("ottla {option}"));

            // A node that refuses the values is a difference, and the further ones show what it breaks.
            let result = Vec::from_iter(started.is_err().then(|| format!("[ottla {option} does not start]")));
            self.node = Some(started.or_else(|_| self.terminal.start_node("ottla"))?);
            return Ok(result);
        }

        let mut shell = self.terminal.shell(&step.command);
        shell.env("BASH_ENV", format!("{FOLDER}/functions.sh"));
        let output = execute(shell, "", self.terminal.patience)?;
        if step.command.starts_with("ottla configs --alter") {
            // As in Kafka, the broker applies a change after the controller has acknowledged it.
            thread::sleep(Duration::from_secs(2));
        }
        if !step.only_reads {
            self.written = Instant::now();
        }

        let mut result = normalised(&output.stdout, jiff::Timestamp::now());
        if output.status != Some(0) {
            result.push(format!("[status {}]", output.status.unwrap_or(-1)));
        }
        self.errors = output.stderr;
        Ok(result)
    }
}
