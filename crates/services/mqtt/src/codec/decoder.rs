//! Takes packets off the front of what a socket received.

use bytes::{Buf, BytesMut};

use super::fault::Fault;
use super::packet::{Packet, Version};
use super::packet_type::PacketType;
use super::reason::Reason;

/// Decodes the packets of one direction of a connection.
#[derive(Debug, Clone)]
pub struct Decoder {
    /// CONNECT says it.
    version: Option<Version>,
    packet_bytes_max: usize,
}

impl Decoder {
    /// For what clients send. Their first packet must be CONNECT. Longer packets than `packet_bytes_max` are refused
    /// before they arrive.
    #[must_use]
    pub fn new(packet_bytes_max: usize) -> Self {
        Self { version: None, packet_bytes_max }
    }

    /// For a connection whose version is known, such as a client's end.
    #[must_use]
    pub fn with_version(version: Version, packet_bytes_max: usize) -> Self {
        Self { version: Some(version), packet_bytes_max }
    }

    /// The version that CONNECT asked for, even if something else in it was wrong.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// Takes the next packet off the buffer. Without one, leaves the buffer as it is.
    ///
    /// The packet shares the buffer's memory: copy what is kept for longer than the packet itself.
    ///
    /// # Errors
    ///
    /// When the bytes break the standard. What follows them has no meaning then.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Packet>, Fault> {
        let Some(&first) = buffer.first() else { return Ok(None) };
        // Another protocol, such as HTTP or TLS, is often recognised by its first byte.
        let packet_type = self.packet_type(first)?;
        let Some((header, length)) = read_length(&buffer[1..]).map_err(|fault| fault.within(packet_type))?
        else {
            return Ok(None);
        };
        let size = 1 + header + length;
        if size > self.packet_bytes_max {
            let message =
                format!("{packet_type}: has {size} bytes, at most {} are allowed", self.packet_bytes_max);
            return Err(Fault::new(Reason::PacketTooLarge, message));
        }
        if buffer.len() < size {
            return Ok(None);
        }
        buffer.advance(1 + header);
        let content = buffer.split_to(length).freeze();
        self.version = self.version.or_else(|| requested_version(&content));
        let version = self.version.unwrap_or(Version::V3);
        Packet::decode(packet_type, first & 0x0f, version, content).map(Some)
    }

    fn packet_type(&self, first: u8) -> Result<PacketType, Fault> {
        let flags = first & 0x0f;
        let packet_type = PacketType::from_code(first >> 4)
            .filter(|&packet| {
                packet != PacketType::Auth || self.version.is_none_or(|version| version == Version::V5)
            })
            .ok_or_else(|| Fault::malformed(format!("invalid first byte of a packet: {first:#04x}")))?;
        // Version 3.1 sets DUP when it repeats PUBREL, SUBSCRIBE or UNSUBSCRIBE, and ignores other flags.
        let has_fixed_flags = packet_type != PacketType::Publish && self.version != Some(Version::V31);
        if has_fixed_flags && flags != packet_type.flags() {
            return Err(Fault::malformed(format!("{packet_type}: has the wrong flags {flags:#06b}")));
        }
        if self.version.is_none() && packet_type != PacketType::Connect {
            return Err(Fault::protocol(format!("{packet_type}: the first packet must be CONNECT")));
        }
        Ok(packet_type)
    }
}

/// The version in CONNECT, behind a name. Unknown ones count as the nearest, so that the refusal can be read.
fn requested_version(connect: &[u8]) -> Option<Version> {
    let name_length = u16::from_be_bytes([*connect.first()?, *connect.get(1)?]);
    let level = *connect.get(2 + usize::from(name_length))?;
    // Other brokers set the highest bit.
    Some(match level & 0x7f {
        ..=3 => Version::V31,
        4 => Version::V3,
        5.. => Version::V5,
    })
}

/// The length of the content, and of the length itself. None if more bytes must arrive.
fn read_length(bytes: &[u8]) -> Result<Option<(usize, usize)>, Fault> {
    let mut length = 0;
    for (place, &byte) in bytes.iter().take(4).enumerate() {
        length |= usize::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            if byte == 0 && place > 0 {
                return Err(Fault::malformed("the length is not encoded in the minimum number of bytes"));
            }
            return Ok(Some((place + 1, length)));
        }
    }
    if bytes.len() < 4 { Ok(None) } else { Err(Fault::malformed("the length has more than four bytes")) }
}
