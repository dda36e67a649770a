//! Fetch sessions (KIP-227): the node remembers which partitions a client fetches, so that requests and responses carry
//! only what has changed.
//!
//! [`FetchSessions`] holds a limited number of sessions. [`FetchSessions::begin`] returns the partitions that a request
//! wants to read. Once they are read, [`FetchSessions::end`] takes the [`FetchContext`] of the request and leaves out
//! the partitions that need not be sent.
//!
//! A session reads only the partitions that have changed, since most are at rest. At intervals it reads all: so the leader
//! sees that a follower keeps up with them, and a consumer learns of changed rights or a preferred replica.

mod cache;
mod context;
mod session;
#[cfg(test)]
mod tests;

pub use cache::FetchSessions;
pub use context::{FetchContext, FetchHeader};
pub use session::{PartitionKey, PartitionSummary, ReadAllInterval, TopicKey, WantedPartition};
