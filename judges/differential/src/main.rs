//! Sends the same bytes to Apache Kafka and to Ottla and compares the answers field by field.
//!
//! Two nodes run side by side: Apache Kafka 4.3.1, or 4.4.0 with `--kafka`, and ours. With `--against kafka` the other one is a second node of
//! Apache Kafka, which shows the differences between any two nodes. [`cases`] has the scripts, written in the language
//! of [`play`]. Each runs at every version of its API. Then come scripts derived from the message definitions, and
//! random requests from a seed. Answers, including closed connections, are parsed into a tree ([`answer`]), stripped of
//! values that differ between any two nodes ([`normalise`]) and [compared](compare). Another codec, in a process of its
//! own, must be able to read them as well ([`peer`]). [`explained`] lists the intended differences.
//!
//! It needs Java 25 and is never released.

mod answer;
mod cases;
mod compare;
mod connection;
mod explained;
mod finding;
mod node_pair;
mod normalise;
mod peer;
mod play;
mod report;
mod request;
mod run;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use ottla_rival::{Kafka, Machine, Pair, Product, Release};

/// Compares a node with one of Apache Kafka, request by request.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask differential")]
struct Options {
    /// The node to compare with Apache Kafka's
    #[arg(long, value_name = "kafka|ottla", default_value = "ottla")]
    against: Product,
    /// The release of Apache Kafka's node
    #[arg(long, value_name = "4.3.1|4.4.0", default_value_t)]
    kafka: Release,
    /// Fewer versions and requests, as CI runs it
    #[arg(long)]
    quick: bool,
    /// The seed of the random requests
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The number of random requests; 2000, or 300 with --quick
    #[arg(long)]
    cases: Option<u64>,
    /// Only scripts for these APIs, by name, separated by commas
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Only scripts whose names contain this
    #[arg(long)]
    script: Option<String>,
    /// Only this version of each script's API
    #[arg(long)]
    version: Option<i16>,
    /// Print every request and every answer
    #[arg(long)]
    trace: bool,
    /// Compare the texts of error messages as well
    #[arg(long)]
    texts: bool,
    /// Only list the scripts
    #[arg(long)]
    list: bool,
    /// The directory for downloads and data, which stay there
    #[arg(long, default_value = "target/differential")]
    work: PathBuf,
    /// A directory with the jars of that release and its tools, instead of downloading them
    #[arg(long)]
    libs: Option<PathBuf>,
    /// The binary of Ottla
    #[arg(long, default_value = "target/release/ottla")]
    ottla: PathBuf,
    /// The binary of the other codec
    #[arg(long, default_value = "target/debug/ottla-peer")]
    peer: PathBuf,
}

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    if options.list {
        cases::all().for_each(|script| println!("{:<24} {}", script.walks.to_string(), script.name));
        return Ok(ExitCode::SUCCESS);
    }
    let ottla = match options.against {
        Product::Kafka => options.ottla.clone(),
        Product::Ottla => canonical(&options.ottla)?,
    };
    let peer = canonical(&options.peer)?;
    let kafka = Kafka::prepare_release(options.kafka, &options.work, options.libs.as_deref(), None)?;
    let pair = Pair { kafka, ottla, machine: Machine::Quick };
    let holds = run::run(&options, &pair, &peer)?;
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn canonical(binary: &Path) -> anyhow::Result<PathBuf> {
    binary.canonicalize().with_context(|| format!("there is no binary {}", binary.display()))
}
