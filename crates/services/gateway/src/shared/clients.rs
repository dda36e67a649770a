//! The node's own clients, which all callers of a listener share.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ottla_client::admin::{
    CreateTopicsOptions, DescribeTopicsOptions, DescribedPartition, IsolationLevel, NewTopic, OffsetSpec,
    TopicSelector,
};
use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::producer::Producer;
use ottla_client::share_consumer::{ShareConsumer, ShareConsumerConfig};
use ottla_client::{Admin, ApiError, ClientError, ConfigError, Target, TopicPartition};
use ottla_record::Offset;
use ottla_service::{
    Cluster, FollowedTopic, FollowedTopicConfig, KafkaLogin, TopicIdentity, TopicMark, topic_identity,
};
use ottla_wire::ErrorCode;
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::shared::fanout::{Positions, TopicPosition};

/// The longest record that is sent: a body with [`MAX_BYTES_MAX`](crate::webhook::Settings::MAX_BYTES_MAX) and its headers.
const RECORD_BYTES_MAX: &str = "27262976";

/// The longest wait for a request. Within the delivery timeout there is time for a second attempt at another leader.
const REQUEST_TIMEOUT_MS: &str = "4000";

const PRODUCER: [(&str, &str); 5] = [
    // A deleted topic would come back without its rules, and be in the way of a restore.
    ("allow.auto.create.topics", "false"),
    ("linger.ms", "0"),
    ("max.request.size", RECORD_BYTES_MAX),
    ("request.timeout.ms", REQUEST_TIMEOUT_MS),
    // As long as the most patient sender waits.
    ("delivery.timeout.ms", "9000"),
];

pub(crate) struct Clients {
    pub(crate) producer: Producer,
    pub(crate) admin: Admin,
    /// The beginning of all client ids. With it no quota holds a client up, since each caller is charged for its own bytes.
    id_prefix: &'static str,
    /// Part of the client ids.
    name: &'static str,
    login: KafkaLogin,
}

fn invalid(error: ConfigError) -> ClientError {
    ClientError::Invalid(error.to_string())
}

/// The cause and the remedy, for a topic that a service needs.
pub(crate) fn missing_topic(topic: &str) -> String {
    format!("the topic {topic} does not exist; restore it, or create it with the required settings")
}

/// Whether the consumer knows another topic of this name than the marked one. It would go on there at its old offsets.
pub(crate) fn is_replaced(consumer: &Consumer, topic: &str, mark: Option<TopicMark>) -> bool {
    let id = consumer.client().metadata().cluster().topic(topic).map(|topic| topic.id);
    id.zip(mark).is_some_and(|(id, mark)| !id.is_zero() && !mark.id.is_zero() && id != mark.id)
}

/// The offsets by partition that retention or a deletion has removed before the consumer's last polls reached them.
pub(crate) fn take_removed(consumer: &mut Consumer) -> Vec<(i32, Range<i64>)> {
    let resets = consumer.take_auto_resets().into_iter();
    let ranges =
        resets.filter_map(|(partition, reset)| Some((partition.partition, reset.from?.0..reset.to.0)));
    ranges.filter(|(_, offsets)| !offsets.is_empty()).collect()
}

impl Clients {
    /// Must be called within a runtime.
    pub(crate) fn new(cluster: &Cluster, name: &'static str) -> Self {
        let id_prefix = cluster.node().map_or("", |node| node.shared_client_prefix());
        let (id, login) = (format!("{id_prefix}{name}"), cluster.own().clone());
        let own = [("client.id", id.as_str()), ("acks", "all"), ("max.block.ms", "3000")];
        let producer = login.producer(&[&PRODUCER[..], &own].concat()).expect("the settings are fixed");
        let admin = login.admin(&[
            ("client.id", &format!("{id}-admin")),
            ("request.timeout.ms", REQUEST_TIMEOUT_MS),
            ("default.api.timeout.ms", "5000"),
        ]);
        Self { producer, admin: admin.expect("the settings are fixed"), id_prefix, name, login }
    }

