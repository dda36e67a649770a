//! Who has broken the contract of a topic, as a broker reports it.
//!
//! It travels in a tagged field of DescribeLogDirs: the request has a report with only the topic. Apache Kafka answers without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "ctrt".
const TAG: u32 = 0x6374_7274;

/// The latest breaches of one topic on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct BreachReport {
    /// The topic.
    pub topic: KafkaString,
    /// The breaches, the latest last.
    pub breaches: Vec<Breach>,
}

/// The records of one client that broke a contract in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Breach {
    /// The user.
    pub principal: KafkaString,
    /// The `client.id`.
    pub client_id: KafkaString,
    /// The address of the client.
    pub host: KafkaString,
    /// The field and the cause, without values.
    pub cause: KafkaString,
    /// Whether the records were refused, and not only counted.
    pub is_refused: bool,
    /// How many records.
    pub records: i64,
    /// When the last one came, in milliseconds since 1970.
    pub last_time_ms: i64,
}

impl BreachReport {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
