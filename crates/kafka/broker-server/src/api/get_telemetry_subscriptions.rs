//! GetTelemetrySubscriptions, version 0: returns the metrics that a client should push.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_quorum::hosts;
use ottla_quorum::storage::random_bytes;
use ottla_record::Codec;
use ottla_telemetry::ClientDescription;
use ottla_wire::api::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use ottla_wire::{ErrorCode, Uuid};

/// Codecs that clients may use for pushed metrics, in order of preference.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let requested = request.client_instance_id;
    let client_instance_id = if requested.is_zero() { Uuid::random(random_bytes) } else { requested };
    let client = description(context, client_instance_id);
    let now = broker.clock.monotonic();
    let selection =
        broker.telemetry.with(&broker.metadata.image(), |clients| clients.handle_get(now, client));
    let selection = match selection {
        Ok(selection) => selection,
        Err(error) => return refused(error),
    };
    GetTelemetrySubscriptionsResponse {
        client_instance_id,
        subscription_id: selection.id,
        accepted_compression_types: CODECS.map(|codec| codec.id().cast_signed()).to_vec(),
        push_interval_ms: selection.interval_ms,
        telemetry_max_bytes: broker.config.keys.metrics.telemetry_max_bytes,
        delta_temporality: true,
        requested_metrics: selection.prefixes.into_iter().map(Into::into).collect(),
        ..GetTelemetrySubscriptionsResponse::default()
    }
}

fn refused(error: ErrorCode) -> GetTelemetrySubscriptionsResponse {
    GetTelemetrySubscriptionsResponse {
        error_code: error.number(),
        ..GetTelemetrySubscriptionsResponse::default()
    }
}

/// The client's description, from the request and its connection.
pub(super) fn description(context: &RequestContext, instance_id: Uuid) -> ClientDescription {
    let connection = &context.connection;
    let software = connection.software.get();
    ClientDescription {
        instance_id,
        client_id: context.client_id.as_ref().map(ToString::to_string),
        software: software.map(|software| (software.name.to_string(), software.version.to_string())),
        address: hosts::text_of(connection.client_address),
        port: connection.client_address.port(),
    }
}
