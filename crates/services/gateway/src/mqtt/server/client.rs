//! The connection of one client: its socket, and what the state machine of MQTT asks for.

use std::collections::BTreeMap;
use std::future::pending;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use ottla_client::producer::SendOrder;
use ottla_http::server as http_server;
use ottla_http::server::MemoryPressure;
use ottla_http::server::{ClientCertificate, PlaceKey};
use ottla_io::now_ms;
use ottla_mqtt::Message;
use ottla_mqtt::codec::{Packet, Qos, Reason};
use ottla_mqtt::connection::{
    Action, Connection, Delivery, End, EndedSession, Limits, Position, Session, SessionParts, Source, WriteId,
};
use ottla_mqtt::topic::Filter;
use ottla_service::{AclOperation, QuotaKind, random_text};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::broker::{Broker, Counted};
use super::device::Device;
use super::fence::WriteFence;
use super::hub::Hub;
use super::offers::{Next, Offer, Offers};
use super::output_memory::OutputMemory;
use super::publishing::{NotStored, TRY_AGAIN};
use super::sessions::ClaimId;
use super::share::Share;
use super::socket::{Event, Socket};
use crate::mqtt::{ClaimedWill, StoredMessage, StoredSession};
use crate::shared::fanout::carry;

/// How soon a session that has changed is stored, and how often one whose positions move on.
const STORE_SOON: Duration = Duration::from_secs(1);
const STORE_LATER: Duration = Duration::from_secs(60);

/// How long a connection that has ended waits for the messages that it has begun to write.
const WORK_TIMEOUT: Duration = Duration::from_secs(1);

/// What the client waits for.
type Work = BoxFuture<'static, Done>;

enum Done {
    Written(WriteId, Result<(), NotStored>),
    Released(NonZeroU16),
    NotReleased,
}

pub(super) struct Client {
    pub(super) broker: Arc<Broker>,
    pub(super) counted: Counted,
    /// Another client can get it until this one has logged in.
    place: Option<PlaceKey>,
    pub(super) address: IpAddr,
    /// Its certificate, until it logs in.
    pub(super) certificate: Option<ClientCertificate>,
    pub(super) started: Instant,
    pub(super) fresh_client_id: String,
    pub(super) state: Connection,
    /// Who it is, once it is logged in.
    pub(super) device: Option<Device>,
    /// The Kafka topic of its will.
    pub(super) will_topic: Option<String>,
    /// The claim of the connection, if the client has a name of its own.
    pub(super) claim: Option<ClaimId>,
    /// Ends when another connection has the client.
    pub(super) kept: Option<oneshot::Receiver<()>>,
    pub(super) keeps_session: bool,
    /// Says why the client's login has ended.
    pub(super) login_end: BoxFuture<'static, &'static str>,
    /// Numbers of earlier sessions, which this one replaces once it is stored.
    pub(super) former: Vec<i64>,
    pub(super) offers: Offers,
    output: OutputMemory,
    /// Since when a message waits for the client to acknowledge earlier ones.
    blocked_since: Option<Instant>,
    pub(super) hubs: Vec<Arc<Hub>>,
    pub(super) shares: BTreeMap<Filter, Share>,
    /// Messages of shared subscriptions that the client has not acknowledged. Two subscriptions may bring the same one.
    shared: Vec<(Position, Filter)>,
    /// Whether the session must be stored soon.
    pub(super) is_changed: bool,
    store_at: Instant,
    stored: Option<Box<StoredSession>>,
    work: FuturesUnordered<Work>,
    /// The messages of QoS 1 and 2 that are written without a transaction.
    order: SendOrder,
    fence: WriteFence,
    /// The user's quotas: until then nothing is read from the client, and no message is sent to it.
    produce_paused_until: Option<Instant>,
    fetch_paused_until: Option<Instant>,
    /// Becomes true when the node stops.
    stopped: watch::Receiver<bool>,
}

impl Client {
    /// Runs a connection until it is closed.
    pub(super) async fn serve(broker: Arc<Broker>, connection: http_server::Connection, address: SocketAddr) {
        let mut client = Box::new(Self::new(broker, address.ip(), &connection));
        let mut socket = Socket::new(connection);
        let end = client.run(&mut socket).await;
        // The client's next connection waits for the end of this one, which must not wait for a peer that is gone.
        Box::pin(async { tokio::join!(socket.close(), client.end(*end)) }).await;
    }

