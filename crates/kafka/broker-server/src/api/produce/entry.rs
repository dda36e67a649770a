//! Divides a produce request by leader, for the queue of this broker as an [entry](crate::api::entries), and joins the responses.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::Broker;
use ottla_broker::partitions::{Topic, Topics};
use ottla_broker::request::RequestContext;
use ottla_broker::security::Access;
use ottla_broker::zones::{Part, Submission};
use ottla_residency::Region;
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use ottla_wire::{ErrorCode, KafkaString, Message, Uuid};
use ottla_zones::{Direct, Offer, Sequence, body_of};
use tokio::sync::oneshot;

use super::append::Appended;
use super::decode::{LocatedTopic, Request};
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
            || keeps_client(broker, context, request)
            || named.any(|topic| topic.state.settings().crosses_by_store))
        && Refusal::of(request, body, access).is_none()
        && !skips_queue(broker, context, request, body)
}

/// Whether this broker goes on forwarding batches without sequences, although it may be the client's entry no longer. A producer with
/// `acks=0` would lose the refused ones. A node that stops closes the connection, after which the producer repeats all in their order.
fn keeps_client(broker: &Broker, context: &RequestContext, request: &Request) -> bool {
    (request.acks == ACKS_NONE || broker.partitions.zones.is_stopping())
        && context.connection.queued.get().is_some()
        && context.zone(broker).is_some()
}

fn skips_queue(broker: &Broker, context: &RequestContext, request: &Request, body: &[u8]) -> bool {
    let cause = if is_redirected(broker, context, request, body) {
        Direct::Stalled
    } else if is_misplaced_at_leader(broker, context, request, body) {
        Direct::Handover
    } else {
        return false;
    };

    let bytes = request.partitions.iter().flat_map(|partition| &partition.records).map(Range::len).sum();
    broker.partitions.zones.skip_queue(context, cause, bytes)
}

/// The ids of the request's topics that have `ottla.cross.zone=store`.
fn store_topics(
    broker: &Broker,
    context: &RequestContext,
    request: &Request,
    body: &[u8],
    access: Option<&Access>,
) -> Vec<Uuid> {
    let topics = broker.partitions.topics();
    let named =
        request.topics.iter().flat_map(|at| find_topic(&topics, context.api_version, at, body, access));
    named.filter(|topic| topic.state.settings().crosses_by_store).map(|topic| topic.state.id).collect()
}

/// Whether it is from an idempotent producer that was [sent to the leaders](redirect).
fn is_redirected(broker: &Broker, context: &RequestContext, request: &Request, body: &[u8]) -> bool {
    let Some(zone) = context.zone(broker) else { return false };
    let mut headers = request.partitions.iter().map(|partition| header(&body[partition.records.clone()?]));
    if !headers.all(|header| header.is_some_and(|header| header.has_producer_id())) {
        return false;
    }

    let topics = store_topics(broker, context, request, body, None);
    !topics.is_empty() && topics.iter().all(|id| broker.partitions.zones.needs_leaders(context, zone, *id))
}

/// Has all brokers name the true leaders to a producer that is too fast for the forwarding. This broker then refuses its next batches
/// once, which only an idempotent producer is sure to repeat in their order.
fn redirect(broker: &Arc<Broker>, context: &RequestContext, topics: Vec<Uuid>) {
    let broker = Arc::clone(broker);
    let context = context.clone();
    let topics: Vec<_> = topics.into_iter().map(|id| (id, false)).collect();

    tokio::spawn(async move {
        if let Some(zone) = context.zone(&broker) {
            broker.partitions.zones.announce_leader_client(&broker, &context, zone, &topics).await;
        }
    });
}

/// A producer without idempotence may move from the leader to its entry at any time, and its next batches would overtake even one that
/// only waits for a bundle. So the leader appends its batches at once.
fn is_misplaced_at_leader(broker: &Broker, context: &RequestContext, request: &Request, body: &[u8]) -> bool {
    let image = broker.metadata.peek();
    let Some(entries) = Entries::of(broker, context, &image) else { return false };
    let topics = broker.partitions.topics();

    let is_misplaced = |at: &LocatedTopic| {
        let Ok(topic) = find_topic(&topics, context.api_version, at, body, None) else { return false };
        let Some(entries) = entries.for_topic(&topic.state.name) else { return false };
        request.partitions[at.partitions.clone()].iter().all(|partition| {
            let header = partition.records.clone().and_then(|records| header(&body[records]));
            header.is_some_and(|header| !header.has_producer_id())
                && topic.partition(partition.index).is_ok_and(|replica| replica.leader_epoch().is_some())
                && entries.is_elsewhere(partition.index)
        })
    };
    request.topics.iter().all(is_misplaced)
}

/// A request, divided by leader.
#[derive(Default)]
struct Divided<'a> {
    /// For each partition a refusal, until the leader's response replaces it.
    results: Vec<Appended>,
    /// A batch without sequences is a part of its own, which its place among the results sets apart, so that it can move alone.
    by_leader: BTreeMap<(i32, Option<usize>), Vec<Share<'a>>>,
    /// Whether a batch follows earlier ones to a former leader.
    has_detour: bool,
    has_sequences: bool,
    is_misplaced: bool,
    /// Of the batches for leaders.
    oldest_timestamp: Option<i64>,
}

