//! Topics, partitions, offsets and brokers.

use std::collections::HashMap;
use std::time::Duration;

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeClusterOptions, DescribeConfigsOptions,
    DescribeTopicsOptions, DescribedPartition, OffsetSpec, TopicDescription, TopicSelector,
};
use ottla_client::{ClientError, TopicPartition};
use ottla_service::{AclOperation, Caller};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::proxy::Proxy;
use crate::rest::RestError;

/// How long the number of a topic's partitions counts. A request for a topic that is deleted meanwhile fails later.
const CACHE_TIME: Duration = Duration::from_secs(10);

/// Numbers of partitions, so that producing need not look up the topic each time. Only topics that exist are here.
#[derive(Default)]
pub(super) struct KnownTopics(Mutex<HashMap<String, (usize, Instant)>>);

impl Proxy {
    /// The number of a topic's partitions.
    pub(super) async fn partition_count(&self, topic: &str) -> Result<usize, RestError> {
        if let Some((count, at)) = self.topics.0.lock().get(topic)
            && at.elapsed() < CACHE_TIME
        {
            return Ok(*count);
        }
        let described = describe(self, topic).await;
        let mut known = self.topics.0.lock();
        match &described {
            Ok(description) => known.insert(topic.to_owned(), (description.partitions.len(), Instant::now())),
            Err(_) => known.remove(topic),
        };
        described.map(|description| description.partitions.len())
    }
}

async fn describe(proxy: &Proxy, topic: &str) -> Result<TopicDescription, RestError> {
    let error = |error: &ClientError| match error.code() {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException => RestError::no_topic(topic),
        _ => error.into(),
    };
    let topics = [TopicSelector::Name(topic.into())];
    let described = proxy.clients.admin.describe_topics(&topics, DescribeTopicsOptions::default()).await;
    let first = described.map_err(|failure| error(&failure))?.into_values().next();
    first.ok_or_else(|| RestError::no_topic(topic))?.map_err(|failure| error(&failure))
}

pub(super) async fn brokers(proxy: &Proxy) -> Result<Value, RestError> {
    let cluster = proxy.clients.admin.describe_cluster(DescribeClusterOptions::default()).await;
    let nodes = cluster.map_err(|error| RestError::from(&error))?.nodes;
    Ok(json!({"brokers": nodes.iter().map(|node| node.id).collect::<Vec<_>>()}))
}

pub(super) async fn list(proxy: &Proxy, caller: &Caller) -> Result<Value, RestError> {
    let topics = proxy.clients.admin.list_topics().await.map_err(|error| RestError::from(&error))?;
    let mut visible = Vec::new();
    for topic in topics.iter().filter(|topic| !topic.is_internal) {
        if proxy.allows(caller, AclOperation::Describe, &topic.name) {
            visible.push(topic.name.as_str());
        }
    }
    Ok(json!(visible))
}

pub(super) async fn topic(proxy: &Proxy, caller: &Caller, topic: &str) -> Result<Value, RestError> {
    proxy.check(caller, AclOperation::Describe, topic)?;
    let description = describe(proxy, topic).await?;
    let partitions: Vec<Value> = description.partitions.iter().map(to_json).collect();
    Ok(json!({"name": topic, "configs": configs(proxy, caller, topic).await?, "partitions": partitions}))
}

/// The topic's configuration; empty if the caller may not see it.
async fn configs(proxy: &Proxy, caller: &Caller, topic: &str) -> Result<Value, RestError> {
    let mut configs = Map::new();
    if proxy.allows(caller, AclOperation::DescribeConfigs, topic) {
        let resource = [ConfigResource::new(ConfigResourceType::Topic, topic)];
        let options = DescribeConfigsOptions::default();
        for entries in proxy.clients.admin.describe_configs(&resource, &options).await.into_values() {
            for entry in entries.map_err(|error| RestError::from(&error))? {
                let value = entry.value.map(|value| value.as_str().to_owned());
                configs.insert(entry.name.as_str().to_owned(), value.into());
            }
        }
    }
    Ok(configs.into())
}

fn to_json(partition: &DescribedPartition) -> Value {
    let replica = |broker: &i32| {
        let (is_leader, is_in_sync) = (partition.leader == Some(*broker), partition.in_sync.contains(broker));
        json!({"broker": broker, "leader": is_leader, "in_sync": is_in_sync})
    };
    let replicas: Vec<Value> = partition.replicas.iter().map(replica).collect();
    json!({"partition": partition.index, "leader": partition.leader.unwrap_or(-1), "replicas": replicas})
}

pub(super) async fn partitions(proxy: &Proxy, caller: &Caller, topic: &str) -> Result<Value, RestError> {
    proxy.check(caller, AclOperation::Describe, topic)?;
    let description = describe(proxy, topic).await?;
    Ok(description.partitions.iter().map(to_json).collect())
}

pub(super) async fn partition(
    proxy: &Proxy,
    caller: &Caller,
    topic: &str,
    partition: i32,
) -> Result<Value, RestError> {
    proxy.check(caller, AclOperation::Describe, topic)?;
    let description = describe(proxy, topic).await?;
    let found = description.partitions.iter().find(|described| described.index == partition);
    found.map(to_json).ok_or_else(|| RestError::no_partition(topic, partition))
}

pub(super) async fn offsets(
    proxy: &Proxy,
    caller: &Caller,
    topic: &str,
    partition: i32,
) -> Result<Value, RestError> {
    proxy.check(caller, AclOperation::Describe, topic)?;
    let count = describe(proxy, topic).await?.partitions.len();
    if usize::try_from(partition).is_ok_and(|partition| partition >= count) {
        return Err(RestError::no_partition(topic, partition));
    }
    let asked = [TopicPartition::new(topic, partition)];
    let edge = async |end| {
        let offsets = proxy.clients.offsets(&asked, end).await.map_err(|error| RestError::from(&error))?;
        Ok::<_, RestError>(offsets.values().copied().sum::<i64>())
    };
    Ok(json!({
        "beginning_offset": edge(OffsetSpec::Earliest).await?,
        "end_offset": edge(OffsetSpec::Latest).await?,
    }))
}
