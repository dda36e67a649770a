//! OffsetCommit.

use ottla_coordinator::{Now, Token};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::GroupCoordinator;
use crate::classic::ClassicGroupState;
use crate::group::{CommitScope, Committer};
use crate::offsets::OffsetAndMetadata;
use crate::outcome::{Outcome, RequestContext, Response};
use crate::record::GroupRecord;

/// From this version on, clients understand the error `GROUP_ID_NOT_FOUND`.
const GROUP_ID_NOT_FOUND_VERSION: i16 = 9;
/// The client leaves the retention time to the broker.
const DEFAULT_RETENTION_TIME: i64 = -1;

impl GroupCoordinator {
    /// Commits offsets of a group.
    ///
    /// Topics must have a name; an id is stored, too, if there is one. The caller checks whether the topics exist.
    pub fn handle_offset_commit(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &OffsetCommitRequest,
        token: Token,
    ) -> Outcome {
        let committed = self.commit(now, context, request);
        if committed.is_ok() {
            self.refresh_committer(now, request);
        }
        let response = committed.unwrap_or_else(|error| respond(request, |_| error));
        self.reply(token, Response::OffsetCommit(response));
        self.take_outcome()
    }

    /// In a classic group, a commit counts as a heartbeat.
    fn refresh_committer(&mut self, now: Now, request: &OffsetCommitRequest) {
        let Some(mut update) = self.classic_update(now, &request.group_id) else { return };
        match update.group.state {
            ClassicGroupState::Stable | ClassicGroupState::PreparingRebalance(_) => {
                update.refresh_session(&request.member_id);
            }
            ClassicGroupState::Empty | ClassicGroupState::CompletingRebalance => {}
        }
    }

    /// Checks which partitions the request may commit for.
    fn check_commit(
        &self,
        context: RequestContext<'_>,
        request: &OffsetCommitRequest,
    ) -> Result<CommitScope<'_>, ErrorCode> {
        let epoch = request.generation_id_or_member_epoch;
        match self.groups.get(&request.group_id) {
            Some(group) => group.check_commit(Committer {
                member_id: &request.member_id,
                instance_id: request.group_instance_id.as_ref(),
                epoch,
                version: Some(context.api_version),
            }),
            // The share coordinator stores the offsets of share groups.
            None if self.share_groups.contains_key(&request.group_id) => Err(ErrorCode::GroupIdNotFound),
            // A request from an administrator or from a consumer without a group: it needs no members.
            None if epoch < 0 => Ok(CommitScope::All),
            None if context.api_version >= GROUP_ID_NOT_FOUND_VERSION => Err(ErrorCode::GroupIdNotFound),
            None => Err(ErrorCode::IllegalGeneration),
        }
    }

    fn commit(
        &mut self,
        now: Now,
        context: RequestContext<'_>,
        request: &OffsetCommitRequest,
    ) -> Result<OffsetCommitResponse, ErrorCode> {
        let max = self.config.offset_metadata_max_bytes;
        let now = now.time_of_day;
        let retention = request.retention_time_ms;
        let expires = retention != DEFAULT_RETENTION_TIME;
        let expire_timestamp = expires.then(|| Timestamp(now.0.saturating_add(retention)));
        let scope = self.check_commit(context, request)?;
        let mut records = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
        for topic in &request.topics {
            let accepted = topic
                .partitions
                .iter()
                .filter(|partition| !is_too_long(partition.committed_metadata.as_ref(), max));
            for partition in accepted {
                let index = partition.partition_index;
                scope.check((&topic.name, topic.topic_id), index)?;
                let offset = committed(now, expire_timestamp, topic, partition);
                records.push(GroupRecord::offset_commit(&request.group_id, &topic.name, index, offset));
            }
        }
        self.write(records);
        Ok(respond(request, |partition| match is_too_long(partition.committed_metadata.as_ref(), max) {
            true => ErrorCode::OffsetMetadataTooLarge,
            false => ErrorCode::None,
        }))
    }
}

fn committed(
    now: Timestamp,
    expire_timestamp: Option<Timestamp>,
    topic: &OffsetCommitRequestTopic,
    partition: &OffsetCommitRequestPartition,
) -> OffsetAndMetadata {
    OffsetAndMetadata {
        record_offset: Offset::NONE,
        committed_offset: Offset(partition.committed_offset),
        leader_epoch: LeaderEpoch(partition.committed_leader_epoch),
        metadata: partition.committed_metadata.clone().unwrap_or_default(),
        commit_timestamp: now,
        expire_timestamp,
        topic_id: topic.topic_id,
    }
}

/// Kafka counts as Java does: UTF-16 code units, of which there are never more than bytes.
pub(super) fn is_too_long(metadata: Option<&KafkaString>, max: usize) -> bool {
    metadata.is_some_and(|metadata| metadata.len() > max && metadata.encode_utf16().count() > max)
}

fn respond(
    request: &OffsetCommitRequest,
    error_of: impl Fn(&OffsetCommitRequestPartition) -> ErrorCode,
) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|partition| OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error_of(partition).number(),
                ..OffsetCommitResponsePartition::default()
            })
            .collect(),
        ..OffsetCommitResponseTopic::default()
    });
    OffsetCommitResponse { topics: topics.collect(), ..OffsetCommitResponse::default() }
}
