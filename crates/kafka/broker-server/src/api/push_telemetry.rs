//! PushTelemetry, version 0: receives metrics of a client.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_telemetry::PushedMetrics;
use ottla_wire::ErrorCode;
use ottla_wire::api::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};
use tracing::debug;

use super::get_telemetry_subscriptions::description;

/// Maximum bytes that the decoded series may take in memory, for each allowed byte of the request.
const MEMORY_PER_BYTE: usize = 8;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: PushTelemetryRequest,
) -> PushTelemetryResponse {
    let error_code = receive(broker, context, &request).err().unwrap_or(ErrorCode::None).number();
    PushTelemetryResponse { error_code, ..PushTelemetryResponse::default() }
}

fn receive(broker: &Broker, context: &RequestContext, push: &PushTelemetryRequest) -> Result<(), ErrorCode> {
    let image = broker.metadata.image();
    let id = push.client_instance_id;
    let max_bytes = usize::try_from(broker.config.keys.metrics.telemetry_max_bytes).unwrap_or(0);
    let (now, client) = (broker.clock.monotonic(), description(context, id));
    let codec = broker.telemetry.with(&image, |clients| clients.handle_push(now, client, push, max_bytes))?;
    if push.metrics.is_empty() {
        return Ok(());
    }
    // Decode outside the lock, so that other clients need not wait.
    let pushed =
        PushedMetrics::read(codec, &push.metrics, max_bytes, max_bytes.saturating_mul(MEMORY_PER_BYTE));
    if let Err(error) = &pushed {
        debug!("client {id} pushed invalid metrics: {error}");
    }
    broker.telemetry.with(&image, |clients| clients.keep(id, pushed))
}
