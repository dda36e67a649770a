//! Which packet may have which properties.

use std::num::{NonZeroU16, NonZeroU32};

use bytes::Bytes;
use bytestring::ByteString;

use super::fault::Fault;
use super::property::{PropertyId, PropertySet, Slot};
use super::reader::Reader;
use super::sink::Sink;
use super::value::{Secret, SubscriptionId};

/// A name and a value that the sender chose. The same name may be there several times.
pub type UserProperty = (ByteString, ByteString);

macro_rules! property_sets {
    ($(
        $(#[$set_doc:meta])*
        $set:ident {
            $($id:ident $field:ident: $type:ty, $doc:literal;)*
        }
    )*) => {
        $(
            $(#[$set_doc])*
            #[derive(Debug, Clone, PartialEq, Eq, Default)]
            pub struct $set {
                $(#[doc = $doc] pub $field: $type,)*
            }

            impl PropertySet for $set {
                fn read_one(&mut self, id: PropertyId, reader: &mut Reader) -> Result<bool, Fault> {
                    match id {
                        $(PropertyId::$id => self.$field.read(reader)?,)*
                        _ => return Ok(false),
                    }
                    Ok(true)
                }

                fn write_all(&self, sink: &mut impl Sink) {
                    $(self.$field.write(PropertyId::$id, sink);)*
                }
            }
        )*
    };
}

property_sets! {
    /// Properties of CONNECT.
    ConnectProperties {
        SessionExpiryInterval session_expiry_interval: Option<u32>,
            "Seconds for which the session outlives the connection. `u32::MAX` is for ever, nothing is 0.";
        ReceiveMaximum receive_maximum: Option<NonZeroU16>,
            "How many messages of QoS 1 and 2 the client takes at a time. Nothing is 65,535.";
        MaximumPacketSize maximum_packet_size: Option<NonZeroU32>, "Bytes of the longest packet that the client takes.";
        TopicAliasMaximum topic_alias_maximum: Option<u16>, "The highest topic alias that the client takes. Nothing is 0.";
        RequestResponseInformation request_response_information: Option<bool>, "Whether CONNACK may have response information.";
        RequestProblemInformation request_problem_information: Option<bool>,
            "Whether the client takes reason strings and user properties in all packets. Nothing is true.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the client's choice.";
        AuthenticationMethod authentication_method: Option<ByteString>, "Asks for a login by AUTH packets.";
        AuthenticationData authentication_data: Option<Secret>, "The first message of this login.";
    }

    /// Properties of a will.
    WillProperties {
        WillDelayInterval will_delay_interval: Option<u32>, "Seconds between the end of the connection and the message.";
        PayloadFormatIndicator payload_format_indicator: Option<bool>, "Whether the payload is UTF-8.";
        MessageExpiryInterval message_expiry_interval: Option<u32>, "Seconds after which the message is worthless.";
        ContentType content_type: Option<ByteString>, "What the payload is.";
        ResponseTopic response_topic: Option<ByteString>, "Where an answer is expected.";
        CorrelationData correlation_data: Option<Bytes>, "What the answer must repeat.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the client's choice.";
    }

    /// Properties of CONNACK.
    ConnAckProperties {
        SessionExpiryInterval session_expiry_interval: Option<u32>, "What the server made of the client's interval.";
        ReceiveMaximum receive_maximum: Option<NonZeroU16>, "How many messages of QoS 1 and 2 the server takes at a time.";
        MaximumQos maximum_qos: Option<bool>, "The highest QoS that the server takes: false is 0, true is 1, nothing is 2.";
        RetainAvailable retain_available: Option<bool>, "Whether the server retains messages.";
        MaximumPacketSize maximum_packet_size: Option<NonZeroU32>, "Bytes of the longest packet that the server takes.";
        AssignedClientIdentifier assigned_client_identifier: Option<ByteString>, "The name of a client that had none.";
        TopicAliasMaximum topic_alias_maximum: Option<u16>, "The highest topic alias that the server takes.";
        ReasonString reason_string: Option<ByteString>, "The reason in words.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the server's choice.";
        WildcardSubscriptionAvailable wildcard_subscription_available: Option<bool>, "Whether filters may have wildcards.";
        SubscriptionIdentifierAvailable subscription_identifier_available: Option<bool>, "Whether subscriptions may have numbers.";
        SharedSubscriptionAvailable shared_subscription_available: Option<bool>, "Whether clients may share a subscription.";
        ServerKeepAlive server_keep_alive: Option<u16>, "Seconds that hold instead of the client's keep-alive.";
        ResponseInformation response_information: Option<ByteString>, "From what the client may make response topics.";
        ServerReference server_reference: Option<ByteString>, "Another server to use.";
        AuthenticationMethod authentication_method: Option<ByteString>, "The client's method.";
        AuthenticationData authentication_data: Option<Secret>, "The last message of the login.";
    }

    /// Properties of PUBLISH.
    PublishProperties {
        PayloadFormatIndicator payload_format_indicator: Option<bool>, "Whether the payload is UTF-8.";
        MessageExpiryInterval message_expiry_interval: Option<u32>, "Seconds after which the message is worthless.";
        TopicAlias topic_alias: Option<u16>, "A number that stands for the topic from now on, or instead of it.";
        ResponseTopic response_topic: Option<ByteString>, "Where an answer is expected.";
        CorrelationData correlation_data: Option<Bytes>, "What the answer must repeat.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the sender's choice.";
        SubscriptionIdentifier subscription_identifiers: Vec<SubscriptionId>, "The subscriptions for which the client gets this.";
        ContentType content_type: Option<ByteString>, "What the payload is.";
    }

    /// Properties of PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK and UNSUBACK.
    AckProperties {
        ReasonString reason_string: Option<ByteString>, "The reason in words.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the sender's choice.";
    }

    /// Properties of SUBSCRIBE.
    SubscribeProperties {
        SubscriptionIdentifier subscription_identifier: Option<SubscriptionId>, "Comes back in messages for these filters.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the client's choice.";
    }

    /// Properties of UNSUBSCRIBE.
    UnsubscribeProperties {
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the client's choice.";
    }

    /// Properties of DISCONNECT.
    DisconnectProperties {
        SessionExpiryInterval session_expiry_interval: Option<u32>, "Replaces the interval of CONNECT.";
        ReasonString reason_string: Option<ByteString>, "The reason in words.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the sender's choice.";
        ServerReference server_reference: Option<ByteString>, "Another server to use.";
    }

    /// Properties of AUTH.
    AuthProperties {
        AuthenticationMethod authentication_method: Option<ByteString>, "The method of the login.";
        AuthenticationData authentication_data: Option<Secret>, "The next message of the login.";
        ReasonString reason_string: Option<ByteString>, "The reason in words.";
        UserProperty user_properties: Vec<UserProperty>, "Names and values of the sender's choice.";
    }
}
