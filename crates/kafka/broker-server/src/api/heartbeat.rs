//! Heartbeat, versions 0 to 4: keeps the session of a classic group's member alive.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::ErrorCode;
use ottla_wire::api::heartbeat::{HeartbeatRequest, HeartbeatResponse};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let group = request.group_id.clone();
    let beating =
        broker.groups.call(&group, move |groups, now, token| groups.handle_heartbeat(now, &request, token));
    let error = match beating.await {
        Ok(Response::Heartbeat(response)) => return response,
        Ok(_) => ErrorCode::UnknownServerError,
        Err(_) if group.is_empty() => ErrorCode::InvalidGroupId,
        // While the group is loading, members get no error, so that they stay. Their sessions start once it is loaded.
        Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
        Err(error) => error,
    };
    HeartbeatResponse { error_code: error.number(), ..HeartbeatResponse::default() }
}
