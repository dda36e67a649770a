//! Compares `ottla mirror` with `MirrorMaker` 2. Both copy from the same node of Apache Kafka to a new node of ours.
//!
//! Each first catches up with a backlog, whose first fifth does not count: after it, Java has compiled the hot code. Then
//! it copies a steady load, and a consumer at the target measures how long ago each record was sent. The CPU time is that
//! of the target node and of `MirrorMaker`'s process; the source's is not counted.

mod copier;
mod lag;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use ottla_client::admin::{CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_rival::files::renew;
use ottla_rival::process::execute_ok;
use ottla_rival::{Node, Pair, Product, allow_open_files};

use self::copier::Copier;
use crate::figures::{Better, Figures};
use crate::turns::{Turns, block_on};

const BACKLOG: &str = "backlog";
const PARTITIONS: i32 = 6;
const RECORD_BYTES: usize = 1000;

/// How long a step may take.
const PATIENCE: Duration = Duration::from_secs(600);

/// How often the target's end offsets are read.
const LOOK: Duration = Duration::from_millis(20);

/// Options for measuring mirrors.
#[derive(Debug, Args)]
pub struct MirrorOptions {
    /// MB of records in the backlog
    #[arg(long, default_value_t = 1500)]
    mb: u64,
    /// MB per second of the steady load
    #[arg(long, default_value_t = 10)]
    pace: u64,
    /// Seconds of the steady load; the first quarter does not count
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Partitions that are promoted
    #[arg(long, default_value_t = 1000)]
    partitions: i32,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both and prints figures and ratios.
pub fn run(options: &MirrorOptions) -> anyhow::Result<()> {
    let MirrorOptions { mb, pace, seconds, partitions, ref turns } = *options;
    ensure!(
        mb > 0 && pace > 0 && seconds > 0 && partitions > 0,
        "--mb, --pace, --seconds and --partitions must be at least 1"
    );
    let pair = turns.products.pair()?;
    println!(
        "# mirror: {} rounds of {mb} MB in records of {RECORD_BYTES} B, {PARTITIONS} partitions; kafka is MirrorMaker 2",
        turns.rounds
    );
    allow_open_files(usize::try_from(partitions)? * 8 + 1024)?;
    let mut source = Node::formatted(&pair, Product::Kafka, "bench-source")?;
    source.start()?;
    let records = mb * 1_000_000 / RECORD_BYTES as u64;
    block_on(fill(&source.bootstrap(), BACKLOG, PARTITIONS, records))?;

    let mut figures = Figures::default();
    for round in 1..=turns.rounds {
        for product in turns.measured_products() {
            eprintln!("round {round}, {product}");
            let mut note = |what: &str, unit, better, value| {
                eprintln!("  {what}: {value:.2} {unit}");
                figures.note(product, what, unit, better, value);
            };
            let measured = measure(options, &pair, &source, product, records, &mut note);
            measured.with_context(|| format!("round {round}, {product}"))?;
        }
    }
    if turns.measured_products().any(|product| product == Product::Ottla) {
        let what = format!("promote {partitions} partitions, with 5 s of quiet");
        figures.note(Product::Ottla, &what, "s", Better::Less, promote(&pair, &source, partitions)?);
    }
    source.kill()?;
    renew(&source.data())?;
    figures.print();
    Ok(())
}

fn measure(
    options: &MirrorOptions,
    pair: &Pair,
    source: &Node<'_>,
    product: Product,
    records: u64,
    note: &mut dyn FnMut(&str, &'static str, Better, f64),
) -> anyhow::Result<()> {
    let from = source.bootstrap();
    note("a plain consumer of the backlog", "MB/s", Better::More, block_on(consume(&from, records))?);

    // A new topic for each turn, so that no copier finds the load of the one before.
    let steady = format!("steady-{}", lag::now_micros());
    block_on(fill(&from, &steady, PARTITIONS, 0))?;
    let mut target = start_target(pair, product)?;
    let to = target.bootstrap();
    let copier = Copier::start(pair, product, source, &target, &format!("{BACKLOG}|{steady}"))?;

    let first = block_on(until_copied(&to, BACKLOG, PARTITIONS, records / 5))?;
    ensure!(first < records, "the backlog was copied before it could be measured; raise --mb");
    let (start, before) = (Instant::now(), copier.cpu_seconds()?);
    block_on(until_copied(&to, BACKLOG, PARTITIONS, records))?;
    let (seconds, used) = (start.elapsed().as_secs_f64(), copier.cpu_seconds()? - before);
    let mb = megabytes(records - first);
    note("catching up: rate", "MB/s", Better::More, mb / seconds);
    note("catching up: CPU with the target", "s/GB", Better::Less, used / mb * 1e3);

    let pace = options.pace;
    block_on(until_copied(&to, &steady, PARTITIONS, 0))?;
    let before = copier.cpu_seconds()?;
    let lags = lag::measure(&from, &to, &steady, pace, options.seconds)?;
    let used = copier.cpu_seconds()? - before;
    for (what, percent) in [("half", 50), ("99%", 99)] {
        let lag = lags[(lags.len() - 1) * percent / 100];
        note(&format!("{pace} MB/s: send to read at target, {what}"), "ms", Better::Less, lag);
    }
    let cost = used / (pace * options.seconds) as f64 * 1e3;
    note(&format!("{pace} MB/s: CPU with the target"), "s/GB", Better::Less, cost);
    drop(copier);
    target.kill()?;
    renew(&target.data())
}

/// The seconds that `promote` takes once all partitions are copied.
fn promote(pair: &Pair, source: &Node<'_>, partitions: i32) -> anyhow::Result<f64> {
    let records = u64::try_from(partitions)? * 10;
    block_on(fill(&source.bootstrap(), "wide", partitions, records))?;
    let target = start_target(pair, Product::Ottla)?;
    let _copier = Copier::start(pair, Product::Ottla, source, &target, "wide")?;
    block_on(until_copied(&target.bootstrap(), "wide", partitions, records))?;
    let start = Instant::now();
    mirror(pair, &target, &["promote", "old"])?;
    Ok(start.elapsed().as_secs_f64())
}

fn start_target<'a>(pair: &'a Pair, product: Product) -> anyhow::Result<Node<'a>> {
    // Only the copier is to create topics.
    let settings = [("auto.create.topics.enable", "false")];
    let name = format!("bench-{product}");
    let mut node = Node::formatted_as(pair, Product::Ottla, &name, &settings, "TmV3IGNsdXN0ZXIuLi4uLg")?;
    node.start()?;
    Ok(node)
}

/// Runs `ottla mirror`.
fn mirror(pair: &Pair, target: &Node<'_>, words: &[&str]) -> anyhow::Result<()> {
    let mut ottla = Command::new(&pair.ottla);
    ottla.arg("mirror").args(words).args(["--bootstrap-server", &target.bootstrap(), "--yes"]);
    execute_ok(ottla, "").map(drop)
}

/// Creates a topic with this many records, spread evenly.
async fn fill(bootstrap: &str, topic: &str, partitions: i32, records: u64) -> anyhow::Result<()> {
    let admin = Admin::from_properties([("bootstrap.servers", bootstrap)])?;
    let new = NewTopic::new(topic.to_owned(), Some(partitions), Some(1));
    for created in admin.create_topics(&[new], CreateTopicsOptions::default()).await?.into_values() {
        created?;
    }
    until_copied(bootstrap, topic, partitions, 0).await?;
    let producer = Producer::from_properties([("bootstrap.servers", bootstrap)])?;
    let value = [b'x'; RECORD_BYTES];
    for (_, partition) in (0..records).zip((0..partitions).cycle()) {
        let record = ProducerRecord { partition: Some(partition), ..ProducerRecord::value(topic, &value) };
        producer.send(&record).await?;
    }
    producer.close(PATIENCE).await;
    until_copied(bootstrap, topic, partitions, records).await.map(drop)
}

/// Waits until all partitions of a topic answer, and have at least this many records together. Returns how many they have.
async fn until_copied(bootstrap: &str, topic: &str, partitions: i32, records: u64) -> anyhow::Result<u64> {
    let admin = Admin::from_properties([("bootstrap.servers", bootstrap)])?;
    let start = Instant::now();
    loop {
        let asked = all(topic, partitions).map(|partition| (partition, OffsetSpec::Latest)).collect();
        let ends = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
        let sum: Result<i64, _> = ends.into_values().map(|end| end.map(|end| end.offset.0)).sum();
        match sum {
            Ok(sum) if sum >= i64::try_from(records)? => return Ok(u64::try_from(sum)?),
            sum => ensure!(start.elapsed() < PATIENCE, "{topic} has {sum:?} of {records} records"),
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// The MB per second at which the Rust client reads the backlog, without its first fifth.
async fn consume(bootstrap: &str, records: u64) -> anyhow::Result<f64> {
    let mut consumer = consumer(bootstrap, BACKLOG).await?;
    let (begin, mut read, mut first) = (Instant::now(), 0, None);
    while read < records {
        ensure!(begin.elapsed() < PATIENCE, "{read} of {records} records were read");
        if first.is_none() && read >= records / 5 {
            first = Some((read, Instant::now()));
        }
        read += consumer.poll(Duration::from_millis(500)).await?.count() as u64;
    }
    let (first, start) = first.context("the backlog was read at once; raise --mb")?;
    Ok(megabytes(records - first) / start.elapsed().as_secs_f64())
}

/// A consumer at the start of a topic.
async fn consumer(bootstrap: &str, topic: &str) -> anyhow::Result<Consumer> {
    let settings = [("bootstrap.servers", bootstrap), ("auto.offset.reset", "earliest")];
    let mut consumer = Consumer::new(ConsumerConfig::new(settings)?);
    consumer.assign(all(topic, PARTITIONS)).await?;
    Ok(consumer)
}

fn all(topic: &str, partitions: i32) -> impl Iterator<Item = TopicPartition> {
    (0..partitions).map(move |partition| TopicPartition::new(topic.to_owned(), partition))
}

fn megabytes(records: u64) -> f64 {
    records as f64 * RECORD_BYTES as f64 / 1e6
}
