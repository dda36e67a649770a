//! Messages, and the Kafka records that hold them.

use bytes::Bytes;
use bytestring::ByteString;

use crate::codec::{Publish, PublishProperties, Qos, Will};
use crate::topic::check_name;

const QOS: &str = "mqtt.qos";
const RETAIN: &str = "mqtt.retain";
const PUBLISHER: &str = "mqtt.client-id";
const PAYLOAD_FORMAT: &str = "mqtt.payload-format";
const CONTENT_TYPE: &str = "mqtt.content-type";
const RESPONSE_TOPIC: &str = "mqtt.response-topic";
const CORRELATION_DATA: &str = "mqtt.correlation-data";
const EXPIRES: &str = "mqtt.expires";

/// What a client publishes, without what belongs to a single connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The MQTT topic.
    pub topic: ByteString,
    /// The content.
    pub payload: Bytes,
    /// How carefully the publisher had it delivered.
    pub qos: Qos,
    /// Whether the publisher asked to retain it.
    pub retain: bool,
    /// The client that published it. None if it came from elsewhere.
    pub publisher: Option<ByteString>,
    /// What version 5 adds, without topic alias and subscription identifiers.
    pub properties: PublishProperties,
}

/// The record of a message. The Kafka topic comes from a [`TopicMap`](crate::topic::TopicMap).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageRecord {
    /// The MQTT topic, so that Kafka keeps its order.
    pub key: ByteString,
    /// The payload as it came.
    pub value: Bytes,
    /// The user properties under their names, then what else is known, under names that begin with `mqtt.`.
    pub headers: Vec<(ByteString, Bytes)>,
}

impl Message {
    /// The message of a packet whose topic alias has been replaced.
    pub(crate) fn from_publish(publish: Publish, publisher: &ByteString) -> Self {
        let Publish { qos, retain, topic, payload, mut properties, .. } = publish;
        properties.topic_alias = None;
        Self { topic, payload, qos, retain, publisher: Some(publisher.clone()), properties }
    }

    /// The message of a will. It is kept as long as the connection, so it must not share the memory of a larger buffer.
    pub fn from_will(will: &Will, publisher: &ByteString) -> Self {
        let copy = |text: &ByteString| ByteString::from(&**text);
        let properties = &will.properties;
        Self {
            topic: copy(&will.topic),
            payload: Bytes::copy_from_slice(&will.payload),
            qos: will.qos,
            retain: will.retain,
            publisher: Some(publisher.clone()),
            properties: PublishProperties {
                payload_format_indicator: properties.payload_format_indicator,
                message_expiry_interval: properties.message_expiry_interval,
                response_topic: properties.response_topic.as_ref().map(copy),
                correlation_data: properties.correlation_data.as_deref().map(Bytes::copy_from_slice),
                user_properties: properties
                    .user_properties
                    .iter()
                    .map(|(name, value)| (copy(name), copy(value)))
                    .collect(),
                content_type: properties.content_type.as_ref().map(copy),
                ..PublishProperties::default()
            },
        }
    }

    /// The record to write at this time, in milliseconds since 1970.
    #[must_use]
    pub fn to_record(&self, now: i64) -> MessageRecord {
        let properties = &self.properties;
        let mut headers: Vec<(ByteString, Bytes)> = properties
            .user_properties
            .iter()
            .map(|(name, value)| (name.clone(), value.as_bytes().clone()))
            .collect();
        let mut add = |name, value| headers.push((ByteString::from_static(name), value));
        add(QOS, Bytes::from_static([b"0", b"1", b"2"][self.qos as usize]));
        if self.retain {
            add(RETAIN, Bytes::from_static(b"1"));
        }
        if let Some(publisher) = &self.publisher {
            add(PUBLISHER, publisher.as_bytes().clone());
        }
        if let Some(is_text) = properties.payload_format_indicator {
            add(PAYLOAD_FORMAT, Bytes::from_static(if is_text { b"1" } else { b"0" }));
        }
        if let Some(content_type) = &properties.content_type {
            add(CONTENT_TYPE, content_type.as_bytes().clone());
        }
        if let Some(response_topic) = &properties.response_topic {
            add(RESPONSE_TOPIC, response_topic.as_bytes().clone());
        }
        if let Some(correlation_data) = &properties.correlation_data {
            add(CORRELATION_DATA, correlation_data.clone());
        }
        if let Some(seconds) = properties.message_expiry_interval {
            let expires = now.saturating_add(i64::from(seconds) * 1000);
            add(EXPIRES, expires.to_string().into());
        }
        MessageRecord { key: self.topic.clone(), value: self.payload.clone(), headers }
    }

