//! Kafka clients in async Rust: producer, consumer, share consumer and admin client.
//!
//! Where to start:
//! - [`Producer`](producer::Producer) sends records, with transactions if needed.
//! - [`Consumer`](consumer::Consumer) consumes partitions, alone or as a member of a group.
//! - [`ShareConsumer`](share_consumer::ShareConsumer) takes records from partitions that its group shares, like jobs from a
//!   queue.
//! - [`Admin`] describes and changes a cluster: topics, configurations, groups, offsets, log directories.
//! - [`Client`] is the basis of all: connections, metadata, and [`Client::call`] for a request of any API.
//! - [`ClientConfig`] reads Kafka's configuration keys.
//!
//! Memory and time are always bounded: the configuration limits the size of responses, requests in flight, retries and waits. A
//! malformed response closes its connection and never panics.
//!
//! Clients must be created within a tokio runtime of either kind. Each starts small tasks there: one for each connection and one
//! for its metadata.

pub mod admin;
mod bootstrap;
mod client;
pub mod config;
pub mod consumer;
mod coordinator;
mod error;
mod group_member;
mod metadata;
mod net;
mod offset_and_metadata;
pub mod partitioner;
pub mod producer;
#[cfg(feature = "schema-registry")]
pub mod schema_registry;
pub mod share_consumer;
#[cfg(test)]
mod testing;
mod topic_partition;

pub use admin::Admin;
pub use bootstrap::{NoNodeAnswers, find_node};
pub use client::{CallOptions, Client, Target};
pub use config::{Address, ClientConfig, ConfigError, ConfigProviders, UnknownVariable};
pub use coordinator::CoordinatorKind;
pub use error::{ApiError, CallError, ClientError};
pub use group_member::{GroupMember, GroupMemberConfig, JoinedGroup, leave_group};
pub use metadata::{Broker, Cluster, LeaderHint, Metadata, PartitionMetadata, TopicMetadata};
pub use net::{
    Connection, ConnectionError, NodeVersions, OtherProtocol, Pending, Purpose, UnsupportedVersion,
};
pub use offset_and_metadata::OffsetAndMetadata;
pub use topic_partition::TopicPartition;