    /// A compacted topic with the state of a door. Requests wait so long for its follower.
    pub(crate) fn followed(&self, topic: &str, creates: bool, timeout: Duration) -> FollowedTopic {
        let config = FollowedTopicConfig {
            creates,
            timeout,
            // Small segments, since the newest one is never compacted. The lag removes the wills of ended connections from a quiet topic.
            configs: &[
                ("cleanup.policy", "compact"),
                ("segment.bytes", "16777216"),
                ("max.compaction.lag.ms", "3600000"),
            ],
            ..FollowedTopicConfig::new(topic, format!("{}{}-reader", self.id_prefix, self.name))
        };
        FollowedTopic::new(self.login.clone(), config)
    }

    /// A producer with transactions.
    pub(crate) fn transactional_producer(&self, transactional_id: &str) -> Result<Producer, ConfigError> {
        let own = [
            ("client.id", &*format!("{}producer-{transactional_id}", self.id_prefix)),
            ("transactional.id", transactional_id),
            // Readers of committed records wait that long for the transaction of a node that is gone.
            ("transaction.timeout.ms", "10000"),
        ];
        self.login.producer(&[&PRODUCER[..], &own].concat())
    }

    /// A consumer of committed records that belongs to no group.
    pub(crate) fn reader(
        &self,
        kind: ReaderKind,
        settings: &[(&str, &str)],
    ) -> Result<Consumer, ClientError> {
        let own = [("auto.offset.reset", "earliest")];
        self.consumer(kind, &format!("{}-reader", self.name), &[&own, settings].concat())
    }

    /// A consumer of committed records.
    pub(crate) fn consumer(
        &self,
        kind: ReaderKind,
        id: &str,
        settings: &[(&str, &str)],
    ) -> Result<Consumer, ClientError> {
        let id = format!("{}{id}", self.id_prefix);
        let own = [
            ("client.id", &*id),
            ("allow.auto.create.topics", "false"),
            ("isolation.level", "read_committed"),
        ];
        self.login.reader(kind, &[&own, settings].concat()).map_err(invalid)
    }

    /// A consumer of a share group, whose records are acknowledged one by one.
    pub(crate) fn share_consumer(
        &self,
        group: &str,
        records_max: usize,
    ) -> Result<ShareConsumer, ClientError> {
        let (id, records_max) = (format!("{}{}-share", self.id_prefix, self.name), records_max.to_string());
        let settings = [
            ("client.id", &*id),
            ("group.id", group),
            ("share.acknowledgement.mode", "explicit"),
            ("max.poll.records", &records_max),
        ];
        let config = self.login.configure(&settings, ShareConsumerConfig::new, |config| &mut config.client);
        config.map(ShareConsumer::new).map_err(invalid)
    }

    /// A consumer of committed records in all partitions of a topic, at these positions. If retention passes one, it goes on at the
    /// start of the log; if one is behind the end, at the end.
    pub(crate) async fn reader_at(
        &self,
        kind: ReaderKind,
        topic: &str,
        positions: &Positions,
    ) -> Result<Consumer, ConsumerError> {
        // A reader that many clients share learns of new partitions from its metadata.
        let settings: &[_] = if kind == ReaderKind::Job { &[("metadata.max.age.ms", "3000")] } else { &[] };
        let mut consumer = self.reader(kind, settings)?;
        let partitions: Vec<_> =
            positions.iter().map(|(partition, _)| TopicPartition::new(topic, partition)).collect();
        consumer.assign(partitions.iter().cloned()).await?;
        let wanted = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
        let ends = self.admin.list_offsets(wanted, IsolationLevel::default()).await;
        for partition in &partitions {
            let position = Offset(positions.of(partition.partition));
            // A partition without a leader must not keep the others from being read.
            let end = ends.get(partition).and_then(|end| end.as_ref().ok());
            consumer.seek(partition, end.map_or(position, |end| position.min(end.offset)))?;
        }
        Ok(consumer)
    }

    /// The offsets at one end of all partitions of a topic.
    pub(crate) async fn edge(&self, topic: &str, edge: OffsetSpec) -> Result<Positions, ClientError> {
        let count = self.partition_count(topic).await?;
        let partitions: Vec<_> =
            (0..).take(count).map(|partition| TopicPartition::new(topic, partition)).collect();
        let offsets = self.offsets(&partitions, edge).await?;
        Ok(offsets.into_iter().map(|(partition, offset)| (partition.partition, offset)).collect())
    }

