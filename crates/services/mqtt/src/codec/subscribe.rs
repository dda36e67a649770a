//! SUBSCRIBE, UNSUBSCRIBE and their answers.

use std::num::NonZeroU16;

use bytestring::ByteString;

use super::ack::read_code;
use super::fault::Fault;
use super::packet::Version;
use super::packet_type::PacketType;
use super::properties::{AckProperties, SubscribeProperties, UnsubscribeProperties};
use super::property::{read_properties, write_properties};
use super::publish::Qos;
use super::reader::Reader;
use super::reason::Reason;
use super::sink::Sink;
use super::value::Value;

/// How many filters a packet may have. Few bytes can say many filters, which need more memory than they took on the
/// wire.
const FILTERS_MAX: usize = 1024;

const NO_LOCAL: u8 = 1 << 2;
const RETAIN_AS_PUBLISHED: u8 = 1 << 3;
const RETAIN_HANDLING_SHIFT: u8 = 4;

/// Asks for the messages of topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribe {
    /// Comes back in SUBACK.
    pub packet_id: NonZeroU16,
    /// What version 5 adds.
    pub properties: SubscribeProperties,
    /// At least one.
    pub filters: Vec<SubscribeFilter>,
}

/// One filter of SUBSCRIBE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscribeFilter {
    /// The filter as the client wrote it.
    pub filter: ByteString,
    /// How its messages are delivered.
    pub options: SubscribeOptions,
}

/// How the messages of a subscription are delivered. Version 3.1.1 has only the QoS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubscribeOptions {
    /// The highest QoS.
    pub qos: Qos,
    /// Whether the client's own messages are left out.
    pub no_local: bool,
    /// Whether messages keep the retain flag that they were published with.
    pub retain_as_published: bool,
    /// Whether the client gets messages that were retained before.
    pub retain_handling: RetainHandling,
}

/// When a new subscription brings retained messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetainHandling {
    /// Whenever the client subscribes.
    Send = 0,
    /// Unless the client had a subscription with this filter.
    SendIfNew = 1,
    /// Never.
    DontSend = 2,
}

impl SubscribeOptions {
    /// Options of version 3.1.1.
    #[must_use]
    pub fn new(qos: Qos) -> Self {
        Self { qos, no_local: false, retain_as_published: false, retain_handling: RetainHandling::Send }
    }

    fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let bits = reader.byte()?;
        let qos = Qos::from_bits(bits)?;
        let reserved = if version != Version::V5 { !0b11 } else { 0b1100_0000 };
        if bits & reserved != 0 {
            return Err(Fault::malformed("a reserved bit is set"));
        }
        let retain_handling = match bits >> RETAIN_HANDLING_SHIFT {
            0 => RetainHandling::Send,
            1 => RetainHandling::SendIfNew,
            2 => RetainHandling::DontSend,
            _ => return Err(Fault::protocol("retain handling 3 is not valid")),
        };
        Ok(Self {
            qos,
            no_local: bits & NO_LOCAL != 0,
            retain_as_published: bits & RETAIN_AS_PUBLISHED != 0,
            retain_handling,
        })
    }

    fn bits(self, version: Version) -> u8 {
        if version != Version::V5 {
            return self.qos as u8;
        }
        let no_local = if self.no_local { NO_LOCAL } else { 0 };
        let retain_as_published = if self.retain_as_published { RETAIN_AS_PUBLISHED } else { 0 };
        self.qos as u8
            | no_local
            | retain_as_published
            | (self.retain_handling as u8) << RETAIN_HANDLING_SHIFT
    }
}

impl Subscribe {
    pub(super) fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let packet_id = reader.read("packet identifier")?;
        let properties = match version {
            Version::V31 | Version::V3 => SubscribeProperties::default(),
            Version::V5 => read_properties(reader)?,
        };
        let filters = read_list(reader, |reader| {
            let filter = reader.read("topic filter")?;
            let options = SubscribeOptions::read(version, reader).map_err(|fault| fault.within("options"))?;
            Ok(SubscribeFilter { filter, options })
        })?;
        Ok(Self { packet_id, properties, filters })
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        self.packet_id.write(sink);
        if version == Version::V5 {
            write_properties(&self.properties, sink);
        }
        for SubscribeFilter { filter, options } in &self.filters {
            filter.write(sink);
            sink.put(&[options.bits(version)]);
        }
    }
}

/// Ends subscriptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsubscribe {
    /// Comes back in UNSUBACK.
    pub packet_id: NonZeroU16,
    /// What version 5 adds.
    pub properties: UnsubscribeProperties,
    /// At least one, as they were in SUBSCRIBE.
    pub filters: Vec<ByteString>,
}

impl Unsubscribe {
    pub(super) fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let packet_id = reader.read("packet identifier")?;
        let properties = match version {
            Version::V31 | Version::V3 => UnsubscribeProperties::default(),
            Version::V5 => read_properties(reader)?,
        };
        let filters = read_list(reader, |reader| reader.read("topic filter"))?;
        Ok(Self { packet_id, properties, filters })
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        self.packet_id.write(sink);
        if version == Version::V5 {
            write_properties(&self.properties, sink);
        }
        for filter in &self.filters {
            filter.write(sink);
        }
    }
}

/// Reads the rest of a packet that needs at least one filter.
fn read_list<T>(
    reader: &mut Reader,
    read: impl Fn(&mut Reader) -> Result<T, Fault>,
) -> Result<Vec<T>, Fault> {
    let mut list = Vec::new();
    while !reader.is_empty() {
        if list.len() == FILTERS_MAX {
            return Err(Fault::new(Reason::QuotaExceeded, format!("has more than {FILTERS_MAX} filters")));
        }
        list.push(read(reader)?);
    }
    if list.is_empty() { Err(Fault::protocol("has no topic filter")) } else { Ok(list) }
}

/// SUBACK or UNSUBACK: a reason for each filter. UNSUBACK of version 3.1.1 has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubAck {
    /// That of the client's packet.
    pub packet_id: NonZeroU16,
    /// What version 5 adds.
    pub properties: AckProperties,
    /// One for each filter, in the client's order.
    pub reasons: Vec<Reason>,
}

impl SubAck {
    pub(super) fn read(
        packet_type: PacketType,
        version: Version,
        reader: &mut Reader,
    ) -> Result<Self, Fault> {
        let packet_id = reader.read("packet identifier")?;
        let properties = match version {
            Version::V31 | Version::V3 => AckProperties::default(),
            Version::V5 => read_properties(reader)?,
        };
        let has_reasons = version == Version::V5 || packet_type == PacketType::SubAck;
        let mut reasons = Vec::new();
        while has_reasons && !reader.is_empty() {
            let reason = read_code(packet_type, reader)?;
            if version != Version::V5 && reason.is_failure() && reason != Reason::Unspecified {
                return Err(Fault::malformed(format!("has the invalid return code {:#04x}", reason.code())));
            }
            reasons.push(reason);
        }
        Ok(Self { packet_id, properties, reasons })
    }

    pub(super) fn write(&self, packet_type: PacketType, version: Version, sink: &mut impl Sink) {
        self.packet_id.write(sink);
        match version {
            Version::V5 => {
                write_properties(&self.properties, sink);
                self.reasons.iter().for_each(|reason| sink.put(&[reason.code()]));
            }
            Version::V31 | Version::V3 if packet_type == PacketType::UnsubAck => {}
            Version::V31 | Version::V3 => {
                for reason in &self.reasons {
                    sink.put(&[if reason.is_failure() { Reason::Unspecified.code() } else { reason.code() }]);
                }
            }
        }
    }
}
