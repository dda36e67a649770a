//! Metadata, versions 0 to 13: brokers, topics, partitions and their leaders, with the endpoints of the client's
//! listener.
//!
//! A missing topic is created if the client and the configuration allow it. As in Kafka, the response still reports it
//! as unknown, and the client finds it with its next request.
//!
//! Missing: quotas for topic creation.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::auto_create::TopicCreator;
use ottla_broker::partitions::INTERNAL_TOPICS;
use ottla_broker::request::RequestContext;
use ottla_broker::security::ChangeIntent;
use ottla_controller::image::{MetadataImage, PartitionRegistration, TopicImage};
use ottla_controller::topic_name_fault;
use ottla_security::{AuditKind, ChangeKind};
use ottla_wire::api::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
    MetadataResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::timeout;

use super::authorized_operations;
use super::changes::CLIENT_WAIT_MAX;
use super::cluster_view::{ClusterView, VisibleBroker};
use super::entries::{Entries, TopicEntries};

/// From this version on, requests can name topics by id.
const TOPIC_ID_VERSION_MIN: i16 = 12;
/// Up to this version, replicas that clients cannot reach are left out and reported as an error.
const UNAVAILABLE_REPLICAS_VERSION_MAX: i16 = 0;
/// From this version on, there is an error of its own for a leader without the client's listener.
const LISTENER_NOT_FOUND_VERSION_MIN: i16 = 6;
/// From this version on, clients can ask for authorized operations.
const AUTHORIZED_OPERATIONS_VERSION_MIN: i16 = 8;

/// The topics that a request asks for.
enum RequestedTopics {
    All,
    Names(Vec<KafkaString>),
    Ids(Vec<Uuid>),
}

/// The broker creates the topics in its own name, so the controller cannot name the client in their audit events.
async fn create_missing(broker: &Broker, context: &RequestContext, names: &[KafkaString]) {
    let Some(first) = names.iter().find(|name| broker.metadata.peek().topics().topic_id(name).is_none())
    else {
        return;
    };

    // Clients keep asking for a topic that cannot be created, and each intent costs two writes of the metadata.
    let creator = TopicCreator::of(broker);
    if broker.config.keys.company.audit_enable
        && timeout(CLIENT_WAIT_MAX, creator.creatable(names)).await.unwrap_or_default().is_empty()
    {
        return;
    }

    let event = |name: &KafkaString| {
        context.connection.event(AuditKind::Change(ChangeKind::Create), "Metadata").on("TOPIC", name)
    };

    // Without a controller, the topic could not be created either.
    if let Ok(Ok(intent)) = timeout(CLIENT_WAIT_MAX, ChangeIntent::begin(broker, event(first))).await {
        let created = creator.create_for_client(names).await;
        let _ = timeout(CLIENT_WAIT_MAX, intent.finish(created.iter().map(event).collect())).await;
    }
}

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: MetadataRequest,
) -> MetadataResponse {
    let version = context.api_version;
    if is_malformed(&request, version) {
        return refused(&request, ErrorCode::InvalidRequest);
    }
    if has_unnamed_topic(&request) {
        return refused(&request, ErrorCode::UnknownServerError);
    }
    let requested = requested(&request, version);
    // Taken before missing topics are created: as in Kafka, this response still reports them as unknown.
    let image = broker.metadata.image();
    if let RequestedTopics::Names(names) = &requested
        && request.allow_auto_topic_creation
        && broker.dynamic_config.peek().keys.log.auto_create_topics_enable
    {
        Box::pin(create_missing(broker, context, names)).await;
    }
    let listener = context.connection.endpoint.listener.as_str();
    let view = ClusterView { image: &image, listener };
    let builder = TopicBuilder { view, version, entries: Entries::of(broker, context, &image) };
    let mut topics = builder.topics(&requested);
    if version >= AUTHORIZED_OPERATIONS_VERSION_MIN && request.include_topic_authorized_operations {
        for topic in topics.iter_mut().filter(|topic| topic.name.is_some()) {
            topic.topic_authorized_operations = authorized_operations::TOPIC;
        }
    }
    let cluster_authorized_operations = match request.include_cluster_authorized_operations {
        true => authorized_operations::CLUSTER,
        false => authorized_operations::NOT_ASKED,
    };
    MetadataResponse {
        brokers: view.alive_brokers().map(|broker| broker_of(&broker)).collect(),
        cluster_id: Some(broker.cluster_id.clone()),
        controller_id: view.controller_id(broker.config.node_id),
        topics,
        cluster_authorized_operations,
        ..MetadataResponse::default()
    }
}

fn is_malformed(request: &MetadataRequest, version: i16) -> bool {
    let mut topics = request.topics.iter().flatten();
    version < TOPIC_ID_VERSION_MIN && topics.any(|topic| topic.name.is_none() || !topic.topic_id.is_zero())
}

/// Whether a topic has neither name nor id, and no other topic has an id: Kafka fails on that.
fn has_unnamed_topic(request: &MetadataRequest) -> bool {
    let topics = || request.topics.iter().flatten();
    topics().any(|topic| topic.name.is_none()) && topics().all(|topic| topic.topic_id.is_zero())
}

