//! CreateAcls, versions 1 to 3: creates ACLs (KIP-140).

use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::security::copy_bindings;
use ottla_mirror::bindings::Bindings;
use ottla_security::{AuditKind, ChangeKind};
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
        if request.creations.is_empty()
            && let Some(bindings) = Bindings::within(&request.unknown_tagged_fields)
        {
            return store(&broker, &context, &bindings).await;
        }

        let unavailable =
            AclCreationResult { error_code: UNAVAILABLE.number(), ..AclCreationResult::default() };
        let results = vec![unavailable; request.creations.len()];
        let decided = ask(&broker, &context, request).await;
        decided.unwrap_or_else(|_| CreateAclsResponse { results, ..CreateAclsResponse::default() })
    })
}

/// Stores the bindings that `ottla restore` sends before its ACLs. The response has their field, or one result with an error.
async fn store(broker: &Broker, context: &RequestContext, bindings: &Bindings) -> CreateAclsResponse {
    let event = context.connection.event(AuditKind::Change(ChangeKind::Update), "CreateAcls");
    let event = event.on("ACL", "the bindings of names to the directory");

    let mut response = CreateAclsResponse::default();
    match copy_bindings(broker, bindings, Some(event)).await {
        Ok(()) => response.unknown_tagged_fields = Bindings::default().to_fields().unwrap_or_default(),
        Err(cause) => response.results.push(AclCreationResult {
            error_code: UNAVAILABLE.number(),
            error_message: Some(cause.into()),
            ..AclCreationResult::default()
        }),
    }
    response
}

fn codes(acl: &AclCreation) -> [i8; 4] {
    [acl.resource_type, acl.resource_pattern_type, acl.operation, acl.permission_type]
}
