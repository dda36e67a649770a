//! [`NodeStorage`]: checks at each start that the log directories belong to this node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ottla_config::ServerConfig;
use ottla_io::Disk;
use ottla_log::error::{CheckpointError, DiskError};
use ottla_log::meta_properties::MetaProperties;
use ottla_record::Timestamp;
use ottla_wire::Uuid;
use thiserror::Error;

use super::Random;
use super::bootstrap::{BootstrapError, BootstrapMetadata};
use super::directories::{DirectoriesError, ExpectedNode, LogDirectories};
use crate::metadata::METADATA_LOG_DIR_NAME;

/// The checked log directories of a node.
#[derive(Debug)]
pub struct NodeStorage {
    /// The cluster id of the directories.
    pub cluster_id: String,
    /// The usable directories and their ids.
    pub directories: BTreeMap<String, Uuid>,
    /// The unusable directories and their errors. That of the metadata log is never among them.
    pub failed: BTreeMap<String, CheckpointError>,
    /// The directory with the metadata log.
    pub metadata_log_dir: String,
    /// The first records for an empty metadata log.
    pub bootstrap: BootstrapMetadata,
}

const COPIES_EXIST: &str = "If its disk is lost, the node can copy the metadata from the other controllers, as long as a \
 majority of them still have their metadata";
const NO_COPY_EXISTS: &str =
    "Do not format it: the cluster would start empty, without the partitions in the other directories";

/// The node cannot start with its directories. If Kafka has the same error, the message is the same.
#[derive(Debug, Error)]
pub enum OpenStorageError {
    /// No directory is formatted and readable.
    #[error(
        "No readable meta.properties files found. None of the log directories ({}) is formatted", dirs.join(", ")
    )]
    NoneFormatted {
        /// The directories.
        dirs: Vec<String>,
    },
    /// The directories belong to different nodes or clusters, or not to this node.
    #[error(transparent)]
    Directories(#[from] DirectoriesError),
    /// One of several directories is not formatted.
    #[error("No `meta.properties` found in {dir} (have you run `kafka-storage.sh` to format the directory?)")]
    NotFormatted {
        /// The directory.
        dir: String,
        /// The cluster id of the other directories.
        cluster_id: Option<String>,
    },
    /// The directory for the metadata log is not formatted, but others are.
    #[error(
        "No `meta.properties` found in {dir}, which should contain the cluster's metadata: restore \
         its disk, or set metadata.log.dir to the directory that contains the metadata now. {}",
        if *has_copies { COPIES_EXIST } else { NO_COPY_EXISTS }
    )]
    NoMetadata {
        /// The directory.
        dir: String,
        /// The cluster id of the other directories.
        cluster_id: Option<String>,
        /// Whether the configuration names other controllers, which have the metadata, too.
        has_copies: bool,
    },
    /// `meta.properties` has no id. Nodes with ZooKeeper wrote such files.
    #[error("Error: {what} ID not found in {dir}")]
    NoId {
        /// `node` or `cluster`.
        what: &'static str,
        /// The directory.
        dir: String,
    },
    /// The directory of the metadata log cannot be read.
    #[error("Encountered I/O error in metadata log directory {dir}. Cannot continue.")]
    MetadataLogDir {
        /// The directory.
        dir: String,
        /// The cause.
        source: CheckpointError,
    },
    /// Another directory also has a metadata log, so it is unclear which one is valid.
    #[error(
        "Found unexpected metadata location in data directory `{}` (the configured metadata directory is \
         {metadata_log_dir}).", found.display()
    )]
    UnexpectedMetadataLog {
        /// Where it is.
        found: PathBuf,
        /// Where it should be.
        metadata_log_dir: String,
    },
    /// A file cannot be written or found.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The first records of a new cluster cannot be read.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
}

impl NodeStorage {
    /// Checks the directories in a node's configuration. Directories from before Kafka 3.7 get an id.
    ///
    /// # Errors
    ///
    /// See [`OpenStorageError`]. An unreadable directory without the metadata log is not an error.
    pub fn open(
        disk: &dyn Disk,
        config: &ServerConfig,
        now: Timestamp,
        random: Random<'_>,
    ) -> Result<Self, OpenStorageError> {
        let metadata_log_dir = config.metadata_log_dir.clone();
        let dirs = config.log_dirs.iter().chain([&metadata_log_dir]).map(String::as_str);
        let mut found = LogDirectories::read(disk, dirs);
        if let Some(source) = found.failed.remove(&metadata_log_dir) {
            return Err(OpenStorageError::MetadataLogDir { dir: metadata_log_dir, source });
        }
        if found.formatted.is_empty() {
            return Err(OpenStorageError::NoneFormatted { dirs: found.empty.into_iter().collect() });
        }
        found.verify(ExpectedNode { cluster_id: None, node_id: Some(config.node_id) })?;
        check_other_metadata_logs(disk, &found, &metadata_log_dir)?;
        let cluster_id = found.formatted.values().find_map(|properties| properties.cluster_id.clone());
        if found.empty.contains(&metadata_log_dir) {
            let has_copies = config.names_other_controllers();
            return Err(OpenStorageError::NoMetadata { dir: metadata_log_dir, cluster_id, has_copies });
        }
        if let Some(dir) = found.empty.first() {
            return Err(OpenStorageError::NotFormatted { dir: dir.clone(), cluster_id });
        }
        let (cluster_id, directories) = with_ids(disk, &found, now, random)?;
        let bootstrap = BootstrapMetadata::read(disk, Path::new(&metadata_log_dir))?;
        Ok(Self { cluster_id, directories, failed: found.failed, metadata_log_dir, bootstrap })
    }

    /// Id of the directory with the metadata log.
    pub fn metadata_directory_id(&self) -> Uuid {
        self.directories[&self.metadata_log_dir]
    }
}

fn check_other_metadata_logs(
    disk: &dyn Disk,
    found: &LogDirectories,
    metadata_log_dir: &str,
) -> Result<(), OpenStorageError> {
    for dir in found.formatted.keys().filter(|dir| *dir != metadata_log_dir) {
        let path = Path::new(dir).join(METADATA_LOG_DIR_NAME);
        let exists = disk.exists(&path).map_err(|source| DiskError {
            action: "look for",
            path: path.clone(),
            source,
        })?;
        if exists {
            let metadata_log_dir = metadata_log_dir.to_owned();
            return Err(OpenStorageError::UnexpectedMetadataLog { found: path, metadata_log_dir });
        }
    }
    Ok(())
}

/// Returns the cluster id and the ids of the directories. Generates missing ids of directories.
fn with_ids(
    disk: &dyn Disk,
    found: &LogDirectories,
    now: Timestamp,
    random: Random<'_>,
) -> Result<(String, BTreeMap<String, Uuid>), OpenStorageError> {
    let mut cluster_id = String::new();
    let mut directories = BTreeMap::new();
    for (dir, properties) in &found.formatted {
        let no_id = |what| OpenStorageError::NoId { what, dir: dir.clone() };
        properties.node_id.ok_or_else(|| no_id("node"))?;
        cluster_id = properties.cluster_id.clone().ok_or_else(|| no_id("cluster"))?;
        let id = match properties.directory_id {
            Some(id) => id,
            None => {
                let id = found.new_directory_id(&mut *random);
                tracing::info!(dir, %id, "adding a directory id to meta.properties");
                let properties = MetaProperties { directory_id: Some(id), ..properties.clone() };
                properties.write(disk, Path::new(dir), now)?;
                id
            }
        };
        directories.insert(dir.clone(), id);
    }
    Ok((cluster_id, directories))
}
