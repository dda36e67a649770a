//! UnregisterBroker, version 0: has the controller remove the registration of a broker that will not return (KIP-631).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let decided = ask(broker, context, request);
    decided.await.unwrap_or_else(|_| UnregisterBrokerResponse {
        error_code: UNAVAILABLE.number(),
        ..UnregisterBrokerResponse::default()
    })
}
