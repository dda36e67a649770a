//! Groups: their lag and its causes.

use std::collections::{BTreeSet, HashMap, HashSet};

use ottla_client::admin::{GroupDescription, GroupFilter, GroupListing, GroupMember, OffsetSpec};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_io::now_ms;
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::reader::{self, Offsets};
use super::{Answer, Context, queues, reply};
use crate::core::concern::{Concern, names};
use crate::core::dead_letter::is_for_dead_letters;
use crate::core::health::ClusterView;
use crate::core::history::History;
use crate::core::lag::{PartitionLag, causes, deleted, known_lag, known_offsets};
use crate::server::error::ApiError;
use crate::server::group_view::{CHUNK, partition_lags, positions, skip_empty_tails};
use crate::server::lines::respond;
use crate::server::view::survey;

/// Writes a line with all groups, then a line with the lag of each group.
pub(super) async fn list(context: &Context) -> Answer {
    let admin = survey(&context.access.admin).await?;
    let (groups, errors) = admin.list_groups(&GroupFilter::default()).await?;
    let failures: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let first = json!({"groups": groups.iter().map(listing).collect::<Vec<_>>(), "failures": failures});
    let place = context.reader()?;
    Ok(respond(move |lines| {
        Box::pin(async move {
            let _place = place;
            lines.put(&first).await?;
            lines.flush().await?;
            let empty: HashSet<KafkaString> = groups
                .iter()
                .filter(|group| group.state == "Empty")
                .map(|group| group.group_id.clone())
                .collect();
            let mut ends = HashMap::new();
            for chunk in groups.chunks(CHUNK) {
                for (group, offsets) in positions(&admin, chunk, &mut ends).await {
                    let lag = offsets.and_then(|offsets| lag(&offsets, empty.contains(&group), &ends));
                    lines.put(&json!({"lag": {"group": group.as_str(), "lag": lag}})).await?;
                }
                lines.flush().await?;
            }
            Ok(())
        })
    }))
}

fn listing(group: &GroupListing) -> Value {
    json!({
        "id": group.group_id.as_str(),
        "state": group.state.as_str(),
        "type": group.group_type.as_str(),
        // Connect's workers and schema registries elect their leaders in groups, which read nothing.
        "isInternal": matches!(group.protocol_type.as_str(), "connect" | "sr"),
    })
}

/// The lag of a group; none if it has members but no committed offsets, or if an end offset is unknown.
fn lag(offsets: &Offsets, is_empty: bool, ends: &HashMap<TopicPartition, i64>) -> Option<i64> {
    (is_empty || !offsets.is_empty()).then(|| known_lag(offsets, ends))?
}

/// The committed offsets of a group.
pub(super) async fn committed(admin: &Admin, group: &KafkaString) -> Result<Offsets, ClientError> {
    Ok(known_offsets(admin.list_group_offsets(group, None, false).await?))
}

/// Describes a group.
pub(super) async fn describe(admin: &Admin, group: &KafkaString) -> Result<GroupDescription, ApiError> {
    let ids = std::slice::from_ref(group);
    let mut described = admin.describe_groups(ids, false).await.remove(group);
    if matches!(&described, Some(Err(error)) if error.code() == ErrorCode::GroupIdNotFound) {
        described = admin.describe_share_groups(ids).await.remove(group).filter(Result::is_ok).or(described);
    }

    let missing = || ApiError::not_found(format!("there is no group {group}"));
    Ok(described.ok_or_else(missing)??)
}

