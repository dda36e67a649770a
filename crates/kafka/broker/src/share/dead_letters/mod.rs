//! Writes the dead letters of share groups to their topics (KIP-1191).
//!
//! The group's keys and the [rules](DeadLetterRules) for the topic are read for each attempt, so a changed key takes effect for
//! letters that wait.

mod batch;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::Written;
use ottla_controller::image::{ConfigResource, ConfigResourceType};
use ottla_controller::topic_name_fault;
use ottla_io::Clock;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_residency::{Breach, PLACEMENT, Region};
use ottla_share::{DeadLetterRules, DeadLetterTopic, DeadLetterTopicError, DeadLetters, StatePartition};
use ottla_wire::api::ResponseBody;
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use parking_lot::Mutex;

use self::batch::{BREAKS_CONTRACT, Copies, LetterBatch, TOO_LARGE};
use super::ShareStates;
use super::settings::group_config;
use crate::auto_create::topic_config;
use crate::contracts::TopicContract;
use crate::internode::{DEAD_LETTERS_CHANNEL, Peer};
use crate::partitions::{Append, Partition, Partitions};

/// How long the replication of letters may take.
const TIMEOUT_MS: u16 = 10_000;
/// A batch has further letters only up to this size, even if the topic allows more.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The least time between two lines in the log about the failures of a group.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The share partition whose records get letters.
#[derive(Debug)]
pub(super) struct Source<'a> {
    pub(super) key: &'a StatePartition,
    pub(super) partition: &'a Partition,
    pub(super) leader_epoch: LeaderEpoch,
}

/// Why letters were not written.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeadLetterError {
    #[error(transparent)]
    Topic(#[from] DeadLetterTopicError),
    #[error("the topic {topic} cannot be created: {reason}")]
    Create { topic: KafkaString, reason: String },
    #[error(transparent)]
    Residency(#[from] Breach),
    #[error("cannot read the original records: {0}")]
    Read(ErrorCode),
    #[error("partition {partition} of {topic} does not accept the dead-letter records: {error}: {reason}")]
    Produce { topic: KafkaString, partition: i32, error: ErrorCode, reason: String },
}

/// What the node has done for a group since it started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DeadLetterCounts {
    pub(crate) letters: u64,
    pub(crate) attempts: u64,
    pub(crate) failures: u64,
    /// When a failure was last logged.
    logged_at: Option<Duration>,
}

/// The partition that gets the letters of a share partition.
#[derive(Debug)]
struct Target {
    topic: KafkaString,
    /// Letters are sent to the id, so that they cannot reach another topic of this name, which was not checked.
    topic_id: Uuid,
    partition: i32,
    leader: i32,
    /// `max.message.bytes`
    bytes_max: usize,
    has_contract: bool,
}

impl Target {
    fn refused(&self, error: ErrorCode, message: Option<String>) -> DeadLetterError {
        let reason = match error {
            ErrorCode::TopicAuthorizationFailed => {
                "allow the brokers' principal to write to the topic".to_owned()
            }
            _ => message.unwrap_or_else(|| error.message().to_owned()),
        };
        DeadLetterError::Produce { topic: self.topic.clone(), partition: self.partition, error, reason }
    }
}

/// Writes dead letters to partitions of this node and of others.
pub struct DeadLetterWriter {
    node: Arc<Partitions>,
    cluster: Arc<ShareStates>,
    clock: Arc<dyn Clock>,
    counts: Mutex<BTreeMap<KafkaString, DeadLetterCounts>>,
}

impl DeadLetterWriter {
    pub(super) fn new(node: Arc<Partitions>, cluster: Arc<ShareStates>, clock: Arc<dyn Clock>) -> Self {
        Self { node, cluster, clock, counts: Mutex::default() }
    }

    /// The counts of each group that has had letters.
    pub(crate) fn counts(&self) -> BTreeMap<KafkaString, DeadLetterCounts> {
        self.counts.lock().clone()
    }

    /// Counts an attempt, with the number of letters that it has written; none if it failed.
    pub fn count(&self, group: &KafkaString, letters: Option<u64>) {
        let mut counts = self.counts.lock();
        let counts = counts.entry(group.clone()).or_default();
        counts.attempts += 1;
        counts.letters += letters.unwrap_or(0);
        counts.failures += u64::from(letters.is_none());
    }

    /// Logs a failure, unless one of this group was logged recently.
    pub(super) fn log(&self, source: &Source<'_>, error: &DeadLetterError) {
        let now = self.clock.monotonic();
        let mut counts = self.counts.lock();
        let logged_at = &mut counts.entry(source.key.group_id.clone()).or_default().logged_at;
        if logged_at.is_none_or(|logged_at| now >= logged_at + LOG_INTERVAL) {
            *logged_at = Some(now);
            tracing::error!(
                group = %source.key.group_id, topic = %source.partition.topic().name, partition = source.key.partition, %error,
                "dead-letter records cannot be written; the original records are kept, and the group \
                 will stall at them"
            );
        }
    }

