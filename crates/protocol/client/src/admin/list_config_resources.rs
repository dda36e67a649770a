//! ListConfigResources (KIP-1142).

use ottla_wire::api::ApiKey;
use ottla_wire::api::list_config_resources::ListConfigResourcesRequest;
use ottla_wire::{ErrorCode, Versions};

use super::Admin;
use super::config_resource::{ConfigResource, ConfigResourceType};
use crate::client::{CallOptions, Target, is_unsupported, unsupported};
use crate::error::{ApiError, ClientError};

impl Admin {
    /// The resources that have a configuration: of these types, or of all if none is named.
    ///
    /// # Errors
    ///
    /// The request failed, or the node only supports version 0, which can only list client metrics.
    pub async fn list_config_resources(
        &self,
        kinds: &[ConfigResourceType],
    ) -> Result<Vec<ConfigResource>, ClientError> {
        let only_metrics = kinds == [ConfigResourceType::ClientMetrics];
        let versions = if only_metrics { Versions::ALL } else { Versions::new(1, i16::MAX) };
        let response = self
            .client
            .call(
                &Target::Any,
                CallOptions { versions, ..self.options() },
                |version| {
                    let mut request = ListConfigResourcesRequest::default();
                    if version > 0 {
                        request.resource_types = kinds.iter().map(|kind| kind.number()).collect();
                    }
                    request
                },
                |response| ErrorCode::from(response.error_code),
            )
            .await;
        let response = response.map_err(|error| match is_unsupported(&error) {
            true => unsupported(ApiKey::ListConfigResources, "filter by resource type"),
            false => error,
        })?;
        ApiError::check(response.error_code, None)?;
        let mut resources = Vec::with_capacity(response.config_resources.len());
        for resource in response.config_resources {
            let Some(kind) = ConfigResourceType::from_number(resource.resource_type) else { continue };
            resources.push(ConfigResource::new(kind, resource.resource_name));
        }
        Ok(resources)
    }
}
