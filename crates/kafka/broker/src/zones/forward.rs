//! Sends the requests of an entry to their leaders, in the bundles that a [`Link`] chooses. A leader that is this broker gets them in the
//! same way.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_record::LeaderEpoch;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::api::produce::ProduceResponse;
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{ErrorCode, Message};
use ottla_zones::messages::{self, Answer, Answers, Bundle, Client, ClientAnswers, Forwarded};
use ottla_zones::{ENTRY_FEATURE, Forward, Lane, Link, Packed, PartitionId, Reference, Shipment};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};

use super::entry::Event;
use super::{QueuedRequests, Running, Zones, takeover};
use crate::broker::Broker;
use crate::internode::{DELETIONS_CHANNEL, DIRECT_FORWARDS_CHANNEL, FORWARDS_CHANNEL, LOOKUPS_CHANNEL, Peer};

/// What a produce request has for one leader, until it is answered or lost.
pub(super) struct Pending {
    pub(super) sender: Arc<Sender>,
    pub(super) leader: i32,
    /// The epoch whose leader lacks the batch that a former one has appended. A later leader may have it again.
    pub(super) absent_in: Option<LeaderEpoch>,
    /// See [`Part::is_movable`](super::Part::is_movable).
    pub(super) is_movable: bool,
    pub(super) refused_at: Option<Instant>,
    pub(super) partitions: Vec<PartitionId>,
    pub(super) body: Bytes,
    /// The references count only once the upload has succeeded.
    pub(super) batches: Vec<(Range<usize>, Reference)>,
    /// `None` once it is answered.
    pub(super) answer: Option<oneshot::Sender<ProduceResponse>>,
    /// For each of the partitions, whether the broker has answered as its leader. Empty without an answer.
    pub(super) are_led: Vec<bool>,
}

/// What the parts of a request share.
pub(super) struct Sender {
    pub(super) metadata: Arc<MetadataCache>,
    pub(super) client: Client,
    pub(super) version: i16,
    pub(super) deadline: i64,
    pub(super) has_acks: bool,
    pub(super) connection: Arc<QueuedRequests>,
    pub(super) node_bytes: Arc<AtomicUsize>,
    /// See [`QueuedRequests::handle_refusal`].
    pub(super) _generation: watch::Receiver<()>,
}

impl Forward for Pending {
    fn connection(&self) -> u64 {
        self.sender.connection.id()
    }

    fn bytes(&self) -> usize {
        self.body.len()
    }

    fn lane(&self) -> Lane {
        if self.batches.is_empty() { Lane::Direct } else { Lane::Store }
    }

    fn deadline(&self) -> i64 {
        self.sender.deadline
    }

    fn may_go(&self, now: i64) -> bool {
        let Sender { connection, deadline, has_acks, .. } = &*self.sender;
        let routes = connection.routes.lock();
        let may_follow = |(leader, epoch)| {
            routes.may_follow(self.partitions[0], leader)
                && self.absent_in.is_none_or(|absent| absent == epoch)
        };

        routes.may_forward(&self.partitions, *has_acks, now > *deadline)
            && self.current_leader().map_or_else(|| self.absent_in.is_none(), may_follow)
    }

    fn has_moved(&self) -> bool {
        self.current_leader().is_some_and(|(leader, _)| leader != self.leader)
    }
}

impl Pending {
    /// The leader of a movable part by the metadata, with its epoch.
    fn current_leader(&self) -> Option<(i32, LeaderEpoch)> {
        let &(topic, index) = self.partitions.first().filter(|_| self.is_movable)?;
        let image = self.sender.metadata.peek();
        let partition = image.topics().partition(topic, index).filter(|partition| partition.leader >= 0)?;
        Some((partition.leader, partition.leader_epoch))
    }

