//! Describes all groups: their lag, and which of them have problems.

use std::collections::BTreeSet;
use std::collections::{BTreeMap, HashMap, HashSet};

use futures_util::future::join_all;
use ottla_client::admin::{GroupDescription, GroupFilter, GroupListing, IsolationLevel, OffsetSpec};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::view::survey;
use super::visibility::Visibility;
use crate::core::concern::Concern;
use crate::core::group_health::{GroupSample, LaggingGroup, StuckWarning, TopicLag};
use crate::core::group_health::{concerns, is_growing};
use crate::core::history::{History, Number};
use crate::core::lag::{PartitionLag, Reader, known_lag, known_offsets, records_behind, stuck};
use crate::{EmptyTails, QueuePartition, is_queue};

/// Groups whose offsets are fetched with one call.
pub(crate) const CHUNK: usize = 1000;

/// Each share group needs requests of its own.
const QUEUES_AT_ONCE: usize = 32;

/// Offsets by partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// A description of all groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GroupView {
    /// Problems of groups.
    pub(crate) concerns: Vec<Concern>,
    /// Errors of requests.
    pub(crate) failures: Vec<String>,
    /// Whether a Connect worker runs.
    pub(crate) has_worker: bool,
}

impl GroupView {
    /// The part of a sample that a user may see.
    pub(crate) fn of(sample: &GroupSample, visibility: &Visibility) -> Self {
        let behind = sample.behind.iter().filter(|group| visibility.has_group(&group.id));
        Self {
            concerns: concerns(
                behind.filter_map(|group| group.health(|topic| visibility.has_topic(topic))).collect(),
            ),
            failures: sample.failures.iter().map(ToString::to_string).collect(),
            has_worker: sample
                .workers
                .iter()
                .any(|group| visibility.has_cluster() || visibility.has_group(group)),
        }
    }
}

/// Describes all groups that the client may describe, and stores their lag in the history.
pub(crate) async fn look(admin: &Admin, history: &Mutex<History>, now_ms: i64) -> GroupSample {
    let admin = &match survey(admin).await {
        Ok(admin) => admin,
        Err(error) => return GroupSample { failures: vec![unlisted(&error)], ..GroupSample::default() },
    };
    let (mut groups, errors) = match admin.list_groups(&GroupFilter::default()).await {
        Ok(listed) => listed,
        Err(error) => return GroupSample { failures: vec![unlisted(&error)], ..GroupSample::default() },
    };
    // The history may not have room for all groups. Groups with members come first.
    groups.sort_by_key(is_empty);
    let mut ends = HashMap::new();
    let mut behind: Vec<(KafkaString, Offsets, LaggingGroup)> = Vec::new();
    for chunk in groups.chunks(CHUNK) {
        let offsets: HashMap<KafkaString, Option<Offsets>> =
            positions(admin, chunk, &mut ends).await.into_iter().collect();
        for group in chunk {
            let Some(Some(offsets)) = offsets.get(&group.group_id) else { continue };
            let id = group.group_id.as_str();
            let lag = records_behind(offsets, &ends);
            let mut history = history.lock();
            let mut topics = topic_lags(offsets, &ends);
            if known_lag(offsets, &ends).is_some() {
                topics
                    .iter()
                    .for_each(|part| history.put(Number::lag(id, &part.topic), now_ms, part.lag as f64));
            }
            history.progress.record(id, offsets, &ends, now_ms);
            for partition in offsets.keys() {
                let Some(end) = ends.get(partition) else { continue };
                if history.has_place(&Number::End(partition.clone())) {
                    // Copies the name: otherwise it would keep the whole response in memory.
                    let own = TopicPartition::new(partition.topic.detach(), partition.partition);
                    history.put(Number::End(own), now_ms, *end as f64);
                }
            }
            let grows = |offsets: &Offsets| is_growing(&history, id, offsets, now_ms);
            let is_growing = lag > 0 && grows(offsets);
            for part in topics.iter_mut().filter(|_| is_growing) {
                let own = offsets.iter().filter(|(partition, _)| partition.topic == part.topic);
                part.is_growing =
                    grows(&own.map(|(partition, offset)| (partition.clone(), *offset)).collect());
            }
            if lag > 0 && (is_empty(group) || is_growing || history.progress.is_late(id, now_ms)) {
                let health = LaggingGroup {
                    id: id.into(),
                    is_empty: is_empty(group),
                    is_growing,
                    topics,
                    stuck: Vec::new(),
                };
                let offsets = if health.is_empty { Offsets::new() } else { offsets.clone() };
                behind.push((group.group_id.detach(), offsets, health));
            }
        }
    }
    let all: HashSet<&str> = groups.iter().map(|group| group.group_id.as_str()).collect();
    history.lock().progress.keep(&all);
    let late: Vec<KafkaString> =
        behind.iter().filter(|(_, _, health)| !health.is_empty).map(|(id, ..)| id.clone()).collect();
    let described = if late.is_empty() { BTreeMap::new() } else { admin.describe_groups(&late, false).await };
    for (id, offsets, health) in &mut behind {
        let Some(Ok(description)) = described.get(id) else { continue };
        let partitions =
            partition_lags(description, offsets, &Offsets::new(), &ends, &history.lock(), now_ms);
        health.stuck = stuck_warnings(&partitions);
    }

    let workers = groups.iter().filter(|group| group.protocol_type == "connect" && !is_empty(group));
    GroupSample {
        behind: behind.into_iter().map(|(.., health)| health).collect(),
        workers: workers.map(|group| group.group_id.detach()).collect(),
        failures: errors.iter().map(unlisted).collect(),
    }
}