    fn new(broker: Arc<Broker>, address: IpAddr, connection: &http_server::Connection) -> Self {
        let fresh_client_id = format!("ottla-{}", random_text::<10>());
        let started = Instant::now();
        Self {
            counted: broker.count(),
            place: connection.place(),
            address,
            certificate: connection.certificate(),
            started,
            state: Connection::new(Limits::default(), &fresh_client_id, Duration::ZERO),
            fresh_client_id,
            device: None,
            will_topic: None,
            claim: None,
            kept: None,
            keeps_session: false,
            login_end: Box::pin(pending()),
            former: Vec::new(),
            offers: Offers::new(&broker),
            output: OutputMemory::new(broker.memory.gate()),
            blocked_since: None,
            hubs: Vec::new(),
            shares: BTreeMap::new(),
            shared: Vec::new(),
            is_changed: false,
            store_at: started + STORE_LATER,
            stored: None,
            work: FuturesUnordered::new(),
            order: SendOrder::default(),
            fence: WriteFence::default(),
            produce_paused_until: None,
            fetch_paused_until: None,
            stopped: broker.stopped.clone(),
            broker,
        }
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    async fn run(&mut self, socket: &mut Socket) -> Box<End> {
        loop {
            let length = socket.input.len();
            if socket.has_room() {
                let now = self.now();
                self.state.handle_bytes(&mut socket.input, now);
            }
            let mut has_acted = socket.input.len() < length;
            while let Some(action) = self.state.poll_action() {
                has_acted = true;
                match action {
                    Action::Close(end) => return end,
                    Action::Send(packet) => {
                        if matches!(packet, Packet::Publish(_)) {
                            self.broker.messages_out.fetch_add(1, Ordering::Relaxed);
                        }
                        socket.send(&packet, self.state.version());
                    }
                    action => Box::pin(self.act(action)).await,
                }
            }
            if socket.has_room() && self.fetch_paused_until.is_none() {
                has_acted |= self.offer();
            }
            if !has_acted {
                self.wait(socket).await;
            }
        }
    }

    async fn act(&mut self, action: Action) {
        match action {
            Action::LogIn(connect) => {
                let result = self.log_in(&connect).await;
                match &result {
                    Ok(_) => self.place.iter().for_each(PlaceKey::keep),
                    Err(fault) => self.broker.complain(&connect.client_id, self.address, fault),
                }
                self.state.handle_login(result, self.now());
            }
            Action::Write(id, message) => {
                self.broker.messages_in.fetch_add(1, Ordering::Relaxed);
                let bytes = message.payload.len();
                let result = match self.writable_topic(&message.topic) {
                    Some(topic) => self.begin_write(id, &topic, &message).await,
                    None => Err(Reason::NotAuthorized),
                };
                if result == Err(TRY_AGAIN) && message.qos != Qos::AtMostOnce {
                    self.fence.close();
                }
                if let Err(reason) = result {
                    self.written(id, Err(reason.into()));
                }
                self.produce_paused_until =
                    self.charge(QuotaKind::Produce, bytes).or(self.produce_paused_until);
            }
            Action::Release(packet_id) => match &self.device {
                Some(device) if self.keeps_session => {
                    let forgotten = self.broker.forget_message(&device.client_id, packet_id).await;
                    self.work.push(Box::pin(async move {
                        if forgotten.await.unwrap_or(false) {
                            Done::Released(packet_id)
                        } else {
                            Done::NotReleased
                        }
                    }));
                }
                _ => {
                    let now = self.now();
                    self.state.handle_released(packet_id, now);
                }
            },
            Action::Subscribe(wanted) => self.subscribe_all(wanted).await,
            Action::Unsubscribe(filters) => self.unsubscribe(&filters),
            Action::Acknowledged(position) => {
                self.is_changed = true;
                if let Some(index) = self.shared.iter().position(|(shared, _)| *shared == position)
                    && let Some(share) = self.shares.get(&self.shared.remove(index).1)
                {
                    share.acknowledge(position);
                }
            }
            // The loop handles them.
            Action::Send(_) | Action::Close(_) => {}
        }
    }

    /// The Kafka topic for messages to this MQTT topic, if the client may write to it.
    fn writable_topic(&mut self, name: &str) -> Option<String> {
        let device = self.device.as_mut()?;
        let topic = device.topics.kafka_topic(name)?.to_owned();
        device.may(&self.broker, AclOperation::Write, &topic).then_some(topic)
    }

    /// Begins to write a message. One of QoS 2 is stored together with its identifier, if the client may repeat it on another connection.
    async fn begin_write(&mut self, id: WriteId, topic: &str, message: &Message) -> Result<(), Reason> {
        // Messages that were read together with a failed one arrive here before the connection closes.
        if self.fence.is_closed() {
            return Err(TRY_AGAIN);
        }

        let packet_id =
            self.state.packet_id(id).filter(|_| message.qos == Qos::ExactlyOnce && self.keeps_session);
        let written: BoxFuture<'static, Result<(), NotStored>> = match (packet_id, &self.device) {
            (Some(packet_id), Some(device)) => Box::pin(
                self.broker
                    .publish_once(topic, message, &device.client_id, packet_id, self.fence.clone())
                    .await?,
            ),
            _ => {
                // A message of QoS 0 is never repeated, so its failure must not stop later ones.
                let order = (message.qos != Qos::AtMostOnce).then_some(&mut self.order);
                Box::pin(self.broker.publish(topic, message, order).await?)
            }
        };
        self.work.push(Box::pin(async move { Done::Written(id, written.await) }));
        Ok(())
    }

