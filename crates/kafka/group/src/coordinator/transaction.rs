//! Transactional offset commits: TxnOffsetCommit, and the markers that end transactions.

use ottla_coordinator::{Now, Token, TransactionEnd, TransactionalProducer, WriteTransaction};
use ottla_record::{LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_wire::api::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::GroupCoordinator;
use super::commit::is_too_long;
use crate::group::{CommitScope, Committer};
use crate::offsets::OffsetAndMetadata;
use crate::outcome::{Outcome, Response};
use crate::record::GroupRecord;

/// First version whose clients know `STALE_MEMBER_EPOCH` and `GROUP_ID_NOT_FOUND` (KIP-1319).
const MEMBER_EPOCH_VERSION: i16 = 6;

impl GroupCoordinator {
    /// Stores offsets that count once the producer's transaction is committed. The caller has set the name of each topic.
    ///
    /// The caller checks when it appends the records that the transaction is open and includes the coordinator's partition.
    pub fn handle_txn_offset_commit(
        &mut self,
        now: Now,
        version: i16,
        request: &TxnOffsetCommitRequest,
        token: Token,
    ) -> Outcome {
        let committed = self.commit_in_transaction(now, version, request);
        let response = committed.unwrap_or_else(|error| respond(request, |_| error));
        self.reply(token, Response::TxnOffsetCommit(response));
        self.take_outcome()
    }

    /// Ends a transaction that includes the partition: appends the marker and commits or drops the offsets. The reply is sent
    /// once the marker is committed.
    pub fn handle_transaction_end(&mut self, end: TransactionEnd, token: Token) -> Outcome {
        self.write_in_transaction(Vec::new(), WriteTransaction::Ends(end));
        self.reply(token, Response::EndTransaction(ErrorCode::None));
        self.take_outcome()
    }

    /// Checks which partitions the request may commit for.
    fn check_txn_commit(
        &self,
        version: i16,
        request: &TxnOffsetCommitRequest,
    ) -> Result<CommitScope<'_>, ErrorCode> {
        match self.groups.get(&request.group_id) {
            Some(group) => group.check_commit(Committer {
                member_id: &request.member_id,
                instance_id: request.group_instance_id.as_ref(),
                epoch: request.generation_id,
                version: None,
            }),
            None if self.share_groups.contains_key(&request.group_id) => Err(ErrorCode::GroupIdNotFound),
            // A client without a group: the commit needs no members.
            None if request.generation_id < 0 => Ok(CommitScope::All),
            None if version >= MEMBER_EPOCH_VERSION => Err(ErrorCode::GroupIdNotFound),
            None => Err(ErrorCode::IllegalGeneration),
        }
    }

    fn commit_in_transaction(
        &mut self,
        now: Now,
        version: i16,
        request: &TxnOffsetCommitRequest,
    ) -> Result<TxnOffsetCommitResponse, ErrorCode> {
        let as_generation = |error| match error {
            ErrorCode::StaleMemberEpoch if version < MEMBER_EPOCH_VERSION => ErrorCode::IllegalGeneration,
            other => other,
        };
        let max = self.config.offset_metadata_max_bytes;
        let is_refused = |partition: &TxnOffsetCommitRequestPartition| {
            is_too_long(partition.committed_metadata.as_ref(), max)
        };
        let scope = self.check_txn_commit(version, request).map_err(as_generation)?;
        let mut records = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
        for topic in &request.topics {
            let topic_id = match scope {
                // Older requests have topic names only.
                CommitScope::HeldSince(..) if topic.topic_id == Uuid::ZERO => {
                    self.cluster.topic(&topic.name).map(|topic| topic.id).unwrap_or_default()
                }
                _ => topic.topic_id,
            };
            for partition in topic.partitions.iter().filter(|partition| !is_refused(partition)) {
                let index = partition.partition_index;
                scope.check((&topic.name, topic_id), index).map_err(as_generation)?;
                let offset = committed(now.time_of_day, topic.topic_id, partition);
                records.push(GroupRecord::offset_commit(&request.group_id, &topic.name, index, offset));
            }
        }
        if !records.is_empty() {
            let (id, epoch) = (ProducerId(request.producer_id), request.producer_epoch);
            self.write_in_transaction(records, WriteTransaction::Within(TransactionalProducer { id, epoch }));
        }
        Ok(respond(request, |partition| match is_refused(partition) {
            true => ErrorCode::OffsetMetadataTooLarge,
            false => ErrorCode::None,
        }))
    }
}

fn committed(
    now: Timestamp,
    topic_id: Uuid,
    partition: &TxnOffsetCommitRequestPartition,
) -> OffsetAndMetadata {
    OffsetAndMetadata {
        record_offset: Offset::NONE,
        committed_offset: Offset(partition.committed_offset),
        leader_epoch: LeaderEpoch(partition.committed_leader_epoch),
        metadata: partition.committed_metadata.clone().unwrap_or_default(),
        commit_timestamp: now,
        expire_timestamp: None,
        topic_id,
    }
}

fn respond(
    request: &TxnOffsetCommitRequest,
    error_of: impl Fn(&TxnOffsetCommitRequestPartition) -> ErrorCode,
) -> TxnOffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| TxnOffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: error_of(partition).number(),
            ..TxnOffsetCommitResponsePartition::default()
        });
        TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..TxnOffsetCommitResponseTopic::default()
        }
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..TxnOffsetCommitResponse::default() }
}
