//! Compares our log cleaner with Apache Kafka's, on the same logs.
//!
//! Each cleans several copies of a log one after the other, as a node would that has been running for a while, and the
//! median counts. Only the cleaning itself is timed, with the default settings of a node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::Args;
use ottla_io::{Disk, RealDisk};
use ottla_record::Codec;
use ottla_rival::files::{copy, renew};
use ottla_rival::{Kafka, Product};

use crate::benches::log_compaction::{IO_BUFFER_LEN, MAP_LEN, NOW, clean, fill, open};
use crate::figures::{Better, Figures};

/// The Java program that runs Kafka's cleaner. The oracle uses it as well.
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../oracle/java");

/// Options for measuring compaction.
#[derive(Debug, Args)]
pub struct CompactionOptions {
    /// MiB of records in a log before compression
    #[arg(long, default_value_t = 128)]
    mib: usize,
    /// Copies of each log
    #[arg(long, default_value_t = 5)]
    copies: u32,
    /// The directory for downloads and data, which stay there
    #[arg(long, default_value = "target/bench-compaction")]
    work: PathBuf,
    /// A directory with the jars of Apache Kafka 4.3.1, instead of downloading them
    #[arg(long)]
    libs: Option<PathBuf>,
}

/// Measures both cleaners and prints figures and ratios.
pub fn run(options: &CompactionOptions) -> anyhow::Result<()> {
    let kafka = Kafka::prepare(&options.work, options.libs.as_deref(), Some(Path::new(SOURCES)))?;
    println!("# compaction: {} copies of logs of {} MiB", options.copies, options.mib);
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    let mut figures = Figures::default();
    for (name, distinct_one_in, codec) in [
        ("1 in 10 records kept", 10, Codec::None),
        ("all records kept", 1, Codec::None),
        ("1 in 10 records kept, lz4", 10, Codec::Lz4),
        ("1 in 10 records kept, zstd", 10, Codec::Zstd),
    ] {
        eprintln!("{name}");
        let (ours, theirs) = (kafka.work.join("ottla"), kafka.work.join("kafka"));
        renew(&ours)?;
        let first = ours.join("topic-0");
        let mut log = open(&disk, &first)?;
        fill(&mut log, distinct_one_in, codec, options.mib << 20)?;
        let mib = log.size() as f64 / f64::from(1 << 20);
        log.close(NOW)?;
        for number in 1..options.copies {
            copy(&first, &ours.join(format!("topic-{number}")))?;
        }
        copy(&ours, &theirs)?;
        let mut note = |product, seconds| figures.note(product, name, "MiB/s", Better::More, mib / seconds);
        clean_as_kafka(&kafka, &theirs)?.into_iter().for_each(|seconds| note(Product::Kafka, seconds));
        for number in 0..options.copies {
            let cleaned = clean(open(&disk, &ours.join(format!("topic-{number}")))?)?;
            note(Product::Ottla, cleaned.nanos / 1e9);
        }
        renew(&ours)?;
        renew(&theirs)?;
    }
    figures.print();
    Ok(())
}

/// Runs Kafka's cleaner on all logs of a directory and returns the seconds that each took.
fn clean_as_kafka(kafka: &Kafka, data_dir: &Path) -> anyhow::Result<Vec<f64>> {
    let mut java = kafka.java_as_shipped(&["-Xmx1G"]);
    java.arg("Compact").arg(data_dir).arg(MAP_LEN.to_string()).arg(IO_BUFFER_LEN.to_string());
    let said = java.arg("cleanup.policy=compact").arg(NOW.0.to_string()).output()?;
    ensure!(said.status.success(), "Kafka's cleaner failed: {}", String::from_utf8_lossy(&said.stderr));
    let text = String::from_utf8(said.stdout)?;
    let nanos = text.lines().filter_map(|line| line.strip_prefix("cleaned in "));
    nanos.map(|nanos| Ok(nanos.parse::<f64>().context("nanoseconds")? / 1e9)).collect()
}
