//! The topic `__remote_log_metadata`. Each broker reads all of it, from its start, as a consumer of the leaders of its partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ottla_client::partitioner::partition_of_key;
use ottla_controller::image::TopicImage;
use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Offset};
use ottla_tiered::{Catalog, METADATA_TOPIC, PartitionId, Segments, TierError};
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::api::describe_quorum::{DescribeQuorumRequest, RequestPartitionData, RequestTopicData};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::Action;
use super::problems::Subject;
use super::tasks::Worker;
use crate::auto_create::topic_config;
use crate::internode::{Peer, REMOTE_READS_CHANNEL, REMOTE_WRITES_CHANNEL};

/// The pause after a request has failed.
const BACKOFF: Duration = Duration::from_millis(100);

/// For so long a request is repeated, as during an election, before its failure counts.
const PATIENCE: Duration = Duration::from_secs(15);

/// What the broker has read of one partition of the topic.
#[derive(Debug)]
struct Progress {
    catalog: Catalog,
    position: Offset,
    /// Whether it has reached the high watermark once.
    is_ready: bool,
    /// Whether the record at `position` cannot be read.
    is_damaged: bool,
    /// When the last fetch has succeeded.
    fetched: Instant,
}

impl Default for Progress {
    fn default() -> Self {
        Self {
            catalog: Catalog::default(),
            position: Offset(0),
            is_ready: false,
            is_damaged: false,
            fetched: Instant::now(),
        }
    }
}

/// What the broker has read of the topic.
#[derive(Debug)]
pub(super) struct MetadataState {
    partitions: Vec<RwLock<Progress>>,
    /// The id of the topic. Receivers are woken by each progress.
    topic: watch::Sender<Option<Uuid>>,
}

impl MetadataState {
    pub(super) fn new(partitions: i32) -> Self {
        Self {
            partitions: (0..partitions).map(|_| RwLock::default()).collect(),
            topic: watch::Sender::new(None),
        }
    }

    /// The partition of the topic that has the records about this one.
    pub(super) fn place_of(&self, partition: PartitionId) -> i32 {
        partition_of_key(&partition.metadata_key(), self.partitions.len())
    }

    fn progress(&self, index: i32) -> &RwLock<Progress> {
        &self.partitions[index as usize]
    }

    /// The segments of a partition; `None` until its records are read.
    pub(super) fn segments(&self, partition: PartitionId) -> Option<Arc<Segments>> {
        let progress = self.progress(self.place_of(partition)).read();
        progress.is_ready.then(|| progress.catalog.segments(partition))
    }

    pub(super) fn is_damaged(&self, index: i32) -> bool {
        self.partitions.get(index as usize).is_some_and(|progress| progress.read().is_damaged)
    }

    /// Whether all partitions of the topic are read.
    pub(super) fn is_ready(&self) -> bool {
        self.partitions.iter().all(|progress| progress.read().is_ready)
    }

    /// All partitions that have segments, as far as their records are read.
    pub(super) fn all(&self) -> BTreeMap<PartitionId, Arc<Segments>> {
        let mut all = BTreeMap::new();
        for progress in self.partitions.iter().map(RwLock::read).filter(|progress| progress.is_ready) {
            all.extend(progress.catalog.partitions().map(|(id, segments)| (id, Arc::clone(segments))));
        }
        all
    }
}

fn failed(what: impl std::fmt::Display) -> TierError {
    TierError::Failed(format!("{METADATA_TOPIC}: {what}"))
}

fn check(code: i16) -> Result<(), TierError> {
    match ErrorCode::from(code) {
        ErrorCode::None => Ok(()),
        error @ (ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed) => {
            Err(failed(format!("{error}; add the brokers' principal to super.users")))
        }
        error => Err(failed(format!("{error}: {}", error.message()))),
    }
}

/// Repeats a request for a while.
async fn patiently<T>(mut request: impl AsyncFnMut() -> Result<T, TierError>) -> Result<T, TierError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match request().await {
            Err(_) if Instant::now() < deadline => sleep(BACKOFF).await,
            result => return result,
        }
    }
}

fn subject(partition: i32) -> Subject {
    Subject { action: Action::Metadata, topic: METADATA_TOPIC.into(), partition }
}

impl Worker {
    /// The topic, if it exists and can be used.
    pub(super) fn metadata_topic(&self) -> Option<Arc<TopicImage>> {
        let topic = Arc::clone(self.broker.metadata.peek().topics().topic_by_name(METADATA_TOPIC)?);
        (*self.remote.metadata.topic.borrow() == Some(topic.id)).then_some(topic)
    }

