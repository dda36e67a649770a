//! ListPartitionReassignments, version 0: lists ongoing reassignments (KIP-455).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let decided = ask(broker, context, request);
    decided.await.unwrap_or_else(|_| ListPartitionReassignmentsResponse {
        error_code: UNAVAILABLE.number(),
        ..ListPartitionReassignmentsResponse::default()
    })
}
