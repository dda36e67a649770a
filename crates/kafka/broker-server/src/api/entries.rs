//! Entries: replicas in a client's zone that it takes for the leaders of topics with `ottla.cross.zone=store`.
//!
//! An entry serves fetches itself, [queues](super::produce) produce requests, and asks the true leader about offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::partitions::Topic;
use ottla_broker::request::RequestContext;
use ottla_broker::zones::client_of;
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataImage, PartitionRegistration};
use ottla_wire::api::Request;
use ottla_wire::api::delete_records::DeleteRecordsRequest;
use ottla_wire::api::list_offsets::ListOffsetsRequest;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::{ErrorCode, KafkaString, Message, Uuid};
use ottla_zones::{CROSS_ZONE, CROSS_ZONE_DEFAULT, ClientZone, ENTRY_FEATURE, FEATURE, LEVEL_OF_DEFAULT};

/// The entries of one client.
#[derive(Clone, Copy)]
pub(super) struct Entries<'a> {
    zone: ClientZone<'a>,
    image: &'a MetadataImage,
    broker: &'a Broker,
    context: &'a RequestContext,
}

/// Its entries for one topic.
pub(super) struct TopicEntries<'a> {
    entries: Entries<'a>,
    topic: Arc<Topic>,
    /// The level of the feature that an entry must have.
    level: i16,
}

impl<'a> Entries<'a> {
    /// `None` if the client sees true leaders.
    pub(super) fn of(
        broker: &'a Broker,
        context: &'a RequestContext,
        image: &'a MetadataImage,
    ) -> Option<Self> {
        Some(Self { zone: context.zone(broker)?, image, broker, context })
    }

    /// `None` if the client sees the true leaders of this topic.
    pub(super) fn for_topic(self, name: &KafkaString) -> Option<TopicEntries<'a>> {
        let partitions = &self.broker.partitions;
        let topic = Arc::clone(partitions.topics().by_name(name)?);
        if !topic.state.settings().crosses_by_store
            || partitions.zones.needs_leaders(self.context, self.zone, topic.state.id)
        {
            return None;
        }

        let has = |resource, key| self.image.configs().value(&resource, key).is_some();
        let is_for_all = has(ConfigResource::topic(name.clone()), CROSS_ZONE)
            || has(ConfigResource::new(ConfigResourceType::Broker, ""), CROSS_ZONE_DEFAULT);
        Some(TopicEntries { entries: self, topic, level: if is_for_all { 1 } else { LEVEL_OF_DEFAULT } })
    }

    /// The true leader of a partition, if this broker stands in for it.
    pub(super) fn leader_behind(self, topic: Uuid, index: i32) -> Option<i32> {
        self.for_topic(&self.image.topics().topic(topic)?.name)?.leader_behind(index)
    }
}

impl TopicEntries<'_> {
    /// The broker that this one names as the leader of a partition. It does not name itself while it cannot reach the leader, or its
    /// replica is stale, since its metadata may be so, too.
    pub(super) fn entry(&self, index: i32, partition: &PartitionRegistration) -> i32 {
        let broker = self.entries.broker;
        let entry = self.by_metadata(partition);
        let is_unfit = || {
            broker.health.is_unanswered(partition.leader)
                || self.topic.partition(index).is_ok_and(|replica| replica.is_stale())
        };
        if entry == broker.config.node_id && is_unfit() { partition.leader } else { entry }
    }

    /// The true leader of a partition, if this broker stands in for it. A stale replica still forwards requests, since other brokers
    /// name it until it has left the in-sync replicas.
    pub(super) fn leader_behind(&self, index: i32) -> Option<i32> {
        let node_id = self.entries.broker.config.node_id;
        let partition = self.registration(index)?;
        (partition.leader != node_id && self.by_metadata(partition) == node_id).then_some(partition.leader)
    }

    /// Whether this broker would name another one.
    pub(super) fn is_elsewhere(&self, index: i32) -> bool {
        let node_id = self.entries.broker.config.node_id;
        self.registration(index).is_some_and(|partition| self.entry(index, partition) != node_id)
    }

    fn registration(&self, index: i32) -> Option<&PartitionRegistration> {
        self.entries.image.topics().partition(self.topic.state.id, index).map(|partition| &**partition)
    }

    fn by_metadata(&self, partition: &PartitionRegistration) -> i32 {
        let Entries { zone, image, context, .. } = self.entries;
        zone.entry(partition.leader, &partition.isr, |id| {
            let broker = image.cluster().broker(id).filter(|broker| !broker.fenced)?;
            let features = &broker.supported_features;
            let can_forward = features.get(FEATURE).is_some_and(|levels| levels.max >= self.level)
                && (id == partition.leader || features.contains_key(ENTRY_FEATURE))
                && broker.listeners.contains_key(context.connection.endpoint.listener.as_str());
            broker.rack.as_deref().filter(|_| can_forward)
        })
    }
}

