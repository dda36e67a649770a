//! One reader for each Kafka topic, which all subscribers of this node share.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::ReaderKind;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_io::now_ms;
use ottla_mqtt::Message;
use ottla_mqtt::codec::Qos;
use ottla_mqtt::topic::Filter;
use ottla_service::{TopicIdentity, TopicMark};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::broker::Broker;
use super::history::History;
use super::inbox::{Inbox, LogMessage};
use crate::mqtt::read_record;
use crate::shared::clients::{is_replaced, take_removed};
use crate::shared::fanout::{Audience, Positions, TopicPosition, carry, last_epochs};

/// The longest wait for records, after which the reader looks whether its topic has changed.
const POLL: Duration = Duration::from_secs(1);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// The pause before a topic that has changed is looked up.
const SHORT_PAUSE: Duration = Duration::from_millis(100);

/// How long a hub without subscribers goes on.
const UNUSED_TIME: Duration = Duration::from_secs(10);

/// How long a subscription waits until the reader knows the end of the topic.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// The hubs of this node, by Kafka topic.
#[derive(Default)]
pub(super) struct Hubs(Mutex<HashMap<Arc<str>, Arc<Hub>>>);

/// The reader at the end of a Kafka topic, and its subscribers.
pub(super) struct Hub {
    pub(super) topic: Arc<str>,
    subscribers: Mutex<Subscribers>,
    pub(super) history: History,
    /// Whether the reader has a position. Whatever comes after that is delivered.
    is_ready: watch::Sender<bool>,
}

#[derive(Default)]
struct Subscribers {
    audience: Audience,
    inboxes: HashMap<u64, Arc<Inbox>>,
    /// The topic that the positions of the audience belong to. None until the reader has a position.
    identity: Option<TopicIdentity>,
    /// As in a [`TopicPosition`], for the positions of all live subscribers.
    epochs: BTreeMap<i32, i32>,
}

impl Subscribers {
    fn mark(&self) -> Option<TopicMark> {
        self.identity.as_ref().map(TopicIdentity::mark)
    }

    fn marked(&self, offsets: Positions) -> TopicPosition {
        TopicPosition { offsets, mark: self.mark(), epochs: self.epochs.clone() }
    }

    fn raise_epochs(&mut self, epochs: impl IntoIterator<Item = (i32, i32)>) {
        for (partition, epoch) in epochs {
            let known = self.epochs.entry(partition).or_insert(epoch);
            *known = epoch.max(*known);
        }
    }
}

impl Hubs {
    /// The memory of their indexes.
    pub(super) fn index_bytes(&self) -> usize {
        self.0.lock().values().map(|hub| hub.history.bytes()).sum()
    }
}

impl Broker {
    /// Subscribes a client to the messages of a Kafka topic that match a filter. One that was away gives the filter's `start`, and reads
    /// the earlier messages by itself first.
    pub(super) fn subscribe(
        self: &Arc<Self>,
        topic: &str,
        (subscriber, inbox): (u64, &Arc<Inbox>),
        (filter, qos): (&Filter, Qos),
        start: Option<Positions>,
    ) -> Arc<Hub> {
        let mut hubs = self.hubs.0.lock();
        let hub = hubs.get(topic).cloned().unwrap_or_else(|| {
            let topic: Arc<str> = topic.into();
            let hub = Arc::new(Hub {
                topic: Arc::clone(&topic),
                subscribers: Mutex::default(),
                history: History::default(),
                is_ready: watch::Sender::new(false),
            });
            hubs.insert(topic, Arc::clone(&hub));
            tokio::spawn(follow(Arc::clone(self), Arc::clone(&hub)));
            hub
        });
        // With the table locked, the hub cannot end meanwhile.
        let mut subscribers = hub.subscribers.lock();
        match start {
            Some(start) => subscribers.audience.resume(subscriber, filter, qos, start),
            None => subscribers.audience.subscribe(subscriber, filter, qos),
        }
        subscribers.inboxes.insert(subscriber, Arc::clone(inbox));
        drop(subscribers);
        hub
    }

    /// Removes a hub that has no subscribers.
    fn end_unused(&self, hub: &Hub) -> bool {
        let mut hubs = self.hubs.0.lock();
        let is_unused = hub.subscribers.lock().audience.is_empty();
        if is_unused {
            hubs.remove(&hub.topic);
        }
        is_unused
    }

    /// The message of a record, if it is one.
    pub(super) fn message(
        &self,
        topic: &Arc<str>,
        mark: Option<TopicMark>,
        record: &ConsumerRecord<'_>,
    ) -> Option<LogMessage> {
        let message = Message::from_record(&read_record(record)?, now_ms())?;
        let partition = record.partition();
        let position = self.position(topic, mark, partition, record.offset().0);
        let charge = self.memory.charge(LogMessage::bytes_of(record));
        Some(LogMessage { topic: Arc::clone(topic), mark, partition, position, message, _charge: charge })
    }
}

