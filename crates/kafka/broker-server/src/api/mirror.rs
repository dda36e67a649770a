//! The requests of `ottla mirror`, which come in a tagged field of IncrementalAlterConfigs.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::mirror;
use ottla_broker::request::RequestContext;
use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse};
use ottla_mirror::restore::{AppendRequest, AppendResponse, AppendResult};
use ottla_security::AclOperation;
use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::{DecodeError, ErrorCode};

use super::forwarding::{self, UNAVAILABLE};

/// Answers a request, or forwards its carrier to the controller.
pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    carrier: IncrementalAlterConfigsRequest,
    request: Result<MirrorRequest, DecodeError>,
) -> IncrementalAlterConfigsResponse {
    let request = match request {
        Ok(request) => request,
        Err(error) => return MirrorResponse::error(ErrorCode::InvalidRequest, error).wrap(),
    };
    let (operation, name) = match Action::from_id(request.action) {
        Some(Action::Status) => (AclOperation::Describe, "DESCRIBE"),
        Some(Action::SyncTopics | Action::SyncAcls | Action::SyncRules) => {
            (AclOperation::ClusterAction, "CLUSTER_ACTION")
        }
        // A mirror creates topics, ACLs and users, as only an administrator may.
        _ => (AclOperation::Alter, "ALTER"),
    };
    if context.access(broker).is_some_and(|access| !access.cluster(operation)) {
        let message = format!("this command requires the {name} permission on the cluster");
        return MirrorResponse::error(ErrorCode::ClusterAuthorizationFailed, message).wrap();
    }
    if !mirror::is_for_controller(&request) {
        return mirror::handle(broker, request).await.wrap();
    }
    let decided = forwarding::ask(broker, context, carrier).await;
    decided.unwrap_or_else(|error| MirrorResponse::error(UNAVAILABLE, error).wrap())
}

/// Appends the batches of a restore.
pub(super) async fn append(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: Result<AppendRequest, DecodeError>,
) -> IncrementalAlterConfigsResponse {
    let Ok(request) = request else { return AppendResponse::default().wrap() };
    if context.access(broker).is_some_and(|access| !access.cluster(AclOperation::Alter)) {
        let refusal = AppendResult::error(
            ErrorCode::ClusterAuthorizationFailed,
            "a restore requires the ALTER permission on the cluster",
        );
        return AppendResponse { results: vec![refusal; request.appends.len()] }.wrap();
    }
    mirror::append_restored(broker, request).await.wrap()
}

#[cfg(test)]
mod tests {
    use ottla_broker::security::AUTHORIZER_CLASS;
    use ottla_broker::testing::Rig;
    use ottla_security::AccessRules;
    use ottla_wire::api::{ApiKey, ResponseBody};

    use super::*;
    use crate::testing::Requests;

    #[tokio::test]
    async fn each_action_needs_a_right_on_the_cluster() {
        let rig = Rig::with_config(&format!("authorizer.class.name={AUTHORIZER_CLASS}\n"));
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([]));
        for action in Action::ALL {
            let carrier = MirrorRequest::new(*action, "old").wrap().unwrap();
            let ResponseBody::IncrementalAlterConfigs(carrier) =
                rig.ask(ApiKey::IncrementalAlterConfigs, 1, &carrier).await
            else {
                panic!()
            };
            assert_eq!(
                MirrorResponse::within(&carrier).unwrap().error_code,
                ErrorCode::ClusterAuthorizationFailed.number()
            );
        }
    }
}
