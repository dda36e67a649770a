//! Writes the records of a source's task, and with them how far it has read.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use fancy_regex::Regex;
use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord, TransactionError};
use ottla_connect_core::{Stage, TaskError, TopicCreation, TransactionBoundary};
use ottla_connect_data::topics::{OffsetKey, Settings, offset_value};
use ottla_connect_data::{ByteString, Bytes, SourceOffset};
use ottla_record::{Header, Timestamp};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::clients::{Clients, create_topic, is_denial, not_created};
use super::memory::Memory;
use super::metrics::Meter;
use super::pipeline::{Failure, Written};
use super::task::Task;
use super::tolerance::Tolerance;
use super::worker::{Worker, kafka_error};

/// The least timeout of a transaction. For so long the open one of a dead task hides what follows it.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);

/// A commit waits for the end of the source's transaction until this fraction of the transaction timeout has passed.
const HOLD_FRACTION: u32 = 2;

/// How long the producer may take to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The producer of a task. Records and offsets are in one transaction, unless `exactly.once.source.support` is
/// `disabled`: then offsets follow once Kafka has the records.
pub(super) struct SourceWriter {
    worker: Arc<Worker>,
    connector: String,
    producer: Producer,
    /// Has the rights of the owner, and no grants.
    pub(super) admin: Admin,
    is_transactional: bool,
    has_own_login: bool,
    offsets_topic: String,
    creation: TopicCreation,
    boundary: TransactionBoundary,
    tolerance: Tolerance,
    memory: Memory,
    meter: Meter,
    /// Topics that exist.
    topics: BTreeSet<String>,
    open: Option<Open>,
    /// When the last transaction ended.
    last_end: Option<Instant>,
    /// The last offset that Kafka has for good and that the source does not know of yet.
    committed: Option<Arc<SourceOffset>>,
}

/// Records that are not committed yet.
struct Open {
    since: Instant,
    bytes: usize,
    /// By topic. Neighbours of the same topic share an entry.
    deliveries: Vec<(ByteString, Vec<Delivery>)>,
    /// The newest offset of each partition of the source, by the key in the topic of offsets.
    offsets: BTreeMap<Bytes, Arc<SourceOffset>>,
    last_partition: Option<(Arc<SourceOffset>, Bytes)>,
    last: Option<Arc<SourceOffset>>,
}

impl SourceWriter {
    /// Fences all earlier producers of this task, and ends their transactions.
    pub(super) async fn open(task: &Task, admin: Admin, settings: &Settings) -> Result<Self, TaskError> {
        let worker = Arc::clone(&task.worker);
        let is_transactional = worker.config.is_exactly_once();
        let mut fixed =
            vec![("client.id", format!("connector-producer-{}-{}", task.id.connector, task.id.task))];
        let transactional_id = worker.transactional_id(&task.id);
        let granted = task.owner.with_offsets(&worker.config, &transactional_id);
        if is_transactional {
            fixed.push(("transactional.id", transactional_id));
            // The commit looks at each delivery, and decides by `errors.tolerance`.
            fixed.push(("ottla.transaction.skip.invalid.records", "true".to_owned()));
        }
        let boundary = TransactionBoundary::read(settings).map_err(TaskError::Stop)?;
        let timeout = transaction_timeout(boundary.after).as_millis().to_string();
        let defaults = [("acks", "all"), ("batch.size", "65536"), ("transaction.timeout.ms", &*timeout)];
        let writer = Self {
            connector: task.id.connector.clone(),
            producer: Clients::new(&worker, &granted, settings).producer(&defaults, fixed)?,
            admin,
            is_transactional,
            has_own_login: worker.config.has_own_login("producer", settings),
            offsets_topic: offsets_topic(&worker, settings),
            creation: TopicCreation::read(settings).map_err(TaskError::Stop)?,
            boundary,
            tolerance: Tolerance::new(settings),
            memory: Memory::new(&worker.memory),
            meter: task.meter.clone(),
            topics: BTreeSet::new(),
            open: None,
            last_end: None,
            committed: None,
            worker,
        };
        if is_transactional {
            writer.producer.init_transactions().await.map_err(|error| transaction_error(&error))?;
        }
        Ok(writer)
    }

