//! This broker as an entry: it uploads the batches of produce requests, and forwards requests to their leaders.
//!
//! Each leader has one bundle on its way at a time, which keeps the order. A leader that is this broker gets them in the same way.
//! A client whose requests take long, as for a slow follower or coordinator, gets a ticket, and its later requests wait for that alone.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_config::ServerConfig;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::api::produce::ProduceResponse;
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::{ErrorCode, Message};
use ottla_zones::messages::{self, Answer, Answers, Bundle, Client, Forwarded};
use ottla_zones::{
    Arrival, Direct, Limits, ObjectId, Packed, PartitionId, Queue, Reference, Routes, Way, deadline,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{Running, Zones};
use crate::internode::{DELETIONS_CHANNEL, FORWARDS_CHANNEL, LOOKUPS_CHANNEL, Peer};
use crate::request::RequestContext;

/// With so many bytes in the queue, or with `queued.max.request.bytes`, each connection waits for its answers before it starts another request.
pub(super) const QUEUED_BYTES_MAX: usize = 256 << 20;

/// The most bytes of the requests in a bundle, which must be able to carry them without the store.
const BUNDLE_BYTES_MAX: usize = 16 << 20;

/// The pause before an idle link asks for its tickets.
const TICKET_PAUSE: Duration = Duration::from_millis(50);

/// Clients choose their ids, and each would be a series of the metric.
const STALLED_CLIENTS_MAX: usize = 50;

/// The requests of a connection that are in the queue, or on their way to a leader.
#[derive(Debug, Default)]
pub struct QueuedRequests {
    /// Decides which of their batches may go on.
    pub routes: Mutex<Routes>,
    bytes: AtomicUsize,
}

/// What a produce request has for one leader.
#[derive(Debug)]
pub struct Part {
    pub leader: i32,
    /// The [routes](QueuedRequests::routes) must have admitted them.
    pub partitions: Vec<PartitionId>,
    /// A request with only these partitions, without its header.
    pub body: Bytes,
    /// The bodies of the batches in it that the store may carry, in their order.
    pub batches: Vec<Range<usize>>,
    /// Gets the leader's response. It is dropped if there is none.
    pub answer: oneshot::Sender<ProduceResponse>,
}

pub(super) struct Request {
    arrival: Arrival,
    parts: Vec<Pending>,
}

/// A part until it is answered or lost.
struct Pending {
    sender: Arc<Sender>,
    leader: i32,
    partitions: Vec<PartitionId>,
    body: Bytes,
    /// The references count only once the upload has succeeded.
    batches: Vec<(Range<usize>, Reference)>,
    /// `None` once it is answered.
    answer: Option<oneshot::Sender<ProduceResponse>>,
    /// For each of the partitions, whether the broker has answered as its leader. Empty without an answer.
    are_led: Vec<bool>,
}

/// What the parts of a request share.
struct Sender {
    client: Client,
    version: i16,
    deadline: i64,
    has_acks: bool,
    connection: Arc<QueuedRequests>,
    node_bytes: Arc<AtomicUsize>,
}

impl QueuedRequests {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Acquire)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let Sender { connection, node_bytes, .. } = &*self.sender;
        for (index, partition) in self.partitions.iter().enumerate() {
            connection.routes.lock().settle(*partition, self.are_led.get(index) != Some(&true));
        }
        connection.bytes.fetch_sub(self.body.len(), Ordering::AcqRel);
        node_bytes.fetch_sub(self.body.len(), Ordering::Relaxed);
    }
}

/// The sender of a request, as the leader learns it.
pub fn client_of(context: &RequestContext) -> Client {
    Client {
        id: context.client_id.as_ref().map(|id| id.detach()).unwrap_or_default(),
        principal: context.connection.principal().as_str().into(),
        address: context.connection.client_address.ip().to_string().into(),
        requests: Vec::new(),
    }
}

impl Zones {
    /// Queues the parts of a produce request. Returns whether there is room for another one.
    pub fn submit(
        &self,
        context: &RequestContext,
        (timeout_ms, has_acks): (i32, bool),
        has_sequences: bool,
        parts: Vec<Part>,
    ) -> bool {
        let Some((running, connection)) = self.running.get().zip(context.connection.queued.get()) else {
            return true;
        };
        let size = parts.iter().map(|part| part.body.len()).sum();
        connection.bytes.fetch_add(size, Ordering::AcqRel);
        let has_room =
            running.queued_bytes.fetch_add(size, Ordering::Relaxed) + size < running.queued_bytes_max;
        let bytes = parts.iter().flat_map(|part| &part.batches).map(Range::len).sum();
        let arrival = Arrival { connection: Arc::as_ptr(connection).addr() as u64, bytes, has_sequences };
        let sender = Arc::new(Sender {
            client: client_of(context),
            version: context.api_version,
            deadline: deadline(running.now(), timeout_ms),
            has_acks,
            connection: Arc::clone(connection),
            node_bytes: Arc::clone(&running.queued_bytes),
        });
        let pending = |Part { leader, partitions, body, batches, answer }| {
            let batches = batches.into_iter().map(|batch| (batch, Reference::default())).collect();
            Pending {
                sender: Arc::clone(&sender),
                leader,
                partitions,
                body,
                batches,
                answer: Some(answer),
                are_led: Vec::new(),
            }
        };
        // It fails only while the node stops.
        let _ = running.arrivals.send(Request { arrival, parts: parts.into_iter().map(pending).collect() });
        has_room
    }

