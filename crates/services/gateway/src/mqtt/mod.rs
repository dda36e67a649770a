//! MQTT. [`server`] has the listener; the rest needs no IO, and is not part of the protocol: what Kafka's topics say about sessions and
//! retained messages, and in which form; and WebSocket.

mod claim;
mod filter_index;
mod message_record;
mod partition_numbers;
mod read_queue;
mod retained;
pub mod server;
mod session_table;
mod stored_session;
mod transport;

pub use claim::{Claim, ClaimState, ClaimedWill};
pub use message_record::{message_from_json, message_to_json, read_record};
pub(crate) use partition_numbers::MarkedPartition;
pub use partition_numbers::PartitionNumbers;
pub use retained::{Retained, RetainedMessages, TOPIC_HEADER as RETAINED_TOPIC_HEADER};
pub use session_table::{OpenClaim, SessionKey, SessionTable};
pub use stored_session::{StoredMessage, StoredSession};
pub use transport::{Access, Origins, Transport};

/// The compacted topic with the sessions of all clients.
pub const SESSIONS_TOPIC: &str = "_ottla_mqtt_sessions";

/// The compacted topic with the retained messages.
pub const RETAINED_TOPIC: &str = "_ottla_mqtt_retained";
