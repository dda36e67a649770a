//! ListTransactions, versions 0 to 2: lists the transactions that this node coordinates (KIP-664), filtered by duration
//! (KIP-994) and transactional id (KIP-1152).

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_txn::{Response, TransactionFilter};
use ottla_wire::ErrorCode;
use ottla_wire::api::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let filter = match TransactionFilter::new(&request) {
        Ok(filter) => Arc::new(filter),
        Err(error) => return failed(error),
    };
    let listing = broker.transactions.coordinated().into_iter().map(|partition| {
        let filter = Arc::clone(&filter);
        broker.transactions.call_partition(partition, move |transactions, now, token| {
            transactions.handle_list_transactions(now, &filter, token)
        })
    });
    let mut response = ListTransactionsResponse {
        unknown_state_filters: filter.unknown_states().to_vec(),
        ..ListTransactionsResponse::default()
    };
    for listed in join_all(listing).await {
        match listed {
            Ok(Response::ListTransactions(listed)) => response.transaction_states.extend(listed),
            // The partition has moved to another coordinator meanwhile, which lists its transactions.
            Err(ErrorCode::NotCoordinator) => {}
            Ok(_) => return failed(ErrorCode::UnknownServerError),
            Err(error) => return failed(error),
        }
    }
    response
}

fn failed(error: ErrorCode) -> ListTransactionsResponse {
    ListTransactionsResponse { error_code: error.number(), ..ListTransactionsResponse::default() }
}
