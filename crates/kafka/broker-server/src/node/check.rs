//! Finds what would stop a node from starting, without changing anything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ottla_broker::metrics::MetricsEndpoint;
use ottla_broker::partitions::is_ample;
use ottla_broker::security::{AccessControl, Audit, Identities, ListenerSecurity, NodeLogins};
use ottla_config::ServerConfig;
use ottla_controller::image::MetadataImage;
use ottla_io::{Clock, Disk, DiskSpace, EntryKind, MemoryDisk, OpenMode};
use ottla_link::Security;
use ottla_log::error::DiskError;
use ottla_log::paths::{FileName, LOCK};
use ottla_quorum::metadata::METADATA_LOG_DIR_NAME;
use ottla_quorum::network::NoNetwork;
use ottla_quorum::storage::OpenStorageError;

use super::error::SuperUserError;
use super::start::{QuorumNetwork, bind_each, check_directories, open_metadata};
use super::{InUseError, NodeOptions, StartError, in_use, unsupported};
use crate::probes::Probes;

/// Runs the first steps of a node's start for their errors alone. The metadata are opened on a copy in memory, so that nothing
/// changes on the disk, and another node may be running on the directories. The logs of partitions are not read.
pub struct StartCheck {
    options: NodeOptions,
    config: Arc<ServerConfig>,
}

/// What a node would start with.
#[derive(Debug)]
pub struct StoredNode {
    /// The cluster that the log directories belong to.
    pub cluster_id: String,
    /// The log directories that the node would start without, each with the reason.
    pub offline: BTreeMap<String, String>,
    /// The metadata on the node's disk. The newest records may not be committed.
    pub image: Arc<MetadataImage>,
}

impl StartCheck {
    /// Checks a node with these options.
    pub fn new(options: NodeOptions) -> Self {
        Self { config: Arc::new(options.config.clone()), options }
    }

    /// What the configuration requires, but the node cannot do, and files of it that cannot be read, such as key stores.
    pub fn configuration(&self) -> Vec<StartError> {
        let config = &self.config;
        let mut errors: Vec<StartError> =
            unsupported::in_configuration(config).into_iter().map(StartError::from).collect();
        errors.extend(NodeLogins::new(config).err().map(StartError::from));
        // Other authorizers are refused already.
        let access = AccessControl::new(config, &Audit::new(config, &self.options.clock));
        errors.extend(access.err().map(|error| StartError::from(SuperUserError(error))));
        let identities = match Identities::new(config, &Arc::default(), &self.options.clock) {
            Ok(identities) => identities,
            Err(error) => return errors.into_iter().chain([error.into()]).collect(),
        };
        for endpoint in &config.listeners.listeners {
            errors.extend(
                ListenerSecurity::new(config, endpoint, &Arc::default(), &identities)
                    .err()
                    .map(StartError::from),
            );
        }
        errors
    }

    /// Opens the metadata of the log directories.
    ///
    /// # Errors
    ///
    /// The first error with which the node would not start.
    pub fn metadata(&self) -> Result<StoredNode, StartError> {
        let copy = copy_of_metadata(&*self.options.disk, &self.config, &self.options.clock);
        let disk = Arc::new(copy.map_err(OpenStorageError::from)?);
        let options = NodeOptions { disk, ..self.options.clone() };
        let storage = check_directories(&options, &self.config)?;
        let network = QuorumNetwork { links: Arc::new(NoNetwork), suspects: None };
        let metadata = open_metadata(&options, &self.config, &storage, &[], network)?;
        Ok(StoredNode {
            cluster_id: storage.cluster_id.clone(),
            offline: storage.failed.iter().map(|(dir, error)| (dir.clone(), error.to_string())).collect(),
            image: metadata.image(),
        })
    }

    /// What the metadata require, but the node does not support.
    pub fn unsupported(&self, stored: &StoredNode) -> Vec<StartError> {
        unsupported::in_topics(&stored.image, &self.config).map(StartError::from).collect()
    }

