//! What a broker reports about tiered storage.
//!
//! It travels in a tagged field of DescribeLogDirs: the request has an empty report, and the response a full one. Apache Kafka, and a
//! broker without a store, answer without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "tier".
const TAG: u32 = 0x7469_6572;

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct TierReport {
    /// The address of its store, such as `s3://logs/prod`.
    pub store: KafkaString,
    /// The prefix of its objects' keys.
    pub prefix: KafkaString,
    /// Bytes in its cache.
    pub cache_bytes: i64,
    /// What fails at the moment, oldest first; at most a hundred.
    pub problems: Vec<Problem>,
    /// The tiered partitions that it leads, among those of the request.
    pub partitions: Vec<TieredPartition>,
}

/// A failure that goes on.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Problem {
    /// What fails: `copy`, `read`, `delete`, `erase` or `metadata`; `list` for a gap in the list of segments, `resume` for a leader
    /// that may be behind the store, and `keep` for local limits that the disk is too small for.
    pub action: KafkaString,
    /// The topic; empty if it concerns the whole broker.
    pub topic: KafkaString,
    /// The partition, or -1.
    pub partition: i32,
    /// When it began, in milliseconds since the epoch.
    pub since_ms: i64,
    /// The last cause, with the store's own words.
    pub message: KafkaString,
}

/// Where the records of a partition lie.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct TieredPartition {
    /// Its topic.
    pub topic: KafkaString,
    /// Its number.
    pub partition: i32,
    /// Its first offset.
    pub log_start: i64,
    /// The first offset on the leader's disk.
    pub local_start: i64,
    /// The offset behind the last copied one; -1 if nothing is copied.
    pub copied_end: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// Bytes on the leader's disk.
    pub local_bytes: i64,
    /// Bytes of finished copies, before compression.
    pub remote_bytes: i64,
    /// Their number.
    pub remote_segments: i32,
    /// Bytes of rolled segments that are not copied yet.
    pub waiting_bytes: i64,
    /// Their number.
    pub waiting_segments: i32,
}

impl TierReport {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        let mut fields = UnknownTaggedFields::default();
        self.add_to(&mut fields);
        fields
    }

    /// Adds the report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
