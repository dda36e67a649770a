//! File damage and power cuts: the replicas must repair themselves, or report what is lost.
//!
//! A seed makes the [`plan`] of a [`round`]. The [`load`] fills new topics and keeps a [`ledger`]. The round stops nodes, damages
//! their [`files`], and uses a [`scan`] to find the batches that are still intact. During the [`recovery`], the [`verdict`], which
//! has no IO, compares these with the replicas, with what a consumer gets, and with the product's [`report`].

mod files;
mod ledger;
mod load;
mod plan;
mod recovery;
mod report;
mod round;
mod scan;
mod verdict;

use std::fs;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Instant;

use ottla_rival::{Kafka, Machine, Pair, Product};
use plan::Plan;

use crate::cluster::Cluster;
use crate::install::Installed;
use crate::network::NODES;
use crate::node::Node;
use crate::pairs::terminal::Terminal;
use crate::{Options, sandbox};

/// Runs this program again in a sandbox, and returns whether all rounds have passed.
pub(crate) fn run_in_sandbox(options: &Options) -> anyhow::Result<bool> {
    Installed::at(&options.work)?.complete_network_and_disks()?;
    crate::run_and_keep_failure(options)
}

/// Runs the rounds inside the sandbox, and returns whether all have passed.
pub(crate) fn run_rounds(options: &Options, dir: &Path) -> anyhow::Result<bool> {
    sandbox::furnish()?;

    // Apache Kafka never runs here, so any directory can stand in for that of its jars.
    let kafka = Kafka::prepare(&std::env::temp_dir().join("java"), Some(dir), None)?;
    let pair = Pair { kafka, ottla: options.ottla.canonicalize()?, machine: Machine::Quick };
    let cluster_dir = dir.join("cluster");
    let terminal = Terminal::new(&pair.ottla, &cluster_dir);

    let count = options.damage.map_or(0, NonZeroUsize::get);
    let mut healthy = None;
    let mut failed = Vec::new();
    for seed in (options.seed..=u64::MAX).take(count) {
        let mut cluster = healthy.take().map_or_else(|| start_cluster(options, &pair, &cluster_dir), Ok)?;
        let plan = Plan { flushes: options.flush, ..Plan::new(seed) };
        let begin = Instant::now();
        let result = round::run(&plan, &mut cluster, &terminal, &cluster_dir);
        let seconds = begin.elapsed().as_secs();

        match result {
            Ok(summary) => {
                println!("passed in {seconds:>3} s: {plan}: {summary}");
                healthy = Some(cluster);
            }
            Err(error) => {
                let kept = dir.join(format!("seed-{seed}"));
                println!("FAILED in {seconds:>3} s: {plan}\n{error:#}\nlogs are in {}\n", kept.display());
                terminal.note(&format!("FAILED: {error:#}"));
                retire(cluster)?;
                fs::rename(&cluster_dir, kept)?;
                failed.push(seed);
            }
        }
    }

    println!("{count} rounds, {} failed", failed.len());
    for seed in &failed {
        println!("cargo xtask chaos --damage=1 --seed={seed}{}", if options.flush { " --flush" } else { "" });
    }
    Ok(failed.is_empty())
}

fn start_cluster<'a>(options: &Options, pair: &'a Pair, dir: &Path) -> anyhow::Result<Cluster<'a>> {
    let mut nodes = Vec::new();
    for id in NODES {
        let node = Node::formatted(id, Product::Ottla, pair, None, dir.join(format!("node-{id}")))?;
        node.configure("replica.high.watermark.checkpoint.interval.ms=200")?;
        if options.flush {
            node.configure("log.flush.interval.messages=1")?;
        }
        nodes.push(node);
    }

    Cluster::of_nodes(Product::Ottla, nodes)
}

/// Saves the disks of a failed cluster, and frees their mount points for the next one.
fn retire(mut cluster: Cluster<'_>) -> anyhow::Result<()> {
    cluster.nodes.iter_mut().try_for_each(Node::kill)?;

    for node in &cluster.nodes {
        node.keep_disk()?;
        node.disk.discard()?;
    }
    Ok(())
}
