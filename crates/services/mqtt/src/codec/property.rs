//! The 27 properties of version 5, and how a set of them is read and written.

use super::fault::Fault;
use super::reader::Reader;
use super::reason::Reason;
use super::sink::{Sink, measure};
use super::value::{Value, Variable};

/// How many properties of one kind a packet may have. Few bytes can say many properties, which need more memory than
/// they took on the wire.
const REPEATED_MAX: usize = 1024;

macro_rules! property_ids {
    ($($code:literal $id:ident $name:literal;)*) => {
        /// The number in front of a property.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum PropertyId {
            $($id = $code,)*
        }

        impl PropertyId {
            pub(super) fn from_code(code: u8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$id),)*
                    _ => None,
                }
            }

            pub(super) fn name(self) -> &'static str {
                match self {
                    $(Self::$id => $name,)*
                }
            }
        }
    };
}

property_ids! {
    0x01 PayloadFormatIndicator "payload format indicator";
    0x02 MessageExpiryInterval "message expiry interval";
    0x03 ContentType "content type";
    0x08 ResponseTopic "response topic";
    0x09 CorrelationData "correlation data";
    0x0b SubscriptionIdentifier "subscription identifier";
    0x11 SessionExpiryInterval "session expiry interval";
    0x12 AssignedClientIdentifier "assigned client identifier";
    0x13 ServerKeepAlive "server keep alive";
    0x15 AuthenticationMethod "authentication method";
    0x16 AuthenticationData "authentication data";
    0x17 RequestProblemInformation "request problem information";
    0x18 WillDelayInterval "will delay interval";
    0x19 RequestResponseInformation "request response information";
    0x1a ResponseInformation "response information";
    0x1c ServerReference "server reference";
    0x1f ReasonString "reason string";
    0x21 ReceiveMaximum "receive maximum";
    0x22 TopicAliasMaximum "topic alias maximum";
    0x23 TopicAlias "topic alias";
    0x24 MaximumQos "maximum QoS";
    0x25 RetainAvailable "retain available";
    0x26 UserProperty "user property";
    0x27 MaximumPacketSize "maximum packet size";
    0x28 WildcardSubscriptionAvailable "wildcard subscription available";
    0x29 SubscriptionIdentifierAvailable "subscription identifier available";
    0x2a SharedSubscriptionAvailable "shared subscription available";
}

/// The properties that a packet may have.
pub(super) trait PropertySet: Default {
    /// Reads the value of one property. Returns false if this packet may not have it.
    fn read_one(&mut self, id: PropertyId, reader: &mut Reader) -> Result<bool, Fault>;

    fn write_all(&self, sink: &mut impl Sink);
}

pub(super) fn read_properties<T: PropertySet>(reader: &mut Reader) -> Result<T, Fault> {
    let Variable(length) = reader.read("length of the properties")?;
    let properties = reader.take(length as usize).map_err(|fault| fault.within("properties"))?;
    let mut reader = Reader::new(properties);
    let mut set = T::default();
    while !reader.is_empty() {
        // The standard has variable byte integers here, but no number that needs a second byte.
        let code = reader.byte()?;
        let id = PropertyId::from_code(code)
            .ok_or_else(|| Fault::malformed(format!("unknown property {code:#04x}")))?;
        if !set.read_one(id, &mut reader).map_err(|fault| fault.within(id.name()))? {
            return Err(Fault::malformed(format!("does not allow the property {}", id.name())));
        }
    }
    Ok(set)
}

pub(super) fn write_properties(set: &impl PropertySet, sink: &mut impl Sink) {
    let length = measure(|sink| set.write_all(sink));
    Variable(u32::try_from(length).unwrap_or(u32::MAX)).write(sink);
    set.write_all(sink);
}

/// The field of a property: an option, or a list if it may be there more than once.
pub(super) trait Slot {
    fn read(&mut self, reader: &mut Reader) -> Result<(), Fault>;
    fn write(&self, id: PropertyId, sink: &mut impl Sink);
}

impl<T: Value> Slot for Option<T> {
    fn read(&mut self, reader: &mut Reader) -> Result<(), Fault> {
        if self.is_some() {
            return Err(Fault::protocol("is there twice"));
        }
        *self = Some(T::read(reader)?);
        Ok(())
    }

    fn write(&self, id: PropertyId, sink: &mut impl Sink) {
        if let Some(value) = self {
            sink.put(&[id as u8]);
            value.write(sink);
        }
    }
}

impl<T: Value> Slot for Vec<T> {
    fn read(&mut self, reader: &mut Reader) -> Result<(), Fault> {
        if self.len() == REPEATED_MAX {
            return Err(Fault::new(Reason::QuotaExceeded, format!("occurs more than {REPEATED_MAX} times")));
        }
        self.push(T::read(reader)?);
        Ok(())
    }

    fn write(&self, id: PropertyId, sink: &mut impl Sink) {
        for value in self {
            sink.put(&[id as u8]);
            value.write(sink);
        }
    }
}
