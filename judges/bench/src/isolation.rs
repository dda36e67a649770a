//! Measures whether work for some partitions stays their problem: what other producers notice of a slow file and of new
//! partitions, how the work of a change grows with its size, and what a new node does to a cluster.

mod bystanders;
mod growth;
mod join;
mod slow_file;

use clap::{Args, ValueEnum, value_parser};
use ottla_rival::{Product, allow_open_files};

use crate::clients::Clients;
use crate::turns::Turns;

/// Options for measuring isolation.
#[derive(Debug, Args)]
pub struct IsolationOptions {
    /// The parts that run
    #[arg(long, value_delimiter = ',', default_value = "rest,slow-file,new-partitions,bulk,growth,join")]
    parts: Vec<Part>,
    /// Percent of the usual numbers of partitions and topics
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u16).range(1..))]
    scale: u16,
    /// Seconds of each measurement at rest and beside the slow file
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// Seconds for which the producers warm Kafka
    #[arg(long, default_value_t = 30)]
    warm_up: u64,
    #[command(flatten)]
    turns: Turns,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// The latency of producers on a node that does nothing else
    Rest,
    /// The same beside clients of a file that takes 500 ms for each read or write; needs strace
    SlowFile,
    /// The same while 1,500 partitions are created and get a record each
    NewPartitions,
    /// The same while a consumer reads 800 MB from the disk, and while they move to another broker and back
    Bulk,
    /// Ottla's work to create, move and delete 300 and 3,000 partitions, and as many topics
    Growth,
    /// A fourth node joins three of Ottla with 5,000 partitions, and leaves again
    Join,
}

impl IsolationOptions {
    fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    fn scaled(&self, usual: usize) -> usize {
        (usual * usize::from(self.scale)).div_ceil(100)
    }
}

/// Measures the parts and prints their figures.
pub fn run(options: &IsolationOptions) -> anyhow::Result<()> {
    if options.has(Part::SlowFile) {
        slow_file::require_strace()?;
    }
    let pair =
        options.turns.products.pair_with(Some(concat!(env!("CARGO_MANIFEST_DIR"), "/java").as_ref()))?;
    // A node keeps several files of each partition open.
    allow_open_files(options.scaled(join::PARTITIONS) * 8 + 2000)?;
    let clients = Clients::build(&pair.kafka.work)?;
    println!("# isolation: {} rounds", options.turns.rounds);
    if [Part::Rest, Part::SlowFile, Part::NewPartitions, Part::Bulk].into_iter().any(|part| options.has(part))
    {
        bystanders::measure(options, &pair, &clients)?;
    }
    let has_ottla = options.turns.measured_products().any(|product| product == Product::Ottla);
    if has_ottla && options.has(Part::Growth) {
        growth::measure(options, &pair, &clients)?;
    }
    if has_ottla && options.has(Part::Join) {
        join::measure(options, &pair, &clients)?;
    }
    Ok(())
}