    /// Follows the creation and deletion of the topic. Creates it if it is `needed`.
    pub async fn watch_metadata_topic(&self, is_needed: bool) {
        let (state, image) = (&self.remote.metadata, self.broker.metadata.image());
        let (topic, count) = (image.topics().topic_by_name(METADATA_TOPIC), state.partitions.len());
        let known = *state.topic.borrow();
        let id = match topic {
            Some(topic) if known == Some(topic.id) || Box::pin(self.was_created_with(topic, count)).await => {
                Some(topic.id)
            }
            _ => None,
        };
        if known != id {
            state.partitions.iter().for_each(|progress| *progress.write() = Progress::default());
            state.topic.send_replace(id);
        }
        let problem = match topic {
            Some(topic) if id.is_none() => Some(format!(
                "{METADATA_TOPIC} has {} partitions, but rlmm.config.remote.log.metadata.topic.num.partitions is {count}; change that \
                 setting to the number that the topic was created with",
                topic.partitions.len()
            )),
            Some(topic) if self.remote.settings.adapts_replicas && image.cluster().brokers.len() >= 3 => {
                topic.partitions.values().any(|partition| partition.replicas.len() == 1).then(|| {
                    format!(
                        "{METADATA_TOPIC} has one replica, from when the cluster had one node, so all remote records depend on one \
                         disk; add replicas with `ottla balance`"
                    )
                })
            }
            None if is_needed => self.create_metadata_topic().await.err().map(|cause| {
                format!("{METADATA_TOPIC} cannot be created; see rlmm.config.remote.log.metadata.topic.replication.factor: {cause}")
            }),
            _ => None,
        };
        match problem {
            Some(problem) => self.remote.problems.note(&subject(-1), problem),
            None => self.remote.problems.clear(&subject(-1)),
        }
    }

    /// Apache Kafka's controller lets users add partitions to the topic. Those stay empty.
    async fn was_created_with(&self, topic: &TopicImage, count: usize) -> bool {
        for (index, added) in topic.partitions.iter().skip(count) {
            if self.offset_on(added.leader, *index, -1).await != Ok(Offset(0)) {
                return false;
            }
        }
        topic.partitions.len() >= count
    }

