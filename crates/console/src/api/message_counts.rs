//! How many messages each topic has, by its offsets. All leaders are asked, so the list of topics does not wait for this.

use std::collections::HashMap;

use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions, OffsetSpec};
use ottla_client::{Admin, CallOptions, Target, TopicPartition};
use ottla_wire::api::metadata::MetadataRequest;
use ottla_wire::{ErrorCode, KafkaString, Versions};
use serde_json::{Map, json};

use super::reader::{Offsets, known_offsets};
use super::{Answer, Context, reply};
use crate::server::view::survey;

/// The topics after so many partitions, in the order of their names, have no number.
const PARTITIONS_MAX: usize = 50_000;

/// Its bit in the authorized operations of a topic.
const DESCRIBE_CONFIGS: i32 = 1 << 10;

const POLICY: &str = "cleanup.policy";

/// `{"orders": {"atMost": 12, "isCompacted": false}}`. Markers of transactions, aborted messages and the gaps of compaction have
/// offsets too. `isCompacted` is null if the user may not describe the topic's configuration.
pub(super) async fn list(context: &Context) -> Answer {
    let view = context.access.view().await?;
    let admin = survey(&context.access.admin).await?;
    let mut partitions = Vec::new();
    for topic in &view.topics {
        partitions
            .extend(topic.led_partitions().map(|index| TopicPartition::new(topic.name.as_str(), index)));
        if partitions.len() >= PARTITIONS_MAX {
            break;
        }
    }
    let (starts, ends, compacted) = tokio::join!(
        Box::pin(known_offsets(&admin, &partitions, OffsetSpec::Earliest)),
        Box::pin(known_offsets(&admin, &partitions, OffsetSpec::Latest)),
        Box::pin(compaction(&admin))
    );
    let mut counts = Map::new();
    for topic in &view.topics {
        let Some(count) = count(&topic.name, topic.partitions, &starts, &ends) else { continue };
        let is_compacted = compacted.get(topic.name.as_str());
        counts.insert(topic.name.clone(), json!({"atMost": count, "isCompacted": is_compacted}));
    }
    Ok(reply(&counts.into()))
}

/// Whether each topic is compacted, as far as the user may know. A refused request would be a line in the broker's log each time.
async fn compaction(admin: &Admin) -> HashMap<KafkaString, bool> {
    let request = MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..MetadataRequest::default()
    };
    let options = CallOptions { versions: Versions::new(8, i16::MAX), ..CallOptions::default() };
    let response = admin.client().call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await;
    let topics = response.map(|response| response.topics).unwrap_or_default().into_iter();
    let allowed = topics.filter(|topic| topic.topic_authorized_operations & DESCRIBE_CONFIGS != 0);
    let resources: Vec<_> = allowed
        .filter_map(|topic| Some(ConfigResource::new(ConfigResourceType::Topic, topic.name?)))
        .collect();
    let options =
        DescribeConfigsOptions { keys: Some(vec![POLICY.into()]), ..DescribeConfigsOptions::default() };
    let configs = admin.describe_configs(&resources, &options).await.into_iter();
    configs
        .filter_map(|(resource, entries)| {
            let policy = entries.ok()?.into_iter().find(|entry| entry.name.as_str() == POLICY)?.value?;
            Some((resource.name, policy.contains("compact")))
        })
        .collect()
}

/// None unless all partitions have answered: a part of the sum would look like a loss.
fn count(topic: &str, partitions: usize, starts: &Offsets, ends: &Offsets) -> Option<i64> {
    let partitions = (0..partitions).map(|index| TopicPartition::new(topic, index as i32));
    partitions.map(|partition| Some((ends.get(&partition)? - starts.get(&partition)?).max(0))).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_begins_at_the_start_and_needs_all_partitions() {
        let offsets = |all: [i64; 2]| -> Offsets {
            (0..2).map(|index| TopicPartition::new("a", index)).zip(all).collect()
        };
        let (starts, ends) = (offsets([5, 0]), offsets([7, 10]));
        assert_eq!([2, 3].map(|partitions| count("a", partitions, &starts, &ends)), [Some(12), None]);
    }
}
