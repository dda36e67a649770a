//! Requests about offsets: committed ones, offsets by timestamp, and ends of epochs.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use ottla_wire::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use ottla_wire::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    OffsetFetchResponse,
};
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

use super::TopicPartition;
use super::membership::Generation;
use super::offset_reset::LATEST_TIMESTAMP;
use super::position::Position;
use crate::client::{CallOptions, Client, Target};
use crate::error::ClientError;
use crate::metadata::Cluster;
use crate::offset_and_metadata::OffsetAndMetadata;

/// The versions of OffsetCommit and OffsetFetch with topic names. An id could belong to a topic that was deleted and created
/// again since the last metadata request.
const NAMES_VERSIONS: Versions = Versions::new(0, 9);
/// The first version of OffsetFetch for several groups.
const GROUPS_VERSION: i16 = 8;
/// The first version of OffsetFetch with the member id and epoch.
const MEMBERS_VERSION: i16 = 9;

/// Offsets to commit, or committed offsets.
pub type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// The offset of the first record with a timestamp or a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetAndTimestamp {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// Its leader epoch, if known.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The result for one partition.
pub(super) type PartitionResult<T> = (TopicPartition, Result<T, ClientError>);

fn epoch(number: i32) -> Option<LeaderEpoch> {
    Some(LeaderEpoch(number)).filter(|epoch| epoch.is_some())
}

/// Partitions by topic, sorted.
fn by_topic<'a, T>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, T)>,
) -> BTreeMap<&'a KafkaString, Vec<(i32, T)>> {
    let mut topics: BTreeMap<&KafkaString, Vec<(i32, T)>> = BTreeMap::new();
    for (partition, what) in partitions {
        topics.entry(&partition.topic).or_default().push((partition.partition, what));
    }
    topics
}

/// Commits offsets. Retriable errors are retried, except `final_errors`. The caller handles the errors of the partitions.
pub(super) async fn commit(
    client: &Client,
    group: &KafkaString,
    generation: &Generation,
    instance_id: Option<&KafkaString>,
    offsets: &Offsets,
    final_errors: &[ErrorCode],
    deadline: Instant,
) -> Result<Vec<(TopicPartition, ErrorCode)>, ClientError> {
    let topics = by_topic(offsets);
    let part = |(partition_index, committed): &(i32, &OffsetAndMetadata)| OffsetCommitRequestPartition {
        partition_index: *partition_index,
        committed_offset: committed.offset.0,
        committed_leader_epoch: committed.leader_epoch_number(),
        committed_metadata: Some(committed.metadata.clone()),
        ..Default::default()
    };
    let topic =
        |(name, partitions): (&&KafkaString, &Vec<(i32, &OffsetAndMetadata)>)| OffsetCommitRequestTopic {
            name: (*name).clone(),
            partitions: partitions.iter().map(part).collect(),
            ..Default::default()
        };
    let request = OffsetCommitRequest {
        group_id: group.clone(),
        generation_id_or_member_epoch: generation.id,
        member_id: generation.member_id.clone(),
        group_instance_id: instance_id.cloned(),
        topics: topics.iter().map(topic).collect(),
        ..Default::default()
    };
    let options =
        CallOptions { versions: NAMES_VERSIONS, deadline: Some(deadline), ..CallOptions::default() };
    let check = |response: &OffsetCommitResponse| {
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions);
        first_retriable(codes.map(|partition| partition.error_code), final_errors)
    };
    let response = client.call(&Target::group(group.clone()), options, |_| request.clone(), check).await?;
    let mut results = Vec::new();
    for topic in response.topics {
        let name = topic.name.detach();
        for partition in topic.partitions {
            let key = TopicPartition { topic: name.clone(), partition: partition.partition_index };
            results.push((key, ErrorCode::from(partition.error_code)));
        }
    }
    Ok(results)
}

fn first_retriable(codes: impl Iterator<Item = i16>, except: &[ErrorCode]) -> ErrorCode {
    let mut codes = codes.map(ErrorCode::from);
    codes.find(|code| code.is_retriable() && !except.contains(code)).unwrap_or(ErrorCode::None)
}

