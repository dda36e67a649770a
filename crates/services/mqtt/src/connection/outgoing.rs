//! Messages for the client, and its acknowledgements.

use std::collections::HashMap;
use std::num::NonZeroU16;

use bytestring::ByteString;

use super::Actions;
use super::action::{Action, Position};
use super::session::{Sent, Session, Terms};
use crate::codec::{Ack, Fault, Packet, Publish, Qos, Reason, Version};
use crate::message::Message;

/// What became of a message for the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// Nothing more will happen: it was sent with QoS 0, or the client does not want or take it.
    Done,
    /// It was sent. [`Action::Acknowledged`] will say that the client has it.
    UnderWay,
    /// The client has too many to answer. Offer the message again once
    /// [`Connection::wants_messages`](super::Connection::wants_messages) is true.
    Full,
}

#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) version: Version,
    /// Bytes of the longest packet that the client takes.
    pub(super) packet_bytes_max: usize,
    /// Whether an acknowledgement may have a reason string.
    pub(super) wants_causes: bool,
    /// How many messages of QoS 1 and 2 may be under way.
    pub(super) receive_maximum: usize,
    pub(super) topic_aliases_max: u16,
    pub(super) qos_max: Qos,
    /// Topics with a number. The first topics of a connection get the numbers, and keep them.
    pub(super) aliases: HashMap<ByteString, u16>,
}

impl Outgoing {
    pub(super) fn deliver(
        &mut self,
        message: &Message,
        position: Position,
        terms: Option<Terms>,
        session: &mut Session,
        actions: &mut Actions,
    ) -> Delivery {
        let earlier = session.interrupted.get(&position).copied();
        // A message that was begun is finished, even if the client has unsubscribed since.
        let Terms { qos, retain, identifiers } = match (terms, earlier) {
            (Some(terms), _) => terms,
            (None, Some(_)) => Terms { qos: Qos::AtMostOnce, retain: false, identifiers: Vec::new() },
            (None, None) => return Delivery::Done,
        };
        let qos = match earlier.and_then(|packet_id| session.sent.get(&packet_id)) {
            Some(sent) => sent.qos,
            None => qos.min(self.qos_max),
        };
        if qos != Qos::AtMostOnce && !self.has_room(session) {
            return Delivery::Full;
        }
        let packet_id = match (qos, earlier) {
            (Qos::AtMostOnce, _) => None,
            (_, Some(packet_id)) => Some(packet_id),
            (_, None) => match session.next_packet_id() {
                None => return Delivery::Full,
                packet_id => packet_id,
            },
        };
        let mut properties = message.properties.clone();
        properties.subscription_identifiers = identifiers;
        let publish = Publish {
            dup: earlier.is_some(),
            qos,
            retain,
            topic: message.topic.clone(),
            packet_id,
            properties,
            payload: message.payload.clone(),
        };
        let is_sent = self.send(publish, actions);
        session.interrupted.remove(&position);
        match packet_id {
            Some(packet_id) if is_sent => {
                session.sent.insert(packet_id, Sent { position, qos });
                Delivery::UnderWay
            }
            Some(packet_id) => {
                session.sent.remove(&packet_id);
                Delivery::Done
            }
            None => Delivery::Done,
        }
    }

    /// Sends a message, with a topic alias if it has or gets one. Returns false if the client takes no such packet.
    fn send(&mut self, mut publish: Publish, actions: &mut Actions) -> bool {
        let known = self.aliases.get(&publish.topic).copied();
        let free =
            u16::try_from(self.aliases.len() + 1).ok().filter(|&alias| alias <= self.topic_aliases_max);
        publish.properties.topic_alias = known.or(free);
        let topic = publish.topic.clone();
        if known.is_some() {
            publish.topic = ByteString::new();
        }
        let packet = Packet::Publish(Box::new(publish));
        if self.takes(&packet) {
            if let (None, Some(alias)) = (known, free) {
                self.aliases.insert(ByteString::from(&*topic), alias);
            }
            actions.send(packet);
            return true;
        }
        false
    }

    pub(super) fn has_room(&self, session: &Session) -> bool {
        session.under_way() < self.receive_maximum
    }

    /// Whether the packet is short enough for the client.
    pub(super) fn takes(&self, packet: &Packet) -> bool {
        packet.size(self.version).is_ok_and(|size| size <= self.packet_bytes_max)
    }

    /// PUBACK: the client has a message of QoS 1.
    pub(super) fn acknowledge(
        packet_id: NonZeroU16,
        session: &mut Session,
        actions: &mut Actions,
    ) -> Result<(), Fault> {
        match session.sent.get(&packet_id) {
            Some(sent) if sent.qos != Qos::AtLeastOnce => {
                Err(Fault::protocol("PUBACK: the message has QoS 2, which requires PUBREC"))
            }
            _ => {
                forget(packet_id, session, actions);
                Ok(())
            }
        }
    }

    /// PUBREC: the client has a message of QoS 2, or refuses it.
    pub(super) fn received(ack: &Ack, session: &mut Session, actions: &mut Actions) -> Result<(), Fault> {
        let packet_id = ack.packet_id;
        if session.sent.get(&packet_id).is_some_and(|sent| sent.qos != Qos::ExactlyOnce) {
            return Err(Fault::protocol("PUBREC: the message has QoS 1, which requires PUBACK"));
        }
        let is_known = forget(packet_id, session, actions) || session.released.contains(&packet_id);
        if ack.reason.is_failure() {
            return Ok(());
        }
        if is_known {
            session.released.insert(packet_id);
        }
        let reason = if is_known { Reason::Success } else { Reason::PacketIdNotFound };
        actions.send(Packet::PubRel(Ack::new(packet_id, reason)));
        Ok(())
    }
}

/// The message need not be sent again. Returns false if there is none with this identifier.
fn forget(packet_id: NonZeroU16, session: &mut Session, actions: &mut Actions) -> bool {
    let Some(sent) = session.sent.remove(&packet_id) else { return false };
    session.interrupted.remove(&sent.position);
    actions.push(Action::Acknowledged(sent.position));
    true
}
