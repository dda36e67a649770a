//! DeleteAcls, versions 1 to 3: deletes ACLs (KIP-140).

use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse,
};

use super::forwarding::{UNAVAILABLE, ask};
use super::{RequestError, Started, acls, decode};

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    let request: DeleteAclsRequest = decode(body.freeze(), context.api_version)?;
    let result = DeleteAclsFilterResult {
        error_code: acls::DISABLED,
        error_message: acls::message(),
        ..DeleteAclsFilterResult::default()
    };
    let disabled = DeleteAclsResponse {
        filter_results: vec![result; request.filters.len()],
        ..DeleteAclsResponse::default()
    };
    let codes: Vec<_> = request.filters.iter().map(codes).collect();
    acls::start(broker, context, request, codes, disabled, |broker, context, request| async move {
        let unavailable =
            DeleteAclsFilterResult { error_code: UNAVAILABLE.number(), ..DeleteAclsFilterResult::default() };
        let filter_results = vec![unavailable; request.filters.len()];
        let decided = ask(&broker, &context, request).await;
        decided.unwrap_or_else(|_| DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() })
    })
}

fn codes(filter: &DeleteAclsFilter) -> [i8; 4] {
    [filter.resource_type_filter, filter.pattern_type_filter, filter.operation, filter.permission_type]
}
