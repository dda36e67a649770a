//! Requests to other nodes.
//!
//! Other modules send them through the trait [`Peers`], which tests replace. [`ClusterPeers`] finds a broker's address
//! in the metadata, and [`Links`] keeps the connections. [`RemoteBrokers`] combines the requests of transactions.

mod cluster_peers;
mod links;
mod transactions;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_wire::api::{RequestBody, ResponseBody};

pub use cluster_peers::ClusterPeers;
pub use links::Links;
pub use transactions::RemoteBrokers;

/// The node that a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// A broker, at its inter-broker listener.
    Broker(i32),
    /// The active controller.
    Controller,
}

/// The channel for transaction markers.
pub(crate) const MARKERS_CHANNEL: u32 = u32::MAX;
/// The channel to add partitions to transactions.
pub(crate) const TRANSACTIONS_CHANNEL: u32 = u32::MAX - 1;
/// The channel for share group state.
pub(crate) const SHARE_STATES_CHANNEL: u32 = u32::MAX - 2;
/// The channel for dead letters of share groups.
pub(crate) const DEAD_LETTERS_CHANNEL: u32 = u32::MAX - 4;

/// The channel to read the metadata of remote segments.
pub(crate) const REMOTE_READS_CHANNEL: u32 = u32::MAX - 5;

/// The channel to write them.
pub(crate) const REMOTE_WRITES_CHANNEL: u32 = u32::MAX - 6;

/// The channel on which an entry forwards produce requests with references to the store.
pub(crate) const FORWARDS_CHANNEL: u32 = u32::MAX - 7;

/// The channel for its other produce requests, which must not wait for downloads.
pub(crate) const DIRECT_FORWARDS_CHANNEL: u32 = u32::MAX - 11;

/// The channel for its questions about offsets, which must not wait for those.
pub(crate) const LOOKUPS_CHANNEL: u32 = u32::MAX - 8;

/// The channel for its deletions of records, which wait for followers.
pub(crate) const DELETIONS_CHANNEL: u32 = u32::MAX - 9;

/// The channel on which a damaged replica reads from others.
pub(crate) const REPAIRS_CHANNEL: u32 = u32::MAX - 10;

/// The channel for probes of a broker's health.
pub(crate) const PROBES_CHANNEL: u32 = u32::MAX - 3;

/// Why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AskError {
    /// The node is unreachable or unknown, or closed the connection.
    #[error("{0}")]
    Unreachable(String),
    /// The node runs a release that does not support the request, or a part of it.
    #[error("{0}")]
    Unsupported(String),
}

/// A pending response.
pub type Asked = Pin<Box<dyn Future<Output = Result<ResponseBody, AskError>> + Send>>;

/// Sends requests to other nodes.
///
/// Each `channel` of a peer is a connection of its own, so that a request that waits does not block those of other
/// kinds. Each channel responds in the order of its requests. Requests use the newest version that both sides
/// support, and so do the responses.
pub trait Peers: Send + Sync {
    /// Sends a request. Fails without a response within `replica.socket.timeout.ms`. If the future is dropped, the
    /// response is lost, but the request may still take effect.
    fn ask(&self, peer: Peer, channel: u32, request: RequestBody) -> Asked;

    /// A connection of its own to a broker, for a fetcher. It opens with the first request.
    fn line(self: Arc<Self>, broker: i32) -> Box<dyn Line>;
}

/// Sends requests to one broker, one at a time, within the task of the caller.
pub trait Line: Send {
    /// Sends a request. Fails without a response within `replica.socket.timeout.ms`. If `hurry` ends first, asks the broker
    /// not to wait for records any longer.
    fn ask<'a>(
        &'a mut self,
        request: RequestBody,
        hurry: Hurry<'a>,
    ) -> BoxFuture<'a, Result<ResponseBody, AskError>>;
}

/// Ends when a request should no longer wait.
pub type Hurry<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;
