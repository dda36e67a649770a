//! Reads and writes a compacted topic with one partition, in which a tool keeps settings.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use ottla_cli_frame::{ClientProperties, Stop};
use ottla_client::admin::{DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicSelector};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::ErrorCode;

/// Segments are small, since the newest one is never compacted.
pub(super) const SETTINGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "16777216")];

/// How long reading to the end of the topic may take.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Gets the key and the value of a record.
type Replay<'a> = &'a mut dyn FnMut(&[u8], Option<&[u8]>);

/// The offset after the last record of each partition of a topic; none if the topic does not exist.
pub(super) async fn end_offsets(
    admin: &Admin,
    name: &str,
) -> Result<Option<BTreeMap<TopicPartition, i64>>, Stop> {
    // The lookup of offsets would wait a minute for a missing topic.
    let topics = [TopicSelector::Name(name.into())];
    let described = admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?;
    let described = match described.into_values().next() {
        Some(Ok(described)) => described,
        Some(Err(error)) if error.code() != ErrorCode::UnknownTopicOrPartition => return Err(error.into()),
        _ => return Ok(None),
    };

    let partitions = described.partitions.iter().map(|partition| TopicPartition::new(name, partition.index));
    let wanted = partitions.map(|partition| (partition, OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(wanted, IsolationLevel::default()).await;
    let ends = ends.into_iter().map(|(partition, end)| Ok((partition, end?.offset.0)));
    ends.collect::<Result<_, ClientError>>().map(Some).map_err(Stop::from)
}

/// A consumer without a group, which begins with the first record.
pub(super) fn consumer(properties: &ClientProperties) -> Result<Consumer, Stop> {
    let mut properties = properties.clone();
    properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
    properties.remove("group.id");

    Ok(Consumer::new(ConsumerConfig::new(&properties).map_err(anyhow::Error::from)?))
}

/// Reads the topic to its end. Returns whether it exists.
pub(super) async fn replay(
    admin: &Admin,
    properties: &ClientProperties,
    topic: &str,
    replay: Replay<'_>,
) -> Result<bool, Stop> {
    let Some(ends) = end_offsets(admin, topic).await? else { return Ok(false) };
    let end = ends.into_values().next().unwrap_or_default();
    let partition = TopicPartition::new(topic, 0);

    let mut consumer = consumer(properties)?;
    consumer.assign([partition.clone()]).await?;
    let deadline = Instant::now() + READ_TIMEOUT;
    while consumer.position(&partition).await?.0 < end {
        for record in consumer.poll(Duration::from_secs(1)).await?.iter() {
            replay(record.key().unwrap_or_default(), record.value());
        }
        if Instant::now() > deadline {
            return Err(anyhow!(
                "reading the topic {topic} to its end offset timed out after {} s; check that its \
                 leader is available, and try again",
                READ_TIMEOUT.as_secs()
            )
            .into());
        }
    }
    Ok(true)
}

pub(super) struct Writer {
    producer: Producer,
    topic: String,
}

impl Writer {
    pub(super) fn new(properties: &ClientProperties, topic: &str) -> Result<Self, Stop> {
        let mut properties = properties.clone();
        properties.insert("acks".to_owned(), "all".to_owned());

        let config = ProducerConfig::from_properties(&properties).map_err(anyhow::Error::from)?;
        Ok(Self { producer: Producer::new(config), topic: topic.to_owned() })
    }

    /// Returns once all records are stored. One without a value deletes its key.
    pub(super) async fn write(&self, records: &[(String, Option<String>)]) -> Result<(), Stop> {
        let mut deliveries = Vec::new();
        for (key, value) in records {
            let record = ProducerRecord {
                topic: &self.topic,
                partition: Some(0),
                key: Some(key.as_bytes()),
                value: value.as_deref().map(str::as_bytes),
                ..ProducerRecord::default()
            };
            deliveries.push(self.producer.send(&record).await.map_err(anyhow::Error::from)?);
        }

        for delivery in deliveries {
            delivery.done().await.map_err(anyhow::Error::from)?;
        }
        Ok(())
    }
}