pub(super) async fn show(context: &Context, group: &str) -> Answer {
    let admin = &survey(&context.access.admin).await?;
    let id = KafkaString::from(group);
    let description = describe(admin, &id).await?;
    if queues::is_queue(&description) {
        return Box::pin(queues::show(admin, &description)).await;
    }

    let committed = committed(admin, &id).await?;
    let assigned = description.members.iter().flat_map(|member| &member.assignment);
    let partitions: BTreeSet<TopicPartition> = committed.keys().chain(assigned).cloned().collect();
    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
    let (starts, ends) = tokio::join!(
        reader::known_offsets(admin, &partitions, OffsetSpec::Earliest),
        reader::known_offsets(admin, &partitions, OffsetSpec::Latest)
    );
    let ends: HashMap<TopicPartition, i64> = ends.into_iter().collect();
    // A partition without a committed offset has its lag from the start offset on.
    let (mut advanced, mut firsts) = (committed.clone(), starts.clone());
    firsts.retain(|partition, _| !committed.contains_key(partition));
    skip_empty_tails(admin, vec![&mut advanced, &mut firsts], &ends).await;
    let now = now_ms();
    let known = |history: &History| {
        let lags = partition_lags(&description, &advanced, &firsts, &ends, history, now);
        let row = |(partition, lag)| {
            let mut row = row(partition, lag, history, now);
            row["committed"] = json!(committed.get(partition));
            row["start"] = json!(starts.get(partition).copied().unwrap_or_default());
            if !ends.contains_key(partition) {
                (row["end"], row["lag"]) = (Value::Null, Value::Null);
            }
            row
        };
        let rows: Vec<Value> = lags.iter().map(row).collect();
        (rows, lags.into_values().collect::<Vec<_>>())
    };
    let (rows, lags) = known(&context.access.history().await.lock());
    let unknown: Vec<_> = partitions.iter().filter(|partition| !ends.contains_key(partition)).collect();
    let mut causes = causes(&description.state, description.members.len(), &lags);
    if !causes.is_empty()
        && !description.members.is_empty()
        && let Some(cause) = Box::pin(super::connectors::waiting_cause(context, group)).await
    {
        causes = vec![cause];
    }
    if !unknown.is_empty() {
        let text = format!(
            "The lag is unknown, because no leader reported the end offset of these partitions: {}",
            names(&unknown)
        );
        causes
            .insert(0, Concern::urgent(text, "The overview lists brokers that are down or not responding."));
    }
    causes.extend(deleted(&committed, &starts));
    let letters = context.access.view().await.map(|view| dead_letter_topics(&view, group, &partitions));
    Ok(reply(&json!({
        "id": group,
        "state": description.state.as_str(),
        "type": description.group_type.as_str(),
        "assignor": description.assignor.as_str(),
        "coordinator": description.coordinator.as_ref().map(|broker| broker.id),
        "members": description.members.iter().map(member).collect::<Vec<_>>(),
        "partitions": rows,
        "causes": causes.iter().map(Concern::to_json).collect::<Vec<_>>(),
        "deadLetters": letters.unwrap_or_default(),
    })))
}

fn row(partition: &TopicPartition, lag: &PartitionLag, history: &History, now_ms: i64) -> Value {
    let behind = lag.committed.filter(|_| lag.lag().is_some_and(|lag| lag > 0));
    json!({
        "topic": partition.topic.as_str(),
        "partition": partition.partition,
        "end": lag.end,
        "lag": lag.lag(),
        "waitingMs": behind.and_then(|offset| history.waiting_for(partition, offset, now_ms)),
        "member": lag.member.as_ref().map(|member| &member.id),
    })
}

pub(super) fn member(member: &GroupMember) -> Value {
    json!({
        "id": member.member_id.as_str(),
        "instance": member.instance_id.as_ref().map(KafkaString::as_str),
        "client": member.client_id.as_str(),
        "host": member.host.as_str(),
        "partitions": member.assignment.len(),
    })
}

/// Dead letter queues that probably belong to a group: their names contain the group or one of its topics.
fn dead_letter_topics(view: &ClusterView, group: &str, partitions: &[TopicPartition]) -> Vec<String> {
    let is_near = |name: &str| {
        let mut topics = partitions.iter().map(|partition| partition.topic.as_str());
        name.contains(group) || topics.any(|topic| name != topic && name.contains(topic))
    };
    let names = view.topics.iter().map(|topic| &topic.name);
    names.filter(|name| is_for_dead_letters(name) && is_near(name)).cloned().collect()
}

pub(super) async fn delete(context: &Context, group: &str) -> Answer {
    for result in context.access.admin.delete_groups(&[KafkaString::from(group)]).await.into_values() {
        result?;
    }
    Ok(reply(&json!({})))
}