    /// Writes one batch with the first of these letters. Returns the offset up to which the records can be archived.
    pub(super) async fn write(
        &self,
        source: &Source<'_>,
        letters: &[DeadLetters],
    ) -> Result<Offset, DeadLetterError> {
        let (Some(first), Some(last)) = (letters.first(), letters.last()) else { return Ok(Offset::NONE) };
        let group = &source.key.group_id;
        let config = group_config(group, &self.cluster.metadata.peek(), &self.node.config());
        let topic = KafkaString::from(config.errors_deadletterqueue_topic_name.as_str());
        if topic.is_empty() {
            tracing::warn!(
                %group, topic = %source.partition.topic().name, partition = source.key.partition,
                first = %first.range.first, last = %last.range.last,
                "the group no longer has a dead-letter topic; waiting records are archived without dead-letter records"
            );
            return Ok(last.range.last);
        }
        let written = async {
            let region = self.cluster.metadata.peek().region_of(&source.partition.topic().name);
            let target = self.target(&topic, source.key.partition, &region).await?;
            // Without a copy, a letter says only where its record is.
            if config.errors_deadletterqueue_copy_record_enable {
                region.check_target(&topic, &self.cluster.metadata.peek().region_of(&topic))?;
            }
            let copies = config.errors_deadletterqueue_copy_record_enable.then(|| {
                Copies::read(source, letters, first.range.first, target.bytes_max.min(BATCH_BYTES_MAX))
            });
            self.send(source, letters, copies.transpose().map_err(DeadLetterError::Read)?, &target).await
        };
        let written = written.await;
        self.count(group, written.as_ref().ok().map(|(count, _)| *count));
        written.map(|(_, last)| last)
    }

    /// Sends a batch, and smaller ones if the topic refuses it as too large or by its contract. Returns the number of letters and the last offset.
    async fn send(
        &self,
        source: &Source<'_>,
        letters: &[DeadLetters],
        mut copies: Option<Copies>,
        target: &Target,
    ) -> Result<(u64, Offset), DeadLetterError> {
        let mut bytes_max = target.bytes_max.min(BATCH_BYTES_MAX);
        let mut may_omit_copy = copies.is_some();
        loop {
            let batch =
                LetterBatch::of(source, letters, copies.as_ref(), Timestamp(self.clock.now_ms()), bytes_max);
            let LetterBatch { bytes, count, last } = batch.map_err(|error| target.refused(error, None))?;
            let (omission, reason) = match self.produce(target, bytes).await {
                Err(DeadLetterError::Produce {
                    error: ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge,
                    reason,
                    ..
                }) if count > 1 || may_omit_copy => (TOO_LARGE, reason),
                // A record may have been rejected just because it is malformed, and must not stop its group.
                Err(DeadLetterError::Produce { error: ErrorCode::InvalidRecord, reason, .. })
                    if target.has_contract && may_omit_copy =>
                {
                    (BREAKS_CONTRACT, reason)
                }
                result => return result.map(|()| (count, last)),
            };
            bytes_max = 0;
            if count == 1 {
                tracing::warn!(
                    group = %source.key.group_id, topic = %source.partition.topic().name, partition = source.key.partition,
                    offset = %last, dead_letter_topic = %target.topic, omission, reason,
                    "a dead-letter record is written without the content of the original record"
                );
                (copies, may_omit_copy) = (Some(Copies::omitted(last, omission)), false);
            }
        }
    }

    /// Finds the partition for the letters of a source partition. Creates the topic if it is missing and the cluster allows that.
    async fn target(
        &self,
        topic: &KafkaString,
        source_partition: i32,
        region: &Region,
    ) -> Result<Target, DeadLetterError> {
        if let Some(target) = self.find(topic, source_partition)? {
            return Ok(target);
        }
        let failed = |reason: String| DeadLetterError::Create { topic: topic.clone(), reason };
        self.create(topic, region).await.map_err(failed)?;
        self.find(topic, source_partition)?
            .ok_or_else(|| failed("the topic is not in this broker's metadata yet".to_owned()))
    }

    /// None if the topic is missing and may be created.
    fn find(
        &self,
        name: &KafkaString,
        source_partition: i32,
    ) -> Result<Option<Target>, DeadLetterTopicError> {
        let (image, node) = (self.cluster.metadata.peek(), self.node.config());
        let rules = DeadLetterRules {
            prefix: &node.keys.share_group.errors_deadletterqueue_topic_name_prefix,
            creates_topics: node.keys.share_group.errors_deadletterqueue_auto_create_topics_enable,
        };
        let Some(topic) = image.topics().topic_by_name(name) else {
            return rules.check(name, DeadLetterTopic::Missing).map(|()| None);
        };
        let overrides = image.configs().texts(&ConfigResource::new(ConfigResourceType::Topic, name.as_str()));
        let (config, _) = node.lenient_topic_config(&Written::from_metadata_log(overrides));
        let state = match config.errors_deadletterqueue_group_enable {
            true => DeadLetterTopic::Enabled,
            false => DeadLetterTopic::Disabled,
        };
        rules.check(name, state)?;
        let partition = source_partition % i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
        Ok(Some(Target {
            topic: name.clone(),
            topic_id: topic.id,
            partition,
            leader: topic.partitions.get(&partition).map_or(-1, |partition| partition.leader),
            bytes_max: usize::try_from(config.max_message_bytes).unwrap_or(0),
            has_contract: TopicContract::new(name, &config).is_some(),
        }))
    }

