//! Counts the dead letters of sinks, and reads the cause of the last one.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_connect::letters::{TOPIC, unhandled};
use serde_json::Value;

use super::Context;
use super::reader::{known_offsets, record_at};
use crate::core::connector_health::DeadLetters;
use crate::core::dead_letter::origin;

/// Causes that are remembered for a user.
const CAUSES_MAX: usize = 1000;

/// The dead letters by connector, for the worker's list with `expand=info`. Leaves out those that are handled, or hidden from the user.
pub(super) async fn count(context: &Context, connectors: &Value) -> BTreeMap<String, DeadLetters> {
    let mut topics = Vec::new();
    for (name, known) in connectors.as_object().into_iter().flatten() {
        let topic = known["info"]["config"][TOPIC].as_str();
        topics.extend(topic.filter(|topic| !topic.is_empty()).map(|topic| (name, topic)));
    }
    let names: BTreeSet<&str> = topics.iter().map(|(_, topic)| *topic).collect();
    if names.is_empty() {
        return BTreeMap::new();
    }
    let Ok(view) = context.access.view().await else { return BTreeMap::new() };
    let (mut partitions, mut ids) = (Vec::new(), BTreeMap::new());
    for topic in view.topics.iter().filter(|topic| names.contains(topic.name.as_str())) {
        ids.insert(topic.name.as_str(), topic.id.as_str());
        let led = topic.led_partitions();
        partitions.extend(led.map(|index| TopicPartition::new(topic.name.as_str(), index)));
    }
    let admin = &context.access.admin;
    let (starts, ends) = tokio::join!(
        known_offsets(admin, &partitions, OffsetSpec::Earliest),
        known_offsets(admin, &partitions, OffsetSpec::Latest)
    );
    let letters = |(name, topic): (&String, &str)| {
        let ends = ends.iter().filter(|(partition, _)| partition.topic.as_str() == topic);
        let sizes = ends.filter_map(|(partition, end)| {
            let offsets = *starts.get(partition)?..*end;
            Some((
                partition,
                end,
                unhandled(
                    &connectors[name]["status"],
                    ids.get(topic)?,
                    partition.partition as usize,
                    offsets,
                ),
            ))
        });
        let (partition, end, _) = sizes.clone().find(|(.., size)| *size > 0)?;
        let count = sizes.map(|(.., size)| size).sum();
        Some((
            name.clone(),
            DeadLetters { topic: topic.to_owned(), count, last: (partition.partition, end - 1) },
        ))
    };
    topics.into_iter().filter_map(letters).collect()
}

/// Why the last message became a dead letter, if its headers say so and the user may read them.
pub(super) async fn cause(context: &Context, letters: &DeadLetters) -> Option<String> {
    context.check_copy(&letters.topic).ok()?;
    let (partition, offset) = letters.last;
    let place = (TopicPartition::new(letters.topic.as_str(), partition), offset);
    if let Some(known) = context.access.causes.lock().get(&place) {
        return known.clone();
    }
    let _permit = context.reader().ok()?;
    let records = record_at(&context.access, &place.0, offset, IsolationLevel::ReadUncommitted).await.ok()?;
    let headers: Vec<_> = records.iter().next()?.headers().collect();
    let cause = origin(headers.into_iter()).and_then(|origin| origin.reason);
    let mut causes = context.access.causes.lock();
    if causes.len() >= CAUSES_MAX {
        causes.clear();
    }
    causes.insert(place, cause.clone());
    cause
}
