//! ListPartitionReassignments, version 0: lists ongoing reassignments (KIP-455).

use std::sync::Arc;

use ottla_wire::api::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use super::RequestContext;
use super::forwarding::{UNAVAILABLE, ask};
use crate::broker::Broker;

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
