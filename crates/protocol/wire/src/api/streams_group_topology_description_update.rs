//! StreamsGroupTopologyDescriptionUpdate, API key 93.

use crate::codec::UnknownTaggedFields;
use crate::{KafkaString, Message, Struct};

/// Sent by a member of a streams group, if its heartbeat's response asks for it, so that tools can show the nodes of the
/// topology (KIP-1331).
#[derive(Clone, Debug, PartialEq, Message)]
#[message(request = 93, valid = "0", flexible = "0+")]
pub struct StreamsGroupTopologyDescriptionUpdateRequest {
    /// Streams group that runs the topology.
    pub group_id: KafkaString,
    /// Member that sends the description.
    pub member_id: KafkaString,
    /// Version of the topology.
    pub topology_epoch: i32,
    /// Nodes of the topology.
    pub topology_description: TopologyDescription,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// The nodes of a topology.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopologyDescription {
    /// Its connected parts.
    pub subtopologies: Vec<TopologyDescriptionSubtopology>,
    /// Stores of which each process has a whole copy.
    pub global_stores: Vec<TopologyDescriptionGlobalStore>,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// One connected part of a topology.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopologyDescriptionSubtopology {
    /// Id of the part.
    pub subtopology_id: KafkaString,
    /// Its sources, processors and sinks.
    pub nodes: Vec<TopologyDescriptionNode>,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// A source, processor or sink.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopologyDescriptionNode {
    /// Name of the node, unique in the topology.
    pub name: KafkaString,
    /// 1 source, 2 processor, 3 sink.
    pub node_type: i8,
    /// Topics of a source; empty if a pattern selects them.
    pub source_topics: Vec<KafkaString>,
    /// Topic of a sink; null if each record selects it.
    #[field(nullable = "0+", default = null)]
    pub sink_topic: Option<KafkaString>,
    /// State stores of a processor.
    pub stores: Vec<KafkaString>,
    /// Nodes that get this node's records.
    pub successors: Vec<KafkaString>,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// The two nodes that fill a global store.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopologyDescriptionGlobalStore {
    /// Reads the store's topic.
    pub source: TopologyDescriptionNode,
    /// Writes to the store.
    pub processor: TopologyDescriptionNode,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// Tells whether the description was stored.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(response = 93, valid = "0", flexible = "0+")]
pub struct StreamsGroupTopologyDescriptionUpdateResponse {
    /// Milliseconds the client should hold back its next request; 0 for none.
    pub throttle_time_ms: i32,
    /// 0 on success, otherwise a protocol error code.
    pub error_code: i16,
    /// Human-readable detail for the error; null when there is none.
    #[field(nullable = "0+", default = null)]
    pub error_message: Option<KafkaString>,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}
