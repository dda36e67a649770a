//! CONNECT and CONNACK.

use bytes::Bytes;
use bytestring::ByteString;

use super::ack::read_code;
use super::fault::Fault;
use super::packet::Version;
use super::packet_type::PacketType;
use super::properties::{ConnAckProperties, ConnectProperties, WillProperties};
use super::property::{read_properties, write_properties};
use super::publish::Qos;
use super::reader::Reader;
use super::reason::Reason;
use super::sink::Sink;
use super::value::{Secret, Value};

const PROTOCOL_NAME: &str = "MQTT";
const PROTOCOL_NAME_V31: &str = "MQIsdp";

/// The bit of the version by which another broker says what it is.
const BRIDGE: u8 = 0x80;
const BRIDGE_V31: u8 = BRIDGE | 3;
const BRIDGE_V3: u8 = BRIDGE | 4;

const CLEAN_START: u8 = 1 << 1;
const WILL: u8 = 1 << 2;
const WILL_QOS_SHIFT: u8 = 3;
const WILL_RETAIN: u8 = 1 << 5;
const PASSWORD: u8 = 1 << 6;
const USER_NAME: u8 = 1 << 7;

/// The client's first packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connect {
    /// The version that both ends speak from now on.
    pub version: Version,
    /// Whether the client is another broker, which mosquitto says by the highest bit of versions 3.1 and 3.1.1. Its own messages must not come
    /// back to it.
    pub is_bridge: bool,
    /// Whether an earlier session of the client is forgotten.
    pub clean_start: bool,
    /// Seconds within which the client sends something. 0 is for ever.
    pub keep_alive: u16,
    /// What version 5 adds.
    pub properties: ConnectProperties,
    /// The client's name. If it is empty, the server chooses one.
    pub client_id: ByteString,
    /// A message for others when the connection breaks.
    pub will: Option<Will>,
    /// The user.
    pub user_name: Option<ByteString>,
    /// The password, or a token.
    pub password: Option<Secret>,
}

/// A message that the server publishes for a client that is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Will {
    /// Where to.
    pub topic: ByteString,
    /// The content.
    pub payload: Bytes,
    /// How carefully it is delivered.
    pub qos: Qos,
    /// Whether it is kept for later subscribers.
    pub retain: bool,
    /// What version 5 adds.
    pub properties: WillProperties,
}

impl Connect {
    pub(super) fn read(reader: &mut Reader) -> Result<Self, Fault> {
        let (version, is_bridge) = read_version(reader)?;
        let flags = reader.byte().map_err(|fault| fault.within("flags"))?;
        check_flags(flags, version)?;
        let keep_alive = reader.read("keep alive")?;
        let properties = match version {
            Version::V31 | Version::V3 => ConnectProperties::default(),
            Version::V5 => read_properties(reader)?,
        };
        // For the sake of version 3, version 3.1 lets the packet end before a field that its flags announce.
        let has =
            |flag: u8, reader: &Reader| flags & flag != 0 && !(version == Version::V31 && reader.is_empty());
        Ok(Self {
            version,
            is_bridge,
            clean_start: flags & CLEAN_START != 0,
            keep_alive,
            properties,
            client_id: reader.read("client identifier")?,
            will: if flags & WILL == 0 { None } else { Some(Will::read(flags, version, reader)?) },
            user_name: if has(USER_NAME, reader) { Some(reader.read("user name")?) } else { None },
            password: if has(PASSWORD, reader) { Some(reader.read("password")?) } else { None },
        })
    }

    pub(super) fn write(&self, sink: &mut impl Sink) {
        let (name, level) = match self.version {
            Version::V31 => (PROTOCOL_NAME_V31, 3),
            Version::V3 => (PROTOCOL_NAME, 4),
            Version::V5 => (PROTOCOL_NAME, 5),
        };
        ByteString::from_static(name).write(sink);
        sink.put(&[if self.is_bridge { level | BRIDGE } else { level }, self.flags()]);
        self.keep_alive.write(sink);
        if self.version == Version::V5 {
            write_properties(&self.properties, sink);
        }
        self.client_id.write(sink);
        if let Some(will) = &self.will {
            will.write(self.version, sink);
        }
        if let Some(user_name) = &self.user_name {
            user_name.write(sink);
        }
        if let Some(password) = &self.password {
            password.write(sink);
        }
    }

