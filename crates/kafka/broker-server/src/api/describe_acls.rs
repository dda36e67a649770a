//! DescribeAcls, versions 1 to 3: lists ACLs (KIP-140).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::security::describe_bindings;
use ottla_mirror::bindings::Bindings;
use ottla_security::AccessFilter;
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};

use super::{RequestError, Started, acls, decode};

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    let request: DescribeAclsRequest = decode(body.freeze(), context.api_version)?;
    let codes = [
        request.resource_type_filter,
        request.pattern_type_filter,
        request.operation,
        request.permission_type,
    ];
    let disabled = DescribeAclsResponse {
        error_code: acls::DISABLED,
        error_message: Some("No Authorizer is configured on the broker".into()),
        ..DescribeAclsResponse::default()
    };
    acls::start(broker, context, request, [codes], disabled, |broker, _, request| async move {
        describe(&broker, &request)
    })
}

fn describe(broker: &Broker, request: &DescribeAclsRequest) -> DescribeAclsResponse {
    if Bindings::within(&request.unknown_tagged_fields).is_some() {
        let unknown_tagged_fields = describe_bindings(broker).to_fields().unwrap_or_default();
        return DescribeAclsResponse { unknown_tagged_fields, ..DescribeAclsResponse::default() };
    }

    let filter = match AccessFilter::try_from(request) {
        Ok(filter) => filter,
        Err(error) => {
            return DescribeAclsResponse {
                error_code: ErrorCode::InvalidRequest.number(),
                error_message: Some(error.to_string().into()),
                ..DescribeAclsResponse::default()
            };
        }
    };
    let image = broker.metadata.image();
    let mut resources = BTreeMap::new();
    for rule in image.acls().rules().filter(|rule| filter.fits(rule)) {
        let key = (rule.resource_type.id(), rule.resource_name.clone(), rule.pattern_type.id());
        let acls: &mut Vec<_> = resources.entry(key).or_default();
        acls.push(AclDescription {
            principal: rule.principal.clone(),
            host: rule.host.clone(),
            operation: rule.operation.id(),
            permission_type: rule.permission.id(),
            ..AclDescription::default()
        });
    }
    let resources = resources.into_iter().map(|((resource_type, resource_name, pattern_type), acls)| {
        DescribeAclsResource {
            resource_type,
            resource_name,
            pattern_type,
            acls,
            ..DescribeAclsResource::default()
        }
    });
    DescribeAclsResponse { resources: resources.collect(), ..DescribeAclsResponse::default() }
}
