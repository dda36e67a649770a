//! Exchanges the nodes of a cluster in place: three nodes of Apache Kafka become ours one by one on the same files and
//! directories, and Apache Kafka's again, while clients continue. Before each exchange, `ottla server --check` must find
//! nothing that stops the new node. `--test` selects parts by name.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use ottla_rival::{Cluster, Kafka, Node, Pair, Product, fetch_jars};

use super::Scenario;
use super::failover::{check_results, start_clients};
use super::security::cluster_with_logins;
use crate::load::Load;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "replacement",
    about: "nodes of Apache Kafka become ours in place and Apache Kafka's again, under load; --test selects metadata-version, kafka-4.2, quorum, sasl or kill",
    is_of_our_tools: false,
    run,
};

/// A cluster to exchange.
struct Part {
    name: &'static str,
    /// The release that the cluster was created with, which decides about its `metadata.version`.
    release: &'static str,
    kind: Kind,
    /// How often all nodes are exchanged, there and back.
    rounds: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// The voters are in `controller.quorum.voters`.
    Static,
    /// The voters are in the metadata.
    Dynamic,
    /// Nodes log in to each other by SCRAM over TLS.
    Logins,
    /// Each node is killed instead of stopped.
    Kills,
    /// Apache Kafka's nodes are those of the release before the latest.
    Former,
}

const PARTS: &[Part] = &[
    Part { name: "metadata-version-3.3-IV3", release: "3.3-IV3", kind: Kind::Static, rounds: 1 },
    Part { name: "metadata-version-3.9-IV0", release: "3.9-IV0", kind: Kind::Static, rounds: 1 },
    Part { name: "metadata-version-4.0-IV3", release: "4.0-IV3", kind: Kind::Static, rounds: 1 },
    Part { name: "metadata-version-4.3-IV0", release: LATEST, kind: Kind::Static, rounds: 3 },
    Part { name: "kafka-4.2", release: FORMER, kind: Kind::Former, rounds: 3 },
    Part { name: "dynamic-quorum", release: LATEST, kind: Kind::Dynamic, rounds: 1 },
    Part { name: "sasl-with-tls", release: LATEST, kind: Kind::Logins, rounds: 3 },
    Part { name: "kill-9", release: LATEST, kind: Kind::Kills, rounds: 1 },
];

const LATEST: &str = "4.3-IV0";
const FORMER: &str = "4.2-IV1";

/// The project that names the jars of Apache Kafka 4.2.
const FORMER_POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/former/pom.xml");

/// Share groups keep their state in a topic with three replicas, as in production.
const SETTINGS: [(&str, &str); 2] = [
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let is_selected = |part: &&Part| bed.selects(part.name);
    PARTS.iter().filter(is_selected).try_for_each(|part| exchange_all(bed, report, part))
}

fn exchange_all(bed: &TestBed, report: &mut Report, part: &Part) -> anyhow::Result<()> {
    let former = (part.kind == Kind::Former).then(|| former_pair(bed)).transpose()?;
    let mut cluster = formatted(bed, former.as_ref().unwrap_or(&bed.pair), part)?;
    cluster.start()?;
    let groups = IdleGroups::create(bed, &cluster, [FORMER, LATEST].contains(&part.release))?;
    let mut clients = start_clients(bed, &cluster)?;
    for round in 1..=part.rounds {
        for product in [bed.subject, Product::Kafka] {
            for id in nodes_in_order(&cluster)? {
                report.check(
                    &format!("{}, round {round}: node {id} becomes one of {product}", part.name),
                    || {
                        exchange(bed, &mut cluster, id, product, part.kind, &mut clients)?;
                        groups.must_be_unchanged(&cluster)
                    },
                );
            }
        }
    }
    check_results(report, &cluster, clients, part.name);
    Ok(())
}

/// Apache Kafka 4.2 beside our binary, with a work directory of its own.
fn former_pair(bed: &TestBed) -> anyhow::Result<Pair> {
    let work = bed.work().join("former");
    let libs = work.join("libs");
    fetch_jars(Path::new(FORMER_POM), &libs)?;
    let kafka = Kafka::prepare(&work, Some(&libs), None)?;
    Ok(Pair { kafka, ottla: bed.pair.ottla.clone(), machine: bed.pair.machine })
}

