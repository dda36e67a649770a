//! Describes a whole cluster.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{
    ClusterDescription, ConfigResource, ConfigResourceType, DescribeClusterOptions, DescribeConfigsOptions,
};
use ottla_client::{Admin, CallOptions, ClientError, Target};
use ottla_wire::api::describe_cluster::DescribeClusterRequest;
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponseTopic};
use ottla_wire::memory_report::MemoryReport;
use ottla_wire::{ErrorCode, KafkaString, Versions};

use crate::core::health::{ClusterView, DiskSummary, TopicSummary};
use crate::core::incidents::Incidents;
use crate::core::memory::MemoryReports;
use crate::core::partition_health::DegradedPartition;
use crate::core::tiers::Tiers;

/// The topics that Connect and SQL create for themselves.
const OF_SERVERS: [&str; 6] = [
    "connect-configs",
    "connect-offsets",
    "connect-status",
    "connect-configs-java",
    "connect-status-java",
    "default_ksql_processing_log",
];

/// After this time, a broker counts as not answering.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// A client for one description, which does not wait for brokers that hang or for partitions without a leader.
///
/// # Errors
///
/// No broker answers.
pub(crate) async fn survey(admin: &Admin) -> Result<Admin, ClientError> {
    admin.survey(SILENCE_MAX).await
}

/// Sends all requests at the same time. Parts that the user may not describe are missing, and the failures say so.
///
/// # Errors
///
/// No broker answers.
pub(crate) async fn look(admin: &Admin) -> Result<ClusterView, ClientError> {
    let admin = &survey(admin).await?;
    let silent = admin.silent_brokers();
    let (cluster, topics, quorum) = tokio::join!(cluster(admin), topics(admin), admin.describe_quorum());
    let cluster = cluster?;
    let mut failures = Vec::new();
    let mut topics = topics.unwrap_or_else(|error| {
        failures.push(format!("Topics cannot be listed: {error}"));
        Vec::new()
    });
    let brokers: Vec<i32> = cluster
        .nodes
        .iter()
        .filter(|node| !node.is_fenced && !silent.contains(&node.id))
        .map(|node| node.id)
        .collect();
    let mut disks = Vec::new();
    let mut sizes: HashMap<KafkaString, TopicSizes> = HashMap::new();
    let mut incidents = Incidents::default();
    let degraded = topics.iter_mut().filter(|topic| !topic.under_replicated.is_empty()).collect();
    let (memory, (tiers, log_dirs), ()) = tokio::join!(
        Box::pin(memory(admin, &brokers)),
        Tiers::with_incidents(admin, &brokers, &mut incidents),
        Box::pin(
            add_setting(admin, degraded, "min.insync.replicas", |topic, count| topic.min_in_sync = count)
        )
    );
    incidents.memory = memory;
    for (node, directories) in log_dirs {
        let directories = match directories {
            Ok(directories) => directories,
            Err(error) => {
                failures.push(format!("The log directories of node {node} cannot be described: {error}"));
                continue;
            }
        };
        for (path, directory) in directories {
            for (partition, replica) in &directory.replicas {
                sizes.entry(partition.topic.clone()).or_default().add(partition.partition, replica.size);
            }
            disks.push(DiskSummary {
                node,
                path: path.as_str().to_owned(),
                is_online: directory.error == ErrorCode::None,
                bytes: directory.replicas.values().map(|replica| replica.size).sum(),
                volume: directory.total_bytes.zip(directory.usable_bytes),
            });
        }
    }
    let remote_bytes = tiers.remote_bytes();
    for topic in &mut topics {
        topic.remote_bytes = remote_bytes.get(topic.name.as_str()).copied();
        if let Some(known) = sizes.remove(topic.name.as_str()) {
            topic.bytes = Some(known.all);
            topic.sizes = known.largest;
        }
    }
    let tiered = topics.iter_mut().filter(|topic| topic.remote_bytes.is_some()).collect();
    Box::pin(add_setting(admin, tiered, "local.retention.bytes", |topic, bytes: i64| {
        topic.local_retention_bytes = (bytes >= 0).then_some(bytes)
    }))
    .await;
    let quorum = match quorum {
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
            failures.push(format!("The metadata quorum cannot be described: {error}"));
            Ok(None)
        }
        quorum => quorum.map(Some).map_err(|error| error.to_string()),
    };
    Ok(ClusterView { cluster, silent, quorum, topics, disks, tiers, incidents, failures })
}

