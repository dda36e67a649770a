//! Reads one partition while it is local, then from a distant store, then from the node's cache. Apache Kafka has Aiven's
//! plugin, with the cache on the disk and the read-ahead that its manual recommends.
//!
//! A node's cache cannot be emptied from outside, and a restart would cost Java its compiled code. So each measurement that
//! needs the store reads its own part of the partition.

mod partition;
mod request;
mod sparse;
mod store;

use std::ops::Range;
use std::time::{Duration, Instant};
use std::{slice, thread};

use anyhow::{Context, ensure};
use clap::Args;
use futures_util::future::try_join_all;
use ottla_client::admin::OffsetSpec;
use ottla_rival::files::{renew, segments_of};
use ottla_rival::process::until;
use ottla_rival::{AivenPlugin, Bucket, Node, Pair, Product, Settings};

use self::partition::{Partition, RECORD_BYTES};
use self::store::{Distance, Store};
use crate::clients::{Client, Clients, QUICK_DELETION};
use crate::connection::Connection;
use crate::figures::{Better, Figures};
use crate::spread::Spread;
use crate::turns::{Turns, block_on};

const TOPIC: &str = "tiered";
const GIB: f64 = (1 << 30) as f64;

/// The consumers that read the same remote records at once.
const CONSUMERS: usize = 3;

/// Settings by which a node soon copies and deletes. Copying takes minutes, so they do not flatter it.
const PROMPT: [(&str, &str); 5] = [
    ("remote.log.manager.task.interval.ms", "1000"),
    ("log.retention.check.interval.ms", "1000"),
    ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
    ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
    ("rsm.config.fetch.chunk.cache.retention.ms", "3600000"),
];

/// Options for measuring tiered storage.
#[derive(Debug, Args)]
pub struct TieredOptions {
    /// MB of records in the partition; the disk needs a fifth more
    #[arg(long, default_value_t = 10_000)]
    mb: i64,
    /// Milliseconds until the store answers
    #[arg(long, default_value_t = 30)]
    latency: u64,
    /// MB per second of each connection to the store
    #[arg(long, default_value_t = 100)]
    pace: u32,
    /// Seconds in which producers are measured at rest, after as many to warm up
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both and prints figures and ratios.
pub fn run(options: &TieredOptions) -> anyhow::Result<()> {
    let TieredOptions { mb, latency, pace, ref turns, .. } = *options;
    ensure!(mb >= 200 && pace > 0, "--mb must be at least 200, and --pace at least 1");
    let plugin = AivenPlugin::from_environment()?;
    let has_kafka = turns.measured_products().any(|product| product == Product::Kafka);
    ensure!(plugin.is_some() || !has_kafka, "without --only ottla, {}", AivenPlugin::MISSING);
    let pair = if has_kafka { turns.products.pair()? } else { turns.products.without_kafka()? };
    let clients = Clients::build(&pair.kafka.work)?;
    println!(
        "# tiered: {} rounds of {mb} MB in records of {RECORD_BYTES} B; the store has {latency} ms and {pace} MB/s a connection",
        turns.rounds
    );
    let mut figures = Figures::default();
    for round in 1..=turns.rounds {
        for product in turns.measured_products() {
            eprintln!("round {round}, {product}");
            let plugin = plugin.as_ref().filter(|_| product == Product::Kafka);
            measure(options, &pair, product, plugin, &clients, &mut figures)
                .with_context(|| format!("round {round}, {product}"))?;
        }
    }
    figures.print();
    Ok(())
}

fn measure(
    options: &TieredOptions,
    pair: &Pair,
    product: Product,
    plugin: Option<&AivenPlugin>,
    clients: &Clients,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let (latency, bytes_per_second) = (Duration::from_millis(options.latency), f64::from(options.pace) * 1e6);
    let store = Store::start(Distance { latency, bytes_per_second })?;
    let bytes = options.mb * 1_000_000;
    let caches = pair.kafka.work.join("nodes/bench-caches");
    let settings = |id: usize| -> anyhow::Result<Settings> {
        let cache = caches.join(id.to_string());
        renew(&cache)?;
        let of_store = plugin.map_or_else(
            || store.bucket.short_settings(),
            |plugin| {
                plugin.settings(store.bucket).with(&[
                    ("rsm.config.chunk.size", "4194304"),
                    (
                        "rsm.config.fetch.chunk.cache.class",
                        "io.aiven.kafka.tieredstorage.fetch.cache.DiskChunkCache",
                    ),
                    ("rsm.config.fetch.chunk.cache.path", &cache.display().to_string()),
                    ("rsm.config.fetch.chunk.cache.prefetch.max.size", "16777216"),
                ])
            },
        );
        let size = (2 * bytes).to_string();
        Ok(of_store.with(&PROMPT).with(&QUICK_DELETION).with(&[("rsm.config.fetch.chunk.cache.size", &size)]))
    };
    let mut node = Node::formatted_with(pair, product, &format!("bench-{product}"), &settings(1)?.pairs())?;
    let mut second = node.second_broker(&format!("bench-{product}-second"), &settings(2)?.pairs())?;
    for node in [&mut node, &mut second] {
        node.set_environment(&Bucket::ENVIRONMENT);
    }
    node.start()?;

    let partition = Partition { bootstrap: node.bootstrap(), topic: TOPIC };
    // Ten segments become remote, and half a segment stays local.
    block_on(partition.fill((bytes * 2 / 21).min(1 << 30), bytes / RECORD_BYTES))?;
    let bases = base_offsets(&node)?;
    let clients = clients.of(slice::from_ref(&node))?.with("topic", "steady");
    clients.run("create")?;
    clients.run("fill")?;
    let producers = clients.start("bystanders")?;
    let remote_end = *bases.last().context("the partition has no segment")?;
    let mut turn = Turn { product, node: &node, store: &store, partition, remote_end, producers, figures };

    turn.while_local(Duration::from_secs(options.seconds))?;
    turn.copy()?;
    turn.new_replica(&mut second, bytes / RECORD_BYTES - remote_end)?;
    turn.jumps(&bases)?;
    turn.while_remote()?;
    node.kill()?;
    [node.data(), second.data(), caches].iter().try_for_each(|dir| renew(dir))
}

fn base_offsets(node: &Node<'_>) -> anyhow::Result<Vec<i64>> {
    let segments = segments_of(&node.data(), TOPIC, 0)?;
    segments.iter().map(|path| Ok(path.file_stem().unwrap_or_default().to_string_lossy().parse()?)).collect()
}

/// A round of one product.
struct Turn<'a> {
    product: Product,
    node: &'a Node<'a>,
    store: &'a Store,
    partition: Partition,
    /// The offset at which the active segment begins.
    remote_end: i64,
    producers: Client,
    figures: &'a mut Figures,
}