    fn written(&mut self, id: WriteId, result: Result<(), NotStored>) {
        let cause = result.as_ref().err().and_then(|not_stored| not_stored.cause.clone());
        let result = result.map_err(|not_stored| not_stored.reason);
        if result == Err(TRY_AGAIN) && self.state.packet_id(id).is_some() {
            self.fence.close();
        }

        if let (Err(reason), Some(device)) = (result, &self.device) {
            let problem = match reason {
                TRY_AGAIN => {
                    let absence = self
                        .broker
                        .topics
                        .kafka_topics()
                        .find_map(|topic| self.broker.clients.absence(topic));
                    let cause = absence.map(|absence| format!(": {absence}")).unwrap_or_default();
                    format!("a message cannot be stored at the moment{cause}")
                }
                Reason::NotAuthorized => {
                    "a message was refused: an ACL or ottla.mqtt.topics denies this client access to its topic"
                        .to_owned()
                }
                reason => {
                    format!("a message was refused: {}", cause.clone().unwrap_or_else(|| reason.to_string()))
                }
            };
            self.broker.complain(&device.client_id, self.address, &problem);
        }
        let now = self.now();
        self.state.handle_written_because(id, result, cause.as_deref(), now);
    }

    /// Charges the user's quota. Returns the end of the pause, if the client must make one.
    fn charge(&self, kind: QuotaKind, bytes: usize) -> Option<Instant> {
        let pause = self.broker.cluster.charge(&self.device.as_ref()?.caller, kind, bytes);
        (!pause.is_zero()).then(|| Instant::now() + pause)
    }

    /// Offers the next message to the client. Returns whether there was one that it could take.
    fn offer(&mut self) -> bool {
        let offer = match self.offers.next() {
            Next::Offer(offer) => offer,
            Next::Gone(position) => {
                self.state.forget_message(position);
                return true;
            }
            Next::Nothing => return false,
        };
        let (message, position) = (&offer.message, offer.message.position);
        // The member of a shared subscription has checked its own messages.
        let is_meant = matches!(offer.source, Source::Shared(_))
            || self.device.as_mut().is_some_and(|device| device.may_receive(&self.broker, message));
        if !is_meant {
            self.output.gate.cancel();
        } else if !self.output.admit(message, self.offers.is_catching_up()) {
            self.blocked_since = None;
            self.offers.hold(offer);
            return false;
        }

        let delivery = if is_meant {
            self.state.handle_message(&message.message, position, &offer.source)
        } else {
            self.state.forget_message(position);
            Delivery::Done
        };
        let bytes = message.message.topic.len() + message.message.payload.len();
        let is_blocked = matches!(delivery, Delivery::Full);
        self.blocked_since = is_blocked.then(|| self.blocked_since.unwrap_or_else(Instant::now));
        match delivery {
            Delivery::Full => {
                self.offers.hold(offer);
                return false;
            }
            Delivery::UnderWay => {
                if let Source::Shared(filter) = offer.source {
                    self.shared.push((position, filter));
                }
            }
            Delivery::Done => self.finish(&offer),
        }
        if is_meant {
            // Also with QoS 0: a message before the stored position is not repeated after a kill.
            self.is_changed = true;
            self.fetch_paused_until = self.charge(QuotaKind::Fetch, bytes);
        }
        true
    }

