//! RemoveRaftVoter, version 0: removes a controller from the voters of the quorum (KIP-853).
//!
//! Other nodes forward the request to the quorum leader.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    ask(broker, context, request).await.unwrap_or_else(|_| RemoveRaftVoterResponse {
        error_code: UNAVAILABLE.number(),
        ..RemoveRaftVoterResponse::default()
    })
}
