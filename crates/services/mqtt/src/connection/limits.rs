//! What a server allows its clients.

use std::num::NonZeroU16;
use std::time::Duration;

use crate::codec::Qos;

/// What a server allows each of its clients, and which features it has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Time between the beginning of the connection and the end of CONNECT.
    pub connect_within: Duration,
    /// Bytes of the longest packet that is read.
    pub packet_bytes_max: usize,
    /// Messages that wait for an answer, in each direction. The client may ask for fewer.
    pub receive_maximum: NonZeroU16,
    /// Topic aliases, in each direction. The client may ask for fewer.
    pub topic_aliases_max: u16,
    /// Seconds of the longest keep-alive. A client of version 5 that asks for more, or for none, is told to use this.
    pub keep_alive_max: NonZeroU16,
    /// Seconds for which a session may outlive its connection.
    pub session_expiry_max: u32,
    /// Filters that a session may have.
    pub filters_max: usize,
    /// The highest QoS of messages to the server, and to its clients.
    pub qos_max: Qos,
    /// Whether messages are retained.
    pub has_retained_messages: bool,
    /// Whether clients may share subscriptions.
    pub has_shared_subscriptions: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connect_within: Duration::from_secs(10),
            packet_bytes_max: 1 << 20,
            receive_maximum: NonZeroU16::new(100).unwrap_or(NonZeroU16::MIN),
            topic_aliases_max: 10,
            keep_alive_max: NonZeroU16::new(60).unwrap_or(NonZeroU16::MIN),
            session_expiry_max: 7 * 24 * 60 * 60,
            filters_max: 100,
            qos_max: Qos::ExactlyOnce,
            has_retained_messages: true,
            has_shared_subscriptions: true,
        }
    }
}
