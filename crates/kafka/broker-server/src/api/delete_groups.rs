//! DeleteGroups, versions 0 to 3: deletes groups without members, with their offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::Response;
use ottla_wire::api::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::delete_share_group_offsets::delete_states;
use super::share_group_heartbeat;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    // Delete a duplicate group once.
    let groups: BTreeSet<KafkaString> = request.groups_names.into_iter().collect();
    let mut by_partition: BTreeMap<i32, Vec<KafkaString>> = BTreeMap::new();
    let mut results = Vec::new();
    for (group, error) in delete_share_states(broker, groups).await {
        match error {
            None => by_partition.entry(broker.groups.partition_of(&group)).or_default().push(group),
            Some(error) => results.push(failed(group, error)),
        }
    }
    let deleting = by_partition.into_iter().map(|(partition, groups)| delete(broker, partition, groups));
    results.extend(join_all(deleting).await.into_iter().flatten());
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

/// Has the share coordinator delete the state of share groups. If that fails, the group must stay, since otherwise the
/// deletion could not be retried.
async fn delete_share_states(
    broker: &Arc<Broker>,
    groups: BTreeSet<KafkaString>,
) -> Vec<(KafkaString, Option<ErrorCode>)> {
    let are_served = share_group_heartbeat::are_served(broker);
    let deleting = groups.into_iter().map(|group| async move {
        if !are_served {
            return (group, None);
        }
        // Other errors of the group show when it is deleted.
        let results = delete_states(broker, &group, None).await.unwrap_or_default();
        let failure = results.into_iter().map(|(_, error)| error).find(|error| *error != ErrorCode::None);
        (group, failure)
    });
    join_all(deleting).await
}

async fn delete(broker: &Arc<Broker>, partition: i32, groups: Vec<KafkaString>) -> Vec<DeletableGroupResult> {
    let ids = groups.clone();
    let deleting =
        broker.groups.call_partition(partition, move |core, _, token| core.handle_delete_groups(&ids, token));
    let error = match deleting.await {
        Ok(Response::DeleteGroups(results)) => return results,
        Ok(_) => ErrorCode::UnknownServerError,
        Err(error) => error,
    };
    groups.into_iter().map(|group| failed(group, error)).collect()
}

fn failed(group_id: KafkaString, error: ErrorCode) -> DeletableGroupResult {
    DeletableGroupResult { group_id, error_code: error.number(), ..DeletableGroupResult::default() }
}
