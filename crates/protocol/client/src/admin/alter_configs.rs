//! IncrementalAlterConfigs (KIP-339), and the older AlterConfigs.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use ottla_wire::KafkaString;
use ottla_wire::api::{ApiKey, alter_configs, incremental_alter_configs};

use super::config_resource::{ConfigResource, ConfigResourceType};
use super::{Admin, Results, complete, not_controller, outcome};
use crate::client::Target;
use crate::config::Bootstrap;
use crate::error::ClientError;

/// How a key is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum AlterOperation {
    /// Sets the value.
    Set = 0,
    /// Removes the value, so that the value of the next level applies.
    Delete = 1,
    /// Adds the value to a list.
    Append = 2,
    /// Removes the value from the list.
    Subtract = 3,
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    /// The key.
    pub name: KafkaString,
    /// The kind of change.
    pub operation: AlterOperation,
    /// The value; none for [`AlterOperation::Delete`].
    pub value: Option<KafkaString>,
}

/// How configurations are altered.
#[derive(Debug, Clone, Copy, Default)]
pub struct AlterConfigsOptions {
    /// Only checks whether the change is valid.
    pub validate_only: bool,
}

/// The changes or values for each resource.
type Altered<'a, C> = Vec<(&'a ConfigResource, &'a C)>;

impl Admin {
    /// Changes single keys. Each resource has its own result. The configuration of a single broker is changed at that broker,
    /// unless the client is connected to controllers.
    pub fn incremental_alter_configs<'a>(
        &'a self,
        changes: &'a BTreeMap<ConfigResource, Vec<ConfigChange>>,
        options: AlterConfigsOptions,
    ) -> BoxFuture<'a, Results<ConfigResource, ()>> {
        Box::pin(async move {
            let nodes = by_node(changes, &self.client.config().bootstrap);
            let sent = nodes.iter().map(|(node, resources)| async move {
                let request = incremental(resources, options);
                let response = self
                    .call(&target(*node), request, |response| {
                        not_controller(response.responses.iter().map(|resource| resource.error_code))
                    })
                    .await;
                match response {
                    Err(error) => failed(resources, &error),
                    Ok(response) => {
                        let parts = response.responses.iter().map(|r| {
                            (
                                r.resource_type,
                                &r.resource_name,
                                outcome(r.error_code, r.error_message.as_ref()),
                            )
                        });
                        taken(parts)
                    }
                }
            });
            let results = join_all(sent).await.into_iter().flatten().collect();
            let missing = || missing(ApiKey::IncrementalAlterConfigs);
            complete(results, changes.keys().cloned(), missing)
        })
    }

    /// Replaces the whole configuration of each resource: keys that are not named get the value of the next level.
    ///
    /// Concurrent callers overwrite each other's changes; with [`incremental_alter_configs`](Self::incremental_alter_configs)
    /// they do not.
    pub async fn replace_configs(
        &self,
        configs: &BTreeMap<ConfigResource, BTreeMap<KafkaString, KafkaString>>,
        options: AlterConfigsOptions,
    ) -> Results<ConfigResource, ()> {
        let nodes = by_node(configs, &self.client.config().bootstrap);
        let sent = nodes.iter().map(|(node, resources)| async move {
            let request = replacing(resources, options);
            let response = self
                .call(&target(*node), request, |response| {
                    not_controller(response.responses.iter().map(|resource| resource.error_code))
                })
                .await;
            match response {
                Err(error) => failed(resources, &error),
                Ok(response) => {
                    let parts = response.responses.iter().map(|r| {
                        (r.resource_type, &r.resource_name, outcome(r.error_code, r.error_message.as_ref()))
                    });
                    taken(parts)
                }
            }
        });
        let results = join_all(sent).await.into_iter().flatten().collect();
        complete(results, configs.keys().cloned(), || missing(ApiKey::AlterConfigs))
    }
}

fn by_node<'a, C>(
    changes: &'a BTreeMap<ConfigResource, C>,
    bootstrap: &Bootstrap,
) -> BTreeMap<Option<i32>, Altered<'a, C>> {
    let mut nodes: BTreeMap<Option<i32>, Altered<'a, C>> = BTreeMap::new();
    for (resource, change) in changes {
        // The active controller handles requests for brokers, which need not be among the nodes in its metadata.
        let is_for_controller =
            bootstrap.is_controllers() && resource.resource_type != ConfigResourceType::BrokerLogger;
        let node = if is_for_controller { None } else { resource.node() };
        nodes.entry(node).or_default().push((resource, change));
    }
    nodes
}

fn target(node: Option<i32>) -> Target {
    node.map_or(Target::Any, Target::Broker)
}

fn missing(api: ApiKey) -> ClientError {
    ClientError::Incomplete { api, missing: "a resource".to_owned() }
}

fn failed<C>(resources: &Altered<'_, C>, error: &ClientError) -> Results<ConfigResource, ()> {
    resources.iter().map(|(resource, _)| ((*resource).clone(), Err(error.clone()))).collect()
}

fn taken<'a>(
    parts: impl Iterator<Item = (i8, &'a KafkaString, Result<(), ClientError>)>,
) -> Results<ConfigResource, ()> {
    parts
        .filter_map(|(kind, name, result)| {
            let kind = ConfigResourceType::from_number(kind)?;
            Some((ConfigResource::new(kind, name.clone()), result))
        })
        .collect()
}

fn incremental(
    resources: &Altered<'_, Vec<ConfigChange>>,
    options: AlterConfigsOptions,
) -> incremental_alter_configs::IncrementalAlterConfigsRequest {
    use incremental_alter_configs::{AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest};
    let config = |change: &ConfigChange| AlterableConfig {
        name: change.name.clone(),
        config_operation: change.operation as i8,
        value: change.value.clone(),
        ..AlterableConfig::default()
    };
    let resource = |(resource, changes): &(&ConfigResource, &Vec<ConfigChange>)| AlterConfigsResource {
        resource_type: resource.resource_type.number(),
        resource_name: resource.name.clone(),
        configs: changes.iter().map(config).collect(),
        ..AlterConfigsResource::default()
    };
    IncrementalAlterConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        validate_only: options.validate_only,
        ..IncrementalAlterConfigsRequest::default()
    }
}

fn replacing(
    resources: &Altered<'_, BTreeMap<KafkaString, KafkaString>>,
    options: AlterConfigsOptions,
) -> alter_configs::AlterConfigsRequest {
    use alter_configs::{AlterConfigsRequest, AlterConfigsResource, AlterableConfig};
    let config = |(name, value): (&KafkaString, &KafkaString)| AlterableConfig {
        name: name.clone(),
        value: Some(value.clone()),
        ..AlterableConfig::default()
    };
    let resource =
        |(resource, configs): &(&ConfigResource, &BTreeMap<KafkaString, KafkaString>)| AlterConfigsResource {
            resource_type: resource.resource_type.number(),
            resource_name: resource.name.clone(),
            configs: configs.iter().map(config).collect(),
            ..AlterConfigsResource::default()
        };
    AlterConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        validate_only: options.validate_only,
        ..AlterConfigsRequest::default()
    }
}
