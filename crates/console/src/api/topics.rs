//! Lists, describes, creates, changes and deletes topics.

use std::collections::BTreeMap;
use std::slice::from_ref;

use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigEntry, ConfigResource, ConfigResourceType,
    ConfigSource, CreatePartitionsOptions, CreateTopicsOptions, DescribeConfigsOptions,
    DescribeTopicsOptions, DescribedPartition, NewPartitions, NewTopic, OffsetSpec, TopicSelector,
};
use ottla_client::{ClientError, TopicPartition};
use ottla_record::Offset;
use ottla_registry::api::Request;
use ottla_wire::KafkaString;
use serde_json::{Map, Value, json};

use super::reader::{Offsets, known_offsets, partitions};
use super::{Answer, Context, number, reply, text};
use crate::core::dead_letter::is_for_dead_letters;
use crate::core::health::TopicSummary;
use crate::core::traffic::Amount;
use crate::server::error::ApiError;

/// Partitions with start and end offsets. Others of a larger topic are shown without.
const COUNTED_MAX: usize = 1000;

pub(super) async fn list(context: &Context) -> Answer {
    let view = context.access.view().await?;
    let history = context.access.history().await.lock();
    let topics: Vec<Value> = view
        .topics
        .iter()
        .map(|topic| summary(topic, context.access.visibility.rate(&history, &topic.name)))
        .collect();
    Ok(reply(&json!({"topics": topics, "failures": view.failures})))
}

fn summary(topic: &TopicSummary, rate: Option<Amount>) -> Value {
    json!({
        "name": topic.name,
        "isInternal": topic.is_internal,
        "partitions": topic.partitions,
        "replicas": topic.replicas,
        "leaderless": topic.leaderless.len(),
        "underReplicated": topic.under_replicated.len(),
        "bytes": topic.bytes,
        "remoteBytes": topic.remote_bytes,
        "messagesPerSecond": rate.map(|rate| rate.messages),
        "bytesPerSecond": rate.map(|rate| rate.bytes),
    })
}

pub(super) async fn show(context: &Context, topic: &str) -> Answer {
    let admin = &context.access.admin;
    let selector = TopicSelector::Name(KafkaString::from(topic));
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let options = DescribeConfigsOptions { include_documentation: true, ..DescribeConfigsOptions::default() };
    let (mut topics, mut configs) = tokio::join!(
        admin.describe_topics(from_ref(&selector), DescribeTopicsOptions::default()),
        admin.describe_configs(from_ref(&resource), &options)
    );
    let missing = || ApiError::not_found(format!("there is no topic {topic}"));
    let description =
        topics.as_mut().map_err(|error| error.clone())?.remove(&selector).ok_or_else(missing)??;
    let counted: Vec<TopicPartition> = description
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some())
        .take(COUNTED_MAX)
        .map(|partition| TopicPartition::new(topic, partition.index))
        .collect();
    let (starts, ends) = tokio::join!(
        known_offsets(admin, &counted, OffsetSpec::Earliest),
        known_offsets(admin, &counted, OffsetSpec::Latest)
    );
    let partitions = description.partitions.iter().map(|known| partition(topic, known, &starts, &ends));
    let (settings, settings_error) = match configs.remove(&resource) {
        Some(Ok(entries)) => (entries.iter().map(setting).collect::<Vec<_>>(), None),
        Some(Err(error)) => (Vec::new(), Some(error.to_string())),
        None => (Vec::new(), None),
    };
    Ok(reply(&json!({
        "name": topic,
        "isInternal": description.is_internal || topic == ottla_tiered::METADATA_TOPIC,
        "isForDeadLetters": is_for_dead_letters(topic),
        "partitions": partitions.collect::<Vec<_>>(),
        "settings": settings,
        "settingsError": settings_error,
    })))
}

fn partition(topic: &str, known: &DescribedPartition, starts: &Offsets, ends: &Offsets) -> Value {
    let place = TopicPartition::new(topic, known.index);
    json!({
        "index": known.index,
        "leader": known.leader,
        "replicas": known.replicas,
        "inSync": known.in_sync,
        "offline": known.offline,
        "start": starts.get(&place),
        "end": ends.get(&place),
    })
}

