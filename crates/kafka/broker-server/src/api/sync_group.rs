//! SyncGroup, versions 0 to 5: the leader of a classic group sends the assignments, and each member gets its own.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::ErrorCode;
use ottla_wire::api::sync_group::{SyncGroupRequest, SyncGroupResponse};

/// First version in which requests must name the group's protocol.
const PROTOCOL_VERSION: i16 = 5;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let names_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    if context.api_version >= PROTOCOL_VERSION && !names_protocol {
        return failed(ErrorCode::InconsistentGroupProtocol);
    }
    // The wait for the leader may be long: keep no part of the request in memory.
    let group = request.group_id.detach();
    let syncing =
        broker.groups.call(&group, move |groups, now, token| groups.handle_sync_group(now, &request, token));
    match syncing.await {
        Ok(Response::SyncGroup(response)) => response,
        Ok(_) => failed(ErrorCode::UnknownServerError),
        Err(_) if group.is_empty() => failed(ErrorCode::InvalidGroupId),
        Err(error) => failed(error),
    }
}

fn failed(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code: error.number(), ..SyncGroupResponse::default() }
}
