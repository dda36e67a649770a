//! MQTT 3.1, 3.1.1 and 5 for a server whose topics are Kafka's: what arrives becomes records, and records become messages.
//!
//! The crate has no IO, reads no clock and makes no random numbers: callers pass bytes, time and names in.
//!
//! - [`connection`] has the state machine of one client, [`Connection`](connection::Connection). Start there.
//! - [`codec`] reads and writes packets. [`Decoder`](codec::Decoder) takes them off the front of a buffer.
//! - [`topic`] has filters, [`Trie`](topic::Trie) to find the subscribers of a name, and [`TopicMap`](topic::TopicMap),
//!   which says which Kafka topic holds which MQTT topics.
//! - [`Message`] and [`MessageRecord`] say how a message is written to Kafka.
//!
//! Logins by AUTH packets are not supported.

pub mod codec;
pub mod connection;
mod message;
pub mod topic;

pub use message::{Message, MessageRecord};
