//! Subscriptions and assignments of consumers in a classic group.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_wire::protocol::consumer_assignment::{ConsumerProtocolAssignment, TopicPartition};
use ottla_wire::protocol::consumer_subscription::ConsumerProtocolSubscription;
use ottla_wire::{KafkaString, Message, Uuid};

use super::ClassicGroup;
use crate::cluster::ClusterView;

/// The highest version of subscriptions and assignments.
const VERSION_MAX: i16 = 3;

impl ClassicGroup {
    /// The topics that members subscribe to; none if they are not consumers or a subscription cannot be read.
    pub(crate) fn read_subscribed_topics(&self) -> Option<BTreeSet<KafkaString>> {
        if !self.uses_consumer_protocol() {
            return None;
        }
        let mut all = BTreeSet::new();
        if self.members.is_empty() {
            return Some(all);
        }
        let protocol_name = self.protocol_name.as_deref()?;
        for member in self.members.values() {
            let Some(topics) = subscribed_topics(member.metadata(protocol_name)) else {
                tracing::warn!(group = %self.id, member = %member.id, "subscription cannot be read");
                return None;
            };
            for topic in topics {
                if !all.contains(&topic) {
                    all.insert(topic.detach());
                }
            }
        }
        Some(all)
    }
}

/// Reads the topics of a subscription with version 0. All later versions begin with the same fields, so newer clients work with
/// an older coordinator.
fn subscribed_topics(mut metadata: Bytes) -> Option<Vec<KafkaString>> {
    metadata.try_get_i16().ok()?;
    ConsumerProtocolSubscription::decode_prefix(&mut metadata, 0).ok().map(|subscription| subscription.topics)
}

/// Reads a consumer's subscription. Fields of versions that this release does not know are ignored.
pub(crate) fn read_subscription(metadata: &Bytes) -> Option<ConsumerProtocolSubscription> {
    let mut metadata = Bytes::copy_from_slice(metadata);
    let version = known_version(metadata.try_get_i16().ok()?)?;
    ConsumerProtocolSubscription::decode_prefix(&mut metadata, version).ok()
}

/// Reads the assignment that a leader has computed for a consumer.
pub(crate) fn read_assignment(assignment: &Bytes) -> Option<ConsumerProtocolAssignment> {
    let mut assignment = Bytes::copy_from_slice(assignment);
    let version = known_version(assignment.try_get_i16().ok()?)?;
    ConsumerProtocolAssignment::decode_prefix(&mut assignment, version).ok()
}

/// Encodes an assignment in the version of the consumer's subscription. Deleted topics are left out.
pub(crate) fn write_assignment(
    subscription: &Bytes,
    cluster: &dyn ClusterView,
    partitions: impl Iterator<Item = (Uuid, Vec<i32>)>,
) -> Bytes {
    let version = subscription.clone().try_get_i16().ok().and_then(known_version).unwrap_or(0);
    let topics = partitions.filter_map(|(topic, partitions)| {
        let topic = cluster.topic_by_id(topic)?.name;
        Some(TopicPartition { topic, partitions })
    });
    let message = ConsumerProtocolAssignment {
        assigned_partitions: topics.collect(),
        ..ConsumerProtocolAssignment::default()
    };
    let mut bytes = BytesMut::new();
    bytes.put_i16(version);
    let written = message.encode(version, &mut bytes);
    assert!(written.is_ok(), "names of topics fit an assignment: {written:?}");
    bytes.freeze()
}

/// The version to read a subscription or an assignment with: later ones begin with the fields of the last known one.
fn known_version(version: i16) -> Option<i16> {
    (version >= 0).then(|| version.min(VERSION_MAX))
}