    pub(super) fn end(mut self, decoded: ProduceResponse) {
        let Some(answer) = self.answer.take() else { return };

        // The leader answers in the order of the request.
        let partitions = decoded.responses.iter().flat_map(|topic| &topic.partition_responses);
        self.are_led = partitions
            .map(|partition| partition.error_code != ErrorCode::NotLeaderOrFollower.number())
            .collect();

        // The routes must know the result before the client can react to it.
        drop(self);
        let _ = answer.send(decoded);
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

impl Zones {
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

        let mut answers = send(self.running.get()?, leader, channel, messages::carrying(&bundle)).await?;
        Some(answers.clients.pop()?.responses.pop()?.body)
    }
}

/// Sends the parts for one leader, until the queue ends.
pub(super) async fn run(
    running: Arc<Running>,
    broker: Arc<Broker>,
    leader: i32,
    bytes_max: usize,
    mut arriving: mpsc::UnboundedReceiver<Pending>,
) {
    let mut link = Link::new(bytes_max);
    let mut on_their_way = FuturesUnordered::new();
    let mut resolving = FuturesUnordered::new();
    loop {
        std::iter::from_fn(|| arriving.try_recv().ok()).for_each(|part| link.add(part));
        for lane in Lane::ALL {
            if let Some(shipment) = link.next_shipment(running.now(), lane) {
                on_their_way.push(ship(&running, leader, shipment));
            }
        }

        for mut part in link.take_moved() {
            part.leader = part.current_leader().map_or(leader, |(leader, _)| leader);
            part.sender.connection.routes.lock().handle_move(part.partitions[0], part.leader);
            let _ = running.events.send(Event::Moved(Box::new(part)));
        }

        let wait = link.next_due().map(|due| running.time_until(due));
        tokio::select! {
            Some((shipment, answers)) = on_their_way.next() => {
                let answered = link.handle_answers(running.now(), shipment, answers);
                for (connection, refused) in end_unless_refused(answered) {
                    link.hold(connection);
                    resolving.push(takeover::resolve(&broker, refused).map(move |again| (connection, again)));
                }
            }
            Some((connection, again)) = resolving.next() => link.resume(connection, again),
            part = arriving.recv() => match part {
                Some(part) => link.add(part),
                None => return,
            },
            () = sleep(wait.unwrap_or(Duration::ZERO)), if wait.is_some() => {}
        }
    }
}

/// Passes the responses on. Returns by connection the movable parts that the leader has refused.
fn end_unless_refused(answered: Vec<(Pending, Answer)>) -> BTreeMap<u64, Vec<(Pending, ProduceResponse)>> {
    let mut refused = BTreeMap::<_, Vec<_>>::new();
    for (part, answer) in answered {
        let Ok(mut response) = ProduceResponse::decode(answer.body, part.sender.version) else { continue };
        match takeover::is_refused(&part, &mut response) {
            true => refused.entry(part.connection()).or_default().push((part, response)),
            false => part.end(response),
        }
    }
    refused
}

/// Sends a bundle, and again with all its bytes if the leader cannot download them.
async fn ship(
    running: &Running,
    leader: i32,
    mut shipment: Shipment<Pending>,
) -> (Shipment<Pending>, Vec<ClientAnswers>) {
    let channel = match shipment.lane {
        Lane::Store => FORWARDS_CHANNEL,
        Lane::Direct => DIRECT_FORWARDS_CHANNEL,
    };
    let mut answers = send(running, leader, channel, fields_of(&shipment)).await.unwrap_or_default();

    if !answers.store_failure.is_empty() {
        if let Some(objects) = &running.objects {
            objects.note_failure(&format!("on broker {leader}: {}", answers.store_failure));
        }
        shipment.clients.iter_mut().flatten().for_each(|part| part.batches.clear());
        answers = send(running, leader, channel, fields_of(&shipment)).await.unwrap_or_default();
    }
    (shipment, answers.clients)
}

async fn send(running: &Running, leader: i32, channel: u32, bundle: UnknownTaggedFields) -> Option<Answers> {
    let request = OffsetForLeaderEpochRequest {
        unknown_tagged_fields: bundle,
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

/// The tagged fields that carry the bundle.
fn fields_of(shipment: &Shipment<Pending>) -> UnknownTaggedFields {
    let forwarded = |part: &Pending| Forwarded {
        api_key: ApiKey::Produce.number(),
        version: part.sender.version,
        body: Packed::new(&part.body, &part.batches),
    };
    let client = |parts: &Vec<Pending>| Client {
        requests: parts.iter().map(forwarded).collect(),
        ..parts[0].sender.client.clone()
    };

    let bundle = Bundle {
        clients: shipment.clients.iter().map(client).collect(),
        tickets: shipment.tickets.iter().map(|(ticket, _)| *ticket).collect(),
    };

    let bodies = bundle.clients.iter().flat_map(|client| &client.requests).map(|request| &request.body);
    let may_compress = shipment.clients.iter().flatten().next().is_some_and(|part| {
        let image = part.sender.metadata.peek();
        image
            .cluster()
            .broker(part.leader)
            .is_some_and(|leader| leader.supported_features.contains_key(ENTRY_FEATURE))
    });
    match may_compress && messages::is_worth_compressing(bodies) {
        true => messages::carrying_compressed(&bundle),
        false => messages::carrying(&bundle),
    }
}
