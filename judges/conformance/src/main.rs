//! Runs other projects' clients and Kafka's own tools against a new node on this machine.
//!
//! All tests are in one table, [`SCENARIOS`], with one file each. A scenario must pass on Apache Kafka 4.3.1 first
//! (`--against kafka`): if it fails there, it is wrong. A [`TestBed`] has the clients, installed from their registries.
//! They connect to a [`Node`](ottla_rival::Node), and a [`Report`] collects the results of the checks. Anything missing
//! on the machine is a failure, never a reason to skip a test.
//!
//! Some scenarios are [suites]: other projects' tests of their own clients, or of Apache Kafka itself. They come from
//! public registries. This repository only lists the tests, which of them pass, and what is missing for the others.
//!
//! It needs Java 17, Maven, Python 3, Debian's `apt-get`, Node.js with npm, and Go. It is never part of the product.

mod browser;
mod clients;
mod forwarder;
mod gaps;
mod http;
mod load;
mod random;
mod raw;
mod registry;
mod report;
mod scenarios;
mod sql_server;
mod suites;
mod test_bed;
mod toolbox;
mod transcript;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Parser;
use ottla_rival::{Product, Release, files, process};
use report::Report;
use scenarios::{SCENARIOS, SLOW};
use test_bed::TestBed;

/// With less free disk, scenarios would fail or hang for causes that mislead.
const FREE_MIB_MIN: u64 = 500;

/// Runs real clients against a real node.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask conformance")]
struct Options {
    /// The scenarios to run; all by default
    scenarios: Vec<String>,
    /// The product to test
    #[arg(long, value_name = "kafka|ottla", default_value = "ottla")]
    against: Product,
    /// The release of Apache Kafka's tools, clients, tests and nodes
    #[arg(long, value_name = "4.3.1|4.4.0", default_value_t)]
    kafka: Release,
    /// Run only the quick parts, as CI does
    #[arg(long)]
    quick: bool,
    /// Run only the tests of suites, or the parts of a scenario, whose names contain this
    #[arg(long, value_name = "PART OF A NAME")]
    test: Option<String>,
    /// The seed of the scenarios `copy`, `warehouses`, `platform` and `questions`, or the first of several
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// How many seeds the scenarios `copy`, `warehouses` and `platform` run
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// How many rounds of kills the scenario `tiered-faults` has
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    rounds: Option<u64>,
    /// Run the tests of suites as well that are listed as failing, to find those that pass
    #[arg(long)]
    absent: bool,
    /// A checkout of Karapace, for its tests of REST proxies
    #[arg(long, value_name = "DIR")]
    karapace: Option<PathBuf>,
    /// Only list the scenarios
    #[arg(long)]
    list: bool,
    /// Record the output of Apache Kafka's tools instead of comparing it with the transcripts
    #[arg(long)]
    record: bool,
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
    let options = Options::parse();
    if options.list {
        SCENARIOS.iter().for_each(|scenario| println!("{:<12} {}", scenario.name, scenario.about));
        return Ok(ExitCode::SUCCESS);
    }
    for name in &options.scenarios {
        ensure!(
            SCENARIOS.iter().any(|scenario| scenario.name == name),
            "no scenario is called {name}; see --list"
        );
    }
    ensure!(
        !options.record || options.against == Product::Kafka,
        "only Apache Kafka's own words are written down"
    );

    let bed = TestBed::prepare(&options)?;
    let mut report = Report::default();
    for scenario in SCENARIOS {
        let is_default = !(options.quick && SLOW.contains(&scenario.name));
        let is_wanted_unnamed = options.scenarios.is_empty() && is_default;
        if is_wanted_unnamed || options.scenarios.iter().any(|name| name == scenario.name) {
            let free = files::free_mib(bed.work())?;
            ensure!(
                free >= FREE_MIB_MIN,
                "the disk of {} is nearly full: {free} MiB are free",
                bed.work().display()
            );
            report.scenario(scenario, &bed);
        }
    }
    report.print();
    Ok(if report.all_hold() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
