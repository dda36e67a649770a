//! Requests of brokers to the share coordinator, one partition at a time.

use ottla_coordinator::{Now, Token};
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::{
    delete_share_group_state, initialize_share_group_state, read_share_group_state,
    read_share_group_state_summary, write_share_group_state,
};
use ottla_wire::share::share_snapshot::ShareSnapshotValue;
use ottla_wire::share::share_update::ShareUpdateValue;

use super::outcome::{Response, StateOutcome};
use super::partition::{NO_OFFSET, PartitionState};
use super::{ShareCoordinator, ShareRecord, StatePartition};
use crate::StateBatch;
use crate::state_batch::merge;

/// In place of an epoch that the request does not name.
const NO_EPOCH: i32 = -1;

/// A request about one partition.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// InitializeShareGroupState: the group starts to consume the partition, or its offsets are reset.
    Initialize(InitialState),
    /// ReadShareGroupState. Fences leaders with lower epochs.
    Read {
        /// The epoch of the leader, or -1 if the sender does not lead the partition.
        leader_epoch: i32,
    },
    /// WriteShareGroupState.
    Write(write_share_group_state::PartitionData),
    /// DeleteShareGroupState.
    Delete,
    /// ReadShareGroupStateSummary: only the group's progress.
    ReadSummary,
}

/// The first state of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InitialState {
    /// Higher than the state epochs before it.
    pub state_epoch: i32,
    /// The first offset to consume, or -1 if the leader is to decide it.
    pub start_offset: i64,
}

impl Request {
    /// The response without an error and without content.
    fn done(&self, partition: i32) -> Response {
        match self {
            Self::Initialize(_) => Response::Initialize(initialize_share_group_state::PartitionResult {
                partition,
                ..Default::default()
            }),
            Self::Read { .. } => {
                Response::Read(read_share_group_state::PartitionResult { partition, ..Default::default() })
            }
            Self::Write(_) => {
                Response::Write(write_share_group_state::PartitionResult { partition, ..Default::default() })
            }
            Self::Delete => Response::Delete(delete_share_group_state::PartitionResult {
                partition,
                ..Default::default()
            }),
            Self::ReadSummary => Response::ReadSummary(read_share_group_state_summary::PartitionResult {
                partition,
                ..Default::default()
            }),
        }
    }

    /// The response that refuses the request.
    pub fn refused(&self, partition: i32, error: ErrorCode) -> Response {
        self.done(partition).into_failure(error)
    }
}

impl ShareCoordinator {
    /// Handles a request. The caller knows the topics: `exists` says whether the partition does.
    pub fn handle(
        &mut self,
        now: Now,
        partition: &StatePartition,
        exists: bool,
        request: &Request,
        token: Token,
    ) -> StateOutcome {
        let response = match self.check(partition, exists, request) {
            Err(error) => request.refused(partition.partition, error),
            Ok(()) => {
                let response = self.answer(partition, request);
                if let Some(record) = self.record(now, partition, request) {
                    self.outcome.writes.push(self.writes.begin(vec![record], ()));
                }
                response
            }
        };
        self.reply(token, response);
        self.take_outcome()
    }

    fn check(&self, partition: &StatePartition, exists: bool, request: &Request) -> Result<(), ErrorCode> {
        if partition.partition < 0 {
            return Err(ErrorCode::InvalidRequest);
        }
        let state = self.partitions.get(partition);
        let (leader_epoch, state_epoch, needs_state) = match request {
            Request::Initialize(initial) => (NO_EPOCH, initial.state_epoch, false),
            Request::Read { leader_epoch } => (*leader_epoch, NO_EPOCH, true),
            Request::Write(write) => (write.leader_epoch, write.state_epoch, true),
            Request::Delete | Request::ReadSummary => (NO_EPOCH, NO_EPOCH, false),
        };
        let Some(state) = state else {
            let error =
                if needs_state { ErrorCode::InvalidRequest } else { ErrorCode::UnknownTopicOrPartition };
            return if needs_state || !exists { Err(error) } else { Ok(()) };
        };
        if leader_epoch != NO_EPOCH && leader_epoch < state.fence.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if state_epoch != NO_EPOCH && state_epoch < state.fence.state_epoch {
            return Err(ErrorCode::FencedStateEpoch);
        }
        if exists { Ok(()) } else { Err(ErrorCode::UnknownTopicOrPartition) }
    }

