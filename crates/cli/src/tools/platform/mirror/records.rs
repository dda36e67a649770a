//! Looks into the topics that a mirror or a restore would replace.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use ottla_backup::schemas::SCHEMAS_TOPIC;
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, ConfigSource, DescribeConfigsOptions, IsolationLevel, OffsetSpec,
    TopicDescription,
};
use ottla_client::{Admin, TopicPartition};
use ottla_config::Definition;
use ottla_mirror::origin::ORIGIN;
use ottla_mirror::topics::is_local_key;
use ottla_record::{Batches, Decompressor, Offset};
use ottla_registry::core::Key;
use ottla_wire::{ErrorCode, KafkaString};

/// Limit for the decompressed records of a batch.
const RECORDS_BYTES_MAX: usize = 8 << 20;

const TOPICS_PER_REQUEST: usize = 500;

pub(crate) fn partitions_of<'a>(topics: impl Iterator<Item = &'a TopicDescription>) -> Vec<TopicPartition> {
    let of_topic = |topic: &'a TopicDescription| {
        (0..).take(topic.partitions.len()).map(|index| TopicPartition::new(topic.name.clone(), index))
    };
    topics.flat_map(of_topic).collect()
}

/// The topics that have ever had a record in one of these partitions.
pub(crate) async fn with_records(
    admin: &Admin,
    partitions: Vec<TopicPartition>,
) -> anyhow::Result<BTreeSet<KafkaString>> {
    let wanted = partitions.into_iter().map(|partition| (partition, OffsetSpec::Latest)).collect();
    let mut used = BTreeSet::new();
    for (partition, end) in admin.list_offsets(wanted, IsolationLevel::ReadUncommitted).await {
        let topic = partition.topic;
        let end = end.with_context(|| format!("cannot tell whether {topic} has records; start its brokers, leave it out with --exclude, or delete it if it is lost"))?;
        // A registry writes a record without content when it starts.
        if end.offset.0 != 0 && !(topic == SCHEMAS_TOPIC && has_no_schemas(admin, &topic).await?) {
            used.insert(topic);
        }
    }
    Ok(used)
}

/// The rules that are set on these topics, such as a region or a contract. They are the internal keys.
pub(crate) async fn rules_of_topics(
    admin: &Admin,
    names: impl Iterator<Item = &KafkaString>,
) -> anyhow::Result<BTreeMap<KafkaString, BTreeMap<KafkaString, KafkaString>>> {
    let resources: Vec<_> =
        names.map(|name| ConfigResource::new(ConfigResourceType::Topic, name.clone())).collect();
    let is_rule = |key: &str| {
        Definition::TOPIC.key(key).is_some_and(|key| key.internal) && key != ORIGIN && !is_local_key(key)
    };
    let mut rules = BTreeMap::new();
    for resources in resources.chunks(TOPICS_PER_REQUEST) {
        for (topic, entries) in admin.describe_configs(resources, &DescribeConfigsOptions::default()).await {
            let entries = match entries {
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => continue,
                entries => {
                    entries.with_context(|| format!("cannot read the configuration of {}", topic.name))?
                }
            };
            let own = entries
                .into_iter()
                .filter(|entry| entry.source == ConfigSource::DynamicTopicConfig && is_rule(&entry.name));
            rules.insert(topic.name, own.filter_map(|entry| Some((entry.name, entry.value?))).collect());
        }
    }
    Ok(rules)
}

/// Whether a registry's topic has only the records that a leader writes after its election.
async fn has_no_schemas(admin: &Admin, topic: &KafkaString) -> anyhow::Result<bool> {
    let (mut next, mut decompressor) = (Offset(0), Decompressor::with_limit(RECORDS_BYTES_MAX));
    loop {
        let (records, before) =
            (admin.fetch_batches(&TopicPartition::new(topic.clone(), 0), next).await?, next);
        for batch in Batches::new(&records).flatten() {
            for record in batch.records(&mut decompressor)? {
                if !matches!(Key::read(record?.key.unwrap_or_default()), Ok(Key::Noop)) {
                    return Ok(false);
                }
            }
            next = batch.next_offset();
        }
        if next == before {
            return Ok(true);
        }
    }
}