/// A request that only leaders answer, for several partitions.
pub(super) trait ForLeaders: Request + Clone {
    /// The partitions that the response refuses since this broker does not lead them.
    fn refused(response: &Self::Response) -> Vec<(KafkaString, i32)>;

    /// The same request for these partitions alone.
    fn only(&self, partitions: &[(KafkaString, i32)]) -> Self;

    /// Replaces the partitions that `other` has.
    fn merge(response: &mut Self::Response, other: Self::Response);
}

macro_rules! for_leaders {
    ($($request:ty: $name:ident, $index:ident;)*) => {$(
        impl ForLeaders for $request {
            fn refused(response: &Self::Response) -> Vec<(KafkaString, i32)> {
                let all = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
                let refused = all.filter(|(_, partition)| partition.error_code == ErrorCode::NotLeaderOrFollower.number());
                refused.map(|(topic, partition)| (topic.$name.clone(), partition.$index)).collect()
            }

            fn only(&self, partitions: &[(KafkaString, i32)]) -> Self {
                let (mut request, wanted) = (self.clone(), partitions.iter().collect::<std::collections::BTreeSet<_>>());
                for topic in &mut request.topics {
                    topic.partitions.retain(|partition| wanted.contains(&(topic.$name.clone(), partition.$index)));
                }
                request.topics.retain(|topic| !topic.partitions.is_empty());
                request
            }

            fn merge(response: &mut Self::Response, other: Self::Response) {
                let mut answers = BTreeMap::new();
                for topic in other.topics {
                    answers.extend(topic.partitions.into_iter().map(|partition| ((topic.$name.clone(), partition.$index), partition)));
                }
                for topic in &mut response.topics {
                    for partition in &mut topic.partitions {
                        if let Some(answer) = answers.remove(&(topic.$name.clone(), partition.$index)) {
                            *partition = answer;
                        }
                    }
                }
            }
        }
    )*};
}

for_leaders! {
    ListOffsetsRequest: name, partition_index;
    OffsetForLeaderEpochRequest: topic, partition;
    DeleteRecordsRequest: name, partition_index;
}

/// Answers by `here`, and asks the true leaders of the partitions for which this broker is the client's entry.
pub(super) async fn with_leaders<R: ForLeaders, F: Future<Output = R::Response>>(
    broker: &Broker,
    context: &RequestContext,
    request: R,
    here: impl FnOnce(R) -> F,
) -> R::Response {
    if context.zone(broker).is_none() {
        return here(request).await;
    }
    let (mut response, image) = (here(request.clone()).await, broker.metadata.image());
    let mut by_leader = BTreeMap::<i32, Vec<_>>::new();
    for (topic, index) in R::refused(&response) {
        let entries = Entries::of(broker, context, &image).zip(image.topics().topic_id(&topic));
        if let Some(leader) = entries.and_then(|(entries, id)| entries.leader_behind(id, index)) {
            by_leader.entry(leader).or_default().push((topic, index));
        }
    }
    let asked: Vec<_> = by_leader
        .iter()
        .map(|(leader, partitions)| {
            ask(broker, context, *leader, request.only(partitions), context.api_version)
        })
        .collect();
    join_all(asked).await.into_iter().flatten().for_each(|other| R::merge(&mut response, other));
    response
}

/// Sends a request to a leader in the name of the client, whose permissions must be checked.
pub(super) async fn ask<R: Request>(
    broker: &Broker,
    context: &RequestContext,
    leader: i32,
    request: R,
    version: i16,
) -> Option<R::Response> {
    let mut body = BytesMut::new();
    request.encode(version, &mut body).ok()?;
    let answer =
        broker.partitions.zones.ask(leader, client_of(context), R::KEY, version, body.freeze()).await?;
    R::Response::decode(answer, version).ok()
}
