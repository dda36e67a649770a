//! AlterClientQuotas, versions 0 and 1: sets or removes quotas of users, client ids and addresses (KIP-546).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, RequestEntityData, RequestEntryData,
    ResponseEntityData, ResponseEntryData,
};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let unavailable = AlterClientQuotasResponse {
        entries: request.entries.iter().map(unavailable_entry).collect(),
        ..AlterClientQuotasResponse::default()
    };
    ask(broker, context, request).await.unwrap_or(unavailable)
}

/// The response for an entry if no controller is available.
fn unavailable_entry(entry: &RequestEntryData) -> ResponseEntryData {
    let part = |part: &RequestEntityData| ResponseEntityData {
        entity_type: part.entity_type.clone(),
        entity_name: part.entity_name.clone(),
        ..ResponseEntityData::default()
    };
    ResponseEntryData {
        error_code: UNAVAILABLE.number(),
        entity: entry.entity.iter().map(part).collect(),
        ..ResponseEntryData::default()
    }
}
