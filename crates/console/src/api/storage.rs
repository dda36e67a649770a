//! Where the messages of a topic lie: on the brokers' disks, or in tiered storage.

use std::slice::from_ref;

use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_io::now_ms;
use serde_json::{Map, Value, json};

use super::reader::partitions;
use super::{Answer, Context, reply};
use crate::core::health::ClusterView;
use crate::core::tiers::PartitionTiers;
use crate::server::view::survey;

/// The keys of a topic that the page shows and changes.
const KEYS: [&str; 8] = [
    ENABLE,
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "retention.ms",
    "retention.bytes",
    "local.retention.ms",
    "local.retention.bytes",
    "cleanup.policy",
];
const ENABLE: &str = "remote.storage.enable";

pub(super) async fn show(context: &Context, topic: &str) -> Answer {
    let view = context.access.view().await?;
    let admin = &survey(&context.access.admin).await?;
    let partitions = partitions(admin, topic, None).await?;
    let settings = settings(admin, ConfigResource::new(ConfigResourceType::Topic, topic), &KEYS).await?;
    let is_on = settings.get(ENABLE).is_some_and(is_true);
    let tiers = view.tiers.of_partitions(admin, if is_on { &partitions } else { &[] }).await;
    let summary = view.topics.iter().find(|known| known.name == topic);
    let local_bytes = |index: i32| summary?.sizes.get(usize::try_from(index).ok()?).copied();
    let described = |(place, tiers): (&TopicPartition, _)| {
        partition(place.partition, tiers, local_bytes(place.partition))
    };
    let failures = view.tiers.failures(Some(topic)).filter(|_| is_on);
    Ok(reply(&json!({
        "isOn": is_on,
        "hasStore": if is_on { Some(true) } else { has_store(admin, &view).await },
        "stores": view.tiers.stores,
        "settings": settings,
        "bytes": summary.and_then(|topic| topic.bytes),
        "partitions": tiers.iter().map(described).collect::<Vec<_>>(),
        "concerns": failures.map(|failure| failure.concern(now_ms()).to_json()).collect::<Vec<_>>(),
    })))
}

fn partition(index: i32, tiers: &Result<PartitionTiers, ClientError>, local_bytes: Option<i64>) -> Value {
    match tiers {
        Ok(tiers) => json!({
            "index": index,
            "text": tiers.text(),
            "start": tiers.start,
            "localStart": tiers.local_start,
            "remoteEnd": tiers.remote_end,
            "end": tiers.end,
            "localBytes": local_bytes,
            "remoteBytes": tiers.remote_bytes,
            "waitingSegments": tiers.waiting.map(|(segments, _)| segments),
            "waitingBytes": tiers.waiting.map(|(_, bytes)| bytes),
        }),
        Err(error) => json!({"index": index, "error": error.to_string()}),
    }
}

/// None if the user may not see it.
async fn has_store(admin: &Admin, view: &ClusterView) -> Option<bool> {
    const KEY: &str = "remote.log.storage.system.enable";
    if !view.tiers.stores.is_empty() {
        return Some(true);
    }
    // Apache Kafka gives no report.
    let broker = view.disks.first()?.node.to_string();
    let resource = ConfigResource::new(ConfigResourceType::Broker, broker.as_str());
    Some(settings(admin, resource, &[KEY]).await.ok()?.get(KEY).is_some_and(is_true))
}

pub(super) async fn settings(
    admin: &Admin,
    resource: ConfigResource,
    keys: &[&str],
) -> Result<Map<String, Value>, ClientError> {
    let mut described = admin.describe_configs(from_ref(&resource), &DescribeConfigsOptions::default()).await;
    let entries = described.remove(&resource).transpose()?.unwrap_or_default();
    let wanted = entries.iter().filter(|entry| keys.contains(&entry.name.as_str()));
    Ok(wanted.map(|entry| (entry.name.as_str().to_owned(), json!(entry.value.as_deref()))).collect())
}

fn is_true(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("true"))
}
