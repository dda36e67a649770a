//! What damaged files and power losses have left in the topics that a client may describe.
//!
//! It travels in a tagged field of a DescribeProducers without topics, which needs no permission on the cluster. The request has an empty
//! report. Apache Kafka answers without the field.

use crate::codec::UnknownTaggedFields;
use crate::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "dmge".
const TAG: u32 = 0x646d_6765;

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct DamageReport {
    /// The losses that it knows, of any age.
    pub lost: Vec<LostRecords>,
    /// Its replicas that have quarantined files.
    pub quarantines: Vec<Quarantine>,
}

/// A replica with quarantined files.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Quarantine {
    /// Its topic.
    pub topic: KafkaString,
    /// Its partition.
    pub partition: i32,
}

/// Records of which no replica had an intact copy.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct LostRecords {
    /// Their topic.
    pub topic: KafkaString,
    /// Their partition.
    pub partition: i32,
    /// The first offset.
    pub first: i64,
    /// The last offset; -1 if the log has lost an end of unknown length.
    pub last: i64,
    /// When they were given up, in milliseconds since 1970.
    pub time_ms: i64,
}

impl DamageReport {
    /// Tagged fields that hold only this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in these tagged fields, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
