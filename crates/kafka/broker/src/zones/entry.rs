//! This broker as an entry: it chooses the route of each produce request, and uploads the batches of those that take the store.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_wire::KafkaString;
use ottla_wire::api::produce::ProduceResponse;
use ottla_zones::messages::Client;
use ottla_zones::{
    Arrival, Direct, Limits, ObjectId, Pace, PartitionId, Queue, Reference, Routes, Way, deadline,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::forward::{self, Pending, Sender};
use super::{Running, Zones};
use crate::broker::Broker;
use crate::request::RequestContext;

/// With so many bytes in the queue, or with `queued.max.request.bytes`, each connection waits for its answers before it starts another request.
pub(super) const QUEUED_BYTES_MAX: usize = 256 << 20;

/// The most bytes of the requests in a bundle, which must be able to carry them without the store.
const BUNDLE_BYTES_MAX: usize = 16 << 20;

/// The longest time for which a refusal waits for the other requests of its connection.
const REFUSAL_WAIT_MAX: Duration = Duration::from_secs(2);

/// Clients choose their ids, and each would be a series of the metric.
const STALLED_CLIENTS_MAX: usize = 50;

/// The requests of a connection that are in the queue, or on their way to a leader.
#[derive(Debug, Default)]
pub struct QueuedRequests {
    /// Decides which of their batches may go on.
    pub routes: Mutex<Routes>,
    pace: Mutex<Pace>,
    pub(super) bytes: AtomicUsize,
    /// Each request holds a receiver until its end. Replacing the sender sets the earlier requests apart.
    generation: Mutex<watch::Sender<()>>,
}

/// A produce request whose permissions are checked.
#[derive(Debug)]
pub struct Submission {
    pub timeout_ms: i32,
    pub has_acks: bool,
    /// Whether its producer is idempotent.
    pub has_sequences: bool,
    /// Whether it has a batch without sequences for a partition of which the client's metadata would now name another broker.
    pub is_misplaced: bool,
    /// The age of its oldest record, by the timestamp.
    pub age_ms: i64,
    pub parts: Vec<Part>,
}

/// What a produce request has for one leader.
#[derive(Debug)]
pub struct Part {
    pub leader: i32,
    /// Whether it has one batch, without sequences. It then follows its partition to another leader.
    pub is_movable: bool,
    /// The [routes](QueuedRequests::routes) must have admitted them.
    pub partitions: Vec<PartitionId>,
    /// A request with only these partitions, without its header.
    pub body: Bytes,
    /// The bodies of the batches in it that the store may carry, in their order.
    pub batches: Vec<Range<usize>>,
    /// Gets the leader's response. It is dropped if there is none.
    pub answer: oneshot::Sender<ProduceResponse>,
}

/// A message for the queue.
pub(super) enum Event {
    Request(Arrival, Vec<Pending>),
    /// A part that has left the queue belongs to another leader now.
    Moved(Box<Pending>),
    /// The clients of these partitions may move to another broker.
    Handover(BTreeSet<PartitionId>),
    /// All clients will.
    Stop,
}

impl QueuedRequests {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Acquire)
    }

    /// Tells the connections apart.
    pub(super) fn id(self: &Arc<Self>) -> u64 {
        Arc::as_ptr(self).addr() as u64
    }

    /// Notes that the client is sent the response to a produce request. `now` is the time since the node's start.
    pub fn handle_response(&self, now: i64, correlation_id: i32) {
        self.routes.lock().handle_response(now, correlation_id);
        self.pace.lock().handle_response(now);
    }

    /// See [`Pace::take_redirect`].
    pub fn take_redirect(&self) -> bool {
        self.pace.lock().take_redirect()
    }

    /// Notes that a response has a refusal, and returns when it may be sent.
    ///
    /// A producer without idempotence keeps its order only if all its refusals arrive within its `retry.backoff.ms`. Responses keep the
    /// order of the requests, so one that waits for the store would come between them. The first refusal therefore waits for all that
    /// are on their way, and then for those that have queued behind these.
    pub async fn handle_refusal(&self, now: i64, has_sequences: bool) {
        let is_first = self.routes.lock().handle_refusal(now);
        if has_sequences || !is_first {
            return;
        }

        let drained = async {
            for _ in 0..2 {
                let earlier = std::mem::take(&mut *self.generation.lock());
                earlier.closed().await;
            }
        };
        let _ = timeout(REFUSAL_WAIT_MAX, drained).await;
    }

    /// Why a request with so many bytes for the store must not wait for it, if so.
    fn direct_cause(&self, now: i64, submission: &Submission, bytes: usize) -> Option<Direct> {
        let mut routes = self.routes.lock();
        if submission.is_misplaced && routes.may_move(now) || routes.is_in_handover(now) {
            return Some(Direct::Handover);
        }
        drop(routes);

        // Requests for other topics count, too, since they wait behind those for the store.
        let size = submission.parts.iter().map(|part| part.body.len()).sum();
        let is_throttled = self.pace.lock().handle_request(now, size, submission.age_ms);
        is_throttled.then_some(if bytes == 0 { Direct::Quiet } else { Direct::Stalled })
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
    /// Whether a request with so many bytes is appended at once. `cause` says why it should be.
    pub fn skip_queue(&self, context: &RequestContext, cause: Direct, bytes: usize) -> bool {
        let Some(running) = self.running.get() else { return false };
        let connection = context.connection.queued.get_or_init(Arc::default);

        let may_skip = connection.bytes() == 0
            && (cause != Direct::Handover || connection.routes.lock().may_skip(running.now()));
        if may_skip {
            count(running, &context.client_id.clone().unwrap_or_default(), Way::Direct(cause), bytes);
        }
        may_skip
    }

    /// Queues the parts of a produce request. Returns whether there is room for another one.
    pub fn submit(&self, broker: &Broker, context: &RequestContext, submission: Submission) -> bool {
        let Some((running, connection)) = self.running.get().zip(context.connection.queued.get()) else {
            return true;
        };
        let now = running.now();

        let size = submission.parts.iter().map(|part| part.body.len()).sum();
        connection.bytes.fetch_add(size, Ordering::AcqRel);
        let has_room =
            running.queued_bytes.fetch_add(size, Ordering::Relaxed) + size < running.queued_bytes_max;

        let bytes = submission.parts.iter().flat_map(|part| &part.batches).map(Range::len).sum();
        let direct = match running.is_stopping.load(Ordering::Relaxed) {
            true => Some(Direct::Handover),
            false => connection.direct_cause(now, &submission, bytes),
        };
        let Submission { timeout_ms, has_acks, has_sequences, parts, .. } = submission;
        let arrival = Arrival { connection: connection.id(), bytes, has_sequences, direct };

        let sender = Arc::new(Sender {
            metadata: Arc::clone(&broker.metadata),
            client: client_of(context),
            version: context.api_version,
            deadline: deadline(now, timeout_ms),
            has_acks,
            connection: Arc::clone(connection),
            node_bytes: Arc::clone(&running.queued_bytes),
            _generation: connection.generation.lock().subscribe(),
        });
        let pending = |Part { leader, is_movable, partitions, body, batches, answer }| Pending {
            sender: Arc::clone(&sender),
            leader,
            absent_in: None,
            is_movable,
            refused_at: None,
            partitions,
            body,
            batches: batches.into_iter().map(|batch| (batch, Reference::default())).collect(),
            answer: Some(answer),
            are_led: Vec::new(),
        };

        // It fails only while the node stops.
        let _ = running.events.send(Event::Request(arrival, parts.into_iter().map(pending).collect()));
        has_room
    }
}

