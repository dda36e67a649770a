//! The client of a mirror's source.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::{
    ConfigResource, ConfigResourceType, ConfigSource, DescribeConfigsOptions, GroupFilter,
};
use ottla_client::{Admin, CallOptions, ClientConfig, ClientError, Purpose, Target};
use ottla_mirror::messages::SourceTopic;
use ottla_mirror::origin::ORIGIN;
use ottla_mirror::topics::{Configuration, SourceValue, configuration};
use ottla_mirror::{Filter, Settings};
use ottla_residency::PLACEMENT;
use ottla_security::{AUDIT_TOPIC, AccessFilter, AccessRule};
use ottla_wire::api::Request;
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

/// The limit of an operation with its retries, after which the mirror reports the error and begins again.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How many topics one DescribeConfigs request names. Each has about 40 values in the response.
const CONFIGS_PER_REQUEST: usize = 500;

/// The client of a source. Its errors are texts for operators.
pub(super) struct Source {
    pub(super) admin: Admin,
    address: String,
    /// Empty before a survey has found it.
    cluster_id: String,
}

impl Source {
    pub(super) fn new(settings: &Settings) -> Result<Self, String> {
        // The system chooses buffers that suit a distant source better than Kafka's default does.
        let defaults = [("client.id", "ottla-mirror"), ("receive.buffer.bytes", "-1")];
        let given = settings.client.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let config =
            ClientConfig::admin(defaults.into_iter().chain(given)).map_err(|error| error.to_string())?;
        let admin = Admin::new(config).with_timeout(TIMEOUT);
        Ok(Self { admin, address: settings.source().to_owned(), cluster_id: settings.cluster_id.clone() })
    }

    /// The metadata of these topics, or of all, with the partitions in order.
    pub(super) async fn metadata(&self, names: Option<Vec<KafkaString>>) -> Result<MetadataResponse, String> {
        let topic = |name| MetadataRequestTopic { name: Some(name), ..MetadataRequestTopic::default() };
        let topics = names.map(|names| names.into_iter().map(topic).collect());
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let options = CallOptions { deadline: Some(Instant::now() + TIMEOUT), ..CallOptions::default() };
        // A broker that has just started knows no brokers and no topics.
        let check = |response: &MetadataResponse| match response.brokers.is_empty() {
            true => ErrorCode::LeaderNotAvailable,
            false => ErrorCode::None,
        };
        let response = self.admin.client().call(&Target::Any, options, |_| request.clone(), check).await;
        let mut response = response.map_err(|error| format!("{} does not respond: {error}", self.address))?;
        if response.brokers.is_empty() {
            return Err(format!("{} has no live brokers", self.address));
        }
        let found = response.cluster_id.as_deref().unwrap_or_default();
        if !self.cluster_id.is_empty() && found != self.cluster_id {
            let (address, expected) = (&self.address, &self.cluster_id);
            return Err(format!(
                "{address} belongs to the cluster {found} instead of {expected}; specify the source \
                 cluster's address with ottla mirror start"
            ));
        }
        response
            .topics
            .iter_mut()
            .for_each(|topic| topic.partitions.sort_by_key(|partition| partition.partition_index));
        Ok(response)
    }

    /// Sends a request to a leader, once. The connection is not the one for metadata, since a fetch waits for records.
    pub(super) async fn ask<R: Request>(
        &self,
        broker: i32,
        request: &R,
        versions: Versions,
    ) -> Result<R::Response, String> {
        let client = self.admin.client();
        let answer = async {
            let connection =
                client.broker_connection(broker, Purpose::Coordinator, Instant::now() + TIMEOUT).await?;
            Ok::<_, ClientError>(connection.call(request, versions, client.config().request_timeout).await?)
        };
        answer.await.map_err(|error| format!("broker {broker} of the source: {error}"))
    }

    /// Sends a request to any broker.
    pub(super) async fn ask_any<R: Request + Clone>(
        &self,
        request: &R,
        versions: Versions,
    ) -> Result<R::Response, String> {
        let options =
            CallOptions { versions, deadline: Some(Instant::now() + TIMEOUT), ..CallOptions::default() };
        let response =
            self.admin.client().call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await;
        response.map_err(|error| format!("{} does not respond: {error}", self.address))
    }

