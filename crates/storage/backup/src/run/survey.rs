//! What a run asks the cluster beside its records.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, ConfigSource, DescribeConfigsOptions, GroupFilter, IsolationLevel,
    OffsetSpec, ShareGroupOffset,
};
use ottla_client::{Admin, CallOptions, ClientError, Target, TopicPartition};
use ottla_mirror::Filter;
use ottla_residency::{PLACEMENT, Region, rack_text};
use ottla_security::AccessFilter;
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponse, MetadataResponseTopic};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::{Instant, sleep};

use crate::manifest::{Committed, Config, EntityPart, Group, Manifest, Quota};
use crate::{BackupError, OFFSETS_TOPIC, bindings_of, rules_of};

/// How many topics or groups one request names.
const NAMES_PER_REQUEST: usize = 500;

/// By so much the clocks of brokers may differ.
const CLOCK_DIFFERENCE: Duration = Duration::from_millis(100);
/// For so long a run waits for open transactions. The markers of one that is decided take milliseconds.
const MARKER_WAIT: Duration = Duration::from_secs(2);
const MARKER_POLL: Duration = Duration::from_millis(20);

pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

pub(super) async fn all_metadata(admin: &Admin) -> Result<MetadataResponse, BackupError> {
    let request =
        MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
    let response = admin
        .client()
        .call(&Target::Any, CallOptions::default(), |_| request.clone(), |_| ErrorCode::None)
        .await;
    let response = response.map_err(|error| BackupError::of_client("list the topics", &error))?;
    // A broker that has just started knows no brokers and no topics.
    if response.brokers.is_empty() {
        return Err(BackupError::Unavailable("the cluster has no live brokers".to_owned()));
    }
    Ok(response)
}

/// The id of the cluster, and the selected topics with `__consumer_offsets`. Topics and partitions are in order.
pub(super) async fn metadata(
    admin: &Admin,
    filter: &Filter,
) -> Result<(KafkaString, Vec<MetadataResponseTopic>), BackupError> {
    let response = all_metadata(admin).await?;
    let mut topics = response.topics;
    topics.retain(|topic| {
        name_of(topic) == OFFSETS_TOPIC || (!topic.is_internal && filter.selects(&name_of(topic)))
    });
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    for topic in &mut topics {
        topic.partitions.sort_by_key(|partition| partition.partition_index);
        let name = name_of(topic);
        if topic.error_code != 0 || topic.partitions.is_empty() {
            return Err(BackupError::of_client(
                format_args!("describe {name}"),
                &ErrorCode::from(topic.error_code).into(),
            ));
        }
        if let Some(partition) = topic.partitions.iter().find(|partition| partition.leader_id < 0) {
            return Err(BackupError::Unavailable(format!(
                "{name}-{} has no leader; start its brokers, or skip the topic with --exclude",
                partition.partition_index
            )));
        }
    }
    Ok((response.cluster_id.unwrap_or_default().detach(), topics))
}

pub(super) fn name_of(topic: &MetadataResponseTopic) -> KafkaString {
    topic.name.clone().unwrap_or_default()
}

pub(super) fn partitions_of(topics: &[MetadataResponseTopic]) -> Vec<TopicPartition> {
    let partitions =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    partitions
        .map(|(topic, partition)| TopicPartition::new(name_of(topic), partition.partition_index))
        .collect()
}

pub(super) async fn configs(
    admin: &Admin,
    topics: &[MetadataResponseTopic],
) -> Result<BTreeMap<KafkaString, Vec<Config>>, BackupError> {
    let names = topics.iter().map(name_of).filter(|name| *name != OFFSETS_TOPIC);
    let resources: Vec<_> = names.map(|name| ConfigResource::new(ConfigResourceType::Topic, name)).collect();
    let mut configs = BTreeMap::new();
    for resources in resources.chunks(NAMES_PER_REQUEST) {
        for (resource, entries) in admin.describe_configs(resources, &DescribeConfigsOptions::default()).await
        {
            let what = format_args!("read the configuration of {}", resource.name);
            let entries = entries.map_err(|error| BackupError::of_client(what, &error))?;
            let values = entries.into_iter().filter_map(|entry| {
                Some(Config {
                    is_own: entry.source == ConfigSource::DynamicTopicConfig,
                    value: entry.value?,
                    key: entry.name,
                })
            });
            configs.insert(resource.name, values.collect());
        }
    }
    Ok(configs)
}

