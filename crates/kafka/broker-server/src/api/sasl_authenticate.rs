//! SaslAuthenticate, versions 0 to 2: a step of a SASL exchange (KIP-152).
//!
//! The login of a connection handles the exchange, as for SaslHandshake. Kafka returns this error if no login expects
//! the request.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

pub(super) async fn handle(
    _broker: &Arc<Broker>,
    _context: &RequestContext,
    _request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.number(),
        error_message: Some("SaslAuthenticate request received after successful authentication".into()),
        ..SaslAuthenticateResponse::default()
    }
}