fn topic_lags(committed: &Offsets, ends: &HashMap<TopicPartition, i64>) -> Vec<TopicLag> {
    let mut lags = BTreeMap::<&KafkaString, i64>::new();
    for (partition, offset) in committed {
        *lags.entry(&partition.topic).or_default() +=
            ends.get(partition).map_or(0, |end| (end - offset).max(0));
    }
    lags.into_iter().map(|(topic, lag)| TopicLag { topic: topic.detach(), lag, is_growing: false }).collect()
}

/// See [`LaggingGroup::stuck`].
fn stuck_warnings(partitions: &BTreeMap<TopicPartition, PartitionLag>) -> Vec<StuckWarning> {
    let warning = |topics: &BTreeSet<&KafkaString>| {
        let named = partitions.iter().filter(|(partition, _)| topics.contains(&partition.topic));
        let Concern { is_urgent, text, remedy, .. } =
            stuck(&named.map(|(_, lag)| lag.clone()).collect::<Vec<_>>())?;
        Some(StuckWarning {
            topics: topics.iter().map(|topic| topic.detach()).collect(),
            is_urgent,
            text: text.into(),
            remedy: remedy.into(),
        })
    };

    let topics = partitions.keys().map(|partition| &partition.topic).collect();
    let Some(of_all) = warning(&topics) else { return Vec::new() };
    [of_all].into_iter().chain(topics.into_iter().filter_map(|topic| warning(&[topic].into()))).collect()
}

fn unlisted(error: &ClientError) -> KafkaString {
    format!("Groups cannot be listed: {error}").into()
}

fn is_empty(group: &GroupListing) -> bool {
    matches!(group.state.as_str(), "Empty" | "Dead")
}

/// The [`committed`] offsets of groups of all types. Those of a share group stand for its lag.
pub(crate) async fn positions(
    admin: &Admin,
    groups: &[GroupListing],
    ends: &mut HashMap<TopicPartition, i64>,
) -> Vec<(KafkaString, Option<Offsets>)> {
    let ids = |of_queues: bool| -> Vec<KafkaString> {
        let chosen = groups.iter().filter(|group| is_queue(group) == of_queues);
        chosen.map(|group| group.group_id.clone()).collect()
    };
    let mut all = committed(admin, &ids(false), ends).await;

    for queues in ids(true).chunks(QUEUES_AT_ONCE) {
        let found = join_all(queues.iter().map(|queue| QueuePartition::of_group(admin, queue))).await;
        for (queue, partitions) in queues.iter().zip(found) {
            let position = |(partition, state): (TopicPartition, QueuePartition)| {
                let end = state.end.map(|end| *ends.entry(partition.clone()).or_insert(end));
                Some((partition, state.equivalent_offset(end)?))
            };
            all.push((
                queue.clone(),
                partitions.ok().map(|all| all.into_iter().filter_map(position).collect()),
            ));
        }
    }
    all
}

