//! The node's own clients, which all callers of a listener share.

use std::collections::BTreeMap;

use ottla_client::admin::{
    CreateTopicsOptions, DescribeTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, TopicSelector,
};
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerError};
use ottla_client::producer::{Producer, ProducerConfig};
use ottla_client::share_consumer::{ShareConsumer, ShareConsumerConfig};
use ottla_client::{Admin, ClientConfig, ClientError, TopicPartition};
use ottla_link::Security;
use ottla_record::Offset;
use ottla_wire::ErrorCode;

use crate::HostNode;
use crate::shared::fanout::Positions;

/// The longest record that is sent: a body with [`MAX_BYTES_MAX`](crate::webhook::Settings::MAX_BYTES_MAX) and its headers.
const RECORD_BYTES_MAX: &str = "27262976";

/// The longest wait for a request. Within the delivery timeout there is time for a second attempt at another leader.
const REQUEST_TIMEOUT_MS: &str = "4000";

pub(crate) struct Clients {
    pub(crate) producer: Producer,
    pub(crate) admin: Admin,
    /// Part of the client ids.
    name: &'static str,
    /// The beginning of the client ids.
    id_prefix: &'static str,
    bootstrap_servers: String,
    security: Security,
}

/// Lets a client log in as the node. No quota holds it up, since each caller is charged for its own bytes.
fn make_own(client: &mut ClientConfig, security: &Security, id_prefix: &str) {
    client.security = security.clone();
    client.client_id.insert_str(0, id_prefix);
}

impl Clients {
    /// Must be called within a runtime.
    pub(crate) fn new(
        node: &dyn HostNode,
        bootstrap_servers: &str,
        name: &'static str,
    ) -> Result<Self, String> {
        let security = node.login()?;
        let servers = ("bootstrap.servers", bootstrap_servers);
        let mut producer = ProducerConfig::from_properties([
            servers,
            ("client.id", name),
            ("acks", "all"),
            ("linger.ms", "0"),
            ("max.request.size", RECORD_BYTES_MAX),
            ("max.block.ms", "3000"),
            ("request.timeout.ms", REQUEST_TIMEOUT_MS),
            // As long as the most patient sender waits.
            ("delivery.timeout.ms", "9000"),
        ])
        .map_err(|error| error.to_string())?;
        let admin_id = format!("{name}-admin");
        let mut admin = ClientConfig::admin([
            servers,
            ("client.id", admin_id.as_str()),
            ("request.timeout.ms", REQUEST_TIMEOUT_MS),
            ("default.api.timeout.ms", "5000"),
        ])
        .map_err(|error| error.to_string())?;
        let id_prefix = node.client_id_prefix();
        make_own(&mut producer.client, &security, id_prefix);
        make_own(&mut admin, &security, id_prefix);
        Ok(Self {
            producer: Producer::new(producer),
            admin: Admin::new(admin),
            name,
            id_prefix,
            bootstrap_servers: bootstrap_servers.to_owned(),
            security,
        })
    }

    /// A producer with transactions.
    pub(crate) fn transactional_producer(&self, transactional_id: &str) -> Result<Producer, ClientError> {
        let mut config = ProducerConfig::from_properties([
            ("bootstrap.servers", self.bootstrap_servers.as_str()),
            ("transactional.id", transactional_id),
            ("linger.ms", "0"),
            ("max.request.size", RECORD_BYTES_MAX),
            // Readers of committed records wait that long for the transaction of a node that is gone.
            ("transaction.timeout.ms", "10000"),
            ("delivery.timeout.ms", "9000"),
            ("request.timeout.ms", REQUEST_TIMEOUT_MS),
        ])
        .map_err(|error| ClientError::Invalid(error.to_string()))?;
        make_own(&mut config.client, &self.security, self.id_prefix);
        Ok(Producer::new(config))
    }

    /// A consumer that belongs to no group.
    pub(crate) fn consumer(&self) -> Result<Consumer, ClientError> {
        let client_id = format!("{}-reader", self.name);
        self.consumer_with(&[
            ("client.id", &client_id),
            ("auto.offset.reset", "earliest"),
            ("isolation.level", "read_committed"),
            ("max.poll.records", "5000"),
        ])
    }

    /// A consumer with these settings.
    pub(crate) fn consumer_with(&self, settings: &[(&str, &str)]) -> Result<Consumer, ClientError> {
        let shared =
            [("bootstrap.servers", self.bootstrap_servers.as_str()), ("allow.auto.create.topics", "false")];
        let config = ConsumerConfig::new(shared.iter().chain(settings).copied());
        let mut config = config.map_err(|error| ClientError::Invalid(error.to_string()))?;
        make_own(&mut config.client, &self.security, self.id_prefix);
        Ok(Consumer::new(config))
    }

    /// A consumer of a share group, whose records are acknowledged one by one.
    pub(crate) fn share_consumer(
        &self,
        group: &str,
        records_max: usize,
    ) -> Result<ShareConsumer, ClientError> {
        let client_id = format!("{}-share", self.name);
        let config = ShareConsumerConfig::new([
            ("bootstrap.servers", self.bootstrap_servers.as_str()),
            ("client.id", &client_id),
            ("group.id", group),
            ("share.acknowledgement.mode", "explicit"),
            ("max.poll.records", &records_max.to_string()),
        ]);
        let mut config = config.map_err(|error| ClientError::Invalid(error.to_string()))?;
        make_own(&mut config.client, &self.security, self.id_prefix);
        Ok(ShareConsumer::new(config))
    }

    /// A consumer of committed records in all partitions of a topic, at these positions. If retention passes one, it goes on at the
    /// start of the log; if one is behind the end, at the end.
    pub(crate) async fn reader_at(
        &self,
        topic: &str,
        positions: &Positions,
    ) -> Result<Consumer, ConsumerError> {
        let client_id = format!("{}-reader", self.name);
        let mut consumer = self.consumer_with(&[
            ("client.id", &client_id),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("fetch.max.bytes", "524288"),
            ("max.partition.fetch.bytes", "524288"),
        ])?;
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
    pub(crate) async fn ensure_topic(
        &self,
        name: &str,
        partitions: Option<i32>,
        configs: &[(&'static str, &'static str)],
    ) -> Result<(), ClientError> {
        let mut topic = NewTopic::new(name, partitions, None);
        topic.configs = configs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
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