impl Turn<'_> {
    fn note(&mut self, what: &str, unit: &'static str, better: Better, value: f64) {
        eprintln!("  {what}: {value:.2} {unit}");
        self.figures.note(self.product, what, unit, better, value);
    }

    /// The offsets between two percentages of those that become remote.
    fn part(&self, percent: Range<i64>) -> Range<i64> {
        self.remote_end * percent.start / 100..self.remote_end * percent.end / 100
    }

    fn while_local(&mut self, rest: Duration) -> anyhow::Result<()> {
        let sleep = || {
            thread::sleep(rest);
            Ok(())
        };
        self.producers.during(sleep)?;
        self.beside_producers("at rest", |_| sleep())?;
        let all = self.part(0..100);
        // The first pass also warms the node up.
        self.beside_producers("beside a local read", |partition| block_on(partition.read(all.clone())))?;
        self.read("local read", all)
    }

    fn copy(&mut self) -> anyhow::Result<()> {
        let (start, before, end) = (Instant::now(), self.node.server()?.cpu_seconds()?, self.remote_end);
        self.beside_producers("while copying", |partition| {
            block_on(partition.configure("remote.storage.enable", "true"))?;
            block_on(partition.until(OffsetSpec::LatestTiered, |last| last + 1 == end))
        })?;
        self.note_pace("copying, with the producers", &(0..end), start, before)?;
        block_on(self.partition.configure("local.retention.bytes", "1"))?;
        block_on(self.partition.until(OffsetSpec::EarliestLocal, |first| first == end))?;
        // Removing the files takes the node's time too.
        let dir = self.node.data().join(format!("{TOPIC}-0"));
        until(|| {
            Ok(!dir
                .read_dir()?
                .flatten()
                .any(|file| file.path().extension().is_some_and(|end| end == "deleted")))
        })
    }

    /// Compares a new replica of the partition with one of a partition that has only as much as the local part.
    fn new_replica(&mut self, second: &mut Node<'_>, local_records: i64) -> anyhow::Result<()> {
        let plain = Partition { bootstrap: self.node.bootstrap(), topic: "plain" };
        block_on(plain.fill(1 << 30, local_records))?;
        second.start()?;
        // The first time warms the new broker up, once the controller knows it.
        until(|| Ok(block_on(plain.reassign(&[1, 2])).is_ok()))?;
        block_on(plain.reassign(&[1]))?;
        until(|| Ok(!second.data().join("plain-0").exists()))?;
        let took = block_on(plain.reassign(&[1, 2]))?;
        self.note(
            "new replica: a plain partition as large as the local part",
            "s",
            Better::Less,
            took.as_secs_f64(),
        );
        let took = block_on(self.partition.reassign(&[1, 2]))?;
        self.note("new replica: the tiered partition", "s", Better::Less, took.as_secs_f64());
        ensure!(base_offsets(second)?[0] >= self.remote_end, "the new replica has copied remote records");
        block_on(plain.reassign(&[1]))?;
        block_on(self.partition.reassign(&[1]))?;
        second.kill()
    }

    /// Fetches once from the middle of each remote segment.
    fn jumps(&mut self, bases: &[i64]) -> anyhow::Result<()> {
        let mut connection = Connection::open(self.node)?;
        let (mut times, mut gets) = (Spread::default(), Spread::default());
        for [base, next] in bases.array_windows() {
            let (start, before) = (Instant::now(), self.store.reads());
            self.partition.fetch_once(&mut connection, base.midpoint(*next))?;
            times.add(start.elapsed().as_secs_f64() * 1e3);
            // What the node reads ahead belongs to this jump.
            thread::sleep(Duration::from_millis(500));
            gets.add((self.store.reads().requests - before.requests) as f64);
        }
        self.note("jump: first record", "ms", Better::Less, times.median().context("no jump")?);
        self.note("jump: requests, with read-ahead", "GETs", Better::Less, gets.median().context("no jump")?);
        Ok(())
    }

    fn while_remote(&mut self) -> anyhow::Result<()> {
        let shared = self.part(0..10);
        self.count_requests(&format!("{CONSUMERS} consumers at once"), &shared, |turn| {
            block_on(try_join_all([(); CONSUMERS].map(|()| turn.partition.read(shared.clone())))).map(drop)
        })?;
        let beside = self.part(10..30);
        self.beside_producers("beside a first read", |partition| block_on(partition.read(beside)))?;
        for (what, part) in [("first read", self.part(30..100)), ("from the cache", self.part(0..100))] {
            self.count_requests(what, &part, |turn| turn.read(what, part.clone()))?;
        }
        Ok(())
    }

    fn read(&mut self, what: &str, offsets: Range<i64>) -> anyhow::Result<()> {
        let (start, before) = (Instant::now(), self.node.server()?.cpu_seconds()?);
        block_on(self.partition.read(offsets.clone()))?;
        self.note_pace(what, &offsets, start, before)
    }

    fn note_pace(
        &mut self,
        what: &str,
        offsets: &Range<i64>,
        start: Instant,
        cpu_before: f64,
    ) -> anyhow::Result<()> {
        let (seconds, used) =
            (start.elapsed().as_secs_f64(), self.node.server()?.cpu_seconds()? - cpu_before);
        self.note(&format!("{what}: rate"), "MB/s", Better::More, bytes_of(offsets) / 1e6 / seconds);
        self.note(&format!("{what}: CPU"), "s/GB", Better::Less, used / bytes_of(offsets) * 1e9);
        Ok(())
    }

    fn count_requests(
        &mut self,
        what: &str,
        offsets: &Range<i64>,
        action: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let before = self.store.reads();
        action(self)?;
        let (after, bytes) = (self.store.reads(), bytes_of(offsets));
        let (gets, fetched) =
            ((after.requests - before.requests) as f64, (after.bytes - before.bytes) as f64);
        self.note(&format!("{what}: requests"), "GETs/GiB", Better::Less, gets / bytes * GIB);
        self.note(&format!("{what}: bytes from the store"), "%", Better::Neither, fetched / bytes * 100.0);
        Ok(())
    }

    fn beside_producers(
        &mut self,
        what: &str,
        action: impl FnOnce(&Partition) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (report, ()) = self.producers.during(|| action(&self.partition))?;
        ensure!(report.number("failed")? == 0.0, "records of producers have failed {what}");
        self.note(&format!("producers {what}: p99"), "ms", Better::Less, report.number("p99")?);
        Ok(())
    }
}

fn bytes_of(offsets: &Range<i64>) -> f64 {
    ((offsets.end - offsets.start) * RECORD_BYTES) as f64
}