fn divide<'a>(
    broker: &Broker,
    context: &RequestContext,
    topics: &'a Topics,
    (request, body): (&Request, &Bytes),
    access: Option<&Access>,
) -> Divided<'a> {
    let image = broker.metadata.image();
    let entries = Entries::of(broker, context, &image);
    let is_kept = keeps_client(broker, context, request);
    let queued = context.connection.queued.get_or_init(Arc::default);
    let now = broker.clock.monotonic().as_millis() as i64;
    let mut divided = Divided::default();

    for at in &request.topics {
        let topic = find_topic(topics, context.api_version, at, body, access);
        let name = topic.map_or_else(
            |_| KafkaString::from_bytes_lossy(Bytes::copy_from_slice(&body[at.name.clone()])),
            |topic| topic.state.name.clone(),
        );
        let entries = entries.filter(|_| topic.is_ok()).and_then(|entries| entries.for_topic(&name));

        for partition in
            request.partitions[at.partitions.clone()].iter().filter(|partition| !partition.is_superseded)
        {
            let index = partition.index;
            let result = divided.results.len();
            let found = topic.and_then(|topic| Ok((topic, topic.partition(index)?)));
            // Kafka gives this error, too, if it does not know whether the batch will stay.
            let error = found.map_or_else(|error| error.code(), |_| ErrorCode::NotLeaderOrFollower);
            divided.results.push(Appended::refused(name.clone(), at.id, index, error));
            let Ok((topic, replica)) = found else { continue };

            let records = partition.records.clone().map(|records| body.slice(records));
            let header = records.as_deref().and_then(header);
            let sequence = header.as_ref().and_then(Sequence::of);
            divided.has_sequences |= sequence.is_some();
            let leader = match replica.leader_epoch() {
                Some(_) => Some(broker.config.node_id),
                None => entries.as_ref().and_then(|entries| entries.leader_behind(index)),
            };
            // This broker may also be about to lead.
            let named = image.topics().partition(topic.state.id, index).map(|partition| partition.leader);
            let may_take = |named: &i32| sequence.is_none() && (is_kept || *named == broker.config.node_id);
            let leader = leader.or_else(|| named.filter(|named| *named >= 0 && may_take(named)));

            let partition = (topic.state.id, index);
            let offer = Offer { request: context.correlation_id, partition, leader, sequence };
            let mut routes = queued.routes.lock();
            let Some(leader) = routes.admit(now, offer).then(|| routes.leader(partition)).flatten() else {
                continue;
            };
            drop(routes);

            divided.has_detour |= offer.leader != Some(leader);
            divided.is_misplaced |=
                sequence.is_none() && entries.as_ref().is_some_and(|entries| entries.is_elsewhere(index));
            let timestamp = header.map(|header| header.base_timestamp.0);
            divided.oldest_timestamp = divided.oldest_timestamp.into_iter().chain(timestamp).min();
            let own_part = sequence.is_none().then_some(result);
            divided.by_leader.entry((leader, own_part)).or_default().push(Share {
                result,
                topic,
                index,
                records,
            });
        }
    }
    divided
}

pub(super) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    request: &Request,
    body: &Bytes,
    access: Option<&Access>,
) -> Started {
    let topics = broker.partitions.topics();
    let Divided { mut results, by_leader, has_detour, has_sequences, is_misplaced, oldest_timestamp } =
        divide(broker, &context, &topics, (request, body), access);

    let mut parts = Vec::new();
    let mut answers = Vec::new();
    for ((leader, own_part), shares) in by_leader {
        let (answer, answered) = oneshot::channel();
        parts.push(part(
            broker,
            (leader, own_part.is_some()),
            &shares,
            (request, body),
            context.api_version,
            answer,
        ));

        // A response names a topic as the request does: by its id, or else by its name.
        let key = |Appended { topic, topic_id, response, .. }: &Appended| {
            (*topic_id, if topic_id.is_zero() { topic.clone() } else { KafkaString::EMPTY }, response.index)
        };
        let places: BTreeMap<_, _> =
            shares.iter().map(|share| (key(&results[share.result]), share.result)).collect();
        answers.push((places, answered));
    }

    let submission = Submission {
        timeout_ms: request.timeout_ms,
        has_acks: request.acks != ACKS_NONE,
        has_sequences,
        is_misplaced,
        age_ms: oldest_timestamp.map_or(0, |oldest| broker.now().0.saturating_sub(oldest)),
        parts,
    };
    let has_room =
        submission.parts.is_empty() || broker.partitions.zones.submit(broker, &context, submission);
    if has_sequences && context.connection.queued.get().is_some_and(|queued| queued.take_redirect()) {
        redirect(broker, &context, store_topics(broker, &context, request, body, access));
    }
    // The next request can take the shorter way only when the queue is empty.
    let may_continue = has_room && !has_detour && !is_redirected(broker, &context, request, body);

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

        let is_refused =
            |result: &Appended| result.response.error_code == ErrorCode::NotLeaderOrFollower.number();
        if let Some(queued) = context.connection.queued.get().filter(|_| results.iter().any(is_refused)) {
            queued.handle_refusal(broker.clock.monotonic().as_millis() as i64, has_sequences).await;
        }
        respond::reply(&broker, &context, acks, results)
    });
    if may_continue { Started::Waiting(reply) } else { Started::Alone(reply) }
}

fn part(
    broker: &Broker,
    (leader, is_movable): (i32, bool),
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
    let mut bytes = BytesMut::with_capacity(forwarded.encoded_len(version).unwrap_or_default());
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
    Part { leader, is_movable, partitions, body: bytes.freeze(), batches, answer }
}
