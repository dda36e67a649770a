//! Measures how long a position takes to a live board, and a payment to its fraud alert. The node has its default settings.
//!
//! Each record has the time at which it was due, so a sender that is held up makes the figures worse and not better.

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_rival::http::{self, Request};
use ottla_rival::{Node, Product, ports};

use crate::figures::markdown;
use crate::hostile::quantile;
use crate::spread::Spread;
use crate::turns::{Products, block_on};

const PARTITIONS: i32 = 4;

/// The records of these first seconds do not count, since the queries start meanwhile.
const WARM_UP_SECONDS: u64 = 3;

const PATIENCE: Duration = Duration::from_secs(60);

/// A live tile gets the same rows for each view.
const TILE: &str = r#"{"title":"Now",
"sql":"SET 'auto.offset.reset'='earliest'; SELECT due, truck, lat, lon, speed FROM positions EMIT CHANGES;"}"#;

const RULE: &str = "CREATE STREAM alerts WITH (KAFKA_TOPIC='alerts') AS SELECT card, MAX(due) AS due FROM payments \
                    WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY card HAVING COUNT(*) >= 3 EMIT ONCE;";

/// Options for measuring live results.
#[derive(Debug, Args)]
pub struct LiveOptions {
    /// Positions a second
    #[arg(long, default_value_t = 40_000, value_parser = clap::value_parser!(u64).range(1..))]
    positions: u64,
    /// Trucks that send them
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    trucks: u64,
    /// Alerts a second; there are ten times as many payments
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    alerts: u64,
    /// Measured seconds of each load in a round
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Rounds, each with a new node
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    #[command(flatten)]
    products: Products,
}

/// Measures and prints the figures.
pub fn run(options: &LiveOptions) -> anyhow::Result<()> {
    let pair = options.products.without_kafka()?;
    let mut figures: [[Spread; 3]; 2] = Default::default();
    for round in 1..=options.rounds {
        eprintln!("round {round}");
        let [console, sql] = ports::free()?.map(|port| format!("127.0.0.1:{port}"));
        let settings = [("ottla.console.listener", &*console), ("ottla.sql.listener", &*sql)];
        let mut node = Node::formatted_with(&pair, Product::Ottla, "bench-live", &settings)?;
        node.start()?;
        // These ports open after Kafka's.
        let deadline = Instant::now() + PATIENCE;
        while let Err(error) = execute(&console, "SHOW STREAMS;") {
            ensure!(Instant::now() < deadline, "SQL does not answer: {error:#}");
            thread::sleep(Duration::from_millis(100));
        }
        for (measure, [median, tail, cpu]) in [follow_board, raise_alerts].into_iter().zip(&mut figures) {
            let before = node.server()?.cpu_seconds()?;
            let mut delays = measure(options, &node.bootstrap(), &console)?;
            median.add(quantile(&mut delays, 50) / 1e3);
            tail.add(quantile(&mut delays, 99) / 1e3);
            cpu.add((node.server()?.cpu_seconds()? - before) / (WARM_UP_SECONDS + options.seconds) as f64);
        }
        node.stop()?;
        ottla_rival::files::renew(&node.data())?;
    }
    let loads = [
        format!("board: {} positions/s of {} trucks", options.positions, options.trucks),
        format!("fraud alert: {} payments/s", 10 * options.alerts),
    ];
    let rows = loads
        .into_iter()
        .zip(figures)
        .map(|(load, [median, tail, cpu])| [load, median.to_string(), tail.to_string(), cpu.to_string()]);
    print!("\n{}", markdown(["median (range)", "p50, ms", "p99, ms", "cores of the node"], rows));
    Ok(())
}

