//! Measures searches of the console in many records, and their effect on a producer.
//!
//! Searches are compared with reading the same files from the page cache. Rounds of the producer with and without a
//! search take turns, so that other load on the machine affects both alike.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{bail, ensure};
use clap::Args;
use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Timestamp};
use ottla_rival::http::{self, Request};
use ottla_rival::{Node, Product, ports};
use ottla_wire::api::find_coordinator::FindCoordinatorRequest;
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::api::{RequestBody, ResponseBody};

use crate::connection::Connection;
use crate::figures::ratio_cell;
use crate::hostile::{Client, Times, quantile};
use crate::spread::Spread;
use crate::turns::Products;

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 4;

/// Orders in a batch; together they have half a MiB.
const BATCH: usize = 5000;

/// Options for measuring the console.
#[derive(Debug, Args)]
pub struct ConsoleOptions {
    /// Orders to search, of 100 bytes each
    #[arg(long, default_value_t = 10_000_000)]
    orders: usize,
    /// Groups with committed offsets
    #[arg(long, default_value_t = 5000)]
    groups: usize,
    /// Further topics
    #[arg(long, default_value_t = 10_000)]
    topics: usize,
    /// Rounds of the producer with a search, and as many without
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Requests of the producer in a round
    #[arg(long, default_value_t = 5000)]
    requests: usize,
    #[command(flatten)]
    products: Products,
}

/// Measures and prints the figures.
pub fn run(options: &ConsoleOptions) -> anyhow::Result<()> {
    let pair = options.products.pair()?;
    let [port] = ports::free()?;
    let page = format!("127.0.0.1:{port}");
    let settings = [("ottla.console.listener", page.as_str())];
    let mut node = Node::formatted_with(&pair, Product::Ottla, "bench-console", &settings)?;
    node.start()?;
    let mut connection = Connection::open(&node)?;
    connection.create_topics([TOPIC.to_owned()].into_iter(), PARTITIONS)?;
    fill(&mut connection, options.orders)?;

    println!("# console: {} orders", options.orders);
    let read = read_files(&node.data())?;
    println!("{:<44} {read:>22} ms", "reading their files from the page cache");
    let last = options.orders - 1;
    for (what, kind, text) in [
        ("search for a text", "text", format!("order-{last}")),
        ("search by a path", "path", format!("$.id = {last}")),
        ("search by a regular expression", "regex", format!("\"id\":{last}\\b")),
    ] {
        let target =
            format!("/api/topics/{TOPIC}/messages?from=beginning&kind={kind}&find={}", escaped(&text));
        let mut times = Spread::default();
        for _ in 0..3 {
            let (time, answer) = get(port, &target)?;
            ensure!(answer.contains("\"isAll\":true,\"found\":1"), "{what}: {}", tail(&answer));
            times.add(time);
        }
        println!("{what:<44} {times:>22} ms {:>6} times", ratio_cell(times.ratio_to(&read)));
    }
    measure_producer(options, &node, port)?;

    let mut begun = Instant::now();
    commit(&mut connection, options.groups)?;
    eprintln!("{} groups after {:?}", options.groups, begun.elapsed());
    let (time, answer) = get(port, "/api/groups")?;
    let lags = answer.lines().filter(|line| line.contains("\"lag\":{")).count();
    ensure!(lags == options.groups, "{lags} groups have a lag");
    println!("{:<44} {time:>9.0} ms", format!("{} groups with their lag", options.groups));

    begun = Instant::now();
    connection.create_topics((0..options.topics).map(|index| format!("topic-{index}")), 1)?;
    eprintln!("{} topics after {:?}", options.topics, begun.elapsed());
    for (what, target) in [("topics", "/api/topics"), ("topics in the overview", "/api/overview")] {
        let (time, answer) = get(port, target)?;
        ensure!(!answer.contains("\"error\""), "{}", tail(&answer));
        println!("{:<44} {time:>9.0} ms", format!("{} {what}", options.topics));
        // Reset, so that the next page does not include the requests of this one.
        thread::sleep(Duration::from_secs(3));
    }
    node.stop()
}

