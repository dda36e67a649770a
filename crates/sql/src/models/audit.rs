//! The audit topic, which all queries of all servers share. It is written outside their transactions, so that an answer that was paid for
//! outlives the query that asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_client::consumer::Consumer;
use ottla_client::producer::{ProduceError, Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_io::now_ms;
use ottla_record::{Offset, Timestamp};
use ottla_service::KafkaLogin;
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::sync::{OnceCell, watch};

use super::record::{Outcome, outcome_of, remove_texts};
use super::spending::{Spending, midnight_before};
use crate::topics::{create_topic, list_offsets, partitions_of};

/// The name of the topic.
pub(crate) const TOPIC: &str = "_ottla_model_calls";

const CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "2592000000"), ("max.message.bytes", "16777216")];

const POLL: Duration = Duration::from_millis(200);

/// How long a question waits until the tokens of the day are counted, before its query says so.
const COUNT_LIMIT: Duration = Duration::from_secs(10);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// Outcomes by the hashes of their questions, for each partition of a query.
pub(crate) type Outcomes = BTreeMap<i32, BTreeMap<String, Outcome>>;

/// The audit topic.
#[derive(Debug)]
pub(crate) struct AuditTopic {
    login: KafkaLogin,
    service: String,
    replicas: Option<i16>,
    admin: Admin,
    producer: OnceCell<Producer>,
    /// The offset after the last record that this process has written, or found when it opened the topic.
    end: AtomicI64,
    /// Why the topic cannot be written.
    problem: Mutex<Option<String>>,
    is_counting: AtomicBool,
    spending: Mutex<Spending>,
    /// The offset after the last record in `spending`.
    counted: watch::Sender<i64>,
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

impl AuditTopic {
    pub(crate) fn new(login: KafkaLogin, service: String, replicas: Option<i16>, admin: Admin) -> Self {
        Self {
            login,
            service,
            replicas,
            admin,
            producer: OnceCell::new(),
            end: AtomicI64::new(0),
            problem: Mutex::default(),
            is_counting: AtomicBool::new(false),
            spending: Mutex::default(),
            counted: watch::Sender::new(0),
        }
    }

    /// Creates the topic unless it exists.
    async fn open(&self) -> Result<&Producer, String> {
        let open = async {
            if partitions_of(&self.admin, TOPIC).await.is_err() {
                let mut topic = NewTopic::new(TOPIC, Some(1), self.replicas);
                topic.configs = CONFIGS.map(|(key, value)| (key.into(), value.into())).into();
                let created = create_topic(&self.admin, topic).await;
                created.map_err(|error| format!("cannot create the topic {TOPIC}: {error}"))?;
            }
            self.end.fetch_max(self.offset(OffsetSpec::Latest).await?, Ordering::Relaxed);
            let producer = self.login.producer(&[
                ("client.id", "ottla-sql-models"),
                ("compression.type", "lz4"),
                ("max.request.size", "17000000"),
            ]);
            producer.map_err(|error| error.to_string())
        };
        self.producer.get_or_try_init(|| open).await
    }

    async fn offset(&self, spec: OffsetSpec) -> Result<i64, String> {
        let listed = list_offsets(&self.admin, &[partition()], spec).await;
        let listed = listed.map_err(|error| format!("cannot read the topic {TOPIC}: {error}"))?;
        Ok(listed.get(&partition()).map_or(-1, |offset| offset.0))
    }

    /// All records that will be written from now on, by any process, are behind this offset.
    pub(crate) fn position(&self) -> i64 {
        self.end.load(Ordering::Relaxed)
    }

    /// Writes the records of a query, and waits until the cluster has them. If it cannot take them, this goes on until it can: an answer
    /// that was paid for must not be lost.
    pub(crate) async fn write(&self, query: &str, records: Vec<Json>) {
        join_all(records.into_iter().map(|record| self.write_one(query, record))).await;
        *self.problem.lock() = None;
    }

