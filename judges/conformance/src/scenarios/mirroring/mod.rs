//! `ottla mirror` follows another cluster with the same offsets, until `promote` opens the topics. Each part starts
//! clusters of its own. `--test` selects parts by name.

mod clients;
mod commands;
mod kills;
mod logins;
mod lost_source;
mod moved_clients;
mod schemas;
mod site;
mod source_changes;
mod way_back;

use std::thread;
use std::time::{Duration, Instant};

use ottla_rival::{Cluster, Node, Product};

use super::Scenario;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "mirroring",
    about: "ottla mirror follows Apache Kafka and takes its clients over; --test selects kills, moved-clients, lost-source, source-changes, commands, way-back, schemas or logins",
    is_of_our_tools: true,
    run,
};

struct Part {
    name: &'static str,
    /// Whether it has a small form for `--quick`.
    is_quick: bool,
    run: fn(&TestBed, &mut Report) -> anyhow::Result<()>,
}

const PARTS: &[Part] = &[
    Part { name: "kills", is_quick: true, run: kills::run },
    Part { name: "moved-clients", is_quick: false, run: moved_clients::run },
    Part { name: "lost-source", is_quick: false, run: lost_source::run },
    Part { name: "source-changes", is_quick: false, run: source_changes::run },
    Part { name: "commands", is_quick: false, run: commands::run },
    Part { name: "way-back", is_quick: true, run: way_back::run },
    Part { name: "schemas", is_quick: false, run: schemas::run },
    Part { name: "logins", is_quick: false, run: logins::run },
];

/// The cluster ids of source and target.
const OLD: &str = "T2xkIGNsdXN0ZXIuLi4uLg";
const NEW: &str = "TmV3IGNsdXN0ZXIuLi4uLg";

/// Compaction begins soon after a segment is closed.
const SETTINGS: [(&str, &str); 1] = [("log.cleaner.backoff.ms", "500")];

/// How long anything may take that happens by itself. ACLs are copied once a minute.
const PATIENCE: Duration = Duration::from_secs(90);

/// The time limit of a program that runs during a whole part.
const TIMEOUT: Duration = Duration::from_secs(1800);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    // Apache Kafka has no such command.
    if bed.subject == Product::Kafka {
        return Ok(());
    }
    let is_selected = |part: &&Part| bed.selects(part.name);
    let parts: Vec<&Part> =
        PARTS.iter().filter(is_selected).filter(|part| part.is_quick || !bed.quick).collect();
    let run_part = |part: &&Part, report: &mut Report| {
        if let Err(error) = (part.run)(bed, report) {
            report.check(&format!("{}: to its end", part.name), || Err(error));
        }
    };
    if bed.quick {
        // The small forms mostly wait for `promote`.
        report.at_once(&parts, run_part);
    } else {
        parts.iter().for_each(|part| run_part(part, report));
    }
    Ok(())
}

/// Formats three nodes, which are not started.
fn formatted<'a>(bed: &'a TestBed, product: Product, name: &str, id: &str) -> anyhow::Result<Cluster<'a>> {
    let name = format!("mirroring-{name}");
    Cluster::formatted_with(&bed.pair, [product; 3], &name, &SETTINGS, &["--cluster-id", id])
}

/// Starts a cluster of three nodes.
fn three_nodes<'a>(bed: &'a TestBed, product: Product, name: &str, id: &str) -> anyhow::Result<Cluster<'a>> {
    let mut cluster = formatted(bed, product, name, id)?;
    cluster.start()?;
    Ok(cluster)
}

/// Starts a cluster of one node.
fn one_node<'a>(
    bed: &'a TestBed,
    product: Product,
    name: &str,
    id: &str,
    settings: &[(&str, &str)],
) -> anyhow::Result<Node<'a>> {
    let settings = [&SETTINGS[..], settings].concat();
    let mut node = Node::formatted_as(&bed.pair, product, &format!("mirroring-{name}"), &settings, id)?;
    node.start()?;
    Ok(node)
}

/// Repeats a check until it passes. If it never does, the error is that of the last attempt.
fn eventually<T>(mut check: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return Ok(value),
            Err(error) if start.elapsed() > PATIENCE => {
                return Err(error.context(format!("still after {PATIENCE:?}")));
            }
            Err(_) => thread::sleep(Duration::from_millis(250)),
        }
    }
}