    fn flags(&self) -> u8 {
        let mut flags = if self.clean_start { CLEAN_START } else { 0 };
        if let Some(will) = &self.will {
            flags |= WILL | (will.qos as u8) << WILL_QOS_SHIFT | if will.retain { WILL_RETAIN } else { 0 };
        }
        flags |= if self.user_name.is_some() { USER_NAME } else { 0 };
        flags | if self.password.is_some() { PASSWORD } else { 0 }
    }
}

/// The version, and whether the client is another broker.
fn read_version(reader: &mut Reader) -> Result<(Version, bool), Fault> {
    let name: ByteString = reader.read("protocol name")?;
    let level = reader.byte().map_err(|fault| fault.within("protocol version"))?;
    match (&*name, level) {
        (PROTOCOL_NAME_V31, 3) => Ok((Version::V31, false)),
        (PROTOCOL_NAME_V31, BRIDGE_V31) => Ok((Version::V31, true)),
        (PROTOCOL_NAME, 4) => Ok((Version::V3, false)),
        (PROTOCOL_NAME, BRIDGE_V3) => Ok((Version::V3, true)),
        (PROTOCOL_NAME, 5) => Ok((Version::V5, false)),
        _ => {
            let message =
                format!("asks for version {level} of {name:?}; MQTT 3.1, 3.1.1 and 5 are supported");
            Err(Fault::new(Reason::UnsupportedVersion, message))
        }
    }
}

fn check_flags(flags: u8, version: Version) -> Result<(), Fault> {
    let has_will_flags = flags & (WILL_RETAIN | 0b11 << WILL_QOS_SHIFT) != 0;
    // Version 3.1 ignores flags that have no meaning.
    let is_strict = version != Version::V31;
    let complaint = if is_strict && flags & 1 != 0 {
        "the reserved flag is set"
    } else if is_strict && flags & WILL == 0 && has_will_flags {
        "has flags for a will, but no will"
    } else if version != Version::V5 && flags & PASSWORD != 0 && flags & USER_NAME == 0 {
        "has a password, but no user name, which needs version 5"
    } else {
        return Ok(());
    };
    Err(Fault::malformed(complaint))
}

impl Will {
    fn read(flags: u8, version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let qos = Qos::from_bits(flags >> WILL_QOS_SHIFT).map_err(|fault| fault.within("will"))?;
        let properties = match version {
            Version::V31 | Version::V3 => WillProperties::default(),
            Version::V5 => read_properties(reader).map_err(|fault| fault.within("will"))?,
        };
        Ok(Self {
            topic: reader.read("will topic")?,
            payload: reader.read("will payload")?,
            qos,
            retain: flags & WILL_RETAIN != 0,
            properties,
        })
    }

    fn write(&self, version: Version, sink: &mut impl Sink) {
        if version == Version::V5 {
            write_properties(&self.properties, sink);
        }
        self.topic.write(sink);
        self.payload.write(sink);
    }
}

/// The server's answer to CONNECT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnAck {
    /// Whether the server remembers the client's session. Version 3.1 cannot say so.
    pub session_present: bool,
    /// Success, or why there is no connection. Version 3.1.1 has five failures, and the nearest is written.
    pub reason: Reason,
    /// What version 5 adds.
    pub properties: ConnAckProperties,
}

impl ConnAck {
    pub(super) fn read(version: Version, reader: &mut Reader) -> Result<Self, Fault> {
        let session_present = match reader.byte()? {
            0 => false,
            1 => true,
            _ => return Err(Fault::malformed("a reserved flag is set")),
        };
        if version == Version::V5 {
            let reason = read_code(PacketType::ConnAck, reader)?;
            return Ok(Self { session_present, reason, properties: read_properties(reader)? });
        }
        let code = reader.byte()?;
        let reason = Reason::from_return_code(code)
            .ok_or_else(|| Fault::malformed(format!("has the invalid return code {code}")))?;
        Ok(Self { session_present, reason, properties: ConnAckProperties::default() })
    }

    pub(super) fn write(&self, version: Version, sink: &mut impl Sink) {
        sink.put(&[u8::from(self.session_present && version != Version::V31)]);
        match version {
            Version::V31 | Version::V3 => sink.put(&[self.reason.to_return_code()]),
            Version::V5 => {
                sink.put(&[self.reason.code()]);
                write_properties(&self.properties, sink);
            }
        }
    }
}
