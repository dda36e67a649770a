//! DescribeClientQuotas, versions 0 and 1: lists quotas of users, client ids and addresses (KIP-546).

use std::sync::Arc;

use ottla_wire::api::describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

use super::RequestContext;
use crate::broker::Broker;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    broker.metadata.image().client_quotas().describe(&request)
}
