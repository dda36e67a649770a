//! The packets of MQTT 3.1, 3.1.1 and 5, from and to bytes.

mod ack;
mod connect;
mod decoder;
mod fault;
mod packet;
mod packet_type;
mod properties;
mod property;
mod publish;
mod reader;
mod reason;
mod sink;
mod subscribe;
#[cfg(test)]
mod tests;
mod value;

pub use ack::{Ack, Auth, Disconnect};
pub use connect::{ConnAck, Connect, Will};
pub use decoder::Decoder;
pub use fault::Fault;
pub use packet::{Packet, Unencodable, Version};
pub use packet_type::PacketType;
pub use properties::{
    AckProperties, AuthProperties, ConnAckProperties, ConnectProperties, DisconnectProperties,
    PublishProperties, SubscribeProperties, UnsubscribeProperties, UserProperty, WillProperties,
};
pub use publish::{Publish, Qos};
pub use reason::Reason;
pub use subscribe::{RetainHandling, SubAck, Subscribe, SubscribeFilter, SubscribeOptions, Unsubscribe};
pub use value::{Secret, SubscriptionId};