/// The response to a request that is refused as a whole.
fn refused(request: &MetadataRequest, error: ErrorCode) -> MetadataResponse {
    let topics = request.topics.iter().flatten().map(|topic| MetadataResponseTopic {
        error_code: error.number(),
        name: Some(topic.name.clone().unwrap_or_default()),
        topic_id: topic.topic_id,
        ..MetadataResponseTopic::default()
    });
    MetadataResponse { topics: topics.collect(), error_code: error.number(), ..MetadataResponse::default() }
}

fn requested(request: &MetadataRequest, version: i16) -> RequestedTopics {
    let Some(topics) = &request.topics else { return RequestedTopics::All };
    if version == 0 && topics.is_empty() {
        return RequestedTopics::All;
    }
    let ids: BTreeSet<Uuid> = topics.iter().map(|topic| topic.topic_id).filter(|id| !id.is_zero()).collect();
    if !ids.is_empty() {
        return RequestedTopics::Ids(ids.into_iter().collect());
    }
    let mut seen = BTreeSet::new();
    let names = topics.iter().filter_map(|topic| topic.name.clone());
    RequestedTopics::Names(names.filter(|name| seen.insert(name.clone())).collect())
}

fn broker_of(broker: &VisibleBroker<'_>) -> MetadataResponseBroker {
    MetadataResponseBroker {
        node_id: broker.registration.id,
        host: broker.host(),
        port: broker.port(),
        rack: broker.registration.rack.clone(),
        ..MetadataResponseBroker::default()
    }
}

/// Builds the topics of a response.
struct TopicBuilder<'a> {
    view: ClusterView<'a>,
    version: i16,
    entries: Option<Entries<'a>>,
}

impl TopicBuilder<'_> {
    fn topics(&self, requested: &RequestedTopics) -> Vec<MetadataResponseTopic> {
        let image: &MetadataImage = self.view.image;
        match requested {
            RequestedTopics::All => image.topics().iter().map(|topic| self.topic(topic)).collect(),
            RequestedTopics::Names(names) => names
                .iter()
                .map(|name| match image.topics().topic_by_name(name) {
                    Some(topic) => self.topic(topic),
                    None => missing(name),
                })
                .collect(),
            RequestedTopics::Ids(ids) => ids
                .iter()
                .map(|&id| match image.topics().topic(id) {
                    Some(topic) => self.topic(topic),
                    None => MetadataResponseTopic {
                        error_code: ErrorCode::UnknownTopicId.number(),
                        name: None,
                        topic_id: id,
                        ..MetadataResponseTopic::default()
                    },
                })
                .collect(),
        }
    }

    fn topic(&self, topic: &TopicImage) -> MetadataResponseTopic {
        let (partitions, entries) =
            (topic.partitions.iter(), self.entries.and_then(|entries| entries.for_topic(&topic.name)));
        MetadataResponseTopic {
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            is_internal: INTERNAL_TOPICS.contains(&topic.name.as_str()),
            partitions: partitions
                .map(|(&index, partition)| self.partition(index, partition, entries.as_ref()))
                .collect(),
            ..MetadataResponseTopic::default()
        }
    }

    fn partition(
        &self,
        index: i32,
        partition: &PartitionRegistration,
        entries: Option<&TopicEntries<'_>>,
    ) -> MetadataResponsePartition {
        let (replica_nodes, isr_nodes) = (self.nodes(&partition.replicas), self.nodes(&partition.isr));
        let is_incomplete =
            replica_nodes.len() < partition.replicas.len() || isr_nodes.len() < partition.isr.len();
        let (leader_id, error) = match self
            .view
            .leader(partition)
            .map(|leader| entries.map_or(leader, |entries| entries.entry(index, partition)))
        {
            Ok(leader) if is_incomplete => (leader, ErrorCode::ReplicaNotAvailable),
            Ok(leader) => (leader, ErrorCode::None),
            Err(ErrorCode::ListenerNotFound) if self.version < LISTENER_NOT_FOUND_VERSION_MIN => {
                (-1, ErrorCode::LeaderNotAvailable)
            }
            Err(error) => (-1, error),
        };
        MetadataResponsePartition {
            error_code: error.number(),
            partition_index: index,
            leader_id,
            leader_epoch: partition.leader_epoch.0,
            replica_nodes,
            isr_nodes,
            offline_replicas: self.view.offline_replicas(partition),
            ..MetadataResponsePartition::default()
        }
    }

    /// The brokers of a partition, in version 0 only those that clients can reach.
    fn nodes(&self, nodes: &[i32]) -> Vec<i32> {
        let is_shown = |&&node: &&i32| {
            self.version > UNAVAILABLE_REPLICAS_VERSION_MAX || self.view.broker(node).is_some()
        };
        nodes.iter().filter(is_shown).copied().collect()
    }
}

fn missing(name: &KafkaString) -> MetadataResponseTopic {
    let error = match topic_name_fault(name) {
        None => ErrorCode::UnknownTopicOrPartition,
        Some(_) => ErrorCode::InvalidTopicException,
    };
    MetadataResponseTopic {
        error_code: error.number(),
        name: Some(name.clone()),
        is_internal: INTERNAL_TOPICS.contains(&name.as_str()),
        ..MetadataResponseTopic::default()
    }
}
