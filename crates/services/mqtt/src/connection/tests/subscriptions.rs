//! SUBSCRIBE and UNSUBSCRIBE, and what the options do to messages.

use std::num::NonZeroU32;

use bytes::Bytes;

use super::client::connect;
use super::{Client, id};
use crate::codec::*;
use crate::connection::{Action, Delivery, Limits, Position, Source};
use crate::message::Message;
use crate::topic::Filter;

const PLAIN: SubscribeOptions = SubscribeOptions {
    qos: Qos::AtLeastOnce,
    no_local: false,
    retain_as_published: false,
    retain_handling: RetainHandling::Send,
};

fn subscribe(client: &mut Client, filter: &str, options: SubscribeOptions, identifier: Option<u32>) {
    let identifier = identifier.and_then(NonZeroU32::new).map(SubscriptionId);
    client.send(Packet::Subscribe(Subscribe {
        packet_id: id(1),
        properties: SubscribeProperties {
            subscription_identifier: identifier,
            ..SubscribeProperties::default()
        },
        filters: vec![SubscribeFilter { filter: filter.into(), options }],
    }));
    client.connection.handle_subscribed(&[Ok(())], client.now);
    client.events();
}

/// The packet that a message becomes.
fn offer(client: &mut Client, publisher: &str, retain: bool, source: &Source) -> Option<Publish> {
    let message = Message {
        topic: "a/b".into(),
        payload: Bytes::new(),
        qos: Qos::AtMostOnce,
        retain,
        publisher: Some(publisher.into()),
        properties: PublishProperties::default(),
    };
    let delivery = client.connection.handle_message(&message, Position { partition: 0, offset: 0 }, source);
    assert_eq!(delivery, Delivery::Done);
    match client.connection.poll_action() {
        Some(Action::Send(Packet::Publish(publish))) => Some(*publish),
        None => None,
        other => panic!("{other:?} is no message"),
    }
}

#[test]
fn answers() {
    let limits = Limits {
        filters_max: 3,
        qos_max: Qos::AtLeastOnce,
        has_shared_subscriptions: false,
        ..Limits::default()
    };
    let mut client = Client::online_with(connect(Version::V5), limits, None);
    let options = SubscribeOptions::new(Qos::ExactlyOnce);
    let filters = ["a", "a/#/b", "secret", "$share/g/a", "b", "c", "a"].map(|filter| (filter, options));
    let expected = ["subscribe a with retained, secret with retained, b with retained"];
    assert_eq!(client.subscribe(&filters), expected);
    assert!(!client.connection.wants_bytes());
    client.connection.handle_subscribed(&[Ok(()), Err(Reason::NotAuthorized), Ok(())], client.now);
    let expected = "SUBACK granted QoS 1, topic filter invalid, not authorized, shared subscriptions not supported, \
                    granted QoS 1, quota exceeded, quota exceeded";
    assert_eq!(client.events(), [expected]);
    assert_eq!(
        client.subscribe(&[("#a", options)]),
        ["SUBACK topic filter invalid"],
        "without asking the server"
    );
}

#[test]
fn bridge_does_not_get_its_own_messages() {
    for (is_bridge, own, foreign) in [(true, None, Some(true)), (false, Some(false), Some(false))] {
        let connect = Connect { is_bridge, ..connect(Version::V3) };
        let mut client = Client::online_with(connect, Limits::default(), None);
        subscribe(&mut client, "a/#", PLAIN, None);
        let mut offered =
            |publisher| offer(&mut client, publisher, true, &Source::Live).map(|publish| publish.retain);
        assert_eq!((offered("pump7"), offered("other")), (own, foreign), "{is_bridge}");
    }
}

#[test]
fn version_3_knows_one_failure() {
    let mut client = Client::online(Version::V3);
    client.subscribe(&[("a", PLAIN)]);
    client.connection.handle_subscribed(&[Err(Reason::NotAuthorized)], client.now);
    let Some(Action::Send(packet)) = client.connection.poll_action() else { panic!("SUBACK is due") };
    let mut bytes = bytes::BytesMut::new();
    packet.encode(Version::V3, &mut bytes).expect("it can be written");
    assert_eq!(&bytes[..], [0x90, 3, 0, 1, 0x80]);
}

