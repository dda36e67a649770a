//! Requests about orders.

use std::time::Duration;

use ottla_client::{Admin, CallOptions, Target};
use ottla_forget::Order;
use ottla_forget::messages::{CARRIER_VERSION, ErasureRequest, ErasureResponse, Notes};
use ottla_wire::{ErrorCode, Uuid, Versions};
use tokio::time::Instant;

use crate::ForgetError;

/// How long the controller may take to store an order.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);

/// The id of the order that the SQL server gives for what its queries have derived from the records of another order.
pub fn derived_order_id(Uuid(mut id): Uuid) -> Uuid {
    // The first byte stays, so that the text of the id begins with no dash.
    id[1..].iter_mut().for_each(|byte| *byte = !*byte);
    Uuid(id)
}

/// Checks that the cluster knows orders.
///
/// # Errors
///
/// It does not, or does not answer.
pub async fn check_cluster(admin: &Admin) -> Result<(), ForgetError> {
    let request = ErasureRequest::status(Some(Uuid::from_halves(0, 1)));
    ask(admin, &Target::Any, &request, "", STORE_TIMEOUT).await.map(drop)
}

/// Checks that the controller would store an order.
///
/// # Errors
///
/// With its refusal.
pub async fn check_order(admin: &Admin, order: &Order) -> Result<(), ForgetError> {
    order.check().map_err(ForgetError)?;
    let request = ErasureRequest { action: ErasureRequest::CHECK, order: order.into() };
    ask(admin, &Target::Any, &request, "", STORE_TIMEOUT).await.map(drop)
}

/// Stores an order with the lines for its receipt.
///
/// # Errors
///
/// The controller refuses it, or does not answer. Then the order may be stored nevertheless.
pub async fn store_order(admin: &Admin, order: &Order, notes: &[String]) -> Result<(), ForgetError> {
    let request = ErasureRequest { action: ErasureRequest::STORE, order: order.into() };
    ask(admin, &Target::Any, &request, &notes.join("\n"), STORE_TIMEOUT).await.map(drop)
}

pub(crate) async fn ask(
    admin: &Admin,
    target: &Target,
    request: &ErasureRequest,
    notes: &str,
    limit: Duration,
) -> Result<(ErasureResponse, Notes), ForgetError> {
    let mut carrier = request.wrap().map_err(|error| ForgetError(error.to_string()))?;
    Notes::new([(request.order.id, notes)]).attach(&mut carrier.unknown_tagged_fields);
    let options = CallOptions {
        versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION),
        deadline: Some(Instant::now() + limit),
        request_timeout: Some(limit),
    };
    let code = |carrier: &_| {
        ErasureResponse::within(carrier).map_or(ErrorCode::None, |response| response.error_code.into())
    };
    let answer = admin.client().call(target, options, |_| carrier.clone(), code).await;
    let answer = answer.map_err(|error| ForgetError(error.to_string()))?;
    let Some(response) = ErasureResponse::within(&answer) else {
        let message = "a broker does not know ottla forget, and keeps the records; upgrade all brokers to a release \
         of Ottla that supports it";
        return Err(ForgetError(message.to_owned()));
    };
    if response.error_code != 0 {
        return Err(ForgetError(response.error_message.to_string()));
    }
    Ok((response, Notes::within(&answer.unknown_tagged_fields)))
}
