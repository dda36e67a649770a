//! The ACLs that each request needs. Rules for requests about the cluster are here, others in a module for each
//! subject.
//!
//! Some rules refuse a request as a whole. Others remove the refused items from it, and each of them gets an error in
//! the response. If a client asks for all items, those that it may not see are left out.

mod groups;
mod shares;
mod streams;
mod topics;
mod transactions;

use ottla_broker::security::Access;
use ottla_mirror::origin::ORIGIN;
use ottla_residency::PLACEMENT;
use ottla_security::AclOperation::{Alter, AlterConfigs, ClusterAction, Describe, DescribeConfigs, Read};
use ottla_security::ResourceType;
use ottla_wire::api::*;
use ottla_wire::{ErrorCode, KafkaString};

use super::authorized_operations::NOT_ASKED;
use super::guard::{Guard, Guarded, RuleContext};

const TOPIC: i16 = ErrorCode::TopicAuthorizationFailed.number();
const GROUP: i16 = ErrorCode::GroupAuthorizationFailed.number();
const CLUSTER: i16 = ErrorCode::ClusterAuthorizationFailed.number();
const TRANSACTION: i16 = ErrorCode::TransactionalIdAuthorizationFailed.number();

fn text(error: i16) -> Option<KafkaString> {
    Some(KafkaString::from_static(ErrorCode::from(error).message()))
}

/// Requests that need no ACL.
macro_rules! free {
    ($($request:ty),+ $(,)?) => {$(
        impl Guarded for $request {
            fn guard(&mut self, _: &RuleContext<'_>) -> Guard<Self::Response> {
                Guard::Pass
            }
        }
    )+};
}

/// Requests that are refused as a whole without an ACL for the cluster.
macro_rules! of_cluster {
    ($($request:ty: $operation:expr $(, $also:expr)?;)+) => {$(
        impl Guarded for $request {
            fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
                let is_allowed = $(context.access.has_on_cluster($also) ||)? context.access.cluster($operation);
                Guard::pass_if(is_allowed, || Self::Response { error_code: CLUSTER, ..Default::default() })
            }
        }
    )+};
}

/// Requests that are refused as a whole without an ACL for their group.
macro_rules! of_group {
    ($($request:ty: $operation:expr;)+) => {$(
        impl Guarded for $request {
            fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
                let is_allowed = context.access.group($operation, &self.group_id);
                Guard::pass_if(is_allowed, || Self::Response { error_code: GROUP, ..Default::default() })
            }
        }
    )+};
}

free! {
    api_versions::ApiVersionsRequest,
    sasl_handshake::SaslHandshakeRequest,
    sasl_authenticate::SaslAuthenticateRequest,
    get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest,
    push_telemetry::PushTelemetryRequest,
    // The controller lets only owners and renewers change a token.
    renew_delegation_token::RenewDelegationTokenRequest,
    expire_delegation_token::ExpireDelegationTokenRequest,
    // The handler leaves out tokens that the client may not see.
    describe_delegation_token::DescribeDelegationTokenRequest,
}

of_cluster! {
    envelope::EnvelopeRequest: ClusterAction;
    describe_log_dirs::DescribeLogDirsRequest: Describe;
    describe_acls::DescribeAclsRequest: Describe;
    elect_leaders::ElectLeadersRequest: Alter;
    alter_partition_reassignments::AlterPartitionReassignmentsRequest: Alter;
    list_partition_reassignments::ListPartitionReassignmentsRequest: Describe;
    describe_client_quotas::DescribeClientQuotasRequest: DescribeConfigs;
    describe_user_scram_credentials::DescribeUserScramCredentialsRequest: Describe;
    describe_quorum::DescribeQuorumRequest: Describe;
    update_features::UpdateFeaturesRequest: Alter;
    unregister_broker::UnregisterBrokerRequest: Alter;
    unregister_controller::UnregisterControllerRequest: Alter;
    list_config_resources::ListConfigResourcesRequest: DescribeConfigs;
    add_raft_voter::AddRaftVoterRequest: Alter;
    remove_raft_voter::RemoveRaftVoterRequest: Alter;
}

