//! Reads and writes the topic of boards.
//!
//! Each request reads the whole topic, which is small. So all nodes answer alike at once, a console without boards keeps no reader, and a
//! standalone console uses the same code with the clients of its user.

use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::producer::ProducerRecord;
use ottla_wire::ErrorCode;
use serde_json::Value;

use super::Context;
use super::reader::{described, replay};
use crate::core::board::{StoredBoards, TOPIC};
use crate::server::access::{ALTER, ClusterAccess};
use crate::server::error::ApiError;

/// Small segments, since the newest one is never compacted.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];

const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A node uses its own login. Without a node, the user's ACLs on the topic decide.
pub(super) fn access(context: &Context) -> &ClusterAccess {
    context.services.node_access.as_ref().unwrap_or(&context.access)
}

pub(super) async fn read(context: &Context) -> Result<StoredBoards, ApiError> {
    let mut stored = StoredBoards::default();
    Box::pin(replay(access(context), TOPIC, &mut |key, value| stored.replay(key, value))).await?;
    Ok(stored)
}

/// Writes a record, or deletes its key. The first one creates the topic.
pub(super) async fn write(context: &Context, key: &str, value: Option<Value>) -> Result<(), ApiError> {
    let access = access(context);
    match described(&access.admin, TOPIC, None).await {
        Err(error) if error.status == 404 => create(access).await?,
        found => drop(found?),
    }
    let value = value.map(|value| value.to_string());
    let record = ProducerRecord {
        topic: TOPIC,
        partition: Some(0),
        key: Some(key.as_bytes()),
        value: value.as_deref().map(str::as_bytes),
        ..ProducerRecord::default()
    };
    let producer = access.producer()?;
    let written = Box::pin(async { producer.send(&record).await?.done().await }).await;
    producer.close(CLOSE_TIMEOUT).await;
    Ok(written.map(drop)?)
}

async fn create(access: &ClusterAccess) -> Result<(), ApiError> {
    let mut topic = NewTopic::new(TOPIC, Some(1), None);
    topic.configs = CONFIGS.map(|(key, value)| (key.into(), value.into())).into();
    let created = access.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
    match created.into_values().find_map(Result::err) {
        Some(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error.into()),
        _ => Ok(()),
    }
}

/// Whether the user may change what this owner has created. As for streams in SQL, administrators of the cluster may, too.
pub(super) async fn may_change(context: &Context, owner: Option<&str>) -> Result<bool, ApiError> {
    Ok(is_owner(context, owner) || context.access.cluster_operations().await? & ALTER != 0)
}

/// Whether the user is this owner, or a member of this team.
pub(super) fn is_owner(context: &Context, owner: Option<&str>) -> bool {
    match (
        owner.and_then(ottla_service::Principal::group_name),
        &context.services.cluster,
        &context.access.caller,
    ) {
        (Some(team), Some(cluster), Some(caller)) => {
            cluster.is_owner(caller, &ottla_service::Principal::group(team))
        }
        (None, Some(cluster), Some(caller)) if let Some(user) = owner => {
            cluster.is_owner(caller, &ottla_service::Principal::user(user))
        }
        _ => owner == context.user.as_deref(),
    }
}

/// Refuses users who [may not](may_change) change it. `what` begins the error message.
pub(super) async fn need_owner(context: &Context, owner: Option<&str>, what: &str) -> Result<(), ApiError> {
    if may_change(context, owner).await? {
        return Ok(());
    }
    let owner = owner.unwrap_or("anonymous users");
    Err(ApiError::new(
        403,
        format!("{what} belongs to {owner}; other users need Alter permission on the cluster to change it"),
    ))
}
