//! Compares nodes, Ottla's and Apache Kafka's, while many consumers commit offsets at once.
//!
//! Each consumer has a group and a connection of its own, and commits again as soon as the last commit is answered. All
//! groups belong to one partition, whose coordinator can write several commits at once, depending on
//! `group.coordinator.append.linger.ms`. The nodes take turns. All consumers share one
//! thread, which limits the rate if a node answers faster than the thread can send.

use std::time::{Duration, Instant};

use clap::Args;
use futures_util::future::try_join_all;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::{Admin, OffsetAndMetadata, TopicPartition};
use ottla_record::Offset;
use ottla_rival::{Node, Product};

use crate::figures::{Better, Figures};
use crate::turns::{Turns, block_on};

const TOPIC: &str = "commits";
/// Commits of all consumers before the measurement, so that Java has compiled the hot code.
const WARM_UP: usize = 20_000;
const PATIENCE: Duration = Duration::from_secs(20);

/// Options for measuring commits.
#[derive(Debug, Args)]
pub struct CommitsOptions {
    /// Consumers that commit at the same time, with one run for each number
    #[arg(long, value_delimiter = ',', default_value = "1,64")]
    consumers: Vec<usize>,
    /// Commits in each run
    #[arg(long, default_value_t = 40_000)]
    commits: usize,
    /// `group.coordinator.append.linger.ms` of both nodes
    #[arg(long, default_value_t = -1, allow_negative_numbers = true)]
    linger: i32,
    #[command(flatten)]
    turns: Turns,
}

/// Measures both nodes and prints figures and ratios.
pub fn run(options: &CommitsOptions) -> anyhow::Result<()> {
    println!(
        "# commits: {} rounds of {} commits, linger {}",
        options.turns.rounds, options.commits, options.linger
    );
    let linger = options.linger.to_string();
    let settings =
        [("offsets.topic.num.partitions", "1"), ("group.coordinator.append.linger.ms", linger.as_str())];
    let mut figures = Figures::default();
    options.turns.take(&options.turns.products.pair()?, &settings, |node, product| {
        block_on(measure(options, node, product, &mut figures))
    })?;
    figures.print();
    Ok(())
}

async fn measure(
    options: &CommitsOptions,
    node: &Node<'_>,
    product: Product,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let bootstrap = node.bootstrap();
    let admin = Admin::from_properties([("bootstrap.servers", bootstrap.as_str())])?;
    let topic = NewTopic::new(TOPIC, Some(1), Some(1));
    for result in admin.create_topics(&[topic], CreateTopicsOptions::default()).await?.into_values() {
        result?;
    }
    admin.close();
    for &count in &options.consumers {
        let mut consumers = Vec::with_capacity(count);
        for number in 0..count {
            let group = format!("group-{number}");
            let entries = [("bootstrap.servers", bootstrap.as_str()), ("group.id", group.as_str())];
            let mut consumer = Consumer::new(ConsumerConfig::new(entries)?);
            consumer.assign([TopicPartition::new(TOPIC, 0)]).await?;
            consumers.push(consumer);
        }
        try_join_all(consumers.iter_mut().map(|consumer| commit(consumer, WARM_UP / count))).await?;
        let (before, start) = (node.server()?.cpu_seconds()?, Instant::now());
        let each = (options.commits / count).max(1);
        let times = try_join_all(consumers.iter_mut().map(|consumer| commit(consumer, each))).await?;
        let (seconds, cpu) = (start.elapsed().as_secs_f64(), node.server()?.cpu_seconds()? - before);
        let mut times: Vec<Duration> = times.into_iter().flatten().collect();
        times.sort();
        let part = |share: usize| times[(times.len() - 1) * share / 100].as_secs_f64() * 1e3;
        let total = times.len() as f64;
        let mut note = |what: &str, unit, better, value| {
            figures.note(product, &format!("{count} at once: {what}"), unit, better, value);
        };
        note("commits", "1/s", Better::More, total / seconds);
        note("commit, half", "ms", Better::Less, part(50));
        note("commit, 99%", "ms", Better::Less, part(99));
        note("node's CPU", "us each", Better::Less, cpu * 1e6 / total);
        for consumer in consumers {
            consumer.close(PATIENCE).await?;
        }
    }
    Ok(())
}

/// Commits `count` times, one after the other, and returns how long each took.
async fn commit(consumer: &mut Consumer, count: usize) -> anyhow::Result<Vec<Duration>> {
    let mut times = Vec::with_capacity(count);
    for offset in 0..count {
        let start = Instant::now();
        let offset = OffsetAndMetadata::new(Offset(i64::try_from(offset)?));
        consumer.commit_offsets([(TopicPartition::new(TOPIC, 0), offset)].into()).await?;
        times.push(start.elapsed());
    }
    Ok(times)
}
