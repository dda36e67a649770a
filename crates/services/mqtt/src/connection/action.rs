//! What a connection asks its server to do.

use std::num::NonZeroU16;
use std::time::Duration;

use bytestring::ByteString;

use super::session::Session;
use crate::codec::{Connect, Packet, Reason, SubscribeOptions};
use crate::message::Message;
use crate::topic::Filter;

/// What the server must do for a connection, in this order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Send a packet, in the version that [`Connection::version`](super::Connection::version) says.
    Send(Packet),
    /// Check user and password, and the right to publish the will. Find the session of the client id, unless it asks for a
    /// clean start: then forget that session. Answer with [`Connection::handle_login`](super::Connection::handle_login).
    LogIn(Box<Connect>),
    /// Write a message to Kafka. Answer with [`Connection::handle_written`](super::Connection::handle_written).
    Write(WriteId, Box<Message>),
    /// The client will not repeat the message of QoS 2 with this identifier. Forget the identifier for good, then answer with
    /// [`Connection::handle_released`](super::Connection::handle_released).
    Release(NonZeroU16),
    /// Check whether the client may read these. Answer with
    /// [`Connection::handle_subscribed`](super::Connection::handle_subscribed).
    Subscribe(Vec<NewSubscription>),
    /// Stop looking for messages for these.
    Unsubscribe(Vec<Filter>),
    /// The client has the message from this position.
    Acknowledged(Position),
    /// Close the connection once everything is sent. It takes no further events. First close the sending side only, and
    /// read on until the client closes its own: a socket that is closed with unread bytes loses what was sent last, such
    /// as the reason.
    Close(Box<End>),
}

/// A message on its way to Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WriteId(pub(super) u64);

/// Where a message is in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Position {
    /// A number that the server gives to the topic's partition. It must be the same for as long as the session lives.
    pub partition: u32,
    /// The record's offset.
    pub offset: i64,
}

/// A filter that the client wants messages for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewSubscription {
    /// Which topics.
    pub filter: Filter,
    /// How they are delivered.
    pub options: SubscribeOptions,
    /// Whether the client gets the messages that are retained for this filter.
    pub wants_retained: bool,
}

/// The end of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct End {
    /// Why, as version 5 says it.
    pub reason: Reason,
    /// Why, in words.
    pub message: String,
    /// What stays of the client. None if it was never logged in.
    pub session: Option<EndedSession>,
    /// The message to publish after this time, unless the client is back by then.
    pub will: Option<(Duration, Box<Message>)>,
}

/// A session without a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndedSession {
    /// The client.
    pub client_id: ByteString,
    /// Its subscriptions, and the messages under way.
    pub session: Session,
    /// Seconds until it is forgotten. With 0 it ends with the connection.
    pub expires_after: u32,
}