of_group! {
    join_group::JoinGroupRequest: Read;
    heartbeat::HeartbeatRequest: Read;
    leave_group::LeaveGroupRequest: Read;
    sync_group::SyncGroupRequest: Read;
    streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest: Read;
}

/// Sets the authorized operations on the cluster, if the client has asked for them; none if it may not describe the
/// cluster.
fn set_cluster_operations(access: &Access, operations: &mut i32) {
    let name = ResourceType::CLUSTER_NAME;
    if *operations != NOT_ASKED {
        let may_see = access.hides_nothing(Describe, ResourceType::Cluster, name);
        *operations = if may_see { access.operations(ResourceType::Cluster, name) } else { 0 };
    }
}

impl Guarded for create_acls::CreateAclsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let result = create_acls::AclCreationResult {
            error_code: CLUSTER,
            error_message: text(CLUSTER),
            ..Default::default()
        };
        let results = vec![result; self.creations.len()];
        Guard::pass_if(context.access.cluster(Alter), || Self::Response { results, ..Default::default() })
    }
}

impl Guarded for delete_acls::DeleteAclsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let result = delete_acls::DeleteAclsFilterResult {
            error_code: CLUSTER,
            error_message: text(CLUSTER),
            ..Default::default()
        };
        let filter_results = vec![result; self.filters.len()];
        Guard::pass_if(context.access.cluster(Alter), || Self::Response {
            filter_results,
            ..Default::default()
        })
    }
}

const TOPIC_TYPE: i8 = 2;
const GROUP_TYPE: i8 = 32;

/// Every reader of a topic must be able to see its region and its origin, or it could not obey them. They tell no more than the racks and
/// the id in the topic's metadata.
fn operation_to_describe(
    access: &Access,
    resource: &describe_configs::DescribeConfigsResource,
) -> ottla_security::AclOperation {
    let is_open = |key: &KafkaString| [PLACEMENT, ORIGIN].contains(&key.as_str());
    // An empty list means all keys.
    let keys = resource.configuration_keys.as_deref().filter(|keys| !keys.is_empty());
    let is_enough = resource.resource_type == TOPIC_TYPE
        && keys.is_some_and(|keys| keys.iter().all(is_open))
        && access.hides_nothing(Describe, ResourceType::Topic, &resource.resource_name);
    if is_enough { Describe } else { DescribeConfigs }
}

const fn operation_to_alter<R>(_: &Access, _: &R) -> ottla_security::AclOperation {
    AlterConfigs
}

/// Moving the replicas of the audit log needs throttles, and changes none of its records.
fn operation_to_alter_keys(
    access: &Access,
    resource: &incremental_alter_configs::AlterConfigsResource,
) -> ottla_security::AclOperation {
    let is_throttle = resource.resource_type == TOPIC_TYPE
        && access.is_audit_trail(&resource.resource_name)
        && resource.configs.iter().all(|config| config.name.ends_with(".replication.throttled.replicas"));
    if is_throttle && access.has_on_cluster(AlterConfigs) { DescribeConfigs } else { AlterConfigs }
}

/// The error for a client that may not do this operation on the resource's configuration.
fn refusal_of_config(
    access: &Access,
    operation: ottla_security::AclOperation,
    resource_type: i8,
    name: &str,
) -> Option<i16> {
    let (is_allowed, error) = match resource_type {
        TOPIC_TYPE => (access.topic(operation, name), TOPIC),
        GROUP_TYPE => (access.group(operation, name), GROUP),
        _ => (access.cluster(operation), CLUSTER),
    };
    (!is_allowed).then_some(error)
}

