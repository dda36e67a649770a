//! Shared by the APIs for delegation tokens.

use ottla_broker::request::RequestContext;
use ottla_config::SecurityProtocol;
use ottla_security::Principal;
use ottla_wire::ErrorCode;

/// Refuses clients that are not authenticated or have logged in with a token.
pub(super) fn refusal(context: &RequestContext) -> Option<ErrorCode> {
    let connection = &context.connection;
    let principal = connection.principal();
    let is_known = match connection.endpoint.security_protocol {
        _ if connection.origin.is_envelope() => true,
        SecurityProtocol::Plaintext => false,
        SecurityProtocol::Ssl => *principal != Principal::anonymous(),
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
    };
    (!is_known || principal.is_by_token).then_some(ErrorCode::DelegationTokenRequestNotAllowed)
}
