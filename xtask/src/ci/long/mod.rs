//! The long run: all checks that the gate leaves out, as [shards](shard) of at most ten minutes.
//!
//! The [`schedule`] chooses shards by their last results in the [`ledger`]. Each runs as a [`process`], and its result is
//! [stored](store) at once, so a run can end at any time and continue later.

mod ledger;
mod maturity;
mod process;
pub(crate) mod release;
mod schedule;
mod shard;
mod store;

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context, ensure};

use super::Options;
use crate::programs::{self, For};
use crate::shell;
use ledger::{Ledger, Row, Verdict};
use process::{Running, Workspace};
use schedule::SHARD_TIME;
use shard::Shard;

const SHARDS: &str = "judges/shards.tsv";

/// Stands in the ledger for the profile of a binary that `--ottla` has named.
const FILE_PROFILE: &str = "file";

/// With less free disk, no further shard starts: it would fail for a misleading cause.
const FREE_GIB_MIN: u64 = 5;

/// Seeds stay below this, so that the programs in all languages can count on from them.
const SEED_LIMIT: u64 = 1_000_000_000;

/// How many lines of a failed shard's output are printed.
const FAILURE_LINES: usize = 40;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn run(options: &Options) -> anyhow::Result<()> {
    let started = Instant::now();
    let shards = shard::parse(&fs::read_to_string(shell::root().join(SHARDS))?).context(SHARDS)?;
    let ledger = store::update(&shards, None)?;
    let selected = select(&shards, options)?;
    if options.status {
        return report(&selected, &ledger);
    }

    let commit = current_commit()?;
    let (ottla, profile) = binary(options)?;
    let rotation = ledger.last_rotation() + u64::from(options.due);
    let mut pending = selected.clone();
    if options.long {
        let since = shell::git(&["rev-parse", "--verify", options.since.as_deref().unwrap_or("HEAD")])?;
        // Without --since, no earlier result covers uncommitted changes or another binary.
        let resumes = options.since.is_some() || !commit.ends_with('+') && options.ottla.is_none();
        let is_done = |row: Row| row.profile == profile && has_passed_since(&row, since.trim());
        pending.retain(|shard| !(resumes && is_done(ledger.row(shard))));
    }
    schedule::sort(&mut pending, &ledger, rotation);

    let budget = options.minutes.map_or(Duration::MAX, |minutes| Duration::from_mins(minutes.into()));
    let template = Row { commit, profile: profile.to_owned(), rotation, ..Row::default() };
    let mut run =
        Run { shards: &shards, workspace: Workspace::create(&ottla)?, ledger, template, started, budget };
    let passed = run.all(pending.clone())?;
    eprintln!("== shards that have passed in this run: {}", passed.len());
    report(&selected, &run.ledger)?;

    // An older pass stays in the ledger, and must not stand in for one that was asked for.
    let missing: Vec<&str> =
        pending.iter().filter(|shard| !passed.contains(shard)).map(|shard| shard.name.as_str()).collect();
    ensure!(options.due || missing.is_empty(), "these shards have not run: {}", missing.join(", "));
    Ok(())
}

fn select<'a>(shards: &'a [Shard], options: &Options) -> anyhow::Result<Vec<&'a Shard>> {
    let has_release = options.status || !uses_gate_binary(options);
    let runnable = || shards.iter().filter(|shard| has_release || !shard.needs_release);
    for name in &options.only {
        ensure!(shards.iter().any(|shard| shard.is_named(name)), "no shard is called {name}; see {SHARDS}");
        ensure!(
            runnable().any(|shard| shard.is_named(name)),
            "{name} needs an optimised binary; use --long without --dev"
        );
    }

    let is_named =
        |shard: &&Shard| options.only.is_empty() || options.only.iter().any(|name| shard.is_named(name));
    Ok(runnable().filter(is_named).collect())
}

const fn uses_gate_binary(options: &Options) -> bool {
    options.ottla.is_none() && (options.due || options.dev)
}

/// Builds the test suites. Returns the binary that they test, and its profile for the ledger.
fn binary(options: &Options) -> anyhow::Result<(PathBuf, &'static str)> {
    let of_gate = programs::ottla(For::Ci)?;
    Ok(match &options.ottla {
        Some(file) => {
            // `.ci/run` has left the folder to which a relative path refers.
            let file = PathBuf::from(env::var_os("OTTLA_CI_SOURCE").unwrap_or_default()).join(file);
            (file.canonicalize().with_context(|| format!("cannot find {}", file.display()))?, FILE_PROFILE)
        }
        None if uses_gate_binary(options) => (of_gate, "dev"),
        None => {
            let embed =
                ["build", "--locked", "--release", "--package", "ottla-embedding", "--example", "embed"];
            shell::run(shell::cargo().args(embed))?;
            (programs::ottla(For::Person)?, "release")
        }
    })
}

