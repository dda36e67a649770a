//! UpdateFeatures, versions 0 to 2: has the controller set the cluster's feature levels (KIP-584).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let decided = ask(broker, context, request);
    let response = decided.await.unwrap_or_else(|_| UpdateFeaturesResponse {
        error_code: UNAVAILABLE.number(),
        ..UpdateFeaturesResponse::default()
    });
    if fits(&response) {
        return response;
    }
    // A feature's name may have the maximum length of a string, and then the message that contains it is too long.
    // Kafka fails, too.
    UpdateFeaturesResponse {
        error_code: ErrorCode::UnknownServerError.number(),
        error_message: None,
        ..UpdateFeaturesResponse::default()
    }
}

/// Whether all messages can be encoded.
fn fits(response: &UpdateFeaturesResponse) -> bool {
    const TEXT_BYTES_MAX: usize = i16::MAX as usize;
    let of_features = response.results.iter().map(|result| &result.error_message);
    let mut messages = of_features.chain([&response.error_message]).flatten();
    messages.all(|message| message.len() <= TEXT_BYTES_MAX)
}
