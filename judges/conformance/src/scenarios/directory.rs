//! Kafka's `dump-log` finds no error in a used directory, and another node continues with it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::files::files;
use ottla_rival::{Node, Product};

use super::Scenario;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "directory",
    about: "Kafka's dump-log and Kafka's node on a used directory, and our node on Kafka's",
    is_of_our_tools: false,
    run,
};

/// Nodes write a log's start offset only now and then, so a killed one may forget that records were deleted.
const SETTINGS: &[(&str, &str)] =
    &[("log.initial.task.delay.ms", "200"), ("log.flush.start.offset.checkpoint.interval.ms", "200")];

/// The records have timestamps of long ago, so the first check of retention would delete them, by default 30 s after a start.
const NO_RETENTION: &[(&str, &str)] = &[("log.initial.task.delay.ms", "86400000")];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let pairs: &[(Product, Product)] = match bed.subject {
        Product::Kafka => &[(Product::Kafka, Product::Kafka)],
        Product::Ottla => &[(Product::Ottla, Product::Kafka), (Product::Kafka, Product::Ottla)],
    };
    for &(first, second) in pairs {
        let mut node = Node::formatted_with(&bed.pair, first, &format!("directory-{first}"), SETTINGS)?;
        node.start()?;
        let filled = report.check(&format!("a directory used by {}", first), || {
            ask(bed, &node, "fill").and_then(|()| ask(bed, &node, "before"))
        });
        ensure!(filled, "the directory was not filled");
        if bed.quick && first == Product::Kafka {
            // Users of Apache Kafka switch to Ottla in this direction; the other one takes minutes.
            node.stop()?;
            take_over(bed, report, &node, &node, second, "stopped")?;
            continue;
        }
        node.kill()?;
        take_over(bed, report, &node, &node, second, "killed")?;
        let mut recovered = node.successor_with(first, &format!("recovered-{first}"), NO_RETENTION)?;
        report.check(&format!("{first} recovers after kill -9"), || {
            recovered.start()?;
            has_same_state(bed, &node, &recovered)
        });
        recovered.stop()?;
        for (kind, files) in by_kind(&recovered.data())? {
            report.check(
                &format!("DumpLogSegments on {} of {}, {} files", kind.what, first, files.len()),
                || dump(bed, kind, &files),
            );
        }
        if !bed.quick {
            take_over(bed, report, &node, &recovered, second, "stopped")?;
        }
    }
    Ok(())
}

/// Starts the other product's node on a copy of the directory of a stopped or killed node. It must know the same state
/// and continue.
fn take_over(
    bed: &TestBed,
    report: &mut Report,
    before: &Node<'_>,
    left: &Node<'_>,
    product: Product,
    ended: &str,
) -> anyhow::Result<()> {
    let mut successor = left.successor_with(product, &format!("takeover-{ended}-{product}"), NO_RETENTION)?;
    report.check(&format!("{product} takes over the directory of a node that was {ended}"), || {
        successor.start()?;
        has_same_state(bed, before, &successor)
    });
    report.check(&format!("{product} continues with the directory"), || {
        ask(bed, &successor, "more")?;
        successor.stop()
    });
    Ok(())
}

/// Fails unless the new node gives clients the same answers as the old one.
fn has_same_state(bed: &TestBed, node: &Node<'_>, successor: &Node<'_>) -> anyhow::Result<()> {
    ask(bed, successor, "after")?;
    let read = |dir: &Path, name: &str| {
        std::fs::read_to_string(dir.join(name)).context("the state was not recorded")
    };
    let (before, after) = (read(node.dir(), "before")?, read(successor.dir(), "after")?);
    let parted = before.lines().zip(after.lines()).find(|(before, after)| before != after);
    ensure!(before == after, "the states before and after differ at {parted:?}");
    ensure!(before.lines().count() > 10, "the recorded state is too short: {before}");
    Ok(())
}

fn ask(bed: &TestBed, node: &Node<'_>, what: &str) -> anyhow::Result<()> {
    let mut java = bed.java("Directory");
    java.arg(what).arg(node.bootstrap()).arg(node.dir().join(what));
    execute_ok(java, "").map(drop)
}

/// Files with the same options for `dump-log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    what: &'static str,
    flags: &'static [&'static str],
}

/// All files that `dump-log` knows, by options.
fn by_kind(data: &Path) -> anyhow::Result<BTreeMap<Kind, Vec<PathBuf>>> {
    let mut kinds: BTreeMap<Kind, Vec<PathBuf>> = BTreeMap::new();
    for file in files(data)? {
        let place = file.strip_prefix(data)?.display().to_string();
        let extension = file.extension().unwrap_or_default().to_string_lossy().into_owned();
        let kind = match (extension.as_str(), place.as_str()) {
            ("log" | "checkpoint", place) if place.starts_with("__cluster_metadata-") => {
                Kind { what: "the metadata log", flags: &["--cluster-metadata-decoder"] }
            }
            ("log", place) if place.starts_with("__consumer_offsets-") => {
                Kind { what: "committed offsets", flags: &["--offsets-decoder"] }
            }
            ("log", _) => Kind { what: "logs", flags: &["--deep-iteration", "--print-data-log"] },
            ("index" | "timeindex", _) => Kind { what: "indexes", flags: &["--index-sanity-check"] },
            ("txnindex" | "snapshot", _) => Kind { what: "producers", flags: &[] },
            _ => continue,
        };
        kinds.entry(kind).or_default().push(file);
    }
    ensure!(kinds.len() >= 5, "{} has files of {} kinds only", data.display(), kinds.len());
    Ok(kinds)
}

/// `dump-log` reports this correctly for every segment but a log's first.
const FIRST_OF_A_SEGMENT: &str = "  -1 is followed by ";

/// Parts of `dump-log`'s error messages.
const WRONG: &[&str] = &[
    "isvalid: false",
    "Mismatches in",
    " is followed by ",
    "Found timestamp mismatch",
    "Found out of order timestamp",
    "invalid bytes",
    "Could not",
    "could not",
    "Exception",
    "unknown",
];

fn dump(bed: &TestBed, kind: Kind, files: &[PathBuf]) -> anyhow::Result<()> {
    let list: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    let mut dumper: Command = bed.tool(Product::Kafka, "dump-log")?;
    dumper.arg("--files").arg(list.join(",")).args(kind.flags);
    let said = execute_ok(dumper, "")?;
    let wrong = said.stdout.lines().chain(said.stderr.lines());
    let wrong = wrong.filter(|line| !line.starts_with(FIRST_OF_A_SEGMENT));
    let wrong: Vec<&str> =
        wrong.filter(|line| WRONG.iter().any(|word| line.contains(word))).take(3).collect();
    ensure!(wrong.is_empty(), "it says {}", wrong.join("\n"));
    let dumped = said.stdout.matches("Dumping ").count();
    ensure!(dumped == files.len(), "it dumped {dumped} files of {}", files.len());
    Ok(())
}
