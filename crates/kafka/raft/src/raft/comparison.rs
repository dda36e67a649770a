//! Detects a leader with another history: one that lacks committed records, because voters that had lost them elected it.
//!
//! Offsets and epochs do not show that, since a cluster that is founded again uses the same ones. So before a follower takes
//! anything from a leader, it fetches the last batch that it knows to be committed, and compares the checksums.

use bytes::Bytes;
use ottla_record::{Batch, Batches, Decompressor, LeaderEpoch, Offset};
use ottla_wire::api::fetch::{FetchRequest, PartitionData};
use ottla_wire::metadata::MetadataRecord;
use thiserror::Error;

use super::Raft;
use crate::control::UNCOMPRESSED_BYTES_MAX;
use crate::message::Output;
use crate::state::State;

/// Tells a batch of the metadata log from those of any other history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchId {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Epoch of the leader that appended it.
    pub epoch: LeaderEpoch,
    /// Its checksum, which covers its timestamps.
    pub crc: u32,
}

impl BatchId {
    pub(super) fn of(batch: &Batch<'_>) -> Self {
        Self { base_offset: batch.base_offset, epoch: batch.partition_leader_epoch, crc: batch.crc }
    }
}

/// Whether the batch has more than `NoOpRecord`s. An idle leader keeps appending those, so volume snapshots of the nodes differ
/// by a few. A leader change counts: if its epoch were used again, no fetch would show where the logs diverge.
pub(super) fn is_history(batch: &Batch<'_>) -> bool {
    let is_no_op = |value: &[u8]| {
        matches!(MetadataRecord::decode(Bytes::copy_from_slice(value)), Ok((MetadataRecord::NoOp(_), _)))
    };
    let mut decompressor = Decompressor::with_limit(UNCOMPRESSED_BYTES_MAX);
    let Ok(mut records) = batch.records(&mut decompressor) else { return true };
    batch.attributes.is_control()
        || !records.all(|record| record.is_ok_and(|record| record.value.is_some_and(is_no_op)))
}

/// The proof that a leader has another history than this replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the message says it")]
pub enum OtherHistory {
    #[error("node {leader} is the leader but does not have the committed record at offset {offset}")]
    MissingRecord { leader: i32, offset: Offset },
    #[error("node {leader} was elected for epoch {epoch}, which had been used before")]
    RepeatedEpoch { leader: i32, epoch: LeaderEpoch },
}

impl Raft {
    /// The newest batch that is known to be committed and has more than `NoOpRecord`s. Store it after [`Output::Committed`],
    /// for [`Raft::new`]. It needs no sync: an older one only protects fewer records.
    pub fn last_committed(&self) -> Option<BatchId> {
        self.last_committed
    }

    /// The batch that this follower has yet to find in its leader's log.
    pub(super) fn batch_to_compare(&self) -> Option<BatchId> {
        self.last_committed.filter(|_| matches!(&self.state, State::Follower(state) if !state.has_compared))
    }

    /// After a gap in the contact, a node with a new disk may lead under the same id and epoch.
    pub(super) fn compare_again(&mut self) {
        if let State::Follower(state) = &mut self.state {
            state.has_compared = false;
        }
    }

    pub(super) fn comparison_request(&self, batch: BatchId) -> FetchRequest {
        // With its own epoch, the leader finds no divergence, and sends what it has at the offset.
        let mut request = self.fetch_request((self.epoch, batch.base_offset));
        // Without an id, the request acknowledges nothing.
        request.replica_state.replica_id = -1;
        request.max_wait_ms = 0;
        request
    }

    /// Processes the leader's response. Returns whether this replica may follow it.
    pub(super) fn compare(&mut self, own: BatchId, response: &PartitionData) -> bool {
        let snapshot = &response.snapshot_id;
        let is_same = match response.records.as_ref().filter(|records| !records.is_empty()) {
            Some(records) => match Batches::new(records).next() {
                Some(Ok(batch)) if batch.verify().is_ok() => BatchId::of(&batch) == own,
                _ => return false,
            },
            // The leader's log ends before the batch.
            None if snapshot.epoch < 0 => false,
            // The leader does not send the batch any more, so only the order of the epochs can be checked.
            None if snapshot.end_offset > own.base_offset.0 => snapshot.epoch >= own.epoch.0,
            None => snapshot.epoch <= own.epoch.0,
        };
        if !is_same {
            self.report_missing_record(own.base_offset);
        }
        is_same
    }

    pub(super) fn report_missing_record(&mut self, offset: Offset) {
        if let Some(leader) = self.leader_id() {
            self.outputs.push_back(Output::Stop(OtherHistory::MissingRecord { leader, offset }));
        }
    }

    /// Replicas of both histories may see this. Those that have a working leader go on.
    pub(super) fn report_repeated_epoch(&mut self, leader: i32, epoch: LeaderEpoch) {
        let has_leader =
            self.is_leader() || matches!(&self.state, State::Follower(state) if state.has_compared);
        if !has_leader && self.log.end_offset() > Offset(0) {
            self.outputs.push_back(Output::Stop(OtherHistory::RepeatedEpoch { leader, epoch }));
        }
    }
}
