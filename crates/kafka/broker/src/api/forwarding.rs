//! Forwards requests to the controller.

use std::sync::atomic::Ordering;

use ottla_controller::Via;
use ottla_quorum::{ClientOrigin, ControllerUnavailable, is_not_controller};
use ottla_wire::ErrorCode;
use ottla_wire::KafkaString;
use ottla_wire::api::{Listener, Request, RequestBody};

use super::RequestContext;
use crate::broker::Broker;

/// The error if the controller does not respond; clients retry after it.
pub(super) const UNAVAILABLE: ErrorCode = ErrorCode::NotController;

/// The controller's response or an error. Like a controller of Kafka's, it does nothing if the client's timeout is not
/// positive.
pub(super) async fn within<R>(
    timeout_ms: i32,
    decided: impl Future<Output = Result<R, ControllerUnavailable>>,
) -> Result<R, ErrorCode> {
    if timeout_ms <= 0 {
        return Err(ErrorCode::RequestTimedOut);
    }
    decided.await.map_err(|_| UNAVAILABLE)
}

/// Forwards a client's request to the active controller. On a controller's listener, only this node's controller is
/// asked.
pub(super) async fn ask<R: Request>(
    broker: &Broker,
    context: &RequestContext,
    request: R,
) -> Result<R::Response, ControllerUnavailable>
where
    RequestBody: From<R>,
{
    let (version, connection, client) = (context.api_version, &context.connection, context.origin());
    if connection.listener == Listener::Broker {
        return broker.controller.ask_for(client, request, version).await;
    }
    let listener = KafkaString::from(connection.endpoint.listener.as_str());
    let answer = broker.controller.ask_here(request.into(), version, context.via(), client, listener).await?;
    if answer.as_ref().is_none_or(is_not_controller) {
        connection.found_no_controller.store(true, Ordering::Release);
    }
    answer.and_then(R::response_in).ok_or(ControllerUnavailable::NoneActive)
}

impl RequestContext {
    /// The client's identity for the controller.
    pub(super) fn origin(&self) -> ClientOrigin {
        ClientOrigin {
            client_id: self.client_id.clone(),
            address: self.connection.client_address.ip(),
            principal: self.connection.principal(),
        }
    }

    /// How a request reaches the controller: through a broker or directly.
    pub(super) fn via(&self) -> Via {
        match self.connection.listener {
            Listener::Controller if !self.connection.is_envelope => Via::Controller,
            Listener::Broker | Listener::Controller => Via::Broker,
        }
    }
}
