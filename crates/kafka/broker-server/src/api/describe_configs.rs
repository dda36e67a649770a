//! DescribeConfigs, versions 1 to 4: the configuration of topics, brokers, loggers, groups and subscriptions to client
//! metrics (KIP-133, KIP-226, KIP-569).

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::loggers::{LogLevel, Loggers};
use ottla_broker::request::RequestContext;
use ottla_config::{ConfigEntry, ConfigSynonym, Key, Layers, ServerConfig, Type, Written};
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataImage};
use ottla_controller::topic_name_fault;
use ottla_wire::api::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult, DescribeConfigsSynonym,
};
use ottla_wire::{ErrorCode, KafkaString};

const LOGGER_SOURCE: i8 = 6;
/// Maximum bytes of a response in memory. All configurations of 50,000 topics take less.
const ANSWER_BYTES_MAX: usize = 1 << 30;
/// From this version on, clients can ask for the documentation.
const DOCUMENTATION_VERSION_MIN: i16 = 3;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let is_known =
        |resource: &DescribeConfigsResource| ConfigResourceType::from_id(resource.resource_type).is_some();
    if !request.resources.iter().all(is_known) {
        // Kafka checks ACLs first and fails there on an unknown resource type.
        return refuse_all(&request.resources);
    }
    let describer = Describer {
        image: broker.metadata.image(),
        layers: broker.dynamic_config.layers(),
        config: broker.dynamic_config.current(),
        loggers: Arc::clone(&broker.loggers),
        with_synonyms: request.include_synonyms,
        with_documentation: request.include_documentation && context.api_version >= DOCUMENTATION_VERSION_MIN,
    };
    // Tools ask for all topics at once.
    let describe = move || describer.results(&request.resources);
    let results = tokio::task::spawn_blocking(describe).await.unwrap_or_default();
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

