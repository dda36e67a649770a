//! The requests of `ottla mirror`, which come in a tagged field of IncrementalAlterConfigs.

use std::sync::Arc;

use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse};
use ottla_security::AclOperation;
use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::{DecodeError, ErrorCode};

use super::RequestContext;
use super::forwarding::{self, UNAVAILABLE};
use crate::broker::Broker;
use crate::mirror;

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
    // A mirror creates topics, ACLs and users, as only an administrator may.
    let (operation, name) = match request.action == Action::Status as i8 {
        true => (AclOperation::Describe, "DESCRIBE"),
        false => (AclOperation::Alter, "ALTER"),
    };
    // Only a node may send an envelope, and it has checked its client or speaks for itself.
    if !context.connection.is_envelope
        && context.access(broker).is_some_and(|access| !access.cluster(operation))
    {
        let message = format!("this command needs {name} on the cluster");
        return MirrorResponse::error(ErrorCode::ClusterAuthorizationFailed, message).wrap();
    }
    if !mirror::is_for_controller(&request) {
        return mirror::handle(broker, request).await.wrap();
    }
    let decided = forwarding::ask(broker, context, carrier).await;
    decided.unwrap_or_else(|error| MirrorResponse::error(UNAVAILABLE, error).wrap())
}
