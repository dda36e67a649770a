//! Why something was refused or ended.

use std::fmt;

use super::packet_type::PacketType::{
    self, Auth, ConnAck, Disconnect, PubAck, PubComp, PubRec, PubRel, SubAck, UnsubAck,
};

macro_rules! reasons {
    ($($code:literal $reason:ident $text:literal [$($packet:ident)*];)*) => {
        /// A reason code of version 5. Codes from 0x80 are failures.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Reason {
            $(#[doc = $text] $reason = $code,)*
        }

        impl Reason {
            /// All codes with the packets that may carry them.
            pub(super) const TABLE: &[(Self, &[PacketType])] = &[$((Self::$reason, &[$($packet),*]),)*];

            /// The reason in words.
            #[must_use]
            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$reason => $text,)*
                }
            }
        }
    };
}

reasons! {
    0x00 Success "success" [ConnAck PubAck PubRec PubRel PubComp SubAck UnsubAck Disconnect Auth];
    0x01 GrantedQos1 "granted QoS 1" [SubAck];
    0x02 GrantedQos2 "granted QoS 2" [SubAck];
    0x04 DisconnectWithWill "disconnect with will message" [Disconnect];
    0x10 NoMatchingSubscribers "no matching subscribers" [PubAck PubRec];
    0x11 NoSubscriptionExisted "no subscription existed" [UnsubAck];
    0x18 ContinueAuthentication "continue authentication" [Auth];
    0x19 Reauthenticate "re-authenticate" [Auth];
    0x80 Unspecified "unspecified error" [ConnAck PubAck PubRec SubAck UnsubAck Disconnect];
    0x81 MalformedPacket "malformed packet" [ConnAck Disconnect];
    0x82 ProtocolError "protocol error" [ConnAck Disconnect];
    0x83 ImplementationSpecific "implementation specific error" [ConnAck PubAck PubRec SubAck UnsubAck Disconnect];
    0x84 UnsupportedVersion "unsupported protocol version" [ConnAck];
    0x85 ClientIdNotValid "client identifier not valid" [ConnAck];
    0x86 BadUserNameOrPassword "bad user name or password" [ConnAck];
    0x87 NotAuthorized "not authorized" [ConnAck PubAck PubRec SubAck UnsubAck Disconnect];
    0x88 ServerUnavailable "server unavailable" [ConnAck];
    0x89 ServerBusy "server busy" [ConnAck Disconnect];
    0x8a Banned "banned" [ConnAck];
    0x8b ServerShuttingDown "server shutting down" [Disconnect];
    0x8c BadAuthenticationMethod "bad authentication method" [ConnAck Disconnect];
    0x8d KeepAliveTimeout "keep alive timeout" [Disconnect];
    0x8e SessionTakenOver "session taken over" [Disconnect];
    0x8f TopicFilterInvalid "topic filter invalid" [SubAck UnsubAck Disconnect];
    0x90 TopicNameInvalid "topic name invalid" [ConnAck PubAck PubRec Disconnect];
    0x91 PacketIdInUse "packet identifier in use" [PubAck PubRec SubAck UnsubAck];
    0x92 PacketIdNotFound "packet identifier not found" [PubRel PubComp];
    0x93 ReceiveMaximumExceeded "receive maximum exceeded" [Disconnect];
    0x94 TopicAliasInvalid "topic alias invalid" [Disconnect];
    0x95 PacketTooLarge "packet too large" [ConnAck Disconnect];
    0x96 MessageRateTooHigh "message rate too high" [Disconnect];
    0x97 QuotaExceeded "quota exceeded" [ConnAck PubAck PubRec SubAck Disconnect];
    0x98 AdministrativeAction "administrative action" [Disconnect];
    0x99 PayloadFormatInvalid "payload format invalid" [ConnAck PubAck PubRec Disconnect];
    0x9a RetainNotSupported "retain not supported" [ConnAck Disconnect];
    0x9b QosNotSupported "QoS not supported" [ConnAck Disconnect];
    0x9c UseAnotherServer "use another server" [ConnAck Disconnect];
    0x9d ServerMoved "server moved" [ConnAck Disconnect];
    0x9e SharedSubscriptionsNotSupported "shared subscriptions not supported" [SubAck Disconnect];
    0x9f ConnectionRateExceeded "connection rate exceeded" [ConnAck Disconnect];
    0xa0 MaximumConnectTime "maximum connect time" [Disconnect];
    0xa1 SubscriptionIdsNotSupported "subscription identifiers not supported" [SubAck Disconnect];
    0xa2 WildcardSubscriptionsNotSupported "wildcard subscriptions not supported" [SubAck Disconnect];
}

impl Reason {
    /// The reason with this code, if a packet of this type may carry it.
    #[must_use]
    pub fn from_code(code: u8, packet: PacketType) -> Option<Self> {
        let (reason, packets) = Self::TABLE.iter().find(|(reason, _)| reason.code() == code)?;
        packets.contains(&packet).then_some(*reason)
    }

    /// The byte on the wire.
    #[must_use]
    pub fn code(self) -> u8 {
        self as u8
    }

    /// Whether something was refused.
    #[must_use]
    pub fn is_failure(self) -> bool {
        self.code() >= 0x80
    }

    /// Whether a packet of this type may carry the code.
    #[must_use]
    pub fn fits(self, packet: PacketType) -> bool {
        Self::from_code(self.code(), packet).is_some()
    }

    /// The return code of CONNACK in version 3.1.1, which has five for failures.
    pub(super) fn to_return_code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::UnsupportedVersion => 1,
            Self::ClientIdNotValid => 2,
            Self::BadUserNameOrPassword | Self::BadAuthenticationMethod => 4,
            Self::NotAuthorized | Self::Banned | Self::TopicNameInvalid => 5,
            _ => 3,
        }
    }

    pub(super) fn from_return_code(code: u8) -> Option<Self> {
        Some(match code {
            0 => Self::Success,
            1 => Self::UnsupportedVersion,
            2 => Self::ClientIdNotValid,
            3 => Self::ServerUnavailable,
            4 => Self::BadUserNameOrPassword,
            5 => Self::NotAuthorized,
            _ => return None,
        })
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.text())
    }
}
