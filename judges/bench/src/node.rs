//! Compares a node with Apache Kafka's, by Kafka's own performance tests.
//!
//! The kernel counts the CPU seconds of the node for each GB of records, and its memory. Rates and latencies are those
//! that the tests print. Their client runs on the same machine and may be the bottleneck. The nodes take turns.

mod encrypted;
pub(crate) mod load;
mod start;

use clap::Args;

use self::encrypted::Encrypted;
use self::load::EntryPoint;
use crate::figures::Figures;
use crate::turns::Turns;

/// Options for measuring nodes.
#[derive(Debug, Args)]
pub struct NodeOptions {
    /// MiB of records in each load
    #[arg(long, default_value_t = 500)]
    mib: u64,
    /// How often the start of each node is measured
    #[arg(long, default_value_t = 5)]
    starts: u32,
    /// Repeat the loads over TLS
    #[arg(long)]
    tls: bool,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both nodes and prints figures and ratios.
pub fn run(options: &NodeOptions) -> anyhow::Result<()> {
    let turns = &options.turns;
    let pair = turns.products.pair()?;
    println!(
        "# node: {} rounds of {} MiB by Kafka's performance tests, {} starts",
        turns.rounds, options.mib, options.starts
    );
    let mut figures = Figures::default();
    for _ in 0..options.starts {
        for product in turns.measured_products() {
            start::measure(&pair, product, &mut figures)?;
        }
    }
    let encrypted = if options.tls { Some(Encrypted::new(&pair)?) } else { None };
    let settings = encrypted.as_ref().map(Encrypted::settings).unwrap_or_default();
    let settings: Vec<(&str, &str)> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
    turns.take(&pair, &settings, |node, product| {
        load::measure(&pair, node, product, &EntryPoint::plain(node), options.mib, &mut figures)?;
        match &encrypted {
            Some(encrypted) => {
                load::measure(&pair, node, product, &encrypted.entry_point(), options.mib, &mut figures)
            }
            None => Ok(()),
        }
    })?;
    figures.print();
    Ok(())
}