    /// Forwards a request without records at once. Returns the body of the response.
    pub async fn ask(
        &self,
        leader: i32,
        client: Client,
        api_key: ApiKey,
        version: i16,
        body: Bytes,
    ) -> Option<Bytes> {
        let channel = if api_key == ApiKey::DeleteRecords { DELETIONS_CHANNEL } else { LOOKUPS_CHANNEL };
        let requests = vec![Forwarded { api_key: api_key.number(), version, body: Packed::new(&body, &[]) }];
        let bundle = Bundle { clients: vec![Client { requests, ..client }], tickets: Vec::new() };
        Some(send(self.running.get()?, leader, channel, &bundle).await?.clients.pop()?.responses.pop()?.body)
    }
}

async fn send(running: &Running, leader: i32, channel: u32, bundle: &Bundle) -> Option<Answers> {
    let request = OffsetForLeaderEpochRequest {
        unknown_tagged_fields: messages::carrying(bundle),
        ..OffsetForLeaderEpochRequest::default()
    };
    match running.peers.ask(Peer::Broker(leader), channel, request.into()).await {
        Ok(ResponseBody::OffsetForLeaderEpoch(response)) => {
            messages::carried(&response.unknown_tagged_fields)
        }
        other => {
            tracing::debug!(leader, error = ?other.err(), "requests cannot be forwarded");
            None
        }
    }
}

/// Runs the queue. Never ends.
pub(super) async fn run(
    running: &Arc<Running>,
    config: &ServerConfig,
    mut arrived: mpsc::UnboundedReceiver<Request>,
) {
    let keys = &config.keys.platform;
    let mut queue = Queue::new(Limits {
        interval_ms: keys.cross_zone_interval_ms.into(),
        buffer_bytes: keys.cross_zone_buffer_bytes as usize,
        direct_bytes: keys.cross_zone_direct_bytes as usize,
    });
    let bundle_bytes = BUNDLE_BYTES_MAX.min(config.keys.network.socket_request_max_bytes as usize / 2);
    let (mut uploads, mut links) = (JoinSet::new(), BTreeMap::new());
    loop {
        let wait = queue
            .next_due()
            .map(|due| Duration::from_millis(u64::try_from(due - running.now()).unwrap_or(0)));
        let request = tokio::select! {
            request = arrived.recv() => request,
            Some(Ok((number, is_stored))) = uploads.join_next() => {
                queue.uploaded(number, is_stored);
                None
            }
            () = sleep(wait.unwrap_or_default()), if wait.is_some() => None,
        };
        queue.set_store_works(
            !running.is_stopping.load(Ordering::Relaxed)
                && running.objects.as_ref().is_some_and(|objects| objects.works()),
        );
        match request {
            Some(Request { arrival, parts }) => queue.add(running.now(), arrival, parts),
            None => queue.tick(running.now()),
        }
        while let Some((objects, (number, requests))) = running.objects.clone().zip(queue.next_upload()) {
            let bytes = gather(objects.id(number), requests.flatten());
            uploads.spawn(async move { (number, objects.upload(objects.id(number), bytes).await) });
        }
        while let Some((parts, way)) = queue.next_ready() {
            for mut part in parts {
                count(running, &part, way);
                if way != Way::Store {
                    part.batches.clear();
                }
                let link = links.entry(part.leader).or_insert_with(|| {
                    let (link, parts) = mpsc::unbounded_channel();
                    tokio::spawn(forward(Arc::clone(running), part.leader, bundle_bytes, parts));
                    link
                });
                let _ = link.send(part);
            }
        }
    }
}

/// The content of an object. The batches learn their places in it.
fn gather<'a>(object: ObjectId, parts: impl Iterator<Item = &'a mut Pending>) -> Bytes {
    let mut bytes = BytesMut::new();
    for part in parts {
        for (body, reference) in &mut part.batches {
            *reference = Reference { object, position: bytes.len() as i32, length: body.len() as i32 };
            bytes.extend_from_slice(&part.body[body.clone()]);
        }
    }
    bytes.freeze()
}

