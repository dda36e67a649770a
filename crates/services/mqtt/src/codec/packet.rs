//! All packets, and their outer form: type, flags, length, content.

use bytes::{Bytes, BytesMut};

use super::ack::{Ack, Auth, Disconnect};
use super::connect::{ConnAck, Connect};
use super::fault::Fault;
use super::packet_type::PacketType;
use super::publish::Publish;
use super::reader::Reader;
use super::sink::{Measure, Sink};
use super::subscribe::{SubAck, Subscribe, Unsubscribe};
use super::value::{VARIABLE_MAX, Value, Variable};

/// Versions of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Version {
    /// 3.1, which calls itself `MQIsdp`. It has the packets of 3.1.1, with fewer rules for their flags.
    V31,
    /// 3.1.1, which has no properties and hardly any reasons.
    V3,
    /// 5.
    V5,
}

/// A packet of any version. What an older version lacks is left out when it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet {
    /// The client's first packet.
    Connect(Box<Connect>),
    /// The server's first packet.
    ConnAck(Box<ConnAck>),
    /// A message.
    Publish(Box<Publish>),
    /// A message of QoS 1 has arrived.
    PubAck(Ack),
    /// A message of QoS 2 has arrived.
    PubRec(Ack),
    /// The sender of a message of QoS 2 will not repeat it.
    PubRel(Ack),
    /// The receiver of a message of QoS 2 has forgotten its identifier.
    PubComp(Ack),
    /// Asks for messages.
    Subscribe(Subscribe),
    /// Which filters of SUBSCRIBE the server took.
    SubAck(SubAck),
    /// Asks for no more messages.
    Unsubscribe(Unsubscribe),
    /// Which filters of UNSUBSCRIBE there were. Version 3.1.1 has no reasons here.
    UnsubAck(SubAck),
    /// The client is there.
    PingReq,
    /// The server is there, too.
    PingResp,
    /// The last packet of a connection.
    Disconnect(Disconnect),
    /// A step of a login. Version 3.1.1 has no such packet.
    Auth(Auth),
}

/// A packet that has no form on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0}: a string is longer than 65,535 bytes or contains the null character, or the packet is larger than \
     256 MiB"
)]
pub struct Unencodable(pub PacketType);

impl Packet {
    /// Which packet this is.
    #[must_use]
    pub fn packet_type(&self) -> PacketType {
        match self {
            Self::Connect(_) => PacketType::Connect,
            Self::ConnAck(_) => PacketType::ConnAck,
            Self::Publish(_) => PacketType::Publish,
            Self::PubAck(_) => PacketType::PubAck,
            Self::PubRec(_) => PacketType::PubRec,
            Self::PubRel(_) => PacketType::PubRel,
            Self::PubComp(_) => PacketType::PubComp,
            Self::Subscribe(_) => PacketType::Subscribe,
            Self::SubAck(_) => PacketType::SubAck,
            Self::Unsubscribe(_) => PacketType::Unsubscribe,
            Self::UnsubAck(_) => PacketType::UnsubAck,
            Self::PingReq => PacketType::PingReq,
            Self::PingResp => PacketType::PingResp,
            Self::Disconnect(_) => PacketType::Disconnect,
            Self::Auth(_) => PacketType::Auth,
        }
    }

    /// Bytes that the packet takes on the wire.
    ///
    /// # Errors
    ///
    /// When it cannot be written.
    pub fn size(&self, version: Version) -> Result<usize, Unencodable> {
        let length = self.content_length(version)?;
        let mut measure = Measure::default();
        Variable(length).write(&mut measure);
        Ok(1 + measure.bytes + length as usize)
    }

    /// Appends the packet.
    ///
    /// # Errors
    ///
    /// When it cannot be written. Then nothing is appended.
    pub fn encode(&self, version: Version, out: &mut BytesMut) -> Result<(), Unencodable> {
        let length = self.content_length(version)?;
        out.reserve(5 + length as usize);
        out.put(&[(self.packet_type() as u8) << 4 | self.flags()]);
        Variable(length).write(out);
        self.write(version, out);
        Ok(())
    }

    /// Reads the content of a packet.
    pub(super) fn decode(
        packet_type: PacketType,
        flags: u8,
        version: Version,
        content: Bytes,
    ) -> Result<Self, Fault> {
        let mut reader = Reader::new(content);
        let packet = Self::read(packet_type, flags, version, &mut reader)
            .and_then(|packet| reader.finish().map(|()| packet))
            .map_err(|fault| fault.within(packet_type))?;
        Ok(packet)
    }

    fn read(
        packet_type: PacketType,
        flags: u8,
        version: Version,
        reader: &mut Reader,
    ) -> Result<Self, Fault> {
        Ok(match packet_type {
            PacketType::Connect => Self::Connect(Box::new(Connect::read(reader)?)),
            PacketType::ConnAck => Self::ConnAck(Box::new(ConnAck::read(version, reader)?)),
            PacketType::Publish => Self::Publish(Box::new(Publish::read(flags, version, reader)?)),
            PacketType::PubAck => Self::PubAck(Ack::read(packet_type, version, reader)?),
            PacketType::PubRec => Self::PubRec(Ack::read(packet_type, version, reader)?),
            PacketType::PubRel => Self::PubRel(Ack::read(packet_type, version, reader)?),
            PacketType::PubComp => Self::PubComp(Ack::read(packet_type, version, reader)?),
            PacketType::Subscribe => Self::Subscribe(Subscribe::read(version, reader)?),
            PacketType::SubAck => Self::SubAck(SubAck::read(packet_type, version, reader)?),
            PacketType::Unsubscribe => Self::Unsubscribe(Unsubscribe::read(version, reader)?),
            PacketType::UnsubAck => Self::UnsubAck(SubAck::read(packet_type, version, reader)?),
            PacketType::PingReq => Self::PingReq,
            PacketType::PingResp => Self::PingResp,
            PacketType::Disconnect => Self::Disconnect(Disconnect::read(version, reader)?),
            PacketType::Auth => Self::Auth(Auth::read(version, reader)?),
        })
    }

    fn write(&self, version: Version, sink: &mut impl Sink) {
        match self {
            Self::Connect(connect) => connect.write(sink),
            Self::ConnAck(ack) => ack.write(version, sink),
            Self::Publish(publish) => publish.write(version, sink),
            Self::PubAck(ack) | Self::PubRec(ack) | Self::PubRel(ack) | Self::PubComp(ack) => {
                ack.write(version, sink);
            }
            Self::Subscribe(subscribe) => subscribe.write(version, sink),
            Self::SubAck(ack) | Self::UnsubAck(ack) => ack.write(self.packet_type(), version, sink),
            Self::Unsubscribe(unsubscribe) => unsubscribe.write(version, sink),
            Self::PingReq | Self::PingResp => {}
            Self::Disconnect(disconnect) => disconnect.write(version, sink),
            Self::Auth(auth) => auth.write(sink),
        }
    }

    fn flags(&self) -> u8 {
        match self {
            Self::Publish(publish) => publish.flags(),
            _ => self.packet_type().flags(),
        }
    }

    fn content_length(&self, version: Version) -> Result<u32, Unencodable> {
        let mut measure = Measure::default();
        self.write(version, &mut measure);
        match u32::try_from(measure.bytes) {
            Ok(length) if length <= VARIABLE_MAX && !measure.is_refused => Ok(length),
            _ => Err(Unencodable(self.packet_type())),
        }
    }
}
