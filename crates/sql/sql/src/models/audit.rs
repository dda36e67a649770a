//! The audit topic, which all queries of all servers share. It is written outside their transactions, so that an answer that was paid for
//! outlives the query that asked.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::producer::{ProduceError, Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_io::now_ms;
use ottla_record::Timestamp;
use ottla_service::{FollowedTopic, FollowedTopicConfig, KafkaLogin, StartAt, TopicEvent};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::sync::OnceCell;

use super::record::{Outcome, outcome_of, remove_texts};
use super::spending::{Spending, midnight_before};
use crate::topics::list_offsets;

/// The name of the topic.
pub(crate) const TOPIC: &str = "_ottla_model_calls";

const CONFIGS: &[(&str, &str)] =
    &[("cleanup.policy", "delete"), ("retention.ms", "2592000000"), ("max.message.bytes", "16777216")];

const CLIENT_ID: &str = "ottla-sql-models";

/// How long a question waits until the tokens of the day are counted, before its query says so.
const COUNT_LIMIT: Duration = Duration::from_secs(10);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// Outcomes by the hashes of their questions, for each partition of a query.
pub(crate) type Outcomes = BTreeMap<i32, BTreeMap<String, Outcome>>;

/// The audit topic.
#[derive(Debug)]
pub struct AuditTopic {
    login: KafkaLogin,
    service: String,
    replicas: Option<i16>,
    admin: Admin,
    producer: OnceCell<Producer>,
    /// The offset after the last record that this process has written, or found when it opened the topic.
    end: AtomicI64,
    /// Why the topic cannot be written.
    problem: Mutex<Option<String>>,
    spending: Mutex<Spending>,
    /// The records in `spending`. They are read once a request needs the tokens of a model.
    counted: OnceLock<FollowedTopic>,
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

impl AuditTopic {
    pub fn new(login: KafkaLogin, service: String, replicas: Option<i16>, admin: Admin) -> Self {
        Self {
            login,
            service,
            replicas,
            admin,
            producer: OnceCell::new(),
            end: AtomicI64::new(0),
            problem: Mutex::default(),
            spending: Mutex::default(),
            counted: OnceLock::new(),
        }
    }

    pub(super) fn service(&self) -> &str {
        &self.service
    }

    fn followed_from(&self, start: StartAt) -> FollowedTopic {
        let topic = FollowedTopicConfig {
            creates: false,
            replication_factor: self.replicas,
            configs: CONFIGS,
            isolation: IsolationLevel::ReadUncommitted,
            start,
            timeout: COUNT_LIMIT,
            ..FollowedTopicConfig::new(TOPIC, CLIENT_ID)
        };
        FollowedTopic::new(self.login.clone(), topic)
    }

    /// Creates the topic unless it exists.
    pub(super) async fn open(&self) -> Result<&Producer, String> {
        let open = async {
            let created = self.followed_from(StartAt::Offset(0)).create().await;
            created.map_err(|error| format!("cannot create the topic {TOPIC}: {error}"))?;
            self.end.fetch_max(self.end_offset().await?, Ordering::Relaxed);
            let producer = self.login.producer(&[
                ("client.id", CLIENT_ID),
                ("compression.type", "lz4"),
                ("max.request.size", "17000000"),
            ]);
            producer.map_err(|error| error.to_string())
        };
        self.producer.get_or_try_init(|| open).await
    }

    async fn end_offset(&self) -> Result<i64, String> {
        let listed = list_offsets(&self.admin, &[partition()], OffsetSpec::Latest).await;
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
                            "model responses are delayed until the topic {TOPIC} can be written"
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

    /// The outcomes that a query has written, for each partition from an offset on.
    pub(crate) async fn outcomes(&self, query: &str, from: &BTreeMap<i32, i64>) -> Result<Outcomes, String> {
        self.open().await?;
        let mut outcomes = Outcomes::new();
        let end = self.end_offset().await?;
        self.end.fetch_max(end, Ordering::Relaxed);
        let start = from.values().copied().min().unwrap_or(end);
        if start >= end {
            return Ok(outcomes);
        }
        let mut follower = self.followed_from(StartAt::Offset(start)).follower();
        while let TopicEvent::Records(records) = follower.next().await {
            for record in records.iter() {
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
        Ok(outcomes)
    }

    /// The tokens that a model has used today, in all processes of the service.
    pub(crate) async fn tokens_today(self: &Arc<Self>, model: &str) -> Result<u64, String> {
        self.open().await?;
        let counted = self.counted.get_or_init(|| {
            let topic = self.followed_from(StartAt::Time(Timestamp(midnight_before(now_ms()))));
            tokio::spawn(Arc::clone(self).count(topic.clone()));
            topic
        });
        if !counted.has_read(&[self.position()]).await {
            return Err("its token usage for today is still being counted".to_owned());
        }
        Ok(self.spending.lock().of(model, now_ms()))
    }

    /// Counts the tokens of all records as they arrive, until the process ends.
    async fn count(self: Arc<Self>, topic: FollowedTopic) {
        let mut follower = topic.follower();
        loop {
            let records = match follower.next().await {
                TopicEvent::Records(records) => records,
                TopicEvent::Loaded => continue,
                TopicEvent::Reset => {
                    *self.spending.lock() = Spending::default();
                    continue;
                }
            };
            for record in records.iter() {
                let json: Json =
                    serde_json::from_slice(record.value().unwrap_or_default()).unwrap_or_default();
                if let (Some(model), Some(tokens)) = (json["model"].as_str(), json["tokens"].as_u64())
                    && json["service"] == self.service.as_str()
                {
                    self.spending.lock().add(model, tokens, record.timestamp().0);
                }
            }
        }
    }
}
