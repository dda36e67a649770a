//! StreamsGroupDescribe, versions 0 and 1: describes streams groups with their members.
//!
//! Descriptions of topologies are never stored, as in Apache Kafka without a plug-in for them (KIP-1331).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::streams_group_describe::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

use super::group_describe::streams_group_describe;

/// The status of a description that the cluster does not have.
const NOT_STORED: i8 = 1;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let wants_description = request.include_topology_description;
    let mut response = streams_group_describe::handle(broker, context, request).await;
    for group in response.groups.iter_mut().filter(|group| wants_description && group.error_code == 0) {
        group.topology_description_status = NOT_STORED;
    }
    response
}
