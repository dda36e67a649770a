//! CONNECT, and what is left at the end.

use std::num::NonZeroU32;
use std::time::Duration;

use bytes::Bytes;

use super::client::connect;
use super::{Client, publish};
use crate::codec::*;
use crate::connection::{Action, Limits, Session};

fn will(delay: u32) -> Option<Will> {
    let properties = WillProperties { will_delay_interval: Some(delay), ..WillProperties::default() };
    let payload = Bytes::from_static(b"gone");
    Some(Will { topic: "state".into(), payload, qos: Qos::AtLeastOnce, retain: true, properties })
}

fn disconnect(reason: Reason, session_expiry_interval: Option<u32>) -> Packet {
    let properties = DisconnectProperties { session_expiry_interval, ..DisconnectProperties::default() };
    Packet::Disconnect(Disconnect { reason, properties })
}

/// The answer to CONNECT, after the server let the client in.
fn answer(connect: Connect) -> ConnAckProperties {
    let mut client = Client::new(connect.version, Limits::default());
    client.send(Packet::Connect(Box::new(connect)));
    client.connection.handle_login(Ok(None), client.now);
    match client.connection.poll_action() {
        Some(Action::Send(Packet::ConnAck(ack))) => ack.properties,
        other => panic!("{other:?} is no CONNACK"),
    }
}

#[test]
fn client_learns_the_limits() {
    let mut asked = connect(Version::V5);
    asked.keep_alive = 120;
    asked.client_id = "".into();
    asked.properties.session_expiry_interval = Some(u32::MAX);
    let answered = answer(asked);
    assert_eq!(answered.server_keep_alive, Some(60));
    assert_eq!(answered.assigned_client_identifier.as_deref(), Some("fresh-1"));
    assert_eq!(answered.session_expiry_interval, Some(604_800));
    assert_eq!(answered.maximum_packet_size, NonZeroU32::new(1 << 20));
    let answered = answer(connect(Version::V5));
    assert_eq!((answered.server_keep_alive, answered.assigned_client_identifier), (None, None));
    assert_eq!(answer(connect(Version::V3)), ConnAckProperties::default());
}

#[test]
fn empty_client_id() {
    for (version, clean_start, expected) in [
        (Version::V3, true, &["log in"][..]),
        (Version::V5, false, &["log in"]),
        (
            Version::V3,
            false,
            &[
                "CONNACK client identifier not valid",
                "close: CONNECT: an empty client id requires a clean session",
            ],
        ),
    ] {
        let connect = Connect { client_id: "".into(), clean_start, ..connect(version) };
        let mut client = Client::new(version, Limits::default());
        assert_eq!(client.send(Packet::Connect(Box::new(connect))), expected);
    }
}

#[test]
fn refused_login() {
    for version in [Version::V3, Version::V5] {
        let mut client = Client::new(version, Limits::default());
        client.send(Packet::Connect(Box::new(Connect { will: will(0), ..connect(version) })));
        let fault = Fault { reason: Reason::BadUserNameOrPassword, message: "wrong password".to_owned() };
        client.connection.handle_login(Err(fault), client.now);
        assert_eq!(client.events(), ["CONNACK bad user name or password", "close: wrong password"]);
        let end = client.end.expect("it has ended");
        assert_eq!((end.session, end.will), (None, None));
    }
}

#[test]
fn wills_that_cannot_be_published() {
    let limits = Limits { qos_max: Qos::AtMostOnce, ..Limits::default() };
    let mut client = Client::new(Version::V5, limits);
    let events = client.send(Packet::Connect(Box::new(Connect { will: will(0), ..connect(Version::V5) })));
    assert_eq!(events[0], "CONNACK QoS not supported");
    let mut client = Client::new(Version::V5, Limits::default());
    let will = will(0).map(|will| Will { topic: "a/#".into(), ..will });
    let events = client.send(Packet::Connect(Box::new(Connect { will, ..connect(Version::V5) })));
    assert_eq!(events[0], "CONNACK topic name invalid");
}

#[test]
fn login_by_auth_packets_is_refused() {
    let mut asked = connect(Version::V5);
    asked.properties.authentication_method = Some("SCRAM-SHA-256".into());
    let mut client = Client::new(Version::V5, Limits::default());
    assert_eq!(client.send(Packet::Connect(Box::new(asked)))[0], "CONNACK bad authentication method");
}

#[test]
fn packets_behind_connect_wait_for_the_login() {
    let mut client = Client::new(Version::V3, Limits::default());
    client.send(Packet::Connect(Box::new(connect(Version::V3))));
    assert!(!client.connection.wants_bytes());
    assert_eq!(client.publish(publish("a", Qos::AtMostOnce, 0)), [""; 0]);
    client.connection.handle_login(Ok(None), client.now);
    assert_eq!(client.events(), ["CONNACK success", "write a QoS 0"]);
}