    async fn create_metadata_topic(&self) -> Result<(), String> {
        let (settings, keys) = (&self.remote.settings, &self.remote.settings.metadata);
        let (mut replicas, mut min_isr) =
            (keys.remote_log_metadata_topic_replication_factor, keys.remote_log_metadata_topic_min_isr);
        if settings.adapts_replicas {
            replicas = self.broker.metadata.peek().cluster().brokers.len().clamp(1, 3) as i16;
            min_isr = (replicas - 1).max(1);
        }
        let configs = vec![
            topic_config("cleanup.policy", "delete"),
            topic_config("retention.ms", &keys.remote_log_metadata_topic_retention_ms.to_string()),
            topic_config("retention.bytes", "-1"),
            topic_config("remote.storage.enable", "false"),
            topic_config("min.insync.replicas", &min_isr.to_string()),
            topic_config("unclean.leader.election.enable", "false"),
            // Replicas delete a segment once they have read that it is copied. A power loss must not take that record back.
            topic_config("flush.messages", "1"),
        ];
        let topic = CreatableTopic {
            name: METADATA_TOPIC.into(),
            num_partitions: keys.remote_log_metadata_topic_num_partitions,
            replication_factor: replicas,
            configs,
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        for topic in
            self.broker.controller.create_topics(request).await.map_err(|error| error.to_string())?.topics
        {
            match ErrorCode::from(topic.error_code) {
                ErrorCode::None => tracing::info!(replicas, "created {METADATA_TOPIC}"),
                ErrorCode::TopicAlreadyExists => {}
                error => return Err(format!("{error}: {}", topic.error_message.unwrap_or_default())),
            }
        }
        Ok(())
    }

    /// Reads the partitions that a broker leads, until it leads none. -1 stands for the partitions without a leader.
    pub async fn read_from(&self, leader: i32) {
        let state = &self.remote.metadata;
        while let Some(topic) = self.metadata_topic() {
            let led: Vec<i32> = topic
                .partitions
                .iter()
                .take(state.partitions.len())
                .filter(|(_, led)| led.leader == leader)
                .map(|(index, _)| *index)
                .collect();
            if led.is_empty() {
                return;
            }
            let mut fetched = self.fetch(topic.id, leader, &led).await;
            if self.metadata_topic().is_none_or(|current| current.id != topic.id) {
                return;
            }
            let mut has_failed = false;
            for index in led {
                let data =
                    fetched.as_mut().map_err(|error| error.clone()).map(|fetched| fetched.remove(&index));
                let applied = match data {
                    Ok(data) => self.apply(index, data).await,
                    Err(error) => Err(error),
                };
                has_failed |= applied.is_err();
                match applied {
                    Ok(()) => self.remote.problems.clear(&subject(index)),
                    Err(_) if state.progress(index).read().fetched.elapsed() < PATIENCE => {}
                    Err(error) => self.remote.problems.note(&subject(index), error.to_string()),
                }
            }
            state.topic.send_modify(|_| ());
            if has_failed {
                sleep(BACKOFF).await;
            }
        }
    }

    async fn fetch(
        &self,
        topic_id: Uuid,
        leader: i32,
        led: &[i32],
    ) -> Result<BTreeMap<i32, PartitionData>, TierError> {
        let state = &self.remote.metadata;
        let wanted = |index: &i32| FetchPartition {
            partition: *index,
            fetch_offset: state.progress(*index).read().position.0,
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        };
        let topic =
            FetchTopic { topic_id, partitions: led.iter().map(wanted).collect(), ..FetchTopic::default() };
        let are_ready = led.iter().all(|index| state.progress(*index).read().is_ready);
        let request = FetchRequest {
            max_wait_ms: if are_ready { 500 } else { 0 },
            min_bytes: 1,
            max_bytes: 4 << 20,
            topics: vec![topic],
            ..FetchRequest::default()
        };
        let ResponseBody::Fetch(response) = self.ask(leader, REMOTE_READS_CHANNEL, request.into()).await?
        else {
            return Err(failed("the response has an unexpected type"));
        };
        check(response.error_code)?;
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        Ok(partitions.map(|data| (data.partition_index, data)).collect())
    }

    async fn apply(&self, index: i32, data: Option<PartitionData>) -> Result<(), TierError> {
        // A response that a quota holds back has no partitions.
        let data = data.ok_or_else(|| failed("the brokers' principal is throttled by a quota"))?;
        let progress = self.remote.metadata.progress(index);
        if ErrorCode::from(data.error_code) == ErrorCode::OffsetOutOfRange {
            let position = self.offset(index, -2).await?;
            tracing::warn!(partition = index, %position, "records of {METADATA_TOPIC} were deleted, so the remote segments that they listed are no \
             longer known");
            *progress.write() = Progress { position, ..Progress::default() };
            return Ok(());
        }
        check(data.error_code)?;
        let Progress { catalog, position, is_ready, is_damaged, fetched } = &mut *progress.write();
        let applied = catalog.apply_batches(&data.records.unwrap_or_default(), position);
        *is_damaged = applied.is_err();
        applied.map_err(|cause| {
            failed(format!(
                "the record at offset {position} of partition {index} cannot be read: {cause}. Make \
             another replica the leader; otherwise, delete all records of that partition, and run \
             `ottla recover tiers --config FILE`"
            ))
        })?;
        *is_ready |= position.0 >= data.high_watermark;
        *fetched = Instant::now();
        Ok(())
    }

    async fn ask(&self, leader: i32, channel: u32, request: RequestBody) -> Result<ResponseBody, TierError> {
        if leader < 0 {
            return Err(failed("a partition has no leader"));
        }
        self.peers.ask(Peer::Broker(leader), channel, request).await.map_err(failed)
    }

    /// The id of the topic, and the leader of one of its partitions.
    pub(super) fn metadata_leader(&self, index: i32) -> Result<(Uuid, i32), TierError> {
        let topic = self.metadata_topic().ok_or_else(|| failed("the topic does not exist"))?;
        Ok((topic.id, topic.partitions.get(&index).map_or(-1, |partition| partition.leader)))
    }

    /// Asks as a consumer, which a new leader answers only once it knows its high watermark.
    async fn offset(&self, index: i32, timestamp: i64) -> Result<Offset, TierError> {
        self.offset_on(self.metadata_leader(index)?.1, index, timestamp).await
    }

    async fn offset_on(&self, leader: i32, index: i32, timestamp: i64) -> Result<Offset, TierError> {
        let asked =
            ListOffsetsPartition { partition_index: index, timestamp, ..ListOffsetsPartition::default() };
        let topic = ListOffsetsTopic {
            name: METADATA_TOPIC.into(),
            partitions: vec![asked],
            ..ListOffsetsTopic::default()
        };
        let request =
            ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
        let answer = match self.ask(leader, REMOTE_WRITES_CHANNEL, request.into()).await? {
            ResponseBody::ListOffsets(mut response) => {
                response.topics.pop().and_then(|mut topic| topic.partitions.pop())
            }
            _ => None,
        };
        let answer = answer.ok_or_else(|| failed("the response has no offset"))?;
        check(answer.error_code).map(|()| Offset(answer.offset))
    }

    /// Waits until all records about a partition are read that exist now.
    pub async fn read_to_end(&self, partition: PartitionId) -> Result<(), TierError> {
        let index = self.remote.metadata.place_of(partition);
        self.read_up_to(index, patiently(async || self.offset(index, -1).await).await?).await
    }

    /// Writes records about a partition, and waits until they are read back. A record that is written twice does no harm.
    pub(super) async fn write(
        &self,
        partition: PartitionId,
        records: &[RemoteLogRecord],
    ) -> Result<(), TierError> {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        for record in records {
            let mut value = BytesMut::new();
            record.encode(0, &mut value).map_err(failed)?;
            builder
                .append(&NewRecord {
                    timestamp: self.remote.now(),
                    key: None,
                    value: Some(&value),
                    headers: &[],
                })
                .map_err(failed)?;
        }
        let batch = bytes::Bytes::from(builder.build(&mut Compressor::new()).map_err(failed)?);
        let index = self.remote.metadata.place_of(partition);
        let base_offset = patiently(async || self.produce(index, batch.clone()).await).await?;
        self.read_up_to(index, base_offset + records.len() as i64).await
    }

    async fn produce(&self, index: i32, batch: bytes::Bytes) -> Result<Offset, TierError> {
        let (topic_id, leader) = self.metadata_leader(index)?;
        let partition_data = vec![PartitionProduceData { index, records: Some(batch), ..Default::default() }];
        let topic =
            TopicProduceData { name: METADATA_TOPIC.into(), topic_id, partition_data, ..Default::default() };
        let request =
            ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() };
        let answer = match self.ask(leader, REMOTE_WRITES_CHANNEL, request.into()).await? {
            ResponseBody::Produce(mut response) => {
                response.responses.pop().and_then(|mut topic| topic.partition_responses.pop())
            }
            _ => None,
        };
        let answer = answer.ok_or_else(|| failed("the response has no offset"))?;
        match answer.error_message {
            // The code does not tell a full disk from a broken one.
            Some(message) if answer.error_code == ErrorCode::KafkaStorageError.number() => {
                Err(failed(format!("on broker {leader}, {message}")))
            }
            _ => check(answer.error_code).map(|()| Offset(answer.base_offset)),
        }
    }

