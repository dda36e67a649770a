//! The ports of the services that run in a node of Ottla, such as its schema registry.
//!
//! The list travels in a tagged field of DescribeCluster: the request has an empty list, and the response that of the node which
//! answers. Apache Kafka and earlier releases answer without the field.

use crate::codec::UnknownTaggedFields;
use crate::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "port".
const TAG: u32 = 0x706f_7274;

/// The services of one node.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ServicePorts {
    /// The services whose ports are open.
    pub services: Vec<ServicePort>,
    /// The node's `ottla.legacy`, for tools that do a service's work in their own process.
    pub legacy: KafkaString,
}

/// The port of one service.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct ServicePort {
    /// The name in `ottla.NAME.listener`.
    pub name: KafkaString,
    /// The address if the service listens on loopback only. Otherwise it is empty, and the service has the host of the broker.
    pub loopback: KafkaString,
    /// The port.
    pub port: u16,
    /// Whether the port has TLS.
    pub is_encrypted: bool,
}

impl ServicePorts {
    /// The tagged fields of a message that carries this list.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(TAG, self).unwrap_or_default()
    }

    /// The list in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
