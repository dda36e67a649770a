//! Copies the committed offsets of the groups that this broker coordinates, through its own coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{OffsetAndMetadata, TopicPartition};
use ottla_controller::image::MetadataImage;
use ottla_group::Response;
use ottla_mirror::messages::OffsetsStatus;
use ottla_mirror::offsets::{positions_topic, replaces};
use ottla_mirror::{Part, Phase, listed};
use ottla_record::Offset;
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::api::offset_fetch::OffsetFetchRequestGroup;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::timeout;

use super::LinkTask;
use super::source::Source;
use super::status::Work;
use crate::coordinator::CONSUMER_OFFSETS;

const INTERVAL: Duration = Duration::from_secs(5);

/// The wait after a failure. Most are those of a coordinator that is loading.
const BACKOFF: Duration = Duration::from_millis(500);

/// How many groups are committed at the same time.
const GROUPS_AT_ONCE: usize = 200;

/// The version of OffsetCommit whose rules apply: the last one with names of topics.
const COMMIT_VERSION: i16 = 9;

type GroupOffsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// The source's offsets at the last copy, by group.
type Seen = BTreeMap<KafkaString, BTreeMap<TopicPartition, Offset>>;

pub(super) async fn run(task: &LinkTask, source: &Source) {
    let mut seen = Seen::new();
    while task.settings.copies(Part::Offsets) {
        let link = task.link();
        let generation = link.generation();
        task.state.attempt_offsets(generation);
        let attempt = async {
            if link.is_paused() {
                return std::future::pending().await;
            }
            let copied = copy(task, source, &mut seen).await;
            let wait = if copied.is_ok() { INTERVAL } else { BACKOFF };
            task.state
                .report(Work::Offsets, copied.map(|status| task.state.set_offsets(generation, status)).err());
            // The offsets of a new topic need not wait.
            let has_changed = |image: &Arc<MetadataImage>| image.mirrors().link(&task.name) != Some(&link);
            let _ = timeout(wait, task.broker.mirrors.image.subscribe().wait_for(has_changed)).await;
        };
        // After the last step of a promotion that allows it, no offset may be committed: the next one lowers those above the end.
        tokio::select! {
            biased;
            () = task.generation_after(generation) => {}
            () = attempt => {}
        }
    }
}

/// Reports each generation as attempted, while there is no client for the source.
pub(super) async fn attempt_nothing(task: &LinkTask) -> Infallible {
    loop {
        let generation = task.link().generation();
        task.state.attempt_offsets(generation);
        task.generation_after(generation).await;
    }
}

async fn copy(task: &LinkTask, source: &Source, seen: &mut Seen) -> Result<OffsetsStatus, String> {
    let (broker, coordinators) = (&task.broker, &task.broker.groups);
    coordinators.created_partition_of(broker, &task.name).await;
    let topic = broker.metadata.peek().topics().topic_by_name(CONSUMER_OFFSETS).cloned();
    let topic = topic
        .ok_or("offsets are not copied, since __consumer_offsets cannot be created; see the broker's log")?;
    let partitions = coordinators.coordinated();
    let topics = same_topics(task, source).await?;
    let (mut groups, _) = source.groups(&task.settings.group_filter()?).await?;
    groups.retain(|group| partitions.contains(&coordinators.partition_of(group)));
    groups.sort();
    groups.dedup();
    seen.retain(|group, _| groups.binary_search(group).is_ok());
    let partition_count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let mut status = OffsetsStatus { partitions, partition_count, ..OffsetsStatus::default() };
    let mut failures = Vec::new();
    for groups in groups.chunks(GROUPS_AT_ONCE) {
        let mut wanted: Vec<(KafkaString, GroupOffsets)> = Vec::new();
        for (group, offsets) in source.admin.list_offsets_of_groups(groups).await {
            match offsets {
                Ok(offsets) => {
                    let known = offsets
                        .into_iter()
                        .filter_map(|(partition, offset)| Some((partition, offset.ok()??)));
                    wanted.push((
                        group,
                        known.filter(|(partition, _)| topics.contains(partition.topic.as_str())).collect(),
                    ));
                }
                // The group was deleted meanwhile.
                Err(error) if error.code() == ErrorCode::GroupIdNotFound => {}
                Err(error) => failures.push(format!("{group} ({error})")),
            }
        }
        wanted.retain(|(_, offsets)| !offsets.is_empty());
        let results =
            join_all(wanted.iter().map(|(group, offsets)| commit(task, group, offsets, seen.get(group))))
                .await;
        for ((group, offsets), result) in wanted.into_iter().zip(results) {
            match result {
                Ok(()) => status.groups += 1,
                Err(ErrorCode::UnknownMemberId)
                    if positions_topic(&group).is_some_and(|topic| topics.contains(topic.as_str())) => {}
                Err(ErrorCode::UnknownMemberId) => status.groups_with_members.push(group.clone()),
                Err(error) => {
                    failures.push(format!("{group} ({})", error.name()));
                    continue;
                }
            }
            let offsets = offsets.into_iter().map(|(partition, offset)| {
                (TopicPartition::new(partition.topic.detach(), partition.partition), offset.offset)
            });
            seen.insert(group.detach(), offsets.collect());
        }
    }
    if failures.is_empty() {
        Ok(status)
    } else {
        Err(format!("cannot mirror the committed offsets of groups: {}", listed(failures)))
    }
}

