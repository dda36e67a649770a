//! The producers of a round.

use std::slice;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_client::admin::HangingTransaction;
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use tokio::time::{sleep, timeout};

use super::ledger::{self, Ledger, Outcome, Sent};
use crate::cluster::{LOOK, PATIENCE};
use crate::load::block_on;
use crate::network;

const RECORDS_PER_BATCH: usize = 4;
const ABORT_EVERY: usize = 3;
const FILL_STEPS: usize = 7;

/// Limits a topic to a few megabytes if an outage is slow to begin.
const LOAD_STEPS_MAX: usize = 400;

/// Writes about four segments to each topic.
pub(super) fn fill(ledgers: &mut [Ledger]) -> anyhow::Result<()> {
    within(PATIENCE, async {
        let producers = Producers::start().await?;
        for _ in 0..FILL_STEPS {
            for ledger in &mut *ledgers {
                producers.step(ledger).await?;
            }
        }
        Ok(())
    })
    .context("cannot fill the topics")
}

/// Writes to a topic while `action` runs. The producers then vanish without a retry, and may leave a transaction open.
pub(super) fn during(ledger: &mut Ledger, action: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let is_over = AtomicBool::new(false);
    let (started, has_started) = mpsc::channel();

    let write = move || async move {
        let producers = Producers::start().await?;
        producers.step(ledger).await?;
        started.send(())?;

        for _ in 0..LOAD_STEPS_MAX {
            // Errors are expected once the outage has begun.
            if producers.step(ledger).await.is_err() {
                break;
            }
        }
        anyhow::Ok(())
    };
    let until_over = async || {
        while !is_over.load(Ordering::Relaxed) {
            sleep(LOOK / 10).await;
        }
    };

    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            block_on(async {
                tokio::select! {
                    result = write() => result,
                    () = until_over() => Ok(()),
                }
            })
        });
        let result =
            has_started.recv_timeout(PATIENCE).context("the load does not start").and_then(|()| action());

        is_over.store(true, Ordering::Relaxed);
        writer.join().map_err(|_| anyhow!("the load has panicked"))?.and(result)
    })
}

/// Ends an open transaction as a restarted application does, so that consumers need not wait for its timeout.
pub(super) fn fence(limit: Duration) -> anyhow::Result<()> {
    within(limit, async { Producers::start().await.map(drop) })
        .context("cannot restart the transactional producer")
}

/// Aborts the transactions that are open although their producer has restarted. Returns their number.
///
/// A partition that loses the end of its log can lose a marker. As in Apache Kafka, only the operator can end the transaction then.
pub(super) fn abort_hanging(topic: &str, limit: Duration) -> anyhow::Result<usize> {
    let partition = TopicPartition::new(topic.to_owned(), 0);
    let mut aborted = 0;
    within(limit, async {
        let admin = Admin::from_properties([("bootstrap.servers", network::bootstrap().as_str())])?;
        let producers = admin
            .describe_producers(slice::from_ref(&partition))
            .await
            .remove(&partition)
            .context("no answer")??;
        for producer in producers.iter().filter(|producer| producer.current_transaction_start.is_some()) {
            let transaction = HangingTransaction {
                partition: partition.clone(),
                producer_id: producer.producer_id,
                producer_epoch: producer.producer_epoch.try_into()?,
                coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
            };
            admin.abort_transaction(&transaction).await?;
            aborted += 1;
        }
        Ok(())
    })
    .context("cannot abort hanging transactions")?;
    Ok(aborted)
}

fn within(limit: Duration, work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    block_on(async { timeout(limit, work).await? })
}

struct Producers {
    plain: Producer,
    transactional: Producer,
}

impl Producers {
    async fn start() -> anyhow::Result<Self> {
        let bootstrap = network::bootstrap();
        let servers = ("bootstrap.servers", bootstrap.as_str());
        let plain = Producer::from_properties([servers])?;
        let transactional = Producer::from_properties([servers, ("transactional.id", "damage")])?;

        transactional.init_transactions().await?;
        Ok(Self { plain, transactional })
    }

    /// Writes three batches. Unless the topic is compacted, the outer two form a transaction.
    async fn step(&self, ledger: &mut Ledger) -> anyhow::Result<()> {
        if ledger.is_compacted {
            for _ in 0..3 {
                send_batch(&self.plain, ledger, None).await?;
            }
            return Ok(());
        }

        let index = ledger.transactions.len();
        ledger.transactions.push(Outcome::Aborted);
        self.transactional.begin_transaction()?;
        send_batch(&self.transactional, ledger, Some(index)).await?;
        send_batch(&self.plain, ledger, None).await?;
        send_batch(&self.transactional, ledger, Some(index)).await?;

        if (index + 1).is_multiple_of(ABORT_EVERY) {
            return Ok(self.transactional.abort_transaction().await?);
        }

        ledger.transactions[index] = Outcome::Unknown;
        self.transactional.commit_transaction().await?;
        ledger.transactions[index] = Outcome::Committed;
        Ok(())
    }
}

async fn send_batch(
    producer: &Producer,
    ledger: &mut Ledger,
    transaction: Option<usize>,
) -> anyhow::Result<()> {
    let mut deliveries = Vec::new();
    for number in (ledger.records.len()..).take(RECORDS_PER_BATCH) {
        let key = ledger::key(number);
        let value = ledger::value(number);
        let record = ProducerRecord::keyed(&ledger.topic, key.as_bytes(), value.as_bytes());
        ledger.records.push(Sent { offset: None, transaction });
        deliveries.push((number, producer.send(&record).await?));
    }

    for (number, delivery) in deliveries {
        ledger.records[number].offset = Some(delivery.done().await?.offset.0).filter(|offset| *offset >= 0);
    }
    Ok(())
}
