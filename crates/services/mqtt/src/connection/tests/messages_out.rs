//! Messages for the client.

use std::num::NonZeroU32;

use bytes::Bytes;

use super::client::connect;
use super::{Client, id};
use crate::codec::*;
use crate::connection::{Delivery, Limits, Position, Session, Source};
use crate::message::Message;

fn message(topic: &str, qos: Qos) -> Message {
    Message {
        topic: topic.into(),
        payload: Bytes::from_static(b"x"),
        qos,
        retain: false,
        publisher: None,
        properties: PublishProperties::default(),
    }
}

fn at(offset: i64) -> Position {
    Position { partition: 3, offset }
}

fn ack(packet_id: u16) -> Ack {
    Ack::new(id(packet_id), Reason::Success)
}

/// A client with a subscription to all topics.
fn subscriber(connect: Connect, session: Option<Session>) -> Client {
    let mut client = Client::online_with(connect, Limits::default(), session);
    client.subscribe(&[("#", SubscribeOptions::new(Qos::ExactlyOnce))]);
    client.connection.handle_subscribed(&[Ok(())], client.now);
    assert_eq!(client.events(), ["SUBACK granted QoS 2"]);
    client
}

fn offer(client: &mut Client, qos: Qos, offset: i64) -> (Delivery, Vec<String>) {
    let delivery = client.connection.handle_message(&message("a", qos), at(offset), &Source::Live);
    (delivery, client.events())
}

#[test]
fn acknowledgements() {
    let mut client = subscriber(connect(Version::V3), None);
    assert_eq!(offer(&mut client, Qos::AtMostOnce, 1), (Delivery::Done, vec!["PUBLISH \"a\" QoS 0".into()]));
    let sent = offer(&mut client, Qos::AtLeastOnce, 2);
    assert_eq!(sent, (Delivery::UnderWay, vec!["PUBLISH \"a\" QoS 1 id 1".into()]));
    let sent = offer(&mut client, Qos::ExactlyOnce, 3);
    assert_eq!(sent, (Delivery::UnderWay, vec!["PUBLISH \"a\" QoS 2 id 2".into()]));
    assert_eq!(client.send(Packet::PubAck(ack(1))), ["acknowledged 3:2"]);
    assert_eq!(client.send(Packet::PubRec(ack(2))), ["acknowledged 3:3", "PUBREL 2 success"]);
    assert_eq!(client.send(Packet::PubRec(ack(2))), ["PUBREL 2 success"]);
    assert_eq!(client.send(Packet::PubComp(ack(2))), [""; 0]);
    assert_eq!(client.send(Packet::PubRec(ack(2))), ["PUBREL 2 packet identifier not found"]);
}

#[test]
fn wrong_acknowledgements_end_the_connection() {
    for (qos, packet) in
        [(Qos::AtLeastOnce, Packet::PubRec(ack(1))), (Qos::ExactlyOnce, Packet::PubAck(ack(1)))]
    {
        let mut client = subscriber(connect(Version::V5), None);
        offer(&mut client, qos, 1);
        assert_eq!(client.send(packet)[0], "DISCONNECT protocol error");
    }
}

#[test]
fn client_takes_no_more_than_its_receive_maximum() {
    let mut asked = connect(Version::V5);
    asked.properties.receive_maximum = Some(id(2));
    let mut client = subscriber(asked, None);
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 1).0, Delivery::UnderWay);
    assert_eq!(offer(&mut client, Qos::ExactlyOnce, 2).0, Delivery::UnderWay);
    assert!(!client.connection.wants_messages());
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 3), (Delivery::Full, vec![]));
    assert_eq!(offer(&mut client, Qos::AtMostOnce, 3).0, Delivery::Done);
    client.send(Packet::PubRec(ack(2)));
    assert!(!client.connection.wants_messages(), "PUBCOMP is still to come");
    client.send(Packet::PubComp(ack(2)));
    assert!(client.connection.wants_messages());
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 3).0, Delivery::UnderWay);
}

#[test]
fn interrupted_messages_are_repeated() {
    let mut client = subscriber(connect(Version::V5), None);
    offer(&mut client, Qos::AtLeastOnce, 1);
    offer(&mut client, Qos::ExactlyOnce, 2);
    offer(&mut client, Qos::ExactlyOnce, 3);
    client.send(Packet::PubRec(ack(3)));
    offer(&mut client, Qos::AtLeastOnce, 4);
    client.connection.handle_disconnected();
    client.events();
    let session = client.end.and_then(|end| end.session).expect("the client was logged in").session;
    assert_eq!(session.unacknowledged().collect::<Vec<_>>(), [at(1), at(2), at(4)]);

    let mut client = Client::new(Version::V5, Limits::default());
    client.send(Packet::Connect(Box::new(connect(Version::V5))));
    client.connection.handle_login(Ok(Some(session)), client.now);
    assert_eq!(client.events(), ["CONNACK success with session", "PUBREL 3 success"]);
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 1).1, ["PUBLISH \"a\" QoS 1 id 1 again"]);
    // Its subscription may be gone, and its QoS stays what it was.
    client.send(Packet::Unsubscribe(Unsubscribe {
        packet_id: id(1),
        properties: UnsubscribeProperties::default(),
        filters: vec!["#".into()],
    }));
    assert_eq!(offer(&mut client, Qos::AtMostOnce, 2).1, ["PUBLISH \"a\" QoS 2 id 2 again"]);
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 5), (Delivery::Done, vec![]));
    client.connection.forget_message(at(4));
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 4), (Delivery::Done, vec![]));
    assert_eq!(client.send(Packet::PubAck(ack(1))), ["acknowledged 3:1"]);
}

#[test]
fn topic_aliases_for_a_client_that_allows_them() {
    let mut asked = connect(Version::V5);
    asked.properties.topic_alias_maximum = Some(1);
    let mut client = subscriber(asked, None);
    let mut offer = |topic| {
        client.connection.handle_message(&message(topic, Qos::AtMostOnce), at(1), &Source::Live);
        client.events().remove(0)
    };
    assert_eq!(offer("a"), "PUBLISH \"a\" QoS 0 alias 1");
    assert_eq!(offer("a"), "PUBLISH \"\" QoS 0 alias 1");
    assert_eq!(offer("b"), "PUBLISH \"b\" QoS 0");
}

#[test]
fn messages_that_are_too_long_for_the_client() {
    let mut asked = connect(Version::V5);
    asked.properties.maximum_packet_size = NonZeroU32::new(20);
    asked.properties.topic_alias_maximum = Some(1);
    let mut client = subscriber(asked, None);
    let long = Message { payload: Bytes::from_static(&[0; 20]), ..message("a", Qos::AtLeastOnce) };
    assert_eq!(client.connection.handle_message(&long, at(1), &Source::Live), Delivery::Done);
    assert_eq!(client.events(), [""; 0]);
    assert_eq!(offer(&mut client, Qos::AtLeastOnce, 2).1, ["PUBLISH \"a\" QoS 1 id 2 alias 1"]);
}
