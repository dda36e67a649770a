//! Counts the instructions, allocations and system calls of a small batch with callgrind.
//!
//! The clients send one request at a time, so the counts depend neither on the machine's speed nor on its load.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::process::execute_ok;
use ottla_rival::{Node, Product};

use super::{Run, RunOptions};
use crate::figures::markdown;
use crate::spread::rounded;

const PARTITIONS: usize = 48;

/// Callgrind counts `rep movsb` as one instruction for each byte, so the C library must not use it.
const VECTOR_COPIES: &str = "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x40000000:glibc.cpu.x86_rep_stosb_threshold=0x40000000";

/// The entry points of the system's allocator, and of jemalloc without their prefix.
const ALLOCATING: [&str; 6] = ["malloc", "calloc", "realloc", "posix_memalign", "mallocx", "rallocx"];

/// Options for counting the work of a batch.
#[derive(Debug, Args)]
pub struct BatchesOptions {
    /// The sizes of the clusters
    #[arg(long, value_delimiter = ',', default_value = "1,3", value_parser = ["1", "3"])]
    nodes: Vec<String>,
    /// How often the producer writes to half of the partitions
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    steps: u64,
    #[command(flatten)]
    run: RunOptions,
}

/// Prints the counts of all nodes together for each produced batch.
pub fn run(options: &BatchesOptions) -> anyhow::Result<()> {
    let mut run = Run::prepare(&options.run, options.run.turns.products.without_kafka()?)?;
    let profiles = run.pair.kafka.work.join("callgrind");
    renew(&profiles)?;
    let valgrind = "valgrind --tool=callgrind --instr-atstart=no --collect-systime=yes --compress-strings=no --fair-sched=yes";
    run.launcher = ["env", VECTOR_COPIES].into_iter().chain(valgrind.split(' ')).map(str::to_owned).collect();
    run.launcher.push(format!("--callgrind-out-file={}/%p", profiles.display()));

    let mut rows = Vec::new();
    for size in &options.nodes {
        run.with_nodes(Product::Ottla, size.parse()?, |nodes| {
            let [instructions, allocations, system_calls, clock_reads] =
                count(&run, nodes, options.steps, &profiles)?.map(rounded);
            rows.push([size.clone(), instructions, allocations, system_calls, clock_reads]);
            Ok(())
        })?;
    }

    println!(
        "\n{}",
        markdown(["nodes", "instructions for a batch", "allocations", "system calls", "clock reads"], rows)
    );
    println!("callgrind_annotate reads the profiles in {}", profiles.display());
    Ok(())
}

fn count(run: &Run<'_>, nodes: &[Node<'_>], steps: u64, profiles: &Path) -> anyhow::Result<[f64; 4]> {
    let clients =
        run.clients_of(Product::Ottla, nodes)?.with("topic", "orders").with("partitions", PARTITIONS);
    clients.with("replicas", nodes.len()).run("create")?;
    let mut client = clients.start("steps")?;

    let pids: Vec<u32> = nodes.iter().map(|node| Ok(node.server()?.pid())).collect::<anyhow::Result<_>>()?;
    control(&pids, &["instrumentation", "on"])?;
    client.window(steps.div_ceil(5))?;
    // Unlike "zero", this also resets the count of system calls.
    control(&pids, &["dump"])?;
    let batches = client.window(steps)?.number("batches")?;
    control(&pids, &["dump"])?;

    let mut counts = Counts::default();
    for pid in pids {
        counts.add(&fs::read_to_string(profiles.join(format!("{pid}.2")))?)?;
    }
    ensure!(counts.allocations > 0, "the profile names no allocator; use a binary with symbols");
    Ok([
        counts.instructions,
        counts.allocations,
        counts.system_calls.saturating_sub(counts.clock_reads),
        counts.clock_reads,
    ]
    .map(|count| count as f64 / batches))
}

fn control(pids: &[u32], words: &[&str]) -> anyhow::Result<()> {
    pids.iter().try_for_each(|pid| {
        let mut vgdb = Command::new("vgdb");
        vgdb.arg(format!("--pid={pid}")).args(words);
        execute_ok(vgdb, "").map(drop)
    })
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Counts {
    instructions: u64,
    allocations: u64,
    system_calls: u64,
    /// These are system calls only under valgrind.
    clock_reads: u64,
}

impl Counts {
    fn add(&mut self, profile: &str) -> anyhow::Result<()> {
        let totals = profile
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("totals:"))
            .context("the profile is incomplete")?;
        self.instructions += number(totals, 0)?;
        self.system_calls += number(totals, 1)?;

        let mut callee = "";
        for (key, value) in profile.lines().filter_map(|line| line.split_once('=')) {
            match key {
                "cfn" => {
                    callee =
                        value.split_once('@').map_or(value, |(name, _)| name).trim_start_matches("_rjem_")
                }
                "calls" if ALLOCATING.contains(&callee) => self.allocations += number(value, 0)?,
                "calls" if callee == "clock_gettime" => self.clock_reads += number(value, 0)?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn number(text: &str, index: usize) -> anyhow::Result<u64> {
    Ok(text.split_whitespace().nth(index).with_context(|| format!("too few numbers in {text:?}"))?.parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_gives_totals_and_calls_of_allocators() {
        let calls = "fn=append\ncfn=malloc\ncalls=3 0\n0 90\ncfn=free\ncalls=3 0\n0 60\ncfn=_rjem_realloc\ncalls=2 0\n0 50\n";
        let mut counts = Counts::default();
        assert!(counts.add(calls).is_err());

        counts.add(&format!("{calls}cfn=clock_gettime@GLIBC_2.17\ncalls=4 0\ntotals: 900 7 12\n")).unwrap();
        assert_eq!(counts, Counts { instructions: 900, allocations: 5, system_calls: 7, clock_reads: 4 });
    }
}
