//! OffsetFetch.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use ottla_wire::api::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponseTopics,
};
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::{Admin, Results};
use crate::client::{CallOptions, Target};
use crate::error::{ApiError, ClientError};
use crate::offset_and_metadata::OffsetAndMetadata;
use crate::topic_partition::{TopicPartition, by_topic};

impl Admin {
    /// The committed offsets of a group for these partitions, or for all if `None`. A result is `None` if the group has not
    /// committed an offset for the partition.
    ///
    /// With `require_stable`, waits until no open transaction can change the offsets (KIP-447).
    ///
    /// # Errors
    ///
    /// The whole request failed.
    pub fn list_group_offsets<'a>(
        &'a self,
        group_id: &'a KafkaString,
        partitions: Option<&'a [TopicPartition]>,
        require_stable: bool,
    ) -> BoxFuture<'a, Result<Results<TopicPartition, Option<OffsetAndMetadata>>, ClientError>> {
        Box::pin(async move {
            let first = match (require_stable, partitions) {
                (true, _) => 7,
                (false, None) => 2,
                (false, Some(_)) => 0,
            };
            // From version 10 on, topics are identified by id, which neither this operation nor Kafka's supports.
            let call = CallOptions { versions: Versions::new(first, 9), ..self.options() };
            let response = self
                .client
                .call(
                    &Target::group(group_id.clone()),
                    call,
                    |version| request(group_id, partitions, require_stable, version),
                    error_of,
                )
                .await?;
            ApiError::check(error_of(&response).number(), None)?;
            Ok(results(response))
        })
    }
}

fn request(
    group_id: &KafkaString,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
    version: i16,
) -> OffsetFetchRequest {
    let topics = partitions.map(|partitions| by_topic(partitions.iter().map(|p| (p.clone(), ()))));
    let indexes = |partitions: Vec<(i32, ())>| partitions.into_iter().map(|(index, ())| index).collect();
    let mut request = OffsetFetchRequest { require_stable, ..OffsetFetchRequest::default() };
    if version >= 8 {
        let topic = |(name, partitions)| OffsetFetchRequestTopics {
            name,
            partition_indexes: indexes(partitions),
            ..OffsetFetchRequestTopics::default()
        };
        request.groups = vec![OffsetFetchRequestGroup {
            group_id: group_id.clone(),
            topics: topics.map(|topics| topics.into_iter().map(topic).collect()),
            ..OffsetFetchRequestGroup::default()
        }];
    } else {
        let topic = |(name, partitions)| OffsetFetchRequestTopic {
            name,
            partition_indexes: indexes(partitions),
            ..OffsetFetchRequestTopic::default()
        };
        request.group_id = group_id.clone();
        request.topics = topics.map(|topics| topics.into_iter().map(topic).collect());
    }
    request
}

/// The error of the whole response. An error that all partitions share counts as one.
fn error_of(response: &OffsetFetchResponse) -> ErrorCode {
    if let Some(group) = response.groups.first() {
        return error_of_group(group);
    }
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    whole_error(response.error_code, partitions.map(|partition| partition.error_code))
}

/// The same for one group of several.
pub(super) fn error_of_group(group: &OffsetFetchResponseGroup) -> ErrorCode {
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    whole_error(group.error_code, partitions.map(|partition| partition.error_code))
}

fn whole_error(whole: i16, mut partitions: impl Iterator<Item = i16>) -> ErrorCode {
    let is_unstable = |code: i16| ErrorCode::from(code) == ErrorCode::UnstableOffsetCommit;
    match ErrorCode::from(whole) {
        ErrorCode::None if partitions.any(is_unstable) => ErrorCode::UnstableOffsetCommit,
        code => code,
    }
}

fn results(response: OffsetFetchResponse) -> Results<TopicPartition, Option<OffsetAndMetadata>> {
    let mut results = offsets_of(response.groups.into_iter().flat_map(|group| group.topics));
    for topic in response.topics {
        for p in topic.partitions {
            let committed = (p.committed_offset, p.committed_leader_epoch, p.metadata.as_ref());
            results.extend([result(&topic.name, p.partition_index, p.error_code, committed)]);
        }
    }
    results
}

/// The offsets of a group, from version 8 on.
pub(super) fn offsets_of(
    topics: impl IntoIterator<Item = OffsetFetchResponseTopics>,
) -> Results<TopicPartition, Option<OffsetAndMetadata>> {
    let mut results = BTreeMap::new();
    for topic in topics {
        for p in topic.partitions {
            let committed = (p.committed_offset, p.committed_leader_epoch, p.metadata.as_ref());
            results.extend([result(&topic.name, p.partition_index, p.error_code, committed)]);
        }
    }
    results
}

/// The offset of one partition.
fn result(
    topic: &KafkaString,
    partition: i32,
    error_code: i16,
    (offset, epoch, metadata): (i64, i32, Option<&KafkaString>),
) -> (TopicPartition, Result<Option<OffsetAndMetadata>, ClientError>) {
    let committed = OffsetAndMetadata::from_wire(offset, epoch, metadata);
    let result = ApiError::check(error_code, None).map(|()| committed);
    (TopicPartition::new(topic.clone(), partition), result.map_err(ClientError::from))
}
