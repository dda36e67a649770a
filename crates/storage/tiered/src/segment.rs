//! A remote segment, and its records in the metadata topic.

use bytes::Bytes;
use ottla_log::leader_epoch::EpochEntry;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::remote::remote_log_segment_metadata::{self as added, RemoteLogSegmentMetadataRecord};
use ottla_wire::remote::remote_log_segment_metadata_update::{
    self as updated, RemoteLogSegmentMetadataUpdateRecord,
};
use ottla_wire::{KafkaString, Uuid};

/// The topic that lists all remote segments.
pub const METADATA_TOPIC: &str = "__remote_log_metadata";

/// A partition of a topic. A later topic of the same name has another id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The id of the topic.
    pub topic: Uuid,
    /// The number within the topic.
    pub index: i32,
}

impl PartitionId {
    /// The key by which Kafka's partitioner finds this partition's place in the metadata topic. The records themselves have no key.
    pub fn metadata_key(self) -> [u8; 4] {
        // Java's `Objects.hash` of the low half of the id, the high half, and the number.
        let id = u128::from_be_bytes(self.topic.0);
        let fold = |half: u64| (half ^ (half >> 32)) as i32;
        let parts = [fold(id as u64), fold((id >> 64) as u64), self.index];
        parts.into_iter().fold(1_i32, |hash, part| hash.wrapping_mul(31).wrapping_add(part)).to_be_bytes()
    }
}

/// How far a segment is copied or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SegmentState {
    /// Some of its objects may exist.
    CopyStarted = 0,
    /// All its objects exist. Only in this state is it read.
    CopyFinished = 1,
    /// Some of its objects may be left.
    DeleteStarted = 2,
    /// Its objects are gone.
    DeleteFinished = 3,
}

impl SegmentState {
    /// The state with this number in a record.
    pub fn of(number: i8) -> Option<Self> {
        let all = [Self::CopyStarted, Self::CopyFinished, Self::DeleteStarted, Self::DeleteFinished];
        all.into_iter().find(|state| *state as i8 == number)
    }

    /// Whether a record may change this state to `next`. All readers drop other records, which decides races between writers.
    pub fn may_become(self, next: Self) -> bool {
        self == next
            || matches!(
                (self, next),
                (Self::CopyStarted, Self::CopyFinished | Self::DeleteStarted)
                    | (Self::CopyFinished, Self::DeleteStarted)
                    | (Self::DeleteStarted, Self::DeleteFinished)
            )
    }
}

/// A segment in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteSegment {
    /// The name of its topic.
    pub topic: KafkaString,
    /// Its partition.
    pub partition: PartitionId,
    /// Random for each copy.
    pub id: Uuid,
    /// Its base offset.
    pub start_offset: Offset,
    /// The offset before the next segment's base offset.
    pub end_offset: Offset,
    /// Its largest timestamp.
    pub max_timestamp: Timestamp,
    /// The leader epochs of its records, ascending.
    pub epochs: Vec<EpochEntry>,
    /// Bytes of its batches.
    pub size: u32,
    /// Whether it is known to have no abort marker.
    pub has_no_aborts: bool,
    /// What the writer has noted about its objects.
    pub custom_metadata: Option<Bytes>,
    /// Its state.
    pub state: SegmentState,
    /// The broker that set the state.
    pub broker: i32,
    /// When the state was set.
    pub changed: Timestamp,
}

impl RemoteSegment {
    /// The segment that a record adds; `None` if its state is unknown.
    pub(crate) fn of(record: &RemoteLogSegmentMetadataRecord) -> Option<Self> {
        let of = &record.remote_log_segment_id.topic_id_partition;
        let entry = |entry: &added::SegmentLeaderEpochEntry| EpochEntry {
            epoch: LeaderEpoch(entry.leader_epoch),
            start_offset: Offset(entry.offset),
        };
        let mut epochs: Vec<_> = record.segment_leader_epochs.iter().map(entry).collect();
        epochs.sort_by_key(|entry| entry.epoch);
        Some(Self {
            topic: of.name.detach(),
            partition: PartitionId { topic: of.id, index: of.partition },
            id: record.remote_log_segment_id.id,
            start_offset: Offset(record.start_offset),
            end_offset: Offset(record.end_offset),
            max_timestamp: Timestamp(record.max_timestamp_ms),
            epochs,
            size: u32::try_from(record.segment_size_in_bytes).ok()?,
            has_no_aborts: record.txn_index_empty,
            custom_metadata: record.custom_metadata.as_deref().map(Bytes::copy_from_slice),
            state: SegmentState::of(record.remote_log_segment_state)?,
            broker: record.broker_id,
            changed: Timestamp(record.event_timestamp_ms),
        })
    }