/// Refuses topics that must stay in a region, unless the backup is declared to be there.
pub(super) fn check_regions(
    configs: &BTreeMap<KafkaString, Vec<Config>>,
    rack: Option<&str>,
) -> Result<(), BackupError> {
    let outside = configs.iter().filter_map(|(topic, configs)| {
        let own = configs.iter().find(|config| config.key == PLACEMENT);
        let region = Region::stored(own.map(|config| config.value.as_str()));
        (!region.allows(rack)).then(|| format!("{topic} ({region})"))
    });
    let outside = ottla_mirror::listed(outside);
    if outside.is_empty() {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "the backup location has {}, but these topics must stay in their region: {outside}; if the \
         location is in that region, declare that with --rack; otherwise, skip the topics with \
         --exclude",
        rack_text(rack)
    )))
}

pub(super) async fn offsets<'a>(
    admin: &Admin,
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> Result<Offsets, BackupError> {
    let wanted = partitions.into_iter().map(|partition| (partition.clone(), spec)).collect();
    let mut offsets = Offsets::new();
    for (partition, listed) in admin.list_offsets(wanted, isolation).await {
        let listed = listed.and_then(|listed| match listed.offset.0 {
            offset @ 0.. => Ok(offset),
            _ => Err(ErrorCode::OffsetNotAvailable.into()),
        });
        let what = format_args!("read the offsets of {}-{}", partition.topic, partition.partition);
        let offset = listed.map_err(|error| BackupError::of_client(what, &error))?;
        offsets.insert(partition, offset);
    }
    Ok(offsets)
}

