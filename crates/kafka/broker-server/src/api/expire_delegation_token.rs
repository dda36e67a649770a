//! ExpireDelegationToken, versions 1 and 2: changes a token's expiry time, or expires it at once (KIP-48).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

use super::delegation_tokens as tokens;
use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    if let Some(error) = tokens::refusal(context) {
        return ExpireDelegationTokenResponse {
            error_code: error.number(),
            expiry_timestamp_ms: -1,
            ..ExpireDelegationTokenResponse::default()
        };
    }
    let decided = ask(broker, context, request);
    decided.await.unwrap_or_else(|_| ExpireDelegationTokenResponse {
        error_code: UNAVAILABLE.number(),
        ..ExpireDelegationTokenResponse::default()
    })
}