/// The committed offsets of partitions; those without one are left out. If `member` is given, the coordinator checks its epoch.
pub(super) async fn fetch_committed(
    client: &Client,
    group: &KafkaString,
    member: Option<&Generation>,
    partitions: &[TopicPartition],
    deadline: Instant,
) -> Result<Offsets, ClientError> {
    let topics = by_topic(partitions.iter().map(|partition| (partition, ())));
    let options =
        CallOptions { versions: NAMES_VERSIONS, deadline: Some(deadline), ..CallOptions::default() };
    let indexes = |partitions: &Vec<(i32, ())>| partitions.iter().map(|(index, ())| *index).collect();
    let old = |(name, partitions): (&&KafkaString, &Vec<(i32, ())>)| OffsetFetchRequestTopic {
        name: (*name).clone(),
        partition_indexes: indexes(partitions),
        ..Default::default()
    };
    let new = |(name, partitions): (&&KafkaString, &Vec<(i32, ())>)| OffsetFetchRequestTopics {
        name: (*name).clone(),
        partition_indexes: indexes(partitions),
        ..Default::default()
    };
    let body = |version| {
        // Nodes before version 7 do not support stable offsets.
        let mut request = OffsetFetchRequest { require_stable: version >= 7, ..Default::default() };
        if version >= GROUPS_VERSION {
            let member = member.filter(|_| version >= MEMBERS_VERSION);
            request.groups = vec![OffsetFetchRequestGroup {
                group_id: group.clone(),
                member_id: member.map(|member| member.member_id.clone()),
                member_epoch: member.map_or(-1, |member| member.id),
                topics: Some(topics.iter().map(new).collect()),
                ..Default::default()
            }];
        } else {
            request.group_id = group.clone();
            request.topics = Some(topics.iter().map(old).collect());
        }
        request
    };
    let check = |response: &OffsetFetchResponse| {
        let groups = response.groups.iter().flat_map(|group| {
            let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
            std::iter::once(group.error_code).chain(partitions.map(|partition| partition.error_code))
        });
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let old =
            std::iter::once(response.error_code).chain(partitions.map(|partition| partition.error_code));
        first_retriable(groups.chain(old), &[])
    };
    let response = client.call(&Target::group(group.clone()), options, body, check).await?;
    committed_of(response)
}

fn committed_of(response: OffsetFetchResponse) -> Result<Offsets, ClientError> {
    let mut offsets = Offsets::new();
    let mut take = |name: &KafkaString, index, offset, leader_epoch, metadata: Option<&KafkaString>, code| {
        match ErrorCode::from(code) {
            ErrorCode::None => {
                if let Some(committed) = OffsetAndMetadata::from_wire(offset, leader_epoch, metadata) {
                    offsets.insert(TopicPartition { topic: name.clone(), partition: index }, committed);
                }
                Ok(())
            }
            code => Err(ClientError::from(code)),
        }
    };
    check_code(response.error_code)?;
    for topic in &response.topics {
        let name = topic.name.detach();
        for part in &topic.partitions {
            let (index, offset) = (part.partition_index, part.committed_offset);
            take(&name, index, offset, part.committed_leader_epoch, part.metadata.as_ref(), part.error_code)?;
        }
    }
    for group in &response.groups {
        check_code(group.error_code)?;
        for topic in &group.topics {
            let name = topic.name.detach();
            for part in &topic.partitions {
                let (index, offset) = (part.partition_index, part.committed_offset);
                take(
                    &name,
                    index,
                    offset,
                    part.committed_leader_epoch,
                    part.metadata.as_ref(),
                    part.error_code,
                )?;
            }
        }
    }
    Ok(offsets)
}

fn check_code(code: i16) -> Result<(), ClientError> {
    match ErrorCode::from(code) {
        ErrorCode::None => Ok(()),
        code => Err(code.into()),
    }
}

/// Groups partitions by their leaders. Partitions without one get an error.
fn by_leader<T: Copy>(
    cluster: &Cluster,
    partitions: &[(TopicPartition, T)],
    results: &mut Vec<PartitionResult<impl Sized>>,
) -> BTreeMap<i32, Vec<(TopicPartition, T)>> {
    let mut leaders: BTreeMap<i32, Vec<(TopicPartition, T)>> = BTreeMap::new();
    for (partition, what) in partitions {
        match cluster.leader(&partition.topic, partition.partition) {
            Some(leader) => leaders.entry(leader.id).or_default().push((partition.clone(), *what)),
            None => results.push((partition.clone(), Err(ErrorCode::LeaderNotAvailable.into()))),
        }
    }
    leaders
}

