//! A topic that holds the state of a service: each process replays it, and reads its own writes back.

mod follower;

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{
    CreateTopicsOptions, DescribeTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, TopicSelector,
};
use ottla_client::consumer::ConsumerRecord;
use ottla_client::producer::{ProduceError, Producer, ProducerRecord};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_record::Timestamp;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

pub use follower::{Follower, TopicEvent};

use crate::KafkaLogin;

/// The pause before the brokers are asked again while a request waits.
const SHORT_PAUSE: Duration = Duration::from_millis(20);

/// Which topic is followed, and how.
#[derive(Debug, Clone)]
pub struct FollowedTopicConfig {
    /// The topic.
    pub name: String,
    /// The `client.id` of the clients that read it.
    pub client_id: String,
    /// Whether the follower creates the topic at its start. Otherwise a missing topic counts as empty until it exists.
    pub creates: bool,
    /// The partitions of a new topic, if all partitions are read and the key chooses one. With `None`, only partition 0 is used.
    pub partitions: Option<i32>,
    /// The replication factor of a new topic; `None` for the cluster default.
    pub replication_factor: Option<i16>,
    /// Whether a new topic gets fewer replicas if the cluster has too few brokers.
    pub accepts_fewer_replicas: bool,
    /// The configuration of a new topic.
    pub configs: &'static [(&'static str, &'static str)],
    /// Which records are read.
    pub isolation: IsolationLevel,
    /// Where the follower starts.
    pub start: StartAt,
    /// How long a request waits for the follower.
    pub timeout: Duration,
}

/// Where a follower starts. It reads a topic that replaces the first one from its beginning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartAt {
    /// At this offset, or at the start offset if the log does not have it.
    Offset(i64),
    /// At the first record of this time or later, or at the end.
    Time(Timestamp),
}

impl FollowedTopicConfig {
    /// A compacted topic of one partition that the follower creates, and whose committed records it reads from the beginning.
    pub fn new(name: impl Into<String>, client_id: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            client_id: client_id.into(),
            creates: true,
            partitions: None,
            replication_factor: None,
            accepts_fewer_replicas: false,
            configs: &[("cleanup.policy", "compact")],
            isolation: IsolationLevel::ReadCommitted,
            start: StartAt::Offset(0),
            timeout: Duration::from_secs(20),
        }
    }
}

/// Why a request cannot use a followed topic.
#[derive(Debug, thiserror::Error)]
pub enum TopicError {
    /// The follower has not reached the end.
    #[error("timed out while reading the topic {topic} to its end: {}", .cause.as_deref().unwrap_or("is the Kafka cluster up?"))]
    NotRead {
        /// The topic.
        topic: String,
        /// The follower's last failure.
        cause: Option<String>,
    },
    /// Kafka has not taken a record.
    #[error("the topic {0} cannot be written: {1}")]
    NotWritten(String, ProduceError),
    /// Kafka has taken the records, but the follower has not reached them.
    #[error(
        "the change was written to {0}, but was not read back in time: check whether it took effect before you retry"
    )]
    NotReadBack(String),
}

/// A key with its value, or with none to delete it.
pub type KeyValue<'a> = (&'a [u8], Option<&'a [u8]>);

/// A topic that one task [follows](Self::follower), and for which requests wait. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FollowedTopic(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    login: KafkaLogin,
    config: FollowedTopicConfig,
    admin: Result<Admin, ClientError>,
    /// For each partition the offset after the last record that is applied. The follower hurries while this has receivers.
    positions: watch::Sender<Vec<i64>>,
    /// Ends the follower's long wait.
    hurry: Notify,
    is_ready: watch::Sender<bool>,
    problem: Mutex<Option<String>>,
}

/// A topic as the brokers describe it.
#[derive(Debug, Clone, Copy)]
struct Found {
    id: Uuid,
    /// The number of partitions that are read.
    partitions: usize,
}

impl FollowedTopic {
    /// Must be called within a runtime. Nothing is read until a task runs the [follower](Self::follower).
    pub fn new(login: KafkaLogin, config: FollowedTopicConfig) -> Self {
        let settings = [
            ("client.id", config.client_id.as_str()),
            ("request.timeout.ms", "4000"),
            ("default.api.timeout.ms", "5000"),
        ];
        let admin = login.admin(&settings).map_err(|error| ClientError::Invalid(error.to_string()));
        Self(Arc::new(Shared {
            login,
            config,
            admin,
            positions: watch::Sender::default(),
            hurry: Notify::new(),
            is_ready: watch::Sender::new(false),
            problem: Mutex::default(),
        }))
    }

    /// The name of the topic.
    pub fn name(&self) -> &str {
        &self.0.config.name
    }

