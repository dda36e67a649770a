//! KRaft: the quorum of voters that replicates the cluster's metadata log (KIP-595, KIP-630, KIP-853, KIP-996).
//!
//! A [`Raft`] is the state machine of one replica. The caller passes events with the time (`handle_*`), wakes it at
//! [`poll_timeout`](Raft::poll_timeout), and executes the actions of [`poll_output`](Raft::poll_output) in order:
//! persist elections, append batches, send requests and responses. Appended records count towards the high watermark
//! only after they are synced and [`handle_flushed`](Raft::handle_flushed) was called.
//!
//! A quorum with one voter uses the same code: the voter elects itself, and its own disk is the majority.
//!
//! Unlike Kafka's, a replica expects that disks get lost: `raft/catch_up.rs` limits the votes of one that began empty, and
//! `raft/comparison.rs` stops one whose leader lacks committed records.
//!
//! The crate never does IO, reads no clock, and has no randomness except from its seed. It does not interpret metadata
//! records, except to recognise a `NoOpRecord`; it reads control records, which contain the voters and `kraft.version`.
//!
//! Start at [`Raft`]; `raft/` has one file for each kind of request. The simulator `judges/sim/src/cluster` tests the
//! crate: it runs several replicas with crashes, lost messages and cut links, and `cargo xtask sim cluster` starts it.

mod control;
mod election;
mod history;
mod jitter;
mod leader;
mod log_view;
mod message;
mod options;
mod peers;
mod raft;
mod state;
mod voters;

pub use control::{BatchPlace, append_control, control_records};
pub use election::Election;
pub use history::QuorumHistory;
pub use log_view::{EpochStart, LogView, SnapshotId};
pub use message::{
    Inbound, LeaderAndEpoch, Output, Peer, Read, Request, RequestId, Response, SendFailure, SendId,
    error_response,
};
pub use options::{RaftOptions, Timeouts};
pub use raft::{BatchId, KraftVersionError, NotLeader, OtherHistory, Raft};
pub use state::StateName;
pub use voters::{Endpoint, Endpoints, ReplicaKey, VoterNode, VoterSet};

/// Name of the topic whose only partition is the metadata log.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
/// Highest `kraft.version` that this release runs.
pub const KRAFT_VERSION_MAX: i16 = 1;

/// A recovery raises the epochs of the quorum and of all partitions by at least this much, beyond those of any lost node.
pub const EPOCH_LEAP: i32 = 200_000;
