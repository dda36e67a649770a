//! Retained messages: what clients get as soon as they subscribe.

use std::sync::Arc;

use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord};
use ottla_io::now_ms;
use ottla_mqtt::codec::Reason;
use ottla_mqtt::topic::Filter;
use ottla_mqtt::{Message, MessageRecord};
use ottla_record::Header;
use ottla_service::{FollowedTopic, TopicEvent};
use parking_lot::RwLock;

use super::broker::Broker;
use super::device::Device;
use super::inbox::LogMessage;
use super::publishing::{TRY_AGAIN, headers};
use crate::mqtt::{RETAINED_TOPIC, RETAINED_TOPIC_HEADER, Retained, RetainedMessages, read_record};

pub(super) struct Retention {
    messages: RwLock<RetainedMessages>,
    topic: FollowedTopic,
}

impl Retention {
    pub(super) fn new(topic: FollowedTopic) -> Self {
        Self { messages: RwLock::default(), topic }
    }
}

impl Broker {
    /// Follows the topic with the retained messages.
    pub(super) async fn follow_retained(self: Arc<Self>) {
        let Retention { messages, topic } = &self.retention;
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
                TopicEvent::Loaded => {}
            }
        }
    }

    /// Checks that there is room for a message, if it is to be retained.
    pub(super) async fn check_retention(&self, message: &Message) -> Result<(), Reason> {
        if !message.retain {
            return Ok(());
        }
        if self.retention.topic.ready().await.is_err() {
            return Err(TRY_AGAIN);
        }
        let has_room = self.retention.messages.read().has_room(&message.topic, message.payload.len());
        if has_room { Ok(()) } else { Err(Reason::QuotaExceeded) }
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
        let position = self.position(&topic, 0, retained.offset);
        Some(Arc::new(LogMessage { topic, partition: 0, position, message }))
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
