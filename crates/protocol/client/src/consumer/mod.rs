//! The consumer.
//!
//! Start at [`Consumer`]. Its state, which does no IO and never reads a clock, is in separate modules: subscription and
//! positions, the group membership, fetch sessions. Requests run in tasks and end with events, which are only handled within
//! calls of the consumer; only heartbeats continue between calls.

pub mod assignor;
mod bounded;
mod commits;
mod config;
mod error;
mod events;
mod fetch;
mod group;
mod handle;
mod heartbeat;
mod listener;
mod membership;
mod offset_reset;
mod offsets;
mod position;
mod positions;
pub(crate) mod protocol;
mod rebalance;
mod reconcile;
mod records;
mod requests;
mod subscription;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use crate::offset_and_metadata::OffsetAndMetadata;
pub use crate::topic_partition::TopicPartition;
pub use config::{ConsumerConfig, FetchConfig, GroupProtocol};
pub use error::ConsumerError;
pub(crate) use fetch::{DECOMPRESSED_BYTES_MAX, read_all};
pub use fetch::{
    MemoryAccount, MemoryCharge, MemoryGate, ReadUsage, ReaderKind, ReaderOptions, ServiceUsage, SharedReads,
    Sharing,
};
pub use group::CommitCallback;
pub(crate) use group::random_uuid;
pub use handle::{Consumer, ConsumerGroupMetadata, Waker};
pub(crate) use heartbeat::call_coordinator;
pub use listener::{Listening, RebalanceListener};
pub use offset_reset::{AutoReset, OffsetReset};
pub use records::{ConsumerRecord, ConsumerRecords, PartitionRecords};
pub use requests::{OffsetAndTimestamp, Offsets};
pub use subscription::SubscriptionPattern;
