//! Producers that live through the erasure, and consumers of both isolation levels.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::ensure;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_record::{Offset, Timestamp};
use ottla_rival::process::{TIMEOUT, until};
use tokio::runtime::{Builder, Runtime};

use super::{MARK, ORDERS, PROFILES};

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const PARTITIONS: [(&str, i32); 4] = [(ORDERS, 0), (ORDERS, 1), (ORDERS, 2), (PROFILES, 0)];

/// The time of the records that are written after the erasure.
const LATER: Timestamp = Timestamp(1_700_000_000_000);

/// A record as a consumer gets it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Read {
    pub(super) topic: String,
    partition: i32,
    offset: Offset,
    timestamp: Timestamp,
    pub(super) key: String,
    pub(super) value: String,
}

pub(super) struct Clients {
    bootstrap: String,
    admin: Admin,
    /// One for each codec.
    idempotent: Vec<Producer>,
    transactional: Producer,
    runtime: Runtime,
}

/// The key and the value of an order. Every seventh is of the customer to forget.
fn order(number: usize, kind: &str) -> (String, String) {
    let (id, mail) = if number.is_multiple_of(7) { (42, MARK) } else { (number % 5, "bob@example.com") };
    let padding = "x".repeat(number % 900);
    (
        id.to_string(),
        format!(
            r#"{{"kind":"{kind}","n":{number},"customer":{{"id":{id},"mail":"{mail}"}},"p":"{padding}"}}"#
        ),
    )
}

/// Sends records to the partitions of `orders` in turn, or to `profiles`, and returns them as a consumer must get them.
async fn send(
    producer: &Producer,
    topic: &str,
    timestamp: Option<Timestamp>,
    records: impl IntoIterator<Item = (String, String)>,
) -> anyhow::Result<Vec<Read>> {
    let mut deliveries = Vec::new();
    for (index, (key, value)) in (0..).zip(records) {
        let partition = if topic == ORDERS { index % 3 } else { 0 };
        let record = ProducerRecord::keyed(topic, key.as_bytes(), value.as_bytes());
        let delivery =
            producer.send(&ProducerRecord { partition: Some(partition), timestamp, ..record }).await?;
        deliveries.push((delivery, partition, key, value));
    }
    let mut sent = Vec::new();
    for (delivery, partition, key, value) in deliveries {
        let (offset, timestamp) = (delivery.done().await?.offset, timestamp.unwrap_or(Timestamp::NONE));
        sent.push(Read { topic: topic.to_owned(), partition, offset, timestamp, key, value });
    }
    Ok(sent)
}

impl Clients {
    pub(super) fn start(bootstrap: &str) -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let entered = runtime.enter();
        let servers = ("bootstrap.servers", bootstrap);
        let of_codec = |codec| Producer::from_properties([servers, ("compression.type", codec)]);
        let idempotent = CODECS.into_iter().map(of_codec).collect::<Result<_, _>>()?;
        let transactional = Producer::from_properties([
            servers,
            ("transactional.id", "shop"),
            ("compression.type", "lz4"),
            ("transaction.timeout.ms", "600000"),
        ])?;
        let admin = Admin::from_properties([servers])?;
        drop(entered);
        Ok(Self { bootstrap: bootstrap.to_owned(), admin, idempotent, transactional, runtime })
    }

    /// Writes so many orders with each codec, and three transactions, of which the last stays open.
    pub(super) fn write(&self, count: usize) -> anyhow::Result<()> {
        self.runtime.block_on(async {
            let orders = |count, kind| (0..count).map(move |number| order(number, kind));
            for producer in &self.idempotent {
                send(producer, ORDERS, None, orders(count, "plain")).await?;
                // The producer's last batch loses all its records.
                send(producer, ORDERS, None, orders(1, "plain")).await?;
            }
            let plain = &self.idempotent[0];
            send(plain, ORDERS, None, [("1".to_owned(), "no JSON".to_owned())]).await?;
            let unmarked = |key: &str| (key.to_owned(), r#"{"name":"unknown"}"#.to_owned());
            send(plain, PROFILES, None, [unmarked("42"), unmarked("7"), order(0, "profile"), unmarked("42")])
                .await?;

            let producer = &self.transactional;
            producer.init_transactions().await?;
            for kind in ["committed", "aborted", "open"] {
                producer.begin_transaction()?;
                send(producer, ORDERS, None, orders(30, kind)).await?;
                match kind {
                    "committed" => producer.commit_transaction().await?,
                    "aborted" => producer.abort_transaction().await?,
                    _ => {}
                }
            }
            Ok(())
        })
    }

    /// Lets each producer write again, and commits the open transaction. Returns the new records.
    pub(super) fn go_on(&self) -> anyhow::Result<Vec<Read>> {
        self.runtime.block_on(async {
            let mut sent = Vec::new();
            for producer in self.idempotent.iter().chain([&self.transactional]) {
                sent.extend(
                    send(producer, ORDERS, Some(LATER), (1..7).map(|number| order(number, "later"))).await?,
                );
            }
            self.transactional.commit_transaction().await?;
            Ok(sent)
        })
    }

    /// Waits until no transaction is open.
    pub(super) fn until_stable(&self) -> anyhow::Result<()> {
        let ends = |isolation| self.runtime.block_on(self.ends(isolation));
        until(|| Ok(ends(IsolationLevel::ReadCommitted)? == ends(IsolationLevel::ReadUncommitted)?))
    }

    /// All records, and the committed ones.
    pub(super) fn read(&self) -> anyhow::Result<Vec<BTreeSet<Read>>> {
        let levels = [
            (IsolationLevel::ReadUncommitted, "read_uncommitted"),
            (IsolationLevel::ReadCommitted, "read_committed"),
        ];
        levels
            .into_iter()
            .map(|(isolation, name)| self.runtime.block_on(self.read_as(isolation, name)))
            .collect()
    }

    async fn read_as(&self, isolation: IsolationLevel, name: &str) -> anyhow::Result<BTreeSet<Read>> {
        let settings = [
            ("bootstrap.servers", self.bootstrap.as_str()),
            ("isolation.level", name),
            ("fetch.max.wait.ms", "20"),
        ];
        let mut consumer = Consumer::new(ConsumerConfig::new(settings)?);
        let (ends, mut all, start) = (self.ends(isolation).await?, BTreeSet::new(), Instant::now());
        consumer.assign(ends.keys().cloned()).await?;
        ends.keys().try_for_each(|partition| consumer.seek(partition, Offset(0)))?;
        let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
        for (partition, end) in &ends {
            while consumer.position(partition).await? < *end {
                ensure!(start.elapsed() < TIMEOUT, "a consumer does not reach the end of {partition}");
                all.extend(consumer.poll(Duration::from_millis(50)).await?.iter().map(|record| Read {
                    topic: record.topic().to_string(),
                    partition: record.partition(),
                    offset: record.offset(),
                    timestamp: record.timestamp(),
                    key: text(record.key()),
                    value: text(record.value()),
                }));
            }
        }
        Ok(all)
    }

    async fn ends(&self, isolation: IsolationLevel) -> anyhow::Result<BTreeMap<TopicPartition, Offset>> {
        let wanted = PARTITIONS.map(|(topic, index)| (TopicPartition::new(topic, index), OffsetSpec::Latest));
        let listed = self.admin.list_offsets(wanted.into(), isolation).await;
        listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset))).collect()
    }
}
