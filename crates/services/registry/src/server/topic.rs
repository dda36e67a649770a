//! The topic `_schemas`: every registry reads it from its beginning into the state, and the leader writes to it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ottla_client::admin::{CreatePartitionsOptions, DescribeClusterOptions, IsolationLevel, NewPartitions};
use ottla_client::consumer::ConsumerRecords;
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{ClientError, ConfigError};
use ottla_record::Header;
use ottla_service::{FollowedTopic, FollowedTopicConfig, TopicError, TopicEvent};
use ottla_wire::ErrorCode;
use ottla_wire::damage::LostRecords;
use parking_lot::Mutex;

use super::config::TopicConfig;
use super::state_lock::StateLock;
use crate::core::{Key, Record, State, Unreadable};
use crate::error::ApiError;

/// How long a request waits until the registry has read its topic.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// How long the producer may take to send its remaining records when the registry stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a change waits for the brokers' reports.
const DAMAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of records that a lost end of the topic is taken to have had.
const LOST_END_RECORDS: i64 = 100_000;

/// The producer's limit for a record, above the limit for the bodies of requests.
const RECORD_BYTES_MAX: &str = "16777216";

/// The header in which a new leader names its URL. Other registries ignore headers.
const LEADER_HEADER: &str = "ottla.leader";

/// The topic with its producer.
pub(super) struct SchemasTopic {
    pub(super) followed: FollowedTopic,
    producer: Producer,
    /// The value of the last [`LEADER_HEADER`].
    announced: Mutex<Vec<u8>>,
    /// Whether all brokers have reported their losses since this registry became the leader.
    knows_losses: AtomicBool,
    /// Whether a write has begun whose records may not be in the state yet: its client has left, or it has failed.
    has_open_write: AtomicBool,
    /// How many records the state has not taken.
    left_out: AtomicU64,
    state: Arc<StateLock<State>>,
}

impl SchemasTopic {
    pub(super) fn new(config: &TopicConfig, state: Arc<StateLock<State>>) -> Result<Self, ConfigError> {
        let timeout = config.timeout.as_millis().to_string();
        let producer = config.login.producer(&[
            ("client.id", "schema-registry"),
            ("acks", "all"),
            ("linger.ms", "0"),
            // High enough that only the topic's limit applies.
            ("max.request.size", RECORD_BYTES_MAX),
            ("max.block.ms", &timeout),
            ("request.timeout.ms", &timeout),
            ("delivery.timeout.ms", &timeout),
        ])?;
        let followed = FollowedTopicConfig {
            replication_factor: Some(config.replication_factor),
            accepts_fewer_replicas: true,
            isolation: IsolationLevel::ReadUncommitted,
            timeout: config.timeout.max(READ_TIMEOUT),
            ..FollowedTopicConfig::new(&config.topic, "schema-registry-reader")
        };
        Ok(Self {
            followed: FollowedTopic::new(config.login.clone(), followed),
            producer,
            announced: Mutex::default(),
            knows_losses: AtomicBool::new(false),
            has_open_write: AtomicBool::new(false),
            left_out: AtomicU64::new(0),
            state,
        })
    }

    /// Reads the topic into the state. Never returns.
    pub(super) async fn follow(self: Arc<Self>) {
        let mut follower = self.followed.follower();
        loop {
            // The lock waits while other threads compare schemas.
            match follower.next().await {
                TopicEvent::Records(records) => {
                    tokio::task::block_in_place(|| self.replay(&mut self.state.write(), &records));
                }
                TopicEvent::Reset => tokio::task::block_in_place(|| self.reset(&mut self.state.write())),
                TopicEvent::Loaded => {}
            }
        }
    }

    fn replay(&self, state: &mut State, records: &ConsumerRecords) {
        for record in records.iter() {
            if let Some((_, Some(url))) = record.headers().find(|(key, _)| *key == LEADER_HEADER.as_bytes()) {
                *self.announced.lock() = url.to_vec();
            }
            state.offset = record.offset().0;
            if let Err(error) = replay(state, record.key(), record.value()) {
                self.left_out.fetch_add(1, Ordering::SeqCst);

                let offset = record.offset().0;
                tracing::warn!(offset, %error, "skipped an invalid record of {}", self.followed.name());
            }
        }
    }

    /// A mirror replaces only a topic without schemas. Any other was deleted by mistake, and records still have the ids of its schemas.
    fn reset(&self, state: &mut State) {
        if state.is_empty() {
            return state.clear();
        }
        let topic = self.followed.name();
        tracing::error!("{topic} was replaced; this registry serves the old schemas only until it stops");
    }

