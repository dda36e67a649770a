//! Packets that are hardly more than a reason: the four answers to PUBLISH, DISCONNECT and AUTH.

use std::num::NonZeroU16;

use super::fault::Fault;
use super::packet::Version;
use super::packet_type::PacketType;
use super::properties::{AckProperties, AuthProperties, DisconnectProperties};
use super::property::{PropertySet, read_properties, write_properties};
use super::reader::Reader;
use super::reason::Reason;
use super::sink::Sink;
use super::value::Value;

/// PUBACK, PUBREC, PUBREL or PUBCOMP. Version 3.1.1 has the identifier only.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// The message.
    pub packet_id: NonZeroU16,
    /// What became of it.
    pub reason: Reason,
    /// More about it.
    pub properties: AckProperties,
}

impl Ack {
    /// An answer without properties.
    #[must_use]
    pub fn new(packet_id: NonZeroU16, reason: Reason) -> Self {
        Self { packet_id, reason, properties: AckProperties::default() }
    }

    pub(super) fn read(
        packet_type: PacketType,
        version: Version,
        reader: &mut Reader,
    ) -> Result<Self, Fault> {
        let packet_id = reader.read("packet identifier")?;
        let (reason, properties) = read_reason(packet_type, version, reader)?;
        Ok(Self { packet_id, reason, properties })
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        self.packet_id.write(sink);
        if version == Version::V5 {
            write_reason(self.reason, &self.properties, sink);
        }
    }
}

/// The end of a connection. In version 3.1.1 only clients send it, without reasons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disconnect {
    /// Why.
    pub reason: Reason,
    /// More about it.
    pub properties: DisconnectProperties,
}

impl Disconnect {
    pub(super) fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let (reason, properties) = read_reason(PacketType::Disconnect, version, reader)?;
        Ok(Self { reason, properties })
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        if version == Version::V5 {
            write_reason(self.reason, &self.properties, sink);
        }
    }
}

/// A step of a login in several steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Auth {
    /// Whether it goes on, begins again or is done.
    pub reason: Reason,
    /// The method and its messages.
    pub properties: AuthProperties,
}

impl Auth {
    pub(super) fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let (reason, properties) = read_reason(PacketType::Auth, version, reader)?;
        Ok(Self { reason, properties })
    }

    pub(super) fn write(&self, sink: &mut impl Sink) {
        write_reason(self.reason, &self.properties, sink);
    }
}

/// A reason and properties at the end of a packet. Either may be left out.
fn read_reason<T: PropertySet>(
    packet_type: PacketType,
    version: Version,
    reader: &mut Reader,
) -> Result<(Reason, T), Fault> {
    if version != Version::V5 || reader.is_empty() {
        return Ok((Reason::Success, T::default()));
    }
    let reason = read_code(packet_type, reader)?;
    let properties = if reader.is_empty() { T::default() } else { read_properties(reader)? };
    Ok((reason, properties))
}

/// Writes what [`read_reason`] reads, as short as possible.
fn write_reason<T: PropertySet + PartialEq>(reason: Reason, properties: &T, sink: &mut impl Sink) {
    let has_properties = *properties != T::default();
    if reason != Reason::Success || has_properties {
        sink.put(&[reason.code()]);
    }
    if has_properties {
        write_properties(properties, sink);
    }
}

/// Reads a reason code that a packet of this type may have.
pub(super) fn read_code(packet_type: PacketType, reader: &mut Reader) -> Result<Reason, Fault> {
    let code = reader.byte().map_err(|fault| fault.within("reason code"))?;
    Reason::from_code(code, packet_type)
        .ok_or_else(|| Fault::malformed(format!("has the invalid reason code {code:#04x}")))
}