    /// The message of a record at this time, in milliseconds since 1970. None if the key is no topic name or the message
    /// has expired.
    ///
    /// Records need no headers: without `mqtt.qos` a message has QoS 1. Headers that MQTT cannot carry are left out,
    /// such as those that are not UTF-8.
    #[must_use]
    pub fn from_record(record: &MessageRecord, now: i64) -> Option<Self> {
        check_name(&record.key).ok()?;
        let mut message = Self {
            topic: record.key.clone(),
            payload: record.value.clone(),
            qos: Qos::AtLeastOnce,
            retain: false,
            publisher: None,
            properties: PublishProperties::default(),
        };
        for (name, value) in &record.headers {
            if value.len() <= u16::MAX.into() && !message.read_header(name, value, now) {
                return None;
            }
        }
        Some(message)
    }

    /// Returns false if the message has expired.
    fn read_header(&mut self, name: &ByteString, value: &Bytes, now: i64) -> bool {
        let text = ByteString::try_from(value.clone()).ok().filter(|text| !text.contains('\0'));
        let properties = &mut self.properties;
        match &**name {
            QOS => {
                self.qos = match &**value {
                    b"0" => Qos::AtMostOnce,
                    b"2" => Qos::ExactlyOnce,
                    _ => Qos::AtLeastOnce,
                }
            }
            RETAIN => self.retain = &**value == b"1",
            PUBLISHER => self.publisher = text,
            PAYLOAD_FORMAT => properties.payload_format_indicator = Some(&**value == b"1"),
            CONTENT_TYPE => properties.content_type = text,
            RESPONSE_TOPIC => properties.response_topic = text.filter(|topic| check_name(topic).is_ok()),
            CORRELATION_DATA => properties.correlation_data = Some(value.clone()),
            EXPIRES => {
                let Some(expires) = text.and_then(|text| text.parse::<i64>().ok()) else { return true };
                let left = expires.saturating_sub(now);
                if left <= 0 {
                    return false;
                }
                // Rounded up, so that the last second is not endless.
                let seconds = u32::try_from(left.saturating_add(999) / 1000).unwrap_or(u32::MAX);
                properties.message_expiry_interval = Some(seconds);
            }
            _ => {
                let name_fits = name.len() <= u16::MAX.into() && !name.contains('\0');
                properties
                    .user_properties
                    .extend(text.filter(|_| name_fits).map(|text| (name.clone(), text)));
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{Message, MessageRecord};
    use crate::codec::{PublishProperties, Qos};

    fn message() -> Message {
        Message {
            topic: "devices/pump7/heat".into(),
            payload: Bytes::from_static(b"\xff\0"),
            qos: Qos::ExactlyOnce,
            retain: true,
            publisher: Some("c1".into()),
            properties: PublishProperties {
                payload_format_indicator: Some(false),
                message_expiry_interval: Some(60),
                response_topic: Some("answers/1".into()),
                correlation_data: Some(Bytes::from_static(b"\x01")),
                user_properties: vec![("unit".into(), "°C".into()), ("unit".into(), String::new().into())],
                content_type: Some("text/plain".into()),
                ..PublishProperties::default()
            },
        }
    }

    #[test]
    fn records_keep_all_of_a_message() {
        let record = message().to_record(1_000_000);
        let headers: Vec<String> =
            record.headers.iter().map(|(name, value)| format!("{name}={}", value.escape_ascii())).collect();
        let expected = "unit=\\xc2\\xb0C unit= mqtt.qos=2 mqtt.retain=1 mqtt.client-id=c1 mqtt.payload-format=0 \
                        mqtt.content-type=text/plain mqtt.response-topic=answers/1 mqtt.correlation-data=\\x01 \
                        mqtt.expires=1060000";
        assert_eq!(headers.join(" "), expected);
        assert_eq!(Message::from_record(&record, 1_000_000), Some(message()));
    }

    #[test]
    fn messages_expire() {
        let record = message().to_record(0);
        let left = |now| Message::from_record(&record, now)?.properties.message_expiry_interval;
        assert_eq!((left(58_000), left(59_001), left(60_000)), (Some(2), Some(1), None));
    }

    /// Other programs write records, too.
    #[test]
    fn records_of_kafka_clients() {
        let headers =
            [("trace", &b"\xff"[..]), ("a", b"b"), ("mqtt.expires", b"soon"), ("mqtt.response-topic", b"#")];
        let headers = headers.map(|(name, value)| (name.into(), Bytes::from_static(value)));
        let record = MessageRecord { key: "a/b".into(), value: Bytes::new(), headers: headers.into() };
        let message = Message::from_record(&record, 0).expect("it is a message");
        assert_eq!(message.qos, Qos::AtLeastOnce);
        let user_properties = vec![("a".into(), "b".into())];
        assert_eq!(message.properties, PublishProperties { user_properties, ..PublishProperties::default() });
        let record = MessageRecord { key: "orders/#".into(), ..record };
        assert_eq!(Message::from_record(&record, 0), None);
    }
}
