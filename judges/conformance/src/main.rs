//! Runs other projects' clients and Kafka's own tools against a new node on this machine.
//!
//! All tests are in one table, [`SCENARIOS`](scenarios::SCENARIOS), with one file each, and run as [jobs].
//! A scenario must pass on Apache Kafka 4.3.1 first
//! (`--against kafka`): if it fails there, it is wrong. A [`TestBed`](test_bed::TestBed) has the clients, installed from their registries.
//! They connect to a [`Node`](ottla_rival::Node), and a [`Report`](report::Report) collects the results of the checks. Anything missing
//! on the machine is a failure, never a reason to skip a test.
//!
//! Some scenarios are [suites]: other projects' tests of their own clients, or of Apache Kafka itself. They come from
//! public registries. This repository only lists the tests, which of them pass, and what is missing for the others.
//!
//! It needs Java 25, Maven, Python 3, Debian's `apt-get`, Node.js with npm, and Go. It is never part of the product.

mod browser;
mod clients;
mod forwarder;
mod gaps;
mod http;
mod jobs;
mod load;
mod random;
mod raw;
mod registry;
mod report;
mod scenarios;
mod schedule;
mod slice;
mod sql_server;
mod suites;
mod summary;
mod test_bed;
mod toolbox;
mod transcript;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{self, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::ensure;
use clap::Parser;
use ottla_rival::{Product, Release, process, usage};
use schedule::{Entry, Selection};

/// The exit status of a run in which nothing has failed, but a selected scenario could not run. The long run records it as "not run".
const NOT_RUN: u8 = 77;

/// Runs real clients against a real node.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask conformance")]
struct Options {
    #[command(flatten)]
    selection: Selection,
    /// Run this many scenarios at once, each in namespaces of its own, and print only the output of those that fail
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Kill a scenario after this time; by default 8 hours, or 20 minutes with --quick
    #[arg(long, value_name = "SECONDS", requires = "jobs")]
    limit: Option<u64>,
    /// Only install the clients that the scenarios share
    #[arg(long)]
    prepare: bool,
    /// The scenario of this child process
    #[arg(long, hide = true)]
    child: Option<String>,
    /// The product to test
    #[arg(long, value_name = "kafka|ottla", default_value = "ottla")]
    against: Product,
    /// The release of Apache Kafka's tools, clients, tests and nodes
    #[arg(long, value_name = "4.3.1|4.4.0", default_value_t)]
    kafka: Release,
    /// Run only the quick parts
    #[arg(long)]
    quick: bool,
    /// Run only the tests of suites, or the parts of a scenario, whose names contain this
    #[arg(long, value_name = "PART OF A NAME")]
    test: Option<String>,
    /// Run only this share of the parts or tests, such as 2/5 for the second of five
    #[arg(long, value_name = "NUMBER/COUNT", default_value = "1/1")]
    slice: slice::Slice,
    /// The seed of random scenarios, or the first of several
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// How many seeds the scenarios `copy`, `warehouses` and `platform` run
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// How many rounds of kills the scenarios `tiered-faults`, `balancing`, `failover`, `mixed`, `crash`, `compaction` and `transactions` have
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    rounds: Option<u64>,
    /// Run the tests of suites as well that are listed as absent or untried, to find those that pass
    #[arg(long)]
    absent: bool,
    /// A checkout of Karapace, for its tests of REST proxies; by default the variable KARAPACE
    #[arg(long, value_name = "DIR")]
    karapace: Option<PathBuf>,
    /// Only list the scenarios, and when each runs
    #[arg(long)]
    list: bool,
    /// Record the output of Apache Kafka's tools instead of comparing it with the transcripts
    #[arg(long)]
    record: bool,
    /// For `released-programs`: records the results of this commit, and adds it to the releases.
    #[arg(long, value_name = "COMMIT")]
    record_release: Option<String>,
    /// The directory for downloads and data, which stay there
    #[arg(long, default_value = "target/conformance")]
    work: PathBuf,
    /// A directory with the jars of that release and its tools, instead of downloading them
    #[arg(long)]
    libs: Option<PathBuf>,
    /// The binary of Ottla
    #[arg(long, default_value = "target/release/ottla")]
    ottla: PathBuf,
}

fn main() -> anyhow::Result<ExitCode> {
    let mut options = Options::parse();
    options.work = path::absolute(&options.work)?;
    options.karapace = options.karapace.or_else(|| std::env::var_os("KARAPACE").map(PathBuf::from));
    if let Some(name) = &options.child {
        jobs::run_as_child(&options, schedule::find(name)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let entries = options.selection.entries()?;
    if options.list {
        for Entry { scenario, when, .. } in entries {
            println!("{:<15} {:<24} {}", scenario.name, when.label(), scenario.about);
        }
    } else if options.prepare {
        test_bed::install(&options, &entries)?;
    } else {
        return run(&options, &entries);
    }
    Ok(ExitCode::SUCCESS)
}

fn run(options: &Options, entries: &[&Entry]) -> anyhow::Result<ExitCode> {
    let is_ottla = options.against == Product::Ottla;
    ensure!(!(options.record && is_ottla), "only Apache Kafka's own words are written down");
    ensure!(!is_ottla || options.ottla.exists(), "there is no binary {}", options.ottla.display());
    ensure!(
        options.jobs.is_none() || fs::metadata("/proc/self")?.uid() == 0,
        "--jobs needs root, to create namespaces"
    );

    let start = Instant::now();
    let cpu_seconds = || usage::cpu_seconds_with_children(std::process::id());
    test_bed::install(options, entries)?;
    let (install_wall, install_cpu) = (start.elapsed().as_secs(), cpu_seconds()?);
    let mut rows = jobs::run_all(options, entries)?;
    summary::print(&mut rows);
    println!("shared installs: {install_wall} s, {install_cpu:.0} CPU s");
    println!("in all: {} s, {:.0} CPU s", start.elapsed().as_secs(), cpu_seconds()?);

    // A scenario that was asked for must run, unless --against or --test leaves it no check.
    let must_all_run = !options.selection.is_all() && is_ottla && options.test.is_none();
    let ran = rows.iter().filter(|row| row.summary.has_run()).count();
    let ran_min = if must_all_run { rows.len() } else { 1 };
    let passed: usize = rows.iter().map(|row| row.summary.passed).sum();
    let failed: usize = rows.iter().map(|row| row.summary.failed).sum();
    println!("{passed} passed, {failed} failed");

    Ok(match (failed, ran >= ran_min) {
        (0, true) => ExitCode::SUCCESS,
        (0, false) => ExitCode::from(NOT_RUN),
        _ => ExitCode::FAILURE,
    })
}
