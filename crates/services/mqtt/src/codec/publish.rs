//! PUBLISH.

use std::num::NonZeroU16;

use bytes::Bytes;
use bytestring::ByteString;

use super::fault::Fault;
use super::packet::Version;
use super::properties::PublishProperties;
use super::property::{read_properties, write_properties};
use super::reader::Reader;
use super::sink::Sink;
use super::value::Value;

const RETAIN: u8 = 1;
const QOS_SHIFT: u8 = 1;
const DUP: u8 = 1 << 3;

/// How carefully a message is delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Qos {
    /// Once, or not at all. There is no answer.
    AtMostOnce = 0,
    /// Once or repeatedly, until PUBACK arrives.
    AtLeastOnce = 1,
    /// Once, with four packets.
    ExactlyOnce = 2,
}

impl Qos {
    /// Reads the lowest two bits.
    pub(super) fn from_bits(bits: u8) -> Result<Self, Fault> {
        match bits & 0b11 {
            0 => Ok(Self::AtMostOnce),
            1 => Ok(Self::AtLeastOnce),
            2 => Ok(Self::ExactlyOnce),
            _ => Err(Fault::malformed("QoS 3 is not valid")),
        }
    }
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publish {
    /// Whether the sender may have sent it before.
    pub dup: bool,
    /// How carefully it is delivered.
    pub qos: Qos,
    /// To a server: whether to keep it for later subscribers. To a client: whether it was kept.
    pub retain: bool,
    /// Its subject. Empty if a topic alias stands for it.
    pub topic: ByteString,
    /// There is one exactly if the QoS is not 0.
    pub packet_id: Option<NonZeroU16>,
    /// What version 5 adds.
    pub properties: PublishProperties,
    /// The content.
    pub payload: Bytes,
}

impl Publish {
    pub(super) fn read(flags: u8, version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let qos = Qos::from_bits(flags >> QOS_SHIFT)?;
        let dup = flags & DUP != 0;
        if dup && qos == Qos::AtMostOnce {
            return Err(Fault::malformed("has the DUP flag, which requires QoS 1 or 2"));
        }
        Ok(Self {
            dup,
            qos,
            retain: flags & RETAIN != 0,
            topic: reader.read("topic name")?,
            packet_id: if qos == Qos::AtMostOnce { None } else { Some(reader.read("packet identifier")?) },
            properties: match version {
                Version::V31 | Version::V3 => PublishProperties::default(),
                Version::V5 => read_properties(reader)?,
            },
            payload: reader.rest(),
        })
    }

    pub(super) fn flags(&self) -> u8 {
        let retain = if self.retain { RETAIN } else { 0 };
        let dup = if self.dup { DUP } else { 0 };
        dup | (self.qos as u8) << QOS_SHIFT | retain
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        self.topic.write(sink);
        if let Some(packet_id) = self.packet_id {
            packet_id.write(sink);
        }
        if self.packet_id.is_some() != (self.qos != Qos::AtMostOnce) {
            sink.refuse();
        }
        if version == Version::V5 {
            write_properties(&self.properties, sink);
        }
        sink.put(&self.payload);
    }
}
