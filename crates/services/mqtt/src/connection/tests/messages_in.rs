//! PUBLISH from the client.

use super::client::connect;
use super::{Client, id, publish};
use crate::codec::*;
use crate::connection::Limits;

fn ack(packet_id: u16) -> Ack {
    Ack::new(id(packet_id), Reason::Success)
}

fn limits(receive_maximum: u16) -> Limits {
    Limits { receive_maximum: id(receive_maximum), ..Limits::default() }
}

#[test]
fn qos_1_is_acknowledged_once_the_message_is_written() {
    for version in [Version::V31, Version::V3, Version::V5] {
        let mut client = Client::online(version);
        assert_eq!(client.publish(publish("a", Qos::AtLeastOnce, 7)), ["write a QoS 1"]);
        assert_eq!(client.publish(publish("b", Qos::AtMostOnce, 0)), ["write b QoS 0"]);
        assert_eq!(client.written(Ok(())), ["PUBACK 7 success"]);
        assert_eq!(client.written(Ok(())), [""; 0]);
    }
}

#[test]
fn qos_2_is_written_once() {
    let mut client = Client::online(Version::V5);
    assert_eq!(client.publish(publish("a", Qos::ExactlyOnce, 7)), ["write a QoS 2"]);
    assert_eq!(client.written(Ok(())), ["PUBREC 7 success"]);
    let repeated = Publish { dup: true, ..publish("a", Qos::ExactlyOnce, 7) };
    assert_eq!(client.publish(repeated.clone()), ["PUBREC 7 success"]);
    client.connection.handle_disconnected();
    client.events();
    let session = client.end.and_then(|end| end.session).expect("the client was logged in").session;

    let mut client = Client::online_with(connect(Version::V5), Limits::default(), Some(session));
    assert_eq!(client.publish(repeated), ["PUBREC 7 success"], "on another connection, too");
    assert_eq!(client.send(Packet::PubRel(ack(7))), ["release 7"]);
    client.connection.handle_released(id(7), client.now);
    assert_eq!(client.events(), ["PUBCOMP 7 success"]);
    assert_eq!(client.send(Packet::PubRel(ack(7))), ["PUBCOMP 7 packet identifier not found"]);
    assert_eq!(
        client.publish(publish("a", Qos::ExactlyOnce, 7)),
        ["write a QoS 2"],
        "the identifier is free"
    );
}

#[test]
fn identifier_used_again_before_pubcomp_is_a_new_message() {
    for version in [Version::V3, Version::V5] {
        let mut client = Client::online(version);
        client.publish(publish("a", Qos::ExactlyOnce, 7));
        client.written(Ok(()));
        assert_eq!(client.send(Packet::PubRel(ack(7))), ["release 7"]);
        assert_eq!(client.publish(publish("b", Qos::ExactlyOnce, 7)), [""; 0]);
        assert!(!client.connection.wants_bytes(), "later messages must not overtake it");
        client.connection.handle_released(id(7), client.now);
        assert_eq!(client.events(), ["PUBCOMP 7 success", "write b QoS 2"]);
        assert_eq!(client.written(Ok(())), ["PUBREC 7 success"]);
    }
}

#[test]
fn refused_messages() {
    for (qos, answer) in [(Qos::AtLeastOnce, "PUBACK"), (Qos::ExactlyOnce, "PUBREC")] {
        let mut client = Client::online_with(connect(Version::V5), limits(1), None);
        for _ in 0..3 {
            client.publish(publish("a", qos, 7));
            assert_eq!(client.written(Err(Reason::NotAuthorized)), [format!("{answer} 7 not authorized")]);
        }
        let mut client = Client::online(Version::V3);
        client.publish(publish("a", qos, 7));
        let expected = ["close: PUBLISH: the message was not stored: not authorized"];
        assert_eq!(client.written(Err(Reason::NotAuthorized)), expected);
    }
    let mut client = Client::online(Version::V3);
    client.publish(publish("a", Qos::AtMostOnce, 0));
    assert_eq!(client.written(Err(Reason::NotAuthorized)), [""; 0]);
}

#[test]
fn passing_failure_ends_the_connection_without_an_answer() {
    for qos in [Qos::AtLeastOnce, Qos::ExactlyOnce] {
        let mut client = Client::online(Version::V5);
        client.publish(publish("a", qos, 7));
        let expected = ["DISCONNECT server busy", "close: PUBLISH: the message was not stored: server busy"];
        assert_eq!(client.written(Err(Reason::ServerBusy)), expected);
    }
}

