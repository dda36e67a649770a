//! `ottla-sim`: runs simulations from the command line.

use std::fmt::Debug;
use std::process::ExitCode;
use std::thread::available_parallelism;
use std::time::Instant;

use clap::{Parser, Subcommand};
use ottla_sim::group::{self, run_operations};
use ottla_sim::txn::{self, run_events, trace_world};
use ottla_sim::{
    balance, cluster, compaction, erasure, journal, log, remote, repair, replicas, residency, share, zones,
};

/// Runs Ottla's real code in a simulated environment, from one seed
#[derive(Debug, Parser)]
#[command(name = "ottla-sim", version)]
struct Cli {
    #[command(subcommand)]
    simulation: Simulation,
}

#[derive(Debug, Subcommand)]
enum Simulation {
    /// Plans that drain and balance random clusters, with brokers that stop and runs that are killed
    Balance(RoundOptions<balance::Plant>),
    /// The controller and the planner with topics that must stay in their regions
    Residency(RoundOptions<residency::Plant>),
    /// The log of one partition, with crashes and disk faults
    Log(RoundOptions<log::Plant>),
    /// A log that the cleaner compacts, with crashes and disk faults
    Compaction(RoundOptions<compaction::Plant>),
    /// An erasure of records, with a crash at each change of the disk
    Erasure(RoundOptions<erasure::Plant>),
    /// Three brokers whose files are damaged, and whose machines lose power
    Repair(RoundOptions<repair::Plant>),
    /// Logs that are flushed through a journal, with a crash at each change of the disk
    Journal(RoundOptions<journal::Plant>),
    /// The groups of one coordinator, with clients that join, leave and hang, and writes that fail
    Group(GroupOptions),
    /// Transactions, with lost, late and repeated requests, and a node that crashes
    Txn(TxnOptions),
    /// The quorum of controllers, with crashes, cut links and changing voters
    Cluster(RoundOptions<cluster::Plant>),
    /// Leaders and followers of a partition, with brokers that crash and a slow controller
    Replicas(RoundOptions<replicas::Plant>),
    /// Tiered storage, with crashes, stale leaders and a store that fails
    Remote(RoundOptions<remote::Plant>),
    /// Entries, a leader and followers, with a store that is slow, and loses and damages objects
    Zones(RoundOptions<zones::Plant>),
    /// A share group, with slow and crashing members, changing leaders and state that cannot be stored
    Share(RoundOptions<share::Plant>),
}

#[derive(Debug, clap::Args)]
struct TxnOptions {
    /// Seed of the first world; each later world takes the next
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of events
    #[arg(long, default_value_t = 100_000)]
    events: u64,
    /// A bug to plant: the run must find it
    #[arg(long, value_parser = parse_plant::<txn::Plant>)]
    plant: Option<txn::Plant>,
    /// Print what happens in the first world, and run no other
    #[arg(long)]
    trace: bool,
}

#[derive(Debug, clap::Args)]
struct GroupOptions {
    /// Seed of the run
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of operations
    #[arg(long, default_value_t = 100_000)]
    operations: u64,
    /// A bug to plant: the run must find it
    #[arg(long, value_parser = parse_plant::<group::Plant>)]
    plant: Option<group::Plant>,
}

#[derive(Debug, clap::Args)]
struct RoundOptions<P: Planted> {
    /// Seed of the first round; each later round takes the next
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of rounds
    #[arg(long, default_value_t = 1000)]
    rounds: u64,
    /// Number of threads; one for each core if not given
    #[arg(long)]
    threads: Option<usize>,
    /// A bug to plant: the run must find it
    #[arg(long, value_parser = parse_plant::<P>)]
    plant: Option<P>,
    /// Print what happens in the first round, and run no other
    #[arg(long)]
    trace: bool,
}

/// The bugs that can be planted in a simulation, by name.
trait Planted: Copy + Debug + Send + Sync + 'static {
    fn all() -> Vec<Self>;
    fn name(self) -> &'static str;
}

macro_rules! planted {
    ($($simulation:ident),+) => {$(
        impl Planted for $simulation::Plant {
            fn all() -> Vec<Self> {
                Self::ALL.to_vec()
            }

            fn name(self) -> &'static str {
                self.name()
            }
        }
    )+};
}

planted!(
    balance, cluster, compaction, erasure, group, journal, log, remote, repair, replicas, residency, share,
    txn, zones
);

fn parse_plant<P: Planted>(name: &str) -> Result<P, String> {
    let plants = P::all();
    let known = || plants.iter().map(|plant| plant.name()).collect::<Vec<_>>().join(", ");
    plants.iter().find(|plant| plant.name() == name).copied().ok_or_else(|| format!("known are {}", known()))
}