impl Hub {
    /// Waits until the reader has a position. False if the topic cannot be read.
    pub(super) async fn is_ready(&self) -> bool {
        let mut is_ready = self.is_ready.subscribe();
        let ready = timeout(READY_TIMEOUT, is_ready.wait_for(|is_ready| *is_ready)).await;
        ready.is_ok_and(|ready| ready.is_ok())
    }

    pub(super) fn unsubscribe(&self, subscriber: u64, filter: &Filter) {
        self.subscribers.lock().audience.unsubscribe(subscriber, filter);
    }

    pub(super) fn leave(&self, subscriber: u64) {
        let mut subscribers = self.subscribers.lock();
        subscribers.audience.leave(subscriber);
        subscribers.inboxes.remove(&subscriber);
    }

    /// Makes a subscriber live again if it has read as far as the shared reader.
    pub(super) fn catch_up(&self, subscriber: u64, position: &TopicPosition) -> bool {
        let mut subscribers = self.subscribers.lock();
        let is_live = position.mark == subscribers.mark()
            && subscribers.audience.catch_up(subscriber, &position.offsets);
        if is_live {
            // The subscriber may be ahead.
            subscribers.raise_epochs(position.epochs.clone());
        }
        is_live
    }

    /// See [`Audience::set_finishing`].
    pub(super) fn set_finishing(&self, subscriber: u64, is_finishing: bool) {
        self.subscribers.lock().audience.set_finishing(subscriber, is_finishing);
    }

    /// See [`Audience::relocate`].
    pub(super) fn relocate(&self, subscriber: u64, to: &impl Fn(i32, i64) -> i64) {
        self.subscribers.lock().audience.relocate(subscriber, to);
    }

    /// Whether a subscriber that reads by itself gets this record.
    pub(super) fn wants(&self, subscriber: u64, record: &ConsumerRecord<'_>) -> bool {
        let Some(name) = record.key().and_then(|key| str::from_utf8(key).ok()) else { return false };
        let subscribers = self.subscribers.lock();
        subscribers.audience.wants(subscriber, record.partition(), record.offset().0, name)
            && subscribers.inboxes.get(&subscriber).is_some_and(|inbox| inbox.accepts(&self.topic, name))
    }

    /// Filters that match all messages of this topic for a subscriber, and few others.
    pub(super) fn narrowed_filters(&self, subscriber: u64) -> Vec<String> {
        let subscribers = self.subscribers.lock();
        let Some(topics) = subscribers.inboxes.get(&subscriber).and_then(|inbox| inbox.topics.get()) else {
            return Vec::new();
        };
        subscribers
            .audience
            .filters(subscriber)
            .flat_map(|filter| topics.narrowed(filter, &self.topic))
            .collect()
    }

    /// The topic that the shared reader's offsets belong to.
    pub(super) fn mark(&self) -> Option<TopicMark> {
        self.subscribers.lock().mark()
    }

    /// How far the shared reader has read a partition.
    pub(super) fn offset(&self, partition: i32) -> i64 {
        self.subscribers.lock().audience.positions().of(partition)
    }

    /// The filters of a subscriber that begin behind these positions, and where.
    pub(super) fn later_starts(&self, subscriber: u64, positions: &Positions) -> Vec<(Filter, Positions)> {
        self.subscribers.lock().audience.later_starts(subscriber, positions)
    }

    /// How far the shared reader has read.
    pub(super) fn position(&self) -> TopicPosition {
        let subscribers = self.subscribers.lock();
        subscribers.marked(subscribers.audience.positions().clone())
    }

    /// The topic that the shared reader reads.
    pub(super) fn identity(&self) -> Option<TopicIdentity> {
        self.subscribers.lock().identity.clone()
    }

    /// The position of a client before the messages in its inbox, and before one that it has `held` back.
    pub(super) fn position_of(
        &self,
        subscriber: u64,
        inbox: &Inbox,
        held: Option<&LogMessage>,
    ) -> TopicPosition {
        let subscribers = self.subscribers.lock();
        let mut offsets = subscribers.audience.position_of(subscriber);
        if let Some(identity) = &subscribers.identity {
            inbox.retreat(&self.topic, identity, &mut offsets);
            held.iter().for_each(|held| held.retreat(identity, &mut offsets));
        }
        subscribers.marked(offsets)
    }

    /// Begins at the end of the first topic. In one that replaces it, subscribers get all that is new to them.
    fn begin(&self, mut identity: TopicIdentity, end: TopicPosition) {
        // If the restore has not noted where it ended, it has at most the records that are there now.
        if let Some(origin) = identity.origin.as_mut().filter(|origin| origin.ends.is_empty()) {
            origin.ends = end.offsets.iter().map(|(_, offset)| offset).collect();
        }
        let mut subscribers = self.subscribers.lock();
        let former = subscribers.mark();
        if former.is_some() {
            let to = |partition, offset| carry(&identity, former, partition, offset);
            subscribers.audience.replace_topic(&end.offsets, &to);
        } else {
            end.offsets
                .iter()
                .for_each(|(partition, offset)| subscribers.audience.advance(partition, offset));
        }
        (subscribers.identity, subscribers.epochs) = (Some(identity), end.epochs);
        drop(subscribers);
        self.history.clear();
        self.is_ready.send_replace(true);
    }

