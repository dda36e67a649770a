//! Share groups: their page, and the warnings about their dead letters.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, GroupDescription, GroupFilter, OffsetSpec,
};
use ottla_client::{Admin, TopicPartition};
use ottla_io::now_ms;
use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use serde_json::{Value, json};

use super::reader::{known_offsets, partitions};
use super::{Answer, Context, groups, reply};
use crate::QueuePartition;
use crate::core::concern::Concern;
use crate::core::queue_health::{RECENT_MS, causes, dead_letters};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// How long the overview waits for the counts of dead letters.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn is_queue(group: &GroupDescription) -> bool {
    group.group_type == "share"
}

/// The response has the fields of a consumer group's. `committed` is the start offset of the share partition.
pub(super) async fn show(admin: &Admin, group: &GroupDescription) -> Answer {
    let states = QueuePartition::of_group(admin, &group.group_id).await?;
    let row = |(partition, state): (&TopicPartition, &QueuePartition)| {
        let readers = group.members.iter().filter(|member| member.assignment.contains(partition));
        json!({
            "topic": partition.topic.as_str(),
            "partition": partition.partition,
            "committed": state.offset,
            "start": state.start.unwrap_or_default(),
            "end": state.end,
            "lag": state.lag,
            "members": readers.count(),
        })
    };

    let letter_topics = dead_letter_topics(admin, std::slice::from_ref(&group.group_id)).await;
    let mut concerns = causes(group.members.len(), &states);
    concerns.extend(letter_concerns(admin, &letter_topics).await);

    Ok(reply(&json!({
        "id": group.group_id.as_str(),
        "state": group.state.as_str(),
        "type": group.group_type.as_str(),
        "assignor": group.assignor.as_str(),
        "coordinator": group.coordinator.as_ref().map(|broker| broker.id),
        "members": group.members.iter().map(groups::member).collect::<Value>(),
        "partitions": states.iter().map(row).collect::<Value>(),
        "causes": concerns.iter().map(Concern::to_json).collect::<Value>(),
        "deadLetters": letter_topics.keys().map(String::as_str).collect::<Value>(),
    })))
}

/// The warnings about the dead letters of all queues that the user may describe.
pub(super) async fn concerns(context: &Context) -> Vec<Concern> {
    let admin = &context.access.admin;
    let asked = async {
        let filter = GroupFilter { types: vec!["share".into()], ..GroupFilter::default() };
        let (queues, _) = admin.list_groups(&filter).await.unwrap_or_default();
        let ids: Vec<KafkaString> = queues.into_iter().map(|queue| queue.group_id).collect();

        let mut topics = dead_letter_topics(admin, &ids).await;
        topics.retain(|topic, _| context.access.visibility.has_topic(topic));
        letter_concerns(admin, &topics).await
    };
    tokio::time::timeout(TIMEOUT, Box::pin(asked)).await.unwrap_or_default()
}

/// Each topic for dead letters, with the groups that write to it.
async fn dead_letter_topics(admin: &Admin, groups: &[KafkaString]) -> BTreeMap<String, Vec<String>> {
    let resources: Vec<_> =
        groups.iter().map(|group| ConfigResource::new(ConfigResourceType::Group, group.clone())).collect();
    let options = DescribeConfigsOptions {
        keys: Some(vec![DEAD_LETTER_TOPIC.into()]),
        ..DescribeConfigsOptions::default()
    };

    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (resource, entries) in admin.describe_configs(&resources, &options).await {
        let named = entries.into_iter().flatten().filter(|entry| entry.name == DEAD_LETTER_TOPIC);
        for topic in named.filter_map(|entry| entry.value).filter(|topic| !topic.is_empty()) {
            topics.entry(topic.to_string()).or_default().push(resource.name.to_string());
        }
    }
    topics
}

async fn letter_concerns(admin: &Admin, topics: &BTreeMap<String, Vec<String>>) -> Vec<Concern> {
    let recently = OffsetSpec::AtTimestamp(Timestamp(now_ms() - RECENT_MS));

    let mut concerns = Vec::new();
    for (topic, groups) in topics {
        let Ok(partitions) = partitions(admin, topic, None).await else { continue };
        let firsts = known_offsets(admin, &partitions, recently).await;
        let ends = known_offsets(admin, &partitions, OffsetSpec::Latest).await;

        // A partition without a recent record has the offset -1.
        let recent = firsts.iter().filter(|(_, first)| **first >= 0);
        let count = recent.filter_map(|(partition, first)| Some(ends.get(partition)? - first)).sum();
        concerns.extend(dead_letters(topic, groups, count));
    }
    concerns
}
