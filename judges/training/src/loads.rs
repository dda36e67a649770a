//! Producers send orders, while two groups and a share group read them.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use ottla_client::Admin;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::share_consumer::{ShareConsumer, ShareConsumerConfig};

use crate::cluster::Cluster;

const PRODUCERS: usize = 4;
const PARTITIONS: i32 = 12;

/// Only a load that is stuck waits this long.
const PATIENCE: Duration = Duration::from_secs(120);

type Settings = Vec<(&'static str, String)>;

pub(crate) struct Load {
    pub(crate) topic: &'static str,
    topic_config: &'static [(&'static str, &'static str)],
    protocol: &'static str,
    codec: &'static str,
    /// In each round, a producer sends `burst` records and waits until they are acknowledged.
    rounds: usize,
    burst: usize,
    /// Whether each round is a transaction.
    is_transactional: bool,
    has_share_group: bool,
}

const SMALL: Load = Load {
    topic: "small",
    topic_config: &[],
    protocol: "SSL",
    codec: "lz4",
    rounds: 2000,
    burst: 2,
    is_transactional: false,
    has_share_group: false,
};
const FULL: Load = Load { topic: "full", rounds: 10, burst: 2000, ..SMALL };

const COMPACTED: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.bytes", "1048576"), ("min.cleanable.dirty.ratio", "0.01")];

pub(crate) const LOADS: [Load; 10] = [
    SMALL,
    Load { topic: "plain", protocol: "PLAINTEXT", codec: "none", rounds: 1000, ..SMALL },
    Load { topic: "wide", rounds: 300, burst: 40, ..SMALL },
    Load { topic: "compacted", topic_config: &COMPACTED, protocol: "PLAINTEXT", codec: "none", ..FULL },
    FULL,
    Load { topic: "zstd", codec: "zstd", ..FULL },
    Load { topic: "gzip", codec: "gzip", rounds: 20, burst: 100, ..SMALL },
    Load { topic: "shared", codec: "snappy", rounds: 500, burst: 10, has_share_group: true, ..SMALL },
    Load { topic: "transactions", rounds: 150, burst: 10, is_transactional: true, ..SMALL },
    Load { topic: "flushed", topic_config: &[("flush.messages", "1")], rounds: 300, ..SMALL },
];

impl Load {
    pub(crate) async fn run(&self, cluster: &Cluster, rounds_max: usize) -> anyhow::Result<()> {
        let (client, rounds) = (cluster.client(self.protocol)?, self.rounds.min(rounds_max));
        let mut topic = NewTopic::new(self.topic, Some(PARTITIONS), Some(cluster.replicas));
        topic.configs.extend(self.topic_config.iter().map(|&(key, value)| (key.into(), value.into())));
        let admin = Admin::from_properties(client.clone())?;
        for (_, created) in admin.create_topics(&[topic], CreateTopicsOptions::default()).await? {
            created?;
        }
        let producers = (0..PRODUCERS).map(|number| self.produce(client.clone(), number, rounds));
        let count = PRODUCERS * rounds * self.burst;
        let groups = ["classic", "consumer"].map(|protocol| self.consume(client.clone(), protocol, count));
        let work = async { tokio::try_join!(try_join_all(producers), try_join_all(groups)) };
        tokio::select! {
            done = work => done.map(drop),
            Err(error) = self.share(client.clone()), if self.has_share_group => Err(error),
        }
    }

    async fn produce(&self, mut settings: Settings, number: usize, rounds: usize) -> anyhow::Result<()> {
        settings.extend([
            ("compression.type", self.codec.to_owned()),
            ("linger.ms", "1".to_owned()),
            ("batch.size", "262144".to_owned()),
        ]);
        if self.is_transactional {
            settings.push(("transactional.id", format!("{}-{number}", self.topic)));
        }
        let producer = Producer::from_properties(settings)?;
        if self.is_transactional {
            producer.init_transactions().await?;
        }
        for round in 0..rounds {
            if self.is_transactional {
                producer.begin_transaction()?;
            }
            let mut deliveries = Vec::new();
            for index in 0..self.burst {
                let id = (round * self.burst + index) * PRODUCERS + number;
                let (key, value) = (id.to_string(), order(id));
                let record = ProducerRecord::keyed(self.topic, key.as_bytes(), value.as_bytes());
                deliveries.push(producer.send(&record).await?);
            }
            for delivery in deliveries {
                delivery.done().await?;
            }
            if self.is_transactional {
                producer.commit_transaction().await?;
            }
        }
        Ok(())
    }

    async fn consume(&self, mut settings: Settings, protocol: &str, count: usize) -> anyhow::Result<()> {
        let isolation = if self.is_transactional { "read_committed" } else { "read_uncommitted" };
        settings.extend([
            ("group.id", format!("{}-{protocol}", self.topic)),
            ("group.protocol", protocol.to_owned()),
            ("auto.offset.reset", "earliest".to_owned()),
            ("auto.commit.interval.ms", "100".to_owned()),
            ("isolation.level", isolation.to_owned()),
        ]);
        let mut consumer = Consumer::new(ConsumerConfig::new(settings)?);
        consumer.subscribe([self.topic]).await?;
        let mut read = 0;
        while read < count {
            let records = consumer.poll(PATIENCE).await?;
            ensure!(!records.is_empty(), "a group has got only {read} of {count} records");
            read += records.count();
        }
        ensure!(read == count, "a group has got {read} records in place of {count}");
        consumer.close(PATIENCE).await.context("a group does not close")
    }

    /// A share group begins at the end of each partition, so its number of records is not known.
    async fn share(&self, mut settings: Settings) -> anyhow::Result<Infallible> {
        settings.push(("group.id", format!("{}-share", self.topic)));
        let mut consumer = ShareConsumer::new(ShareConsumerConfig::new(settings)?);
        consumer.subscribe([self.topic])?;
        loop {
            consumer.poll(PATIENCE).await?;
        }
    }
}

/// JSON of some hundred bytes, which codecs shrink to about a third.
fn order(id: usize) -> String {
    let mixed = |salt: u64| (id as u64 + salt).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    let item = |line| format!(r#"{{"article":"A-{}","amount":{},"currency":"EUR"}}"#, mixed(line), line + 1);
    let items: Vec<String> = (0..=mixed(0) % 12).map(item).collect();
    format!(r#"{{"id":{id},"customer":"C-{}","state":"placed","items":[{}]}}"#, mixed(99), items.join(","))
}
