//! A chain of programs copies records from topic to topic in transactions, some of which they abort, while the node and
//! the programs are killed. The last topic must have the records of the first one, once and in order.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Node, Product};

use super::Scenario;
use crate::load::Load;
use crate::process::{Followed, execute, execute_ok, follow};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "transactions",
    about: "a chain of transactional copiers, with kill -9 of the node and of the copiers in between",
    is_of_our_tools: false,
    run,
};

const PARTITIONS: &str = "4";

/// The pause between bursts of records, so that the programs keep up.
const PAUSE_MS: &str = "16";

/// The number of records for Apache Kafka's own program, which copies a single partition.
const COPIED: usize = 2000;

/// The topics of the chain.
const TOPICS: [&str; 3] = ["chain-in", "chain-between", "chain-out"];

/// The time limit of all rounds.
const TIMEOUT: Duration = Duration::from_secs(900);

/// The transactional copier of Apache Kafka's system tests.
const KAFKAS_COPIER: &str = "org.apache.kafka.tools.TransactionalMessageCopier";

/// A copying program, and the command that restarts it.
struct Copier {
    command: Command,
    errors: PathBuf,
    running: Followed,
}

impl Copier {
    fn start(mut command: Command, node: &Node<'_>, stage: usize, stop: &Path) -> anyhow::Result<Self> {
        let id = format!("copier-{stage}");
        command.arg(node.bootstrap()).args([TOPICS[stage], TOPICS[stage + 1], &id]).arg(stop);
        let errors = node.dir().join(format!("{id}.log"));
        let running = follow(&command, TIMEOUT, &errors)?;
        Ok(Self { command, errors, running })
    }

    /// Waits until it has committed further transactions.
    fn works(&mut self) -> anyhow::Result<()> {
        let errors = &self.errors;
        self.running.lines.next().with_context(|| format!("it ended, see {}", errors.display()))??;
        Ok(())
    }

    fn kill_and_restart(&mut self) -> anyhow::Result<()> {
        self.running.process.kill()?;
        self.running = follow(&self.command, TIMEOUT, &self.errors)?;
        Ok(())
    }
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut node = bed.fresh("transactions")?;
    for topic in &TOPICS[1..] {
        let mut create = bed.tool(Product::Kafka, "topics")?;
        create.args(["--bootstrap-server", &node.bootstrap(), "--create", "--topic", topic]);
        create.args(["--partitions", PARTITIONS]);
        execute_ok(create, "")?;
    }
    let acknowledged = node.dir().join("acknowledged");
    let (stop_load, stop) = (node.dir().join("stop-load"), node.dir().join("stop"));
    let mut load = bed.java("Crash");
    load.arg("load")
        .arg(node.bootstrap())
        .args([TOPICS[0], PARTITIONS])
        .arg(&acknowledged)
        .arg(&stop_load)
        .arg(PAUSE_MS);
    let rounds = bed.rounds(100, 6);
    let mut copiers = Vec::new();
    report.check(&format!("{rounds} rounds under load"), || {
        let mut load = Load::start(&load, TIMEOUT, &stop_load, &node.dir().join("load.log"))?;
        load.makes_progress(1000)?;
        let mut java = bed.java("Transactions");
        java.arg("copy");
        copiers.push(Copier::start(java, &node, 0, &stop)?);
        copiers.push(Copier::start(bed.python("transactions"), &node, 1, &stop)?);
        for round in 0..rounds {
            copiers[round % 2].works()?;
            match round % 3 {
                0 => {
                    node.kill()?;
                    node.start()?;
                }
                victim => copiers[victim - 1].kill_and_restart()?,
            }
        }
        // More than that in each of the four partitions.
        load.reaches(5 * COPIED as u64)?;
        load.stop()
    });
    for topic in &TOPICS[1..] {
        report.check(&format!("{topic} has every record, in order, once"), || {
            verify(bed, &node, topic, &acknowledged)
        });
    }
    fs::write(&stop, "")?;
    drop(copiers);
    report.check("Apache Kafka's own copier, which aborts now and then", || kafkas_copier(bed, &node));
    report.check("Apache Kafka's tools read the log of transactions", || read_log(bed, &node));
    Ok(())
}

fn verify(bed: &TestBed, node: &Node<'_>, topic: &str, acknowledged: &Path) -> anyhow::Result<()> {
    let mut verify = bed.java("Transactions");
    verify.arg("verify").arg(node.bootstrap()).args([topic, PARTITIONS]).arg(acknowledged);
    let said = execute(verify, "", TIMEOUT)?.ok()?.stdout;
    ensure!(said.contains("records"), "nothing was verified: {said}");
    eprintln!("      {}", said.trim());
    Ok(())
}

fn kafkas_copier(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    let mut copier = bed.java(KAFKAS_COPIER);
    copier.args([
        "--broker-list",
        &node.bootstrap(),
        "--transactional-id",
        "kafkas",
        "--consumer-group",
        "kafkas",
    ]);
    copier.args(["--input-topic", TOPICS[2], "--input-partition", "0", "--output-topic", "kafkas"]);
    copier.args([
        "--max-messages",
        &COPIED.to_string(),
        "--transaction-size",
        "100",
        "--enable-random-aborts",
    ]);
    let said = execute(copier, "", TIMEOUT)?.ok()?.stdout;
    ensure!(said.contains("ShutdownComplete"), "it did not finish: {said}");
    // The consumer waits for this last record, however long it takes to start.
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &node.bootstrap(), "-t", "kafkas"]);
    execute_ok(kcat, "end\n")?;
    let mut consumer = bed.tool(Product::Kafka, "console-consumer")?;
    consumer.args(["--bootstrap-server", &node.bootstrap(), "--topic", "kafkas", "--from-beginning"]);
    consumer.args(["--isolation-level", "read_committed", "--timeout-ms", "60000"]);
    consumer.args(["--max-messages", &(COPIED + 1).to_string()]);
    let read = execute(consumer, "", TIMEOUT)?.stdout;
    let expected: String =
        (0..COPIED).map(|value| format!("{value}\n")).chain(["end\n".to_owned()]).collect();
    ensure!(read == expected, "{} of {} records came through", read.lines().count(), COPIED + 1);
    Ok(())
}

/// Reads `__transaction_state` with Apache Kafka's formatter, and compares the output.
fn read_log(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    let mut list = bed.tool(Product::Kafka, "transactions")?;
    list.args(["--bootstrap-server", &node.bootstrap(), "list"]);
    let listed = execute_ok(list, "")?.stdout;
    for id in ["copier-0", "copier-1", "kafkas"] {
        let line = listed.lines().find(|line| line.starts_with(id));
        ensure!(
            line.is_some_and(|line| line.contains("Complete") || line.contains("Empty")),
            "{id}: {listed}"
        );
    }
    let mut found = 0;
    for entry in fs::read_dir(node.data())? {
        let dir = entry?.path();
        let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let log = dir.join("00000000000000000000.log");
        if !name.starts_with("__transaction_state-") || fs::metadata(&log)?.len() == 0 {
            continue;
        }
        let mut dump = bed.tool(Product::Kafka, "dump-log")?;
        dump.arg("--transaction-log-decoder").arg("--files").arg(&log);
        let dumped = execute_ok(dump, "")?.stdout;
        ensure!(!dumped.contains("isvalid: false"), "{name}: a batch is not valid");
        found += dumped.matches("\"transactionalId\"").count();
    }
    ensure!(found > 0, "there is no record of a transaction");
    Ok(())
}