    async fn read_up_to(&self, index: i32, end: Offset) -> Result<(), TierError> {
        let (state, wait_ms) =
            (&self.remote.metadata, self.remote.settings.metadata.remote_log_metadata_consume_wait_ms);
        let is_read = |_: &Option<Uuid>| {
            let progress = state.progress(index).read();
            progress.is_ready && progress.position >= end
        };
        let read =
            timeout(Duration::from_millis(wait_ms.unsigned_abs()), state.topic.subscribe().wait_for(is_read))
                .await
                .is_ok();
        read.then_some(()).ok_or_else(|| {
            failed(format!("partition {index} was not read up to offset {end} within {wait_ms} ms"))
        })
    }

    /// Waits until this broker has applied all metadata of the cluster that the quorum has committed by now.
    pub(super) async fn confirm_metadata(&self) -> Result<(), TierError> {
        let unconfirmed = |cause: String| {
            TierError::Failed(format!("the controller has not confirmed this broker's metadata: {cause}"))
        };
        let committed = patiently(async || {
            let partitions = vec![RequestPartitionData::default()];
            let topic = RequestTopicData {
                topic_name: "__cluster_metadata".into(),
                partitions,
                ..Default::default()
            };
            let request = DescribeQuorumRequest { topics: vec![topic], ..Default::default() };
            let quorum = match self
                .peers
                .ask(Peer::Controller, 0, request.into())
                .await
                .map_err(|error| unconfirmed(error.to_string()))?
            {
                ResponseBody::DescribeQuorum(mut response) => {
                    response.topics.pop().and_then(|mut topic| topic.partitions.pop())
                }
                _ => None,
            };
            let known = quorum.filter(|quorum| quorum.error_code == 0 && quorum.high_watermark >= 0);
            known
                .map(|quorum| quorum.high_watermark)
                .ok_or_else(|| unconfirmed("its response does not describe the quorum".to_owned()))
        });
        let committed = committed.await?;
        patiently(async || match self.broker.metadata.applied().0 + 1 {
            applied if applied >= committed => Ok(()),
            applied => Err(unconfirmed(format!(
                "the broker's metadata ends at offset {applied}, but the quorum has committed offset \
                 {committed}"
            ))),
        })
        .await
    }
}
