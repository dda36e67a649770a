//! What brokers report about their replicas of partitions without a leader, so that the controller elects the longest log.
//!
//! The report travels in a tagged field of each heartbeat, which Apache Kafka ignores.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{Message, Struct, Uuid};

/// The feature with which a broker registers if it sends these reports.
pub const FEATURE: &str = "ottla.log.ends";

/// The tag of the field, far above Kafka's own: "ends".
const TAG: u32 = 0x656e_6473;

/// A broker's replicas of partitions without a leader. A partition's only replica is listed only if it has lost its log.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct LogEndReport {
    /// The replicas.
    pub replicas: Vec<ReplicaLogEnd>,
}

/// One replica in a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct ReplicaLogEnd {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
    /// The leader epoch in which the partition has no leader. The log cannot grow before the next one.
    pub leader_epoch: i32,
    /// The end of its log.
    pub end: LogEnd,
}

/// The end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct LogEnd {
    /// The leader epoch of the last record; -1 if it is not known.
    pub epoch: i32,
    /// The offset behind the last record, or the first offset of a gap.
    pub offset: i64,
    /// Whether the log lacks records that it once had: all of them, or those of some segments.
    pub is_lost: bool,
}

impl LogEnd {
    /// Stands for a log that the broker cannot open.
    pub const OFFLINE: Self = Self { epoch: -1, offset: -1, is_lost: false };

    /// Whether this log goes further than another. Records of an earlier epoch that a later leader lacked were not acknowledged.
    pub(crate) fn is_ahead_of(self, other: Self) -> bool {
        match self.epoch >= 0 && other.epoch >= 0 {
            true => (self.epoch, self.offset) > (other.epoch, other.offset),
            false => self.offset > other.offset,
        }
    }
}

impl LogEndReport {
    /// The tagged fields of a heartbeat that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        match self.replicas.is_empty() {
            true => UnknownTaggedFields::default(),
            false => UnknownTaggedFields::carrying(TAG, self).unwrap_or_default(),
        }
    }

    /// The report in the tagged fields of a heartbeat.
    pub fn within(fields: &UnknownTaggedFields) -> Self {
        fields.carried(TAG).and_then(Result::ok).unwrap_or_default()
    }
}