    /// The offset behind it.
    pub fn next_offset(&self) -> Offset {
        Offset(self.end_offset.0.saturating_add(1))
    }

    /// The epoch of its last record.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|entry| entry.start_offset <= self.end_offset).map(|entry| entry.epoch)
    }

    /// The record that adds it.
    pub fn first_record(&self) -> RemoteLogRecord {
        let epoch = |entry: &EpochEntry| added::SegmentLeaderEpochEntry {
            leader_epoch: entry.epoch.0,
            offset: entry.start_offset.0,
            ..Default::default()
        };
        let topic_id_partition = added::TopicIdPartitionEntry {
            name: self.topic.clone(),
            id: self.partition.topic,
            partition: self.partition.index,
            ..Default::default()
        };
        RemoteLogRecord::from(RemoteLogSegmentMetadataRecord {
            remote_log_segment_id: added::RemoteLogSegmentIdEntry {
                topic_id_partition,
                id: self.id,
                ..Default::default()
            },
            start_offset: self.start_offset.0,
            end_offset: self.end_offset.0,
            broker_id: self.broker,
            max_timestamp_ms: self.max_timestamp.0,
            event_timestamp_ms: self.changed.0,
            segment_leader_epochs: self.epochs.iter().map(epoch).collect(),
            segment_size_in_bytes: i32::try_from(self.size).unwrap_or(i32::MAX),
            remote_log_segment_state: self.state as i8,
            txn_index_empty: self.has_no_aborts,
            ..Default::default()
        })
    }

    /// The record that changes its state.
    pub fn update(&self, state: SegmentState, broker: i32, now: Timestamp) -> RemoteLogRecord {
        let topic_id_partition = updated::TopicIdPartitionEntry {
            name: self.topic.clone(),
            id: self.partition.topic,
            partition: self.partition.index,
            ..Default::default()
        };
        RemoteLogRecord::from(RemoteLogSegmentMetadataUpdateRecord {
            remote_log_segment_id: updated::RemoteLogSegmentIdEntry {
                topic_id_partition,
                id: self.id,
                ..Default::default()
            },
            broker_id: broker,
            event_timestamp_ms: now.0,
            custom_metadata: self.custom_metadata.clone(),
            remote_log_segment_state: state as i8,
            ..Default::default()
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const PARTITION: PartitionId = PartitionId { topic: Uuid::from_halves(1, 2), index: 3 };

    pub(crate) fn epochs(entries: &[(i32, i64)]) -> Vec<EpochEntry> {
        entries
            .iter()
            .map(|&(epoch, start)| EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start) })
            .collect()
    }

    /// A started copy of 1,000 bytes whose largest timestamp is its end offset.
    pub(crate) fn segment(id: u64, entries: &[(i32, i64)], end: i64) -> RemoteSegment {
        RemoteSegment {
            topic: "orders".into(),
            partition: PARTITION,
            id: Uuid::from_halves(0, id),
            start_offset: Offset(entries[0].1),
            end_offset: Offset(end),
            max_timestamp: Timestamp(end),
            epochs: epochs(entries),
            size: 1000,
            has_no_aborts: true,
            custom_metadata: None,
            state: SegmentState::CopyStarted,
            broker: 1,
            changed: Timestamp(0),
        }
    }

    #[test]
    fn metadata_key_is_javas_hash() {
        assert_eq!(PARTITION.metadata_key(), (((31 + 2) * 31 + 1) * 31 + 3_i32).to_be_bytes());
        let negative = PartitionId { topic: Uuid::from_halves(u64::MAX << 32, 0), index: 0 };
        assert_eq!(negative.metadata_key(), ((31 * 31 - 1) * 31_i32).to_be_bytes());
    }
}
