//! DescribeConfigs.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use ottla_wire::api::ApiKey;
use ottla_wire::api::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::config_resource::{ConfigResource, ConfigResourceType};
use super::{Admin, Results, complete, outcome};
use crate::client::{CallOptions, Target};
use crate::error::ClientError;

/// Options for describing configurations.
#[derive(Debug, Clone, Default)]
pub struct DescribeConfigsOptions {
    /// Whether to include the values of all levels.
    pub include_synonyms: bool,
    /// Whether to include the documentation of each key.
    pub include_documentation: bool,
    /// Only these keys; `None` for all.
    pub keys: Option<Vec<KafkaString>>,
}

/// The level that a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ConfigSource {
    /// A level that this client does not know.
    Unknown = 0,
    /// Set for the topic.
    DynamicTopicConfig = 1,
    /// Set dynamically for the broker.
    DynamicBrokerConfig = 2,
    /// Set dynamically for all brokers.
    DynamicDefaultBrokerConfig = 3,
    /// From the broker's file.
    StaticBrokerConfig = 4,
    /// The default of the key.
    DefaultConfig = 5,
    /// A log level that was set dynamically.
    DynamicBrokerLoggerConfig = 6,
    /// Set for a subscription to client metrics.
    DynamicClientMetricsConfig = 7,
    /// Set for the group.
    DynamicGroupConfig = 8,
}

impl ConfigSource {
    const ALL: [(Self, &'static str); 9] = [
        (Self::Unknown, "UNKNOWN"),
        (Self::DynamicTopicConfig, "DYNAMIC_TOPIC_CONFIG"),
        (Self::DynamicBrokerConfig, "DYNAMIC_BROKER_CONFIG"),
        (Self::DynamicDefaultBrokerConfig, "DYNAMIC_DEFAULT_BROKER_CONFIG"),
        (Self::StaticBrokerConfig, "STATIC_BROKER_CONFIG"),
        (Self::DefaultConfig, "DEFAULT_CONFIG"),
        (Self::DynamicBrokerLoggerConfig, "DYNAMIC_BROKER_LOGGER_CONFIG"),
        (Self::DynamicClientMetricsConfig, "DYNAMIC_CLIENT_METRICS_CONFIG"),
        (Self::DynamicGroupConfig, "DYNAMIC_GROUP_CONFIG"),
    ];

    pub(super) fn from_number(number: i8) -> Self {
        let found = Self::ALL.into_iter().find(|(source, _)| *source as i8 == number);
        found.map_or(Self::Unknown, |(source, _)| source)
    }

    /// Kafka's name, as tools print it.
    pub const fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }
}

/// A key and its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The key.
    pub name: KafkaString,
    /// The value; `None` if it is null or sensitive.
    pub value: Option<KafkaString>,
    /// Where it comes from.
    pub source: ConfigSource,
    /// Whether it cannot be changed dynamically.
    pub is_read_only: bool,
    /// Whether the value is secret.
    pub is_sensitive: bool,
    /// The values of all levels, the effective one first; empty unless requested.
    pub synonyms: Vec<ConfigSynonym>,
    /// Type of the value: 1 boolean, 2 string, 3 int, 4 short, 5 long, 6 double, 7 list, 8 class, 9 password; 0 if unknown.
    pub config_type: i8,
    /// Documentation of the key, if requested.
    pub documentation: Option<KafkaString>,
}

/// The value of a key at one level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key at that level.
    pub name: KafkaString,
    /// The value.
    pub value: Option<KafkaString>,
    /// The level.
    pub source: ConfigSource,
}

impl Admin {
    /// Describes configurations. Each resource has its own result. The configuration of a single broker is requested from that
    /// broker.
    ///
    /// If the request to one node fails, only the resources that it was asked for get an error.
    pub fn describe_configs<'a>(
        &'a self,
        resources: &'a [ConfigResource],
        options: &'a DescribeConfigsOptions,
    ) -> BoxFuture<'a, Results<ConfigResource, Vec<ConfigEntry>>> {
        Box::pin(async move {
            let mut nodes: BTreeMap<Option<i32>, Vec<&ConfigResource>> = BTreeMap::new();
            for resource in resources {
                nodes.entry(resource.node()).or_default().push(resource);
            }
            let asked = nodes.iter().map(|(node, resources)| self.describe_at(*node, resources, options));
            let results = join_all(asked).await.into_iter().flatten().collect();
            let missing =
                || ClientError::Incomplete { api: ApiKey::DescribeConfigs, missing: "a resource".to_owned() };
            complete(results, resources.iter().cloned(), missing)
        })
    }

    async fn describe_at(
        &self,
        node: Option<i32>,
        resources: &[&ConfigResource],
        options: &DescribeConfigsOptions,
    ) -> Results<ConfigResource, Vec<ConfigEntry>> {
        let target = node.map_or(Target::Any, Target::Broker);
        let request = DescribeConfigsRequest {
            resources: resources.iter().map(|resource| described(resource, options)).collect(),
            include_synonyms: options.include_synonyms,
            include_documentation: options.include_documentation,
            ..DescribeConfigsRequest::default()
        };
        let first = if options.include_documentation { 3 } else { 1 };
        let call = CallOptions { versions: Versions::new(first, i16::MAX), ..self.options() };
        let response = self.client.call(&target, call, |_| request.clone(), |_| ErrorCode::None).await;
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                return resources.iter().map(|resource| ((*resource).clone(), Err(error.clone()))).collect();
            }
        };
        let mut results = Results::new();
        for result in &response.results {
            let Some(kind) = ConfigResourceType::from_number(result.resource_type) else { continue };
            let entries = outcome(result.error_code, result.error_message.as_ref())
                .map(|()| result.configs.iter().map(entry).collect());
            results.insert(ConfigResource::new(kind, result.resource_name.clone()), entries);
        }
        results
    }
}

fn described(resource: &ConfigResource, options: &DescribeConfigsOptions) -> DescribeConfigsResource {
    DescribeConfigsResource {
        resource_type: resource.resource_type.number(),
        resource_name: resource.name.clone(),
        configuration_keys: options.keys.clone(),
        ..DescribeConfigsResource::default()
    }
}

fn entry(config: &DescribeConfigsResourceResult) -> ConfigEntry {
    let synonym = |synonym: &DescribeConfigsSynonym| ConfigSynonym {
        name: synonym.name.clone(),
        value: synonym.value.clone(),
        source: ConfigSource::from_number(synonym.source),
    };
    ConfigEntry {
        name: config.name.clone(),
        value: config.value.clone(),
        source: ConfigSource::from_number(config.config_source),
        is_read_only: config.read_only,
        is_sensitive: config.is_sensitive,
        synonyms: config.synonyms.iter().map(synonym).collect(),
        config_type: config.config_type,
        documentation: config.documentation.clone(),
    }
}
