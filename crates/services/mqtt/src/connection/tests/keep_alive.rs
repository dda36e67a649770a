//! Time.

use std::time::Duration;

use super::client::connect;
use super::{Client, publish};
use crate::codec::{Connect, Packet, Qos, Version};
use crate::connection::Limits;

fn pass(client: &mut Client, seconds: u64) -> Vec<String> {
    client.now += Duration::from_secs(seconds);
    client.connection.handle_time(client.now);
    client.events()
}

#[test]
fn silent_clients_are_disconnected() {
    let mut client = Client::online(Version::V5);
    assert_eq!(client.connection.next_deadline(), Some(client.now + Duration::from_secs(45)));
    assert_eq!(pass(&mut client, 44), [""; 0]);
    assert_eq!(client.send(Packet::PingReq), ["PINGRESP"]);
    assert_eq!(pass(&mut client, 44), [""; 0]);
    assert_eq!(
        pass(&mut client, 1),
        ["DISCONNECT keep alive timeout", "close: nothing has arrived for 45 seconds"]
    );
    assert_eq!(client.connection.next_deadline(), None);
}

#[test]
fn keep_alive_of_zero() {
    let deadline = |version| {
        let client =
            Client::online_with(Connect { keep_alive: 0, ..connect(version) }, Limits::default(), None);
        client.connection.next_deadline().map(|deadline| deadline - client.now)
    };
    assert_eq!(deadline(Version::V3), None);
    assert_eq!(deadline(Version::V5), Some(Duration::from_secs(90)), "the server's own holds");
}

#[test]
fn connect_must_arrive_in_time() {
    let mut client = Client::new(Version::V5, Limits::default());
    assert_eq!(pass(&mut client, 9), [""; 0]);
    assert_eq!(pass(&mut client, 1), ["close: no CONNECT has arrived within 10s"]);
}

/// What the client sends meanwhile waits in its socket.
#[test]
fn time_stands_still_while_the_socket_is_not_read() {
    let mut client = Client::online(Version::V3);
    for packet_id in 1..=100 {
        client.publish(publish("a", Qos::AtLeastOnce, packet_id));
    }
    assert!(!client.connection.wants_bytes());
    assert_eq!(pass(&mut client, 1000), [""; 0]);
    assert_eq!(client.written(Ok(())), ["PUBACK 1 success"]);
    assert_eq!(pass(&mut client, 44), [""; 0]);
    assert_eq!(pass(&mut client, 1).len(), 1);
}

/// Many short packets become few answers at a time.
#[test]
fn answers_do_not_pile_up() {
    let mut client = Client::online(Version::V5);
    let mut pings = bytes::BytesMut::from(&[0xc0, 0].repeat(10_000)[..]);
    let mut rounds = Vec::new();
    while !pings.is_empty() {
        client.connection.handle_bytes(&mut pings, client.now);
        rounds.push(client.events().len());
    }
    assert_eq!((rounds.iter().max(), rounds.iter().sum()), (Some(&256), 10_000));
}