fn measure_producer(options: &ConsoleOptions, node: &Node<'_>, port: u16) -> anyhow::Result<()> {
    let mut client = Client::new(node)?;
    client.round(options.requests, &mut Times::default())?;
    let (mut alone, mut beside) = (Times::default(), Times::default());
    let mut searches = 0;
    for _ in 0..options.rounds {
        client.round(options.requests, &mut alone)?;
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            let searching = scope.spawn(|| search_until(port, &is_over));
            // The first search has begun.
            thread::sleep(Duration::from_millis(100));
            let produced = client.round(options.requests, &mut beside);
            is_over.store(true, Ordering::Relaxed);
            match searching.join() {
                Ok(done) => searches += done?,
                Err(_) => bail!("the search has panicked"),
            }
            produced
        })?;
    }
    println!("a producer with acks=1, beside {searches} searches of all orders:");
    println!("{:<20} {:>10} {:>10} {:>8}", "µs", "alone", "beside", "times");
    for percent in [50, 99] {
        let [alone, beside] = [&mut alone.produce, &mut beside.produce].map(|times| quantile(times, percent));
        println!("{:<20} {alone:>10.1} {beside:>10.1} {:>8.2}", format!("{percent}%"), beside / alone);
    }
    Ok(())
}

/// Repeats a search without results until `is_over`, and returns how often.
fn search_until(port: u16, is_over: &AtomicBool) -> anyhow::Result<usize> {
    let mut done = 0;
    while !is_over.load(Ordering::Relaxed) {
        get(port, &format!("/api/topics/{TOPIC}/messages?from=beginning&find=refund"))?;
        done += 1;
    }
    Ok(done)
}

/// The console's response and the milliseconds that it took.
fn get(port: u16, target: &str) -> anyhow::Result<(f64, String)> {
    let start = Instant::now();
    let host = format!("127.0.0.1:{port}");
    let stream = http::connect(&host, Duration::from_secs(300))?;
    let (head, answer) = Request::new(&format!("GET {target}"), &host).send(stream)?;

    ensure!(head.status == 200, "{target}: {}: {}", head.status, tail(&answer));
    Ok((start.elapsed().as_secs_f64() * 1000.0, answer))
}

fn tail(text: &str) -> &str {
    &text[text.floor_char_boundary(text.len().saturating_sub(500))..]
}

/// Escapes everything but letters and digits for a URL.
fn escaped(text: &str) -> String {
    let byte = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(byte).collect()
}

/// Milliseconds to read the topic's files from the page cache, three times.
fn read_files(data: &Path) -> anyhow::Result<Spread> {
    let mut buffer = vec![0; 1 << 20];
    let mut times = Spread::default();
    for _ in 0..3 {
        let start = Instant::now();
        for partition in 0..PARTITIONS {
            for entry in data.join(format!("{TOPIC}-{partition}")).read_dir()? {
                let path = entry?.path();
                if path.extension().is_some_and(|extension| extension == "log") {
                    let mut file = File::open(path)?;
                    while file.read(&mut buffer)? > 0 {}
                }
            }
        }
        times.add(start.elapsed().as_secs_f64() * 1000.0);
    }
    Ok(times)
}

/// Produces the orders, each batch to the next partition.
fn fill(connection: &mut Connection, orders: usize) -> anyhow::Result<()> {
    let now = Timestamp(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as i64);
    for (index, first) in (0..orders).step_by(BATCH).enumerate() {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for id in first..orders.min(first + BATCH) {
            let key = format!("order-{id}");
            let value =
                format!(r#"{{"id":{id},"customer":{{"name":"Customer {}"}},"total":{}}}"#, id % 977, id % 89);
            let (key, value) = (Some(key.as_bytes()), Some(value.as_bytes()));
            batch.append(&NewRecord { timestamp: now, key, value, headers: &[] })?;
        }
        connection.produce(TOPIC, index as i32 % PARTITIONS, batch.build(&mut Compressor::new())?.into())?;
    }
    Ok(())
}

/// Commits the start offset for many groups.
fn commit(connection: &mut Connection, groups: usize) -> anyhow::Result<()> {
    // The first lookup of a coordinator creates its topic.
    let find = FindCoordinatorRequest { key: "group-0".into(), ..FindCoordinatorRequest::default() };
    connection.ask(3, &RequestBody::FindCoordinator(find))?;
    for group in 0..groups {
        let partition = |index| OffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: 0,
            ..OffsetCommitRequestPartition::default()
        };
        let topic = OffsetCommitRequestTopic {
            name: TOPIC.into(),
            partitions: (0..PARTITIONS).map(partition).collect(),
            ..OffsetCommitRequestTopic::default()
        };
        let request = OffsetCommitRequest {
            group_id: format!("group-{group}").as_str().into(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..OffsetCommitRequest::default()
        };
        let body = RequestBody::OffsetCommit(request);
        for attempt in 0.. {
            let answer = match connection.ask(8, &body)? {
                ResponseBody::OffsetCommit(answer) => answer,
                other => bail!("{other:?}"),
            };
            match answer.topics[0].partitions[0].error_code {
                0 => break,
                14..=16 if attempt < 300 => thread::sleep(Duration::from_millis(100)),
                error => bail!("group {group} cannot commit: error {error}"),
            }
        }
    }
    Ok(())
}
