//! SaslHandshake, versions 0 and 1: a client names its SASL mechanism (KIP-43).
//!
//! The login of a connection handles this request. It comes here only if no login expects it, for example on a listener
//! without SASL. Kafka returns `ILLEGAL_SASL_STATE` then, which clients report at once.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

pub(super) async fn handle(
    _broker: &Arc<Broker>,
    _context: &RequestContext,
    _request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.number(), mechanisms: Vec::new() }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn listener_without_sasl_refuses_handshake() {
        let request = SaslHandshakeRequest { mechanism: "PLAIN".into() };
        let ResponseBody::SaslHandshake(response) = Rig::new().ask(ApiKey::SaslHandshake, 1, &request).await
        else {
            panic!()
        };
        assert_eq!((response.error_code, response.mechanisms.len()), (34, 0));
    }
}
