//! Options of a controller.

use std::collections::BTreeMap;

use ottla_config::{Layers, ServerConfig};
use ottla_record::Offset;

use crate::features::{METADATA_VERSION, MetadataVersion, VersionRange};
use crate::outcome::VersionedRecord;

/// A source of random bytes, for ids and for the placement of replicas.
pub type RandomBytes = Box<dyn FnMut() -> [u8; 16] + Send>;

/// Options of a controller.
#[derive(Debug, Clone)]
pub struct ControllerOptions {
    /// Id of the node.
    pub node_id: i32,
    /// Id of the cluster, which must match that of brokers.
    pub cluster_id: String,
    /// Feature levels that the node supports; see [`supported_features`](crate::features::supported_features).
    pub supported_features: BTreeMap<String, VersionRange>,
    /// The nodes in `controller.quorum.voters`. Empty for a dynamic quorum, whose voters are known after they register.
    pub static_voters: Vec<i32>,
    /// The resolved configuration of the node: defaults of topics, session timeout, intervals.
    pub config: ServerConfig,
    /// The node's configuration as layers, to which dynamic values are added.
    pub layers: Layers,
    /// The first records of a new cluster, from `bootstrap.checkpoint`; at least the level of `metadata.version`.
    pub bootstrap: Vec<VersionedRecord>,
}

/// The path of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Via {
    /// Through a broker, which has checked it.
    Broker,
    /// Directly from a client.
    Controller,
}

/// Why a controller cannot be activated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ActivationError {
    /// The bootstrap records have no level of `metadata.version`.
    #[error("the bootstrap records do not specify {METADATA_VERSION}")]
    NoMetadataVersion,
    /// The bootstrap level is from a later or a very old release.
    #[error(
        "the metadata log is empty, and bootstrap.checkpoint in metadata.log.dir specifies \
         {METADATA_VERSION} {0}: expected {min} to {max}",
        min = MetadataVersion::MINIMUM.level(), max = MetadataVersion::LATEST_TESTING.level()
    )]
    UnknownMetadataVersion(i16),
    /// The log has an open transaction, but its `metadata.version` does not support transactions.
    #[error("a transaction is open at offset {0}, but the metadata.version does not support transactions")]
    UnexpectedTransaction(Offset),
}
