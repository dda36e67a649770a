//! RenewDelegationToken, versions 1 and 2: extends a token's expiry time (KIP-48).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

use super::delegation_tokens as tokens;
use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    if let Some(error) = tokens::refusal(context) {
        return RenewDelegationTokenResponse {
            error_code: error.number(),
            expiry_timestamp_ms: -1,
            ..RenewDelegationTokenResponse::default()
        };
    }
    let decided = ask(broker, context, request);
    decided.await.unwrap_or_else(|_| RenewDelegationTokenResponse {
        error_code: UNAVAILABLE.number(),
        ..RenewDelegationTokenResponse::default()
    })
}
