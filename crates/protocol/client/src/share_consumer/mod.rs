//! The consumer for share groups (KIP-932): members take records from the same partitions, like workers from a queue, and
//! acknowledge each.
//!
//! Start at [`ShareConsumer`]. Requests run in tasks, one at a time for each broker; another task maintains the membership. The
//! state of acknowledgements and sessions does no IO and is tested on its own.

mod acknowledgements;
mod brokers;
mod config;
mod handle;
mod membership;
mod session;
#[cfg(test)]
mod tests;

pub use acknowledgements::AcknowledgeType;
pub use config::{AcknowledgementMode, ShareConsumerConfig};
pub use handle::{ShareConsumer, Unsettled};
