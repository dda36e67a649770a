//! A fourth broker joins three nodes of Ottla, and takes its share by the plan of `reassign-partitions --generate`.
//!
//! The steady producers write to a topic that the plan leaves alone, with a leader on each of the three nodes. No broker
//! should be fenced, and the producers should not pause.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::files::segments_of;
use ottla_rival::process::{execute, until};
use ottla_rival::{Cluster, Node, Pair, Product};

use super::IsolationOptions;
use crate::clients::{Clients, PATIENCE, QUICK_DELETION, until_stored};
use crate::figures::markdown;
use crate::spread::Spread;

pub(super) const PARTITIONS: usize = 5000;
const PARTITIONS_PER_TOPIC: usize = 100;
const REPLICAS: usize = 3;
const TOPIC: &str = "moved";

/// The figures of a round, and their units.
const FIGURES: [(&str, &str); 6] = [
    ("brokers that were fenced", ""),
    ("times that a broker was fenced", ""),
    ("longest pause of a steady producer", "ms"),
    ("p99 of the steady producers", "ms"),
    ("their failed records", ""),
    ("until all replicas have moved", "s"),
];

pub(super) fn measure(options: &IsolationOptions, pair: &Pair, clients: &Clients) -> anyhow::Result<()> {
    let topics = options.scaled(PARTITIONS).div_ceil(PARTITIONS_PER_TOPIC);
    let mut spreads: [Spread; FIGURES.len()] = Default::default();
    for round in 1..=options.turns.rounds {
        eprintln!("join, round {round}");
        for (spread, value) in spreads.iter_mut().zip(measure_round(pair, clients, topics)?) {
            spread.add(value);
        }
    }
    let rows = FIGURES.iter().zip(spreads);
    let rows =
        rows.map(|((what, unit), spread)| [(*what).to_owned(), (*unit).to_owned(), spread.to_string()]);
    println!("\n## A fourth node joins three with {} partitions\n", topics * PARTITIONS_PER_TOPIC);
    print!("{}", markdown(["median (range)", "unit", "Ottla"], rows));
    Ok(())
}

fn measure_round(pair: &Pair, clients: &Clients, topics: usize) -> anyhow::Result<[f64; FIGURES.len()]> {
    let mut cluster = Cluster::formatted_with(pair, [Product::Ottla; 3], "bench-join", &QUICK_DELETION, &[])?;
    cluster.start()?;
    let clients = clients.of(cluster.nodes())?.with("replicas", REPLICAS);
    let steady = clients.with("topic", "steady").with("partitions", 3);
    steady.run("create")?;
    clients
        .with("topic", TOPIC)
        .with("topics", topics)
        .with("partitions", PARTITIONS_PER_TOPIC)
        .run("create")?;
    let replicas = topics * PARTITIONS_PER_TOPIC * REPLICAS;
    until_stored(&dirs(&cluster), TOPIC, replicas)?;
    cluster.until_in_sync()?;

    let fenced_before = fencings(pair, &cluster)?.len();
    let (report, seconds) = steady.start("bystanders")?.during(|| {
        let begin = Instant::now();
        cluster.add_broker(Product::Ottla, "bench-join", &QUICK_DELETION)?.start()?;
        reassign(&cluster, topics)?;
        until_stored(&dirs(&cluster), TOPIC, replicas)?;
        Ok(begin.elapsed().as_secs_f64())
    })?;
    let fenced = fencings(pair, &cluster)?.split_off(fenced_before);
    Ok([
        fenced.iter().collect::<BTreeSet<_>>().len() as f64,
        fenced.len() as f64,
        report.number("longest")?,
        report.number("p99")?,
        report.number("failed")?,
        seconds,
    ])
}

/// Spreads the topics over all four brokers, and returns when no reassignment is left.
fn reassign(cluster: &Cluster<'_>, topics: usize) -> anyhow::Result<()> {
    let file = |name| cluster.nodes()[0].dir().join(name).display().to_string();
    let (topics_file, plan_file) = (file("topics.json"), file("plan.json"));
    let names: Vec<String> = (0..topics).map(|index| format!(r#"{{"topic":"{TOPIC}-{index}"}}"#)).collect();
    fs::write(&topics_file, format!(r#"{{"version":1,"topics":[{}]}}"#, names.join(",")))?;
    let tool = |arguments: &[&str]| cluster.tool("reassign-partitions", arguments);

    until(|| Ok(cluster.tool("broker-api-versions", &[])?.matches("(id: ").count() == cluster.nodes().len()))
        .context("the new broker has not joined")?;
    let plans =
        tool(&["--generate", "--topics-to-move-json-file", &topics_file, "--broker-list", "1,2,3,4"])?;
    // The current assignment comes first, then the proposed one.
    fs::write(
        &plan_file,
        plans.lines().rfind(|line| line.starts_with('{')).context("the tool made no plan")?,
    )?;
    tool(&["--execute", "--reassignment-json-file", &plan_file])?;
    let begin = Instant::now();
    // The tool may fail while brokers are fenced.
    while !tool(&["--list"]).is_ok_and(|list| list.starts_with("No partition reassignments")) {
        ensure!(begin.elapsed() < PATIENCE, "partitions are still moving after {PATIENCE:?}");
        thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}

fn dirs(cluster: &Cluster<'_>) -> Vec<PathBuf> {
    cluster.nodes().iter().map(Node::data).collect()
}

/// The broker of each fencing in the metadata log, in order.
fn fencings(pair: &Pair, cluster: &Cluster<'_>) -> anyhow::Result<Vec<u32>> {
    let segments = segments_of(&cluster.nodes()[cluster.controller()? - 1].data(), "__cluster_metadata", 0)?;
    let segments: Vec<String> = segments.iter().map(|path| path.display().to_string()).collect();
    let mut dump = pair.tool(Product::Ottla, "dump-log")?;
    dump.args(["--cluster-metadata-decoder", "--files", &segments.join(",")]);
    Ok(execute(dump, "", PATIENCE)?.ok()?.stdout.lines().filter_map(fenced_broker).collect())
}

/// The broker that this line of `dump-log` fences. A new broker is registered as fenced, which does not count.
fn fenced_broker(line: &str) -> Option<u32> {
    let (_, change) = line.split_once(r#""type":"BROKER_REGISTRATION_CHANGE_RECORD""#)?;
    let (_, rest) = change.split_once(r#""brokerId":"#)?;
    let (id, rest) = rest.split_once(',')?;
    id.parse().ok().filter(|_| rest.contains(r#""fenced":1"#))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_to_fenced_counts() {
        let line = |kind: &str, fenced: &str| {
            format!(
                r#"payload: {{"type":"{kind}","version":0,"data":{{"brokerId":3,"brokerEpoch":9,"fenced":{fenced}}}}}"#
            )
        };
        assert_eq!(fenced_broker(&line("BROKER_REGISTRATION_CHANGE_RECORD", "1")), Some(3));
        assert_eq!(fenced_broker(&line("BROKER_REGISTRATION_CHANGE_RECORD", "-1")), None);
        assert_eq!(fenced_broker(&line("REGISTER_BROKER_RECORD", "true")), None);
    }
}