pub(super) async fn high_watermarks<'a>(
    admin: &Admin,
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> Result<Offsets, BackupError> {
    offsets(admin, partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await
}

/// The offsets up to which a run copies, asked for after its floors.
///
/// No request reads all partitions at one moment. But a transaction gets its first marker after its last record. So if one has a marker
/// below a floor, all of its records are below the next high watermarks, and its other markers follow soon.
pub(super) async fn ends(admin: &Admin, partitions: &[TopicPartition]) -> Result<Offsets, BackupError> {
    sleep(CLOCK_DIFFERENCE).await;
    wait_for_markers(admin, partitions).await?;
    let mut ends = high_watermarks(admin, partitions).await?;
    // A schema is registered before its first record is written.
    ends.extend(
        high_watermarks(admin, partitions.iter().filter(|partition| partition.topic == "_schemas")).await?,
    );
    Ok(ends)
}

/// Waits until the transactions that are open now have their markers, but not for long.
pub(super) async fn wait_for_markers(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<(), BackupError> {
    let (mut unstable, deadline) = (high_watermarks(admin, partitions).await?, Instant::now() + MARKER_WAIT);
    loop {
        let stable =
            offsets(admin, unstable.keys(), OffsetSpec::Latest, IsolationLevel::ReadCommitted).await?;
        unstable.retain(|partition, end| stable.get(partition) < Some(end));
        if unstable.is_empty() || Instant::now() >= deadline {
            return Ok(());
        }
        sleep(MARKER_POLL).await;
    }
}

/// The groups with their offsets in the selected topics.
pub(super) async fn groups(
    admin: &Admin,
    filter: &Filter,
    partitions: &[TopicPartition],
) -> Result<Vec<Group>, BackupError> {
    let failed = |error: &ClientError| BackupError::of_client("list the groups", error);
    let (listed, errors) =
        admin.list_groups(&GroupFilter::default()).await.map_err(|error| failed(&error))?;
    if let Some(error) = errors.first() {
        return Err(failed(error));
    }
    let (sharing, others): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|group| group.protocol_type == "share");
    let mut groups = Vec::new();
    let mut add = |name: KafkaString, is_share, offsets: Result<Vec<Committed>, ClientError>| match offsets {
        Ok(mut offsets) => {
            offsets.retain(|committed| committed.offset >= 0 && filter.selects(&committed.topic));
            groups.extend((!offsets.is_empty()).then_some(Group { name, is_share, offsets }));
            Ok(())
        }
        // It was deleted meanwhile.
        Err(error) if error.code() == ErrorCode::GroupIdNotFound => Ok(()),
        Err(error) => Err(BackupError::of_client(format_args!("read the offsets of group {name}"), &error)),
    };
    let committed = |at: TopicPartition, offset, metadata| Committed {
        topic: at.topic,
        partition: at.partition,
        offset,
        metadata,
    };
    let others: Vec<KafkaString> = others.into_iter().map(|group| group.group_id).collect();
    for (name, offsets) in admin.list_offsets_of_groups(&others).await {
        let offsets = offsets.and_then(|offsets| {
            let known = offsets.into_iter().filter_map(|(at, offset)| Some((at, offset.transpose()?)));
            known
                .map(|(at, offset)| offset.map(|offset| committed(at, offset.offset.0, offset.metadata)))
                .collect()
        });
        add(name, false, offsets)?;
    }
    let ends = high_watermarks(admin, partitions.iter().filter(|_| !sharing.is_empty())).await?;
    for group in sharing {
        let offsets = admin.list_share_group_offsets(&group.group_id).await.and_then(|offsets| {
            let known = offsets.into_iter().filter_map(|(at, offset)| Some((at, offset.transpose()?)));
            known
                .map(|(at, offset)| {
                    let end = ends.get(&at).copied();
                    offset.map(|offset| committed(at, first_unsettled(offset, end), KafkaString::EMPTY))
                })
                .collect()
        });
        add(group.group_id, true, offsets)?;
    }
    Ok(groups)
}

/// Where a share group goes on. Its stored start offset lacks the last acknowledgements, which its lag counts. `end` is the high
/// watermark from before the group was asked.
fn first_unsettled(offset: ShareGroupOffset, end: Option<i64>) -> i64 {
    end.filter(|_| offset.lag == Some(0)).unwrap_or(0).max(offset.start_offset)
}

/// Adds ACLs, quotas, rules and the names of users. What the cluster does not show gets a note.
pub(super) async fn add_access(admin: &Admin, manifest: &mut Manifest) -> Result<(), BackupError> {
    let mut notes = Vec::new();
    let mut refused = |what: &str, error: ClientError| match error.code() {
        ErrorCode::SecurityDisabled => Ok(()),
        _ if error.is_retriable() => Err(BackupError::of_client(format_args!("read the {what}"), &error)),
        _ => {
            notes.push(format!("the {what} are not in the backup, because the cluster does not return them to this user: \
             {error:.500}").into());
            Ok(())
        }
    };
    match admin.describe_acls(&AccessFilter::default()).await {
        Ok(rules) => manifest.acls = rules.iter().map(|rule| rule.to_record(Uuid::ZERO)).collect(),
        Err(error) => refused("ACLs", error)?,
    }
    match admin.describe_client_quotas(&BTreeMap::new(), false).await {
        Ok(quotas) => {
            manifest.quotas.clear();
            for (entity, values) in quotas {
                let entity: Vec<_> =
                    entity.into_iter().map(|(kind, name)| EntityPart { kind, name }).collect();
                manifest.quotas.extend(values.into_iter().map(|(key, value)| Quota {
                    entity: entity.clone(),
                    key,
                    value,
                }));
            }
        }
        Err(error) => refused("quotas", error)?,
    }
    let (rules, error) = rules_of(admin).await;
    manifest.rules = rules.pairs();
    error.map_or(Ok(()), |error| refused("group settings or topic prefix rules", error))?;
    if !manifest.acls.is_empty() {
        match bindings_of(admin).await {
            Ok(bindings) => manifest.rules.extend(bindings.pairs),
            Err(error) => refused("LDAP name bindings", error)?,
        }
    }

    // They are only for a reminder after a restore.
    manifest.users =
        admin.describe_user_scram_credentials(&[]).await.unwrap_or_default().into_keys().collect();
    manifest.notes = notes;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_group_without_lag_goes_on_at_the_end() {
        let at = |start_offset, lag| {
            first_unsettled(ShareGroupOffset { start_offset, leader_epoch: None, lag }, Some(9))
        };
        assert_eq!([at(0, Some(0)), at(12, Some(0)), at(2, Some(1)), at(2, None)], [9, 12, 2, 2]);
    }
}
