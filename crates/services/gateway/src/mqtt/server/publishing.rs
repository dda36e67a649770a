//! Messages on their way to Kafka.

use std::num::NonZeroU16;
use std::sync::Arc;

use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord, SendOrder};
use ottla_io::now_ms;
use ottla_mqtt::codec::Reason;
use ottla_mqtt::{Message, MessageRecord};
use ottla_record::Header;
use ottla_wire::ErrorCode;

use super::broker::Broker;
use super::exactly_once::OnceRecord;
use super::fence::WriteFence;
use crate::mqtt::SessionKey;

/// The reason for a failure that passes. It closes the connection, so that the client repeats its message.
pub(super) const TRY_AGAIN: Reason = Reason::ServerBusy;

/// Why a message was not stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NotStored {
    pub(super) reason: Reason,
    /// What the broker has said about an invalid record.
    pub(super) cause: Option<String>,
}

impl From<Reason> for NotStored {
    fn from(reason: Reason) -> Self {
        Self { reason, cause: None }
    }
}

impl From<ProduceError> for NotStored {
    fn from(error: ProduceError) -> Self {
        let cause = match &error {
            ProduceError::Rejected(refusal) if refusal.code == ErrorCode::InvalidRecord => {
                refusal.message.clone()
            }
            _ => None,
        };
        Self { reason: reason(error), cause }
    }
}

impl Broker {
    /// Begins to write a message. What it returns completes once all in-sync replicas have it, and later subscribers get it if it is
    /// retained. Messages are stored in the order of these calls. With an `order`, none is stored in a partition in which an earlier one
    /// has timed out.
    pub(super) async fn publish(
        self: &Arc<Self>,
        kafka_topic: &str,
        message: &Message,
        order: Option<&mut SendOrder>,
    ) -> Result<impl Future<Output = Result<(), NotStored>> + Send + use<>, Reason> {
        let record = message.to_record(now_ms());
        let copy = self.retained_copy(kafka_topic, message, &record).await?;
        let sent = send(&self.clients.producer, kafka_topic, &record, order).await.map_err(reason)?;
        let retained = copy.map(|copy| self.retain_after(sent.clone(), kafka_topic, copy));
        Ok(async move {
            sent.done().await?;
            if let Some(retained) = retained {
                retained.await.map_err(|_| TRY_AGAIN)?.map_err(reason)?;
            }
            Ok(())
        })
    }

    /// The same for a message of QoS 2 that the client may repeat on another connection: it is stored together with its identifier.
    pub(super) async fn publish_once(
        self: &Arc<Self>,
        kafka_topic: &str,
        message: &Message,
        client: &str,
        packet_id: NonZeroU16,
        fence: WriteFence,
    ) -> Result<impl Future<Output = Result<(), NotStored>> + Send + use<>, Reason> {
        let record = message.to_record(now_ms());
        let record = OnceRecord {
            kafka_topic: kafka_topic.to_owned(),
            retained_copy: self.retained_copy(kafka_topic, message, &record).await?,
            record,
            marker: SessionKey::Received(packet_id, client.to_owned()),
        };
        let stored = self.exactly_once.store(record, fence).await;
        let broker = Arc::clone(self);
        Ok(async move {
            if let Some(retained) = stored.await.unwrap_or_else(|_| Err(TRY_AGAIN.into()))? {
                broker.until_retained(&retained).await.map_err(reason)?;
            }
            Ok(())
        })
    }
}

/// Begins to write the record of a message.
pub(super) async fn send(
    producer: &Producer,
    topic: &str,
    record: &MessageRecord,
    order: Option<&mut SendOrder>,
) -> Result<Delivery, ProduceError> {
    let record = ProducerRecord {
        topic,
        key: Some(record.key.as_bytes()),
        value: Some(&record.value),
        headers: &headers(record),
        ..ProducerRecord::default()
    };

    match order {
        Some(order) => producer.send_in_order(&record, order).await,
        None => producer.send(&record).await,
    }
}

/// The headers of a message's record.
pub(super) fn headers(record: &MessageRecord) -> Vec<Header<'_>> {
    record.headers.iter().map(|(name, value)| Header { key: name.as_bytes(), value: Some(value) }).collect()
}

/// What a client is told about a record that was not stored.
pub(super) fn reason(error: ProduceError) -> Reason {
    match error {
        ProduceError::InBadCompany => TRY_AGAIN,
        error => reason_of_code(error.code()),
    }
}

/// A client discards a message that is refused, so only errors that would come again for the same message are refusals.
pub(super) fn reason_of_code(code: ErrorCode) -> Reason {
    match code {
        ErrorCode::TopicAuthorizationFailed => Reason::NotAuthorized,
        ErrorCode::InvalidTopicException => Reason::TopicNameInvalid,
        ErrorCode::MessageTooLarge
        | ErrorCode::RecordListTooLarge
        | ErrorCode::InvalidRecord
        | ErrorCode::PolicyViolation => Reason::ImplementationSpecific,
        _ => TRY_AGAIN,
    }
}

#[cfg(test)]
mod tests {
    use ottla_mqtt::codec::PacketType;

    use super::*;

    #[test]
    fn only_lasting_errors_refuse_a_message() {
        let is_refusal = |code| reason_of_code(code).fits(PacketType::PubAck);
        for passing in [
            ErrorCode::RequestTimedOut,
            ErrorCode::NotEnoughReplicas,
            ErrorCode::UnknownTopicOrPartition,
            ErrorCode::ProducerFenced,
            ErrorCode::UnknownServerError,
        ] {
            assert!(!is_refusal(passing), "{passing:?}");
        }
        assert!(is_refusal(ErrorCode::MessageTooLarge) && is_refusal(ErrorCode::TopicAuthorizationFailed));
        assert_eq!(reason(ProduceError::InBadCompany), TRY_AGAIN);
    }
}
