//! Messages from Kafka's records, and as JSON.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use bytestring::ByteString;
use ottla_client::consumer::ConsumerRecord;
use ottla_mqtt::{Message, MessageRecord};
use serde_json::{Value, json};

/// What a consumer has read, as a message's record. None without a key in UTF-8. Headers whose names are not UTF-8 are left out.
pub fn read_record(record: &ConsumerRecord<'_>) -> Option<MessageRecord> {
    let text = |bytes: &[u8]| str::from_utf8(bytes).ok().map(ByteString::from);
    let header = |(name, value): (&[u8], Option<&[u8]>)| {
        Some((text(name)?, Bytes::copy_from_slice(value.unwrap_or_default())))
    };
    Some(MessageRecord {
        key: text(record.key()?)?,
        // A copy, since the record shares the memory of all that was read with it.
        value: Bytes::copy_from_slice(record.value().unwrap_or_default()),
        headers: record.headers().filter_map(header).collect(),
    })
}

/// A message that waits for its time, such as a will. Its expiry counts from then on.
pub fn message_to_json(message: &Message) -> Value {
    let MessageRecord { key, value, headers } = message.to_record(0);
    let headers: Vec<Value> =
        headers.iter().map(|(name, value)| json!([&**name, BASE64_STANDARD.encode(value)])).collect();
    json!({"topic": &*key, "payload": BASE64_STANDARD.encode(value), "headers": headers})
}

/// Reads what [`message_to_json`] has written.
pub fn message_from_json(json: &Value) -> Option<Message> {
    let bytes = |value: &Value| BASE64_STANDARD.decode(value.as_str()?).ok().map(Bytes::from);
    let header = |header: &Value| Some((header.get(0)?.as_str()?.into(), bytes(header.get(1)?)?));
    let record = MessageRecord {
        key: json.get("topic")?.as_str()?.into(),
        value: bytes(json.get("payload")?)?,
        headers: json.get("headers")?.as_array()?.iter().filter_map(header).collect(),
    };
    Message::from_record(&record, 0)
}

#[cfg(test)]
mod tests {
    use ottla_mqtt::codec::{PublishProperties, Qos};

    use super::*;

    #[test]
    fn message_keeps_its_lifetime_as_json() {
        let message = Message {
            topic: "pumps/7/state".into(),
            payload: Bytes::from_static(b"gone \xff"),
            qos: Qos::AtLeastOnce,
            retain: true,
            publisher: Some("pump7".into()),
            properties: PublishProperties {
                message_expiry_interval: Some(60),
                user_properties: vec![("site".into(), "Köln".into())],
                ..PublishProperties::default()
            },
        };
        assert_eq!(message_from_json(&message_to_json(&message)), Some(message));
        assert_eq!(message_from_json(&json!({"topic": "a/#", "payload": "", "headers": []})), None);
    }
}