    /// The client will not acknowledge the message.
    fn finish(&mut self, offer: &Offer) {
        if let Source::Shared(filter) = &offer.source
            && let Some(share) = self.shares.get(filter)
        {
            share.acknowledge(offer.message.position);
        }
    }

    /// Waits until something happens.
    async fn wait(&mut self, socket: &mut Socket) {
        self.store_if_due().await;
        if socket.is_drained() {
            self.output.release();
        }
        if self.blocked_since.take_if(|since| since.elapsed() >= MemoryPressure::STALL_MAX).is_some() {
            if self.broker.cluster.memory().reads().is_exhausted() {
                self.state.disconnect(
                    Reason::ServerBusy,
                    "the client is not acknowledging messages while other clients wait for memory",
                );
            }
            return;
        }

        let now = Instant::now();
        self.produce_paused_until = self.produce_paused_until.filter(|until| now < *until);
        if self.fetch_paused_until.take_if(|until| *until <= now).is_some() {
            return;
        }
        // The client is not silent if its socket is not read.
        let listens = self.produce_paused_until.is_none();
        let silence_ends =
            self.state.next_deadline().filter(|_| listens).map(|deadline| self.started + deadline);
        let store_at = self.keeps_session.then_some(self.store_at);
        let stall_ends = self.blocked_since.map(|since| since + MemoryPressure::STALL_MAX);
        let times = [silence_ends, stall_ends, self.produce_paused_until, self.fetch_paused_until, store_at];
        let next_time = times.into_iter().flatten().min();
        let has_room = socket.has_room();
        let reads = self.state.wants_bytes() && has_room && listens;
        let takes = has_room
            && self.fetch_paused_until.is_none()
            && !self.offers.is_held()
            && (self.state.wants_messages() || !self.offers.is_catching_up())
            && self.state.session().is_some();
        tokio::select! {
            // Time counts only if nothing has arrived.
            biased;
            () = closed(&mut self.kept) => {
                self.kept = None;
                self.state.disconnect(Reason::SessionTakenOver, "another connection has taken over this client id");
            }
            cause = &mut self.login_end => {
                self.login_end = Box::pin(pending());
                self.state.disconnect(Reason::NotAuthorized, cause);
            }
            () = stops(&mut self.stopped) => {
                self.state.disconnect(Reason::ServerShuttingDown, "the node is stopping");
            }
            Some(done) = self.work.next(), if !self.work.is_empty() => match done {
                Done::Written(id, result) => self.written(id, result),
                Done::Released(packet_id) => {
                    let now = self.now();
                    self.state.handle_released(packet_id, now);
                }
                // After PUBCOMP, the stored identifier would make the client's next message with it pass for a repeat.
                Done::NotReleased => self.state.disconnect(TRY_AGAIN, "PUBREL: the node cannot store sessions at the moment"),
            },
            event = socket.exchange(reads, &self.broker.origins) => match event {
                Event::Progress => {}
                // Frames without packets do not keep a connection alive.
                Event::Overhead => {
                    let now = self.now();
                    self.state.handle_time(now);
                }
                Event::Closed(problem) => {
                    if let Some(problem) = problem {
                        let client_id = self.device.as_ref().map_or("", |device| &device.client_id);
                        self.broker.complain(client_id, self.address, &problem);
                    }
                    self.state.handle_disconnected();
                }
            },
            () = self.offers.changed(), if takes => {}
            () = self.output.gate.opened() => {}
            () = sleep_until(next_time.unwrap_or(now)), if next_time.is_some() => {
                if listens {
                    let now = self.now();
                    self.state.handle_time(now);
                }
            }
        }
    }

    /// Stores the session if it has changed, or if its positions have moved on for a while.
    async fn store_if_due(&mut self) {
        if !self.keeps_session {
            return;
        }
        let now = Instant::now();
        if std::mem::take(&mut self.is_changed) {
            self.store_at = self.store_at.min(now + STORE_SOON);
        }
        if now < self.store_at {
            return;
        }
        self.store_now(false).await;
    }

    /// Stores the session if it differs from the stored one.
    pub(super) async fn store_now(&mut self, waits: bool) {
        self.store_at = Instant::now() + STORE_LATER;
        let Some(parts) = self.state.session().filter(|_| self.keeps_session).map(Session::parts) else {
            return;
        };
        let session = self.stored_session(parts, self.state.session_expiry(), None);
        if self.stored.as_deref() == Some(&session) {
            return;
        }
        let stored = self.store(session).await;
        if let Some(stored) = stored.filter(|_| waits) {
            // A failure is logged. The session is stored again when it changes.
            let _ = stored.await;
        }
    }