fn refuse_all(resources: &[DescribeConfigsResource]) -> DescribeConfigsResponse {
    let results = resources.iter().map(|resource| DescribeConfigsResult {
        error_code: ErrorCode::InvalidRequest.number(),
        error_message: Some(ErrorCode::InvalidRequest.message().into()),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..DescribeConfigsResult::default()
    });
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

fn refused(resource: &DescribeConfigsResource, refusal: Refusal) -> DescribeConfigsResult {
    let result = DescribeConfigsResult::default();
    DescribeConfigsResult {
        error_code: refusal.error.number(),
        error_message: refusal.message.map(KafkaString::from).or(result.error_message),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..result
    }
}

/// Approximate bytes of an entry in memory.
fn size_of_entry(entry: &DescribeConfigsResourceResult) -> usize {
    let len = |text: &Option<KafkaString>| text.as_ref().map_or(0, |text| text.len());
    let synonyms = entry.synonyms.len() * size_of::<DescribeConfigsSynonym>();
    size_of::<DescribeConfigsResourceResult>() + synonyms + len(&entry.value) + len(&entry.documentation)
}

/// The data that resources are described from.
struct Describer {
    image: Arc<MetadataImage>,
    layers: Arc<Layers>,
    config: Arc<ServerConfig>,
    loggers: Arc<Loggers>,
    with_synonyms: bool,
    with_documentation: bool,
}

/// Why a resource is not described.
struct Refusal {
    error: ErrorCode,
    message: Option<String>,
}

impl Refusal {
    fn invalid(message: impl Into<String>) -> Self {
        Self { error: ErrorCode::InvalidRequest, message: Some(message.into()) }
    }
}

impl Describer {
    /// Describes the resources, up to the maximum size of a response.
    fn results(&self, resources: &[DescribeConfigsResource]) -> Vec<DescribeConfigsResult> {
        let mut bytes = 0;
        let describe = |resource| {
            if bytes > ANSWER_BYTES_MAX {
                let message = "Too many configurations requested at once".to_owned();
                return refused(resource, Refusal::invalid(message));
            }
            let result = self.result(resource);
            bytes += result.configs.iter().map(size_of_entry).sum::<usize>();
            result
        };
        resources.iter().map(describe).collect()
    }

    fn result(&self, resource: &DescribeConfigsResource) -> DescribeConfigsResult {
        let result = DescribeConfigsResult {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            ..DescribeConfigsResult::default()
        };
        // As in Kafka, an empty list means all keys.
        let named = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
        let wanted: Option<BTreeSet<&str>> = named.map(|keys| keys.iter().map(KafkaString::as_str).collect());
        let is_wanted = |name: &str| wanted.as_ref().is_none_or(|wanted| wanted.contains(name));
        match self.entries(resource) {
            Ok(entries) => {
                let configs = entries.into_iter().filter(|entry| is_wanted(&entry.name)).collect();
                DescribeConfigsResult { configs, ..result }
            }
            Err(refusal) => refused(resource, refusal),
        }
    }

    fn entries(
        &self,
        resource: &DescribeConfigsResource,
    ) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
        let name = resource.resource_name.as_str();
        let entries = match ConfigResourceType::from_id(resource.resource_type) {
            Some(ConfigResourceType::Topic) => self.topic(name)?,
            Some(ConfigResourceType::Broker) if name.is_empty() => self.layers.describe_cluster(),
            Some(ConfigResourceType::Broker) => {
                self.check_broker(name, " or empty string,")?;
                self.layers.describe_broker(&self.config)
            }
            Some(ConfigResourceType::BrokerLogger) if name.is_empty() => {
                return Err(Refusal::invalid("Broker id must not be empty"));
            }
            Some(ConfigResourceType::BrokerLogger) => {
                self.check_broker(name, "")?;
                return Ok(self.loggers.levels().into_iter().map(logger).collect());
            }
            Some(ConfigResourceType::ClientMetrics) if name.is_empty() => {
                return Err(Refusal::invalid("Client metrics subscription name must not be empty"));
            }
            Some(ConfigResourceType::ClientMetrics) => {
                self.layers.describe_client_metrics(&self.overrides(ConfigResourceType::ClientMetrics, name))
            }
            Some(ConfigResourceType::Group) if name.is_empty() => {
                return Err(Refusal::invalid("Group name must not be empty"));
            }
            Some(ConfigResourceType::Group) => {
                self.layers.describe_group(&self.config, &self.overrides(ConfigResourceType::Group, name))
            }
            None => return Err(Refusal::invalid(ErrorCode::InvalidRequest.message())),
        };
        Ok(entries.into_iter().map(|entry| self.entry(entry)).collect())
    }

    fn topic(&self, name: &str) -> Result<Vec<ConfigEntry>, Refusal> {
        if let Some(fault) = topic_name_fault(name) {
            return Err(Refusal { error: ErrorCode::InvalidTopicException, message: Some(fault) });
        }
        if self.image.topics().topic_id(name).is_none() {
            return Err(Refusal { error: ErrorCode::UnknownTopicOrPartition, message: None });
        }
        let overrides = self.overrides(ConfigResourceType::Topic, name);
        Ok(self.layers.describe_topic(&self.config, &overrides))
    }

    fn overrides(&self, resource_type: ConfigResourceType, name: &str) -> Written {
        let resource = ConfigResource::new(resource_type, name);
        Written::from_metadata_log(self.image.configs().texts(&resource))
    }

    /// Checks that the resource is this broker: each broker describes only itself.
    fn check_broker(&self, name: &str, or: &str) -> Result<(), Refusal> {
        let id: i32 = name
            .parse()
            .map_err(|_| Refusal::invalid(format!("Broker id must be an integer, but it is: {name}")))?;
        let node_id = self.config.node_id;
        if id == node_id {
            return Ok(());
        }
        Err(Refusal::invalid(format!("Unexpected broker id, expected {node_id}{or} but received {name}")))
    }

    fn entry(&self, entry: ConfigEntry) -> DescribeConfigsResourceResult {
        let synonyms = if self.with_synonyms { entry.synonyms } else { Vec::new() };
        let documentation = entry.documented.filter(|_| self.with_documentation).map(Key::documentation_text);
        DescribeConfigsResourceResult {
            name: KafkaString::from(entry.name),
            value: entry.value.map(KafkaString::from),
            read_only: entry.read_only,
            config_source: entry.source as i8,
            is_sensitive: entry.is_sensitive,
            synonyms: synonyms.into_iter().map(synonym).collect(),
            config_type: entry.value_type.map_or(0, type_id),
            documentation: documentation.map(KafkaString::from),
            ..DescribeConfigsResourceResult::default()
        }
    }
}

fn synonym(synonym: ConfigSynonym) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym {
        name: KafkaString::from(synonym.name),
        value: synonym.value.map(KafkaString::from),
        source: synonym.source as i8,
        ..DescribeConfigsSynonym::default()
    }
}

/// The type's id in responses.
const fn type_id(value_type: Type) -> i8 {
    match value_type {
        Type::Boolean => 1,
        Type::String => 2,
        Type::Int => 3,
        Type::Short => 4,
        Type::Long => 5,
        Type::Double => 6,
        Type::List => 7,
        Type::Class => 8,
        Type::Password => 9,
    }
}

fn logger((name, level): (&str, LogLevel)) -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult {
        name: KafkaString::from(name),
        value: Some(KafkaString::from_static(level.name())),
        config_source: LOGGER_SOURCE,
        ..DescribeConfigsResourceResult::default()
    }
}
