//! Creates topics, and looks up their partitions and offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    CreateTopicsOptions, DescribeTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, TopicDescription,
    TopicSelector,
};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_record::{Batches, Offset, Timestamp};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

/// How long brokers may take to see a new topic.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);
const CREATION_POLL: Duration = Duration::from_millis(10);

/// Creates a topic unless it exists.
pub async fn create_topic(admin: &Admin, topic: NewTopic) -> Result<(), ClientError> {
    let name = topic.name.clone();
    let created = admin.create_topics(&[topic], CreateTopicsOptions::default()).await;
    let result =
        created.and_then(|results| results.into_values().next().map_or(Ok(()), |result| result.map(drop)));
    match result {
        Err(error) if error.code() != ErrorCode::TopicAlreadyExists => return Err(error),
        _ => {}
    }
    // The controller has created it. Brokers see it a moment later.
    let start = Instant::now();
    while partitions_of(admin, &name).await.is_err() && start.elapsed() < CREATION_TIMEOUT {
        tokio::time::sleep(CREATION_POLL).await;
    }
    Ok(())
}

/// The offset that `spec` asks for, for each partition. The latest one is the last stable offset.
pub async fn list_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    list_offsets_with(admin, partitions, spec, IsolationLevel::ReadCommitted).await
}

/// The offset that `spec` asks for, for each partition. With `ReadUncommitted`, the latest one is the high watermark.
pub async fn list_offsets_with(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }
    let asked = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let listed = admin.list_offsets(asked, isolation).await;
    listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset))).collect()
}

/// The offset of each partition's first record with this timestamp or a later one, or else its offset in `ends`.
pub async fn offsets_since(
    admin: &Admin,
    ends: &BTreeMap<TopicPartition, Offset>,
    time: i64,
) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
    let partitions: Vec<TopicPartition> = ends.keys().cloned().collect();
    let found = list_offsets(admin, &partitions, OffsetSpec::AtTimestamp(Timestamp(time))).await?;
    let start = |(partition, end): (&TopicPartition, &Offset)| {
        (partition.clone(), *found.get(partition).filter(|offset| offset.0 >= 0).unwrap_or(end).min(end))
    };
    Ok(ends.iter().map(start).collect())
}

/// Whether a partition has all offsets before `end`. A consumer cannot tell, since it hides markers and aborted records.
pub async fn has_all_offsets(
    admin: &Admin,
    partition: &TopicPartition,
    end: Offset,
) -> Result<bool, ClientError> {
    let mut next = Offset(0);
    while next < end {
        let (bytes, before) = (admin.fetch_batches(partition, next).await?, next);
        for batch in Batches::new(&bytes).flatten() {
            let header = batch.header();
            if header.base_offset != next || i64::from(header.records_count) != header.offset_count() {
                return Ok(next >= end);
            }
            next = header.next_offset();
        }
        if next == before {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn describe(admin: &Admin, topic: &str) -> Result<TopicDescription, ClientError> {
    let selector = TopicSelector::Name(topic.into());
    let described = admin.describe_topics(&[selector], DescribeTopicsOptions::default()).await?;
    let missing = || ClientError::from(ErrorCode::UnknownTopicOrPartition);
    described.into_values().next().ok_or_else(missing)?
}

/// The id of a topic. It changes if the topic is deleted and created again.
pub async fn topic_id(admin: &Admin, topic: &str) -> Result<[u8; 16], ClientError> {
    Ok(describe(admin, topic).await?.id.0)
}

/// The partitions of a topic.
pub async fn partitions_of(admin: &Admin, topic: &str) -> Result<Vec<TopicPartition>, ClientError> {
    let described = describe(admin, topic).await?;
    Ok(described.partitions.iter().map(|partition| TopicPartition::new(topic, partition.index)).collect())
}
