//! `ottla forget` on three nodes, of which one is down meanwhile.

mod clients;
pub(super) mod copies;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_record::{Batches, Decompressor};
use ottla_rival::files::files;
use ottla_rival::process::{Output, TIMEOUT, execute};
use ottla_rival::{Cluster, Product};

use super::Scenario;
use crate::report::Report;
use crate::test_bed::TestBed;
use clients::{Clients, Read};

pub(super) const SCENARIO: Scenario = Scenario {
    name: "forget",
    about: "the records of one customer are erased from three nodes, one of them down meanwhile; all others stay, and producers go on",
    is_of_our_tools: false,
    run,
};

/// The text that only the records to erase have.
const MARK: &str = "ann.marked@example.com";

const ORDERS: &str = "orders";
/// A compacted topic.
const PROFILES: &str = "profiles";

const SETTINGS: &[(&str, &str)] = &[
    ("log.cleaner.enable", "false"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject != Product::Ottla {
        return Ok(());
    }
    let mut cluster = Cluster::formatted_with(&bed.pair, [Product::Ottla; 3], "forget", SETTINGS, &[])?;
    cluster.node(1).configure("log.cleaner.enable=true\nlog.cleaner.backoff.ms=20")?;
    cluster.start()?;
    cluster.tool(
        "topics",
        &["--create", "--topic", ORDERS, "--partitions", "3", "--config", "segment.bytes=1048576"],
    )?;
    cluster.tool("topics", &["--create", "--topic", PROFILES, "--config", "cleanup.policy=compact"])?;
    let clients = Clients::start(&cluster.bootstrap())?;
    let mut story = Story { bed, cluster, clients, expected: Vec::new(), order: String::new() };
    let mut holds = report.check("producers write with all codecs and in transactions", || story.write())
        && report.check("refusals and --dry-run change nothing", || story.refuse())
        && report.check("the status names the node that is down, and the others erase", || story.erase())
        && report.check("the node erases when it returns, and the receipt says so", || story.bring_back())
        && report.check("all other records are as before", || story.must_read_expected())
        && report.check("producers go on, and the open transaction commits", || story.go_on())
        && report.check("a node that was killed finds out again that it is done", || story.restart())
        && report.check("a value that only the leader has compacted is found on the followers", || {
            story.erase_old_value()
        });
    if !bed.quick {
        holds = holds
            && report.check("Apache Kafka recovers the directories, and is named", || story.hand_over());
    }
    ensure!(holds, "the later steps were left out");
    Ok(())
}

struct Story<'a> {
    bed: &'a TestBed,
    cluster: Cluster<'a>,
    clients: Clients,
    /// What consumers must get: with all records, and with the committed ones.
    expected: Vec<BTreeSet<Read>>,
    order: String,
}

