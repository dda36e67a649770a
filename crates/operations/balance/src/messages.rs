//! The traffic of partitions, as their leaders report it.
//!
//! It travels in a tagged field of DescribeLogDirs: the request has an empty report, and the response a full one. Apache Kafka
//! answers without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "load".
const TAG: u32 = 0x6c6f_6164;

/// The partitions that a broker has led long enough to know their traffic.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct TrafficReport {
    /// Their topics.
    pub topics: Vec<TopicTraffic>,
}

/// The partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct TopicTraffic {
    /// Its name.
    pub name: KafkaString,
    /// Its measured partitions.
    pub partitions: Vec<PartitionTraffic>,
}

/// The average traffic of a partition in the last minutes.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct PartitionTraffic {
    /// Its number.
    pub index: i32,
    /// Bytes per second that are appended.
    pub bytes_in: i64,
    /// Bytes per second that consumers read from the leader.
    pub bytes_out: i64,
}

impl TrafficReport {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
