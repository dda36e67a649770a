//! The list of remote segments is built again from the store.
//!
//! [`Archive`] is what the store holds, [`ClusterState`] what the cluster knows, and [`Plan`] the segments to list. [`relist`] lists
//! them in the steps of [`ottla_tiered::recovery`].

mod archive;
mod cluster;
mod partition;
mod plan;
#[cfg(test)]
mod tests;

pub use archive::Archive;
pub use cluster::{ClusterState, relist};
pub use partition::Relisting;
pub use plan::{MissingTopic, Plan, Scope};
