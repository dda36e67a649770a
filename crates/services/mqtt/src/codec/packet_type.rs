//! The fifteen types of packets.

use std::fmt;

macro_rules! packet_types {
    ($($code:literal $type:ident $name:literal;)*) => {
        /// The type of a packet, which is in the upper half of its first byte.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum PacketType {
            $(#[doc = $name] $type = $code,)*
        }

        impl PacketType {
            /// The type with this number. Zero is reserved.
            #[must_use]
            pub fn from_code(code: u8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$type),)*
                    _ => None,
                }
            }

            /// The type as the standard writes it.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$type => $name,)*
                }
            }
        }
    };
}

packet_types! {
    1 Connect "CONNECT";
    2 ConnAck "CONNACK";
    3 Publish "PUBLISH";
    4 PubAck "PUBACK";
    5 PubRec "PUBREC";
    6 PubRel "PUBREL";
    7 PubComp "PUBCOMP";
    8 Subscribe "SUBSCRIBE";
    9 SubAck "SUBACK";
    10 Unsubscribe "UNSUBSCRIBE";
    11 UnsubAck "UNSUBACK";
    12 PingReq "PINGREQ";
    13 PingResp "PINGRESP";
    14 Disconnect "DISCONNECT";
    15 Auth "AUTH";
}

impl PacketType {
    /// The lower half of the first byte. PUBLISH has its own flags there.
    pub(super) fn flags(self) -> u8 {
        match self {
            Self::PubRel | Self::Subscribe | Self::Unsubscribe => 0b0010,
            _ => 0,
        }
    }
}

impl fmt::Display for PacketType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
