//! JoinGroup, versions 0 to 9: a member joins a classic group. The response waits for the other members.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::api::join_group::{JoinGroupRequest, JoinGroupResponse};
use ottla_wire::{ErrorCode, KafkaString};

/// First version in which a response's protocol may be null.
const NULLABLE_PROTOCOL_VERSION: i16 = 7;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    // The wait may be long: keep no part of the request in memory.
    let (group, member_id) = (request.group_id.detach(), request.member_id.detach());
    let seed = broker.groups.member_id_seed();
    let (client_id, client_host) = (context.client_id.clone().unwrap_or_default(), context.client_host());
    let api_version = context.api_version;
    let joining = broker.groups.call(&group, move |groups, now, token| {
        let context =
            ottla_group::RequestContext { api_version, client_id: &client_id, client_host: &client_host };
        groups.handle_join_group(now, context, &request, token, seed)
    });
    let mut response = match joining.await {
        Ok(Response::JoinGroup(response)) => response,
        Ok(_) => failed(KafkaString::EMPTY, ErrorCode::UnknownServerError),
        // An empty group id is an error even without a coordinator.
        Err(_) if group.is_empty() => failed(member_id, ErrorCode::InvalidGroupId),
        Err(error) => failed(KafkaString::EMPTY, error),
    };
    response.protocol_name = protocol_name(response.protocol_name, api_version);
    response
}

/// Writes a missing protocol as the version requires: as null, or as an empty name in old versions.
fn protocol_name(name: Option<KafkaString>, version: i16) -> Option<KafkaString> {
    if version < NULLABLE_PROTOCOL_VERSION {
        return Some(name.unwrap_or_default());
    }
    name.filter(|name| !name.is_empty())
}

fn failed(member_id: KafkaString, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse { error_code: error.number(), member_id, ..JoinGroupResponse::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_protocol_is_null_or_empty() {
        for none in [None, Some(KafkaString::EMPTY)] {
            assert_eq!(protocol_name(none.clone(), 6), Some(KafkaString::EMPTY));
            assert_eq!(protocol_name(none, 7), None);
        }
        let range = Some(KafkaString::from_static("range"));
        assert_eq!(protocol_name(range.clone(), 0), range);
        assert_eq!(protocol_name(range.clone(), 9), range);
    }
}
