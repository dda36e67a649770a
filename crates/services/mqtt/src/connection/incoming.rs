//! Messages from the client: QoS, topic aliases, and how many may be under way.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU16;

use bytestring::ByteString;

use super::Actions;
use super::action::{Action, WriteId};
use super::limits::Limits;
use super::session::Session;
use crate::codec::{Ack, AckProperties, Fault, Packet, PacketType, Publish, Qos, Reason, Version};
use crate::message::Message;
use crate::topic::check_name;

#[derive(Debug)]
pub(super) struct Incoming {
    version: Version,
    client_id: ByteString,
    limits: Limits,
    /// The topics that the client gave numbers to.
    aliases: HashMap<u16, ByteString>,
    /// How many more messages of QoS 1 and 2 a client of version 5 may send.
    quota: u16,
    /// Messages on their way to Kafka.
    writes: BTreeMap<WriteId, Write>,
    next_write: u64,
    /// Identifiers between PUBREL and PUBCOMP.
    releasing: BTreeSet<NonZeroU16>,
    /// A message of QoS 2 with one of these identifiers. Some clients, such as rumqttc, use an identifier again without waiting for
    /// PUBCOMP. After PUBREL this is no repeat, so it waits for the identifier, and later packets wait behind it.
    early: Option<Box<Publish>>,
}

#[derive(Debug, Clone, Copy)]
struct Write {
    qos: Qos,
    packet_id: Option<NonZeroU16>,
}

impl Incoming {
    pub(super) fn new(version: Version, client_id: ByteString, limits: Limits) -> Self {
        let quota = limits.receive_maximum.get();
        Self {
            version,
            client_id,
            limits,
            aliases: HashMap::new(),
            quota,
            writes: BTreeMap::new(),
            next_write: 0,
            releasing: BTreeSet::new(),
            early: None,
        }
    }

    /// Whether Kafka keeps up with the client. A client of version 3.1.1 cannot be told how much it may send, and
    /// messages of QoS 0 are not counted in version 5 either. So the socket is not read for a while.
    pub(super) fn has_room(&self) -> bool {
        if self.early.is_some() {
            return false;
        }
        let most = usize::from(self.limits.receive_maximum.get());
        // In version 5, one message of QoS 1 or 2 too many must be read, since it ends the connection.
        self.writes.len() < if self.version == Version::V5 { 2 * most } else { most }
    }

    pub(super) fn publish(
        &mut self,
        mut publish: Publish,
        session: &Session,
        actions: &mut Actions,
    ) -> Result<(), Fault> {
        if publish.qos == Qos::ExactlyOnce && publish.packet_id.is_some_and(|id| self.releasing.contains(&id))
        {
            self.early = Some(Box::new(publish));
            return Ok(());
        }
        self.resolve_alias(&mut publish)?;
        self.check(&publish)?;
        if publish.qos != Qos::AtMostOnce && self.version == Version::V5 {
            self.quota = self.quota.checked_sub(1).ok_or_else(|| {
                let message = format!(
                    "more than {} messages are waiting for acknowledgement",
                    self.limits.receive_maximum
                );
                Fault::new(Reason::ReceiveMaximumExceeded, message)
            })?;
        }
        if let (Qos::ExactlyOnce, Some(packet_id)) = (publish.qos, publish.packet_id) {
            if session.received.contains(&packet_id) {
                actions.send(Packet::PubRec(Ack::new(packet_id, Reason::Success)));
                return Ok(());
            }
            if self
                .writes
                .values()
                .any(|write| write.qos == publish.qos && write.packet_id == publish.packet_id)
            {
                return Err(Fault::protocol(format!("PUBLISH: the packet identifier {packet_id} is in use")));
            }
        }
        let id = WriteId(self.next_write);
        self.next_write += 1;
        self.writes.insert(id, Write { qos: publish.qos, packet_id: publish.packet_id });
        actions.push(Action::Write(id, Box::new(Message::from_publish(publish, &self.client_id))));
        Ok(())
    }