    /// Binds each listener for a moment. Clients cannot connect to it.
    pub fn listeners(&self) -> Vec<StartError> {
        let sockets = bind_each(&self.options.written, &self.config);
        let mut errors: Vec<StartError> = sockets.filter_map(|socket| Some(socket.err()?.into())).collect();
        errors.extend(MetricsEndpoint::bind(&self.config).err().map(StartError::from));
        errors.extend(Probes::open(&self.config).err().map(StartError::from));
        errors
    }

    /// The node that runs on the log directories, if one does.
    pub fn in_use(&self) -> Option<InUseError> {
        in_use::check(&*self.options.disk, &self.config).err()
    }

    /// The TLS and the login with which the node connects to other brokers.
    ///
    /// # Errors
    ///
    /// The login is incomplete, or a key store or trust store cannot be read.
    pub fn broker_security(&self) -> Result<Security, StartError> {
        Ok(NodeLogins::new(&self.config)?.brokers)
    }

    /// Whether a volume has too little space for new records, or soon will.
    pub fn is_nearly_full(space: DiskSpace) -> bool {
        !is_ample(space)
    }
}

/// Copies what the first steps of a start read: small files, the names of partitions, and the metadata log.
fn copy_of_metadata(
    disk: &dyn Disk,
    config: &ServerConfig,
    clock: &Arc<dyn Clock>,
) -> Result<MemoryDisk, DiskError> {
    let copy = MemoryDisk::new(Arc::clone(clock));
    let dirs: BTreeSet<&String> = config.log_dirs.iter().chain([&config.metadata_log_dir]).collect();
    for dir in dirs.into_iter().map(Path::new) {
        // A missing directory is reported like an empty one.
        if !disk.exists(dir).map_err(|source| DiskError {
            action: "look for",
            path: dir.to_owned(),
            source,
        })? {
            continue;
        }
        copy_files(disk, dir, &copy)?;
        let metadata_log = dir.join(METADATA_LOG_DIR_NAME);
        if copy.exists(&metadata_log).unwrap_or(false) {
            copy_files(disk, &metadata_log, &copy)?;
        }
    }
    Ok(copy)
}

/// Copies the files of a directory, and creates its directories without their content. Leaves out indexes, which are rebuilt from
/// the log, and the lock.
fn copy_files(disk: &dyn Disk, dir: &Path, copy: &MemoryDisk) -> Result<(), DiskError> {
    let failed = |source| DiskError { action: "read", path: dir.to_owned(), source };
    copy.create_dir_all(dir).map_err(failed)?;
    // Segments come last, so that those of a running node have all that its other files call synced.
    for entry in disk.list(dir).map_err(failed)?.into_iter().rev() {
        let path = dir.join(&entry.name);
        let is_index = FileName::parse(&entry.name).is_some_and(|file| file.kind.is_index());
        match entry.kind {
            EntryKind::Directory => copy.create_dir_all(&path).map_err(failed)?,
            EntryKind::File if is_index || entry.name == LOCK => {}
            EntryKind::File => copy_file(disk, &path, copy)?,
            EntryKind::Other => {}
        }
    }
    Ok(())
}

/// Copies a file, of which another process may be writing the end.
fn copy_file(disk: &dyn Disk, path: &Path, copy: &MemoryDisk) -> Result<(), DiskError> {
    const PIECE_BYTES: usize = 1 << 20;
    let copied = || {
        let from = match disk.open(path, OpenMode::Read) {
            // A running node may have removed it since the directory was listed.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        let to = copy.open(path, OpenMode::Truncate)?;
        let (mut piece, mut offset) = (vec![0; PIECE_BYTES], 0);
        loop {
            match from.read_at(&mut piece, offset)? {
                0 => return Ok(()),
                read => to.write_all_at(&piece[..read], offset)?,
            }
            offset = to.len()?;
        }
    };
    copied().map_err(|source| DiskError { action: "read", path: path.to_owned(), source })
}
