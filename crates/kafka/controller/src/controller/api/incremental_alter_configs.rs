//! IncrementalAlterConfigs, API key 44: changes single configuration values (KIP-339). It also carries the requests about mirrors
//! and erasures.

use ottla_config::{Change, Operation};
use ottla_forget::messages::{ErasureRequest, ErasureResponse, Notes};
use ottla_mirror::messages::{MirrorRequest, MirrorResponse};
use ottla_record::Timestamp;
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::alter_configs::{RequestedChanges, ResourceResult};
use crate::controller::error::ApiError;
use crate::controller::{Controller, Via};
use crate::outcome::Outcome;
use crate::security_tables::TableUpdate;

impl Controller {
    /// Changes each valid resource. The response has an error for each of the others. Changes of a broker's log levels
    /// are refused here; the broker processes them itself.
    pub fn handle_incremental_alter_configs(
        &mut self,
        now: Timestamp,
        request: &IncrementalAlterConfigsRequest,
        via: Via,
    ) -> Outcome<IncrementalAlterConfigsResponse> {
        if let Some(mirror) = MirrorRequest::within(request) {
            let malformed =
                |error| Outcome::unchanged(MirrorResponse::error(ErrorCode::InvalidRequest, error));
            return mirror
                .map_or_else(malformed, |request| self.handle_mirror(&request))
                .map(|response| response.wrap());
        }
        if let Some(erasure) = ErasureRequest::within(request) {
            let malformed =
                |error| Outcome::unchanged(ErasureResponse::error(ErrorCode::InvalidRequest, error));
            let notes = Notes::within(&request.unknown_tagged_fields);
            return erasure
                .map_or_else(malformed, |request| self.handle_erasure(now, &request, &notes))
                .map(|response| response.wrap());
        }
        if let Some(update) = TableUpdate::within(request) {
            return update.decide(&self.image);
        }

        let requested = request.resources.iter().map(requested).collect();
        let outcome = self.alter_each(requested, via, request.validate_only);
        outcome.map(|results| IncrementalAlterConfigsResponse {
            responses: results.into_iter().map(response).collect(),
            ..IncrementalAlterConfigsResponse::default()
        })
    }
}

fn requested(resource: &AlterConfigsResource) -> RequestedChanges {
    RequestedChanges {
        resource_type: resource.resource_type,
        name: resource.resource_name.clone(),
        changes: resource.configs.iter().map(change).collect(),
        replaces_all: false,
    }
}

fn change(config: &AlterableConfig) -> Result<Change, ApiError> {
    // Kafka also refuses the whole request for an unknown operation.
    let unknown = ApiError { code: ErrorCode::UnknownServerError, message: None };
    Ok(Change {
        name: config.name.to_string(),
        operation: Operation::from_id(config.config_operation).ok_or(unknown)?,
        value: config.value.as_ref().map(KafkaString::to_string),
    })
}

fn response(result: ResourceResult) -> AlterConfigsResourceResponse {
    AlterConfigsResourceResponse {
        error_code: result.error_code,
        error_message: result.error_message,
        resource_type: result.resource_type,
        resource_name: result.name,
        ..AlterConfigsResourceResponse::default()
    }
}
