//! InitProducerId, versions 0 to 6: returns the producer id and epoch of an idempotent or transactional producer
//! (KIP-98, KIP-360).
//!
//! From version 6 on, which only `unstable.api.versions.enable` offers, a producer may ask for transactions without a
//! timeout if `transaction.two.phase.commit.enable` allows them. Like Kafka 4.3, the node refuses to keep a prepared
//! transaction, with `UNSUPPORTED_VERSION` (KIP-939).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_txn::{Initializing, Response, TransactionCoordinatorConfig};
use ottla_wire::ErrorCode;
use ottla_wire::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

const NO_PRODUCER_ID: i64 = -1;
const NO_PRODUCER_EPOCH: i16 = -1;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let has_id = request.producer_id != NO_PRODUCER_ID;
    let has_epoch = request.producer_epoch != NO_PRODUCER_EPOCH;
    if has_id != has_epoch {
        return refused(ErrorCode::InvalidRequest);
    }
    match &request.transactional_id {
        Some(id) => transactional(broker, context.api_version, id, &request).await,
        // An idempotent producer that sends its id gets a new one, too.
        None => idempotent(broker).await,
    }
}

/// Checks the request before it looks for a coordinator.
async fn transactional(
    broker: &Broker,
    api_version: i16,
    transactional_id: &str,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    let config = TransactionCoordinatorConfig::from(&broker.config.keys);
    let initializing = match Initializing::new(&config, api_version, request) {
        Ok(initializing) => initializing,
        Err(error) => return refused(error),
    };
    let answer = broker.transactions.call(transactional_id, move |transactions, now, token| {
        transactions.handle_init_producer_id(now, initializing, token)
    });
    match answer.await {
        Ok(Response::InitProducerId(response)) => response,
        Ok(_) => refused(ErrorCode::UnknownServerError),
        Err(error) => refused(error),
    }
}

async fn idempotent(broker: &Arc<Broker>) -> InitProducerIdResponse {
    match broker.producer_ids.next(&broker.controller, broker.config.node_id).await {
        Ok(producer_id) => {
            InitProducerIdResponse { producer_id, producer_epoch: 0, ..InitProducerIdResponse::default() }
        }
        Err(error) => refused(error),
    }
}

fn refused(error: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: error.number(),
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        ..InitProducerIdResponse::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn request_is_checked_without_coordinator() {
        let request = |id: &'static str| InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 1000,
            ..InitProducerIdRequest::default()
        };
        let two_phase = InitProducerIdRequest { enable_2pc: true, ..request("t") };
        let cases = [
            (false, request("t"), ErrorCode::NotCoordinator),
            (false, request(""), ErrorCode::InvalidRequest),
            (false, InitProducerIdRequest { producer_id: 1, ..request("t") }, ErrorCode::InvalidRequest),
            (
                false,
                InitProducerIdRequest { transaction_timeout_ms: 0, ..request("t") },
                ErrorCode::InvalidTransactionTimeout,
            ),
            (false, two_phase.clone(), ErrorCode::TransactionalIdAuthorizationFailed),
            (true, two_phase.clone(), ErrorCode::NotCoordinator),
            (
                true,
                InitProducerIdRequest { keep_prepared_txn: true, ..two_phase },
                ErrorCode::UnsupportedVersion,
            ),
        ];
        for (is_enabled, request, expected) in cases {
            let rig = Rig::with_config(&format!("transaction.two.phase.commit.enable={is_enabled}\n"));
            let ResponseBody::InitProducerId(response) = rig.ask(ApiKey::InitProducerId, 6, &request).await
            else {
                panic!()
            };
            assert_eq!(ErrorCode::from(response.error_code), expected, "{is_enabled} {request:?}");
            assert_eq!((response.producer_id, response.producer_epoch), (-1, -1));
        }
    }
}