    /// Begins to store the session in place of earlier ones.
    async fn store(&mut self, session: StoredSession) -> Option<JoinHandle<bool>> {
        let claim = self.claim.as_ref()?;
        let stored = self.broker.store_session(&claim.client, claim.number, &session).await;
        self.broker.forget_sessions(&claim.client, &std::mem::take(&mut self.former)).await;
        self.stored = Some(Box::new(session));
        Some(stored)
    }

    /// The session as any node can continue it.
    fn stored_session(
        &self,
        parts: SessionParts,
        expires_after: u32,
        ended_at_ms: Option<i64>,
    ) -> StoredSession {
        let (mut positions, mut starts) = (BTreeMap::new(), BTreeMap::new());
        for hub in &self.hubs {
            let position = self.offers.position_of(hub);
            for (filter, start) in hub.later_starts(self.offers.subscriber, &position.offsets) {
                starts.insert((hub.topic.to_string(), filter), start);
            }
            positions.insert(hub.topic.to_string(), position);
        }
        // Other clients of a shared subscription get the messages that this one has not acknowledged.
        let own = parts
            .sent
            .into_iter()
            .filter(|message| self.shared.iter().all(|(shared, _)| *shared != message.position));
        let sent = own.filter_map(|message| {
            let (topic, mark, partition) = self.broker.partition_of(message.position)?;
            let (packet_id, offset, qos) = (message.packet_id, message.position.offset, message.qos);
            // In a topic that was made anew, the offset is that of another message.
            let is_gone = positions.get(&*topic).is_some_and(|position| position.mark != mark)
                && self
                    .hubs
                    .iter()
                    .filter(|hub| hub.topic == topic)
                    .filter_map(|hub| hub.identity())
                    .any(|now| carry(&now, mark, partition, offset + 1) <= offset);
            (!is_gone).then(|| StoredMessage { packet_id, topic: topic.to_string(), partition, offset, qos })
        });
        let sent = sent.collect();
        StoredSession {
            owner: self.device.as_ref().and_then(Device::owner),
            subscriptions: parts.subscriptions,
            positions,
            starts,
            share_groups: self.shares.values().flat_map(Share::groups).collect(),
            sent,
            released: parts.released,
            last_packet_id: parts.last_packet_id,
            expires_after,
            ended_at_ms,
        }
    }

    /// Keeps what stays of the client, and publishes its will.
    async fn end(&mut self, end: End) {
        let Some(device) = &self.device else { return };
        let client_id = Arc::clone(&device.client_id);
        tracing::debug!(client_id = &*client_id, reason = %end.reason, "MQTT: {}", end.message);
        // The client's last messages come before its will, and its next connection must find the identifiers of those with QoS 2.
        let _ = timeout(WORK_TIMEOUT, self.work.by_ref().count()).await;
        // The fence abandons the remaining messages at once. Dropped one by one, a later message could outlive an earlier one.
        self.fence.close();
        self.work.clear();

        if let Some(EndedSession { session, expires_after: expires_after @ 1.., .. }) = &end.session {
            let session = self.stored_session(session.parts(), *expires_after, Some(now_ms()));
            self.store(session).await;
        } else if let Some(claim) = self.claim.as_ref().filter(|_| self.keeps_session) {
            self.broker.forget_sessions(&client_id, &[claim.number]).await;
            self.broker.forget_sessions(&client_id, &std::mem::take(&mut self.former)).await;
            self.broker.forget_received(&client_id).await;
        }
        self.hubs.iter().for_each(|hub| hub.leave(self.offers.subscriber));
        let will = end.will.zip(self.will_topic.take()).map(|((delay, message), kafka_topic)| ClaimedWill {
            delay: u32::try_from(delay.as_secs()).unwrap_or(u32::MAX),
            kafka_topic,
            message: *message,
            caller: self.device.as_ref().map(|device| device.caller.clone()),
        });
        self.shares.clear();
        if let Some(claim) = &self.claim {
            self.broker.end_claim(claim, will).await;
        }
    }
}

/// Ends once the sender is gone.
async fn closed(kept: &mut Option<oneshot::Receiver<()>>) {
    match kept {
        Some(kept) => drop(kept.await),
        None => pending().await,
    }
}

/// Ends once the node stops.
async fn stops(stopped: &mut watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stopped| *stopped).await;
}
