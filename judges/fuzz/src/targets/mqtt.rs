//! A whole conversation of an MQTT client with a server that agrees to everything, and the texts of topics.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_mqtt::codec::{Decoder, Packet, Version};
use ottla_mqtt::connection::{Action, Connection, Limits, Position, Source};
use ottla_mqtt::topic::{Filter, TopicMap};
use ottla_mqtt::{Message, MessageRecord};

use crate::Target;

pub(super) const TARGET: Target = Target::new("mqtt", run, seeds);

const NOW: Duration = Duration::ZERO;

fn run(input: &[u8]) {
    for version in [Version::V31, Version::V3, Version::V5] {
        let mut buffer = BytesMut::from(input);
        let mut decoder = Decoder::with_version(version, usize::MAX);
        while let Ok(Some(packet)) = decoder.decode(&mut buffer) {
            check_round_trip(version, &packet);
        }
    }
    converse(input);
    check_topics(input);
}

/// Reading what was written gives the same bytes again. Version 3.1.1 has no place for some reasons.
fn check_round_trip(version: Version, packet: &Packet) {
    let written = write(version, packet);
    let read = Decoder::with_version(version, usize::MAX).decode(&mut written.clone());
    let read = read.expect("what was written is valid").expect("what was written is complete");
    assert_eq!(write(version, &read), written);
}

fn write(version: Version, packet: &Packet) -> BytesMut {
    let mut written = BytesMut::new();
    packet.encode(version, &mut written).expect("the packet can be written");
    written
}

/// Lets the client in, stores what it publishes, and sends it back.
fn converse(input: &[u8]) {
    let mut connection = Connection::new(Limits::default(), "fresh", NOW);
    let mut buffer = BytesMut::from(input);
    let mut offset = 0;
    connection.handle_bytes(&mut buffer, NOW);
    while let Some(action) = connection.poll_action() {
        match action {
            Action::Send(packet) => check_round_trip(connection.version(), &packet),
            Action::LogIn(_) => connection.handle_login(Ok(None), NOW),
            Action::Write(id, message) => {
                connection.handle_written(id, Ok(()), NOW);
                if let Some(message) = Message::from_record(&message.to_record(0), 0) {
                    offset += 1;
                    connection.handle_message(&message, Position { partition: 0, offset }, &Source::Live);
                }
            }
            Action::Release(packet_id) => connection.handle_released(packet_id, NOW),
            Action::Subscribe(subscriptions) => {
                connection.handle_subscribed(&vec![Ok(()); subscriptions.len()], NOW);
            }
            Action::Unsubscribe(_) | Action::Acknowledged(_) => {}
            Action::Close(_) => assert!(!connection.wants_bytes(), "the connection goes on after its end"),
        }
        connection.handle_bytes(&mut buffer, NOW);
    }
}

fn check_topics(input: &[u8]) {
    let Ok(text) = std::str::from_utf8(input) else { return };
    if let Ok(filter) = Filter::parse(text) {
        assert!(filter.covers(&filter) && filter.overlaps(&filter), "{filter} does not match itself");
    }
    if let Ok(topics) = text.parse::<TopicMap>() {
        let topics = topics.for_caller("u", "c");
        if let Some(kafka_topic) = topics.kafka_topic("devices/u/x") {
            assert!(topics.mqtt_topic(kafka_topic, b"devices/u/x").is_some(), "a message does not come back");
        }
    }
    let record = MessageRecord {
        key: text.into(),
        value: Bytes::new(),
        headers: vec![(text.into(), text.to_owned().into())],
    };
    let _ = Message::from_record(&record, 0);
}

fn seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 7] = [
        b"\x10\x0f\0\x06MQIsdp\x03\xc2\0\x0a\0\x01c\x8a\x06\0\x01\0\x01#\x02\x34\x06\0\x01a\0\x02x\x6a\x02\0\x02\xe0\0",
        b"\x10\x0d\0\x04MQTT\x04\x02\0\x0a\0\x01c\x82\x06\0\x01\0\x01#\x02\x30\x04\0\x01ax\x34\x06\0\x01a\0\x02x\x62\x02\0\x02\xe0\0",
        b"\x10\x13\0\x04MQTT\x05\x02\0\x0a\x05\x11\0\0\0\x0a\0\x01c\x82\x09\0\x01\x02\x0b\x01\0\x01#\x2c\x32\x0a\0\x01a\0\x02\x03\x23\0\x01x\x40\x02\0\x01",
        b"\x10\x21\0\x04MQTT\x05\xce\0\x0a\x03\x22\0\x07\0\0\x05\x18\0\0\0\x01\0\x01w\0\0\0\x01u\0\x01p\xc0\0",
        b"\x30\x1e\0\x01a\x1a\x01\x01\x02\0\0\0\x3c\x08\0\x01r\x09\0\x01c\x26\0\x01k\0\x01v\x03\0\x01t",
        b"$share/group/devices/+/#",
        b"devices/%u/#:telemetry;clients/%c:c;#:mqtt",
    ];
    seeds.map(<[u8]>::to_vec).into()
}
