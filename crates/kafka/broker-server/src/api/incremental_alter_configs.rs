//! IncrementalAlterConfigs, versions 0 and 1: sets, deletes, appends to or subtracts from single values (KIP-339), and
//! changes log levels (KIP-412).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_config::{Change, Operation};
use ottla_controller::Via;
use ottla_controller::image::ConfigResourceType;
use ottla_controller::security_tables::TableUpdate;
use ottla_forget::messages::{ErasureRequest, Notes};
use ottla_mirror::messages::MirrorRequest;
use ottla_mirror::restore::AppendRequest;
use ottla_security::AclOperation;
use ottla_wire::KafkaString;
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use ottla_wire::{ErrorCode, api::Listener};

use super::alter_configs::{Request, RequestedChange, Verdict, preprocess_all, reassemble};
use super::forwarding::UNAVAILABLE;
use super::{broker_loggers, erasure, mirror};

const DELETE: i8 = 1;

/// Whether a broker sends the request in its own name.
fn is_of_broker(broker: &Broker, context: &RequestContext) -> bool {
    context.via() == Via::Controller
        && context.access(broker).is_none_or(|access| access.cluster(AclOperation::ClusterAction))
}

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    if let Some(within) = MirrorRequest::within(&request) {
        return mirror::handle(broker, context, request, within).await;
    }
    if let Some(within) = AppendRequest::within(&request) {
        return mirror::append(broker, context, within).await;
    }
    if let Some(within) = ErasureRequest::within(&request) {
        let notes = Notes::within(&request.unknown_tagged_fields);
        return erasure::with_notes(broker, &erasure::handle(broker, context, within, &notes).await);
    }
    if TableUpdate::within(&request).is_some() && is_of_broker(broker, context) {
        // An error for the whole request needs a resource, and tells the broker to ask the next controller.
        let refusal = AlterConfigsResourceResponse { error_code: UNAVAILABLE.number(), ..Default::default() };
        let response =
            super::forwarding::ask(broker, context, request).await.ok().filter(TableUpdate::is_confirmed_by);
        return response.unwrap_or_else(|| IncrementalAlterConfigsResponse {
            responses: vec![refusal],
            ..Default::default()
        });
    }

    let resources = request.resources;
    if context.connection.listener == Listener::Controller {
        return ask_controller(broker, context, resources, request.validate_only).await;
    }
    let requested = resources.iter().map(|resource| {
        (
            resource.resource_type,
            &resource.resource_name,
            resource.configs.iter().map(requested_change).collect(),
        )
    });
    let incremental = Request::Incremental { validate_only: request.validate_only };
    let preprocessed = preprocess_all(broker, &requested.collect::<Vec<_>>(), incremental);
    let rest = resources.into_iter().zip(&preprocessed).filter(|(_, (_, verdict))| verdict.is_none());
    let rest: Vec<_> = rest.map(|(resource, _)| resource).collect();
    let decided = match rest.is_empty() {
        true => IncrementalAlterConfigsResponse::default(),
        false => ask(broker, context, rest, request.validate_only).await,
    };
    let decided = decided.responses.into_iter().map(|response| {
        let error = ErrorCode::from_number(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
        ((response.resource_type, response.resource_name), (error, response.error_message))
    });
    let responses = reassemble(preprocessed, decided.collect()).map(response).collect();
    IncrementalAlterConfigsResponse { responses, ..IncrementalAlterConfigsResponse::default() }
}

/// Handles a request on a controller's listener. The controller decides everything except its own log levels.
async fn ask_controller(
    broker: &Broker,
    context: &RequestContext,
    resources: Vec<AlterConfigsResource>,
    validate_only: bool,
) -> IncrementalAlterConfigsResponse {
    let is_logger = |resource: &AlterConfigsResource| {
        ConfigResourceType::from_id(resource.resource_type) == Some(ConfigResourceType::BrokerLogger)
    };
    let (loggers, others): (Vec<_>, Vec<_>) = resources.into_iter().partition(is_logger);
    let mut answer = ask(broker, context, others, validate_only).await;
    answer.responses.extend(loggers.into_iter().map(|resource| {
        let changes: Vec<_> = resource.configs.iter().map(requested_change).collect();
        let verdict = broker_loggers::alter(broker, &resource.resource_name, &changes, validate_only);
        response(((resource.resource_type, resource.resource_name), verdict))
    }));
    answer
}

fn requested_change(config: &AlterableConfig) -> RequestedChange<'_> {
    let operation = Operation::from_id(config.config_operation).ok_or(config.config_operation);
    let change = operation.map(|operation| Change {
        name: config.name.to_string(),
        operation,
        value: config.value.as_ref().map(KafkaString::to_string),
    });
    RequestedChange {
        name: &config.name,
        value: config.value.as_ref(),
        change,
        needs_value: config.config_operation != DELETE,
    }
}

async fn ask(
    broker: &Broker,
    context: &RequestContext,
    resources: Vec<AlterConfigsResource>,
    validate_only: bool,
) -> IncrementalAlterConfigsResponse {
    let keys = resources.iter().map(|resource| (resource.resource_type, resource.resource_name.clone()));
    let keys: Vec<_> = keys.collect();
    let request = IncrementalAlterConfigsRequest {
        resources,
        validate_only,
        ..IncrementalAlterConfigsRequest::default()
    };
    let decided = super::forwarding::ask(broker, context, request);
    decided.await.unwrap_or_else(|_| {
        let responses = keys.into_iter().map(|key| response((key, (UNAVAILABLE, None))));
        IncrementalAlterConfigsResponse {
            responses: responses.collect(),
            ..IncrementalAlterConfigsResponse::default()
        }
    })
}

fn response(
    ((resource_type, resource_name), (error, error_message)): ((i8, KafkaString), Verdict),
) -> AlterConfigsResourceResponse {
    AlterConfigsResourceResponse {
        error_code: error.number(),
        error_message,
        resource_type,
        resource_name,
        ..AlterConfigsResourceResponse::default()
    }
}
