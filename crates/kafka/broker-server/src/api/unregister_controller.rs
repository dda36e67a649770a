//! UnregisterController, version 0: has the active controller remove the registration of a controller that will not
//! return (KIP-1312).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    let decided = ask(broker, context, request);
    decided.await.unwrap_or_else(|_| UnregisterControllerResponse {
        error_code: UNAVAILABLE.number(),
        ..UnregisterControllerResponse::default()
    })
}