    /// Gives a record to all subscribers that want it.
    fn deliver(self: &Arc<Self>, broker: &Broker, record: &ConsumerRecord<'_>) {
        let (partition, offset) = (record.partition(), record.offset().0);
        let name = record.key().and_then(|key| str::from_utf8(key).ok());
        let mut subscribers = self.subscribers.lock();
        if offset < subscribers.audience.positions().of(partition) {
            subscribers.audience.go_back(partition, offset);
            self.history.clear();
        }
        let recipients = name.map(|name| subscribers.audience.recipients(partition, offset, name));
        let recipients = recipients.unwrap_or_default();
        if !recipients.is_empty()
            && let Some(message) = broker.message(&self.topic, subscribers.mark(), record).map(Arc::new)
        {
            for (subscriber, qos) in recipients {
                let Some(inbox) = subscribers.inboxes.get(&subscriber).cloned() else { continue };
                if !inbox.accepts(&self.topic, &message.message.topic) {
                    continue;
                }
                // A message that may not be dropped is read again later, so it need not wait in scarce memory.
                let may_drop = qos.min(message.message.qos) == Qos::AtMostOnce;
                let has_memory = may_drop
                    || broker.memory.free_bytes() > 0
                    || inbox.bytes() + message.message.payload.len() <= broker.memory.share();
                if has_memory && inbox.push(Arc::clone(&message)) || may_drop {
                    continue;
                }
                let from = subscribers.audience.fall_behind(subscriber);
                inbox.push_behind(Arc::clone(self), subscribers.marked(from));
            }
        }
        subscribers.audience.advance(partition, offset + 1);
    }

    /// Notes the reader's position, behind records that consumers do not see.
    fn settle(&self, partition: i32, next: i64) {
        let audience = &mut self.subscribers.lock().audience;
        if next < audience.positions().of(partition) {
            audience.go_back(partition, next);
            self.history.clear();
        } else {
            audience.advance(partition, next);
        }
    }
}

/// Reads a topic as long as it has subscribers.
async fn follow(broker: Arc<Broker>, hub: Arc<Hub>) {
    // The broker keeps the sender.
    let _ = broker.has_topics.subscribe().wait_for(|has_topics| *has_topics).await;
    let mut last_problem = None;
    loop {
        let problem = match read(&broker, &hub).await {
            Ok(Stop::Unused) => return,
            Ok(Stop::TopicChanged) => None,
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = problem.as_ref().filter(|_| problem != last_problem) {
            tracing::warn!(%error, topic = &*hub.topic, "cannot deliver messages from this topic to MQTT clients at the moment");
        }
        if broker.end_unused(&hub) {
            return;
        }
        tokio::time::sleep(if problem.is_some() { PAUSE } else { SHORT_PAUSE }).await;
        last_problem = problem;
    }
}

/// Why a hub gives up its consumer.
enum Stop {
    Unused,
    /// The topic is deleted, is another one, or has more partitions.
    TopicChanged,
}

async fn read(broker: &Broker, hub: &Arc<Hub>) -> Result<Stop, ConsumerError> {
    let topic = &*hub.topic;
    let identity = broker.clients.identity(topic).await?;
    let (mark, count) = (identity.mark(), identity.partitions);
    if hub.identity().is_none_or(|known| known.id != identity.id) {
        let end = broker.clients.end(topic, &identity).await?;
        hub.begin(identity, end);
    }
    // New partitions are read from their start.
    (0..).take(count).for_each(|partition| hub.subscribers.lock().audience.advance(partition, 0));
    let mut consumer = broker.clients.reader_at(ReaderKind::Job, topic, &hub.position().offsets).await?;
    let mut used = Instant::now();
    loop {
        let records = consumer.poll(POLL).await?;
        if is_replaced(&consumer, topic, Some(mark)) {
            return Ok(Stop::TopicChanged);
        }
        let mut indexed_from = hub.history.retain_index().then(|| hub.position().offsets);
        for (partition, offsets) in take_removed(&mut consumer) {
            indexed_from.iter_mut().for_each(|from| from.advance(partition, offsets.end));
            broker.report_removed("each connected subscriber", topic, partition, &offsets);
        }
        hub.subscribers.lock().raise_epochs(last_epochs(&records));
        records.iter().for_each(|record| hub.deliver(broker, &record));
        for partition in consumer.assignment() {
            if let Some(next) = consumer.known_position(&partition) {
                hub.settle(partition.partition, next.0);
            }
        }
        if let Some(from) = &indexed_from {
            hub.history.add_live(from, &hub.position().offsets, &records);
        }

        if indexed_from.is_some() || !hub.subscribers.lock().audience.is_empty() {
            used = Instant::now();
        } else if used.elapsed() >= UNUSED_TIME && broker.end_unused(hub) {
            return Ok(Stop::Unused);
        }
        let cluster = consumer.client().metadata().cluster();
        if cluster.topic(topic).is_some_and(|now| {
            now.error == ErrorCode::UnknownTopicOrPartition || now.partitions.len() > count
        }) {
            return Ok(Stop::TopicChanged);
        }
    }
}
