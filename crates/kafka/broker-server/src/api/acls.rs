//! Shared by the APIs for ACLs: without an authorizer they return `SECURITY_DISABLED`, as in Kafka.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::ResponseBody;
use ottla_wire::{ErrorCode, KafkaString};

use super::guard::{Guarded, serve};
use super::{Reply, RequestError, Started};

/// The error without an authorizer.
pub(super) const DISABLED: i16 = ErrorCode::SecurityDisabled.number();

/// The message that goes with [`DISABLED`] in responses to CreateAcls and DeleteAcls.
pub(super) fn message() -> Option<KafkaString> {
    Some("No Authorizer is configured.".into())
}

/// Serves a request, or returns `disabled` without an authorizer. If one of the `codes` is 0, Kafka takes the request
/// for malformed and closes the connection.
pub(super) fn start<R, F>(
    broker: &Arc<Broker>,
    context: RequestContext,
    request: R,
    codes: impl IntoIterator<Item = [i8; 4]>,
    disabled: R::Response,
    handle: impl FnOnce(Arc<Broker>, RequestContext, R) -> F,
) -> Result<Started, RequestError>
where
    R: Guarded,
    F: Future<Output = R::Response> + Send + 'static,
    R::Response: 'static,
    ResponseBody: From<R::Response>,
{
    if codes.into_iter().flatten().any(|code| code == 0) {
        return Err(RequestError::UnknownAclType(context.api_key));
    }
    if broker.access.is_none() {
        return Ok(Started::Done(Reply::message(disabled)));
    }
    Ok(serve(broker, context, request, handle))
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::Message;
    use ottla_wire::api::create_acls::{AclCreation, CreateAclsRequest};
    use ottla_wire::api::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
    use ottla_wire::api::describe_acls::DescribeAclsRequest;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    const ANY: i8 = 1;
    const TOPIC: i8 = 2;

    fn describe_request(operation: i8) -> DescribeAclsRequest {
        DescribeAclsRequest {
            resource_type_filter: TOPIC,
            pattern_type_filter: ANY,
            operation,
            permission_type: ANY,
            ..DescribeAclsRequest::default()
        }
    }

    fn response(api: ApiKey, request: &impl Message) -> ResponseBody {
        let Started::Done(Reply::Message(body)) = Rig::new().start(api, 3, request) else {
            panic!("no immediate response")
        };
        *body
    }

    #[test]
    fn describe_fails_without_authorizer() {
        let ResponseBody::DescribeAcls(body) = response(ApiKey::DescribeAcls, &describe_request(ANY)) else {
            panic!()
        };
        assert_eq!(body.error_code, ErrorCode::SecurityDisabled.number());
        assert_eq!(body.error_message.as_deref(), Some("No Authorizer is configured on the broker"));
    }

    #[test]
    fn changes_fail_without_authorizer() {
        let acl = AclCreation {
            resource_type: TOPIC,
            operation: ANY,
            permission_type: ANY,
            ..AclCreation::default()
        };
        let request = CreateAclsRequest { creations: vec![acl; 2], ..CreateAclsRequest::default() };
        let ResponseBody::CreateAcls(body) = response(ApiKey::CreateAcls, &request) else { panic!() };
        assert_eq!(body.results.iter().map(|result| result.error_code).collect::<Vec<_>>(), [DISABLED; 2]);

        let filter = DeleteAclsFilter {
            resource_type_filter: TOPIC,
            operation: ANY,
            permission_type: ANY,
            ..DeleteAclsFilter::default()
        };
        let request = DeleteAclsRequest { filters: vec![filter; 3], ..DeleteAclsRequest::default() };
        let ResponseBody::DeleteAcls(body) = response(ApiKey::DeleteAcls, &request) else { panic!() };
        let errors: Vec<_> = body.filter_results.iter().map(|result| result.error_code).collect();
        assert_eq!(errors, [DISABLED; 3]);
    }

    #[test]
    fn unknown_operation_closes_connection() {
        let rig = Rig::new();
        let body = bytes::BytesMut::from(&describe_request(0).to_bytes(3).unwrap()[..]);
        let context = rig.context(ApiKey::DescribeAcls, 3);
        let refused = crate::api::start(&rig.broker, context, body);
        assert!(matches!(refused, Err(RequestError::UnknownAclType(ApiKey::DescribeAcls))));
    }
}
