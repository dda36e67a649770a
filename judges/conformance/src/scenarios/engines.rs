//! Flink and Spark, installed from PyPI with their Kafka connectors from Maven Central: windows over a topic, and
//! Flink's exactly-once sink while Flink and the node are killed.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Node, fetch_jars};

use super::Scenario;
use crate::clients::virtual_environment;
use crate::process::{Followed, execute, execute_ok, follow, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const FLINK: Scenario = Scenario {
    name: "flink",
    about: "Flink: windows and its exactly-once sink through kill -9 of Flink and node",
    is_of_our_tools: false,
    run: flink,
};

pub(super) const SPARK: Scenario = Scenario {
    name: "spark",
    about: "Spark: windows over a topic, in two runs, the second of which continues",
    is_of_our_tools: false,
    run: spark,
};

/// A folder for each engine, with its Python packages, its jars and our job.
const ENGINES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/engines");

/// Both engines start slowly on a small machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Numbers per second of event time, which is the size of a window.
const WINDOW: u64 = 10;

/// Numbers that are produced at once.
const ROUND: u64 = 1000;

fn flink(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let engine = Engine::prepare(bed, "flink")?;
    let mut node = bed.fresh("flink")?;
    create_topics(bed, &node)?;
    let start = |node: &Node<'_>, name: &str| -> anyhow::Result<Followed> {
        let jar = fs::read_dir(&engine.jars)?
            .filter_map(|entry| Some(entry.ok()?.path()))
            .find(|path| path.extension().is_some_and(|extension| extension == "jar"));
        let job = engine.job(node, &jar.context("there is no jar for Flink")?);
        follow(&job, TIMEOUT * 4, &node.dir().join(name))
    };
    let copied = |node: &Node<'_>, count: u64| {
        until_within(TIMEOUT, || Ok(bed.committed(node, "copies")?.lines().count() as u64 >= count))
    };
    report.check(
        "each number is copied once and counted in its window, with kill -9 of Flink and node",
        || {
            let mut first = start(&node, "first.log")?;
            send(bed, &node, 0..ROUND)?;
            copied(&node, 1)?;
            send(bed, &node, ROUND..2 * ROUND)?;
            first.process.kill()?;
            let _second = start(&node, "second.log")?;
            copied(&node, 2 * ROUND)?;
            send(bed, &node, 2 * ROUND..3 * ROUND)?;
            node.kill()?;
            node.start()?;
            // The last number closes the windows before it.
            send(bed, &node, 3 * ROUND..3 * ROUND + 1)?;
            copied(&node, 3 * ROUND + 1)?;
            let copies: String = (0..=3 * ROUND).map(|n| format!("{{\"n\":{n}}}\n")).collect();
            ensure!(
                bed.committed(&node, "copies")? == copies,
                "the copies are not the numbers in their order"
            );
            let windows = sums(3 * ROUND);
            until_within(TIMEOUT, || Ok(bed.committed(&node, "sums")?.lines().count() >= windows.len()))?;
            must_be(&bed.committed(&node, "sums")?, windows)
        },
    );
    Ok(())
}

fn spark(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let engine = Engine::prepare(bed, "spark")?;
    let node = bed.fresh("spark")?;
    create_topics(bed, &node)?;
    for (what, numbers) in [
        ("each window is counted once", 0..ROUND + 1),
        ("another run goes on where the first has ended", ROUND + 1..2 * ROUND + 1),
    ] {
        report.check(what, || {
            let end = numbers.end - 1;
            send(bed, &node, numbers)?;
            execute(engine.job(&node, &engine.jars), "", TIMEOUT)?.ok()?;
            must_be(&bed.committed(&node, "sums")?, sums(end))
        });
    }
    Ok(())
}

/// An engine installed by `pip`.
struct Engine {
    dir: PathBuf,
    python: PathBuf,
    jars: PathBuf,
}

impl Engine {
    fn prepare(bed: &TestBed, name: &str) -> anyhow::Result<Self> {
        let dir = Path::new(ENGINES).join(name);
        let python = virtual_environment(
            &bed.work().join(format!("{name}-venv")),
            &dir.join("requirements.txt"),
            &[],
        )?;
        let jars = bed.work().join(format!("{name}-jars"));
        fetch_jars(&dir.join("pom.xml"), &jars)?;
        Ok(Self { dir, python, jars })
    }

    /// Our job, with its checkpoints in the node's directory.
    fn job(&self, node: &Node<'_>, jars: &Path) -> Command {
        let mut job = Command::new(&self.python);
        job.arg(self.dir.join("job.py")).arg(node.bootstrap()).arg(jars).arg(node.dir().join("checkpoints"));
        job
    }
}

fn create_topics(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    for topic in ["numbers", "copies", "sums"] {
        let mut create = bed.tool(bed.subject, "topics")?;
        create.args(["--bootstrap-server", &node.bootstrap(), "--create", "--topic", topic]);
        execute_ok(create, "")?;
    }
    Ok(())
}

fn send(bed: &TestBed, node: &Node<'_>, numbers: Range<u64>) -> anyhow::Result<()> {
    let records: String = numbers.map(|n| format!("{{\"n\":{n},\"ms\":{}}}\n", n * 1000 / WINDOW)).collect();
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &node.bootstrap(), "-t", "numbers", "-p", "0"]);
    execute_ok(kcat, &records).map(drop)
}

/// The expected windows of all numbers below `end`, one line each.
fn sums(end: u64) -> Vec<String> {
    let window = |first: u64| {
        let total: u64 = (first..first + WINDOW).sum();
        format!("{{\"many\":{WINDOW},\"total\":{total}}}")
    };
    (0..end).step_by(WINDOW as usize).map(window).collect()
}

/// Windows may arrive in any order.
fn must_be(found: &str, mut expected: Vec<String>) -> anyhow::Result<()> {
    let mut found: Vec<&str> = found.lines().collect();
    found.sort_unstable();
    expected.sort_unstable();
    ensure!(found == expected, "{} windows came of {}: {found:?}", found.len(), expected.len());
    Ok(())
}