    /// Which topic has this name now.
    pub(crate) async fn identity(&self, topic: &str) -> Result<TopicIdentity, ClientError> {
        topic_identity(&self.admin, topic).await?.ok_or_else(|| ClientError::Invalid(missing_topic(topic)))
    }

    /// The position behind the last records of a topic.
    pub(crate) async fn end(
        &self,
        topic: &str,
        identity: &TopicIdentity,
    ) -> Result<TopicPosition, ClientError> {
        let wanted = (0..)
            .take(identity.partitions)
            .map(|index| (TopicPartition::new(topic, index), OffsetSpec::Latest));
        let mut end = TopicPosition { mark: Some(identity.mark()), ..TopicPosition::default() };
        for (partition, listed) in self.admin.list_offsets(wanted.collect(), IsolationLevel::default()).await
        {
            let listed = listed?;
            end.offsets.set(partition.partition, listed.offset.0);
            if listed.leader_epoch.is_some() {
                end.raise_epoch(partition.partition, listed.leader_epoch.0);
            }
        }
        Ok(end)
    }

    /// By partition, the offset from which its records have a later leader epoch than the given one, or else its end.
    pub(crate) async fn epoch_ends(
        &self,
        topic: &str,
        epochs: &BTreeMap<i32, i32>,
    ) -> Result<Positions, ClientError> {
        let mut ends = self.edge(topic, OffsetSpec::Latest).await?;
        let mut by_leader = BTreeMap::<i32, Vec<OffsetForLeaderPartition>>::new();
        for DescribedPartition { index: partition, leader, .. } in self.partitions(topic).await? {
            let Some(&leader_epoch) = epochs.get(&partition) else { continue };
            let asked = OffsetForLeaderPartition { partition, leader_epoch, ..Default::default() };
            by_leader.entry(leader.ok_or(ErrorCode::LeaderNotAvailable)?).or_default().push(asked);
        }
        for (leader, partitions) in by_leader {
            let topics = vec![OffsetForLeaderTopic { topic: topic.into(), partitions, ..Default::default() }];
            let request = OffsetForLeaderEpochRequest { replica_id: -1, topics, ..Default::default() };
            let response = self.admin.client().request(&Target::Broker(leader), request).await?;
            for end in response.topics.iter().flat_map(|topic| &topic.partitions) {
                ApiError::check(end.error_code, None)?;
                if end.end_offset >= 0 {
                    ends.set(end.partition, end.end_offset);
                }
            }
        }
        Ok(ends)
    }

    /// Says why the producer cannot write to a topic, if it has found that the topic is missing.
    pub(crate) fn absence(&self, topic: &str) -> Option<String> {
        let metadata = self.producer.client().metadata();
        // So far only a producer with transactions may have used it.
        metadata.want(&topic.into());
        let is_missing = metadata.cluster().topic(topic)?.error == ErrorCode::UnknownTopicOrPartition;
        is_missing.then(|| missing_topic(topic))
    }

    /// Creates a topic. Another node may have been faster.
    pub(crate) async fn ensure_topic(&self, name: &str) -> Result<(), ClientError> {
        let topic = NewTopic::new(name, None, None);
        let created = self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
        match created.into_values().find_map(Result::err) {
            Some(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error),
            _ => Ok(()),
        }
    }

    /// The number of a topic's partitions.
    pub(crate) async fn partition_count(&self, topic: &str) -> Result<usize, ClientError> {
        Ok(self.partitions(topic).await?.len())
    }

    /// The partitions of a topic.
    pub(crate) async fn partitions(&self, topic: &str) -> Result<Vec<DescribedPartition>, ClientError> {
        let topics = [TopicSelector::Name(topic.into())];
        let described = self.admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?;
        Ok(described.into_values().next().transpose()?.map(|topic| topic.partitions).unwrap_or_default())
    }

    /// The offsets at one end of these partitions.
    pub(crate) async fn offsets(
        &self,
        partitions: &[TopicPartition],
        end: OffsetSpec,
    ) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let wanted = partitions.iter().map(|partition| (partition.clone(), end)).collect();
        let found = self.admin.list_offsets(wanted, IsolationLevel::default()).await;
        found.into_iter().map(|(partition, offset)| Ok((partition, offset?.offset.0))).collect()
    }
}
