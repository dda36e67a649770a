//! Share sessions, in which later requests contain only changes.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::api::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use ottla_wire::api::share_fetch::{self, FetchPartition, FetchTopic, ForgottenTopic, ShareFetchRequest};
use ottla_wire::{KafkaString, Uuid};

use super::config::ShareConsumerConfig;

/// A partition and the id of its topic.
pub(super) type TopicIdPartition = (Uuid, i32);
/// Acknowledgements that were sent, by partition.
pub(super) type SentAcknowledgements = BTreeMap<TopicIdPartition, Vec<AcknowledgementBatch>>;

/// The epoch of a request that opens a session.
const FIRST: i32 = 0;
/// The epoch of a request that closes a session. The broker releases the consumer's records.
const LAST: i32 = -1;

/// A session with one broker.
#[derive(Debug, Default)]
pub(super) struct ShareSession {
    epoch: i32,
    /// The partitions in the broker's session.
    partitions: BTreeSet<TopicIdPartition>,
}

impl ShareSession {
    /// Whether the session is open.
    pub(super) fn is_open(&self) -> bool {
        self.epoch != FIRST
    }

    /// Whether the session has partitions that are not in `wanted`.
    pub(super) fn has_others_than(&self, wanted: &BTreeSet<TopicIdPartition>) -> bool {
        !self.partitions.is_subset(wanted)
    }

    /// A request that fetches from these partitions and contains acknowledgements.
    pub(super) fn fetch(
        &mut self,
        config: &ShareConsumerConfig,
        member: &KafkaString,
        wanted: &BTreeSet<TopicIdPartition>,
        mut sent: SentAcknowledgements,
    ) -> ShareFetchRequest {
        let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
        let new = wanted.difference(&self.partitions).copied();
        let listed: BTreeSet<TopicIdPartition> = new.chain(sent.keys().copied()).collect();
        for place in listed {
            let batches = sent.remove(&place).unwrap_or_default().into_iter();
            let batch = |batch: AcknowledgementBatch| share_fetch::AcknowledgementBatch {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                acknowledge_types: batch.acknowledge_types,
                ..share_fetch::AcknowledgementBatch::default()
            };
            topics.entry(place.0).or_default().push(FetchPartition {
                partition_index: place.1,
                acknowledgement_batches: batches.map(batch).collect(),
                ..FetchPartition::default()
            });
        }
        let mut forgotten: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in self.partitions.difference(wanted) {
            forgotten.entry(*topic).or_default().push(*partition);
        }
        self.partitions.clone_from(wanted);
        let topic = |(topic_id, partitions)| FetchTopic { topic_id, partitions, ..FetchTopic::default() };
        let forget =
            |(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..ForgottenTopic::default() };
        ShareFetchRequest {
            group_id: Some(config.group_id.clone()),
            member_id: Some(member.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: i32::try_from(config.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: config.min_bytes,
            max_bytes: config.max_bytes,
            max_records: config.max_poll_records,
            batch_size: config.max_poll_records,
            share_acquire_mode: i8::from(config.is_record_limit_strict),
            topics: topics.into_iter().map(topic).collect(),
            forgotten_topics_data: forgotten.into_iter().map(forget).collect(),
            ..ShareFetchRequest::default()
        }
    }

    /// A request with only acknowledgements.
    pub(super) fn acknowledge(
        &self,
        group: &KafkaString,
        member: &KafkaString,
        sent: SentAcknowledgements,
        renews: bool,
    ) -> ShareAcknowledgeRequest {
        let mut topics: BTreeMap<Uuid, Vec<AcknowledgePartition>> = BTreeMap::new();
        for ((topic, partition_index), acknowledgement_batches) in sent {
            topics.entry(topic).or_default().push(AcknowledgePartition {
                partition_index,
                acknowledgement_batches,
                ..AcknowledgePartition::default()
            });
        }
        let topic =
            |(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions, ..AcknowledgeTopic::default() };
        ShareAcknowledgeRequest {
            group_id: Some(group.clone()),
            member_id: Some(member.clone()),
            share_session_epoch: self.epoch,
            is_renew_ack: renews,
            topics: topics.into_iter().map(topic).collect(),
            ..ShareAcknowledgeRequest::default()
        }
    }

    /// The same, but it closes the session.
    pub(super) fn end(
        &mut self,
        group: &KafkaString,
        member: &KafkaString,
        sent: SentAcknowledgements,
    ) -> ShareAcknowledgeRequest {
        let request = self.acknowledge(group, member, sent, false);
        self.reset();
        ShareAcknowledgeRequest { share_session_epoch: LAST, ..request }
    }

    /// The broker has responded.
    pub(super) fn advance(&mut self) {
        self.epoch = if self.epoch == i32::MAX { FIRST + 1 } else { self.epoch + 1 };
    }

    /// The broker does not know the session or may have missed a request: the next request opens a new one.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}