fn setting(entry: &ConfigEntry) -> Value {
    json!({
        "name": entry.name.as_str(),
        "value": entry.value.as_ref().map(KafkaString::as_str),
        "isOwn": entry.source == ConfigSource::DynamicTopicConfig,
        "about": entry.documentation.as_ref().map(KafkaString::as_str),
    })
}

/// `{"name": "orders", "partitions": 3, "replicas": 1, "settings": {"retention.ms": "1000"}}`
pub(super) async fn create(context: &Context, request: &Request) -> Answer {
    let body = request.object()?;
    let name = text(&body, "name")?;
    let mut topic = NewTopic::new(name, number(&body, "partitions")?, number(&body, "replicas")?);
    for (key, value) in settings(&body)? {
        if let Some(value) = value {
            topic.configs.insert(key, value);
        }
    }
    let admin = &context.access.admin;
    let results = admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
    changed(context, results).await
}

pub(super) async fn delete(context: &Context, topic: &str) -> Answer {
    let selector = TopicSelector::Name(KafkaString::from(topic));
    let results = context.access.admin.delete_topics(&[selector]).await?;
    changed(context, results).await
}

/// Deletes all messages that the topic has now. The topic and its configuration stay.
pub(super) async fn empty(context: &Context, topic: &str) -> Answer {
    let admin = &context.access.admin;
    // -1 is the high watermark: producers that write now lose nothing.
    let before = partitions(admin, topic, None).await?.into_iter().map(|partition| (partition, Offset(-1)));
    let results = admin.delete_records(before.collect()).await;
    changed(context, results).await
}

/// `{"settings": {"retention.ms": "1000", "cleanup.policy": null}}`, where null resets a setting to its default.
pub(super) async fn configure(context: &Context, topic: &str, request: &Request) -> Answer {
    let body = request.object()?;
    let change = |(name, value): (KafkaString, Option<KafkaString>)| ConfigChange {
        name,
        operation: if value.is_some() { AlterOperation::Set } else { AlterOperation::Delete },
        value,
    };
    let changes: Vec<ConfigChange> = settings(&body)?.into_iter().map(change).collect();
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let changes = BTreeMap::from([(resource, changes)]);
    let results =
        context.access.admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
    changed(context, results).await
}

/// `{"total": 6}`
pub(super) async fn add_partitions(context: &Context, topic: &str, request: &Request) -> Answer {
    let total = number(&request.object()?, "total")?;
    let total = total.ok_or_else(|| ApiError::bad_request("'total' must be the new number of partitions"))?;
    let new = BTreeMap::from([(KafkaString::from(topic), NewPartitions { total, assignments: None })]);
    let results = context.access.admin.create_partitions(&new, CreatePartitionsOptions::default()).await?;
    changed(context, results).await
}

/// The result of a change.
async fn changed<K, V>(context: &Context, results: BTreeMap<K, Result<V, ClientError>>) -> Answer {
    for result in results.into_values() {
        result?;
    }
    context.access.forget_view().await;
    Ok(reply(&json!({})))
}

type Settings = Vec<(KafkaString, Option<KafkaString>)>;

fn settings(body: &Map<String, Value>) -> Result<Settings, ApiError> {
    let wrong = || {
        ApiError::bad_request("'settings' must be an object of strings, such as {\"retention.ms\": \"1000\"}")
    };
    let entry = |(name, value): (&String, &Value)| match value {
        Value::Null => Ok((KafkaString::from(name.as_str()), None)),
        Value::String(text) => Ok((KafkaString::from(name.as_str()), Some(KafkaString::from(text.as_str())))),
        _ => Err(wrong()),
    };
    match body.get("settings") {
        None => Ok(Vec::new()),
        Some(Value::Object(entries)) => entries.iter().map(entry).collect(),
        Some(_) => Err(wrong()),
    }
}
