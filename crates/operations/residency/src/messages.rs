//! Which nodes do not know the rules.
//!
//! It travels in a tagged field of DescribeCluster: the request has an empty report, and the response a full one. Apache Kafka and
//! earlier releases answer without the field.

use ottla_wire::Message;
use ottla_wire::codec::UnknownTaggedFields;

/// The tag of the field, far above Kafka's own: "home".
const TAG: u32 = 0x686f_6d65;

/// The nodes that have registered without [`FEATURE`](crate::FEATURE).
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct UnawareNodes {
    /// Controllers. While one of them is active, it places replicas anywhere.
    pub controllers: Vec<i32>,
    /// Brokers. They do not show a topic's region to clients.
    pub brokers: Vec<i32>,
}

impl UnawareNodes {
    /// The tagged fields of a message that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
