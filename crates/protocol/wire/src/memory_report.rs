//! The memory that a node of Ottla and its services use.
//!
//! The report travels in a tagged field of DescribeCluster: the request has an empty one, and the response that of the node which
//! answers. Apache Kafka and earlier releases answer without the field.

use crate::codec::UnknownTaggedFields;
use crate::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "memo".
const TAG: u32 = 0x6d65_6d6f;

/// The memory of one node.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct MemoryReport {
    /// `ottla.memory`
    pub limit_bytes: i64,
    /// The resident memory of the node and of its process for queries, without mapped files.
    pub resident_bytes: i64,
    /// The readers that wait for memory.
    pub waiting_readers: i32,
    /// The services that have started, and the cache of their reads.
    pub services: Vec<ServiceMemory>,
}

/// The memory of one service.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct ServiceMemory {
    /// The name in `ottla.NAME.listener`, or `cache`.
    pub name: KafkaString,
    /// The bytes that count for its budget.
    pub bytes: i64,
    /// Its readers of topics.
    pub readers: i32,
}

impl MemoryReport {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