/// Which reason each version gives for packets that may not come now.
#[test]
fn packets_at_the_wrong_time() {
    let packets = [
        (Packet::Connect(Box::new(connect(Version::V5))), "CONNECT: the client is connected already"),
        (Packet::PingResp, "PINGRESP: only servers may send this packet"),
    ];
    for (packet, message) in packets {
        let close = format!("close: {message}");
        let mut client = Client::online(Version::V5);
        assert_eq!(client.send(packet.clone()), ["DISCONNECT protocol error", &close]);
        assert_eq!(client.send(Packet::PingReq), [""; 0], "the connection is closed");
        let mut client = Client::online(Version::V3);
        assert_eq!(client.send(packet), [close]);
    }
    let mut client = Client::new(Version::V5, Limits::default());
    assert_eq!(client.send(Packet::PingReq), ["close: PINGREQ: the first packet must be CONNECT"]);
}

#[test]
fn will_is_published_unless_the_client_says_goodbye() {
    let cases = [
        (Some(disconnect(Reason::Success, None)), false),
        (Some(disconnect(Reason::DisconnectWithWill, None)), true),
        (Some(Packet::PingResp), true),
        (None, true),
    ];
    for (packet, expected) in cases {
        let mut asked = Connect { will: will(5), ..connect(Version::V5) };
        asked.properties.session_expiry_interval = Some(60);
        let mut client = Client::online_with(asked, Limits::default(), None);
        match packet {
            Some(packet) => client.send(packet),
            None => {
                client.connection.handle_disconnected();
                client.events()
            }
        };
        let will = client.end.expect("it has ended").will;
        assert_eq!(will.is_some(), expected);
        if let Some((delay, message)) = will {
            assert_eq!((delay, &*message.topic, message.retain), (Duration::from_secs(5), "state", true));
        }
    }
}

#[test]
fn will_comes_no_later_than_the_end_of_the_session() {
    let asked = Connect { will: will(5), ..connect(Version::V5) };
    let mut client = Client::online_with(asked, Limits::default(), None);
    client.connection.handle_disconnected();
    client.events();
    let end = client.end.expect("it has ended");
    assert_eq!(end.will.map(|(delay, _)| delay), Some(Duration::ZERO));
}

#[test]
fn session_expiry() {
    let expiry = |version, clean_start, asked: Option<u32>, packet: Option<Packet>| {
        let mut connect = Connect { clean_start, ..connect(version) };
        connect.properties.session_expiry_interval = asked;
        let mut client = Client::online_with(connect, Limits::default(), None);
        if let Some(packet) = packet {
            client.send(packet);
        }
        client.connection.handle_disconnected();
        client.events();
        client.end.and_then(|end| end.session).expect("the client was logged in").expires_after
    };
    assert_eq!(expiry(Version::V3, true, None, None), 0);
    assert_eq!(expiry(Version::V3, false, None, None), 604_800);
    assert_eq!(expiry(Version::V5, false, None, None), 0);
    assert_eq!(expiry(Version::V5, false, Some(90), None), 90);
    assert_eq!(expiry(Version::V5, false, Some(90), Some(disconnect(Reason::Success, Some(0)))), 0);
    assert_eq!(
        expiry(Version::V5, false, Some(90), Some(disconnect(Reason::Success, Some(u32::MAX)))),
        604_800
    );
    let mut client = Client::online(Version::V5);
    let events = client.send(disconnect(Reason::Success, Some(1)));
    assert_eq!(events[0], "DISCONNECT protocol error");
}

#[test]
fn client_is_told_of_its_session() {
    let mut client = Client::new(Version::V3, Limits::default());
    client.send(Packet::Connect(Box::new(Connect { clean_start: false, ..connect(Version::V3) })));
    client.connection.handle_login(Ok(Some(Session::default())), client.now);
    assert_eq!(client.events(), ["CONNACK success with session"]);
}

#[test]
fn server_ends_the_connection() {
    let mut client = Client::online(Version::V5);
    client.connection.disconnect(Reason::SessionTakenOver, "the client has connected elsewhere");
    let expected = ["DISCONNECT session taken over", "close: the client has connected elsewhere"];
    assert_eq!(client.events(), expected);
    let mut asked = connect(Version::V5);
    asked.properties.maximum_packet_size = NonZeroU32::new(4);
    let mut client = Client::online_with(asked, Limits::default(), None);
    client.connection.disconnect(Reason::ServerShuttingDown, "the server stops");
    let Some(Action::Send(packet)) = client.connection.poll_action() else { panic!("it must say why") };
    assert_eq!(packet.size(Version::V5), Ok(3), "without words, which would be too long");
}

#[test]
fn version_3_1_needs_a_client_id() {
    let mut client = Client::new(Version::V31, Limits::default());
    let nameless = Connect { client_id: "".into(), ..connect(Version::V31) };
    let expected = ["CONNACK client identifier not valid", "close: CONNECT: version 3.1 needs a client id"];
    assert_eq!(client.send(Packet::Connect(Box::new(nameless))), expected);
}
