//! The decisions of a mirror: a cluster follows another one, the source, with the same offsets, until it is promoted.
//!
//! The leader of each partition fetches from the source as a consumer does, and appends the batches as they are: with their offsets,
//! leader epochs and producers. The log is the only state of that copy. The metadata have the rest.
//!
//! Where to start:
//! - [`Links`] is what the metadata store: for each mirror its [`Settings`], and the [`Phase`] of each topic.
//! - [`PartitionCopy`] decides what a leader asks the source, and when it stops for an operator.
//! - [`topics`], [`offsets`] and [`rules`] decide what is copied beside the records. [`bindings`] accompany the ACLs.
//! - [`messages`] has the requests of `ottla mirror`, and [`Overview`] merges the brokers' answers and says what keeps a
//!   promotion waiting.
//! - [`restore`] has the batches of `ottla restore`, whose mirror has no source.
//! - [`origin`] tells a reader whether a topic with a new id has the records that it knows.
//!
//! The crate does no IO and reads no clock. The controller writes the metadata, and `ottla_broker` talks to the source.

pub mod bindings;
mod commits;
mod copy;
mod link;
pub mod messages;
pub mod offsets;
pub mod origin;
mod overview;
pub mod restore;
pub mod rules;
mod settings;
mod text;
pub mod topics;

pub use commits::CommitFinder;
pub use copy::{CopiedLog, Fetched, PartitionCopy, Question, SourceLeader};
pub use link::{Cut, Entry, Link, Links, MirroredTopic, Phase, RESOURCE_TYPE};
pub use overview::{Overview, QUIET_MS, TopicOverview};
pub use settings::{Filter, Part, Settings, check_name};
pub use text::{count, listed};

/// The feature with which a node registers if it knows mirrors. It has no level in the metadata: Apache Kafka's controllers could
/// not replay that record after an exchange of the nodes.
pub const FEATURE: &str = "ottla.mirror.version";

/// How far the leader epochs of a mirror's partitions are above those of the source. Consumers that move then take this cluster's
/// metadata for newer, and the source never uses an epoch of this cluster for other records.
pub const EPOCH_LEAD: i32 = 65_536;