    /// The configurations that these topics must have here. `defaults` are the values that topics inherit here.
    pub(super) async fn configurations(
        &self,
        topics: &[SourceTopic],
        defaults: &BTreeMap<String, String>,
    ) -> BTreeMap<KafkaString, Result<Configuration, ClientError>> {
        self.describe(topics, defaults, &DescribeConfigsOptions::default()).await
    }

    /// Only the keys that belong to the records. The source shows them to every reader.
    pub(super) async fn regions_and_origins(
        &self,
        topics: &[SourceTopic],
    ) -> BTreeMap<KafkaString, Result<Configuration, ClientError>> {
        let keys = [PLACEMENT, ORIGIN];
        let options =
            DescribeConfigsOptions { keys: Some(keys.map(Into::into).into()), ..Default::default() };
        self.describe(topics, &keys.map(|key| (key.to_owned(), String::new())).into(), &options).await
    }

    async fn describe(
        &self,
        topics: &[SourceTopic],
        defaults: &BTreeMap<String, String>,
        options: &DescribeConfigsOptions,
    ) -> BTreeMap<KafkaString, Result<Configuration, ClientError>> {
        let mut configurations = BTreeMap::new();
        for topics in topics.chunks(CONFIGS_PER_REQUEST) {
            let resources: Vec<_> = topics
                .iter()
                .map(|topic| ConfigResource::new(ConfigResourceType::Topic, topic.name.clone()))
                .collect();
            for (resource, entries) in self.admin.describe_configs(&resources, options).await {
                let wanted = entries.map(|entries| {
                    let values = entries.iter().filter_map(|entry| {
                        let is_own = entry.source == ConfigSource::DynamicTopicConfig;
                        Some(SourceValue { key: &entry.name, value: entry.value.as_deref()?, is_own })
                    });
                    configuration(values, defaults)
                });
                configurations.insert(resource.name, wanted);
            }
        }
        configurations
    }

    /// All ACLs; `None` if the source has no authorizer.
    pub(super) async fn acls(&self) -> Result<Option<BTreeSet<AccessRule>>, String> {
        match self.admin.describe_acls(&AccessFilter::default()).await {
            Ok(rules) => Ok(Some(rules)),
            Err(error) if error.code() == ErrorCode::SecurityDisabled => Ok(None),
            Err(error) => Err(format!(
                "cannot read the source cluster's ACLs; grant DESCRIBE on that cluster, or use \
                 --without acls: {error}"
            )),
        }
    }

    /// The selected groups: those with committed offsets, and share groups. Fails unless all brokers answer.
    pub(super) async fn groups(
        &self,
        filter: &Filter,
    ) -> Result<(Vec<KafkaString>, Vec<KafkaString>), String> {
        let failed = |error: &ClientError| format!("cannot list the source cluster's groups: {error}");
        let (groups, errors) =
            self.admin.list_groups(&GroupFilter::default()).await.map_err(|error| failed(&error))?;
        if let Some(error) = errors.first() {
            return Err(failed(error));
        }
        let (mut with_offsets, mut sharing) = (Vec::new(), Vec::new());
        for group in groups.into_iter().filter(|group| filter.selects(&group.group_id)) {
            if group.protocol_type == "share" { &mut sharing } else { &mut with_offsets }
                .push(group.group_id);
        }
        Ok((with_offsets, sharing))
    }
}

/// The topics in the source's metadata that a filter selects.
pub(super) fn selected_topics(metadata: &MetadataResponse, filter: &Filter) -> Vec<SourceTopic> {
    let usable = metadata.topics.iter().filter(|topic| topic.error_code == 0 && !topic.is_internal);
    let topics = usable.filter_map(|topic| {
        // During a reassignment a partition has more replicas.
        let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min()?;
        Some(SourceTopic {
            // Each cluster writes its own audit log.
            name: topic.name.as_ref().filter(|name| filter.selects(name) && **name != AUDIT_TOPIC)?.detach(),
            id: topic.topic_id,
            partitions: i32::try_from(topic.partitions.len()).ok()?,
            replication_factor: i16::try_from(replicas).ok()?,
            leader_epoch: topic.partitions.iter().map(|partition| partition.leader_epoch).max()?,
            configs: None,
        })
    });
    let mut topics: Vec<SourceTopic> = topics.collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    topics
}
