//! Compares how Apache Kafka and Ottla write, read and repair data directories.
//!
//! There are six parts, which run in this order: `data` has a node of Apache Kafka write two directories, one with a
//! clean shutdown and one killed under load. `written` has our log write a third, which Kafka's loader and `dump-log`
//! check. `dump` compares the output of `ottla dump-log` and Kafka's own for every file. `recovery` opens copies of all
//! three, intact and damaged, with both loaders, and compares the results byte by byte. `takeover` starts Kafka's node
//! on a directory that our log manager has recovered. `compaction` runs both cleaners on the third. Start at [`Part`].
//!
//! It downloads Kafka by Maven and needs Java 25. It is never part of the product.

mod compaction;
mod compare;
mod damage;
mod data;
mod dump;
mod load;
mod node;
mod recovery;
mod takeover;
mod written;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::{Parser, ValueEnum};
use ottla_rival::Kafka;

/// The folder with our Java sources and settings.
const JAVA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/java");

/// Compares data directories with Apache Kafka.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask oracle")]
struct Options {
    /// The parts to run; all by default
    parts: Vec<Part>,
    /// The directory for downloads and data, which stay there
    #[arg(long, default_value = "target/oracle")]
    work: PathBuf,
    /// A directory with the jars of Apache Kafka 4.3.1 and its tools, instead of downloading them
    #[arg(long)]
    libs: Option<PathBuf>,
    /// The binary of Ottla
    #[arg(long, default_value = "target/release/ottla")]
    ottla: PathBuf,
}

/// A part of the comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// A node of Apache Kafka writes two data directories
    Data,
    /// Our log writes a third one, which Apache Kafka checks
    Written,
    /// dump-log of both on each file
    Dump,
    /// Both loaders on copies of the directories, some damaged
    Recovery,
    /// Kafka's node on the second directory, recovered by our log manager
    Takeover,
    /// Both cleaners on copies of the third directory
    Compaction,
}

const ALL: [Part; 6] =
    [Part::Data, Part::Written, Part::Dump, Part::Recovery, Part::Takeover, Part::Compaction];

fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    let kafka = Kafka::prepare(&options.work, options.libs.as_deref(), Some(Path::new(JAVA)))?;
    let parts = if options.parts.is_empty() { &ALL[..] } else { &options.parts };
    for part in parts {
        let start = Instant::now();
        match part {
            Part::Data => data::write(&kafka)?,
            Part::Written => written::judge(&kafka)?,
            Part::Dump => dump::compare(&kafka, &options.ottla)?,
            Part::Recovery => recovery::compare(&kafka)?,
            Part::Takeover => takeover::compare(&kafka)?,
            Part::Compaction => compaction::compare(&kafka)?,
        }
        eprintln!("{part:?} took {:.1} s", start.elapsed().as_secs_f64());
    }
    Ok(())
}
