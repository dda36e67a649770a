//! ConsumerGroupHeartbeat, versions 0 to 1: a member of a consumer group joins, stays or leaves, and gets its
//! assignment.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_controller::features::GROUP_VERSION;
use ottla_group::{Response, TopicFilter};
use ottla_security::{AclOperation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    if !are_served(broker) {
        return failed(ErrorCode::UnsupportedVersion);
    }
    let group = request.group_id.clone();
    let seed = broker.groups.member_id_seed();
    let (client_id, client_host) = (context.client_id.clone().unwrap_or_default(), context.client_host());
    let api_version = context.api_version;
    let filter = context.access(broker).map(|access| {
        let may_see =
            move |topic: &str| access.hides_nothing(AclOperation::Describe, ResourceType::Topic, topic);
        Arc::new(may_see) as TopicFilter
    });
    let heartbeat = broker.groups.call(&group, move |groups, now, token| {
        let context =
            ottla_group::RequestContext { api_version, client_id: &client_id, client_host: &client_host };
        groups.handle_consumer_group_heartbeat(now, context, &request, filter, token, seed)
    });
    match heartbeat.await {
        Ok(Response::ConsumerGroupHeartbeat(response)) => response,
        Ok(_) => failed(ErrorCode::UnknownServerError),
        Err(error) => failed(error),
    }
}

/// Whether consumer groups are enabled, by the feature `group.version` and the configuration.
pub(super) fn are_served(broker: &Broker) -> bool {
    let protocols = &broker.config.keys.group_coordinator.group_coordinator_rebalance_protocols;
    broker.metadata.peek().features().level(GROUP_VERSION) > 0
        && protocols.iter().any(|protocol| protocol == "consumer")
}

fn failed(error: ErrorCode) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse { error_code: error.number(), ..ConsumerGroupHeartbeatResponse::default() }
}
