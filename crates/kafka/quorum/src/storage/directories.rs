//! The node, cluster and ids in the `meta.properties` of log directories.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ottla_io::Disk;
use ottla_log::error::CheckpointError;
use ottla_log::meta_properties::{MetaProperties, MetaPropertiesVersion};
use ottla_log::paths::META_PROPERTIES;
use ottla_wire::Uuid;
use thiserror::Error;

use super::Random;

/// Smaller ids have special meanings, such as a lost directory.
const RESERVED_IDS: u128 = 100;

/// The log directories of a node, grouped by the state of their `meta.properties`.
#[derive(Debug)]
pub struct LogDirectories {
    /// Directories with a readable file.
    pub formatted: BTreeMap<String, MetaProperties>,
    /// Directories without the file. They may not exist.
    pub empty: BTreeSet<String>,
    /// Directories whose file cannot be read.
    pub failed: BTreeMap<String, CheckpointError>,
}

/// The expected owner of the directories, as far as it is known.
#[derive(Debug, Clone, Copy, Default)]
pub struct ExpectedNode<'a> {
    /// The cluster id. If `None`, all directories must have the same one.
    pub cluster_id: Option<&'a str>,
    /// The node id. If `None`, all directories must have the same one.
    pub node_id: Option<i32>,
}

/// The directories have different owners, or not the expected one. The messages are those of Kafka.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the message says it")]
pub enum DirectoriesError {
    #[error("Invalid cluster.id in: {}. Expected {expected}, but read {found}", path.display())]
    ClusterId { path: PathBuf, expected: String, found: String },
    #[error(
        "Stored node id {found} doesn't match previous node id {expected} in {}. If you moved your data, make \
         sure your configured node id matches. If you intend to create a new node, you should remove all data \
         in your data directories.", path.display()
    )]
    NodeId { path: PathBuf, expected: i32, found: i32 },
    #[error("Invalid reserved directory ID {id} found in {dir}")]
    ReservedId { id: Uuid, dir: String },
    #[error("Duplicate directory ID {id} found. It was the ID of {first}, but also of {second}")]
    DuplicateId { id: Uuid, first: String, second: String },
}

impl LogDirectories {
    /// Reads `meta.properties` of each directory.
    pub fn read<'a>(disk: &dyn Disk, dirs: impl IntoIterator<Item = &'a str>) -> Self {
        let mut directories =
            Self { formatted: BTreeMap::new(), empty: BTreeSet::new(), failed: BTreeMap::new() };
        for dir in dirs {
            match MetaProperties::read(disk, Path::new(dir)) {
                Ok(Some(properties)) => {
                    directories.formatted.insert(dir.to_owned(), properties);
                }
                Ok(None) => {
                    directories.empty.insert(dir.to_owned());
                }
                Err(error) => {
                    tracing::error!(dir, %error, "cannot read meta.properties");
                    directories.failed.insert(dir.to_owned(), error);
                }
            }
        }
        directories
    }

    /// Checks that all formatted directories belong to the same node and cluster, and have different ids.
    ///
    /// # Errors
    ///
    /// For the first invalid directory in alphabetical order.
    pub fn verify(&self, expected: ExpectedNode<'_>) -> Result<(), DirectoriesError> {
        let mut cluster_id = expected.cluster_id;
        let mut node_id = expected.node_id;
        let mut seen: BTreeMap<Uuid, &str> = BTreeMap::new();
        for (dir, properties) in &self.formatted {
            let path = || Path::new(dir).join(META_PROPERTIES);
            if let Some(found) = properties.cluster_id.as_deref() {
                let expected = *cluster_id.get_or_insert(found);
                if found != expected {
                    let (expected, found) = (expected.to_owned(), found.to_owned());
                    return Err(DirectoriesError::ClusterId { path: path(), expected, found });
                }
            }
            if let Some(found) = properties.node_id {
                let expected = *node_id.get_or_insert(found);
                if found != expected {
                    return Err(DirectoriesError::NodeId { path: path(), expected, found });
                }
            }
            let Some(id) = properties.directory_id else { continue };
            if u128::from_be_bytes(id.0) < RESERVED_IDS {
                return Err(DirectoriesError::ReservedId { id, dir: dir.clone() });
            }
            if let Some(first) = seen.insert(id, dir) {
                let (first, second) = (first.to_owned(), dir.clone());
                return Err(DirectoriesError::DuplicateId { id, first, second });
            }
        }
        Ok(())
    }

    /// Generates an unused id.
    pub(super) fn new_directory_id(&self, random: Random<'_>) -> Uuid {
        loop {
            let id = Uuid::random(&mut *random);
            if self.formatted.values().all(|properties| properties.directory_id != Some(id)) {
                return id;
            }
        }
    }
}

/// `meta.properties` of a newly formatted directory.
pub(super) fn new_properties(cluster_id: &str, node_id: i32, directory_id: Uuid) -> MetaProperties {
    MetaProperties {
        version: MetaPropertiesVersion::V1,
        cluster_id: Some(cluster_id.to_owned()),
        node_id: Some(node_id),
        directory_id: Some(directory_id),
    }
}
