//! AddOffsetsToTxn, versions 0 to 4: adds the partition of a group's offsets to a transaction.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_txn::Response;
use ottla_wire::ErrorCode;
use ottla_wire::api::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    if request.transactional_id.is_empty() {
        return refused(ErrorCode::InvalidRequest);
    }
    let version = context.api_version;
    let offsets_partition = broker.groups.partition_of(&request.group_id);
    let id = request.transactional_id.clone();
    let adding = broker.transactions.call(&id, move |transactions, now, token| {
        transactions.handle_add_offsets_to_txn(now, version, &request, offsets_partition, token)
    });
    match adding.await {
        Ok(Response::AddOffsetsToTxn(response)) => response,
        Ok(_) => refused(ErrorCode::UnknownServerError),
        Err(error) => refused(error),
    }
}

fn refused(error: ErrorCode) -> AddOffsetsToTxnResponse {
    AddOffsetsToTxnResponse { error_code: error.number(), ..AddOffsetsToTxnResponse::default() }
}
