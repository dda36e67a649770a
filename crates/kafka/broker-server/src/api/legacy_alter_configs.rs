//! AlterConfigs, versions 0 to 2: replaces all values of resources (KIP-133).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_config::{Change, Operation};
use ottla_wire::KafkaString;
use ottla_wire::api::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse, AlterConfigsResponse,
    AlterableConfig,
};
use ottla_wire::{ErrorCode, api::Listener};

use super::alter_configs::{Request, RequestedChange, Verdict, preprocess_all, reassemble};
use super::forwarding::UNAVAILABLE;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let resources = request.resources;
    if context.connection.listener == Listener::Controller {
        return ask(broker, context, resources, request.validate_only).await;
    }
    let requested = resources.iter().map(|resource| {
        (
            resource.resource_type,
            &resource.resource_name,
            resource.configs.iter().map(requested_change).collect(),
        )
    });
    let preprocessed = preprocess_all(broker, &requested.collect::<Vec<_>>(), Request::ReplaceAll);
    let rest = resources.into_iter().zip(&preprocessed).filter(|(_, (_, verdict))| verdict.is_none());
    let rest: Vec<_> = rest.map(|(resource, _)| resource).collect();
    let decided = match rest.is_empty() {
        true => AlterConfigsResponse::default(),
        false => ask(broker, context, rest, request.validate_only).await,
    };
    let decided = decided.responses.into_iter().map(|response| {
        let error = ErrorCode::from_number(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
        ((response.resource_type, response.resource_name), (error, response.error_message))
    });
    let responses = reassemble(preprocessed, decided.collect()).map(response).collect();
    AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }
}

fn requested_change(config: &AlterableConfig) -> RequestedChange<'_> {
    let change = Change {
        name: config.name.to_string(),
        operation: Operation::Set,
        value: config.value.as_ref().map(KafkaString::to_string),
    };
    RequestedChange {
        name: &config.name,
        value: config.value.as_ref(),
        change: Ok(change),
        needs_value: true,
    }
}

async fn ask(
    broker: &Broker,
    context: &RequestContext,
    resources: Vec<AlterConfigsResource>,
    validate_only: bool,
) -> AlterConfigsResponse {
    let keys = resources.iter().map(|resource| (resource.resource_type, resource.resource_name.clone()));
    let keys: Vec<_> = keys.collect();
    let request = AlterConfigsRequest { resources, validate_only, ..AlterConfigsRequest::default() };
    let decided = super::forwarding::ask(broker, context, request);
    decided.await.unwrap_or_else(|_| {
        let responses = keys.into_iter().map(|key| response((key, (UNAVAILABLE, None))));
        AlterConfigsResponse { responses: responses.collect(), ..AlterConfigsResponse::default() }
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
