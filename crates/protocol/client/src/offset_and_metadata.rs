//! Committed offsets.

use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::KafkaString;

/// An offset to commit, or a committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The offset of the next record to consume.
    pub offset: Offset,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Metadata of the committing client.
    pub metadata: KafkaString,
}

impl OffsetAndMetadata {
    /// An offset without an epoch or metadata.
    pub const fn new(offset: Offset) -> Self {
        Self { offset, leader_epoch: None, metadata: KafkaString::EMPTY }
    }

    /// Reads the fields of a response. A negative offset means that nothing is committed, a negative epoch that it is unknown.
    pub(crate) fn from_wire(offset: i64, leader_epoch: i32, metadata: Option<&KafkaString>) -> Option<Self> {
        (offset >= 0).then(|| Self {
            offset: Offset(offset),
            leader_epoch: Some(LeaderEpoch(leader_epoch)).filter(|epoch| epoch.is_some()),
            metadata: metadata.map_or(KafkaString::EMPTY, KafkaString::detach),
        })
    }

    /// The epoch as a field of a request.
    pub(crate) fn leader_epoch_number(&self) -> i32 {
        self.leader_epoch.unwrap_or(LeaderEpoch::NONE).0
    }
}
