//! Messages that wait for a client.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::OnceLock;

use ottla_client::consumer::{ConsumerRecord, MemoryCharge};
use ottla_mqtt::Message;
use ottla_mqtt::connection::Position;
use ottla_mqtt::topic::CallerTopics;
use ottla_service::{TopicIdentity, TopicMark};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::hub::Hub;
use crate::shared::fanout::{Positions, TopicPosition, carry};

/// How many messages may wait, and their bytes. One message may always wait, whatever its size.
pub(super) const MESSAGES_MAX: usize = 256;
pub(super) const BYTES_MAX: usize = 128 << 10;

/// A message from Kafka, which all clients that get it share.
pub(super) struct LogMessage {
    pub(super) topic: Arc<str>,
    /// None for retained messages and those of shared subscriptions, which do not count for a session's position.
    pub(super) mark: Option<TopicMark>,
    pub(super) partition: i32,
    pub(super) position: Position,
    pub(super) message: Message,
    pub(super) _charge: MemoryCharge,
}

impl LogMessage {
    /// The memory of the message of a record.
    pub(super) fn bytes_of(record: &ConsumerRecord<'_>) -> usize {
        size_of::<Self>() + record.key().map_or(0, <[u8]>::len) + record.value().map_or(0, <[u8]>::len)
    }

    /// Moves positions in the topic `now` back to this message.
    pub(super) fn retreat(&self, now: &TopicIdentity, positions: &mut Positions) {
        positions.retreat(self.partition, carry(now, self.mark, self.partition, self.position.offset));
    }
}

/// What waits for a client.
pub(super) enum Entry {
    Message(Arc<LogMessage>),
    /// From here on, the client must read this topic by itself.
    Behind(Arc<Hub>, TopicPosition),
}

/// The messages that the hubs have for a client, in their order.
#[derive(Default)]
pub(super) struct Inbox {
    entries: Mutex<Entries>,
    changed: Notify,
    /// The names that `ottla.mqtt.topics` opens to the client, once it has logged in.
    pub(super) topics: OnceLock<CallerTopics>,
}

#[derive(Default)]
struct Entries {
    queue: VecDeque<Entry>,
    bytes: usize,
}

impl Inbox {
    /// Whether a record with this name in this Kafka topic is open to the client. Other devices' messages must not take its room.
    pub(super) fn accepts(&self, kafka_topic: &str, name: &str) -> bool {
        self.topics.get().is_some_and(|topics| topics.kafka_topic(name) == Some(kafka_topic))
    }

    pub(super) fn bytes(&self) -> usize {
        self.entries.lock().bytes
    }

    /// Adds a message. False if there is no room.
    pub(super) fn push(&self, message: Arc<LogMessage>) -> bool {
        let mut entries = self.entries.lock();
        let bytes = entries.bytes + message.message.payload.len();
        if !entries.queue.is_empty() && (bytes > BYTES_MAX || entries.queue.len() >= MESSAGES_MAX) {
            return false;
        }
        entries.bytes = bytes;
        entries.queue.push_back(Entry::Message(message));
        drop(entries);
        self.changed.notify_one();
        true
    }

    /// Tells the client that it has to read a topic by itself.
    pub(super) fn push_behind(&self, hub: Arc<Hub>, from: TopicPosition) {
        self.entries.lock().queue.push_back(Entry::Behind(hub, from));
        self.changed.notify_one();
    }

    pub(super) fn pop(&self) -> Option<Entry> {
        let mut entries = self.entries.lock();
        let entry = entries.queue.pop_front();
        if let Some(Entry::Message(message)) = &entry {
            entries.bytes -= message.message.payload.len();
        }
        entry
    }

    /// Moves positions back to the first record of the topic that still waits here.
    pub(super) fn retreat(&self, topic: &str, now: &TopicIdentity, positions: &mut Positions) {
        for entry in &self.entries.lock().queue {
            match entry {
                Entry::Message(message) if *message.topic == *topic => message.retreat(now, positions),
                Entry::Behind(hub, from) if *hub.topic == *topic => {
                    positions.relocate(&|partition, offset| {
                        offset.min(carry(now, from.mark, partition, from.offsets.of(partition)))
                    })
                }
                _ => {}
            }
        }
    }

    /// Waits until something was added since the last call.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }
}