impl Story<'_> {
    fn write(&mut self) -> anyhow::Result<()> {
        self.clients.write(self.bed.pick(3000, 300))?;
        self.cluster.until_in_sync()?;
        self.expected = self.clients.read()?;
        ensure!(self.expected[0].len() > self.expected[1].len(), "no record is aborted or open");
        for node in self.cluster.nodes() {
            ensure!(!files_with(&node.data(), MARK)?.is_empty(), "the search of files finds nothing");
        }
        Ok(())
    }

    fn refuse(&mut self) -> anyhow::Result<()> {
        let refusal = self.forget(&["--topics", "__transaction_state", "--text", "a", "--yes"], "")?;
        ensure!(
            refusal.status == Some(1) && refusal.stderr.contains("internal topics cannot be erased"),
            "{refusal:?}"
        );
        let declined = self.forget(&["--topics", ORDERS, "--key", "42"], "n\n")?;
        ensure!(
            declined.status == Some(1) && declined.stdout.contains("This cannot be undone"),
            "{declined:?}"
        );
        let tried = self.forget(&["--topics", ".*", "--text", MARK, "--dry-run"], "")?.ok()?;
        let marked =
            self.expected[0].iter().filter(|read| read.topic == ORDERS && read.value.contains(MARK)).count();
        ensure!(
            tried.stdout.contains(&format!("orders: found {marked} of")),
            "{marked} are marked: {tried:?}"
        );
        let status = self.forget(&["status"], "")?.ok()?;
        ensure!(status.stdout.contains("There are no orders"), "{status:?}");
        Ok(())
    }

    fn erase(&mut self) -> anyhow::Result<()> {
        self.cluster.node(3).stop()?;
        let said = self.forget(&["--topics", "orders|profiles", "--where", "customer.id=42"], "y\n")?;
        // One record is no JSON.
        ensure!(
            said.status == Some(1) && said.stderr.contains("1 record of orders could not be decoded"),
            "{said:?}"
        );
        ensure!(said.stdout.contains("and 2 more with the same keys"), "{said:?}");
        let id = said.stdout.split("The order ").nth(1).and_then(|rest| rest.split(' ').next());
        self.order = id.with_context(|| format!("no order in {said:?}"))?.to_owned();
        let stays = |read: &Read| !read.value.contains(MARK) && (read.topic != PROFILES || read.key != "42");
        self.expected.iter_mut().for_each(|records| records.retain(stays));

        self.until_done(8, "the broker is down")?;
        for (node, is_down) in self.cluster.nodes().iter().zip([false, false, true]) {
            let files = files_with(node.dir(), MARK)?;
            ensure!(files.is_empty() != is_down, "{} has the text in {files:?}", node.dir().display());
        }
        Ok(())
    }

    fn bring_back(&mut self) -> anyhow::Result<()> {
        self.cluster.node(3).start()?;
        let receipt = self.forget(&["status", &self.order, "--wait"], "")?.ok()?.stdout;
        ensure!(
            receipt.contains("Given by: User:ANONYMOUS") && receipt.contains("records, from 12 replicas"),
            "{receipt}"
        );
        self.must_have_no_mark()
    }

    fn go_on(&mut self) -> anyhow::Result<()> {
        let written = self.clients.go_on()?;
        let [all, committed] = &mut self.expected[..] else { unreachable!("there are two isolation levels") };
        all.extend(written);
        *committed = all.iter().filter(|read| !read.value.contains("aborted")).cloned().collect();
        self.clients.until_stable()?;
        self.must_read_expected()
    }

    fn restart(&mut self) -> anyhow::Result<()> {
        self.cluster.node(3).kill()?;
        self.cluster.node(3).start()?;
        self.forget(&["status", &self.order, "--wait"], "")?.ok()?;
        self.must_have_no_mark()
    }

    /// Only the first node compacts.
    fn erase_old_value(&mut self) -> anyhow::Result<()> {
        let create = "--create --topic addresses --replica-assignment 1:2:3 --config cleanup.policy=compact \
                      --config segment.ms=1 --config min.cleanable.dirty.ratio=0";
        self.cluster.tool("topics", &create.split(' ').collect::<Vec<_>>())?;
        let write = |value: &str| {
            let mut command = Command::new(&self.bed.pair.ottla);
            command.args(["console-producer", "--topic", "addresses", "--reader-property", "parse.key=true"]);
            command.args(["--bootstrap-server", &self.cluster.bootstrap()]);
            execute(command, &format!("ann\t{value}\n"), TIMEOUT)?.ok()
        };
        write(MARK)?;
        ottla_rival::process::until(|| {
            write("unknown")?;
            Ok(files_with(&self.cluster.nodes()[0].data().join("addresses-0"), MARK)?.is_empty())
        })?;
        ensure!(self.must_have_no_mark().is_err(), "the followers have compacted, too");
        self.forget(&["--topics", "addresses", "--text", MARK, "--yes"], "")?.ok()?;
        ottla_rival::process::until(|| Ok(self.must_have_no_mark().is_ok()))
    }

    /// Without the checkpoints of recovery points, Apache Kafka recovers each segment.
    fn hand_over(&mut self) -> anyhow::Result<()> {
        self.cluster.until_in_sync()?;
        for id in 1..=3 {
            let node = self.cluster.node(id);
            node.kill()?;
            fs::write(node.data().join("recovery-point-offset-checkpoint"), "0\n0\n")?;
            node.switch_to(Product::Kafka);
        }
        self.cluster.start()?;
        self.cluster.until_in_sync()?;
        self.clients = Clients::start(&self.cluster.bootstrap())?;
        self.clients.until_stable()?;
        self.must_read_expected()?;
        let refusal = self.forget(&["--topics", ORDERS, "--key", "7", "--yes"], "")?;
        ensure!(
            refusal.status == Some(1) && refusal.stderr.contains("does not know ottla forget"),
            "{refusal:?}"
        );
        self.must_have_no_mark()
    }

    /// Waits until the status has so many replicas that are done, and gives a cause for the others.
    fn until_done(&self, replicas: usize, cause: &str) -> anyhow::Result<()> {
        let mut last = None;
        let waited = ottla_rival::process::until(|| {
            let said = last.insert(self.forget(&["status", &self.order], "")?);
            let done = said.stdout.lines().filter(|line| line.contains("\tDONE")).count();
            Ok(said.status == Some(1) && done == replicas && said.stdout.contains(cause))
        });
        waited.with_context(|| format!("{last:?}"))
    }

    fn must_read_expected(&self) -> anyhow::Result<()> {
        for (found, expected) in self.clients.read()?.iter().zip(&self.expected) {
            let (lost, more) = (expected.difference(found).next(), found.difference(expected).next());
            ensure!(lost.is_none() && more.is_none(), "a consumer does not get {lost:?}, and gets {more:?}");
        }
        Ok(())
    }

    fn must_have_no_mark(&self) -> anyhow::Result<()> {
        for node in self.cluster.nodes() {
            let files = files_with(node.dir(), MARK)?;
            ensure!(files.is_empty(), "the text is in {files:?}");
        }
        Ok(())
    }

    fn forget(&self, arguments: &[&str], input: &str) -> anyhow::Result<Output> {
        let mut command = Command::new(&self.bed.pair.ottla);
        command.arg("forget").args(arguments).args(["--bootstrap-server", &self.cluster.bootstrap()]);
        execute(command, input, TIMEOUT)
    }
}

/// The files below a directory that have a text, as it is or in a compressed batch.
pub(super) fn files_with(dir: &Path, text: &str) -> anyhow::Result<Vec<String>> {
    let pattern = regex::bytes::Regex::new(&regex::escape(text))?;
    let (mut found, mut decompressor) = (Vec::new(), Decompressor::with_limit(64 << 20));
    for path in files(dir)? {
        // A node may replace a checkpoint meanwhile.
        let Ok(bytes) = fs::read(&path) else { continue };
        let mut has_text = pattern.is_match(&bytes);
        for batch in Batches::new(&bytes).map_while(Result::ok).filter(|batch| batch.verify().is_ok()) {
            for record in batch.records(&mut decompressor)? {
                let record = record?;
                has_text |=
                    [record.key, record.value].into_iter().flatten().any(|bytes| pattern.is_match(bytes));
            }
        }
        found.extend(has_text.then(|| path.display().to_string()));
    }
    Ok(found)
}
