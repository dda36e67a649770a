//! Dispatch of requests to the methods of the controller.

use ottla_controller::{Controller, MutationClient, Outcome, UpdatedFeatures, Via};
use ottla_record::{Offset, Timestamp};
use ottla_security::Principal;
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};

use super::envelope::ClientOrigin;

/// The outcome of a request, and the `kraft.version` that it raises.
pub(super) struct RequestOutcome {
    pub(super) outcome: Outcome<ResponseBody>,
    pub(super) kraft_version: Option<i16>,
}

/// The first version of a request whose clients understand `THROTTLING_QUOTA_EXCEEDED` (KIP-599).
const fn first_version_with_quota_error(api: ApiKey) -> Option<i16> {
    match api {
        ApiKey::CreateTopics => Some(6),
        ApiKey::DeleteTopics => Some(5),
        ApiKey::CreatePartitions => Some(3),
        _ => None,
    }
}

/// Lets the controller decide a request, and counts changes of topics towards the quota of the client. `None` if
/// controllers do not handle the request.
pub(super) fn decide_for(
    core: &mut Controller,
    now: Timestamp,
    next_offset: Offset,
    request: &RequestBody,
    version: i16,
    via: Via,
    client: &ClientOrigin,
) -> Option<RequestOutcome> {
    let Some(first_version) = first_version_with_quota_error(request.api_key()) else {
        return decide(core, now, next_offset, request, version, via, &client.principal);
    };
    let user = client.principal.name();
    let client_id = client.client_id.as_deref().unwrap_or_default();
    core.begin_mutations(now, &MutationClient { user, client_id, knows_refusal: version >= first_version });
    let mut decided = decide(core, now, next_offset, request, version, via, &client.principal);
    let wait = core.end_mutations();
    if let Some(decided) = &mut decided
        && let Some(throttle_time_ms) = decided.outcome.response.throttle_time_ms_mut()
    {
        *throttle_time_ms = i32::try_from(wait.as_millis()).unwrap_or(i32::MAX);
    }
    decided
}

/// Lets the controller decide a request. `None` if controllers do not handle it.
fn decide(
    core: &mut Controller,
    now: Timestamp,
    next_offset: Offset,
    request: &RequestBody,
    version: i16,
    via: Via,
    principal: &Principal,
) -> Option<RequestOutcome> {
    use RequestBody as Q;
    use ResponseBody as A;
    let outcome = match request {
        Q::CreateTopics(request) => core.handle_create_topics(now, request, via).map(A::CreateTopics),
        Q::DeleteTopics(request) => core.handle_delete_topics(now, request, version).map(A::DeleteTopics),
        Q::CreatePartitions(request) => core.handle_create_partitions(now, request).map(A::CreatePartitions),
        Q::ElectLeaders(request) => core.handle_elect_leaders(now, request).map(A::ElectLeaders),
        Q::AlterConfigs(request) => core.handle_alter_configs(now, request, via).map(A::AlterConfigs),
        Q::IncrementalAlterConfigs(request) => {
            core.handle_incremental_alter_configs(now, request, via).map(A::IncrementalAlterConfigs)
        }
        Q::AlterPartitionReassignments(request) => {
            core.handle_alter_partition_reassignments(now, request).map(A::AlterPartitionReassignments)
        }
        Q::ListPartitionReassignments(request) => {
            core.handle_list_partition_reassignments(now, request).map(A::ListPartitionReassignments)
        }
        Q::AlterPartition(request) => {
            core.handle_alter_partition(now, request, version).map(A::AlterPartition)
        }
        Q::AllocateProducerIds(request) => {
            core.handle_allocate_producer_ids(now, request).map(A::AllocateProducerIds)
        }
        Q::AssignReplicasToDirs(request) => {
            core.handle_assign_replicas_to_dirs(now, request).map(A::AssignReplicasToDirs)
        }
        Q::BrokerRegistration(request) => {
            core.handle_broker_registration(now, request, version, next_offset).map(A::BrokerRegistration)
        }
        Q::BrokerHeartbeat(request) => {
            core.handle_broker_heartbeat(now, request, next_offset).map(A::BrokerHeartbeat)
        }
        Q::ControllerRegistration(request) => {
            core.handle_controller_registration(now, request).map(A::ControllerRegistration)
        }
        Q::CreateAcls(request) => core.handle_create_acls(now, request).map(A::CreateAcls),
        Q::DeleteAcls(request) => core.handle_delete_acls(now, request).map(A::DeleteAcls),
        Q::AlterClientQuotas(request) => {
            core.handle_alter_client_quotas(now, request).map(A::AlterClientQuotas)
        }
        Q::AlterUserScramCredentials(request) => {
            core.handle_alter_user_scram_credentials(now, request).map(A::AlterUserScramCredentials)
        }
        Q::CreateDelegationToken(request) => {
            core.handle_create_delegation_token(now, request, principal).map(A::CreateDelegationToken)
        }
        Q::RenewDelegationToken(request) => {
            core.handle_renew_delegation_token(now, request, principal).map(A::RenewDelegationToken)
        }
        Q::ExpireDelegationToken(request) => {
            core.handle_expire_delegation_token(now, request, principal).map(A::ExpireDelegationToken)
        }
        Q::UnregisterBroker(request) => core.handle_unregister_broker(now, request).map(A::UnregisterBroker),
        Q::UnregisterController(request) => {
            core.handle_unregister_controller(now, request).map(A::UnregisterController)
        }
        Q::UpdateFeatures(request) => {
            let outcome = core.handle_update_features(now, request, version);
            let UpdatedFeatures { kraft_version, .. } = outcome.response;
            let outcome = outcome.map(|updated| A::UpdateFeatures(updated.response));
            return Some(RequestOutcome { outcome, kraft_version });
        }
        _ => return None,
    };
    Some(RequestOutcome { outcome, kraft_version: None })
}
