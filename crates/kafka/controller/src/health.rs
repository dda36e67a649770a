//! What brokers tell each other and the controller about slow brokers.
//!
//! The messages travel in a tagged field of requests without partitions, which Apache Kafka answers without the field: a probe in
//! OffsetForLeaderEpoch, and a report in AlterPartition.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{Message, Struct};

/// The tag of the field, far above Kafka's own: "slow".
const TAG: u32 = 0x736c_6f77;

/// Time between two probes of a broker, and between two reports while there is something to report.
pub const PROBE_INTERVAL_MS: u16 = 300;

/// The observations of some brokers.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct HealthReport {
    /// The answer to a probe has those of its sender. A report also has those of brokers that may not reach the controller.
    pub observations: Vec<Observation>,
}

/// What one broker observes.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Observation {
    /// That broker.
    pub observer: i32,
    /// Whether appends in one of its own log directories stall, or its metadata log waits for room.
    pub has_stalled_disk: bool,
    /// The brokers that do not answer its probes, or whose own probes have stopped.
    pub silent: Vec<i32>,
}

impl Observation {
    /// Whether all is well.
    pub const fn is_empty(&self) -> bool {
        !self.has_stalled_disk && self.silent.is_empty()
    }
}

impl HealthReport {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