    /// Adds a record.
    pub(super) async fn send(&mut self, record: &Written, task: &Task) -> Result<(), TaskError> {
        if !self.topics.contains(&*record.topic) {
            // In a box, since the future of each record is as large as the largest that it may wait for.
            Box::pin(self.prepare_topic(&record.topic, task)).await?;
        }
        let headers = record.headers.iter();
        let headers: Vec<Header<'_>> =
            headers.map(|(key, value)| Header { key: key.as_bytes(), value: value.as_deref() }).collect();
        let sent = ProducerRecord {
            topic: &record.topic,
            partition: record.partition,
            timestamp: record.timestamp.map(Timestamp),
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let bytes = length(&record.key) + length(&record.value);
        if !self.memory.take(bytes) {
            self.producer.flush().await;
            self.memory.clear();
            self.memory.take(bytes);
        }
        self.begin()?;
        let delivery =
            self.producer.send(&sent).await.map_err(|error| record_error(&record.topic, &error))?;
        if let Some(open) = &mut self.open {
            open.bytes += bytes;
            match open.deliveries.last_mut() {
                Some((topic, deliveries)) if *topic == record.topic => deliveries.push(delivery),
                _ => open.deliveries.push((record.topic.clone(), vec![delivery])),
            }
        }
        Ok(())
    }

    /// Waits until the brokers have the records so far.
    pub(super) async fn flush(&self) {
        self.producer.flush().await;
    }

    /// Leaves a record out with a lasting warning, if `errors.tolerance` allows that.
    pub(super) async fn leave_out(
        &mut self,
        task: &Task,
        topic: &str,
        failure: &Failure,
    ) -> Result<(), TaskError> {
        let left_out =
            self.tolerance.leave_out(&task.id, &format!("a record for the topic {topic}"), failure);
        self.meter.note(|metrics, _| metrics.handle_error(left_out.is_ok(), false, ottla_io::now_ms()));
        left_out?;
        task.note_left_out(topic, failure, None);
        task.store_incidents().await;
        Ok(())
    }

    /// Notes how far the source has read.
    pub(super) fn advance(
        &mut self,
        partition: &Arc<SourceOffset>,
        offset: &Arc<SourceOffset>,
    ) -> Result<(), TaskError> {
        self.begin()?;
        let Some(open) = &mut self.open else { return Ok(()) };
        if open.last.as_ref().is_some_and(|last| Arc::ptr_eq(last, offset))
            && open.last_partition.as_ref().is_some_and(|(last, _)| Arc::ptr_eq(last, partition))
        {
            return Ok(());
        }

        let key = match &open.last_partition {
            Some((known, key)) if Arc::ptr_eq(known, partition) => key.clone(),
            _ => OffsetKey::new(self.connector.as_str(), (**partition).clone()).bytes().clone(),
        };
        open.last_partition = Some((Arc::clone(partition), key.clone()));
        open.offsets.insert(key, Arc::clone(offset));
        open.last = Some(Arc::clone(offset));
        Ok(())
    }

    /// Stores the notes of the source with the open records.
    pub(super) fn note(&mut self, partition: SourceOffset, notes: SourceOffset) -> Result<(), TaskError> {
        self.begin()?;
        if let Some(open) = &mut self.open {
            let key = OffsetKey::new(self.connector.as_str(), partition).bytes().clone();
            open.offsets.insert(key, Arc::new(notes));
        }
        Ok(())
    }

    fn begin(&mut self) -> Result<(), TaskError> {
        if self.open.is_none() {
            if self.is_transactional {
                self.producer.begin_transaction().map_err(|error| transaction_error(&error))?;
            }
            self.open = Some(Open {
                since: Instant::now(),
                bytes: 0,
                deliveries: Vec::new(),
                offsets: BTreeMap::new(),
                last_partition: None,
                last: None,
            });
        }
        Ok(())
    }

    /// When the open records are to be committed if the source has nothing more; none if there are none.
    pub(super) fn idle_due(&self) -> Option<Instant> {
        let open = self.open.as_ref()?;
        let since_last = self.last_end.map_or(Duration::MAX, |end| end.elapsed());
        Some(Instant::now() + self.boundary.idle_wait(open.since.elapsed(), since_last))
    }

    /// Until when the open records can wait for the rest of their transaction in the source.
    pub(super) fn hold_limit(&self) -> Option<Instant> {
        let open = self.open.as_ref().filter(|_| self.is_transactional)?;
        Some(open.since + self.producer.config().transaction_timeout / HOLD_FRACTION)
    }

    /// Commits if it is time to.
    pub(super) async fn commit_if_due(&mut self, task: &Task) -> Result<(), TaskError> {
        let is_due =
            self.open.as_ref().is_some_and(|open| self.boundary.is_reached(open.since.elapsed(), open.bytes));
        if is_due { self.commit(task).await } else { Ok(()) }
    }

    /// Commits all records with their offsets.
    pub(super) async fn commit(&mut self, task: &Task) -> Result<(), TaskError> {
        let Some(open) = self.open.take() else { return Ok(()) };
        let start = Instant::now();
        // The warning about a record is stored before an offset that passes it counts.
        let records = if self.is_transactional {
            let offsets = self.send_offsets(&open).await?;
            self.producer.flush().await;
            let records = self.count_written(&open, task).await?;
            for delivery in offsets {
                if let Some(error) = delivery.done().await.err().filter(is_invalid) {
                    return Err(produce_error(&error));
                }
            }
            // After a timeout the same call goes on waiting.
            while let Err(error) = self.producer.commit_transaction().await {
                if !matches!(error, TransactionError::TimedOut { .. }) {
                    return Err(transaction_error(&error));
                }
            }
            records
        } else {
            let records = self.count_written(&open, task).await?;
            for delivery in self.send_offsets(&open).await? {
                delivery.done().await.map_err(|error| produce_error(&error))?;
            }
            records
        };
        self.memory.clear();
        self.last_end = Some(Instant::now());
        self.meter.note(|metrics, now| {
            metrics.handle_written(records);
            metrics.handle_commit(records, start.elapsed(), now);
        });
        self.committed = open.last.or_else(|| self.committed.take());
        Ok(())
    }

    async fn send_offsets(&self, open: &Open) -> Result<Vec<Delivery>, TaskError> {
        let mut deliveries = Vec::new();
        for (key, offset) in &open.offsets {
            let value = offset_value(Some(offset));
            let record = ProducerRecord {
                topic: &self.offsets_topic,
                key: Some(key),
                value: value.as_deref(),
                ..ProducerRecord::default()
            };
            deliveries.push(self.producer.send(&record).await.map_err(|error| produce_error(&error))?);
        }
        Ok(deliveries)
    }

    /// Waits for the records, and leaves out those that their topic refuses. Returns the number of the others.
    async fn count_written(&mut self, open: &Open, task: &Task) -> Result<usize, TaskError> {
        let mut written = 0;
        for (topic, deliveries) in &open.deliveries {
            for delivery in deliveries {
                match delivery.done().await {
                    Ok(_) => written += 1,
                    Err(error) if is_invalid(&error) => {
                        Box::pin(self.leave_out(task, topic, &refusal(&error))).await.map_err(with_remedy)?;
                    }
                    // The commit fails, and names the first cause.
                    Err(_) if self.is_transactional => {}
                    Err(error) => return Err(produce_error(&error)),
                }
            }
        }
        Ok(written)
    }

    /// The newest committed offset, once.
    pub(super) const fn take_committed(&mut self) -> Option<Arc<SourceOffset>> {
        self.committed.take()
    }

    /// Whether this run of the task has written to a topic, perhaps in its open transaction.
    pub(super) fn has_used(&self, topic: &str) -> bool {
        self.topics.contains(topic)
    }

    /// Creates a topic unless the connector has used it before. Returns whether the topic is new.
    pub(super) async fn prepare_topic(&mut self, topic: &str, task: &Task) -> Result<bool, TaskError> {
        task.check_target(topic)?;

        let mut is_new = false;
        if !self.worker.uses_topic(&self.connector, topic) {
            is_new = self.create_topic(topic).await?;
            self.worker.report_topic(&task.id, topic).await;
        }
        self.topics.insert(topic.to_owned());
        Ok(is_new)
    }

    async fn create_topic(&self, topic: &str) -> Result<bool, TaskError> {
        // Expressions describe whole names, as in Java.
        let matches = |pattern: &str, topic: &str| {
            let pattern = Regex::new(&format!("^(?:{pattern})$"));
            pattern.is_ok_and(|pattern| pattern.is_match(topic).unwrap_or(false))
        };
        let settings = self.creation.settings(topic, &matches);
        let mut new = NewTopic::new(topic, settings.partitions, settings.replication_factor);
        new.configs
            .extend(settings.configs.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())));
        match create_topic(&self.admin, new).await {
            Ok(is_new) => Ok(is_new),
            Err(error) => match error.code() {
                // A producer with a login of its own may have the topic created.
                code if is_denial(code) && self.has_own_login => Ok(false),
                code if is_denial(code) => Err(not_created(topic)),
                ErrorCode::InvalidReplicationFactor
                | ErrorCode::InvalidPartitions
                | ErrorCode::InvalidConfig => Err(TaskError::Stop(format!(
                    "the topic {topic} cannot be created: {error}; see topic.creation.default"
                ))),
                code => Err(kafka_error(code, &error)),
            },
        }
    }

    /// Ends the producer. What is not committed is lost, and will be read again.
    pub(super) async fn close(self) {
        self.producer.close(CLOSE_TIMEOUT).await;
    }
}