    /// Replaces a topic alias, and remembers a new one.
    fn resolve_alias(&mut self, publish: &mut Publish) -> Result<(), Fault> {
        let Some(alias) = publish.properties.topic_alias else { return Ok(()) };
        if alias == 0 || alias > self.limits.topic_aliases_max {
            let message =
                format!("PUBLISH: topic alias {alias} is not in 1 to {}", self.limits.topic_aliases_max);
            return Err(Fault::new(Reason::TopicAliasInvalid, message));
        }
        if publish.topic.is_empty() {
            let topic = self.aliases.get(&alias).ok_or_else(|| {
                Fault::protocol(format!("PUBLISH: topic alias {alias} is not mapped to a topic"))
            })?;
            publish.topic = topic.clone();
        } else {
            check_topic(&publish.topic)?;
            // A copy, since the name shares the memory of all that arrived with it.
            self.aliases.insert(alias, ByteString::from(&*publish.topic));
        }
        Ok(())
    }

    fn check(&self, publish: &Publish) -> Result<(), Fault> {
        check_topic(&publish.topic)?;
        let properties = &publish.properties;
        if !properties.subscription_identifiers.is_empty() {
            return Err(Fault::protocol("PUBLISH: only servers send subscription identifiers"));
        }
        if let Some(topic) = &properties.response_topic {
            check_name(topic)
                .map_err(|invalid| Fault::protocol(format!("PUBLISH: response topic: {invalid}")))?;
        }
        if publish.qos > self.limits.qos_max {
            return Err(Fault::new(Reason::QosNotSupported, "PUBLISH: this QoS is not supported"));
        }
        if publish.retain && !self.limits.has_retained_messages {
            return Err(Fault::new(
                Reason::RetainNotSupported,
                "PUBLISH: retained messages are not supported",
            ));
        }
        Ok(())
    }

    pub(super) fn packet_id(&self, id: WriteId) -> Option<NonZeroU16> {
        self.writes.get(&id)?.packet_id
    }

    /// Answers the client once Kafka has the message.
    pub(super) fn written(
        &mut self,
        id: WriteId,
        (result, properties): (Result<(), Reason>, AckProperties),
        session: &mut Session,
        actions: &mut Actions,
    ) -> Result<(), Fault> {
        let Some(write) = self.writes.remove(&id) else { return Ok(()) };
        let Some(packet_id) = write.packet_id else { return Ok(()) };
        let reason = match result {
            Ok(()) => Reason::Success,
            Err(reason) if self.version == Version::V5 && reason.fits(PacketType::PubAck) => reason,
            // The client repeats the message on its next connection.
            Err(reason) => {
                return Err(Fault::new(reason, format!("PUBLISH: the message was not stored: {reason}")));
            }
        };
        let ack = Ack { packet_id, reason, properties };
        if write.qos == Qos::AtLeastOnce {
            self.settle();
            actions.send(Packet::PubAck(ack));
            return Ok(());
        }
        if reason.is_failure() {
            self.settle();
        } else {
            session.received.insert(packet_id);
        }
        actions.send(Packet::PubRec(ack));
        Ok(())
    }

    /// PUBREL: the client will not repeat this message of QoS 2.
    pub(super) fn release(&mut self, packet_id: NonZeroU16, session: &Session, actions: &mut Actions) {
        if !session.received.contains(&packet_id) {
            actions.send(Packet::PubComp(Ack::new(packet_id, Reason::PacketIdNotFound)));
        } else if self.releasing.insert(packet_id) {
            actions.push(Action::Release(packet_id));
        }
    }

    /// The server has forgotten the identifier, which the client may use again.
    pub(super) fn released(
        &mut self,
        packet_id: NonZeroU16,
        session: &mut Session,
        actions: &mut Actions,
    ) -> Result<(), Fault> {
        self.releasing.remove(&packet_id);
        if session.received.remove(&packet_id) {
            self.settle();
        }
        actions.send(Packet::PubComp(Ack::new(packet_id, Reason::Success)));
        let early = self.early.take_if(|publish| publish.packet_id == Some(packet_id));
        early.map_or(Ok(()), |publish| self.publish(*publish, session, actions))
    }

    /// The client may send one more.
    fn settle(&mut self) {
        self.quota = self.limits.receive_maximum.get().min(self.quota.saturating_add(1));
    }
}

fn check_topic(topic: &str) -> Result<(), Fault> {
    check_name(topic).map_err(|invalid| Fault::new(Reason::TopicNameInvalid, format!("PUBLISH: {invalid}")))
}
