//! CreateAcls, versions 1 to 3: creates ACLs (KIP-140).

use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse};

use super::forwarding::{UNAVAILABLE, ask};
use super::{RequestError, Started, acls, decode};

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    let request: CreateAclsRequest = decode(body.freeze(), context.api_version)?;
    let result = AclCreationResult {
        error_code: acls::DISABLED,
        error_message: acls::message(),
        ..AclCreationResult::default()
    };
    let disabled = CreateAclsResponse {
        results: vec![result; request.creations.len()],
        ..CreateAclsResponse::default()
    };
    let codes: Vec<_> = request.creations.iter().map(codes).collect();
    acls::start(broker, context, request, codes, disabled, |broker, context, request| async move {
        let unavailable =
            AclCreationResult { error_code: UNAVAILABLE.number(), ..AclCreationResult::default() };
        let results = vec![unavailable; request.creations.len()];
        let decided = ask(&broker, &context, request).await;
        decided.unwrap_or_else(|_| CreateAclsResponse { results, ..CreateAclsResponse::default() })
    })
}

fn codes(acl: &AclCreation) -> [i8; 4] {
    [acl.resource_type, acl.resource_pattern_type, acl.operation, acl.permission_type]
}