fn current_commit() -> anyhow::Result<String> {
    let commit = shell::git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = shell::git(&["status", "--porcelain", "--", ":!judges/long-run.tsv"])?;
    Ok(format!("{}{}", commit.trim(), if changes.is_empty() { "" } else { "+" }))
}

/// Whether the shard has passed on this commit or on a descendant. Git knows no commit that ends with `+`.
fn has_passed_since(row: &Row, commit: &str) -> bool {
    let mut git = Command::new("git");
    git.args(["merge-base", "--is-ancestor", commit, &row.commit])
        .current_dir(shell::root())
        .stderr(Stdio::null());
    row.verdict == Verdict::Passed && git.status().is_ok_and(|status| status.success())
}

struct Run<'a> {
    shards: &'a [Shard],
    workspace: Workspace,
    ledger: Ledger,
    /// The fields that all rows of this run share.
    template: Row,
    started: Instant,
    budget: Duration,
}

impl<'a> Run<'a> {
    /// Returns the shards that have passed.
    fn all(&mut self, mut pending: Vec<&'a Shard>) -> anyhow::Result<Vec<&'a Shard>> {
        let mut passed = Vec::new();
        let mut running: Vec<Running<'a>> = Vec::new();
        while !pending.is_empty() || !running.is_empty() {
            let left = self.budget.saturating_sub(self.started.elapsed());
            pending.retain(|shard| schedule::fits(shard, &self.ledger, left));

            let busy: Vec<&Shard> = running.iter().map(|process| process.shard).collect();
            match schedule::next(&pending, &busy) {
                Some(index) => running.push(self.start(pending.remove(index), left)?),
                None => thread::sleep(POLL_INTERVAL),
            }

            for mut process in std::mem::take(&mut running) {
                match process.poll()? {
                    Some((verdict, note)) => {
                        passed.extend((verdict == Verdict::Passed).then_some(process.shard));
                        self.record(&process, verdict, note)?;
                    }
                    None => running.push(process),
                }
            }
        }
        Ok(passed)
    }

    /// A failed shard keeps its seed until it passes, since a new seed would hide the failure.
    fn start(&self, shard: &'a Shard, left: Duration) -> anyhow::Result<Running<'a>> {
        let free = self.workspace.free_gib()?;
        ensure!(free >= FREE_GIB_MIN, "only {free} GiB of the disk are free; a shard needs {FREE_GIB_MIN}");

        let last = self.ledger.row(shard);
        let failed = last.seed.filter(|_| last.verdict == Verdict::Failed);
        let fresh = RandomState::new().hash_one(&shard.name) % SEED_LIMIT;
        self.workspace.start(shard, shard.has_seed().then(|| failed.unwrap_or(fresh)), left)
    }

    fn record(&mut self, process: &Running<'_>, verdict: Verdict, mut note: String) -> anyhow::Result<()> {
        let last = self.ledger.row(process.shard);
        if verdict == Verdict::Passed && last.verdict == Verdict::Failed {
            // Unless a commit has fixed it, the shard is flaky.
            note = format!("{note} (after a failure at {})", last.commit).trim_start().to_owned();
        }

        let seconds = process.started.elapsed().as_secs();
        let shard = process.shard.name.clone();
        eprintln!("== {shard}: {} after {seconds} s. {note}", verdict.word());
        if verdict == Verdict::Failed {
            let output = process.output();
            let lines: Vec<&str> = output.lines().collect();
            lines[lines.len().saturating_sub(FAILURE_LINES)..]
                .iter()
                .for_each(|line| eprintln!("   | {line}"));
            eprintln!("   the whole output is in {}", process.log.display());
        }

        let time = shell::output(Command::new("date").args(["-u", "+%FT%TZ"]))?.trim().to_owned();
        let row = Row { shard, verdict, time, seed: process.seed, seconds, note, ..self.template.clone() };
        self.ledger = store::update(self.shards, Some(row))?;
        Ok(())
    }
}

/// Prints the state of these shards. Fails if the last result of one is a failure.
fn report(shards: &[&Shard], ledger: &Ledger) -> anyhow::Result<()> {
    let rows: Vec<Row> = shards.iter().map(|shard| ledger.row(shard)).collect();
    let names = |is_listed: fn(&Row) -> bool| {
        Vec::from_iter(rows.iter().filter(|row| is_listed(row)).map(|row| row.shard.as_str()))
    };
    let failed = names(|row| row.verdict == Verdict::Failed);
    let not_run = names(|row| row.verdict == Verdict::NotRun);
    let slow = names(|row| row.seconds > SHARD_TIME.as_secs());

    eprintln!("== the last results of {} shards", rows.len());
    eprintln!("passed: {}", rows.len() - failed.len() - not_run.len());
    for (title, names) in [("not run", &not_run), ("longer than ten minutes", &slow)] {
        if !names.is_empty() {
            eprintln!("{title}: {} ({})", names.len(), names.join(", "));
        }
    }
    ensure!(failed.is_empty(), "these shards have failed: {}", failed.join(", "));
    Ok(())
}
