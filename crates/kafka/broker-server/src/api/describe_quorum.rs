//! DescribeQuorum, versions 0 to 2: the quorum's leader, voters and observers with their log end offsets (KIP-642,
//! KIP-853).
//!
//! Other nodes forward the request to the quorum leader.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let error: ErrorCode = UNAVAILABLE;
    ask(broker, context, request).await.unwrap_or_else(|_| DescribeQuorumResponse {
        error_code: error.number(),
        ..DescribeQuorumResponse::default()
    })
}
