//! The latency of twelve steady producers of one partition, while the node has other work.
//!
//! All rounds of a product run on one node with two log directories, so that Kafka is warmed only once.

use std::path::PathBuf;
use std::slice;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::files::{renew, segments_of};
use ottla_rival::{Node, Pair, Product};

use super::{IsolationOptions, Part, slow_file};
use crate::clients::{Client, Clients, QUICK_DELETION, Report, until_stored};
use crate::figures::{Better, Figures};

const NEW_PARTITIONS: usize = 1500;

/// The topics of the slow file and of the bystanders.
const SLOW: &str = "slow";
const STEADY: &str = "steady";

/// The topic that a consumer reads, and that moves.
const BULK: &str = "bulk";

pub(super) fn measure(options: &IsolationOptions, pair: &Pair, clients: &Clients) -> anyhow::Result<()> {
    let mut figures = Figures::default();
    for product in options.turns.measured_products() {
        measure_product(options, pair, clients, product, &mut figures)
            .with_context(|| product.to_string())?;
    }
    println!("\n## Bystanders: 12 producers, each with 50 records a second");
    figures.print();
    Ok(())
}

fn measure_product(
    options: &IsolationOptions,
    pair: &Pair,
    clients: &Clients,
    product: Product,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let second = pair.kafka.work.join("nodes").join(format!("bench-{product}-second"));
    renew(&second)?;
    let second_text = second.display().to_string();
    let settings = [&QUICK_DELETION[..], &[("log.dirs", second_text.as_str())]].concat();
    let mut node = Node::formatted_with(pair, product, &format!("bench-{product}"), &settings)?;
    node.start()?;
    for topic in [SLOW, STEADY] {
        let clients = clients.of(slice::from_ref(&node))?.with("topic", topic);
        clients.run("create")?;
        clients.run("fill")?;
    }
    if options.has(Part::SlowFile) {
        // The consumer's record must come from the file, and not from the node's memory.
        node.stop()?;
        node.start()?;
    }
    let clients = clients.of(slice::from_ref(&node))?;
    let bystanders = clients.with("topic", STEADY).start("bystanders")?;
    let dirs = [node.data(), second];
    let mut turn = Turn { options, product, node: &node, dirs, clients, bystanders, figures, failed: 0.0 };
    turn.rest(if product == Product::Kafka { options.warm_up } else { 1 })?;
    for round in 1..=options.turns.rounds {
        eprintln!("bystanders, round {round}, {product}");
        turn.round(round)?;
    }
    // Last, since new partitions would also go to the second broker.
    if options.has(Part::Bulk) {
        turn.beside_bulk()?;
    }
    Ok(())
}

/// The rounds of one product.
struct Turn<'a> {
    options: &'a IsolationOptions,
    product: Product,
    node: &'a Node<'a>,
    dirs: [PathBuf; 2],
    clients: Clients,
    bystanders: Client,
    figures: &'a mut Figures,
    /// The bystanders' records that have failed in this round.
    failed: f64,
}

