//! Looks up the id and the origin of a topic, for services that store offsets.

use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeTopicsOptions, TopicSelector};
use ottla_client::{Admin, ClientError};
use ottla_mirror::origin::{ORIGIN, Origin, TopicIdentity};
use ottla_wire::ErrorCode;

use crate::regions::value;

/// `None` if there is no such topic. `admin` should have the service's own login: without DESCRIBE_CONFIGS, a restored topic looks new.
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
