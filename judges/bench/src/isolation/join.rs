//! A fourth broker joins three loaded nodes of Ottla by `ottla join` and `ottla.balance=auto`, and leaves by `ottla drain`.
//!
//! Java's producer and consumer, with default settings, use all partitions meanwhile. They should see no error, their p99 should at
//! most double, and no broker should be fenced.

use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use ottla_rival::files::segments_of;
use ottla_rival::process::execute;
use ottla_rival::{Cluster, Node, Pair, Product, Server, ports};

use super::IsolationOptions;
use crate::clients::{Client, Clients, PATIENCE, Report, until_stored};
use crate::figures::markdown;
use crate::spread::Spread;

pub(super) const PARTITIONS: usize = 5000;
const PARTITIONS_PER_TOPIC: usize = 100;
const REPLICAS: usize = 3;
const TOPIC: &str = "moved";
const RECORDS_PER_SECOND: usize = 500;
const BYTES_PER_PARTITION: usize = 50_000;
const AT_REST: Duration = Duration::from_secs(30);

/// The figures of each phase, and their units.
const FIGURES: [(&str, &str); 8] = [
    ("length", "s"),
    ("p99 until a record is acknowledged", "ms"),
    ("the longest", "ms"),
    ("p99 until a record is consumed", "ms"),
    ("errors of the clients", ""),
    ("brokers that were fenced", ""),
    ("disks differ in the end by", "%"),
    ("leaders differ in the end by", "%"),
];

type Figures = [f64; FIGURES.len()];

pub(super) fn measure(options: &IsolationOptions, pair: &Pair, clients: &Clients) -> anyhow::Result<()> {
    let topics = options.scaled(PARTITIONS).div_ceil(PARTITIONS_PER_TOPIC);
    let mut spreads: [[Spread; 3]; FIGURES.len()] = Default::default();
    for round in 1..=options.turns.rounds {
        eprintln!("join, round {round}");
        for (phase, figures) in measure_round(options, pair, clients, topics)?.into_iter().enumerate() {
            eprintln!("  {figures:.1?}");
            spreads.iter_mut().zip(figures).for_each(|(spread, value)| spread[phase].add(value));
        }
    }
    let rows = FIGURES.iter().zip(spreads).map(|((what, unit), [rest, join, drain])| {
        [(*what).to_owned(), (*unit).to_owned(), rest.to_string(), join.to_string(), drain.to_string()]
    });
    println!(
        "\n## A fourth node joins three with {} partitions, and leaves\n",
        topics * PARTITIONS_PER_TOPIC
    );
    print!("{}", markdown(["median (range)", "unit", "at rest", "join", "drain"], rows));
    Ok(())
}

fn measure_round(
    options: &IsolationOptions,
    pair: &Pair,
    clients: &Clients,
    topics: usize,
) -> anyhow::Result<[Figures; 3]> {
    let mut cluster =
        Cluster::formatted_with(pair, [Product::Ottla; 3], "bench-join", &[("ottla.balance", "auto")], &[])?;
    cluster.start()?;
    let creation = clients.of(cluster.nodes())?.with("replicas", REPLICAS).with("topic", TOPIC);
    creation.with("topics", topics).with("partitions", PARTITIONS_PER_TOPIC).run("create")?;
    until_stored(&dirs(&cluster), TOPIC, topics * PARTITIONS_PER_TOPIC * REPLICAS)?;
    cluster.until_in_sync()?;

    let dir = cluster.nodes()[0].dir();
    let mut java = pair.kafka.java_as_shipped(&["-Xmx1G"]);
    java.args(["DefaultClients", &cluster.bootstrap(), TOPIC]);
    java.args(
        [topics, PARTITIONS_PER_TOPIC, RECORDS_PER_SECOND, BYTES_PER_PARTITION]
            .map(|number| number.to_string()),
    );
    let mut load = Client::start(&java, dir.join("clients.log"))?;
    thread::sleep(Duration::from_secs(options.warm_up));
    let mut phase = |action: &mut dyn FnMut() -> anyhow::Result<()>| {
        let (fenced, begin) = (fencings(pair, &cluster)?.len(), Instant::now());
        let (report, ()) = load.during(action)?;
        let seconds = begin.elapsed().as_secs_f64();
        figures(&cluster, &report, seconds, fencings(pair, &cluster)?.len() - fenced)
    };

    let rest = phase(&mut || {
        thread::sleep(AT_REST);
        Ok(())
    })?;
    let mut fourth = None;
    let join = phase(&mut || {
        let [port, _] = ports::free()?;
        let mut join = pair.tool(Product::Ottla, "join")?;
        join.args([
            &cluster.nodes()[0].bootstrap(),
            "--id",
            "4",
            "--host",
            "127.0.0.1",
            "--port",
            &port.to_string(),
        ]);
        join.arg("--config").arg(dir.join("fourth.properties")).arg("--dir").arg(dir.join("fourth"));
        fourth = Some(Server::start(join, port, &dir.join("fourth.log"))?);
        until_balanced(&cluster.nodes()[0])
    })?;
    let drain = phase(&mut || cluster.tool("drain", &["4", "--yes", "--unregister"]).map(drop))?;
    Ok([rest, join, drain])
}

/// Reads the log of the node that balances, since questions about all partitions would disturb the clients.
fn until_balanced(node: &Node<'_>) -> anyhow::Result<()> {
    let (skipped, begin) = (fs::read_to_string(node.log())?.len(), Instant::now());
    while begin.elapsed() < PATIENCE {
        let log = fs::read_to_string(node.log())?;
        if log[skipped..]
            .lines()
            .any(|line| line.contains("balancing has finished a step") && line.contains("left=0"))
        {
            return Ok(());
        }
        thread::sleep(Duration::from_millis(200));
    }
    anyhow::bail!("the cluster is not balanced after {PATIENCE:?}")
}

fn figures(cluster: &Cluster<'_>, report: &Report, seconds: f64, fenced: usize) -> anyhow::Result<Figures> {
    let described = cluster.tool("topics", &["--describe"])?;
    let mut leaders = [0.0; 4];
    for leader in described.lines().filter_map(|line| line.split_once("\tLeader: ")?.1.split('\t').next()) {
        leaders[leader.parse::<usize>().context("a partition has no leader")? - 1] += 1.0;
    }
    let described = cluster.tool("log-dirs", &["--describe"])?;
    let size = |rest: &str| rest.split(',').next().and_then(|size| size.parse::<f64>().ok()).unwrap_or(0.0);
    let disks: Vec<f64> = described
        .split("\"broker\":")
        .map(|broker| broker.split("\"size\":").skip(1).map(size).sum())
        .collect();
    let [p99, longest, received, failed] =
        ["p99", "longest", "received_p99", "failed"].map(|name| report.number(name));
    Ok([seconds, p99?, longest?, received?, failed?, fenced as f64, difference(&disks), difference(&leaders)])
}

/// How far the least is below the most, in percent, among the brokers that have any.
fn difference(values: &[f64]) -> f64 {
    let values = || values.iter().copied().filter(|value| *value > 0.0);
    100.0 * (1.0 - values().fold(f64::INFINITY, f64::min) / values().fold(0.0, f64::max))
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