impl Turn<'_> {
    fn round(&mut self, round: u32) -> anyhow::Result<()> {
        self.failed = 0.0;
        if self.options.has(Part::Rest) {
            let report = self.rest(self.options.seconds)?;
            self.note("at rest", &report)?;
        }
        if self.options.has(Part::SlowFile) {
            self.beside_slow_file()?;
        }
        if self.options.has(Part::NewPartitions) {
            self.beside_new_partitions(&format!("new{round}"))?;
        }
        self.figures.note(self.product, "failed in a round", "records", Better::Neither, self.failed);
        Ok(())
    }

    fn rest(&mut self, seconds: u64) -> anyhow::Result<Report> {
        let (report, ()) = self.bystanders.during(|| {
            thread::sleep(Duration::from_secs(seconds));
            Ok(())
        })?;
        Ok(report)
    }

    fn beside_slow_file(&mut self) -> anyhow::Result<()> {
        let dir_of = |topic| self.dirs.iter().find(|dir| dir.join(format!("{topic}-0")).exists());
        let dir = dir_of(SLOW).context("the slow partition has no directory")?;
        ensure!(dir_of(STEADY) != Some(dir), "the node has put both topics into {}", dir.display());
        let segment =
            segments_of(dir, SLOW, 0)?.into_iter().next().context("the slow partition has no file")?;
        let clients = self.clients.with("topic", SLOW).with("segment", segment.display());

        let _strace = slow_file::delay(self.node, &segment)?;
        let seconds = self.options.seconds;
        let report = self.rest(seconds)?;
        self.note("at rest under strace", &report)?;
        for (command, what) in [("read", "beside a slow consumer"), ("write", "beside a slow producer")] {
            let mut slow = clients.start(command)?;
            let (report, own) = self.bystanders.during(|| slow.window(seconds))?;
            self.note(what, &report)?;
            let what = format!("{what}: its own median");
            self.figures.note(self.product, &what, "ms", Better::Neither, own.number("p50")?);
        }
        Ok(())
    }

    fn beside_new_partitions(&mut self, topic: &str) -> anyhow::Result<()> {
        let count = self.options.scaled(NEW_PARTITIONS);
        let clients = self.clients.with("topic", topic).with("partitions", count);
        let (report, seconds) = self.bystanders.during(|| {
            let begin = Instant::now();
            clients.run("create")?;
            clients.run("fill")?;
            Ok(begin.elapsed().as_secs_f64())
        })?;
        let what = format!("beside {count} new partitions");
        self.note(&what, &report)?;
        self.figures.note(
            self.product,
            &format!("{what}: until each has a record"),
            "s",
            Better::Less,
            seconds,
        );
        clients.run("delete")?;
        until_stored(&self.dirs, topic, 0)
    }

    fn beside_bulk(&mut self) -> anyhow::Result<()> {
        let clients = self.clients.with("topic", BULK);
        clients.run("create")?;
        until_stored(&self.dirs, BULK, 1)?;
        let folder = self.dirs.iter().map(|dir| dir.join(format!("{BULK}-0"))).find(|dir| dir.exists());
        let segment = folder.context("the partition has no directory")?.join(format!("{:020}.log", 0));
        let mut reader = clients.with("segment", segment.display()).start("catch-up")?;
        let seconds = self.options.seconds;
        // Round 0 warms the nodes.
        for round in 0..=self.options.turns.rounds {
            let (report, own) = self.bystanders.during(|| reader.window(seconds))?;
            if round > 0 {
                self.note("beside a read from the disk", &report)?;
                let speed = own.number("mb_per_second")?;
                self.figures.note(self.product, "that read", "MB/s", Better::More, speed);
            }
        }
        drop(reader);

        let mut second =
            self.node.second_broker(&format!("bench-{}-broker", self.product), &QUICK_DELETION)?;
        second.start()?;
        for round in 0..=self.options.turns.rounds {
            for (broker, what) in [(2, "while a partition moves away"), (1, "while it moves back")] {
                let clients = clients.with("broker", broker);
                let (report, took) = self.bystanders.during(|| {
                    let begin = Instant::now();
                    clients.run("move")?;
                    clients.run("settle")?;
                    Ok(begin.elapsed().as_secs_f64())
                })?;
                until_stored(&[&self.dirs[..], &[second.data()]].concat(), BULK, 1)?;
                if round > 0 {
                    self.note(what, &report)?;
                    self.figures.note(self.product, &format!("{what}: its length"), "s", Better::Less, took);
                }
            }
        }
        Ok(())
    }

    fn note(&mut self, what: &str, report: &Report) -> anyhow::Result<()> {
        for (figure, name) in [
            ("median", "p50"),
            ("median of the slowest producer", "worst_p50"),
            ("p99", "p99"),
            ("longest", "longest"),
        ] {
            self.figures.note(
                self.product,
                &format!("{what}: {figure}"),
                "ms",
                Better::Less,
                report.number(name)?,
            );
        }
        self.failed += report.number("failed")?;
        Ok(())
    }
}
