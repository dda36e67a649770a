//! The share consumer's public interface.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_record::Decompressor;
use ottla_wire::KafkaString;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep_until, timeout_at};

use super::acknowledgements::AcknowledgeType;
use super::brokers::{Answer, BrokerState, FetchedRecords, ask_to_acknowledge};
use super::config::{AcknowledgementMode, ShareConsumerConfig};
use super::membership::ShareMembership;
use super::session::{SentAcknowledgements, TopicIdPartition};
use crate::client::Client;
use crate::consumer::{
    ConsumerError, ConsumerRecord, ConsumerRecords, DECOMPRESSED_BYTES_MAX, TopicPartition, random_uuid,
};
use crate::error::{ApiError, ClientError};
use crate::metadata::MetadataOptions;
use crate::net::Connector;

/// Records whose acknowledgement failed: their lock had expired, or their broker did not respond. Other members may get them or
/// have got them already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// Their partition.
    pub partition: TopicPartition,
    /// Their offsets.
    pub offsets: Vec<RangeInclusive<i64>>,
    /// Why.
    pub error: ApiError,
}

/// Consumes records of partitions that it shares with other members of its group, and acknowledges each record.
///
/// ```no_run
/// # async fn work(job: &[u8]) -> bool { true }
/// # async fn run() -> Result<(), Box<dyn std::error::Error>> {
/// use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};
///
/// let config = ShareConsumerConfig::new([("bootstrap.servers", "localhost:9092"), ("group.id", "workers")])?;
/// let mut consumer = ShareConsumer::new(config);
/// consumer.subscribe(["jobs"])?;
/// loop {
///     let records = consumer.poll(std::time::Duration::from_secs(1)).await?;
///     for record in records.iter() {
///         if !work(record.value().unwrap_or_default()).await {
///             consumer.acknowledge(&record, AcknowledgeType::Release)?;
///         }
///     }
/// }
/// # }
/// ```
///
/// Must be used by a single task. If a call is dropped before it ends, the consumer stays usable and the next call continues its
/// work. Call [`close`](Self::close) at the end: if the consumer is only dropped, its records are locked until their locks
/// expire.
pub struct ShareConsumer {
    pub(super) client: Client,
    pub(super) config: Arc<ShareConsumerConfig>,
    pub(super) membership: ShareMembership,
    pub(super) brokers: BTreeMap<i32, BrokerState>,
    /// Fetched records that were not returned yet.
    pub(super) ready: VecDeque<FetchedRecords>,
    pub(super) unsettled: Vec<Unsettled>,
    pub(super) failure: Option<ConsumerError>,
    pub(super) decompressor: Decompressor,
    pub(super) tasks: JoinSet<Answer>,
    is_closed: bool,
}

impl fmt::Debug for ShareConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareConsumer").field("config", &self.config).finish_non_exhaustive()
    }
}