#[test]
fn unsubscribe() {
    let mut client = Client::online(Version::V5);
    subscribe(&mut client, "a/+", PLAIN, None);
    let packet = Packet::Unsubscribe(Unsubscribe {
        packet_id: id(1),
        properties: UnsubscribeProperties::default(),
        filters: ["a/+", "a/b", "#/a"].map(Into::into).into(),
    });
    let expected =
        ["unsubscribe [\"a/+\"]", "UNSUBACK success, no subscription existed, topic filter invalid"];
    assert_eq!(client.send(packet), expected);
    assert_eq!(offer(&mut client, "other", false, &Source::Live), None);
}

#[test]
fn retained_messages_for_new_subscriptions_only() {
    let with = |retain_handling| SubscribeOptions { retain_handling, ..PLAIN };
    let mut client = Client::online(Version::V5);
    let mut subscribe = |handling| {
        let events = client.subscribe(&[("a", with(handling))]);
        client.connection.handle_subscribed(&[Ok(())], client.now);
        client.events();
        events[0].ends_with("with retained")
    };
    assert!(subscribe(RetainHandling::SendIfNew));
    assert!(!subscribe(RetainHandling::SendIfNew));
    assert!(!subscribe(RetainHandling::DontSend));
    assert!(subscribe(RetainHandling::Send));
}

#[test]
fn own_messages_are_left_out() {
    let mut client = Client::online(Version::V5);
    subscribe(&mut client, "a/+", SubscribeOptions { no_local: true, ..PLAIN }, None);
    assert_eq!(offer(&mut client, "pump7", false, &Source::Live), None);
    assert!(offer(&mut client, "other", false, &Source::Live).is_some());
    subscribe(&mut client, "a/b", PLAIN, None);
    assert!(offer(&mut client, "pump7", false, &Source::Live).is_some(), "the other filter takes them");
    let mut client = Client::online(Version::V5);
    let events = client.subscribe(&[("$share/g/a", SubscribeOptions { no_local: true, ..PLAIN })]);
    assert_eq!(events[0], "DISCONNECT protocol error");
}

#[test]
fn retain_flag() {
    let filter = Filter::parse("a/b").expect("it is valid");
    for (retain_as_published, live) in [(false, false), (true, true)] {
        let mut client = Client::online(Version::V5);
        subscribe(&mut client, "a/b", SubscribeOptions { retain_as_published, ..PLAIN }, None);
        let mut flag =
            |retain, source| offer(&mut client, "other", retain, &source).expect("it is sent").retain;
        assert_eq!(flag(true, Source::Live), live);
        assert!(!flag(false, Source::Live));
        assert!(flag(true, Source::Retained(filter.clone())));
    }
}

/// A message comes once, with the numbers of all subscriptions that it is for.
#[test]
fn overlapping_subscriptions() {
    let mut client = Client::online(Version::V5);
    subscribe(&mut client, "a/b", PLAIN, Some(1));
    subscribe(&mut client, "a/#", PLAIN, Some(2));
    subscribe(&mut client, "b", PLAIN, Some(3));
    subscribe(&mut client, "$share/g/a/b", PLAIN, Some(4));
    let mut identifiers = |source| {
        let publish = offer(&mut client, "other", false, &source).expect("it is sent");
        publish.properties.subscription_identifiers.iter().map(|id| id.0.get()).collect::<Vec<_>>()
    };
    assert_eq!(identifiers(Source::Live), [2, 1]);
    let filter = |text| Filter::parse(text).expect("it is valid");
    assert_eq!(identifiers(Source::Retained(filter("a/#"))), [2]);
    assert_eq!(identifiers(Source::Shared(filter("$share/g/a/b"))), [4]);
}
