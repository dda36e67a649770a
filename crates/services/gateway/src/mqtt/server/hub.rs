//! One reader for each Kafka topic, which all subscribers of this node share.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_io::now_ms;
use ottla_mqtt::Message;
use ottla_mqtt::codec::Qos;
use ottla_mqtt::topic::Filter;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::broker::Broker;
use super::inbox::{Inbox, LogMessage};
use crate::mqtt::read_record;
use crate::shared::fanout::{Audience, Positions};

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(5);

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// How often to look for new partitions.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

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
    /// Whether the reader has a position. Whatever comes after that is delivered.
    is_ready: watch::Sender<bool>,
}

#[derive(Default)]
struct Subscribers {
    audience: Audience,
    inboxes: HashMap<u64, Arc<Inbox>>,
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
    pub(super) fn message(&self, topic: &Arc<str>, record: &ConsumerRecord<'_>) -> Option<Arc<LogMessage>> {
        let message = Message::from_record(&read_record(record)?, now_ms())?;
        let position = self.position(topic, record.partition(), record.offset().0);
        Some(Arc::new(LogMessage {
            topic: Arc::clone(topic),
            partition: record.partition(),
            position,
            message,
        }))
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
    pub(super) fn catch_up(&self, subscriber: u64, positions: &Positions) -> bool {
        self.subscribers.lock().audience.catch_up(subscriber, positions)
    }

    /// Whether a subscriber that reads by itself gets this record.
    pub(super) fn wants(&self, subscriber: u64, record: &ConsumerRecord<'_>) -> bool {
        let Some(name) = record.key().and_then(|key| str::from_utf8(key).ok()) else { return false };
        self.subscribers.lock().audience.wants(subscriber, record.partition(), record.offset().0, name)
    }

    /// The filters of a subscriber that begin behind these positions, and where.
    pub(super) fn later_starts(&self, subscriber: u64, positions: &Positions) -> Vec<(Filter, Positions)> {
        self.subscribers.lock().audience.later_starts(subscriber, positions)
    }

    /// How far the shared reader has read.
    pub(super) fn positions(&self) -> Positions {
        self.subscribers.lock().audience.positions().clone()
    }

    /// The next offsets that the client has not taken out of its inbox.
    pub(super) fn position_of(&self, subscriber: u64, inbox: &Inbox) -> Positions {
        let subscribers = self.subscribers.lock();
        let mut positions = subscribers.audience.position_of(subscriber);
        inbox.retreat(&self.topic, &mut positions);
        positions
    }

    /// Gives a record to all subscribers that want it.
    fn deliver(self: &Arc<Self>, broker: &Broker, record: &ConsumerRecord<'_>) {
        let (partition, offset) = (record.partition(), record.offset().0);
        let name = record.key().and_then(|key| str::from_utf8(key).ok());
        let mut subscribers = self.subscribers.lock();
        if offset < subscribers.audience.positions().of(partition) {
            subscribers.audience.go_back(partition, offset);
        }
        let recipients = name.map(|name| subscribers.audience.recipients(partition, offset, name));
        let recipients = recipients.unwrap_or_default();
        if !recipients.is_empty()
            && let Some(message) = broker.message(&self.topic, record)
        {
            for (subscriber, qos) in recipients {
                let Some(inbox) = subscribers.inboxes.get(&subscriber).cloned() else { continue };
                if inbox.push(Arc::clone(&message)) || qos.min(message.message.qos) == Qos::AtMostOnce {
                    continue;
                }
                let from = subscribers.audience.fall_behind(subscriber);
                inbox.push_behind(Arc::clone(self), from);
            }
        }
        subscribers.audience.advance(partition, offset + 1);
    }

    /// Notes the reader's position, behind records that consumers do not see.
    fn settle(&self, partition: i32, next: i64) {
        let audience = &mut self.subscribers.lock().audience;
        if next < audience.positions().of(partition) {
            audience.go_back(partition, next);
        } else {
            audience.advance(partition, next);
        }
    }
}

/// Reads a topic as long as it has subscribers.
async fn follow(broker: Arc<Broker>, hub: Arc<Hub>) {
    // The broker keeps the sender.
    let _ = broker.has_topics.subscribe().wait_for(|has_topics| *has_topics).await;
    while let Err(error) = read(&broker, &hub).await {
        tracing::warn!(%error, topic = &*hub.topic, "MQTT clients get no messages of this topic at the moment");
        if broker.end_unused(&hub) {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn read(broker: &Broker, hub: &Arc<Hub>) -> Result<(), ConsumerError> {
    if !*hub.is_ready.borrow() {
        for (partition, offset) in broker.clients.edge(&hub.topic, OffsetSpec::Latest).await?.iter() {
            hub.settle(partition, offset);
        }
        hub.is_ready.send_replace(true);
    }
    let mut consumer = broker.clients.reader_at(&hub.topic, &hub.positions()).await?;
    let (mut looked_up, mut used) = (Instant::now(), Instant::now());
    loop {
        let records = consumer.poll(POLL).await?;
        records.iter().for_each(|record| hub.deliver(broker, &record));
        for partition in consumer.assignment() {
            hub.settle(partition.partition, consumer.position(&partition).await?.0);
        }
        if !hub.subscribers.lock().audience.is_empty() {
            used = Instant::now();
        } else if used.elapsed() >= UNUSED_TIME && broker.end_unused(hub) {
            return Ok(());
        }
        if looked_up.elapsed() >= LOOKUP_INTERVAL {
            looked_up = Instant::now();
            let count = i32::try_from(broker.clients.partition_count(&hub.topic).await?).unwrap_or(i32::MAX);
            let known = consumer.assignment().len();
            if usize::try_from(count).is_ok_and(|count| count != known) {
                (0..count).for_each(|partition| hub.settle(partition, hub.positions().of(partition)));
                consumer = broker.clients.reader_at(&hub.topic, &hub.positions()).await?;
            }
        }
    }
}
