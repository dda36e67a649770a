//! Appends the batches of a produce request.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
use ottla_broker::contracts::{Contracts, Freshness};
use ottla_broker::partitions::{Partition, Partitions, Progress};
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_record::Timestamp;
use ottla_replica::{Acknowledgement, Wait};
use ottla_wire::api::produce::PartitionProduceResponse;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::batch::TopicAppender;
use super::decode::Request;
use super::find::find_topic;
use super::outcome::{Deferred, Outcome};
use super::refusal::Refusal;
use super::verify::Verdict;

/// What appending needs to know besides the request.
pub(super) struct AppendContext<'a> {
    pub(super) broker: &'a Broker,
    /// The node's partitions.
    pub(super) partitions: &'a Partitions,
    /// Version of the request.
    pub(super) version: i16,
    /// Whether the request comes from Kafka's own admin client.
    pub(super) may_write_internal_topics: bool,
    pub(super) now: Timestamp,
    /// The client's permissions; `None` if it may do everything.
    pub(super) access: Option<&'a Access>,
    pub(super) request: &'a RequestContext,
    pub(super) contracts: &'a Contracts,
    pub(super) freshness: &'a Freshness,
}

/// The result for one partition of a request.
#[derive(Debug)]
pub(super) struct Appended {
    /// Name of the topic; empty if the request has an unknown topic id.
    pub(super) topic: KafkaString,
    /// Id of the topic, if the request names topics by id.
    pub(super) topic_id: Uuid,
    /// The partition's response.
    pub(super) response: PartitionProduceResponse,
    /// The partition, and what to wait for until all replicas have the batch; `None` if nothing was appended.
    pub(super) required: Option<(Arc<Partition>, Wait)>,
    /// Whether the log must be flushed before the response.
    pub(super) must_flush: bool,
    /// Whether no other replica was in sync, so that the batch is safe once it is flushed, even if the leader changes.
    pub(super) is_alone: bool,
    /// Whether the batch is safe: flushed without another in-sync replica, or already on all in-sync replicas.
    pub(super) is_safe: bool,
    /// What to announce to the requests that wait for the partition.
    progress: Option<Progress>,
    /// Then nothing is appended yet.
    pub(super) deferred: Option<Box<Deferred>>,
}

impl Appended {
    fn new(topic: KafkaString, topic_id: Uuid, index: i32, outcome: Outcome) -> Self {
        let Outcome { response, required, must_flush, is_alone, is_replicated, progress, deferred } = outcome;
        let (response, is_safe) =
            (PartitionProduceResponse { index, ..response }, is_replicated && !must_flush);
        Self { topic, topic_id, response, required, must_flush, is_alone, is_safe, progress, deferred }
    }

    /// A partition that has nothing in this broker's log to wait for.
    pub(super) fn refused(topic: KafkaString, topic_id: Uuid, index: i32, error: ErrorCode) -> Self {
        Self::new(topic, topic_id, index, Outcome::error(error))
    }

    fn announce(&self) {
        if let (Some((partition, _)), Some(progress)) = (&self.required, &self.progress) {
            partition.announce(progress);
        }
    }

    /// The state of the batch with `acks=all`; `None` after a failure, or if there is nothing to wait for.
    pub(super) fn acknowledgement(&self) -> Option<Acknowledgement> {
        let (partition, wait) = self.required.as_ref().filter(|_| !self.is_safe)?;
        let is_ok = self.response.error_code == ErrorCode::None.number();
        is_ok.then(|| partition.acknowledgement(wait))
    }

    /// Whether replicas still lack the batch. A batch that all have is safe, and is not checked again.
    pub(super) fn is_pending(&mut self) -> bool {
        let acknowledgement = self.acknowledgement();
        self.is_safe |= acknowledgement == Some(Acknowledgement::Done);
        acknowledgement == Some(Acknowledgement::Pending)
    }

    /// Reports a failure, although the batch was appended.
    pub(super) fn fail(&mut self, error: ErrorCode) {
        self.response.error_code = error.number();
    }
}

/// Appends the batches of a request, partition by partition. `verdicts` has the transaction coordinator's decision for
/// each partition; it is empty if no batch needs one.
pub(super) fn append(
    context: &AppendContext<'_>,
    request: &Request,
    body: &mut BytesMut,
    verdicts: &[Verdict],
) -> Vec<Appended> {
    let topics = context.partitions.topics();
    let refusal = Refusal::of(request, body, context.access);
    let mut appended = Vec::with_capacity(request.partitions.len());
    for at in &request.topics {
        let topic = find_topic(&topics, context.version, at, body, context.access);
        let unknown_name;
        let name = match &topic {
            Ok(topic) => &topic.state.name,
            Err(_) => {
                unknown_name = KafkaString::from_bytes_lossy(Bytes::copy_from_slice(&body[at.name.clone()]));
                &unknown_name
            }
        };

        let mut appender = topic.map(|topic| TopicAppender::new(context, request, topic));
        let partitions = at.partitions.clone().zip(&request.partitions[at.partitions.clone()]);
        for (number, partition) in partitions.filter(|(_, partition)| !partition.is_superseded) {
            let outcome = match (&refusal, &mut appender, verdicts.get(number)) {
                (Some(refusal), ..) => Outcome::whole(refusal),
                (None, Err(error), _) => Outcome::error(error.code()),
                (None, Ok(_), Some(Verdict::Refuse(error))) => Outcome::refused(context.version, *error),
                (None, Ok(appender), verdict) => {
                    let guard = match verdict {
                        Some(Verdict::Append(guard)) => *guard,
                        _ => None,
                    };
                    appender.append(number, guard, body)
                }
            };
            appended.push(Appended::new(name.clone(), at.id, partition.index, outcome));
        }
    }
    // After the last append, so that one fetch of a follower finds all batches of the request.
    appended.iter().for_each(Appended::announce);
    appended
}

/// Appends or refuses the batches that have waited for the node's schemas.
pub(super) fn append_deferred(
    context: &AppendContext<'_>,
    request: &Request,
    body: &mut BytesMut,
    appended: &mut [Appended],
) {
    for appended in appended {
        let Some(deferred) = appended.deferred.take() else { continue };
        let outcome = TopicAppender::new(context, request, &deferred.topic).append(
            deferred.number,
            deferred.guard,
            body,
        );
        *appended =
            Appended::new(appended.topic.clone(), appended.topic_id, appended.response.index, outcome);
        appended.announce();
    }
}