/// Runs the queue. Never ends.
pub(super) async fn run(
    running: &Arc<Running>,
    broker: &Arc<Broker>,
    mut inbox: mpsc::UnboundedReceiver<Event>,
) {
    let config = &broker.config;
    let keys = &config.keys.platform;
    let mut queue = Queue::new(Limits {
        interval_ms: keys.cross_zone_interval_ms.into(),
        buffer_bytes: keys.cross_zone_buffer_bytes as usize,
        direct_bytes: keys.cross_zone_direct_bytes as usize,
    });
    let bundle_bytes = BUNDLE_BYTES_MAX.min(config.keys.network.socket_request_max_bytes as usize / 2);
    let mut uploads = JoinSet::new();
    let mut links = BTreeMap::new();
    let mut send = |part: Pending| {
        let link = links.entry(part.leader).or_insert_with(|| {
            let (link, parts) = mpsc::unbounded_channel();
            tokio::spawn(forward::run(
                Arc::clone(running),
                Arc::clone(broker),
                part.leader,
                bundle_bytes,
                parts,
            ));
            link
        });
        let _ = link.send(part);
    };

    loop {
        let wait = queue.next_due().map(|due| running.time_until(due));
        let event = tokio::select! {
            event = inbox.recv() => event,
            Some(Ok((number, is_stored))) = uploads.join_next() => {
                queue.uploaded(number, is_stored);
                None
            }
            () = sleep(wait.unwrap_or_default()), if wait.is_some() => None,
        };

        queue.set_store_works(running.objects.as_ref().is_some_and(|objects| objects.works()));
        match event {
            Some(Event::Request(arrival, parts)) => queue.add(running.now(), arrival, parts),
            Some(Event::Moved(part)) => send(*part),
            Some(Event::Handover(moved)) => queue.hand_over(|parts| {
                parts.iter().flat_map(|part| &part.partitions).any(|partition| moved.contains(partition))
            }),
            Some(Event::Stop) => queue.hand_over(|_| true),
            None => queue.tick(running.now()),
        }

        while let Some((objects, (number, requests))) = running.objects.clone().zip(queue.next_upload()) {
            let bytes = gather(objects.id(number), requests.flatten());
            uploads.spawn(async move { (number, objects.upload(objects.id(number), bytes).await) });
        }

        while let Some((parts, way)) = queue.next_ready() {
            for mut part in parts {
                let bytes = part.batches.iter().map(|(body, _)| body.len()).sum();
                count(running, &part.sender.client.id, way, bytes);
                if way == Way::Direct(Direct::Handover) {
                    part.sender.connection.pace.lock().interrupt(running.now());
                }
                if way != Way::Store {
                    part.batches.clear();
                }
                send(part);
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

fn count(running: &Running, client: &KafkaString, way: Way, bytes: usize) {
    let bytes = bytes as u64;
    let mut counts = running.counts.lock();
    match way {
        Way::Store => counts.uploaded_bytes += bytes,
        Way::Direct(cause) => *counts.direct_bytes.entry(cause).or_default() += bytes,
    }
    if way != Way::Direct(Direct::Stalled) {
        return;
    }

    if let Some(stalled) = counts.stalled_bytes.get_mut(client) {
        *stalled += bytes;
    } else if counts.stalled_bytes.len() < STALLED_CLIENTS_MAX {
        counts.stalled_bytes.insert(client.detach(), bytes);
    }
}