    /// Writes records in their order and waits until they are read back.
    pub(super) async fn write(&self, records: &[Record]) -> Result<(), ApiError> {
        let text = |record: &Record| (record.key.to_json(), record.value.as_ref().map(ToString::to_string));
        let texts: Vec<_> = records.iter().map(text).collect();
        let records: Vec<_> =
            texts.iter().map(|(key, value)| (key.as_bytes(), value.as_ref().map(String::as_bytes))).collect();

        let left_out = self.left_out.load(Ordering::SeqCst);
        self.has_open_write.store(true, Ordering::SeqCst);
        self.followed.write(&self.producer, &records).await?;
        self.has_open_write.store(false, Ordering::SeqCst);

        // A former leader may have written the same id a moment earlier.
        if self.left_out.load(Ordering::SeqCst) != left_out {
            return Err(ApiError::new(
                50001,
                "the change conflicts with a change made by another registry; try again",
            ));
        }
        Ok(())
    }

    /// Waits until the state has all records of an interrupted write, so that the next change does not assign their ids again.
    pub(super) async fn end_open_write(&self) -> Result<(), ApiError> {
        if self.has_open_write.load(Ordering::SeqCst) {
            // The producer keeps the order, so this record follows them.
            let key = Key::Noop.to_json();
            self.followed.write(&self.producer, &[(key.as_bytes(), None)]).await?;
            self.has_open_write.store(false, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Writes the first record of a leader. Once it is read back, all records of earlier leaders are read.
    pub(super) async fn announce(&self, url: &str) -> Result<(), TopicError> {
        self.knows_losses.store(false, Ordering::Relaxed);

        let key = Key::Noop.to_json();
        let headers = [Header { key: LEADER_HEADER.as_bytes(), value: Some(url.as_bytes()) }];
        let record = ProducerRecord { headers: &headers, ..self.followed.record(key.as_bytes(), None) };
        let written = async { self.producer.send(&record).await?.done().await }.await;
        let written =
            written.map_err(|error| TopicError::NotWritten(self.followed.name().to_owned(), error))?;
        self.followed.read_back(&[written.offset.0 + 1]).await
    }

    /// Asks the brokers which offsets the topic has lost, so that a leader does not assign their ids again.
    pub(super) async fn learn_losses(&self) {
        if self.knows_losses.load(Ordering::Relaxed) {
            return;
        }

        let Ok(admin) = self.followed.admin() else { return };
        let cluster = admin.describe_cluster(DescribeClusterOptions::default());
        let Ok(Ok(cluster)) = tokio::time::timeout(DAMAGE_TIMEOUT, cluster).await else { return };
        let brokers: Vec<i32> = cluster.nodes.iter().map(|node| node.id).collect();
        let reports = admin.describe_damage(&brokers, DAMAGE_TIMEOUT).await;
        self.knows_losses.store(reports.iter().all(|(_, report)| report.is_some()), Ordering::Relaxed);

        let lost = reports.into_iter().filter_map(|(_, report)| report).flat_map(|report| report.lost);
        let offsets = lost_offsets(lost.filter(|lost| lost.topic == self.followed.name()));
        if !offsets.is_empty() {
            tracing::warn!(
                ?offsets,
                "{} has lost records; the schema ids that they may have used are skipped",
                self.followed.name()
            );
            tokio::task::block_in_place(|| self.state.write().lost_offsets = offsets);
        }
    }

    pub(super) fn has_announced(&self, url: &str) -> bool {
        *self.announced.lock() == url.as_bytes()
    }

    /// Why the topic takes no writes, if it follows another cluster. Only then does a node of Ottla refuse more partitions by a policy.
    pub(super) async fn mirror_refusal(&self) -> Option<String> {
        let more =
            BTreeMap::from([(self.followed.name().into(), NewPartitions { total: 2, assignments: None })]);
        let options = CreatePartitionsOptions { validate_only: true };
        let checked = self.followed.admin().ok()?.create_partitions(&more, options).await.ok()?;
        match checked.into_values().next()? {
            Err(ClientError::Api(error)) if error.code == ErrorCode::PolicyViolation => {
                error.message.filter(|message| message.contains("ottla mirror"))
            }
            _ => None,
        }
    }

    pub(super) async fn close(&self) {
        self.producer.close(CLOSE_TIMEOUT).await;
    }
}

impl From<TopicError> for ApiError {
    fn from(error: TopicError) -> Self {
        match &error {
            TopicError::NotWritten(_, cause) if cause.code() == ErrorCode::MessageTooLarge => {
                Self::new(42209, format!("{error}; raise the topic's max.message.bytes"))
            }
            TopicError::NotRead { .. } | TopicError::NotWritten(..) => Self::new(50001, error.to_string()),
            TopicError::NotReadBack(_) => Self::new(50002, error.to_string()),
        }
    }
}

/// Several replicas may report the same loss.
fn lost_offsets(lost: impl Iterator<Item = LostRecords>) -> Vec<Range<i64>> {
    let distinct: BTreeSet<_> = lost.map(|lost| (lost.first, lost.last)).collect();
    let offsets = |(first, last)| first..if last < first { first + LOST_END_RECORDS } else { last + 1 };
    distinct.into_iter().map(offsets).collect()
}

pub(crate) fn replay(state: &mut State, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), Unreadable> {
    let key = Key::read(key.unwrap_or_default())?;
    let value = value.map(serde_json::from_slice).transpose();
    let value = value.map_err(|error| Unreadable(format!("the value is not JSON: {error}")))?;
    state.replay(Record { key, value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::{DEFAULT_CONTEXT, Level, RegisterRequest, Subject};

    #[test]
    fn damaged_records_are_skipped_with_a_reason() {
        let mut state = State::new(Level::Backward);
        let key = |version: i32| {
            format!(r#"{{"keytype":"SCHEMA","subject":"s","version":{version},"magic":1}}"#).into_bytes()
        };
        let mut read = |key: Option<&[u8]>, value: &[u8]| {
            replay(&mut state, key, Some(value)).map_err(|error| error.to_string())
        };
        let good = br#"{"subject":"s","version":1,"id":1,"schema":"\"int\"","deleted":false}"#;
        assert_eq!(read(Some(&key(1)), good), Ok(()));
        for (key, value, problem) in [
            (None, &good[..], "the key is not JSON: "),
            (Some(&b"{}"[..]), good, "the key {} is of no known type"),
            (Some(&key(2)), &good[..30], "the value is not JSON: "),
            (Some(&key(2)), b"[]", "a schema's value is not an object"),
            (Some(&key(2)), br#"{"schema":"x"}"#, "version 2 of 's' has no id"),
            (Some(&key(2)), br#"{"id":2}"#, "version 2 of 's' has no schema"),
            (Some(&key(2)), br#"{"id":1,"schema":"other"}"#, "version 2 of 's' has the id 1, which"),
        ] {
            let error = read(key, value).expect_err(problem);
            assert!(error.starts_with(problem), "{error}");
        }
        assert_eq!(read(Some(&key(2)), good), Ok(()));
        assert_eq!(state.len(), 2);
    }

    /// Registers a schema of this type at an offset, and returns its id.
    fn register(state: &mut State, offset: i64, name: &str) -> i32 {
        let body = serde_json::json!({"schema": format!("{name:?}")});
        let request = RegisterRequest::read(body.as_object().unwrap()).unwrap();
        let (records, registered) = state.register(&Subject::parse(name, DEFAULT_CONTEXT), &request).unwrap();

        state.offset = offset;
        records.into_iter().for_each(|record| state.replay(record).unwrap());
        registered.version.id
    }

    #[test]
    fn ids_of_lost_records_are_skipped_once() {
        for (first, last, next_offset, id) in [(2, 2, 6, 2), (5, 8, 9, 5), (6, 8, 9, 5), (6, -1, 6, 100_002)]
        {
            let mut state = State::new(Level::Backward);
            assert_eq!(register(&mut state, 5, "int"), 1);

            let lost = LostRecords { first, last, ..LostRecords::default() };
            state.lost_offsets = lost_offsets([lost.clone(), lost].into_iter());
            assert_eq!(register(&mut state, next_offset, "long"), id);
            assert_eq!(register(&mut state, next_offset + 1, "string"), id + 1);
        }
    }

    #[test]
    fn import_of_one_lost_schema_does_not_free_the_ids_of_the_others() {
        let mut state = State::new(Level::Backward);
        register(&mut state, 5, "int");
        state.lost_offsets.push(6..9);

        state.offset = 9;
        let key = br#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
        replay(&mut state, Some(key), Some(br#"{"id":2,"schema":"\"long\""}"#)).unwrap();
        assert_eq!(register(&mut state, 10, "string"), 5);
    }
}