impl ShareConsumer {
    /// A consumer without a subscription. Connects when first used.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn new(config: ShareConsumerConfig) -> Self {
        let client = Client::start(config.client.clone(), MetadataOptions::default());
        Self::over(client, config)
    }

    /// A consumer with another way to connect, for tests.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests reach nodes otherwise"))]
    pub(super) fn with_connector(config: ShareConsumerConfig, connector: Box<dyn Connector>) -> Self {
        let client = Client::with_connector(config.client.clone(), MetadataOptions::default(), connector);
        Self::over(client, config)
    }

    fn over(client: Client, config: ShareConsumerConfig) -> Self {
        let member_id = random_uuid().to_string().into();
        let (group, rack) = (config.group_id.clone(), config.rack.clone());
        Self {
            membership: ShareMembership::start(client.clone(), group, rack, member_id),
            client,
            config: Arc::new(config),
            brokers: BTreeMap::new(),
            ready: VecDeque::new(),
            unsettled: Vec::new(),
            failure: None,
            decompressor: Decompressor::with_limit(DECOMPRESSED_BYTES_MAX),
            tasks: JoinSet::new(),
            is_closed: false,
        }
    }

    /// The client underneath, for requests of other APIs.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Subscribes to these topics. Replaces the former subscription; with an empty list the consumer leaves the group.
    ///
    /// # Errors
    ///
    /// The consumer is closed.
    pub fn subscribe<T: Into<KafkaString>>(
        &mut self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<(), ConsumerError> {
        self.check_open()?;
        let topics: BTreeSet<KafkaString> = topics.into_iter().map(Into::into).collect();
        self.client.metadata().want_only(topics.iter().cloned());
        self.membership.subscribe(topics);
        Ok(())
    }

    /// The subscribed topics.
    pub fn subscription(&self) -> BTreeSet<KafkaString> {
        self.membership.topics()
    }

    /// Returns records, waiting up to `timeout` if there are none. They are locked for this consumer for
    /// `group.share.record.lock.duration.ms`. Also sends the acknowledgements of earlier records.
    ///
    /// # Errors
    ///
    /// There is no subscription, the user has not acknowledged all records of the last poll in explicit mode, or a node returned
    /// a permanent error.
    pub fn poll(&mut self, timeout: Duration) -> BoxFuture<'_, Result<ConsumerRecords, ConsumerError>> {
        Box::pin(async move {
            self.check_open()?;
            if self.membership.topics().is_empty() {
                return Err(ConsumerError::NothingSubscribed);
            }
            self.settle_last_poll()?;
            let end = Instant::now() + timeout;
            loop {
                if let Some(failure) = self.failure.take() {
                    return Err(failure);
                }
                if let Some(failure) = self.membership.news().failure {
                    return Err(failure.into());
                }
                let wants_records = self.ready.is_empty();
                let retry_at = self.send(wants_records);
                if !wants_records {
                    return Ok(self.hand_out());
                }
                if Instant::now() >= end {
                    return Ok(ConsumerRecords::default());
                }
                let wake_at = retry_at.map_or(end, |retry_at| retry_at.min(end));
                tokio::select! {
                    Some(answer) = self.tasks.join_next() => if let Ok(answer) = answer {
                        self.take(answer);
                    },
                    () = self.membership.changed() => {}
                    () = sleep_until(wake_at) => {}
                }
            }
        })
    }

    /// Acknowledges a record of the last poll. The next poll or commit sends the acknowledgement.
    ///
    /// # Errors
    ///
    /// The consumer does not have the record, or no longer.
    pub fn acknowledge(
        &mut self,
        record: &ConsumerRecord<'_>,
        decision: AcknowledgeType,
    ) -> Result<(), ConsumerError> {
        let partition = TopicPartition::new(record.topic(), record.partition());
        self.acknowledge_offset(&partition, record.offset().0, decision)
    }

    /// The same for a record that is identified by its offset.
    ///
    /// # Errors
    ///
    /// The consumer does not have the record, or no longer.
    pub fn acknowledge_offset(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        decision: AcknowledgeType,
    ) -> Result<(), ConsumerError> {
        self.check_open()?;
        let cluster = self.client.metadata().cluster();
        let topic = cluster.topic(&partition.topic).map(|topic| topic.id);
        let place = topic.map(|topic| (topic, partition.partition));
        let mut records = self.brokers.values_mut().filter_map(|state| state.records.get_mut(&place?));
        if records.any(|records| records.decide(offset, decision)) {
            return Ok(());
        }
        let text =
            format!("the consumer does not have the record at offset {offset} of partition {partition}");
        Err(ClientError::Invalid(text).into())
    }

    /// Sends all acknowledgements and waits for the responses. Returns the records whose acknowledgement failed, including those
    /// that were sent with polls.
    ///
    /// # Errors
    ///
    /// The brokers did not respond within `default.api.timeout.ms`.
    pub fn commit(&mut self) -> BoxFuture<'_, Result<Vec<Unsettled>, ConsumerError>> {
        Box::pin(async move {
            self.check_open()?;
            if self.config.acknowledgement_mode == AcknowledgementMode::Implicit {
                self.accept_rest();
            }
            let deadline = self.client.deadline();
            loop {
                let retry_at = self.send(false);
                let has_news = self.brokers.values().any(BrokerState::is_decided);
                if !has_news && self.tasks.is_empty() {
                    return Ok(std::mem::take(&mut self.unsettled));
                }
                let wake_at = retry_at.map_or(deadline, |retry_at| retry_at.min(deadline));
                tokio::select! {
                    Some(answer) = self.tasks.join_next() => if let Ok(answer) = answer {
                        self.take(answer);
                    },
                    () = sleep_until(wake_at) => if Instant::now() >= deadline {
                        let after = self.client.config().default_api_timeout;
                        return Err(ClientError::TimedOut { api: None, after, last: None }.into());
                    }
                }
            }
        })
    }

    /// Sends all acknowledgements, releases the other records, and leaves the group.
    ///
    /// # Errors
    ///
    /// The brokers did not respond within `default.api.timeout.ms`.
    pub fn close(mut self) -> BoxFuture<'static, Result<Vec<Unsettled>, ConsumerError>> {
        Box::pin(async move {
            let committed = self.commit().await;
            self.is_closed = true;
            let mut endings = JoinSet::new();
            for (broker, mut state) in std::mem::take(&mut self.brokers) {
                if state.session.is_open() {
                    let group = &self.config.group_id;
                    let request =
                        state.session.end(group, &self.membership.member_id, SentAcknowledgements::new());
                    let client = self.client.clone();
                    endings
                        .spawn(async move { ask_to_acknowledge(&client, broker, request).await.map(drop) });
                }
            }
            let ended = timeout_at(self.client.deadline(), async {
                while let Some(ended) = endings.join_next().await {
                    if let Ok(Err(error)) = ended {
                        tracing::debug!(%error, "cannot close a share session; the broker will expire it");
                    }
                }
            });
            let _ = ended.await;
            self.membership.leave(&self.client).await;
            self.client.close();
            committed
        })
    }

    fn check_open(&self) -> Result<(), ConsumerError> {
        if self.is_closed { Err(ConsumerError::Closed) } else { Ok(()) }
    }

    fn settle_last_poll(&mut self) -> Result<(), ConsumerError> {
        if self.config.acknowledgement_mode == AcknowledgementMode::Implicit {
            self.accept_rest();
            return Ok(());
        }
        let mut all = self.brokers.values().flat_map(|state| &state.records);
        match all.find_map(|(place, records)| Some((place, records.first_open()?))) {
            None => Ok(()),
            Some((place, offset)) => {
                let partition = self.name(*place);
                let text = format!(
                    "acknowledge all records before the next poll: {partition} has an unacknowledged record at offset {offset}"
                );
                Err(ClientError::Invalid(text).into())
            }
        }
    }

    fn accept_rest(&mut self) {
        let all = self.brokers.values_mut().flat_map(|state| state.records.values_mut());
        all.for_each(|records| records.decide_rest(AcknowledgeType::Accept));
    }

    /// Returns the fetched records to the user.
    fn hand_out(&mut self) -> ConsumerRecords {
        let limit = usize::try_from(self.config.max_poll_records).unwrap_or(usize::MAX);
        let mut polled = ConsumerRecords::default();
        while polled.count() < limit {
            let Some(FetchedRecords { broker, place, records, acquired, unreadable_from }) =
                self.ready.pop_front()
            else {
                break;
            };
            let state = self.brokers.entry(broker).or_default();
            let held = state.records.entry(place).or_default();
            for offset in acquired.into_iter().flatten() {
                match unreadable_from.is_some_and(|unreadable| offset >= unreadable) {
                    true => held.settle(offset, AcknowledgeType::Release),
                    false => held.gap(offset),
                }
            }
            records.iter().for_each(|record| held.open(record.offset().0));
            polled.push(records);
        }
        polled
    }

    pub(super) fn name(&self, place: TopicIdPartition) -> TopicPartition {
        let cluster = self.client.metadata().cluster();
        let name = cluster.topic_by_id(place.0).map(|topic| topic.name.clone());
        TopicPartition::new(name.unwrap_or_else(|| place.0.to_string().into()), place.1)
    }
}