/// Asks the leaders once for offsets by timestamp.
pub(super) async fn list_offsets(
    client: &Client,
    partitions: &[(TopicPartition, i64)],
    read_committed: bool,
    deadline: Instant,
) -> Vec<PartitionResult<Option<OffsetAndTimestamp>>> {
    let cluster = client.metadata().cluster();
    let mut results = Vec::new();
    let leaders = by_leader(&cluster, partitions, &mut results);
    let calls = leaders.into_iter().map(|(node, partitions)| {
        let cluster = &cluster;
        async move {
            let request = list_request(cluster, &partitions, read_committed, deadline);
            // Older versions have no isolation level and would return another offset.
            let first = if read_committed { 2 } else { 0 };
            let answer = ask(client, node, request, Versions::new(first, i16::MAX), deadline).await;
            listed(partitions, answer)
        }
    });
    results.extend(join_all(calls).await.into_iter().flatten());
    results
}

/// Asks the leaders once for the first records with these timestamps or later ones; if there is none, returns the end offset.
///
/// The end offsets are requested first, so a record that is written between the two requests is after them.
pub(super) async fn list_offsets_or_ends(
    client: &Client,
    partitions: &[(TopicPartition, i64)],
    read_committed: bool,
    deadline: Instant,
) -> Vec<PartitionResult<Option<OffsetAndTimestamp>>> {
    let by_time = partitions.iter().filter(|(_, timestamp)| *timestamp >= 0);
    let by_time: Vec<_> = by_time.map(|(partition, _)| (partition.clone(), LATEST_TIMESTAMP)).collect();
    let mut ends = BTreeMap::new();
    if !by_time.is_empty() {
        ends.extend(list_offsets(client, &by_time, read_committed, deadline).await);
    }
    let mut results = list_offsets(client, partitions, read_committed, deadline).await;
    for (partition, result) in &mut results {
        if matches!(result, Ok(None))
            && let Some(end) = ends.remove(partition)
        {
            *result = end;
        }
    }
    results
}

/// Whether an error of a partition must be returned to the user. Only authorization errors are; all others are retried, even
/// unexpected ones.
pub(super) fn is_final(error: &ClientError) -> bool {
    match error {
        ClientError::Api(error) => error.code == ErrorCode::TopicAuthorizationFailed,
        error => !error.is_retriable(),
    }
}

fn list_request(
    cluster: &Cluster,
    partitions: &[(TopicPartition, i64)],
    read_committed: bool,
    deadline: Instant,
) -> ListOffsetsRequest {
    let mut request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(read_committed),
        timeout_ms: super::membership::milliseconds(deadline.saturating_duration_since(Instant::now())),
        ..Default::default()
    };
    for (name, partitions) in
        by_topic(partitions.iter().map(|(partition, timestamp)| (partition, *timestamp)))
    {
        let part = |(partition_index, timestamp): (i32, i64)| ListOffsetsPartition {
            partition_index,
            current_leader_epoch: leader_epoch(cluster, name, partition_index),
            timestamp,
            ..Default::default()
        };
        let partitions = partitions.into_iter().map(part).collect();
        request.topics.push(ListOffsetsTopic { name: name.clone(), partitions, ..Default::default() });
    }
    request
}

fn leader_epoch(cluster: &Cluster, topic: &str, partition: i32) -> i32 {
    cluster.partition(topic, partition).map_or(LeaderEpoch::NONE, |partition| partition.leader_epoch).0
}

async fn ask<R: ottla_wire::api::Request>(
    client: &Client,
    node: i32,
    request: R,
    versions: Versions,
    deadline: Instant,
) -> Result<R::Response, ClientError> {
    let options = CallOptions { versions, deadline: Some(deadline), ..CallOptions::default() };
    client.call_once(&Target::Broker(node), options, |_| request.clone()).await
}