/// Removes resources whose configuration the client may not see or change.
macro_rules! of_configs {
    ($($request:ty: $operation:expr, $field:ident: $result:path;)+) => {$(
        impl Guarded for $request {
            fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
                use $result as Refused;
                let mut refused = Vec::new();
                self.resources.retain(|resource| {
                    let (resource_type, name) = (resource.resource_type, &resource.resource_name);
                    let operation = $operation(context.access, resource);
                    let refusal = refusal_of_config(context.access, operation, resource_type, name);
                    refused.extend(refusal.map(|error_code| Refused {
                        error_code,
                        error_message: text(error_code),
                        resource_type,
                        resource_name: name.clone(),
                        ..Default::default()
                    }));
                    refusal.is_none()
                });
                Guard::complete(|response: &mut Self::Response| response.$field.extend(refused))
            }
        }
    )+};
}

of_configs! {
    describe_configs::DescribeConfigsRequest: operation_to_describe, results: describe_configs::DescribeConfigsResult;
    alter_configs::AlterConfigsRequest: operation_to_alter, responses: alter_configs::AlterConfigsResourceResponse;
    incremental_alter_configs::IncrementalAlterConfigsRequest: operation_to_alter_keys,
        responses: incremental_alter_configs::AlterConfigsResourceResponse;
}

impl Guarded for alter_replica_log_dirs::AlterReplicaLogDirsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use alter_replica_log_dirs::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult};
        if context.access.cluster(Alter) {
            return Guard::Pass;
        }
        let partition = |&partition_index: &i32| AlterReplicaLogDirPartitionResult {
            partition_index,
            error_code: CLUSTER,
            ..Default::default()
        };
        let topics = self.dirs.iter().flat_map(|dir| &dir.topics);
        let results = topics.map(|topic| AlterReplicaLogDirTopicResult {
            topic_name: topic.name.clone(),
            partitions: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });
        Guard::Refuse(Self::Response { results: results.collect(), ..Default::default() })
    }
}

impl Guarded for create_delegation_token::CreateDelegationTokenRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let kind = self.owner_principal_type.as_deref().unwrap_or_default();
        let owner = self.owner_principal_name.as_deref().filter(|name| !name.is_empty());
        let is_allowed = !context.access.needs_its_groups()
            && owner.is_none_or(|name| {
                context.access.allows(
                    ottla_security::AclOperation::CreateTokens,
                    ResourceType::User,
                    &format!("{kind}:{name}"),
                )
            });
        Guard::pass_if(is_allowed, || Self::Response {
            error_code: ErrorCode::DelegationTokenAuthorizationFailed.number(),
            ..Default::default()
        })
    }
}

impl Guarded for alter_client_quotas::AlterClientQuotasRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use alter_client_quotas::{ResponseEntityData, ResponseEntryData};
        if context.access.cluster(AlterConfigs) {
            return Guard::Pass;
        }
        let entries = self.entries.iter().map(|entry| ResponseEntryData {
            error_code: CLUSTER,
            error_message: text(CLUSTER),
            entity: entry
                .entity
                .iter()
                .map(|entity| ResponseEntityData {
                    entity_type: entity.entity_type.clone(),
                    entity_name: entity.entity_name.clone(),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        });
        Guard::Refuse(Self::Response { entries: entries.collect(), ..Default::default() })
    }
}

impl Guarded for alter_user_scram_credentials::AlterUserScramCredentialsRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        use alter_user_scram_credentials::AlterUserScramCredentialsResult;
        if context.access.cluster(Alter) {
            return Guard::Pass;
        }
        let deleted = self.deletions.iter().map(|deletion| &deletion.name);
        let users: std::collections::BTreeSet<_> =
            deleted.chain(self.upsertions.iter().map(|upsertion| &upsertion.name)).collect();
        let results = users.into_iter().map(|user| AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: CLUSTER,
            error_message: text(CLUSTER),
            ..Default::default()
        });
        Guard::Refuse(Self::Response { results: results.collect(), ..Default::default() })
    }
}

impl Guarded for describe_cluster::DescribeClusterRequest {
    fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
        let access = context.access.clone();
        Guard::complete(move |response: &mut Self::Response| {
            set_cluster_operations(&access, &mut response.cluster_authorized_operations);
        })
    }
}
