//! How Ottla's work grows with the size of a change: ten times the partitions should cost ten times as much.
//!
//! In a new cluster of three nodes, empty partitions with one replica are created on broker 2, moved to broker 3 and
//! deleted. The work is that of all nodes, until the directories are in place and the nodes are quiet again.

use std::thread;
use std::time::{Duration, Instant};

use ottla_rival::{Cluster, Pair, Product};

use super::IsolationOptions;
use crate::clients::{Clients, QUICK_DELETION, Report, until_stored};
use crate::figures::{markdown, ratio_cell};
use crate::spread::Spread;

const SMALL: usize = 300;
const FACTOR: usize = 10;

/// Checkpoints list the topic's name for each partition, so its length counts.
const TOPIC: &str = "customer-order-events";

/// Each step's command, and the broker that has the partitions after it.
const STEPS: [(&str, Option<usize>); 3] = [("create", Some(2)), ("move", Some(3)), ("delete", None)];

/// The nodes are quiet if they use less than `QUIET_CORES` in one look. Idle partitions may cost more, so the looks
/// are limited.
const LOOK: Duration = Duration::from_millis(250);
const LOOKS_MAX: usize = 20;

/// For how long the CPU time of idle nodes is measured.
const IDLE: Duration = Duration::from_secs(2);
const QUIET_CORES: f64 = 0.1;

#[derive(Debug, Clone, Copy)]
enum Shape {
    /// One topic, and one request for each step.
    Partitions,
    /// Topics of one partition, and a request for each of them.
    Topics,
}

/// The work of one step.
#[derive(Debug, Default)]
struct Work {
    cpu_millis: Spread,
    written_kb: Spread,
}

pub(super) fn measure(options: &IsolationOptions, pair: &Pair, clients: &Clients) -> anyhow::Result<()> {
    let counts = [1, FACTOR].map(|factor| options.scaled(SMALL) * factor);
    let mut rows = Vec::new();
    for (shape, name) in
        [(Shape::Partitions, "partitions of one topic"), (Shape::Topics, "topics one by one")]
    {
        let mut works: [[Work; 3]; 2] = Default::default();
        for round in 1..=options.turns.rounds {
            for (count, works) in counts.into_iter().zip(&mut works) {
                eprintln!("growth, round {round}, {count} {name}");
                measure_steps(pair, clients, shape, count, works)?;
            }
        }
        let [small, large] = &works;
        for (((step, _), small), large) in STEPS.iter().zip(small).zip(large) {
            for (what, unit, small, large) in [
                ("CPU", "ms", &small.cpu_millis, &large.cpu_millis),
                ("written", "kB", &small.written_kb, &large.written_kb),
            ] {
                let (what, ratio) = (format!("{step} {name}: {what}"), ratio_cell(large.ratio_to(small)));
                rows.push([what, unit.to_owned(), small.to_string(), large.to_string(), ratio]);
            }
        }
    }
    let [small, large] = counts.map(|count| count.to_string());
    println!("\n## Growth: the work of three nodes of Ottla\n");
    print!("{}", markdown(["median (range)", "unit", &small, &large, "ratio"], rows));
    Ok(())
}

fn measure_steps(
    pair: &Pair,
    clients: &Clients,
    shape: Shape,
    count: usize,
    works: &mut [Work; 3],
) -> anyhow::Result<()> {
    let mut cluster =
        Cluster::formatted_with(pair, [Product::Ottla; 3], "bench-growth", &QUICK_DELETION, &[])?;
    cluster.start()?;
    let clients = clients.of(cluster.nodes())?;
    // What the nodes do once, at their start and for their first topic, must not count.
    let first = clients.with("topic", "first").with("partitions", 3).with("replicas", 3);
    first.run("create")?;
    first.run("fill")?;
    let clients = match shape {
        Shape::Partitions => clients.with("topic", TOPIC).with("partitions", count),
        Shape::Topics => clients.with("topic", TOPIC).with("topics", count),
    };
    let idle = usage_when_quiet(&clients)?;
    let mut since = Instant::now();
    thread::sleep(IDLE);
    let mut before = clients.run("usage")?;
    // What the nodes do anyway would add the same to both counts, and lower the ratio.
    let idle_cores = (before.number("cpu")? - idle.number("cpu")?) / since.elapsed().as_secs_f64();
    since = Instant::now();
    for ((command, broker), work) in STEPS.into_iter().zip(works) {
        clients.with("broker", broker.unwrap_or(0)).run(command)?;
        for (id, node) in (1..).zip(cluster.nodes()) {
            until_stored(&[node.data()], TOPIC, if broker == Some(id) { count } else { 0 })?;
        }
        let after = usage_when_quiet(&clients)?;
        let idle = idle_cores * std::mem::replace(&mut since, Instant::now()).elapsed().as_secs_f64();
        work.cpu_millis.add((after.number("cpu")? - before.number("cpu")? - idle) * 1e3);
        work.written_kb.add((after.number("written")? - before.number("written")?) / 1e3);
        before = after;
    }
    Ok(())
}

fn usage_when_quiet(clients: &Clients) -> anyhow::Result<Report> {
    let mut usage = clients.run("usage")?;
    for _ in 0..LOOKS_MAX {
        let before = usage.number("cpu")?;
        thread::sleep(LOOK);
        usage = clients.run("usage")?;
        if usage.number("cpu")? - before < QUIET_CORES * LOOK.as_secs_f64() {
            break;
        }
    }
    Ok(usage)
}
