//! The state that a share coordinator keeps for one partition of one group.

use ottla_record::Offset;
use ottla_wire::share::ShareKey;
use ottla_wire::share::share_snapshot::{ShareSnapshotKey, ShareSnapshotValue};
use ottla_wire::share::share_update::{ShareUpdateKey, ShareUpdateValue};
use ottla_wire::{KafkaString, Uuid};

use crate::StateBatch;
use crate::state_batch::merge;

/// In place of a start offset: not decided yet, or unchanged.
pub(super) const NO_OFFSET: i64 = -1;

/// A partition of a topic as one group consumes it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StatePartition {
    /// The group.
    pub group_id: KafkaString,
    /// The topic.
    pub topic_id: Uuid,
    /// Number of the partition within its topic.
    pub partition: i32,
}

impl StatePartition {
    /// The string whose hash selects the partition of `__share_group_state`; see
    /// [`partition_for`](ottla_coordinator::partition_for).
    pub fn coordinator_key(&self) -> String {
        format!("{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }

    /// The partition that a record belongs to.
    pub(super) fn of(key: &ShareKey) -> Self {
        let (group_id, &topic_id, &partition) = match key {
            ShareKey::ShareSnapshot(ShareSnapshotKey { group_id, topic_id, partition }) => {
                (group_id, topic_id, partition)
            }
            ShareKey::ShareUpdate(ShareUpdateKey { group_id, topic_id, partition }) => {
                (group_id, topic_id, partition)
            }
        };
        Self { group_id: group_id.detach(), topic_id, partition }
    }
}

/// The stored state of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartitionState {
    /// Number of the last snapshot.
    pub(super) snapshot_epoch: i32,
    /// Updates since the last snapshot.
    pub(super) updates: u32,
    /// Offset of the last committed snapshot. This partition needs no earlier records.
    pub(super) snapshot_offset: Offset,
    pub(super) state_epoch: i32,
    /// The leader epoch of the last record.
    pub(super) leader_epoch: i32,
    /// The highest leader epoch and state epoch of all records; writes with lower ones are refused.
    pub(super) fence: Fence,
    /// [`NO_OFFSET`] until a leader decides it.
    pub(super) start_offset: i64,
    /// How many offsets from the start offset on are settled, -1 if unknown.
    pub(super) delivery_complete_count: i32,
    pub(super) batches: Vec<StateBatch>,
    pub(super) create_timestamp: i64,
    pub(super) write_timestamp: i64,
}

/// Epochs below which writes are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fence {
    pub(super) leader_epoch: i32,
    pub(super) state_epoch: i32,
}

impl PartitionState {
    /// The state in a snapshot. Only the fence and the offset of the snapshot come from the state before it.
    pub(super) fn of_snapshot(value: &ShareSnapshotValue, former: Option<&Self>, offset: Offset) -> Self {
        let fence = former.map_or(Fence { leader_epoch: -1, state_epoch: -1 }, |former| former.fence);
        Self {
            snapshot_epoch: value.snapshot_epoch,
            updates: 0,
            snapshot_offset: former.map_or(offset, |former| former.snapshot_offset),
            state_epoch: value.state_epoch,
            leader_epoch: value.leader_epoch,
            fence: Fence {
                leader_epoch: fence.leader_epoch.max(value.leader_epoch),
                state_epoch: fence.state_epoch.max(value.state_epoch),
            },
            start_offset: value.start_offset,
            delivery_complete_count: value.delivery_complete_count,
            batches: value.state_batches.iter().map(StateBatch::from).collect(),
            create_timestamp: value.create_timestamp,
            write_timestamp: value.write_timestamp,
        }
    }

    /// Applies an update.
    pub(super) fn update(&mut self, value: &ShareUpdateValue) {
        self.updates = self.updates.saturating_add(1);
        if value.leader_epoch >= 0 {
            self.leader_epoch = value.leader_epoch;
            self.fence.leader_epoch = self.fence.leader_epoch.max(value.leader_epoch);
        }
        if value.start_offset != NO_OFFSET {
            self.start_offset = value.start_offset;
        }
        self.delivery_complete_count = value.delivery_complete_count;
        let changes: Vec<StateBatch> = value.state_batches.iter().map(StateBatch::from).collect();
        self.batches = merge(&self.batches, &changes, Offset(self.start_offset));
    }

    /// The whole state as a snapshot.
    pub(super) fn to_snapshot(&self) -> ShareSnapshotValue {
        ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch,
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: self.delivery_complete_count,
            create_timestamp: self.create_timestamp,
            write_timestamp: self.write_timestamp,
            state_batches: self.batches.iter().map(Into::into).collect(),
            ..ShareSnapshotValue::default()
        }
    }
}
