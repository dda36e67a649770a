//! Kafka's protocol on a node's ports, and the start and stop of the node.
//!
//! `net` reads a request from a connection. `api` has the table of handlers, which work on the parts in `ottla_broker`.
//!
//! Start with [`Node`], a running node. `ottla_quorum::storage` formats its log directories.

mod api;
mod net;
mod node;
mod probes;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use net::BindError;
pub use node::{
    BoundListener, InUseError, MetadataError, Node, NodeOptions, StartCheck, StartError, StoredNode,
    UnsupportedError,
};
pub use probes::ProbesError;
