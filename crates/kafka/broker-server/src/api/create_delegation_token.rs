//! CreateDelegationToken, versions 1 to 3: creates a token that clients can use to log in as its owner (KIP-48).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_security::Principal;
use ottla_wire::api::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::delegation_tokens as tokens;
use super::forwarding::{UNAVAILABLE, ask};

/// From this version on, the response names the requester (KIP-373).
const REQUESTER_VERSION_MIN: i16 = 3;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let mut response = match tokens::refusal(context) {
        Some(error) => refused(error, &request, &context.connection.principal()),
        None => ask(broker, context, request).await.unwrap_or_else(|_| CreateDelegationTokenResponse {
            error_code: UNAVAILABLE.number(),
            ..CreateDelegationTokenResponse::default()
        }),
    };
    if context.api_version < REQUESTER_VERSION_MIN {
        response.token_requester_principal_type = KafkaString::EMPTY;
        response.token_requester_principal_name = KafkaString::EMPTY;
    }
    response
}

/// An error response, which names the owner that the token would have had.
fn refused(
    error: ErrorCode,
    request: &CreateDelegationTokenRequest,
    requester: &Principal,
) -> CreateDelegationTokenResponse {
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => requester.clone(),
        Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or_default(), name),
    };
    CreateDelegationTokenResponse {
        error_code: error.number(),
        principal_type: owner.principal_type().into(),
        principal_name: owner.name().into(),
        token_requester_principal_type: requester.principal_type().into(),
        token_requester_principal_name: requester.name().into(),
        issue_timestamp_ms: -1,
        expiry_timestamp_ms: -1,
        max_timestamp_ms: -1,
        ..CreateDelegationTokenResponse::default()
    }
}
