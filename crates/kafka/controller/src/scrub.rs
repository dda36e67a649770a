//! The state of a broker's files: its scrubber, its damaged replicas and its file descriptors.
//!
//! The messages travel in a tagged field of DescribeLogDirs. Apache Kafka answers without the field.

use std::collections::BTreeSet;

use ottla_wire::codec::UnknownTaggedFields;
pub use ottla_wire::damage::LostRecords;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "scrb".
const TAG: u32 = 0x7363_7262;

/// A broker warns from this share of its limit on open files.
const FILES_WARNING_PERCENT: i64 = 80;

/// Asks for a [`ScrubReport`].
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ScrubRequest {
    /// If it is positive, the broker also starts to verify its replicas at this rate. That needs `Alter` on the cluster.
    pub bytes_per_second: i64,
    /// The topics to verify; all if there are none.
    pub topics: Vec<KafkaString>,
}

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ScrubReport {
    /// The requested verifications that have not ended.
    pub requested: i32,
    /// The bytes that the scrubber has verified since the broker started.
    pub verified_bytes: i64,
    /// When it last completed a pass over all replicas, in milliseconds since 1970; 0 if it never has.
    pub last_pass_ms: i64,
    /// The repairs that have ended since the broker started.
    pub repairs: i64,
    /// When the last one ended; 0 if there was none.
    pub last_repair_ms: i64,
    /// The replicas that are not repaired yet.
    pub damaged: Vec<DamagedReplica>,
    /// The records that it has given up in the last 24 hours.
    pub lost: Vec<LostRecords>,
    /// The size of its quarantined files.
    pub quarantine_bytes: i64,
    /// The file descriptors that it has open, or needs once all its replicas are in use if that is more.
    pub files_needed: i64,
    /// Its limit on open files; 0 if it has none.
    pub files_max: i64,
    /// Whether topics that the user may not describe have damaged replicas or lost records.
    pub hides_damage: bool,
}

/// A replica that lacks records.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct DamagedReplica {
    /// Its topic.
    pub topic: KafkaString,
    /// Its partition.
    pub partition: i32,
    /// What it lacks, and what the repair waits for.
    pub state: KafkaString,
    /// Whether the repair waits for other brokers or the operator.
    pub is_blocked: bool,
}

impl ScrubRequest {
    /// Adds the request to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        self.to_bytes(0).into_iter().for_each(|bytes| fields.insert(TAG, bytes));
    }

    /// The request in these tagged fields, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}

impl ScrubReport {
    /// Whether the broker is close to its limit on open files.
    pub const fn is_short_of_files(&self) -> bool {
        self.files_max > 0
            && self.files_needed.saturating_mul(100) >= self.files_max.saturating_mul(FILES_WARNING_PERCENT)
    }

    /// Removes the truncations that an election has already reported.
    #[must_use]
    pub fn without(mut self, elections: &[crate::incidents::PartitionLoss]) -> Self {
        let known: BTreeSet<_> =
            elections.iter().map(|loss| (loss.topic.clone(), loss.partition, loss.from)).collect();
        self.lost.retain(|lost| !known.contains(&(lost.topic.clone(), lost.partition, lost.first)));
        self
    }

    /// Adds the report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        self.to_bytes(0).into_iter().for_each(|bytes| fields.insert(TAG, bytes));
    }

    /// The report in these tagged fields, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
