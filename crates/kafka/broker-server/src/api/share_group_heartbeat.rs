//! ShareGroupHeartbeat, version 1: a member of a share group joins, stays or leaves, and gets its assignment.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_controller::features::SHARE_VERSION;
use ottla_group::Response;
use ottla_wire::ErrorCode;
use ottla_wire::api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

/// Maximum length of a member id in UTF-16 code units: the length of a UUID as text.
const MEMBER_ID_MAX: usize = 36;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    if !are_served(broker) {
        return failed(ErrorCode::UnsupportedVersion);
    }
    if !is_member_id(&request.member_id) {
        return failed(ErrorCode::InvalidRequest);
    }
    let group = request.group_id.clone();
    let (client_id, client_host) = (context.client_id.clone().unwrap_or_default(), context.client_host());
    let api_version = context.api_version;
    let heartbeat = broker.groups.call(&group, move |groups, now, token| {
        let context =
            ottla_group::RequestContext { api_version, client_id: &client_id, client_host: &client_host };
        groups.handle_share_group_heartbeat(now, context, &request, token)
    });
    match heartbeat.await {
        Ok(Response::ShareGroupHeartbeat(response)) => response,
        Ok(_) => failed(ErrorCode::UnknownServerError),
        Err(error) => failed(error),
    }
}

/// Whether share groups are enabled, by the feature `share.version`.
pub(super) fn are_served(broker: &Broker) -> bool {
    broker.metadata.peek().features().level(SHARE_VERSION) > 0
}

/// Whether the member id is valid for a share group.
pub(super) fn is_member_id(id: &str) -> bool {
    !id.is_empty() && id.encode_utf16().count() <= MEMBER_ID_MAX
}

fn failed(error: ErrorCode) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse { error_code: error.number(), ..ShareGroupHeartbeatResponse::default() }
}
