//! A node's part in the metadata quorum, and the metadata of the cluster that the rest of the node reads.
//!
//! [`Metadata`] opens the metadata log and starts two threads:
//!
//! - The quorum's thread owns the log, the state machine of the quorum (`ottla-raft`) and, on a controller, the
//!   controller (`ottla-controller`). It appends records and sends requests to the other replicas.
//! - The [follower's thread](metadata::follower) builds images of the cluster from committed records, publishes them
//!   within the node, and only then sends the responses to the clients that changed them. Requests of nodes, such as
//!   heartbeats, wait only for the commit.
//!
//! Other parts of the node ask the active controller, on whichever node it is, through a [`ControllerHandle`].
//! [`storage`] formats log directories and checks them at each start, [`registration`] registers the broker and sends
//! its heartbeats, and [`dead_brokers`] detects brokers whose process has ended.
//!
//! The crate serves no clients and opens no connections to other controllers: it sends through a [`network::Network`],
//! which the broker implements. It never continues after a failed write to the log, since it cannot know what is on the
//! disk: the thread ends, [`ControllerHandle::failed`] returns, and the node must stop. Only a full volume is waited
//! out.
//!
//! Start at [`Metadata::open`], then read `thread.rs`.

mod controller;
pub mod dead_brokers;
mod ended;
mod envelope;
mod framing;
mod handle;
pub mod hosts;
mod log;
mod messages;
pub mod metadata;
pub mod network;
pub mod offline;
mod outputs;
pub mod registration;
mod round;
mod snapshot;
mod start;
mod state_file;
pub mod storage;
#[cfg(test)]
mod tests;
mod thread;
mod voters;

use ottla_controller::ActivationError;
use ottla_controller::image::ReplayError;
use ottla_record::Offset;
use thiserror::Error;

use log::{MetadataLogError, OpenMetadataLogError};

pub(crate) use ended::QuorumEnded;
pub use envelope::{AuditOrigin, ClientOrigin, read_principal};
pub use handle::{ControllerHandle, ControllerUnavailable};
pub(crate) use handle::{RefusedBroker, WeakInbox};
pub use messages::is_not_controller;
pub(crate) use round::PendingResponse;
pub use start::{
    LoadedDirectories, Metadata, MetadataJoin, MetadataOptions, RandomSource, StartMetadataError,
};

/// The quorum's thread or the follower's thread has failed, so the node must stop.
#[derive(Debug, Error)]
#[expect(missing_docs, reason = "the message says it")]
pub enum MetadataFailure {
    #[error("the metadata log failed: {0}")]
    Log(#[from] MetadataLogError),
    #[error("the metadata log cannot be read: {0}")]
    Read(#[from] OpenMetadataLogError),
    #[error("the record at offset {offset} of the metadata log contradicts earlier records: {source}")]
    Replay { offset: Offset, source: ReplayError },
    #[error(transparent)]
    Activation(#[from] ActivationError),
    #[error(
        "this node's directory belongs to cluster {0}, but the other controllers belong to a \
         different cluster: use a directory of their cluster, or format an empty directory with their \
         cluster id"
    )]
    OtherCluster(String),
    #[error(
        "the quorum has another history than this node: {0}. The metadata logs have diverged: the \
         current leader does not have this node's metadata. This node keeps its data, which may be \
         the last copy: `ottla recover --config FILE` shows it. To follow the quorum with this node's \
         partitions, as after its recovery or a restore of volume snapshots, run `ottla recover \
         rejoin --config FILE`. To keep this node's history instead, stop all nodes, run `ottla \
         recover quorum --config FILE` here, and `ottla recover rejoin` on the other nodes"
    )]
    OtherHistory(ottla_raft::OtherHistory),
}

impl From<ottla_log::error::DiskError> for MetadataFailure {
    fn from(error: ottla_log::error::DiskError) -> Self {
        Self::Log(error.into())
    }
}
