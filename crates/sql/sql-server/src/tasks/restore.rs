//! Restores stores from their changelog topics.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, ListedOffset, OffsetSpec};
use ottla_client::consumer::Consumer;
use ottla_client::{Admin, CallOptions, Target, TopicPartition};
use ottla_io::now_ms;
use ottla_record::Offset;
use ottla_sql::state::codec::read_record;
use ottla_sql::state::{Change, Checkpoint, Position, State as _};
use ottla_sql::topics::{list_offsets_with, topic_id};
use ottla_wire::ErrorCode;
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

use super::journal::{Era, Place};
use super::recovery::Rollback;
use super::runner::{Job, RunError};
use super::task::Task;

const POLL: Duration = Duration::from_millis(200);

/// A store that is behind its changelog by more than this is restored from the start: the changelog may have lost
/// tombstones, and the store would keep deleted entries. This is half the default of `delete.retention.ms`, to be safe.
const TOMBSTONES_KEPT_MS: i64 = 12 * 3_600_000;

/// A partition of a changelog topic.
#[derive(Debug, Clone, Copy)]
struct Changelog {
    topic_id: [u8; 16],
    start: i64,
    end: i64,
}

/// Reads the changelogs of a task up to their end. If the local entries are valid, only the missing records are read.
/// Waits for the end of open transactions of a dead process, since later records belong to the state, too.
///
/// What a changelog has after the commit that a recovery goes back to becomes an uncommitted change to the earlier value.
pub(super) async fn restore(
    job: &Job,
    admin: &Admin,
    (partition, task): (i32, &mut Task),
    era: Era,
    rollbacks: &BTreeMap<Place, Rollback>,
) -> Result<(), RunError> {
    let topics: Vec<TopicPartition> =
        job.changelogs.iter().map(|topic| TopicPartition::new(topic.as_str(), partition)).collect();
    if topics.is_empty() {
        return Ok(());
    }
    let mut changelogs = look_up_changelogs(admin, &job.group, &topics).await?;
    let rollbacks =
        || (0..topics.len()).filter_map(|store| Some((store, rollbacks.get(&(store, partition))?)));
    for (store, rollback) in rollbacks() {
        changelogs[store].end = rollback.from;
    }
    // After a failback, the local entries may have changes that the changelogs have lost. So the era counts as one more position.
    changelogs.extend((era.began != 0).then_some(Changelog {
        topic_id: [0; 16],
        start: era.began,
        end: era.began,
    }));
    let committed = task.committed();
    let mut checkpoint = match committed.checkpoint()? {
        Some(checkpoint) if can_continue(&checkpoint, &changelogs, now_ms()) => checkpoint,
        _ => {
            committed.clear()?;
            let start =
                |changelog: &Changelog| Position { topic_id: changelog.topic_id, offset: changelog.start };
            Checkpoint { written_at: now_ms(), positions: changelogs.iter().map(start).collect() }
        }
    };
    let is_behind = |store: &usize| !is_complete(&checkpoint.positions[*store], &changelogs[*store]);
    let missing: Vec<usize> = (0..topics.len()).filter(is_behind).collect();
    let mut restored = 0;
    if !missing.is_empty() {
        let mut consumer = job.login.consumer(&[
            ("client.id", &job.client_id()),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("allow.auto.create.topics", "false"),
            ("fetch.max.bytes", "8388608"),
        ])?;
        for store in missing {
            let end = changelogs[store].end;
            restored +=
                read_changelog(&mut consumer, &topics[store], store, end, task, &mut checkpoint).await?;
        }
        consumer.close(POLL).await?;
    }
    task.state.restore(Vec::new(), checkpoint)?;
    for (store, rollback) in rollbacks() {
        for key in &rollback.keys {
            task.state.put(store, key.clone(), committed.get(store, key)?);
        }
    }
    if restored > 0 {
        tracing::info!(query = job.query_id, partition, restored, "state restored");
    }
    Ok(())
}

/// Reads the changelog of a store from the checkpoint up to `end`. Returns the number of records.
async fn read_changelog(
    consumer: &mut Consumer,
    topic: &TopicPartition,
    store: usize,
    end: i64,
    task: &mut Task,
    checkpoint: &mut Checkpoint,
) -> Result<usize, RunError> {
    consumer.assign([topic.clone()]).await?;
    consumer.seek(topic, Offset(checkpoint.positions[store].offset))?;
    let mut restored = 0;
    while consumer.position(topic).await?.0 < end {
        let mut changes = Vec::new();
        for record in consumer.poll(POLL).await?.iter().filter(|record| record.offset().0 < end) {
            if let Some(Err(error)) = record.value().map(read_record) {
                return Err(RunError::Store(format!("{topic}: {error}")));
            }
            let (key, value) =
                (record.key().unwrap_or_default().to_vec(), record.value().map(<[u8]>::to_vec));
            changes.push(Change { store, key, value });
        }
        restored += changes.len();
        checkpoint.positions[store].offset = consumer.position(topic).await?.0.min(end);
        checkpoint.written_at = now_ms();
        task.state.restore(changes, checkpoint.clone())?;
        // If records are already buffered, poll returns at once. Without this yield, no heartbeats would be sent.
        tokio::task::yield_now().await;
    }
    Ok(restored)
}