fn count(running: &Running, part: &Pending, way: Way) {
    let (mut counts, bytes) =
        (running.counts.lock(), part.batches.iter().map(|(body, _)| body.len() as u64).sum::<u64>());
    match way {
        Way::Store => counts.uploaded_bytes += bytes,
        Way::Direct(cause) => *counts.direct_bytes.entry(cause).or_default() += bytes,
    }
    let client = &part.sender.client.id;
    if way == Way::Direct(Direct::Stalled)
        && (counts.stalled_bytes.len() < STALLED_CLIENTS_MAX || counts.stalled_bytes.contains_key(client))
    {
        *counts.stalled_bytes.entry(client.clone()).or_default() += bytes;
    }
}

/// Sends the parts for one leader.
async fn forward(
    running: Arc<Running>,
    leader: i32,
    bytes_max: usize,
    mut arriving: mpsc::UnboundedReceiver<Pending>,
) {
    let (mut waiting, mut late) = (Vec::new(), Vec::<(i64, Vec<Pending>)>::new());
    loop {
        late.retain(|(_, parts)| parts.iter().any(|part| running.now() <= part.sender.deadline));
        let held: BTreeSet<_> = late.iter().map(|(_, parts)| parts[0].connection()).collect();
        if waiting.iter().all(|part: &Pending| held.contains(&part.connection())) {
            let arrived = if late.is_empty() {
                Ok(arriving.recv().await)
            } else {
                timeout(TICKET_PAUSE, arriving.recv()).await
            };
            match arrived {
                Ok(None) => return,
                arrived => waiting.extend(arrived.ok().flatten()),
            }
        }
        waiting.extend(std::iter::from_fn(|| arriving.try_recv().ok()));
        let (mut by_client, mut bytes) = (BTreeMap::<_, Vec<_>>::new(), 0);
        let is_next = |part: &mut Pending| {
            let (is_free, is_first) = (!held.contains(&part.connection()), bytes == 0);
            bytes += if is_free { part.body.len() } else { 0 };
            is_free && (is_first || bytes <= bytes_max)
        };
        for part in waiting.extract_if(.., is_next) {
            let Sender { connection, deadline, has_acks, .. } = &*part.sender;
            let may_go =
                connection.routes.lock().may_forward(&part.partitions, *has_acks, running.now() > *deadline);
            if may_go {
                by_client.entry(part.connection()).or_default().push(part);
            }
        }
        let mut clients: Vec<_> = by_client.into_values().collect();
        let mut answers = send(&running, leader, FORWARDS_CHANNEL, &bundle(&clients, &late)).await;
        if let Some(cause) =
            answers.as_ref().map(|answers| &answers.store_failure).filter(|cause| !cause.is_empty())
        {
            running
                .objects
                .iter()
                .for_each(|objects| objects.note_failure(&format!("on broker {leader}: {cause}")));
            clients.iter_mut().flatten().for_each(|part| part.batches.clear());
            answers = send(&running, leader, FORWARDS_CHANNEL, &bundle(&clients, &late)).await;
        }
        clients.extend(late.drain(..).map(|(_, parts)| parts));
        for (parts, answers) in
            clients.into_iter().zip(answers.into_iter().flat_map(|answers| answers.clients))
        {
            match answers.ticket {
                0 => parts.into_iter().zip(answers.responses).for_each(|(part, response)| part.end(response)),
                ticket => late.push((ticket, parts)),
            }
        }
    }
}

impl Pending {
    fn connection(&self) -> usize {
        Arc::as_ptr(&self.sender.connection).addr()
    }

    fn end(mut self, response: Answer) {
        if let Some((answer, decoded)) =
            self.answer.take().zip(ProduceResponse::decode(response.body, self.sender.version).ok())
        {
            // The leader answers in the order of the request.
            let partitions = decoded.responses.iter().flat_map(|topic| &topic.partition_responses);
            self.are_led = partitions
                .map(|partition| partition.error_code != ErrorCode::NotLeaderOrFollower.number())
                .collect();
            // Before the client can react to the answer.
            drop(self);
            let _ = answer.send(decoded);
        }
    }
}

fn bundle(clients: &[Vec<Pending>], late: &[(i64, Vec<Pending>)]) -> Bundle {
    let forwarded = |part: &Pending| Forwarded {
        api_key: ApiKey::Produce.number(),
        version: part.sender.version,
        body: Packed::new(&part.body, &part.batches),
    };
    let client = |parts: &Vec<Pending>| Client {
        requests: parts.iter().map(forwarded).collect(),
        ..parts[0].sender.client.clone()
    };
    Bundle {
        clients: clients.iter().map(client).collect(),
        tickets: late.iter().map(|(ticket, _)| *ticket).collect(),
    }
}
