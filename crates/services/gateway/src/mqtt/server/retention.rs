//! Retained messages: what clients get as soon as they subscribe.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord};
use ottla_io::now_ms;
use ottla_mqtt::codec::Reason;
use ottla_mqtt::topic::Filter;
use ottla_mqtt::{Message, MessageRecord};
use ottla_record::Header;
use ottla_service::{FollowedTopic, TopicEvent};
use parking_lot::{Mutex, RwLock};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinHandle;

use super::broker::Broker;
use super::device::Device;
use super::inbox::LogMessage;
use super::publishing::{TRY_AGAIN, headers};
use super::retained_region::RegionChecks;
use crate::mqtt::{RETAINED_TOPIC, RETAINED_TOPIC_HEADER, Retained, RetainedMessages, read_record};

pub(super) struct Retention {
    pub(super) messages: RwLock<RetainedMessages>,
    pub(super) topic: FollowedTopic,
    pub(super) regions: RegionChecks,
    /// By MQTT topic, what ends once the producer has the copy of its last message.
    last_copies: Mutex<HashMap<ByteString, oneshot::Receiver<()>>>,
}

impl Retention {
    pub(super) fn new(topic: FollowedTopic) -> Self {
        Self {
            messages: RwLock::default(),
            topic,
            regions: RegionChecks::default(),
            last_copies: Mutex::default(),
        }
    }
}

impl Broker {
    /// Follows the topic with the retained messages.
    pub(super) async fn follow_retained(self: Arc<Self>) {
        tokio::spawn(Arc::clone(&self).watch_regions());
        let Retention { messages, topic, regions, .. } = &self.retention;
        let mut follower = topic.follower();
        loop {
            match follower.next().await {
                TopicEvent::Records(records) => {
                    for record in records.iter() {
                        if let Some(message) = read_record(&record) {
                            messages.write().replay(record.offset().0, message);
                        }
                    }
                }
                TopicEvent::Reset => *messages.write() = RetainedMessages::default(),
                TopicEvent::Loaded => {
                    messages.read().kafka_topics().into_iter().for_each(|topic| regions.watch(topic))
                }
            }
        }
    }

    /// The record for the topic of retained messages, if the message needs one.
    pub(super) async fn retained_copy(
        &self,
        kafka_topic: &str,
        message: &Message,
        record: &MessageRecord,
    ) -> Result<Option<MessageRecord>, Reason> {
        if !message.retain {
            return Ok(None);
        }
        if self.retention.topic.ready().await.is_err() {
            return Err(TRY_AGAIN);
        }
        let obstacle = if record.value.is_empty() { None } else { self.region_obstacle(kafka_topic).await? };
        let messages = self.retention.messages.read();
        if let Some(obstacle) = obstacle {
            self.warn(&format_args!("messages of {kafka_topic} are stored, but not retained: {obstacle}"));
            // Later subscribers must not take the former message for the last one.
            let tombstone =
                MessageRecord { key: record.key.clone(), value: Bytes::new(), headers: Vec::new() };
            return Ok(messages.contains(&message.topic).then_some(tombstone));
        }
        let has_room = messages.has_room(&message.topic, message.payload.len());
        if has_room { Ok(Some(record.clone())) } else { Err(Reason::QuotaExceeded) }
    }

    /// Retains a message once its topic has accepted it, even if the client is gone by then. The copies of one MQTT topic are written in
    /// the order of these calls.
    pub(super) fn retain_after(
        self: &Arc<Self>,
        sent: Delivery,
        kafka_topic: &str,
        copy: MessageRecord,
    ) -> JoinHandle<Result<(), ProduceError>> {
        let (broker, kafka_topic) = (Arc::clone(self), kafka_topic.to_owned());
        let (turn, turn_ended) = oneshot::channel();
        let former = self.retention.last_copies.lock().insert(copy.key.clone(), turn_ended);
        tokio::spawn(async move {
            if let Some(former) = former {
                let _ = former.await;
            }
            // A contract refuses the empty message that ends a retention, which must end all the same.
            let retained = match sent.done().await {
                Err(error) if !copy.value.is_empty() => Err(error),
                _ => retain(&broker.clients.producer, &kafka_topic, &copy).await,
            };
            drop(turn);
            broker.forget_last_copy(&copy.key);
            broker.until_retained(&retained?).await
        })
    }

    fn forget_last_copy(&self, name: &ByteString) {
        let mut last_copies = self.retention.last_copies.lock();
        if last_copies.get_mut(name).is_some_and(|last| last.try_recv() == Err(TryRecvError::Closed)) {
            last_copies.remove(name);
        }
    }

    /// Waits until the message is retained, and this node has it.
    pub(super) async fn until_retained(&self, delivery: &Delivery) -> Result<(), ProduceError> {
        // If reading takes longer, the message is retained nevertheless.
        self.retention.topic.has_read(&[delivery.done().await?.offset.0 + 1]).await;
        Ok(())
    }

    /// The retained messages for a new subscription.
    pub(super) async fn retained(
        &self,
        device: &Device,
        filter: &Filter,
        topics: &[&str],
    ) -> Vec<Arc<LogMessage>> {
        if self.retention.topic.ready().await.is_err() {
            return Vec::new();
        }
        let messages = self.retention.messages.read();
        let is_meant = |retained: &&Retained| {
            let topic = retained.kafka_topic.as_str();
            topics.contains(&topic)
                && device.topics.mqtt_topic(topic, retained.record.key.as_bytes()).is_some()
        };
        messages
            .matching(filter)
            .filter(is_meant)
            .filter_map(|retained| self.retained_message(retained))
            .collect()
    }

    /// The retained message at an offset, if it is still retained.
    pub(super) fn retained_at(&self, offset: i64) -> Option<Arc<LogMessage>> {
        self.retained_message(self.retention.messages.read().at(offset)?)
    }

    fn retained_message(&self, retained: &Retained) -> Option<Arc<LogMessage>> {
        let message = Message::from_record(&retained.record, now_ms())?;
        let topic: Arc<str> = RETAINED_TOPIC.into();
        let position = self.position(&topic, None, 0, retained.offset);
        Some(Arc::new(LogMessage {
            topic,
            mark: None,
            partition: 0,
            position,
            message,
            _charge: self.memory.charge(size_of::<LogMessage>()),
        }))
    }
}

/// Begins to keep a message for later subscribers, or to end that if it has no payload.
pub(super) async fn retain(
    producer: &Producer,
    kafka_topic: &str,
    record: &MessageRecord,
) -> Result<Delivery, ProduceError> {
    let mut headers = headers(record);
    headers.push(Header { key: RETAINED_TOPIC_HEADER.as_bytes(), value: Some(kafka_topic.as_bytes()) });
    let record = ProducerRecord {
        topic: RETAINED_TOPIC,
        partition: Some(0),
        key: Some(record.key.as_bytes()),
        value: (!record.value.is_empty()).then_some(&*record.value),
        headers: &headers,
        ..ProducerRecord::default()
    };
    producer.send(&record).await
}