/// The committed offsets of these groups; none if they cannot be fetched. Adds missing end offsets of their partitions to `ends`.
/// Offsets with nothing to read behind them are [advanced to the end](skip_empty_tails).
pub(crate) async fn committed(
    admin: &Admin,
    groups: &[KafkaString],
    ends: &mut HashMap<TopicPartition, i64>,
) -> Vec<(KafkaString, Option<Offsets>)> {
    let known = admin.list_offsets_of_groups(groups).await.into_iter();
    let mut known: Vec<(KafkaString, Option<Offsets>)> =
        known.map(|(group, offsets)| (group, offsets.ok().map(known_offsets))).collect();
    let partitions = known.iter().filter_map(|(_, offsets)| offsets.as_ref()).flat_map(BTreeMap::keys);
    let unknown: BTreeMap<TopicPartition, OffsetSpec> = partitions
        .filter(|partition| !ends.contains_key(partition))
        .map(|partition| (partition.clone(), OffsetSpec::Latest))
        .collect();
    for (partition, end) in admin.list_offsets(unknown, IsolationLevel::ReadUncommitted).await {
        if let Ok(end) = end {
            ends.insert(partition, end.offset.0);
        }
    }
    skip_empty_tails(admin, known.iter_mut().filter_map(|(_, offsets)| offsets.as_mut()).collect(), ends)
        .await;
    known
}

/// Advances each offset to the end offset if only markers and aborted records lie between them, so that the partition has no lag.
pub(crate) async fn skip_empty_tails(
    admin: &Admin,
    groups: Vec<&mut Offsets>,
    ends: &HashMap<TopicPartition, i64>,
) {
    let offsets = groups.iter().flat_map(|offsets| offsets.iter());
    let unread: Vec<_> =
        offsets.filter_map(|(partition, offset)| Some((partition, *offset..*ends.get(partition)?))).collect();
    let tails = EmptyTails::find(admin, unread).await;
    for (partition, offset) in groups.into_iter().flatten() {
        if let Some(end) = ends.get(partition).filter(|_| tails.contains(partition, *offset)) {
            *offset = *end;
        }
    }
}

/// The lag of a group in each partition that is assigned or has a committed offset.
pub(crate) fn partition_lags(
    description: &GroupDescription,
    committed: &Offsets,
    starts: &Offsets,
    ends: &HashMap<TopicPartition, i64>,
    history: &History,
    now_ms: i64,
) -> BTreeMap<TopicPartition, PartitionLag> {
    let mut readers: BTreeMap<&TopicPartition, Option<Reader>> =
        committed.keys().map(|partition| (partition, None)).collect();
    for member in &description.members {
        let reader = Reader {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.host.to_string(),
        };
        readers.extend(member.assignment.iter().map(|partition| (partition, Some(reader.clone()))));
    }
    let group = description.group_id.as_str();
    let lag = |(partition, member): (&TopicPartition, Option<Reader>)| {
        let offset = committed.get(partition).copied();
        let progress = offset.map(|offset| history.progress.of(group, partition, offset, now_ms));
        let lag = PartitionLag {
            name: partition.to_string(),
            committed: offset,
            start: starts.get(partition).copied().unwrap_or_default(),
            end: ends.get(partition).copied().unwrap_or_default(),
            member,
            progress: progress.unwrap_or_default(),
        };
        (partition.clone(), lag)
    };
    readers.into_iter().map(lag).collect()
}