/// Leaves a transaction of the source the usual time after the interval, as far as brokers allow that by default.
fn transaction_timeout(interval: Duration) -> Duration {
    let of_interval = Duration::from_secs(interval.as_secs()) * HOLD_FRACTION;
    (TRANSACTION_TIMEOUT + of_interval).min(Duration::from_mins(15)).max(of_interval)
}

/// The topic for the offsets of a source.
pub(super) fn offsets_topic(worker: &Worker, settings: &Settings) -> String {
    let own = settings.get("offsets.storage.topic").map(|topic| topic.trim().to_owned());
    own.filter(|topic| !topic.is_empty()).unwrap_or_else(|| worker.config.offsets().name)
}

/// A large record must pass three limits. The message names all, so that one change is enough.
fn record_error(topic: &str, error: &ProduceError) -> TaskError {
    match error {
        ProduceError::RecordTooLarge { size, .. } => TaskError::Stop(format!(
            "a record for the topic {topic} is too large: {error}; max.message.bytes of the topic, and \
             producer.override.max.request.size and producer.override.buffer.memory of the connector must all be above {size}"
        )),
        _ => produce_error(error),
    }
}

/// Whether the topic refuses the record for what is in it, as by a contract.
fn is_invalid(error: &ProduceError) -> bool {
    matches!(error, ProduceError::Rejected(error) if error.code == ErrorCode::InvalidRecord)
}

fn refusal(error: &ProduceError) -> Failure {
    Failure {
        stage: Stage::KafkaProduce,
        class: "org.apache.kafka.clients.producer.KafkaProducer",
        exception: "org.apache.kafka.common.InvalidRecordException",
        cause: error.to_string(),
    }
}

fn with_remedy(error: TaskError) -> TaskError {
    match error {
        TaskError::Stop(cause) => TaskError::Stop(format!(
            "{cause}; to keep these records, change the topic's schema or settings, or the connector's converters or transforms"
        )),
        other @ TaskError::Again { .. } => other,
    }
}

fn produce_error(error: &ProduceError) -> TaskError {
    kafka_error(error.code(), error)
}

fn transaction_error(error: &TransactionError) -> TaskError {
    kafka_error(error.code(), error)
}