fn follow_board(options: &LiveOptions, bootstrap: &str, console: &str) -> anyhow::Result<Vec<Duration>> {
    create_stream(console, "positions", "truck VARCHAR KEY, lat DOUBLE, lon DOUBLE, speed INT", "")?;
    request(console, "POST /api/boards", r#"{"title":"Trucks"}"#)?;
    request(console, "POST /api/boards/trucks/tiles", TILE)?;
    let mut feed = request(console, "GET /api/boards/trucks/rows", "")?;
    let load = Load {
        bootstrap,
        topic: "positions",
        per_second: options.positions,
        seconds: options.seconds,
        start: Instant::now(),
    };
    let position = |number: u64, key: &mut String, fields: &mut String| {
        let (truck, step) = (number % options.trucks, number / options.trucks % 100_000);
        write!(key, "truck-{truck}")?;
        write!(fields, r#""lat":{}.{step:05},"lon":{}.{step:05},"speed":80"#, 40 + truck % 17, truck % 23)
    };
    load.beside(position, || {
        let (mut delays, mut line) = (Vec::new(), String::new());
        while (delays.len() as u64) < options.positions * options.seconds {
            line.clear();
            ensure!(
                feed.read_line(&mut line)? > 0 && !load.is_overdue(),
                "only {} rows have arrived",
                delays.len()
            );
            match line.strip_prefix(r#"{"cells":[""#) {
                Some(cells) => delays.extend(load.delay(cells)?),
                None => ensure!(!line.contains("failure"), "{line}"),
            }
        }
        Ok(delays)
    })
}

fn raise_alerts(options: &LiveOptions, bootstrap: &str, console: &str) -> anyhow::Result<Vec<Duration>> {
    // Windows by `paid` begin with the load, so none ends between the payments of a card.
    create_stream(console, "payments", "card VARCHAR KEY, amount DOUBLE, paid BIGINT", ", TIMESTAMP='paid'")?;
    execute(console, RULE)?;
    let minute = ottla_io::now_ms().unsigned_abs() / 60_000 * 60_000;
    let load = Load {
        bootstrap,
        topic: "payments",
        per_second: 10 * options.alerts,
        seconds: options.seconds,
        start: Instant::now(),
    };
    let payment = |number: u64, key: &mut String, fields: &mut String| {
        // Of ten payments, the first, fifth and ninth are of one card.
        let card = if matches!(number % 10, 4 | 8) { number / 10 * 10 } else { number };
        write!(key, "card-{card}")?;
        write!(fields, r#""amount":19.99,"paid":{}"#, minute + number * 1000 / load.per_second)
    };
    load.beside(payment, || block_on(read_alerts(&load, options.alerts * options.seconds)))
}

async fn read_alerts(load: &Load<'_>, count: u64) -> anyhow::Result<Vec<Duration>> {
    let settings = [
        ("bootstrap.servers", load.bootstrap),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
    ];
    let mut consumer = Consumer::new(ConsumerConfig::new(settings)?);
    consumer.assign((0..PARTITIONS).map(|index| TopicPartition::new("alerts", index))).await?;
    let mut delays = Vec::new();
    while (delays.len() as u64) < count {
        ensure!(!load.is_overdue(), "only {} of {count} alerts have arrived", delays.len());
        let records = consumer.poll(Duration::from_millis(500)).await?;
        for record in records.iter() {
            let value = str::from_utf8(record.value().unwrap_or_default())?;
            delays.extend(load.delay(value.split_once("\"DUE\":").context("an alert has no time")?.1)?);
        }
    }
    Ok(delays)
}

/// JSON records at a steady rate. Their field `due` has microseconds since `start`.
struct Load<'a> {
    bootstrap: &'a str,
    topic: &'a str,
    per_second: u64,
    seconds: u64,
    start: Instant,
}

impl Load<'_> {
    /// Sends all records while another thread runs `read`. `record` writes the key and the other fields for a record's number.
    fn beside(
        &self,
        record: impl Fn(u64, &mut String, &mut String) -> std::fmt::Result,
        read: impl FnOnce() -> anyhow::Result<Vec<Duration>> + Send,
    ) -> anyhow::Result<Vec<Duration>> {
        thread::scope(|scope| {
            let reading = scope.spawn(read);
            block_on(async {
                let producer = Producer::from_properties([("bootstrap.servers", self.bootstrap)])?;
                let (mut key, mut value) = (String::new(), String::new());
                for number in 0..self.per_second * (WARM_UP_SECONDS + self.seconds) {
                    let due = number * 1_000_000 / self.per_second;
                    if let Some(early) = Duration::from_micros(due).checked_sub(self.start.elapsed()) {
                        tokio::time::sleep(early).await;
                    }
                    key.clear();
                    value.clear();
                    write!(value, "{{\"due\":{due},")?;
                    record(number, &mut key, &mut value)?;
                    value.push('}');
                    producer
                        .send(&ProducerRecord::keyed(self.topic, key.as_bytes(), value.as_bytes()))
                        .await?;
                }
                producer.close(PATIENCE).await;
                Ok(())
            })?;
            reading.join().map_err(|_| anyhow!("the reader has panicked"))?
        })
    }

    /// The time since the `due` at the start of this text; none for a record of the warm-up.
    fn delay(&self, text: &str) -> anyhow::Result<Option<Duration>> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let due = Duration::from_micros(text[..digits].parse()?);
        Ok((due.as_secs() >= WARM_UP_SECONDS).then(|| self.start.elapsed().saturating_sub(due)))
    }

    fn is_overdue(&self) -> bool {
        self.start.elapsed() > Duration::from_secs(self.seconds) + PATIENCE
    }
}

fn create_stream(console: &str, name: &str, columns: &str, more: &str) -> anyhow::Result<()> {
    let with = format!("KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS={PARTITIONS}{more}");
    execute(console, &format!("CREATE STREAM {name} ({columns}, due BIGINT) WITH ({with});"))
}

fn execute(console: &str, sql: &str) -> anyhow::Result<()> {
    request(console, "POST /api/sql", &format!(r#"{{"sql":"{sql}"}}"#)).map(drop)
}

/// Returns the body of the response, which has no chunks in HTTP/1.0.
fn request(console: &str, line: &str, body: &str) -> anyhow::Result<BufReader<TcpStream>> {
    let request =
        Request::new(line, console).with_header("Origin", &format!("http://{console}")).with_body(body);
    let (head, response) = request.open(http::connect(console, PATIENCE)?)?;

    if head.status != 200 {
        bail!("{line}: {}: {}", head.status, std::io::read_to_string(response)?);
    }
    Ok(response)
}
