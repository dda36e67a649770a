//! AddRaftVoter, versions 0 and 1: makes a controller a voter of the quorum (KIP-853).
//!
//! Other nodes forward the request to the quorum leader.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    ask(broker, context, request).await.unwrap_or_else(|_| AddRaftVoterResponse {
        error_code: UNAVAILABLE.number(),
        ..AddRaftVoterResponse::default()
    })
}