/// The mirrored topics that the source still has. The offsets of one that was made anew there belong to other records.
async fn same_topics(task: &LinkTask, source: &Source) -> Result<BTreeSet<KafkaString>, String> {
    let link = task.link();
    let copied = link.topics().filter(|(_, topic)| topic.phase <= Phase::Stopped);
    let metadata = source.metadata(Some(copied.map(|(name, _)| name.into()).collect())).await?;
    let same = metadata.topics.into_iter().filter(|topic| topic.error_code == 0).filter_map(|topic| {
        let name = topic.name?;
        let source_id = link.topic(&name)?.source_id;
        (source_id.is_zero() || source_id == topic.topic_id).then_some(name)
    });
    Ok(same.collect())
}

/// The id of a partition's topic here, as long as its offsets are copied.
fn topic_id(task: &LinkTask, partition: &TopicPartition) -> Option<Uuid> {
    let topic = task.link().topic(&partition.topic).filter(|topic| topic.phase <= Phase::Stopped)?;
    task.image().topics().partition(topic.id, partition.partition).map(|_| topic.id)
}

/// Commits the offsets that replace those here. Fails with `UNKNOWN_MEMBER_ID` if the group has members.
async fn commit(
    task: &LinkTask,
    group: &KafkaString,
    offsets: &GroupOffsets,
    seen: Option<&BTreeMap<TopicPartition, Offset>>,
) -> Result<(), ErrorCode> {
    let here = committed(task, group).await?;
    let is_new = |(partition, offset): &(&TopicPartition, &OffsetAndMetadata)| {
        replaces(
            offset.offset,
            here.get(*partition).copied(),
            seen.and_then(|seen| seen.get(*partition)).copied(),
        )
    };
    let mut topics: BTreeMap<Uuid, OffsetCommitRequestTopic> = BTreeMap::new();
    for (partition, offset) in offsets.iter().filter(is_new) {
        let Some(topic_id) = topic_id(task, partition) else { continue };
        let topic =
            || OffsetCommitRequestTopic { name: partition.topic.detach(), topic_id, ..Default::default() };
        topics.entry(topic_id).or_insert_with(topic).partitions.push(OffsetCommitRequestPartition {
            partition_index: partition.partition,
            committed_offset: offset.offset.0,
            // With the epoch, a consumer that is ahead of the copy would take the log for truncated, and go back.
            committed_leader_epoch: -1,
            committed_metadata: Some(offset.metadata.clone()),
            ..OffsetCommitRequestPartition::default()
        });
    }
    if topics.is_empty() {
        return Ok(());
    }
    let request = OffsetCommitRequest {
        group_id: group.detach(),
        topics: topics.into_values().collect(),
        ..Default::default()
    };
    let stored = task.broker.groups.call_gathered(group, move |groups, now, token| {
        let context = ottla_group::RequestContext {
            api_version: COMMIT_VERSION,
            client_id: "ottla-mirror",
            client_host: "",
        };
        groups.handle_offset_commit(now, context, &request, token)
    });
    let Response::OffsetCommit(stored) = stored.await? else { return Err(ErrorCode::UnknownServerError) };
    let mut partitions = stored.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|partition| ErrorCode::from(partition.error_code).into_result())
}

/// The offsets that a group has here.
async fn committed(
    task: &LinkTask,
    group: &KafkaString,
) -> Result<BTreeMap<TopicPartition, Offset>, ErrorCode> {
    let request = OffsetFetchRequestGroup {
        group_id: group.clone(),
        topics: None,
        ..OffsetFetchRequestGroup::default()
    };
    let fetched = task
        .broker
        .groups
        .call(group, move |groups, _, token| groups.handle_offset_fetch(&request, false, token));
    let Response::OffsetFetch(fetched) = fetched.await? else { return Err(ErrorCode::UnknownServerError) };
    ErrorCode::from(fetched.error_code).into_result()?;
    let offsets = fetched.topics.iter().flat_map(|topic| {
        let known = topic.partitions.iter().filter(|partition| partition.committed_offset >= 0);
        known.map(|partition| {
            (
                TopicPartition::new(topic.name.clone(), partition.partition_index),
                Offset(partition.committed_offset),
            )
        })
    });
    Ok(offsets.collect())
}