async fn look_up_changelogs(
    admin: &Admin,
    group: &str,
    topics: &[TopicPartition],
) -> Result<Vec<Changelog>, RunError> {
    let leaders = coordinator_metadata(admin, group, topics).await?;
    let starts =
        list_offsets_with(admin, topics, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?;
    let latest = topics.iter().map(|topic| (topic.clone(), OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(latest, IsolationLevel::ReadUncommitted).await;

    let mut changelogs = Vec::new();
    for topic in topics {
        let end = current_end(topic, &ends[topic].clone()?, &leaders)?;
        changelogs.push(Changelog {
            topic_id: topic_id(admin, &topic.topic).await?,
            start: starts[topic].0,
            end,
        });
    }
    Ok(changelogs)
}

/// The coordinator has just stored the group's assignment, so it is not cut off from the cluster.
async fn coordinator_metadata(
    admin: &Admin,
    group: &str,
    topics: &[TopicPartition],
) -> Result<MetadataResponse, RunError> {
    let by_name = |partition: &TopicPartition| MetadataRequestTopic {
        name: Some(partition.topic.clone()),
        ..MetadataRequestTopic::default()
    };
    let request = MetadataRequest {
        topics: Some(topics.iter().map(by_name).collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };

    let code = |response: &MetadataResponse| ErrorCode::from(response.error_code);
    Ok(admin.client().call(&Target::group(group), CallOptions::default(), |_| request.clone(), code).await?)
}

/// A replaced leader answers until it learns of its successor. State from its log would lack the last commits.
fn current_end(
    partition: &TopicPartition,
    end: &ListedOffset,
    leaders: &MetadataResponse,
) -> Result<i64, RunError> {
    let topic = leaders.topics.iter().find(|topic| topic.name.as_ref() == Some(&partition.topic));
    let known = topic
        .and_then(|topic| topic.partitions.iter().find(|known| known.partition_index == partition.partition));

    if end.leader_epoch.is_some() && known.is_some_and(|known| known.leader_epoch > end.leader_epoch.0) {
        return Err(RunError::Query(format!("received a response from a former leader of {partition}")));
    }
    Ok(end.offset.0)
}

/// Whether the store has all records. Only the marker of the last transaction may follow.
const fn is_complete(position: &Position, changelog: &Changelog) -> bool {
    changelog.end <= position.offset + 1
}

/// Whether the local entries are valid, so that only later records must be read.
fn can_continue(checkpoint: &Checkpoint, changelogs: &[Changelog], now: i64) -> bool {
    let is_recent = (0..TOMBSTONES_KEPT_MS).contains(&(now - checkpoint.written_at));
    let fits = |(position, changelog): (&Position, &Changelog)| {
        position.topic_id == changelog.topic_id
            && (changelog.start..=changelog.end).contains(&position.offset)
            && (is_recent || is_complete(position, changelog))
    };
    checkpoint.positions.len() == changelogs.len() && checkpoint.positions.iter().zip(changelogs).all(fits)
}

#[cfg(test)]
mod tests {
    use ottla_record::{LeaderEpoch, Timestamp};
    use ottla_wire::api::metadata::{MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    #[test]
    fn valid_checkpoints() {
        let at =
            |offset| Checkpoint { written_at: 1000, positions: vec![Position { topic_id: [1; 16], offset }] };
        let changelog = |topic, start, end| [Changelog { topic_id: [topic; 16], start, end }];
        let later = 1000 + TOMBSTONES_KEPT_MS;
        for (name, checkpoint, changelogs, now, expected) in [
            ("the changelog has new records", at(5), changelog(1, 0, 9), 1001, true),
            ("the topic was created again", at(5), changelog(2, 0, 9), 1001, false),
            ("the topic is shorter", at(5), changelog(1, 0, 4), 1001, false),
            ("records are missing", at(5), changelog(1, 6, 9), 1001, false),
            ("tombstones may be missing", at(5), changelog(1, 0, 9), later, false),
            ("an old checkpoint without new records", at(5), changelog(1, 0, 6), later, true),
            ("the clock was set back", at(5), changelog(1, 0, 9), 0, false),
        ] {
            assert_eq!(can_continue(&checkpoint, &changelogs, now), expected, "{name}");
        }
        assert!(!can_continue(&at(5), &[], 1001));
    }

    #[test]
    fn end_from_a_former_leader_is_refused() {
        let partitions = vec![MetadataResponsePartition { leader_epoch: 4, ..Default::default() }];
        let topics =
            vec![MetadataResponseTopic { name: Some("changelog".into()), partitions, ..Default::default() }];
        let leaders = MetadataResponse { topics, ..Default::default() };

        let ends = [-1, 3, 4, 5].map(|epoch| {
            let end = ListedOffset {
                offset: Offset(9),
                timestamp: Timestamp::NONE,
                leader_epoch: LeaderEpoch(epoch),
            };
            current_end(&TopicPartition::new("changelog", 0), &end, &leaders).ok()
        });
        assert_eq!(ends, [Some(9), None, Some(9), Some(9)]);
    }
}