/// Leaves out the brokers that send no report, such as Apache Kafka's.
async fn memory(admin: &Admin, brokers: &[i32]) -> MemoryReports {
    let reports = brokers.iter().map(|&broker| async move {
        let request = DescribeClusterRequest {
            unknown_tagged_fields: MemoryReport::default().to_fields(),
            ..DescribeClusterRequest::default()
        };
        let response =
            tokio::time::timeout(SILENCE_MAX, admin.client().request(&Target::Broker(broker), request))
                .await
                .ok()?
                .ok()?;
        Some((broker, MemoryReport::within(&response.unknown_tagged_fields)?))
    });
    MemoryReports::new(join_all(reports).await.into_iter().flatten().collect())
}

/// Reads a numeric setting of some topics. Without the right to, the advice does without it.
async fn add_setting<T: std::str::FromStr>(
    admin: &Admin,
    topics: Vec<&mut TopicSummary>,
    key: &'static str,
    set: fn(&mut TopicSummary, T),
) {
    if topics.is_empty() {
        return;
    }
    let resources: Vec<_> = topics
        .iter()
        .map(|topic| ConfigResource::new(ConfigResourceType::Topic, topic.name.as_str()))
        .collect();
    let options =
        DescribeConfigsOptions { keys: Some(vec![key.into()]), ..DescribeConfigsOptions::default() };
    let mut described = admin.describe_configs(&resources, &options).await;
    for (topic, resource) in topics.into_iter().zip(&resources) {
        let entries = described.remove(resource).and_then(Result::ok).unwrap_or_default();
        let entry = entries.iter().find(|entry| entry.name.as_str() == key);
        if let Some(value) = entry.and_then(|entry| entry.value.as_deref()?.parse().ok()) {
            set(topic, value);
        }
    }
}

/// Bytes of a topic's replicas.
#[derive(Default)]
struct TopicSizes {
    all: i64,
    /// The largest replica of each partition.
    largest: Vec<i64>,
}

impl TopicSizes {
    fn add(&mut self, partition: i32, bytes: i64) {
        let index = usize::try_from(partition).unwrap_or_default();
        self.largest.resize(self.largest.len().max(index + 1), 0);
        self.largest[index] = self.largest[index].max(bytes);
        self.all += bytes;
    }
}

async fn cluster(admin: &Admin) -> Result<ClusterDescription, ClientError> {
    let options =
        DescribeClusterOptions { include_fenced_brokers: true, ..DescribeClusterOptions::default() };
    match admin.describe_cluster(options).await {
        // Older brokers do not report fenced ones.
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => {
            admin.describe_cluster(DescribeClusterOptions::default()).await
        }
        answer => answer,
    }
}

async fn topics(admin: &Admin) -> Result<Vec<TopicSummary>, ClientError> {
    let request =
        MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
    // Before version 4 the request itself could create topics.
    let options = CallOptions { versions: Versions::new(4, i16::MAX), ..CallOptions::default() };
    let answer = admin.client().call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await?;
    let mut topics: Vec<TopicSummary> = answer.topics.iter().filter_map(summary).collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(topics)
}

fn summary(topic: &MetadataResponseTopic) -> Option<TopicSummary> {
    let name = topic.name.as_ref()?.as_str();
    let mut summary = TopicSummary {
        id: topic.topic_id.to_string(),
        name: name.to_owned(),
        // Schema registries and other tools use this prefix for their own topics.
        is_internal: topic.is_internal || name.starts_with('_') || OF_SERVERS.contains(&name),
        partitions: topic.partitions.len(),
        replicas: topic.partitions.first().map_or(0, |partition| partition.replica_nodes.len()),
        ..TopicSummary::default()
    };
    for partition in &topic.partitions {
        let degraded = |in_sync: &[i32]| DegradedPartition {
            index: partition.partition_index,
            in_sync: in_sync.len(),
            absent: partition.replica_nodes.iter().copied().filter(|id| !in_sync.contains(id)).collect(),
        };
        if partition.leader_id < 0 {
            summary.leaderless.push(degraded(&[]));
        } else if partition.isr_nodes.len() < partition.replica_nodes.len() {
            summary.under_replicated.push(degraded(&partition.isr_nodes));
        }
        for broker in &partition.replica_nodes {
            *summary.replicas_by_broker.entry(*broker).or_default() += 1;
        }
        summary.missing_brokers.extend_from_slice(&partition.offline_replicas);
    }
    summary.leaderless.sort_by_key(|partition| partition.index);
    summary.under_replicated.sort_by_key(|partition| partition.index);
    summary.missing_brokers.sort_unstable();
    summary.missing_brokers.dedup();
    Some(summary)
}
