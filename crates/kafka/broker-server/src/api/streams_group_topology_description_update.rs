//! StreamsGroupTopologyDescriptionUpdate, version 0: is refused, as by Apache Kafka without a plug-in that stores descriptions
//! of topologies (KIP-1331). Members send it only if a heartbeat's response asks them to, which ours never do.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

pub(super) async fn handle(
    _broker: &Arc<Broker>,
    _context: &RequestContext,
    _request: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: ErrorCode::UnsupportedVersion.number(),
        error_message: Some(KafkaString::from_static(
            "The broker does not store descriptions of topologies.",
        )),
        ..StreamsGroupTopologyDescriptionUpdateResponse::default()
    }
}