fn main() -> ExitCode {
    match Cli::parse().simulation {
        Simulation::Residency(options) if options.trace => {
            trace(options.seed, residency::trace_round(options.seed, options.plant))
        }
        Simulation::Residency(options) => run("residency", &options, residency::run_rounds),
        Simulation::Balance(options) if options.trace => {
            trace(options.seed, balance::trace_round(options.seed, options.plant))
        }
        Simulation::Balance(options) => run("balance", &options, balance::run_rounds),
        Simulation::Log(options) if options.trace => {
            trace(options.seed, log::trace_round(options.seed, options.plant))
        }
        Simulation::Log(options) => run("log", &options, log::run_rounds),
        Simulation::Compaction(options) if options.trace => {
            trace(options.seed, compaction::trace_round(options.seed, options.plant))
        }
        Simulation::Compaction(options) => run("compaction", &options, compaction::run_rounds),
        Simulation::Erasure(options) if options.trace => {
            trace(options.seed, erasure::trace_round(options.seed, options.plant))
        }
        Simulation::Erasure(options) => run("erasure", &options, erasure::run_rounds),
        Simulation::Repair(options) if options.trace => {
            trace(options.seed, repair::trace_round(options.seed, options.plant))
        }
        Simulation::Repair(options) => run("repair", &options, repair::run_rounds),
        Simulation::Journal(options) if options.trace => {
            trace(options.seed, journal::trace_round(options.seed, options.plant))
        }
        Simulation::Journal(options) => run("journal", &options, journal::run_rounds),
        Simulation::Cluster(options) if options.trace => {
            trace(options.seed, cluster::trace_round(options.seed, options.plant))
        }
        Simulation::Cluster(options) => run("cluster", &options, cluster::run_rounds),
        Simulation::Replicas(options) if options.trace => {
            trace(options.seed, replicas::trace_round(options.seed, options.plant))
        }
        Simulation::Replicas(options) => run("replicas", &options, replicas::run_rounds),
        Simulation::Remote(options) if options.trace => {
            trace(options.seed, remote::trace_round(options.seed, options.plant))
        }
        Simulation::Remote(options) => run("remote", &options, remote::run_rounds),
        Simulation::Share(options) if options.trace => {
            trace(options.seed, share::trace_round(options.seed, options.plant))
        }
        Simulation::Share(options) => run("share", &options, share::run_rounds),
        Simulation::Zones(options) if options.trace => {
            trace(options.seed, zones::trace_round(options.seed, options.plant))
        }
        Simulation::Zones(options) => run("zones", &options, zones::run_rounds),
        Simulation::Group(options) => run_group(&options),
        Simulation::Txn(options) => run_txn(&options),
    }
}

fn run_txn(options: &TxnOptions) -> ExitCode {
    let start = Instant::now();
    let result = match options.trace {
        true => {
            let (result, trace) = trace_world(options.seed, options.events, options.plant);
            trace.iter().for_each(|line| println!("{line}"));
            result
        }
        false => run_events(options.seed, options.events, options.plant),
    };
    match result {
        Ok(stats) => {
            println!("{} events in {:.1} s", options.events, start.elapsed().as_secs_f64());
            println!("{stats:?}");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{failure}");
            let (seed, events) = (failure.seed, failure.event + 1);
            println!("again: cargo xtask sim txn --trace --seed {seed} --events {events}");
            ExitCode::FAILURE
        }
    }
}

fn run_group(options: &GroupOptions) -> ExitCode {
    let start = Instant::now();
    match run_operations(options.seed, options.operations, options.plant) {
        Ok(stats) => {
            println!("{} operations in {:.1} s", options.operations, start.elapsed().as_secs_f64());
            println!("{stats:?}");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{failure}");
            println!(
                "again: cargo xtask sim group --seed {} --operations {}",
                failure.seed,
                failure.operation + 1
            );
            ExitCode::FAILURE
        }
    }
}

fn trace<S: Debug>(seed: u64, (result, trace): (Result<S, String>, Vec<String>)) -> ExitCode {
    trace.iter().for_each(|line| println!("{line}"));
    match result {
        Ok(stats) => {
            println!("seed {seed}: {stats:?}");
            ExitCode::SUCCESS
        }
        Err(what) => {
            println!("seed {seed}: {what}");
            ExitCode::FAILURE
        }
    }
}

/// Arguments: first seed, number of rounds, number of threads, planted bug.
type RunRounds<P, S> = fn(u64, u64, usize, Option<P>) -> Result<S, Box<log::RoundFailure>>;

fn run<P: Planted, S: Debug>(name: &str, options: &RoundOptions<P>, run_rounds: RunRounds<P, S>) -> ExitCode {
    let threads = options.threads.unwrap_or_else(|| available_parallelism().map_or(1, usize::from));
    let start = Instant::now();
    let result = run_rounds(options.seed, options.rounds, threads, options.plant);
    let seconds = start.elapsed().as_secs_f64();
    match result {
        Ok(stats) => {
            let per_second = options.rounds as f64 / seconds;
            println!(
                "{} rounds in {seconds:.1} s on {threads} threads, {per_second:.0} a second",
                options.rounds
            );
            println!("{stats:?}");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{failure}");
            println!("again: cargo xtask sim {name} --trace --seed {}", failure.seed);
            ExitCode::FAILURE
        }
    }
}
