//! The console: a web page on a cluster, served by a node.
//!
//! Where to start:
//! - [`server`] serves the page and its API, and signs users in.
//! - `api` answers requests, one file for each part of the page. It asks the cluster with Kafka's clients and the credentials of the
//!   signed-in user, so that the cluster's ACLs apply. Only searches read the logs of the surrounding node directly, after the cluster
//!   has confirmed that the user may read the topic.
//! - `mcp` gives assistants tools over the same API, by the Model Context Protocol.
//! - `core` decides without IO and clock: how records are shown and found, why a group lags, which warnings the overview shows, which
//!   values are kept for graphs, what a tile of a board may run, and what happens in the demo's shop.
//!
//! [`ClusterSummary`] is the overview for a terminal, and [`ClusterObserver`] repeats it. [`EmptyTails`] tells a lag from markers of
//! transactions. [`Tiers`] says what lies in tiered storage. [`RecordFilter`] is the filter of a search for other tools.
//! [`Costs`] has what a bill needs.
//!
//! An engine that the node hands in answers [`Questions`]; the console does not depend on it.
//!
//! The page itself is in `pages`: plain ES modules, embedded in the binary. It never creates HTML from a user's data.

mod api;
mod core;
mod costs;
mod empty_tails;
mod mcp;
mod pipelines;
mod questions;
mod queues;
mod record_filter;
pub mod server;
mod summary;
mod tiers;

pub use crate::core::health::QUORUM_REMEDY;
pub use crate::core::secrets::is_secret;
pub use crate::core::tiers::{PartitionTiers, StoreFailure, Tiers};
pub use costs::Costs;
pub use empty_tails::EmptyTails;
pub use pipelines::{CreatePipeline, NewPipeline};
pub use questions::{QuestionAnswer, Questions};
pub use queues::{QueuePartition, is_queue};
pub use record_filter::{RecordFilter, RecordPart, Verdict};
pub use summary::{ClusterObserver, ClusterSummary};
