//! Divides a produce request by leader, for the queue of this broker as an [entry](crate::api::entries), and joins the responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
use ottla_broker::partitions::Topic;
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_broker::zones::Part;
use ottla_residency::Region;
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use ottla_wire::{ErrorCode, KafkaString, Message};
use ottla_zones::{Sequence, body_of};
use tokio::sync::oneshot;

use super::append::Appended;
use super::decode::Request;
use super::find::{find_topic, header};
use super::refusal::Refusal;
use super::{ACKS_LEADER, ACKS_NONE, respond};
use crate::api::entries::Entries;
use crate::api::{Started, cost};

/// A partition of the request that a leader gets.
struct Share<'a> {
    /// Its place among the results.
    result: usize,
    topic: &'a Topic,
    index: i32,
    records: Option<Bytes>,
}

/// Also a request for other topics must not overtake those in the queue.
pub(super) fn must_queue(
    broker: &Broker,
    context: &RequestContext,
    request: &Request,
    body: &[u8],
    access: Option<&Access>,
) -> bool {
    let topics = broker.partitions.topics();
    let mut named =
        request.topics.iter().filter_map(|at| find_topic(&topics, context.api_version, at, body, None).ok());
    !context.connection.origin.is_entry()
        && (context.connection.queued_bytes() > 0
            || named.any(|topic| topic.state.settings().crosses_by_store))
        && Refusal::of(request, body, access).is_none()
}

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    request: &Request,
    body: &Bytes,
    access: Option<&Access>,
) -> Started {
    let (topics, image, version) = (broker.partitions.topics(), broker.metadata.image(), context.api_version);
    let (entries, queued) =
        (Entries::of(broker, &context, &image), context.connection.queued.get_or_init(Arc::default));
    let (mut results, mut by_leader) = (Vec::new(), BTreeMap::<i32, Vec<Share<'_>>>::new());
    let (now, mut has_sequences) = (broker.clock.monotonic().as_millis() as i64, false);
    for at in &request.topics {
        let topic = find_topic(&topics, version, at, body, access);
        let name = topic.map_or_else(
            |_| KafkaString::from_bytes_lossy(Bytes::copy_from_slice(&body[at.name.clone()])),
            |topic| topic.state.name.clone(),
        );
        for partition in
            request.partitions[at.partitions.clone()].iter().filter(|partition| !partition.is_superseded)
        {
            let (index, records) =
                (partition.index, partition.records.clone().map(|records| body.slice(records)));
            let sequence = records.as_ref().and_then(|records| Sequence::of(&header(records)?));
            let found = topic.and_then(|topic| Ok((topic, topic.partition(index)?)));
            if let Ok((topic, replica)) = found
                && let Some(leader) = replica
                    .leader_epoch()
                    .map(|_| broker.config.node_id)
                    .or_else(|| entries?.leader_behind(topic.state.id, index))
                && queued.routes.lock().admit(now, (topic.state.id, index), leader, sequence)
            {
                has_sequences |= sequence.is_some();
                by_leader.entry(leader).or_default().push(Share {
                    result: results.len(),
                    topic,
                    index,
                    records,
                });
            }
            // Kafka gives this error, too, if it does not know whether the batch will stay.
            let error = found.map_or_else(|error| error.code(), |_| ErrorCode::NotLeaderOrFollower);
            results.push(Appended::refused(name.clone(), at.id, index, error));
        }
    }
    let (mut parts, mut answers) = (Vec::new(), Vec::new());
    for (leader, shares) in by_leader {
        let (answer, answered) = oneshot::channel();
        parts.push(part(broker, leader, &shares, (request, body), version, answer));
        // A response names a topic as the request does: by its id, or else by its name.
        let key = |Appended { topic, topic_id, response, .. }: &Appended| {
            (*topic_id, if topic_id.is_zero() { topic.clone() } else { KafkaString::EMPTY }, response.index)
        };
        answers.push((
            shares
                .iter()
                .map(|share| (key(&results[share.result]), share.result))
                .collect::<BTreeMap<_, _>>(),
            answered,
        ));
    }
    let has_room = parts.is_empty()
        || broker.partitions.zones.submit(
            &context,
            (request.timeout_ms, request.acks != ACKS_NONE),
            has_sequences,
            parts,
        );
    let (broker, acks) = (Arc::clone(broker), request.acks);
    let reply = Box::pin(async move {
        for (places, answered) in answers {
            for topic in answered.await.into_iter().flat_map(|response| response.responses) {
                for response in topic.partition_responses {
                    if let Some(place) = places.get(&(topic.topic_id, topic.name.clone(), response.index)) {
                        results[*place].response = response;
                    }
                }
            }
        }
        respond::reply(&broker, &context, acks, results)
    });
    if has_room { Started::Waiting(reply) } else { Started::Alone(reply) }
}

fn part(
    broker: &Broker,
    leader: i32,
    shares: &[Share<'_>],
    (request, body): (&Request, &Bytes),
    version: i16,
    answer: oneshot::Sender<ProduceResponse>,
) -> Part {
    let partition = |share: &Share<'_>| PartitionProduceData {
        index: share.index,
        records: share.records.clone(),
        ..PartitionProduceData::default()
    };
    let topic = |shares: &[Share<'_>]| TopicProduceData {
        name: shares[0].topic.state.name.clone(),
        topic_id: shares[0].topic.state.id,
        partition_data: shares.iter().map(partition).collect(),
        ..TopicProduceData::default()
    };
    let forwarded = ProduceRequest {
        transactional_id: request
            .transactional_id
            .clone()
            .map(|id| KafkaString::from_bytes_lossy(body.slice(id))),
        // The entry must learn of a failure, to close the connection.
        acks: if request.acks == ACKS_NONE { ACKS_LEADER } else { request.acks },
        // If the link timed out first, the other requests of the bundle would lose their answers.
        timeout_ms: request.timeout_ms.min(broker.config.keys.replication.replica_socket_timeout_ms / 2),
        topic_data: shares
            .chunk_by(|one, next| one.topic.state.id == next.topic.state.id)
            .map(topic)
            .collect(),
        ..ProduceRequest::default()
    };
    // What was decoded in a version can be encoded in it. Otherwise the leader would not understand the request.
    let mut bytes = BytesMut::new();
    let _ = forwarded.encode(version, &mut bytes);
    let located = Request::locate(&bytes, version).map(|request| request.partitions).unwrap_or_default();
    let image = broker.metadata.peek();
    let may_upload = |share: &Share<'_>| {
        // An object has many topics, and any broker may download all of it.
        let has_all_brokers = |region: &Region| {
            region.is_anywhere()
                || image.cluster().brokers.values().all(|broker| region.allows(broker.rack.as_deref()))
        };
        // Otherwise no broker would download it.
        let has_far_replica = image
            .topics()
            .partition(share.topic.state.id, share.index)
            .is_some_and(|partition| partition.replicas.iter().any(|replica| cost::is_far(broker, *replica)));
        let settings = share.topic.state.settings();
        settings.crosses_by_store
            && has_far_replica
            && settings.region_with_store.as_ref().is_some_and(has_all_brokers)
    };
    let batches = shares
        .iter()
        .zip(located)
        .filter(|(share, _)| may_upload(share))
        .filter_map(|(_, at)| {
            body_of(&bytes, at.records?, broker.config.keys.platform.cross_zone_direct_bytes as usize)
        })
        .collect();
    let partitions = shares.iter().map(|share| (share.topic.state.id, share.index)).collect();
    Part { leader, partitions, body: bytes.freeze(), batches, answer }
}
