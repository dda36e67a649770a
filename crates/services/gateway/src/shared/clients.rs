//! The node's own clients, which all callers of a listener share.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    CreateTopicsOptions, DescribeTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, TopicSelector,
};
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::producer::Producer;
use ottla_client::share_consumer::{ShareConsumer, ShareConsumerConfig};
use ottla_client::{Admin, ClientError, ConfigError, TopicPartition};
use ottla_record::Offset;
use ottla_service::{Cluster, FollowedTopic, FollowedTopicConfig, KafkaLogin};
use ottla_wire::ErrorCode;

use crate::shared::fanout::Positions;

/// The longest record that is sent: a body with [`MAX_BYTES_MAX`](crate::webhook::Settings::MAX_BYTES_MAX) and its headers.
const RECORD_BYTES_MAX: &str = "27262976";

/// The longest wait for a request. Within the delivery timeout there is time for a second attempt at another leader.
const REQUEST_TIMEOUT_MS: &str = "4000";

const PRODUCER: [(&str, &str); 4] = [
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
            // Small segments, since the newest one is never compacted.
            configs: &[("cleanup.policy", "compact"), ("segment.bytes", "16777216")],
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
    pub(crate) fn reader(&self, settings: &[(&str, &str)]) -> Result<Consumer, ClientError> {
        let own = [("auto.offset.reset", "earliest")];
        self.consumer(&format!("{}-reader", self.name), &[&own, settings].concat())
    }

    /// A consumer of committed records.
    pub(crate) fn consumer(&self, id: &str, settings: &[(&str, &str)]) -> Result<Consumer, ClientError> {
        let id = format!("{}{id}", self.id_prefix);
        let own = [
            ("client.id", &*id),
            ("allow.auto.create.topics", "false"),
            ("isolation.level", "read_committed"),
        ];
        self.login.consumer(&[&own, settings].concat()).map_err(invalid)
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
        topic: &str,
        positions: &Positions,
    ) -> Result<Consumer, ConsumerError> {
        let mut consumer =
            self.reader(&[("fetch.max.bytes", "524288"), ("max.partition.fetch.bytes", "524288")])?;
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

    /// Creates a topic unless it exists.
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
        let topics = [TopicSelector::Name(topic.into())];
        let described = self.admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?;
        described.into_values().map(|topic| Ok(topic?.partitions.len())).sum()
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
