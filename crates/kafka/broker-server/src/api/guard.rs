//! Checks a request against ACLs before it is handled. [`rules`](super::rules) has one rule for each request.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_wire::api::{Request, ResponseBody};

use super::{Reply, Started};

/// What a rule needs besides the request.
pub(super) struct RuleContext<'a> {
    pub(super) broker: &'a Broker,
    pub(super) access: &'a Access,
    pub(super) version: i16,
}

/// Adds the refused parts to a response, or removes what the client may not see.
type Completion<A> = Box<dyn FnOnce(&mut A) + Send>;

/// The result of a rule.
pub(super) enum Guard<A> {
    /// The request is handled.
    Pass,
    /// The allowed part of the request is handled, and this completes the response.
    Complete(Completion<A>),
    /// The request gets this response.
    Refuse(A),
}

impl<A> Guard<A> {
    pub(super) fn complete(completion: impl FnOnce(&mut A) + Send + 'static) -> Self {
        Self::Complete(Box::new(completion))
    }

    /// Refuses the whole request unless `is_allowed`.
    pub(super) fn pass_if(is_allowed: bool, refusal: impl FnOnce() -> A) -> Self {
        if is_allowed { Self::Pass } else { Self::Refuse(refusal()) }
    }
}

/// A request with a rule. The table of APIs accepts only such requests.
pub(super) trait Guarded: Request {
    /// Removes from the request what the client may not do.
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response>;
}

/// Removes items that are not allowed from a list, and returns them.
pub(super) fn take_refused<T>(items: &mut Vec<T>, mut is_allowed: impl FnMut(&T) -> bool) -> Vec<T> {
    items.extract_if(.., |item| !is_allowed(item)).collect()
}

/// Handles the allowed part of a request.
pub(super) fn serve<R, F>(
    broker: &Arc<Broker>,
    context: RequestContext,
    mut request: R,
    handle: impl FnOnce(Arc<Broker>, RequestContext, R) -> F,
) -> Started
where
    R: Guarded,
    F: Future<Output = R::Response> + Send + 'static,
    R::Response: 'static,
    ResponseBody: From<R::Response>,
{
    let guard = match context.access(broker) {
        None => Guard::Pass,
        Some(access) => request.guard(&RuleContext { broker, access: &access, version: context.api_version }),
    };
    let handle = |request| handle(Arc::clone(broker), context, request);
    match guard {
        Guard::Refuse(response) => Started::Done(Reply::message(response)),
        Guard::Pass => {
            let response = handle(request);
            Started::Waiting(Box::pin(async move { Reply::message(response.await) }))
        }
        Guard::Complete(complete) => {
            let response = handle(request);
            Started::Waiting(Box::pin(async move {
                let mut response = response.await;
                complete(&mut response);
                Reply::message(response)
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::security::AUTHORIZER_CLASS;
    use ottla_broker::testing::{Rig, TOPIC};
    use ottla_security::{AccessRule, AccessRules, AclOperation, PatternType, Permission, ResourceType};
    use ottla_wire::ErrorCode;
    use ottla_wire::api::create_acls::{AclCreation, CreateAclsRequest};
    use ottla_wire::api::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
    use ottla_wire::api::find_coordinator::FindCoordinatorRequest;
    use ottla_wire::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
    use ottla_wire::api::{ApiKey, ResponseBody};

    use crate::testing::Requests;

    /// A node whose only ACL allows all users this operation.
    fn allowing(operation: AclOperation, resource_type: ResourceType, name: &str) -> Rig {
        let rig =
            Rig::with_config(&format!("authorizer.class.name={AUTHORIZER_CLASS}\nsuper.users=User:root\n"));
        let rule = AccessRule {
            resource_type,
            pattern_type: PatternType::Literal,
            resource_name: name.into(),
            principal: "User:*".into(),
            host: "*".into(),
            operation,
            permission: Permission::Allow,
        };
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([rule]));
        rig
    }

    fn list_offsets_request(topics: &[&str]) -> ListOffsetsRequest {
        let topic = |name: &&str| ListOffsetsTopic {
            name: (*name).into(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
            ..Default::default()
        };
        ListOffsetsRequest {
            replica_id: -1,
            topics: topics.iter().map(topic).collect(),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn refused_topic_fails_alone() {
        let rig = allowing(AclOperation::Read, ResourceType::Topic, TOPIC);
        rig.create_topic(1);
        let ResponseBody::ListOffsets(response) =
            rig.ask(ApiKey::ListOffsets, 7, &list_offsets_request(&[TOPIC, "other"])).await
        else {
            panic!()
        };
        let errors: Vec<_> = response
            .topics
            .iter()
            .map(|topic| (topic.name.as_str(), topic.partitions[0].error_code))
            .collect();
        // An ACL for Read implies Describe.
        assert_eq!(errors, [(TOPIC, 0), ("other", ErrorCode::TopicAuthorizationFailed.number())]);
    }

    #[tokio::test]
    async fn reader_sees_only_region_and_origin() {
        let is_refused = async |operation, topic: &str, keys: &[&str]| {
            let resource = DescribeConfigsResource {
                resource_type: 2,
                resource_name: topic.into(),
                configuration_keys: Some(keys.iter().map(|&key| key.into()).collect()),
                ..Default::default()
            };
            let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
            let rig = allowing(operation, ResourceType::Topic, TOPIC);
            let ResponseBody::DescribeConfigs(response) = rig.ask(ApiKey::DescribeConfigs, 4, &request).await
            else {
                panic!()
            };
            response.results[0].error_code == ErrorCode::TopicAuthorizationFailed.number()
        };
        assert!(!is_refused(AclOperation::Read, TOPIC, &["ottla.placement", "ottla.origin"]).await);
        assert!(!is_refused(AclOperation::DescribeConfigs, TOPIC, &["ottla.placement"]).await);
        assert!(is_refused(AclOperation::Read, TOPIC, &["ottla.placement", "retention.ms"]).await);
        assert!(is_refused(AclOperation::Read, TOPIC, &[]).await);
        assert!(is_refused(AclOperation::Read, "other", &["ottla.placement"]).await);
    }

    #[tokio::test]
    async fn refused_key_has_error() {
        let rig = allowing(AclOperation::Read, ResourceType::Group, "mine");
        let request = FindCoordinatorRequest { coordinator_keys: vec!["yours".into()], ..Default::default() };
        let ResponseBody::FindCoordinator(response) = rig.ask(ApiKey::FindCoordinator, 4, &request).await
        else {
            panic!()
        };
        assert_eq!(response.coordinators[0].error_code, ErrorCode::GroupAuthorizationFailed.number());
    }

    #[tokio::test]
    async fn create_acls_needs_alter_on_cluster() {
        let rig = allowing(AclOperation::Describe, ResourceType::Cluster, ResourceType::CLUSTER_NAME);
        let creation = AclCreation {
            resource_type: ResourceType::Topic.id(),
            resource_pattern_type: PatternType::Literal.id(),
            operation: AclOperation::Read.id(),
            permission_type: Permission::Allow.id(),
            ..Default::default()
        };
        let request = CreateAclsRequest { creations: vec![creation], ..Default::default() };
        let ResponseBody::CreateAcls(response) = rig.ask(ApiKey::CreateAcls, 3, &request).await else {
            panic!()
        };
        assert_eq!(response.results[0].error_code, ErrorCode::ClusterAuthorizationFailed.number());
    }
}
