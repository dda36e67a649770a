//! The producers and consumers of our own client.

use std::future::ready;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerRecord, Listening, RebalanceListener};
use ottla_client::producer::{Producer, ProducerRecord};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{ABORT_EVERY, Client, PARTITIONS, RECORD_PAUSE, Shared, TOPIC, TRANSACTION_PAUSE, block_on};
use crate::history::{Event, RecordId, Stored};
use crate::network;
use crate::recorder::Recorder;

const IDEMPOTENT: &str = "rust-idempotent";
const TRANSACTIONAL: &str = "rust-transactional";

pub(super) const CLIENT: Client =
    Client { name: "rust", producers: [IDEMPOTENT, TRANSACTIONAL], consumer: "rust-consumer" };

pub(super) fn start(shared: &Shared) {
    shared.spawn(IDEMPOTENT, |shared| block_on(produce(shared)));
    shared.spawn(TRANSACTIONAL, |shared| block_on(transact(shared)));
    start_consumer(shared, CLIENT.consumer, TOPIC);
}

/// Reads a topic as the only member of the group `name`.
pub(super) fn start_consumer(shared: &Shared, name: &'static str, topic: &'static str) {
    shared.spawn(name, move |shared| block_on(consume(shared, name, topic)));
}

/// A consumer of committed records, from the first one on.
pub(crate) fn consumer(group: Option<&str>) -> anyhow::Result<Consumer> {
    let bootstrap = network::bootstrap();
    let settings = [
        ("bootstrap.servers", &*bootstrap),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
    ];
    Ok(Consumer::new(ConsumerConfig::new(
        settings.into_iter().chain(group.map(|group| ("group.id", group))),
    )?))
}

pub(crate) fn stored(record: &ConsumerRecord<'_>) -> Stored {
    let id = RecordId::of_value(record.value().unwrap_or_default());
    Stored { partition: record.partition(), offset: record.offset().0, id }
}

async fn produce(shared: &Shared) -> anyhow::Result<()> {
    let producer = Producer::from_properties([
        ("bootstrap.servers", &*network::bootstrap()),
        ("client.id", IDEMPOTENT),
    ])?;
    let mut answers = JoinSet::new();
    for number in (1..).take_while(|_| !shared.is_finishing()) {
        if let Err(error) = send(&producer, IDEMPOTENT, number, &shared.recorder, &mut answers).await {
            shared.recorder.error(IDEMPOTENT, error);
        }
        while answers.try_join_next().is_some() {}
        sleep(RECORD_PAUSE).await;
    }
    answers.join_all().await;
    shared.finished(IDEMPOTENT);
    Ok(())
}

/// After any error a new producer takes over, which ends the open transaction. The last one is without an error.
async fn transact(shared: &Shared) -> anyhow::Result<()> {
    let bootstrap = network::bootstrap();
    let mut number = 0;
    while !shared.is_over() {
        let producer = Producer::from_properties([
            ("bootstrap.servers", &*bootstrap),
            ("client.id", TRANSACTIONAL),
            ("transactional.id", TRANSACTIONAL),
        ])?;
        let result = transact_with(&producer, &mut number, shared).await;
        producer.close(Duration::ZERO).await;
        match result {
            Ok(()) => break,
            Err(error) => shared.recorder.error(TRANSACTIONAL, error),
        }
        sleep(TRANSACTION_PAUSE).await;
    }
    shared.finished(TRANSACTIONAL);
    Ok(())
}

async fn transact_with(producer: &Producer, number: &mut u64, shared: &Shared) -> anyhow::Result<()> {
    let (recorder, name) = (&shared.recorder, || TRANSACTIONAL.to_owned());
    producer.init_transactions().await?;
    while !shared.is_finishing() {
        *number += 1;
        let number = *number;
        producer.begin_transaction()?;
        recorder.record(Event::Begun { producer: name(), number });
        let mut answers = JoinSet::new();
        send(producer, TRANSACTIONAL, number, recorder, &mut answers).await?;
        if number.is_multiple_of(ABORT_EVERY) {
            recorder.record(Event::Aborted { producer: name(), number });
            producer.flush().await;
            producer.abort_transaction().await?;
        } else {
            producer.commit_transaction().await?;
            recorder.record(Event::Committed { producer: name(), number });
        }
        answers.join_all().await;
        sleep(TRANSACTION_PAUSE).await;
    }
    Ok(())
}

/// Sends a number to each partition. Tasks in `answers` wait for the answers.
async fn send(
    producer: &Producer,
    name: &'static str,
    number: u64,
    recorder: &Recorder,
    answers: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    for partition in 0..PARTITIONS {
        let id = RecordId::new(name, partition, number);
        let (key, value) = (format!("{name}-{partition}"), id.value());
        let record = ProducerRecord::keyed(TOPIC, key.as_bytes(), value.as_bytes());
        recorder.record(Event::Sent(id.clone()));
        let delivery = producer.send(&ProducerRecord { partition: Some(partition), ..record }).await?;
        let recorder = recorder.clone();
        answers.spawn(async move {
            match delivery.done().await {
                Ok(stored) => recorder
                    .record(Event::Acknowledged(id, Some(stored.offset.0).filter(|offset| *offset >= 0))),
                Err(error) => recorder.error(name, error),
            }
        });
    }
    Ok(())
}

async fn consume(shared: &Shared, name: &'static str, topic: &'static str) -> anyhow::Result<()> {
    let mut consumer = consumer(Some(name))?;
    consumer.set_listener(Assignments { name, recorder: shared.recorder.clone() });
    consumer.subscribe([topic]).await?;
    while !shared.is_over() {
        match consumer.poll(Duration::from_secs(1)).await {
            Ok(records) => {
                for record in records.iter() {
                    shared
                        .recorder
                        .record(Event::Read { consumer: name.to_owned(), record: stored(&record) });
                }
            }
            Err(error) => {
                shared.recorder.error(name, error);
                sleep(RECORD_PAUSE).await;
            }
        }
    }
    Ok(())
}

struct Assignments {
    name: &'static str,
    recorder: Recorder,
}

impl RebalanceListener for Assignments {
    fn assigned<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        for assigned in partitions {
            self.recorder
                .record(Event::Assigned { consumer: self.name.to_owned(), partition: assigned.partition });
        }
        Box::pin(ready(()))
    }
}