    /// The response, from the state before the request changes it.
    fn answer(&self, partition: &StatePartition, request: &Request) -> Response {
        let state = self.partitions.get(partition);
        match (request.done(partition.partition), state) {
            (Response::Read(result), Some(state)) => {
                Response::Read(read_share_group_state::PartitionResult {
                    state_epoch: state.state_epoch,
                    start_offset: state.start_offset,
                    state_batches: state.batches.iter().map(Into::into).collect(),
                    ..result
                })
            }
            (Response::ReadSummary(result), Some(state)) => {
                Response::ReadSummary(read_share_group_state_summary::PartitionResult {
                    state_epoch: state.state_epoch,
                    leader_epoch: state.leader_epoch,
                    start_offset: state.start_offset,
                    delivery_complete_count: state.delivery_complete_count,
                    ..result
                })
            }
            (Response::ReadSummary(result), None) => {
                Response::ReadSummary(read_share_group_state_summary::PartitionResult {
                    start_offset: NO_OFFSET,
                    delivery_complete_count: -1,
                    ..result
                })
            }
            (done, _) => done,
        }
    }

    /// The record to write for a request, if any.
    fn record(&self, now: Now, partition: &StatePartition, request: &Request) -> Option<ShareRecord> {
        let state = self.partitions.get(partition);
        match (request, state) {
            (Request::Initialize(initial), state) => {
                Some(ShareRecord::snapshot(partition, first_snapshot(now, *initial, state)))
            }
            (Request::Read { leader_epoch }, Some(state)) => {
                let is_new = *leader_epoch != NO_EPOCH && *leader_epoch != state.fence.leader_epoch;
                let update = ShareUpdateValue {
                    leader_epoch: *leader_epoch,
                    start_offset: state.start_offset,
                    delivery_complete_count: state.delivery_complete_count,
                    ..ShareUpdateValue::default()
                };
                is_new.then(|| self.change(now, partition, state, update))
            }
            (Request::Write(write), Some(state)) => {
                let changes: Vec<StateBatch> = write.state_batches.iter().map(StateBatch::from).collect();
                // A late write must not undo what a later one has settled.
                let start_offset = match write.start_offset {
                    NO_OFFSET => NO_OFFSET,
                    start_offset => start_offset.max(state.start_offset),
                };
                let update = ShareUpdateValue {
                    leader_epoch: state.leader_epoch,
                    start_offset,
                    delivery_complete_count: write.delivery_complete_count,
                    state_batches: merge(&[], &changes, Offset(start_offset))
                        .iter()
                        .map(Into::into)
                        .collect(),
                    ..ShareUpdateValue::default()
                };
                Some(self.change(now, partition, state, update))
            }
            (Request::Delete, Some(_)) => Some(ShareRecord::tombstone(partition)),
            (Request::Read { .. } | Request::Write(_) | Request::Delete, None)
            | (Request::ReadSummary, _) => None,
        }
    }

    /// An update, or a whole snapshot if there were enough updates since the last one.
    fn change(
        &self,
        now: Now,
        partition: &StatePartition,
        state: &PartitionState,
        mut update: ShareUpdateValue,
    ) -> ShareRecord {
        update.snapshot_epoch = state.snapshot_epoch;
        if state.updates < self.config.updates_per_snapshot {
            return ShareRecord::update(partition, update);
        }
        let mut next = state.clone();
        next.update(&update);
        next.snapshot_epoch += 1;
        (next.create_timestamp, next.write_timestamp) = (now.time_of_day.0, now.time_of_day.0);
        ShareRecord::snapshot(partition, next.to_snapshot())
    }
}

/// The snapshot that starts or resets a group's state.
fn first_snapshot(now: Now, initial: InitialState, former: Option<&PartitionState>) -> ShareSnapshotValue {
    let InitialState { state_epoch, start_offset } = initial;
    ShareSnapshotValue {
        snapshot_epoch: former.map_or(0, |former| former.snapshot_epoch + 1),
        state_epoch,
        start_offset,
        // Without a start offset the count is unknown.
        delivery_complete_count: if start_offset == NO_OFFSET { -1 } else { 0 },
        create_timestamp: now.time_of_day.0,
        write_timestamp: now.time_of_day.0,
        ..ShareSnapshotValue::default()
    }
}
