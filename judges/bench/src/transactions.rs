//! Compares nodes, Ottla's and Apache Kafka's, with transactions of the Rust client.
//!
//! One producer commits transactions as fast as it can, each with records in three partitions. Then a consumer with
//! `read_committed` counts the records; those of some aborted transactions must not be among them. The nodes take
//! turns.

use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Args;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_rival::{Node, Product};

use crate::figures::{Better, Figures};
use crate::turns::{Turns, block_on};

const TOPIC: &str = "transactions";
const PARTITIONS: i32 = 3;
/// Transactions before the measurement, so that Java has compiled the hot code.
const WARM_UP: u64 = 2000;
/// Transactions that are aborted at the end.
const ABORTED: u64 = 10;
/// How long the consumer waits for further records at the end.
const PATIENCE: Duration = Duration::from_secs(20);

/// Options for measuring transactions.
#[derive(Debug, Args)]
pub struct TransactionsOptions {
    /// Committed transactions in each round
    #[arg(long, default_value_t = 2000)]
    transactions: u64,
    /// Records of each transaction
    #[arg(long, default_value_t = 100)]
    records: u64,
    /// Bytes of each record's value
    #[arg(long, default_value_t = 100)]
    size: usize,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both nodes and prints figures and ratios.
pub fn run(options: &TransactionsOptions) -> anyhow::Result<()> {
    println!(
        "# transactions: {} rounds of {} transactions of {} records of {} B",
        options.turns.rounds, options.transactions, options.records, options.size
    );
    let mut figures = Figures::default();
    options.turns.take(&options.turns.products.pair()?, &[], |node, product| {
        block_on(measure(options, node, product, &mut figures))
    })?;
    figures.print();
    Ok(())
}

async fn measure(
    options: &TransactionsOptions,
    node: &Node<'_>,
    product: Product,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let bootstrap = node.bootstrap();
    create_topic(&bootstrap).await?;
    let entries = [("bootstrap.servers", bootstrap.as_str()), ("transactional.id", "bench")];
    let config = ottla_client::producer::ProducerConfig::from_properties(entries)?;
    let producer = Producer::with_own_thread(config)?;
    producer.init_transactions().await?;
    let load = Load { producer: &producer, records: options.records, value: vec![b'x'; options.size] };
    for _ in 0..WARM_UP {
        load.send().await?;
        producer.commit_transaction().await?;
    }
    let (before, start) = (node.server()?.cpu_seconds()?, Instant::now());
    let mut commits = Vec::new();
    for _ in 0..options.transactions {
        load.send().await?;
        let sent = Instant::now();
        producer.commit_transaction().await?;
        commits.push(sent.elapsed());
    }
    let (seconds, cpu) = (start.elapsed().as_secs_f64(), node.server()?.cpu_seconds()? - before);
    for _ in 0..ABORTED {
        load.send().await?;
        producer.abort_transaction().await?;
    }
    producer.close(PATIENCE).await;
    let wanted = (WARM_UP + options.transactions) * options.records;
    let (read, read_seconds) = consume(&bootstrap, wanted).await?;
    ensure!(read == wanted, "{read} records were read, {wanted} are committed");
    commits.sort();
    let part = |share: usize| commits[(commits.len() - 1) * share / 100].as_secs_f64() * 1e3;
    let count = options.transactions as f64;
    figures.note(product, "transactions", "1/s", Better::More, count / seconds);
    figures.note(product, "commit, half", "ms", Better::Less, part(50));
    figures.note(product, "commit, 99%", "ms", Better::Less, part(99));
    figures.note(product, "node's CPU", "ms each", Better::Less, cpu * 1e3 / count);
    figures.note(product, "reading what is committed", "records/s", Better::More, read as f64 / read_seconds);
    Ok(())
}

async fn create_topic(bootstrap: &str) -> anyhow::Result<()> {
    let admin = Admin::from_properties([("bootstrap.servers", bootstrap)])?;
    let topic = NewTopic::new(TOPIC, Some(PARTITIONS), Some(1));
    for result in admin.create_topics(&[topic], CreateTopicsOptions::default()).await?.into_values() {
        result?;
    }
    admin.close();
    Ok(())
}

struct Load<'a> {
    producer: &'a Producer,
    records: u64,
    value: Vec<u8>,
}

impl Load<'_> {
    /// Starts a transaction and sends its records.
    async fn send(&self) -> anyhow::Result<()> {
        self.producer.begin_transaction()?;
        for (n, partition) in (0..self.records).zip((0..PARTITIONS).cycle()) {
            let record = ProducerRecord {
                partition: Some(partition),
                key: Some(&n.to_be_bytes()),
                ..ProducerRecord::value(TOPIC, &self.value)
            };
            self.producer.send(&record).await?;
        }
        Ok(())
    }
}

/// Counts the committed records, and the seconds that it takes.
async fn consume(bootstrap: &str, wanted: u64) -> anyhow::Result<(u64, f64)> {
    let entries = [
        ("bootstrap.servers", bootstrap),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
    ];
    let mut consumer = Consumer::new(ConsumerConfig::new(entries)?);
    consumer.assign((0..PARTITIONS).map(|partition| TopicPartition::new(TOPIC, partition))).await?;
    let start = Instant::now();
    let (mut read, mut last) = (0, start);
    // Records of aborted transactions would come last, so wait for them a little.
    while last.elapsed() < if read < wanted { PATIENCE } else { Duration::from_secs(1) } {
        let records = consumer.poll(Duration::from_millis(100)).await?;
        if records.count() > 0 {
            (read, last) = (read + records.count() as u64, Instant::now());
        }
    }
    consumer.close(PATIENCE).await?;
    Ok((read, last.duration_since(start).as_secs_f64()))
}
