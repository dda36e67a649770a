//! Records that a sink cannot write, on their way to another topic: `errors.deadletterqueue.*`.

use std::time::Duration;

use ottla_client::ClientError;
use ottla_client::admin::NewTopic;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::producer::{Delivery, Producer, ProducerRecord};
use ottla_connect_core::{DeadLetter, TaskError};
use ottla_connect_data::topics::Settings;
use ottla_record::Header;
use ottla_residency::PLACEMENT;
use ottla_service::{Regions, ResidencyError};

use super::clients::{Clients, create_topic, is_denial, not_created};
use super::pipeline::Failure;
use super::task::Task;
use super::worker::kafka_error;
use crate::letters::TOPIC;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The topic for a sink's dead letters.
pub(super) struct DeadLetters {
    topic: String,
    has_context: bool,
    producer: Producer,
    regions: Regions,
    /// Letters that Kafka has not acknowledged yet.
    sent: Vec<Delivery>,
}

impl DeadLetters {
    /// Creates the topic unless it exists. None if the connector has no such topic.
    pub(super) async fn open(task: &Task, settings: &Settings) -> Result<Option<Self>, TaskError> {
        let setting = |key: &str| settings.get(key).map_or("", |value| value.trim());
        let topic = setting(TOPIC).to_owned();
        if topic.is_empty() {
            return Ok(None);
        }
        let written = setting("errors.deadletterqueue.topic.replication.factor").parse().ok();
        let factor = written.filter(|factor| *factor > 0);
        let mut new = NewTopic::new(topic.as_str(), Some(1), factor);
        let regions = Regions::new(task.worker.admin.clone());
        // Each letter is checked again, since topics may come later or by `topics.regex`.
        let mut sources = Vec::new();
        for source in setting("topics").split(',').map(str::trim).filter(|source| !source.is_empty()) {
            let found = regions.find(source).await.map_err(|error| refused(error.into()))?;
            sources.extend(found.map(|_| source));
        }
        let region = regions.shared_by(&sources).await.map_err(refused)?;
        new.configs.extend(region.value().map(|value| (PLACEMENT.into(), value.into())));
        let clients = Clients::new(&task.worker, &task.owner.caller, settings);
        create_topic(&clients.admin()?, new).await.map_err(|error| match error.code() {
            code if is_denial(code) => not_created(&topic),
            code if code.is_retriable() || !matches!(error, ClientError::Api(_)) => kafka_error(code, &error),
            _ => TaskError::Stop(format!("the dead-letter topic {topic} cannot be created: {error}")),
        })?;
        let id = format!("connector-dlq-producer-{}-{}", task.id.connector, task.id.task);
        let producer = clients.producer(&[("acks", "all")], vec![("client.id", id)])?;
        Ok(Some(Self {
            topic,
            has_context: setting("errors.deadletterqueue.context.headers.enable")
                .eq_ignore_ascii_case("true"),
            producer,
            regions,
            sent: Vec::new(),
        }))
    }

    /// Sends a record with its bytes, headers and time.
    pub(super) async fn send(
        &mut self,
        task: &Task,
        record: &ConsumerRecord<'_>,
        failure: &Failure,
    ) -> Result<(), TaskError> {
        self.send_as(task, record, (record.topic(), record.partition(), record.offset().0), failure).await
    }

    /// The same for a record that stands for the one at this topic, partition and offset.
    pub(super) async fn send_as(
        &mut self,
        task: &Task,
        record: &ConsumerRecord<'_>,
        (topic, partition, offset): (&str, i32, i64),
        failure: &Failure,
    ) -> Result<(), TaskError> {
        self.regions.check_copy(&[record.topic()], &self.topic).await.map_err(refused)?;
        let context = DeadLetter {
            connector: &task.id.connector,
            task: task.id.task,
            topic,
            partition,
            offset,
            stage: failure.stage,
            class: failure.class,
            exception: failure.exception,
            cause: &failure.cause,
        };
        let context = if self.has_context { context.headers().to_vec() } else { Vec::new() };
        let mut headers: Vec<Header<'_>> =
            record.headers().map(|(key, value)| Header { key, value }).collect();
        if record.topic() != topic {
            // The letter would grow with each retry.
            headers.retain(|header| context.iter().all(|(key, _)| key.as_bytes() != header.key));
        }
        let header = |(key, value)| Header { key: str::as_bytes(key), value: Some(String::as_bytes(value)) };
        headers.extend(context.iter().map(|(key, value)| header((*key, value))));
        let letter = ProducerRecord {
            topic: &self.topic,
            timestamp: record.has_timestamp().then(|| record.timestamp()),
            key: record.key(),
            value: record.value(),
            headers: &headers,
            ..ProducerRecord::default()
        };
        let sent = self.producer.send(&letter).await;
        self.sent.push(sent.map_err(|error| kafka_error(error.code(), &error))?);
        Ok(())
    }

    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    /// Whether letters were sent since the last flush.
    pub(super) fn has_open(&self) -> bool {
        !self.sent.is_empty()
    }

    /// Waits until Kafka has all letters. Only then may the offsets of their records be committed.
    pub(super) async fn flush(&mut self) -> Result<(), TaskError> {
        for letter in self.sent.drain(..) {
            letter.done().await.map_err(|error| kafka_error(error.code(), &error))?;
        }
        Ok(())
    }

    pub(super) async fn close(self) {
        self.producer.close(CLOSE_TIMEOUT).await;
    }
}

fn refused(error: ResidencyError) -> TaskError {
    match error {
        ResidencyError::Client(error) => kafka_error(error.code(), &error),
        error => TaskError::Stop(format!("dead-letter records cannot be written: {error}")),
    }
}