    async fn create(&self, name: &KafkaString, region: &Region) -> Result<(), String> {
        if let Some(fault) = topic_name_fault(name) {
            return Err(fault);
        }
        let mut topic = CreatableTopic {
            name: name.clone(),
            num_partitions: -1,
            replication_factor: -1,
            configs: vec![
                topic_config("errors.deadletterqueue.group.enable", "true"),
                topic_config("message.timestamp.type", "CreateTime"),
            ],
            ..CreatableTopic::default()
        };
        topic.configs.extend(region.value().map(|value| topic_config(PLACEMENT, &value)));
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let response = self.cluster.topics.controller.create_topics(request).await;
        for topic in response.map_err(|error| error.to_string())?.topics {
            match ErrorCode::from(topic.error_code) {
                ErrorCode::None => tracing::info!(topic = %name, "created a dead-letter topic"),
                ErrorCode::TopicAlreadyExists => {}
                error => return Err(format!("{error}: {}", topic.error_message.unwrap_or_default())),
            }
        }
        Ok(())
    }

    /// Writes a batch and waits until all in-sync replicas have it.
    async fn produce(&self, target: &Target, batch: Vec<u8>) -> Result<(), DeadLetterError> {
        match target.leader {
            _ if batch.len() > target.bytes_max => Err(target.refused(ErrorCode::MessageTooLarge, None)),
            ..0 => Err(target.refused(ErrorCode::LeaderNotAvailable, None)),
            // Only a produce request is checked against a contract.
            leader if leader == self.cluster.node_id && !target.has_contract => {
                self.append(target, batch).await
            }
            _ => self.forward(target, batch).await,
        }
    }

    async fn append(&self, target: &Target, mut batch: Vec<u8>) -> Result<(), DeadLetterError> {
        let partition = {
            let topics = self.node.topics();
            let topic = topics
                .by_id(target.topic_id)
                .ok_or_else(|| target.refused(ErrorCode::UnknownTopicId, None))?;
            Arc::clone(topic.partition(target.partition).map_err(|error| target.refused(error.code(), None))?)
        };
        let now = Timestamp(self.clock.now_ms());
        let append = Append {
            origin: AppendOrigin::Client,
            needs_all_replicas: true,
            leader_epoch: None,
            verification: None,
            transaction_version: None,
            now,
        };
        let info = partition.append(&mut batch, &append, &mut ValidationScratch::new());
        let info = info.map_err(|failure| target.refused(failure.code(), Some(failure.to_string())))?;
        let counters = partition.topic().metrics.produced();
        counters.bytes_in.add(batch.len() as u64);
        counters.messages_in.add((info.last_offset - info.first_offset + 1).unsigned_abs());
        let safe = partition.wait_until_safe(&info, now, Duration::from_millis(TIMEOUT_MS.into())).await;
        safe.map_err(|error| target.refused(error, None))
    }

    async fn forward(&self, target: &Target, batch: Vec<u8>) -> Result<(), DeadLetterError> {
        let partition = PartitionProduceData {
            index: target.partition,
            records: Some(batch.into()),
            ..Default::default()
        };
        let topic = TopicProduceData {
            name: target.topic.clone(),
            topic_id: target.topic_id,
            partition_data: vec![partition],
            ..TopicProduceData::default()
        };
        let request = ProduceRequest {
            acks: -1,
            timeout_ms: TIMEOUT_MS.into(),
            topic_data: vec![topic],
            ..Default::default()
        };
        let response =
            self.cluster.peers.ask(Peer::Broker(target.leader), DEAD_LETTERS_CHANNEL, request.into()).await;
        let response =
            response.map_err(|error| target.refused(ErrorCode::NetworkException, Some(error.to_string())))?;
        let result = match response {
            ResponseBody::Produce(mut response) => {
                response.responses.pop().and_then(|mut topic| topic.partition_responses.pop())
            }
            _ => None,
        };
        let result = result.ok_or_else(|| target.refused(ErrorCode::UnknownServerError, None))?;
        match ErrorCode::from(result.error_code) {
            ErrorCode::None => Ok(()),
            error => Err(target.refused(error, result.error_message.map(|message| message.to_string()))),
        }
    }
}