#[test]
fn more_messages_than_the_receive_maximum() {
    let mut client = Client::online_with(connect(Version::V5), limits(2), None);
    client.publish(publish("a", Qos::AtLeastOnce, 1));
    client.publish(publish("a", Qos::ExactlyOnce, 2));
    client.written(Ok(()));
    client.written(Ok(()));
    client.publish(publish("a", Qos::AtLeastOnce, 3));
    let expected = [
        "DISCONNECT receive maximum exceeded",
        "close: more than 2 messages are waiting for acknowledgement",
    ];
    assert_eq!(client.publish(publish("a", Qos::AtLeastOnce, 4)), expected, "one of QoS 2 waits for PUBREL");
}

/// Clients of version 3.1.1 know no maximum, and none counts messages of QoS 0.
#[test]
fn socket_is_not_read_while_kafka_is_behind() {
    for (version, qos, room) in [
        (Version::V3, Qos::AtMostOnce, 2),
        (Version::V3, Qos::AtLeastOnce, 2),
        (Version::V5, Qos::AtMostOnce, 4),
    ] {
        let mut client = Client::online_with(connect(version), limits(2), None);
        for number in 1..=room + 1 {
            let packet_id = if qos == Qos::AtMostOnce { 0 } else { number };
            let expected = usize::from(number <= room);
            assert_eq!(client.publish(publish("a", qos, packet_id)).len(), expected);
        }
        assert!(!client.connection.wants_bytes());
        assert_eq!(
            client.written(Ok(())).last().map(String::as_str),
            Some(&*format!("write a QoS {}", qos as u8))
        );
    }
}

#[test]
fn topic_aliases() {
    let with_alias = |topic: &str, alias| {
        let mut publish = publish(topic, Qos::AtMostOnce, 0);
        publish.properties.topic_alias = Some(alias);
        publish
    };
    let mut client = Client::online(Version::V5);
    assert_eq!(client.publish(with_alias("a", 10)), ["write a QoS 0"]);
    assert_eq!(client.publish(with_alias("", 10)), ["write a QoS 0"]);
    assert_eq!(client.publish(with_alias("b", 10)), ["write b QoS 0"]);
    assert_eq!(client.publish(with_alias("", 10)), ["write b QoS 0"]);
    assert_eq!(client.publish(with_alias("", 1))[0], "DISCONNECT protocol error");
    for alias in [0, 11] {
        let mut client = Client::online(Version::V5);
        assert_eq!(client.publish(with_alias("a", alias))[0], "DISCONNECT topic alias invalid");
    }
}

#[test]
fn messages_that_break_the_rules() {
    let limits = Limits { qos_max: Qos::AtLeastOnce, has_retained_messages: false, ..Limits::default() };
    let good = || publish("a", Qos::AtMostOnce, 0);
    let with = |properties| Publish { properties, ..good() };
    let cases = [
        (publish("a/+", Qos::AtMostOnce, 0), "DISCONNECT topic name invalid"),
        (publish("", Qos::AtMostOnce, 0), "DISCONNECT topic name invalid"),
        (publish("a", Qos::ExactlyOnce, 1), "DISCONNECT QoS not supported"),
        (Publish { retain: true, ..good() }, "DISCONNECT retain not supported"),
        (
            with(PublishProperties { response_topic: Some("#".into()), ..PublishProperties::default() }),
            "DISCONNECT protocol error",
        ),
        (
            with(PublishProperties {
                subscription_identifiers: vec![SubscriptionId(1.try_into().expect("it is not 0"))],
                ..PublishProperties::default()
            }),
            "DISCONNECT protocol error",
        ),
    ];
    for (publish, expected) in cases {
        let mut client = Client::online_with(connect(Version::V5), limits.clone(), None);
        assert_eq!(client.publish(publish)[0], expected);
    }
}

/// Long names are not repeated in full to the client and the log.
#[test]
fn long_topic_names_are_cut_in_messages() {
    let mut client = Client::online(Version::V5);
    let events = client.publish(publish(&"ä+".repeat(20_000), Qos::AtMostOnce, 0));
    assert!(events[1].len() < 400, "{}", events[1].len());
}

#[test]
fn unknown_acknowledgements_change_nothing() {
    let mut client = Client::online(Version::V5);
    assert_eq!(client.send(Packet::PubAck(ack(1))), [""; 0]);
    assert_eq!(client.send(Packet::PubComp(ack(1))), [""; 0]);
    assert_eq!(client.send(Packet::PubRec(ack(1))), ["PUBREL 1 packet identifier not found"]);
}
