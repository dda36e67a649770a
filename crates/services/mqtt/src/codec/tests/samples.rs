//! Valid packets of all types. Where the standard shows a packet, it is this one.

use std::num::{NonZeroU16, NonZeroU32};

use bytes::Bytes;
use bytestring::ByteString;

use super::Version;
use super::Version::{V3, V5};
use crate::codec::*;

pub(super) struct Sample {
    pub(super) name: &'static str,
    pub(super) version: Version,
    pub(super) packet: Packet,
    pub(super) bytes: Vec<u8>,
}

fn id(number: u16) -> NonZeroU16 {
    NonZeroU16::new(number).expect("it is not 0")
}

fn subscription(number: u32) -> SubscriptionId {
    SubscriptionId(NonZeroU32::new(number).expect("it is not 0"))
}

fn user_properties() -> Vec<UserProperty> {
    vec![("k".into(), "v".into()), ("k".into(), "w".into())]
}

fn text(text: &'static str) -> Option<ByteString> {
    Some(ByteString::from_static(text))
}

/// Bytes from pieces of one line each.
fn join(pieces: &[&[u8]]) -> Vec<u8> {
    pieces.concat()
}

pub(super) fn samples() -> Vec<Sample> {
    let mut samples = Vec::new();
    let mut add = |name, version, packet, pieces: &[&[u8]]| {
        samples.push(Sample { name, version, packet, bytes: join(pieces) });
    };
    let will = Will {
        topic: "w".into(),
        payload: Bytes::from_static(b"gone"),
        qos: Qos::AtLeastOnce,
        retain: false,
        properties: WillProperties::default(),
    };
    let connect = Connect {
        version: V3,
        is_bridge: false,
        clean_start: true,
        keep_alive: 10,
        properties: ConnectProperties::default(),
        client_id: "c".into(),
        will: Some(will.clone()),
        user_name: text("u"),
        password: Some(Secret(Bytes::from_static(b"p"))),
    };
    add(
        "connect 3",
        V3,
        Packet::Connect(Box::new(connect.clone())),
        &[b"\x10\x1c\0\x04MQTT\x04\xce\0\x0a", b"\0\x01c\0\x01w\0\x04gone\0\x01u\0\x01p"],
    );
    let bridge = Connect { is_bridge: true, will: None, user_name: None, password: None, ..connect.clone() };
    add(
        "connect of a bridge in 3.1",
        Version::V31,
        Packet::Connect(Box::new(Connect { version: Version::V31, ..bridge.clone() })),
        &[b"\x10\x0f\0\x06MQIsdp\x83\x02\0\x0a\0\x01c"],
    );
    add(
        "connect of a bridge",
        V3,
        Packet::Connect(Box::new(bridge)),
        &[b"\x10\x0d\0\x04MQTT\x84\x02\0\x0a\0\x01c"],
    );
    let properties = ConnectProperties { session_expiry_interval: Some(10), ..ConnectProperties::default() };
    let plain =
        Connect { version: V5, properties, will: None, user_name: None, password: None, ..connect.clone() };
    add(
        "connect 5",
        V5,
        Packet::Connect(Box::new(plain)),
        &[b"\x10\x13\0\x04MQTT\x05\x02\0\x0a\x05\x11\0\0\0\x0a\0\x01c"],
    );
    let full = Connect {
        version: V5,
        properties: ConnectProperties {
            session_expiry_interval: Some(10),
            receive_maximum: Some(id(20)),
            maximum_packet_size: NonZeroU32::new(300),
            topic_alias_maximum: Some(7),
            request_response_information: Some(true),
            request_problem_information: Some(false),
            user_properties: user_properties(),
            authentication_method: text("m"),
            authentication_data: Some(Secret(Bytes::from_static(b"\0"))),
        },
        will: Some(Will {
            qos: Qos::ExactlyOnce,
            retain: true,
            properties: WillProperties {
                will_delay_interval: Some(1),
                payload_format_indicator: Some(true),
                message_expiry_interval: Some(2),
                content_type: text("t"),
                response_topic: text("r"),
                correlation_data: Some(Bytes::from_static(b"\xff")),
                user_properties: user_properties(),
            },
            ..will
        }),
        ..connect
    };
    add(
        "connect 5, all properties",
        V5,
        Packet::Connect(Box::new(full)),
        &[
            b"\x10\x6e\0\x04MQTT\x05\xf6\0\x0a",
            b"\x2a\x11\0\0\0\x0a\x21\0\x14\x27\0\0\x01\x2c\x22\0\x07\x19\x01\x17\0",
            b"\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\x15\0\x01m\x16\0\x01\0",
            b"\0\x01c",
            b"\x26\x18\0\0\0\x01\x01\x01\x02\0\0\0\x02\x03\0\x01t\x08\0\x01r\x09\0\x01\xff",
            b"\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w",
            b"\0\x01w\0\x04gone\0\x01u\0\x01p",
        ],
    );

    let ack =
        ConnAck { session_present: true, reason: Reason::Success, properties: ConnAckProperties::default() };
    add("connack 3", V3, Packet::ConnAck(Box::new(ack.clone())), &[b"\x20\x02\x01\0"]);
    add("connack 5", V5, Packet::ConnAck(Box::new(ack)), &[b"\x20\x03\x01\0\0"]);
    let refusal = ConnAck {
        session_present: false,
        reason: Reason::NotAuthorized,
        properties: ConnAckProperties::default(),
    };
    add("connack 3, refusal", V3, Packet::ConnAck(Box::new(refusal.clone())), &[b"\x20\x02\0\x05"]);
    let properties = ConnAckProperties {
        session_expiry_interval: Some(1),
        receive_maximum: Some(id(2)),
        maximum_qos: Some(true),
        retain_available: Some(false),
        maximum_packet_size: NonZeroU32::new(3),
        assigned_client_identifier: text("a"),
        topic_alias_maximum: Some(4),
        reason_string: text("r"),
        user_properties: user_properties(),
        wildcard_subscription_available: Some(true),
        subscription_identifier_available: Some(true),
        shared_subscription_available: Some(false),
        server_keep_alive: Some(5),
        response_information: text("i"),
        server_reference: text("s"),
        authentication_method: text("m"),
        authentication_data: Some(Secret(Bytes::from_static(b"d"))),
    };
    add(
        "connack 5, all properties",
        V5,
        Packet::ConnAck(Box::new(ConnAck { properties, ..refusal })),
        &[
            b"\x20\x46\0\x87\x43",
            b"\x11\0\0\0\x01\x21\0\x02\x24\x01\x25\0\x27\0\0\0\x03\x12\0\x01a\x22\0\x04\x1f\0\x01r",
            b"\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\x28\x01\x29\x01\x2a\0\x13\0\x05",
            b"\x1a\0\x01i\x1c\0\x01s\x15\0\x01m\x16\0\x01d",
        ],
    );

    let publish = Publish {
        dup: true,
        qos: Qos::AtLeastOnce,
        retain: true,
        topic: "a/b".into(),
        packet_id: Some(id(10)),
        properties: PublishProperties::default(),
        payload: Bytes::from_static(b"\0\xff"),
    };
    add("publish 3", V3, Packet::Publish(Box::new(publish.clone())), &[b"\x3b\x09\0\x03a/b\0\x0a\0\xff"]);
    add("publish 5", V5, Packet::Publish(Box::new(publish.clone())), &[b"\x3b\x0a\0\x03a/b\0\x0a\0\0\xff"]);
    let once =
        Publish { dup: false, qos: Qos::AtMostOnce, retain: false, packet_id: None, ..publish.clone() };
    let empty = Publish { payload: Bytes::new(), ..once.clone() };
    add("publish 3, no payload", V3, Packet::Publish(Box::new(empty)), &[b"\x30\x05\0\x03a/b"]);
    let properties = PublishProperties {
        payload_format_indicator: Some(false),
        message_expiry_interval: Some(60),
        topic_alias: Some(5),
        response_topic: text("r"),
        correlation_data: Some(Bytes::from_static(b"c")),
        user_properties: user_properties(),
        subscription_identifiers: vec![subscription(1), subscription(268_435_455)],
        content_type: text("t"),
    };
    add(
        "publish 5, all properties",
        V5,
        Packet::Publish(Box::new(Publish { properties, ..once })),
        &[
            b"\x30\x33\0\x03a/b\x2b",
            b"\x01\0\x02\0\0\0\x3c\x23\0\x05\x08\0\x01r\x09\0\x01c",
            b"\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\x0b\x01\x0b\xff\xff\xff\x7f\x03\0\x01t\0\xff",
        ],
    );
    let long = Publish { payload: Bytes::from(vec![b'x'; 200]), ..publish };
    add(
        "publish 3, length of two bytes",
        V3,
        Packet::Publish(Box::new(long)),
        &[b"\x3b\xcf\x01\0\x03a/b\0\x0a", &[b'x'; 200]],
    );

    let ack = Ack::new(id(10), Reason::Success);
    add("puback 3", V3, Packet::PubAck(ack.clone()), &[b"\x40\x02\0\x0a"]);
    add("puback 5", V5, Packet::PubAck(ack.clone()), &[b"\x40\x02\0\x0a"]);
    add(
        "puback 5, reason",
        V5,
        Packet::PubAck(Ack::new(id(10), Reason::NotAuthorized)),
        &[b"\x40\x03\0\x0a\x87"],
    );
    let properties = AckProperties { reason_string: text("r"), user_properties: user_properties() };
    let full = Ack { properties: properties.clone(), ..Ack::new(id(10), Reason::QuotaExceeded) };
    add(
        "pubrec 5, all properties",
        V5,
        Packet::PubRec(full),
        &[b"\x50\x16\0\x0a\x97\x12\x1f\0\x01r\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w"],
    );
    add("pubrec 3", V3, Packet::PubRec(ack.clone()), &[b"\x50\x02\0\x0a"]);
    add("pubrel 3", V3, Packet::PubRel(ack.clone()), &[b"\x62\x02\0\x0a"]);
    add("pubrel 5", V5, Packet::PubRel(Ack::new(id(10), Reason::PacketIdNotFound)), &[b"\x62\x03\0\x0a\x92"]);
    add("pubcomp 5", V5, Packet::PubComp(ack), &[b"\x70\x02\0\x0a"]);

    let filter = |filter: &str, options| SubscribeFilter { filter: filter.into(), options };
    let subscribe = Subscribe {
        packet_id: id(10),
        properties: SubscribeProperties::default(),
        filters: vec![
            filter("a/b", SubscribeOptions::new(Qos::AtLeastOnce)),
            filter("c/d", SubscribeOptions::new(Qos::ExactlyOnce)),
        ],
    };
    add(
        "subscribe 3",
        V3,
        Packet::Subscribe(subscribe.clone()),
        &[b"\x82\x0e\0\x0a\0\x03a/b\x01\0\x03c/d\x02"],
    );
    add("subscribe 5", V5, Packet::Subscribe(subscribe), &[b"\x82\x0f\0\x0a\0\0\x03a/b\x01\0\x03c/d\x02"]);
    let options = SubscribeOptions {
        qos: Qos::AtMostOnce,
        no_local: true,
        retain_as_published: true,
        retain_handling: RetainHandling::DontSend,
    };
    let full = Subscribe {
        packet_id: id(10),
        properties: SubscribeProperties {
            subscription_identifier: Some(subscription(128)),
            user_properties: user_properties(),
        },
        filters: vec![filter("#", options)],
    };
    add(
        "subscribe 5, all properties",
        V5,
        Packet::Subscribe(full),
        &[b"\x82\x18\0\x0a\x11\x0b\x80\x01\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\0\x01#\x2c"],
    );
    let granted = SubAck {
        packet_id: id(10),
        properties: AckProperties::default(),
        reasons: vec![Reason::Success, Reason::GrantedQos2, Reason::Unspecified],
    };
    add("suback 3", V3, Packet::SubAck(granted.clone()), &[b"\x90\x05\0\x0a\0\x02\x80"]);
    add(
        "suback 5",
        V5,
        Packet::SubAck(SubAck { properties, ..granted.clone() }),
        &[b"\x90\x18\0\x0a\x12\x1f\0\x01r\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\0\x02\x80"],
    );
    let unsubscribe = Unsubscribe {
        packet_id: id(10),
        properties: UnsubscribeProperties::default(),
        filters: vec!["a/b".into(), "c/d".into()],
    };
    add(
        "unsubscribe 3",
        V3,
        Packet::Unsubscribe(unsubscribe.clone()),
        &[b"\xa2\x0c\0\x0a\0\x03a/b\0\x03c/d"],
    );
    add("unsubscribe 5", V5, Packet::Unsubscribe(unsubscribe), &[b"\xa2\x0d\0\x0a\0\0\x03a/b\0\x03c/d"]);
    add(
        "unsuback 3",
        V3,
        Packet::UnsubAck(SubAck { reasons: vec![], ..granted.clone() }),
        &[b"\xb0\x02\0\x0a"],
    );
    let ended = SubAck { reasons: vec![Reason::Success, Reason::NoSubscriptionExisted], ..granted };
    add("unsuback 5", V5, Packet::UnsubAck(ended), &[b"\xb0\x05\0\x0a\0\0\x11"]);

    add("pingreq", V3, Packet::PingReq, &[b"\xc0\0"]);
    add("pingresp", V5, Packet::PingResp, &[b"\xd0\0"]);
    let disconnect = Disconnect { reason: Reason::Success, properties: DisconnectProperties::default() };
    add("disconnect 3", V3, Packet::Disconnect(disconnect.clone()), &[b"\xe0\0"]);
    add("disconnect 5", V5, Packet::Disconnect(disconnect), &[b"\xe0\0"]);
    let properties = DisconnectProperties {
        session_expiry_interval: Some(0),
        reason_string: text("r"),
        user_properties: user_properties(),
        server_reference: text("s"),
    };
    let full = Disconnect { reason: Reason::ServerMoved, properties };
    add(
        "disconnect 5, all properties",
        V5,
        Packet::Disconnect(full),
        &[b"\xe0\x1d\x9d\x1b\x11\0\0\0\0\x1f\0\x01r\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w\x1c\0\x01s"],
    );
    let auth = Auth {
        reason: Reason::ContinueAuthentication,
        properties: AuthProperties {
            authentication_method: text("m"),
            authentication_data: Some(Secret(Bytes::from_static(b"d"))),
            reason_string: text("r"),
            user_properties: user_properties(),
        },
    };
    add(
        "auth",
        V5,
        Packet::Auth(auth),
        &[b"\xf0\x1c\x18\x1a\x15\0\x01m\x16\0\x01d\x1f\0\x01r\x26\0\x01k\0\x01v\x26\0\x01k\0\x01w"],
    );
    samples
}