    async fn write_one(&self, query: &str, mut record: Json) {
        let mut has_texts = true;
        loop {
            match self.try_write(query, &record.to_string()).await {
                Ok(()) => return,
                Err((ErrorCode::MessageTooLarge, _)) if has_texts => {
                    remove_texts(&mut record);
                    has_texts = false;
                }
                Err((_, error)) => {
                    if self.problem.lock().replace(error.clone()).is_none() {
                        tracing::warn!(
                            error,
                            "the answers of models wait until the topic {TOPIC} can be written"
                        );
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    async fn try_write(&self, query: &str, record: &str) -> Result<(), (ErrorCode, String)> {
        let producer = self.open().await.map_err(|error| (ErrorCode::UnknownServerError, error))?;
        let record = ProducerRecord {
            partition: Some(0),
            timestamp: Some(Timestamp(now_ms())),
            ..ProducerRecord::keyed(TOPIC, query.as_bytes(), record.as_bytes())
        };
        let failed =
            |error: ProduceError| (error.code(), format!("cannot write to the topic {TOPIC}: {error}"));
        let written = producer.send(&record).await.map_err(failed)?.done().await.map_err(failed)?;
        self.end.fetch_max(written.offset.0 + 1, Ordering::Relaxed);
        Ok(())
    }

    /// Why the topic cannot be written.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    fn consumer(&self) -> Result<Consumer, String> {
        let consumer =
            self.login.consumer(&[("client.id", "ottla-sql-models"), ("auto.offset.reset", "earliest")]);
        consumer.map_err(|error| error.to_string())
    }

    /// The outcomes that a query has written, for each partition from an offset on.
    pub(crate) async fn outcomes(&self, query: &str, from: &BTreeMap<i32, i64>) -> Result<Outcomes, String> {
        self.open().await?;
        let mut outcomes = Outcomes::new();
        let end = self.offset(OffsetSpec::Latest).await?;
        self.end.fetch_max(end, Ordering::Relaxed);
        let start = from.values().copied().min().unwrap_or(end);
        if start >= end {
            return Ok(outcomes);
        }
        let text = |error: ottla_client::consumer::ConsumerError| error.to_string();
        let mut consumer = self.consumer()?;
        consumer.assign([partition()]).await.map_err(text)?;
        consumer.seek(&partition(), Offset(start)).map_err(text)?;
        while consumer.position(&partition()).await.map_err(text)?.0 < end {
            for record in consumer.poll(POLL).await.map_err(text)?.iter() {
                if record.key() != Some(query.as_bytes()) {
                    continue;
                }
                let json: Json =
                    serde_json::from_slice(record.value().unwrap_or_default()).unwrap_or_default();
                let Some((partition, hash, outcome)) = outcome_of(&json, &self.service, query) else {
                    continue;
                };
                if from.get(&partition).is_some_and(|from| record.offset().0 >= *from) {
                    outcomes.entry(partition).or_default().insert(hash, outcome);
                }
            }
        }
        let _ = consumer.close(POLL).await;
        Ok(outcomes)
    }

    /// The tokens that a model has used today, in all processes of the service.
    pub(crate) async fn tokens_today(self: &Arc<Self>, model: &str) -> Result<u64, String> {
        self.open().await?;
        let end = self.position();
        if !self.is_counting.swap(true, Ordering::Relaxed) {
            let audit = Arc::clone(self);
            tokio::spawn(async move { audit.count().await });
        }
        let mut counted = self.counted.subscribe();
        let counting = tokio::time::timeout(COUNT_LIMIT, counted.wait_for(|counted| *counted >= end)).await;
        counting
            .map_err(|_| "its tokens of today are still being counted".to_owned())?
            .map_err(|error| error.to_string())?;
        Ok(self.spending.lock().of(model, now_ms()))
    }

    /// Counts the tokens of all records as they arrive, until the process ends.
    async fn count(&self) {
        loop {
            if let Err(error) = self.read_tokens().await {
                tracing::warn!(error, "the tokens of models cannot be counted");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Reads the topic from midnight on until an error occurs.
    async fn read_tokens(&self) -> Result<(), String> {
        let text = |error: ottla_client::consumer::ConsumerError| error.to_string();
        let end = self.offset(OffsetSpec::Latest).await?;
        let midnight = Timestamp(midnight_before(now_ms()));
        let start = match self.offset(OffsetSpec::AtTimestamp(midnight)).await? {
            // There is no record of today yet.
            -1 => end,
            start => start,
        };
        self.counted.send_replace(0);
        *self.spending.lock() = Spending::default();
        let mut consumer = self.consumer()?;
        consumer.assign([partition()]).await.map_err(text)?;
        consumer.seek(&partition(), Offset(start)).map_err(text)?;
        loop {
            for record in consumer.poll(POLL).await.map_err(text)?.iter() {
                let json: Json =
                    serde_json::from_slice(record.value().unwrap_or_default()).unwrap_or_default();
                if let (Some(model), Some(tokens)) = (json["model"].as_str(), json["tokens"].as_u64())
                    && json["service"] == self.service.as_str()
                {
                    self.spending.lock().add(model, tokens, record.timestamp().0);
                }
            }
            self.counted.send_replace(consumer.position(&partition()).await.map_err(text)?.0);
        }
    }
}