    /// The reader of the topic. There must be only one.
    pub fn follower(&self) -> Follower {
        Follower::new(self.clone())
    }

    /// Runs the follower for a service that needs only the records. Never returns.
    pub async fn replay(&self, apply: &mut (dyn FnMut(&ConsumerRecord<'_>) + Send)) {
        let mut follower = self.follower();
        loop {
            if let TopicEvent::Records(records) = follower.next().await {
                records.iter().for_each(|record| apply(&record));
            }
        }
    }

    /// Whether all records are applied that the topic had at the follower's start.
    pub fn is_ready(&self) -> bool {
        *self.0.is_ready.borrow()
    }

    /// The same, for a task that waits for a change. It turns false again when the topic is replaced.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.0.is_ready.subscribe()
    }

    /// Why the follower cannot read at the moment.
    pub fn problem(&self) -> Option<String> {
        self.0.problem.lock().clone()
    }

    /// The offset after the last record of partition 0 that is applied.
    pub fn position(&self) -> i64 {
        self.0.positions.borrow().first().copied().unwrap_or_default()
    }

    /// Waits until the topic [is ready](Self::is_ready).
    ///
    /// # Errors
    ///
    /// It was not in time.
    pub async fn ready(&self) -> Result<(), TopicError> {
        let is_ready = self.is_ready()
            || timeout(self.0.config.timeout, self.readiness().wait_for(|is_ready| *is_ready)).await.is_ok();
        if is_ready { Ok(()) } else { Err(self.not_read()) }
    }

    /// Waits until the topic is read up to its current end.
    ///
    /// # Errors
    ///
    /// It was not in time.
    pub async fn catch_up(&self) -> Result<(), TopicError> {
        let caught_up = async {
            self.ready().await?;
            loop {
                match self.end_offsets().await {
                    Ok(ends) if self.has_read(&ends).await => return Ok(()),
                    _ => sleep(SHORT_PAUSE).await,
                }
            }
        };
        timeout(self.0.config.timeout, caught_up).await.unwrap_or_else(|_| Err(self.not_read()))
    }

    fn not_read(&self) -> TopicError {
        TopicError::NotRead { topic: self.name().to_owned(), cause: self.problem() }
    }

    /// Waits until the records before these offsets are applied, with one offset for each partition. False after the timeout.
    pub async fn has_read(&self, ends: &[i64]) -> bool {
        if covers(&self.0.positions.borrow(), ends) {
            return true;
        }
        let mut positions = self.0.positions.subscribe();
        self.0.hurry.notify_one();
        timeout(self.0.config.timeout, positions.wait_for(|positions| covers(positions, ends))).await.is_ok()
    }

    /// Writes records in their order, and waits until they are applied.
    ///
    /// # Errors
    ///
    /// Kafka does not take them, or they were not read back in time.
    pub async fn write(&self, producer: &Producer, records: &[KeyValue<'_>]) -> Result<(), TopicError> {
        self.read_back(&self.send(producer, records).await?).await
    }

    /// The first half of [`write`](Self::write), for a transaction that must be committed before the second. Returns the offsets
    /// after the records.
    ///
    /// # Errors
    ///
    /// Kafka does not take them.
    pub async fn send(&self, producer: &Producer, records: &[KeyValue<'_>]) -> Result<Vec<i64>, TopicError> {
        let failed = |error| TopicError::NotWritten(self.name().to_owned(), error);
        let mut deliveries = Vec::with_capacity(records.len());
        for (key, value) in records {
            deliveries.push(producer.send(&self.record(key, *value)).await.map_err(failed)?);
        }
        let mut ends = Vec::new();
        for delivery in deliveries {
            let written = delivery.done().await.map_err(failed)?;
            advance(&mut ends, written.partition, written.offset.0 + 1);
        }
        Ok(ends)
    }

    /// The second half of [`write`](Self::write).
    ///
    /// # Errors
    ///
    /// The records were not read back in time.
    pub async fn read_back(&self, ends: &[i64]) -> Result<(), TopicError> {
        if self.has_read(ends).await { Ok(()) } else { Err(TopicError::NotReadBack(self.name().to_owned())) }
    }

    /// A record for this topic, in a partition that the follower reads.
    pub fn record<'a>(&'a self, key: &'a [u8], value: Option<&'a [u8]>) -> ProducerRecord<'a> {
        let partition = self.0.config.partitions.is_none().then_some(0);
        ProducerRecord { topic: self.name(), partition, key: Some(key), value, ..ProducerRecord::default() }
    }

    /// Creates the topic unless it exists, and waits until a broker knows it. A topic that exists needs no right to create one.
    ///
    /// # Errors
    ///
    /// The cluster refuses, or does not answer.
    pub async fn create(&self) -> Result<(), ClientError> {
        self.find_or_create().await.map(drop)
    }

    /// The end offsets of the partitions that are read; none if the topic does not exist.
    ///
    /// # Errors
    ///
    /// The cluster refuses, or does not answer.
    pub async fn end_offsets(&self) -> Result<Vec<i64>, ClientError> {
        let known = self.0.positions.borrow().len();
        let count = if known > 0 { known } else { self.find().await?.map_or(0, |found| found.partitions) };
        self.offsets(count, OffsetSpec::Latest).await
    }

    /// The topic's admin client.
    ///
    /// # Errors
    ///
    /// The address of the cluster is wrong.
    pub fn admin(&self) -> Result<&Admin, ClientError> {
        self.0.admin.as_ref().map_err(Clone::clone)
    }

    fn partitions(&self, count: usize) -> impl Iterator<Item = TopicPartition> {
        (0..).take(count).map(|partition| TopicPartition::new(self.name(), partition))
    }

    async fn offsets(&self, count: usize, spec: OffsetSpec) -> Result<Vec<i64>, ClientError> {
        let wanted = self.partitions(count).map(|partition| (partition, spec)).collect();
        let listed = self.admin()?.list_offsets(wanted, self.0.config.isolation).await;
        listed.into_values().map(|listed| Ok(listed?.offset.0)).collect()
    }

    async fn find(&self) -> Result<Option<Found>, ClientError> {
        let topic = [TopicSelector::Name(self.name().into())];
        let described = self.admin()?.describe_topics(&topic, DescribeTopicsOptions::default()).await?;
        match described.into_values().next().transpose() {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => Ok(None),
            described => Ok(described?.map(|topic| Found {
                id: topic.id,
                partitions: self.0.config.partitions.map_or(1, |_| topic.partitions.len()),
            })),
        }
    }

    async fn find_or_create(&self) -> Result<Found, ClientError> {
        if let Some(found) = self.find().await? {
            return Ok(found);
        }
        let config = &self.0.config;
        let mut factor = config.replication_factor;
        loop {
            let mut topic = NewTopic::new(self.name(), config.partitions.or(Some(1)), factor);
            topic.configs = config.configs.iter().map(|&(key, value)| (key.into(), value.into())).collect();
            let created = self.admin()?.create_topics(&[topic], CreateTopicsOptions::default()).await?;
            let Some(error) = created.into_values().find_map(Result::err) else { break };
            match error.code() {
                ErrorCode::TopicAlreadyExists => break,
                ErrorCode::InvalidReplicationFactor if config.accepts_fewer_replicas && factor > Some(1) => {
                    factor = factor.map(|factor| factor - 1);
                    tracing::info!(
                        topic = self.name(),
                        factor,
                        "the cluster has fewer brokers than replicas; lowering the replication factor"
                    );
                }
                _ => return Err(error),
            }
        }
        // The controller has the topic. Brokers see it a moment later.
        let deadline = self.admin()?.client().deadline();
        while Instant::now() < deadline {
            match self.find().await? {
                Some(found) => return Ok(found),
                None => sleep(SHORT_PAUSE).await,
            }
        }
        Err(ErrorCode::UnknownTopicOrPartition.into())
    }
}

/// Whether each partition is read up to its end. A partition without a position is at offset 0.
fn covers(positions: &[i64], ends: &[i64]) -> bool {
    ends.iter().enumerate().all(|(index, end)| positions.get(index).unwrap_or(&0) >= end)
}

fn advance(offsets: &mut Vec<i64>, partition: i32, offset: i64) {
    let index = usize::try_from(partition).unwrap_or_default();
    offsets.resize(offsets.len().max(index + 1), 0);
    offsets[index] = offset;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_must_reach_its_end() {
        let mut ends = Vec::new();
        advance(&mut ends, 2, 7);
        advance(&mut ends, 0, 3);
        assert_eq!(ends, [3, 0, 7]);
        assert!(covers(&[3, 0, 8], &ends) && covers(&[], &[0]) && covers(&[1], &[]));
        assert!(!covers(&[3, 9, 6], &ends) && !covers(&[3], &ends));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_request_learns_the_cause() {
        let topic = FollowedTopic::new(KafkaLogin::plain("no port"), FollowedTopicConfig::new("t", "test"));
        let mut follower = topic.follower();
        let error = tokio::select! {
            event = follower.next() => panic!("{event:?} without a cluster"),
            ready = topic.catch_up() => ready.unwrap_err().to_string(),
        };
        assert!(
            error.starts_with("timed out while reading the topic t to its end: ")
                && error.contains("no port"),
            "{error}"
        );
    }
}
