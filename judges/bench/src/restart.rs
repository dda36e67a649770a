//! The start after `kill -9`: how much a node reads, and how long it takes until all partitions serve.

use std::fs::{self, File};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;
use ottla_rival::files::{files, free_mib, renew};
use ottla_rival::{Node, Pair, Product, allow_open_files};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::{RequestBody, ResponseBody};
use rustix::fs::{Advice, fadvise};

use crate::connection::Connection;
use crate::figures::{Better, Figures};
use crate::turns::Turns;

const TOPIC: &str = "restart";
const RECORD_BYTES: u64 = 1000;
/// How long a node with an open port may take until all partitions serve.
const PATIENCE: Duration = Duration::from_secs(600);

/// Options for measuring restarts.
#[derive(Debug, Args)]
pub struct RestartOptions {
    /// MB of records
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    mb: u64,
    /// Partitions that share them
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..))]
    partitions: u16,
    /// MB a second that the producer sends; by default as many as it can
    #[arg(long)]
    rate: Option<u64>,
    /// Seconds between the last record and the kill
    #[arg(long, default_value_t = 0)]
    rest: u64,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both nodes and prints figures and ratios.
pub fn run(options: &RestartOptions) -> anyhow::Result<()> {
    let RestartOptions { mb, partitions, rest, turns, .. } = options;
    let pair = turns.products.pair()?;
    allow_open_files(usize::from(*partitions) * 8)?;
    ensure!(free_mib(&pair.kafka.work)? > *mb, "the disk has no room for {mb} MB; lower --mb");
    println!("# restart: {mb} MB in {partitions} partitions, killed {rest} s after the last record");
    let mut figures = Figures::default();
    for round in 1..=turns.rounds {
        for product in turns.measured_products() {
            eprintln!("round {round}, {product}");
            let node = Node::formatted(&pair, product, &format!("bench-{product}"))?;
            let data = node.data();
            let measured = measure(options, &pair, node, product, &mut figures);
            renew(&data)?;
            measured.with_context(|| format!("round {round}, {product}"))?;
        }
    }
    figures.print();
    Ok(())
}

fn measure(
    options: &RestartOptions,
    pair: &Pair,
    mut node: Node<'_>,
    product: Product,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    node.start()?;
    Connection::open(&node)?.create_topics([TOPIC.to_owned()].into_iter(), options.partitions.into())?;
    until_served(&node, options.partitions, 0)?;
    let (records, start) = (options.mb * 1_000_000 / RECORD_BYTES, Instant::now());
    produce(pair, &node, records, options.rate)?;
    figures.note(product, "load", "MB/s", Better::Neither, options.mb as f64 / start.elapsed().as_secs_f64());
    figures.note(product, "CPU before the kill", "s", Better::Less, node.server()?.cpu_seconds()?);
    thread::sleep(Duration::from_secs(options.rest));
    node.kill()?;
    let stored = evict(&node)?;

    let start = Instant::now();
    node.start()?;
    until_served(&node, options.partitions, records)?;
    figures.note(product, "until all partitions serve", "s", Better::Less, start.elapsed().as_secs_f64());
    let counters = fs::read_to_string(format!("/proc/{}/io", node.server()?.pid()))?;
    for (what, field) in [("read from the disk", "read_bytes: "), ("read by system calls", "rchar: ")] {
        let bytes = counters.lines().find_map(|line| line.strip_prefix(field));
        let bytes: f64 =
            bytes.context("the kernel does not count the bytes that a process reads")?.parse()?;
        figures.note(product, what, "MB", Better::Less, bytes / 1e6);
        figures.note(
            product,
            &format!("{what}, of the logs"),
            "%",
            Better::Less,
            bytes / stored as f64 * 100.0,
        );
    }
    Ok(())
}

/// Our tool loads both products, since it ends within milliseconds of its last record.
fn produce(pair: &Pair, node: &Node<'_>, records: u64, mb_per_second: Option<u64>) -> anyhow::Result<()> {
    let throughput =
        mb_per_second.map_or_else(|| "-1".to_owned(), |mb| (mb * 1_000_000 / RECORD_BYTES).to_string());
    let mut tool = pair.tool(Product::Ottla, "producer-perf-test")?;
    tool.args(["--bootstrap-server", &node.bootstrap(), "--topic", TOPIC, "--throughput", &throughput]);
    tool.args(["--num-records", &records.to_string(), "--record-size", &RECORD_BYTES.to_string()]);
    let output = tool.output().context("cannot start the producer")?;
    ensure!(output.status.success(), "the producer failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Takes the node's files out of the page cache. Returns the bytes of its log files.
fn evict(node: &Node<'_>) -> anyhow::Result<u64> {
    let mut stored = 0;
    for path in files(&node.data())? {
        let file = File::open(&path)?;
        // The kernel keeps pages that it has not written.
        file.sync_data()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
        if path.extension().is_some_and(|extension| extension == "log") {
            stored += file.metadata()?.len();
        }
    }
    Ok(stored)
}

/// Waits until all partitions answer, and consumers see so many records in them.
fn until_served(node: &Node<'_>, partitions: u16, records: u64) -> anyhow::Result<()> {
    let start = Instant::now();
    loop {
        match visible_records(node, partitions) {
            Ok(visible) if visible == records => return Ok(()),
            last if start.elapsed() > PATIENCE => {
                bail!("the node does not serve {records} records: {last:?}")
            }
            _ => thread::sleep(Duration::from_millis(20)),
        }
    }
}

fn visible_records(node: &Node<'_>, partitions: u16) -> anyhow::Result<u64> {
    let latest = |partition_index| ListOffsetsPartition {
        partition_index,
        timestamp: -1,
        ..ListOffsetsPartition::default()
    };
    let partitions = (0..i32::from(partitions)).map(latest).collect();
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions, ..ListOffsetsTopic::default() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() };
    let ResponseBody::ListOffsets(answer) =
        Connection::open(node)?.ask(7, &RequestBody::ListOffsets(request))?
    else {
        bail!("the answer is not one to ListOffsets")
    };
    let mut records = 0;
    for partition in answer.topics.iter().flat_map(|topic| &topic.partitions) {
        ensure!(partition.error_code == 0, "{partition:?}");
        records += u64::try_from(partition.offset)?;
    }
    Ok(records)
}