fn listed(
    asked: Vec<(TopicPartition, i64)>,
    answer: Result<ListOffsetsResponse, ClientError>,
) -> Vec<PartitionResult<Option<OffsetAndTimestamp>>> {
    let response = match answer {
        Ok(response) => response,
        Err(error) => {
            return asked.into_iter().map(|(partition, _)| (partition, Err(error.clone()))).collect();
        }
    };
    let mut found = BTreeMap::new();
    for topic in &response.topics {
        for part in &topic.partitions {
            let result = match ErrorCode::from(part.error_code) {
                ErrorCode::None if part.offset < 0 => Ok(None),
                // Logs of the oldest format have no timestamps.
                ErrorCode::UnsupportedForMessageFormat => Ok(None),
                ErrorCode::None => Ok(Some(OffsetAndTimestamp {
                    offset: Offset(part.offset),
                    timestamp: Timestamp(part.timestamp),
                    leader_epoch: epoch(part.leader_epoch),
                })),
                code => Err(code.into()),
            };
            found.insert(
                TopicPartition { topic: topic.name.clone(), partition: part.partition_index },
                result,
            );
        }
    }
    let result = |(partition, _): (TopicPartition, i64)| {
        let missing = || Err(ErrorCode::UnknownServerError.into());
        let result = found.remove(&partition).unwrap_or_else(missing);
        (partition, result)
    };
    asked.into_iter().map(result).collect()
}

/// Asks the leaders once for the end offsets of the positions' epochs; `None` if the epoch is unknown.
pub(super) async fn epoch_ends(
    client: &Client,
    positions: &[(TopicPartition, Position)],
    deadline: Instant,
) -> Vec<PartitionResult<Option<Position>>> {
    let cluster = client.metadata().cluster();
    let mut results = Vec::new();
    let mut leaders: BTreeMap<i32, Vec<(TopicPartition, Position)>> = BTreeMap::new();
    for (partition, position) in positions {
        // The position is validated for this leader, which may not be the one in the current metadata.
        match position.leader.id.filter(|id| cluster.brokers.contains_key(id)) {
            Some(id) => leaders.entry(id).or_default().push((partition.clone(), *position)),
            None => results.push((partition.clone(), Err(ErrorCode::LeaderNotAvailable.into()))),
        }
    }
    let calls = leaders.into_iter().map(|(node, positions)| async move {
        let answer = ask(client, node, epochs_request(&positions), Versions::ALL, deadline).await;
        ended(positions, answer)
    });
    results.extend(join_all(calls).await.into_iter().flatten());
    results
}

fn epochs_request(positions: &[(TopicPartition, Position)]) -> OffsetForLeaderEpochRequest {
    let number = |epoch: Option<LeaderEpoch>| epoch.unwrap_or(LeaderEpoch::NONE).0;
    let mut request = OffsetForLeaderEpochRequest { replica_id: -1, ..Default::default() };
    for (name, partitions) in by_topic(positions.iter().map(|(partition, position)| (partition, position))) {
        let part = |(partition, position): (i32, &Position)| OffsetForLeaderPartition {
            partition,
            current_leader_epoch: number(position.leader.epoch),
            leader_epoch: number(position.offset_epoch),
            ..Default::default()
        };
        let partitions = partitions.into_iter().map(part).collect();
        request.topics.push(OffsetForLeaderTopic { topic: name.clone(), partitions, ..Default::default() });
    }
    request
}

fn ended(
    asked: Vec<(TopicPartition, Position)>,
    answer: Result<OffsetForLeaderEpochResponse, ClientError>,
) -> Vec<PartitionResult<Option<Position>>> {
    let response = match answer {
        Ok(response) => response,
        Err(error) => {
            return asked.into_iter().map(|(partition, _)| (partition, Err(error.clone()))).collect();
        }
    };
    let mut found = BTreeMap::new();
    for topic in &response.topics {
        for end in &topic.partitions {
            let result = match ErrorCode::from(end.error_code) {
                ErrorCode::None if end.end_offset < 0 || end.leader_epoch < 0 => Ok(None),
                ErrorCode::None => Ok(Some(Position {
                    offset_epoch: epoch(end.leader_epoch),
                    ..Position::at(Offset(end.end_offset))
                })),
                code => Err(code.into()),
            };
            found.insert(TopicPartition { topic: topic.topic.clone(), partition: end.partition }, result);
        }
    }
    let result = |(partition, _): (TopicPartition, Position)| {
        let missing = || Err(ErrorCode::UnknownServerError.into());
        let result = found.remove(&partition).unwrap_or_else(missing);
        (partition, result)
    };
    asked.into_iter().map(result).collect()
}
