//! The metadata of the cluster on this node: images of the committed records of the metadata log.

pub mod cache;
pub mod config;
pub mod endpoints;
pub mod follower;
pub mod producer_ids;
pub(crate) mod snapshots;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

/// Directory of the metadata log within `metadata.log.dir`.
pub const METADATA_LOG_DIR_NAME: &str = "__cluster_metadata-0";