fn formatted<'a>(bed: &TestBed, pair: &'a Pair, part: &Part) -> anyhow::Result<Cluster<'a>> {
    let name = format!("exchange-{}", part.name);
    let products = [Product::Kafka; 3];
    let release = ["--release-version", part.release];
    match part.kind {
        Kind::Static | Kind::Kills | Kind::Former => {
            Cluster::formatted_with(pair, products, &name, &SETTINGS, &release)
        }
        Kind::Dynamic => Cluster::with_dynamic_quorum(pair, products, &name, &SETTINGS),
        Kind::Logins => {
            let (settings, user) =
                cluster_with_logins(&bed.work().join("nodes").join(format!("{name}-stores")))?;
            let settings = settings.iter().map(|(key, value)| (*key, value.as_str()));
            let settings: Vec<(&str, &str)> = settings.chain(SETTINGS).collect();
            let format = [&release[..], &["--add-scram", &user]].concat();
            Cluster::formatted_with(pair, products, &name, &settings, &format)
        }
    }
}

/// The ids of the nodes, with the active controller last, so that it changes only once.
fn nodes_in_order(cluster: &Cluster<'_>) -> anyhow::Result<Vec<usize>> {
    let active = cluster.controller()?;
    Ok((1..=3).filter(|id| *id != active).chain([active]).collect())
}

fn exchange(
    bed: &TestBed,
    cluster: &mut Cluster<'_>,
    id: usize,
    product: Product,
    kind: Kind,
    clients: &mut [Load],
) -> anyhow::Result<()> {
    clients.iter_mut().try_for_each(|client| client.makes_progress(500))?;
    cluster.until_in_sync()?;
    if product == Product::Ottla {
        must_pass(bed, cluster.node(id), "A node still runs on ")?;
    }
    let node = cluster.node(id);
    if kind == Kind::Kills {
        node.kill()?
    } else {
        node.stop()?
    }
    if product == Product::Ottla {
        must_pass(bed, node, "Nothing stops the node")?;
    }
    node.switch_to(product);
    node.start()?;
    cluster.until_in_sync()?;
    clients.iter_mut().try_for_each(|client| client.makes_progress(500))
}

/// Fails unless the check of a node's file passes and says this.
fn must_pass(bed: &TestBed, node: &Node<'_>, expected: &str) -> anyhow::Result<()> {
    let mut check = Command::new(&bed.pair.ottla);
    check.args(["server", "--check"]).arg(node.properties());
    let said = execute_ok(check, "")?.stdout;
    ensure!(said.contains(expected), "{expected:?} is not in:\n{said}");
    Ok(())
}

/// A consumer group and a share group that have read a part of a topic. Their offsets must not change.
struct IdleGroups(Vec<(&'static str, String)>);

impl IdleGroups {
    const TOPIC: &str = "idle";

    fn create(bed: &TestBed, cluster: &Cluster<'_>, has_share_groups: bool) -> anyhow::Result<Self> {
        let bootstrap = cluster.bootstrap();
        let tool = |name: &str, arguments: &[&str], input: &str| {
            let mut command = bed.tool(Product::Ottla, name)?;
            command.args(["--bootstrap-server", &bootstrap]).args(arguments);
            execute_ok(command, input)
        };
        let records: String = (0..100).map(|number| format!("{number}\n")).collect();
        tool("topics", &["--create", "--topic", Self::TOPIC, "--partitions", "1"], "")?;
        tool("console-producer", &["--topic", Self::TOPIC], &records)?;
        let some = ["--topic", Self::TOPIC, "--group", Self::TOPIC, "--max-messages", "40"];
        tool("console-consumer", &[&some[..], &["--from-beginning"]].concat(), "")?;
        let mut tools = vec!["consumer-groups"];
        if has_share_groups {
            let group = ["--entity-type", "groups", "--entity-name", "idle-share"];
            let earliest = ["--alter", "--add-config", "share.auto.offset.reset=earliest"];
            tool("configs", &[&earliest[..], &group].concat(), "")?;
            let some = ["--topic", Self::TOPIC, "--group", "idle-share", "--max-messages", "40"];
            tool("console-share-consumer", &some, "")?;
            tools.push("share-groups");
        }
        let offsets = tools.into_iter().map(|tool| Ok((tool, Self::offsets(cluster, tool)?)));
        Ok(Self(offsets.collect::<anyhow::Result<_>>()?))
    }

    fn offsets(cluster: &Cluster<'_>, tool: &str) -> anyhow::Result<String> {
        let group = if tool == "share-groups" { "idle-share" } else { Self::TOPIC };
        let offsets = cluster.tool(tool, &["--describe", "--offsets", "--group", group])?;
        ensure!(offsets.contains(Self::TOPIC), "{tool} shows no offsets:\n{offsets}");
        Ok(offsets)
    }

    fn must_be_unchanged(&self, cluster: &Cluster<'_>) -> anyhow::Result<()> {
        for (tool, before) in &self.0 {
            let now = Self::offsets(cluster, tool)?;
            ensure!(now == *before, "{tool} showed\n{before}and now\n{now}");
        }
        Ok(())
    }
}
