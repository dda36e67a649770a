//! DescribeClientQuotas, versions 0 and 1: lists quotas of users, client ids and addresses (KIP-546).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    broker.metadata.image().client_quotas().describe(&request)
}
