//! Strikes a cluster of three real nodes while clients use it, and judges what became of their records.
//!
//! A seed makes a [`plan`] of blows. In a [`sandbox`], a [`run`] starts a [`cluster`] whose nodes each have a [`network`]
//! namespace, a [`disk`] and a clock of their own, and a [`load`]. Each [`round`] strikes one node and waits until the cluster
//! has recovered. Clients tell the [`history`] what they sent and read. At the end the [`verdict`] reads the topics, and the
//! [`checker`], which has no IO, compares them with the history. A [`table`] shows each blow's longest [`silence`].
//!
//! With `--pairs`, it plays [`pairs`] of faults instead, and judges the advice for their repair. With `--damage`, it applies
//! file [`damage`] and power cuts, and checks that the replicas repair themselves.
//!
//! It needs root, Java 25, Maven, Python 3, `cc` and Debian's `apt-get`. It is never part of the product.

mod checker;
mod cluster;
mod connection;
mod damage;
mod disk;
mod history;
mod install;
mod load;
mod network;
mod node;
mod pairs;
mod plan;
mod recorder;
mod round;
mod run;
mod sandbox;
mod silence;
mod table;
mod verdict;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use install::Installed;
use ottla_rival::Product;
use plan::{Blow, Round};

/// Kills, hangs and cuts off the nodes of a loaded cluster, and judges the records.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask chaos")]
struct Options {
    /// How many rounds Ottla plays; by default one for each kind of blow
    #[arg(long, value_name = "COUNT")]
    rounds: Option<usize>,
    /// The seed that chooses blows and victims; with --pairs or --damage, that of the first pair or round
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// The kinds of blows; all by default
    #[arg(long, value_name = "BLOW", value_delimiter = ',')]
    blows: Vec<Blow>,
    /// With kafka, Apache Kafka plays the same rounds after Ottla, and the table shows both
    #[arg(long, value_name = "kafka|ottla", default_value = "ottla")]
    against: Product,
    /// How many rounds Apache Kafka plays; by default as many as Ottla
    #[arg(long, value_name = "COUNT", requires = "against")]
    kafka_rounds: Option<usize>,
    /// Let each blow last at least this long; 40 shows how long default clients wait for a hung node
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    hold: u64,
    /// Play a few short rounds
    #[arg(long, conflicts_with = "blows")]
    quick: bool,
    /// Give Ottla's nodes a zone each, and all topics ottla.cross.zone=store. The clients are in the zone of node 3
    #[arg(long)]
    cross_zone: bool,
    /// Give all topics flush.messages=1, which Ottla serves through its journal
    #[arg(long)]
    flush: bool,
    /// Run this many rounds of file damage and power cuts, and check that the replicas repair themselves
    #[arg(long, value_name = "ROUNDS")]
    #[arg(conflicts_with_all = ["rounds", "blows", "against", "hold", "quick", "cross_zone", "pairs", "pair"])]
    damage: Option<NonZeroUsize>,
    #[command(flatten)]
    pairs: pairs::Options,
    /// The directory for downloads, logs and histories, which stay there
    #[arg(long, default_value = "target/chaos")]
    work: PathBuf,
    /// The binary of Ottla
    #[arg(long, value_name = "FILE", default_value = "target/release/ottla")]
    ottla: PathBuf,
    /// The directory of this run, once the program is in its sandbox
    #[arg(long, hide = true)]
    inside: Option<PathBuf>,
}

impl Options {
    /// The products in the order in which they play, each with its rounds.
    fn plans(&self) -> Vec<(Product, Vec<Round>)> {
        let blows = match (self.quick, self.blows.is_empty()) {
            (true, _) => Blow::QUICK,
            (false, true) => clap::ValueEnum::value_variants(),
            (false, false) => &self.blows[..],
        };
        let rounds = self.rounds.unwrap_or(blows.len());
        let kafka_rounds =
            if self.against == Product::Kafka { self.kafka_rounds.unwrap_or(rounds) } else { 0 };
        let counts = [(Product::Ottla, rounds), (Product::Kafka, kafka_rounds)].into_iter();
        let playing = counts.filter(|(_, count)| *count > 0);
        playing.map(|(product, count)| (product, plan::rounds(self.seed, blows, count))).collect()
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    options.ottla.metadata().with_context(|| format!("no binary {}", options.ottla.display()))?;
    let is_right = match &options.inside {
        Some(dir) if options.pairs.is_chosen() => pairs::play_one(&options, dir)?,
        None if options.pairs.is_chosen() => pairs::play_all(&options)?,
        Some(dir) if options.damage.is_some() => damage::run_rounds(&options, dir)?,
        None if options.damage.is_some() => damage::run_in_sandbox(&options)?,
        Some(dir) => play(&options, dir)?,
        None => {
            let upgrades = |(product, rounds): &(Product, Vec<Round>)| {
                *product == Product::Ottla && plan::has_upgrade(rounds)
            };
            let installed = Installed::at(&options.work)?;
            installed.complete()?;
            if options.plans().iter().any(upgrades) {
                installed.build_former()?;
            }
            run_and_keep_failure(&options)?
        }
    };
    Ok(if is_right { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs this program again in a sandbox, and returns whether it has passed. The next run would delete the files of a failure.
fn run_and_keep_failure(options: &Options) -> anyhow::Result<bool> {
    let (dir, _lock) = sandbox::claim_directory(&options.work)?;
    if sandbox::run_inside(&dir, std::env::args_os().skip(1))? {
        return Ok(true);
    }

    let kept = dir.with_file_name(format!("run-of-seed-{}-{}", options.seed, std::process::id()));
    std::fs::rename(dir, &kept)?;
    println!("the files of this failed run were moved to {}", kept.display());
    Ok(false)
}

/// Plays all plans, and returns whether Ottla was without a fault. Those of Apache Kafka are only printed.
fn play(options: &Options, dir: &Path) -> anyhow::Result<bool> {
    sandbox::furnish()?;
    let mut outcomes = Vec::new();
    for (product, rounds) in options.plans() {
        println!("== {product}: {} rounds of seed {}", rounds.len(), options.seed);
        outcomes.push(run::play(options, &dir.join(product.to_string()), product, &rounds)?);
    }
    println!("\n{}", table::of(&outcomes));
    for outcome in &outcomes {
        println!("{}: {} rounds, {} faults", outcome.product, outcome.rounds.len(), outcome.faults.len());
    }
    println!("logs and histories are in {}", dir.display());
    Ok(outcomes.iter().all(|outcome| outcome.product == Product::Kafka || outcome.faults.is_empty()))
}
