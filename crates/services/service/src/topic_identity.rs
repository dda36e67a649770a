//! Looks up the id and the origin of a topic, and where its copied records end, for services that store offsets.

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicSelector,
};
use ottla_client::{Admin, CallOptions, Client, ClientError, Target, TopicPartition};
use ottla_mirror::EPOCH_LEAD;
use ottla_mirror::origin::{ORIGIN, Origin, TopicIdentity};
use ottla_wire::ErrorCode;
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::regions::value;

/// `None` if there is no such topic. `admin` needs DESCRIBE on it.
///
/// # Errors
/// The cluster does not answer.
pub async fn topic_identity(admin: &Admin, topic: &str) -> Result<Option<TopicIdentity>, ClientError> {
    match describe(admin, topic).await {
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => Ok(None),
        found => found.map(Some),
    }
}

async fn describe(admin: &Admin, topic: &str) -> Result<TopicIdentity, ClientError> {
    let selector = [TopicSelector::Name(topic.into())];
    let described = admin.describe_topics(&selector, DescribeTopicsOptions::default()).await?;
    let described = described.into_values().next().ok_or(ErrorCode::UnknownTopicOrPartition)??;
    let origin = match value(admin, ConfigResource::new(ConfigResourceType::Topic, topic), ORIGIN).await {
        Err(error)
            if matches!(
                error.code(),
                ErrorCode::TopicAuthorizationFailed | ErrorCode::UnsupportedVersion
            ) =>
        {
            None
        }
        found => found?.and_then(|value| Origin::parse(&value)),
    };
    Ok(TopicIdentity { id: described.id, partitions: described.partitions.len(), origin })
}

/// Where the records end that a mirror has copied into a partition. `None` if its leader epoch is too low for a copy.
///
/// # Errors
/// The leader does not answer.
pub async fn copied_end(client: &Client, partition: &TopicPartition) -> Result<Option<i64>, ClientError> {
    let topic = client.metadata().topic(&partition.topic, client.deadline()).await?;
    // A mirror keeps at least this far above the epochs of its source.
    let epoch = topic.partition(partition.partition).map(|known| known.leader_epoch.0 - EPOCH_LEAD / 2);
    let Some(epoch) = epoch.filter(|epoch| *epoch >= 0) else { return Ok(None) };
    // The end comes first: records that are written between the two requests must not count as copied.
    let asked = [(partition.clone(), OffsetSpec::Latest)].into();
    let ends = Admin::of(client.clone()).list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    let end = ends.into_values().next().transpose()?.map(|end| end.offset.0);
    Ok(first_own_offset(client, partition, epoch).await?.or(end))
}

/// The offset at which the leader epochs above this one begin, if there are any.
///
/// # Errors
/// The leader does not answer.
pub async fn first_own_offset(
    client: &Client,
    partition: &TopicPartition,
    epoch: i32,
) -> Result<Option<i64>, ClientError> {
    let topic = client.metadata().topic(&partition.topic, client.deadline()).await?;
    let Some(known) = topic.partition(partition.partition).filter(|known| known.leader_epoch.0 > epoch)
    else {
        return Ok(None);
    };
    let leader =
        Target::Broker(known.leader.ok_or_else(|| ClientError::from(ErrorCode::LeaderNotAvailable))?);
    let asked = OffsetForLeaderPartition {
        partition: partition.partition,
        leader_epoch: epoch,
        ..Default::default()
    };
    let topics = vec![OffsetForLeaderTopic {
        topic: partition.topic.clone(),
        partitions: vec![asked],
        ..Default::default()
    }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics, ..Default::default() };
    let code = |_: &OffsetForLeaderEpochResponse| ErrorCode::None;
    let response = client.call(&leader, CallOptions::default(), |_| request.clone(), code).await?;
    let Some(answer) = response.topics.iter().flat_map(|topic| &topic.partitions).next() else {
        return Ok(None);
    };
    ErrorCode::from(answer.error_code).into_result()?;
    Ok(Some(answer.end_offset).filter(|offset| *offset >= 0))
}
