//! A small firm uses all features together, daily work strikes it, and a plain model says what must hold.
//!
//! A seed makes a [`plan`] of [`events`]. In a sandbox, the [`firm`] starts a secured [`cluster`] and opens its [`departments`], one for
//! each feature. After each event they do a day's work, and the [`audit`] waits until all that they see agrees with the [`model`], which
//! has no IO. It ends with a [`verdict`].
//!
//! The firm acts only as a user does: at the [`terminal`], with Kafka's and HTTP's [`clients`], and as a [`device`].
//! It needs root. It is never part of the product.

mod audit;
mod clients;
mod cluster;
mod departments;
mod device;
mod events;
mod firm;
mod model;
mod plan;
mod terminal;
mod verdict;

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{self, Command, ExitCode};
use std::time::Instant;
use std::{env, fs};

use anyhow::Context;
use clap::Parser;
use firm::Firm;
use ottla_rival::terminal::{TRANSCRIPT, read_text};
use ottla_rival::{allow_open_files, install, run, sandbox, usage};
use parking_lot::Mutex;
use plan::{Choice, Plan};
use verdict::{Finding, Verdict};

const FINDINGS: &str = "findings.tsv";

/// Plays a firm that uses all features together, and judges its data after each piece of daily work.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask company", args_override_self = true)]
struct Options {
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// How many seeds to play
    #[arg(long, value_name = "COUNT", default_value_t = NonZeroUsize::MIN)]
    seeds: NonZeroUsize,
    /// The most seeds at once; by default six for each core. A busy machine plays fewer
    #[arg(long, value_name = "COUNT")]
    jobs: Option<NonZeroUsize>,
    /// Play these events, such as add-partitions:orders,forget. The seed chooses a form that is left out
    #[arg(long, value_name = "EVENT[:FORM]", value_delimiter = ',')]
    events: Vec<Choice>,
    /// Give each form of each event, or of those in --events, a seed of its own
    #[arg(long, conflicts_with = "seeds")]
    each: bool,
    /// Play a few short seeds, for CI
    #[arg(long, conflicts_with_all = ["seeds", "events", "each"])]
    quick: bool,
    /// List the events with their forms
    #[arg(long)]
    list: bool,
    /// How long a result may take; longer on a busy machine
    #[arg(long, value_name = "SECONDS", default_value_t = 90)]
    patience: u64,
    /// Do not audit these departments, so that a known fault does not hide the next one
    #[arg(long, value_name = "DEPARTMENT", value_delimiter = ',', value_parser = departments::optional())]
    without: Vec<String>,
    /// Let a seed pass that stops with a named cause
    #[arg(long)]
    allow_stops: bool,
    /// Give all topics ottla.cross.zone=store. The clients are in the zone of node 3
    #[arg(long)]
    cross_zone: bool,
    /// Give all topics flush.messages=1, which the nodes serve through their journals
    #[arg(long)]
    flush: bool,
    /// The binary of Ottla
    #[arg(long, value_name = "FILE", default_value = "target/release/ottla")]
    ottla: PathBuf,
    /// An earlier binary: the firm begins with it, and is upgraded first, unless --events says when
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// The directory for transcripts and logs, which stay there
    #[arg(long, default_value = "target/company")]
    work: PathBuf,
    /// The directory of this seed, once the program is in its sandbox
    #[arg(long, hide = true)]
    inside: Option<PathBuf>,
}

fn main() -> anyhow::Result<ExitCode> {
    let mut options = Options::parse();
    if options.list {
        for event in events::all() {
            println!("{:<20}{}", event.name, event.about);
            if !event.forms().is_empty() {
                println!("{:<22}forms: {}", "", event.forms().join(", "));
            }
        }
        return Ok(ExitCode::SUCCESS);
    }
    for binary in options.from.iter_mut().chain([&mut options.ottla]) {
        *binary = binary.canonicalize().with_context(|| format!("no binary {}", binary.display()))?;
    }
    match &options.inside {
        Some(dir) => play_one(&options, dir).map(|()| ExitCode::SUCCESS),
        None => play_all(&options),
    }
}

fn play_all(options: &Options) -> anyhow::Result<ExitCode> {
    install::packages_unless(|| Path::new("/sbin/ip").exists(), &["iproute2"])?;
    allow_open_files(1 << 16)?;
    fs::create_dir_all(&options.work)?;
    let (run, _lock) = sandbox::claim_directory(&options.work)?;
    let (seeds, begin) = (Mutex::new(Vec::new()), Instant::now());
    sandbox::side_by_side(plan::all(options)?, options.jobs, |plan| {
        let (dir, begin) = (run.join(format!("seed-{}", plan.seed)), Instant::now());
        let findings =
            play_in_sandbox(options, &plan, &dir).unwrap_or_else(|error| vec![Finding::of_error(error)]);
        let verdict = Verdict::of(&findings);
        let mut lines = vec![format!("{verdict} in {} s: {plan}", begin.elapsed().as_secs())];
        lines.extend(findings.iter().map(|finding| format!("    {finding}")));
        if verdict >= Verdict::Stopped {
            lines.push(format!("    see {}", dir.join(TRANSCRIPT).display()));
        }
        println!("{}", lines.join("\n"));
        seeds.lock().push((plan.seed, findings));
    });
    let seeds = seeds.into_inner();
    let cpu = usage::cpu_seconds_with_children(process::id())? / seeds.len() as f64;
    println!(
        "\n{}\n{} s, and {cpu:.1} CPU seconds a seed",
        verdict::summary(&seeds),
        begin.elapsed().as_secs()
    );
    let worst = if options.allow_stops { Verdict::Stopped } else { Verdict::Refused };
    let passes = seeds.iter().all(|(_, findings)| Verdict::of(findings) <= worst);
    Ok(if passes { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn play_in_sandbox(options: &Options, plan: &Plan, dir: &Path) -> anyhow::Result<Vec<Finding>> {
    fs::create_dir(dir)?;
    let line = format!("{plan} --patience {} --ottla", options.patience);
    let mut arguments: Vec<OsString> = line.split(' ').map(Into::into).collect();
    arguments.push(options.ottla.clone().into());
    arguments.extend(options.from.iter().flat_map(|from| ["--from".into(), from.into()]));
    arguments.extend(options.cross_zone.then(|| "--cross-zone".into()));
    arguments.extend(options.flush.then(|| "--flush".into()));
    arguments.extend(options.without.iter().map(|name| format!("--without={name}").into()));
    anyhow::ensure!(sandbox::run_inside(dir, arguments, "")?, "the judge has failed in its sandbox");
    read_text(&dir.join(FINDINGS)).lines().map(Finding::from_row).collect()
}

fn play_one(options: &Options, dir: &Path) -> anyhow::Result<()> {
    sandbox::furnish()?;
    run(Command::new("ip").args(["link", "set", "lo", "up"]))?;
    fs::create_dir(terminal::HOME)?;
    env::set_current_dir(terminal::HOME)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _context = runtime.enter();
    let plan = Plan::new(options.seed, &options.events, options.from.is_some());
    let findings = match Firm::found(options, dir) {
        Ok(firm) => firm.play(&plan),
        Err(error) => vec![Finding::of_error(error)],
    };
    Ok(fs::write(dir.join(FINDINGS), findings.iter().map(Finding::row).collect::<String>())?)
}
