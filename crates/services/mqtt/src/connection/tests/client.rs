//! A client and the server around the connection. What happens comes back as one line for each action.

use std::num::NonZeroU16;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::codec::*;
use crate::connection::{Action, Connection, End, Limits, Position, Session, WriteId};
use crate::message::Message;

pub(super) fn id(number: u16) -> NonZeroU16 {
    NonZeroU16::new(number).expect("it is not 0")
}

pub(super) struct Client {
    pub(super) connection: Connection,
    version: Version,
    buffer: BytesMut,
    pub(super) now: Duration,
    /// What was written and has no outcome yet, in order.
    pub(super) writes: Vec<WriteId>,
    pub(super) end: Option<End>,
}

pub(super) fn connect(version: Version) -> Connect {
    Connect {
        version,
        is_bridge: false,
        clean_start: true,
        keep_alive: 30,
        properties: ConnectProperties::default(),
        client_id: "pump7".into(),
        will: None,
        user_name: None,
        password: None,
    }
}

pub(super) fn publish(topic: &str, qos: Qos, packet_id: u16) -> Publish {
    Publish {
        dup: false,
        qos,
        retain: false,
        topic: topic.into(),
        packet_id: NonZeroU16::new(packet_id),
        properties: PublishProperties::default(),
        payload: Bytes::from_static(b"x"),
    }
}

impl Client {
    /// A connection that waits for CONNECT.
    pub(super) fn new(version: Version, limits: Limits) -> Self {
        let now = Duration::from_secs(1000);
        Self {
            connection: Connection::new(limits, "fresh-1", now),
            version,
            buffer: BytesMut::new(),
            now,
            writes: Vec::new(),
            end: None,
        }
    }

    /// A client that is logged in.
    pub(super) fn online(version: Version) -> Self {
        Self::online_with(connect(version), Limits::default(), None)
    }

    pub(super) fn online_with(connect: Connect, limits: Limits, session: Option<Session>) -> Self {
        let mut client = Self::new(connect.version, limits);
        assert_eq!(client.send(Packet::Connect(Box::new(connect))), ["log in"]);
        client.connection.handle_login(Ok(session), client.now);
        assert!(client.events()[0].starts_with("CONNACK success"));
        client
    }

    pub(super) fn send(&mut self, packet: Packet) -> Vec<String> {
        packet.encode(self.version, &mut self.buffer).expect("the packet can be written");
        self.events()
    }

    pub(super) fn publish(&mut self, publish: Publish) -> Vec<String> {
        self.send(Packet::Publish(Box::new(publish)))
    }

    /// Gives the oldest write its outcome.
    pub(super) fn written(&mut self, result: Result<(), Reason>) -> Vec<String> {
        let id = self.writes.remove(0);
        self.connection.handle_written(id, result, self.now);
        self.events()
    }

    pub(super) fn subscribe(&mut self, filters: &[(&str, SubscribeOptions)]) -> Vec<String> {
        let filters =
            filters.iter().map(|&(filter, options)| SubscribeFilter { filter: filter.into(), options });
        self.send(Packet::Subscribe(Subscribe {
            packet_id: id(1),
            properties: SubscribeProperties::default(),
            filters: filters.collect(),
        }))
    }

    /// What the server has to do, after the connection has read all that it takes.
    pub(super) fn events(&mut self) -> Vec<String> {
        self.connection.handle_bytes(&mut self.buffer, self.now);
        let mut events = Vec::new();
        while let Some(action) = self.connection.poll_action() {
            events.push(self.describe(action));
        }
        events
    }

    fn describe(&mut self, action: Action) -> String {
        match action {
            Action::Send(packet) => {
                let mut bytes = BytesMut::new();
                packet.encode(self.connection.version(), &mut bytes).expect("the client can read it");
                describe_packet(&packet)
            }
            Action::LogIn(_) => "log in".to_owned(),
            Action::Write(id, message) => {
                self.writes.push(id);
                format!("write {}", describe_message(&message))
            }
            Action::Release(packet_id) => format!("release {packet_id}"),
            Action::Subscribe(subscriptions) => {
                let filters = subscriptions.iter().map(|new| {
                    let retained = if new.wants_retained { " with retained" } else { "" };
                    format!("{}{retained}", new.filter)
                });
                format!("subscribe {}", filters.collect::<Vec<_>>().join(", "))
            }
            Action::Unsubscribe(filters) => format!("unsubscribe {filters:?}"),
            Action::Acknowledged(Position { partition, offset }) => {
                format!("acknowledged {partition}:{offset}")
            }
            Action::Close(end) => {
                let text = format!("close: {}", end.message);
                self.end = Some(*end);
                text
            }
        }
    }
}

fn describe_message(message: &Message) -> String {
    let retain = if message.retain { " retain" } else { "" };
    format!("{} QoS {}{retain}", message.topic, message.qos as u8)
}

fn describe_packet(packet: &Packet) -> String {
    let name = packet.packet_type();
    match packet {
        Packet::ConnAck(ack) if ack.session_present => format!("{name} {} with session", ack.reason),
        Packet::ConnAck(ack) => format!("{name} {}", ack.reason),
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            format!("{name} {} {}", ack.packet_id, ack.reason)
        }
        Packet::SubAck(ack) | Packet::UnsubAck(ack) => {
            let reasons: Vec<&str> = ack.reasons.iter().map(|reason| reason.text()).collect();
            format!("{name} {}", reasons.join(", "))
        }
        Packet::Disconnect(disconnect) => format!("{name} {}", disconnect.reason),
        Packet::Publish(publish) => {
            let packet_id = publish.packet_id.map_or(String::new(), |packet_id| format!(" id {packet_id}"));
            let alias =
                publish.properties.topic_alias.map_or(String::new(), |alias| format!(" alias {alias}"));
            let dup = if publish.dup { " again" } else { "" };
            let retain = if publish.retain { " retain" } else { "" };
            format!("{name} {:?} QoS {}{packet_id}{alias}{dup}{retain}", &*publish.topic, publish.qos as u8)
        }
        _ => name.to_string(),
    }
}
