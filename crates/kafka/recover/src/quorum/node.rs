//! Reads and changes the directories of a node.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_io::{Clock, Disk, DiskLock, EntryKind, MemoryDisk};
use ottla_log::checkpoint::OffsetCheckpoint;
use ottla_log::journal;
use ottla_log::paths::{FileName, JOURNAL, LOCK, REJOINED, REPLICATION_CHECKPOINT};
use ottla_quorum::metadata::METADATA_LOG_DIR_NAME;
use ottla_quorum::offline::{StoredMetadata, append_epoch_as_only_voter};
use ottla_quorum::storage::{ExpectedNode, LogDirectories};
use ottla_raft::ReplicaKey;
use ottla_record::Timestamp;
use ottla_wire::Uuid;

use super::logs::{self, StoredLog};
use super::plan::Plan;
use crate::RecoverError;

/// What the disks of a node hold.
#[derive(Debug, Clone)]
pub struct Survivor {
    /// The node, and the directory of its metadata log.
    pub key: ReplicaKey,
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its metadata log.
    pub metadata: StoredMetadata,
    /// Its partitions, by name.
    pub logs: Vec<StoredLog>,
    /// The log directories that cannot be read, each with the cause.
    pub unreadable: Vec<String>,
    /// Whether a journal may have later records than the segments. Never while a [`StoppedNode`] exists.
    pub has_journal: bool,
}

impl Survivor {
    /// Reads them, and changes nothing.
    ///
    /// # Errors
    ///
    /// If the directories are not this node's, or the metadata log cannot be read.
    pub fn read(
        disk: &Arc<dyn Disk>,
        config: &ServerConfig,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, RecoverError> {
        let found = directories(&**disk, config)?;
        let (copy, dir) = (MemoryDisk::new(Arc::clone(clock)), metadata_log(config));
        copy_log(&**disk, &dir, &copy, &dir).map_err(failed("read", &dir))?;
        let metadata =
            StoredMetadata::load(Arc::new(copy), config, Timestamp(clock.now_ms())).map_err(|error| {
                RecoverError(format!(
                    "{error}\nRecover another node, and then rejoin this node with `ottla recover \
                     rejoin`."
                ))
            })?;
        let mut unreadable: Vec<_> =
            found.failed.iter().map(|(dir, error)| format!("{dir}: {error}")).collect();
        unreadable.extend(found.empty.iter().map(|dir| format!("{dir}: it is not formatted")));
        let mut logs = Vec::new();
        for (dir, properties) in &found.formatted {
            match logs::read_all(
                disk,
                Path::new(dir),
                properties.directory_id.unwrap_or(Uuid::UNASSIGNED_DIRECTORY),
            ) {
                Ok(more) => logs.extend(more),
                Err(error) => unreadable.push(format!("{dir}: {error}")),
            }
        }
        logs.sort_by(|one, other| (&one.partition, one.end).cmp(&(&other.partition, other.end)));
        let own = &found.formatted[&config.metadata_log_dir];
        let key = ReplicaKey { id: config.node_id, directory_id: own.directory_id };
        let has_journal =
            found.formatted.keys().any(|dir| disk.exists(&Path::new(dir).join(JOURNAL)).unwrap_or(false));
        Ok(Self {
            key,
            cluster_id: own.cluster_id.clone().unwrap_or_default(),
            metadata,
            logs,
            unreadable,
            has_journal,
        })
    }

    /// The other voters. Static ones are known by their registrations, too, since the file of a former broker may lack them.
    pub fn other_voters(&self) -> BTreeSet<i32> {
        let StoredMetadata { voters, image, has_static_voters, .. } = &self.metadata;
        let registered = image.cluster().controllers.keys().copied().filter(|_| *has_static_voters);
        voters.ids().chain(registered).filter(|id| *id != self.key.id).collect()
    }
}

/// A node whose directories are locked, so that it cannot start.
pub struct StoppedNode<'a> {
    disk: &'a Arc<dyn Disk>,
    config: &'a ServerConfig,
    _locks: Vec<Box<dyn DiskLock>>,
}

impl<'a> StoppedNode<'a> {
    /// Locks the directories, and writes the records of their journals to the segments, as a start would.
    ///
    /// # Errors
    ///
    /// If the node runs, or a journal cannot be applied.
    pub fn lock(disk: &'a Arc<dyn Disk>, config: &'a ServerConfig) -> Result<Self, RecoverError> {
        let lock = |dir: &String| {
            let path = Path::new(dir).join(LOCK);
            let lock = disk.try_lock(&path).map_err(failed("lock", &path))?;
            lock.ok_or_else(|| {
                RecoverError(format!("a node runs on {dir}, so nothing has changed; stop the node first"))
            })
        };
        let dirs = directories(&**disk, config)?.formatted;
        let locks = dirs.keys().map(lock).collect::<Result<_, _>>()?;
        for dir in dirs.keys() {
            journal::replay(disk, Path::new(dir)).map_err(|error| {
                RecoverError(format!("{error}\nIf that disk is lost, remove {dir} from log.dirs."))
            })?;
        }
        Ok(Self { disk, config, _locks: locks })
    }

    /// Keeps a copy of the metadata log with the plan's losses, and executes the plan. Returns where the copy is.
    ///
    /// # Errors
    ///
    /// If the disk fails. Then the log has the whole plan or none of it.
    pub fn become_only_voter(&self, plan: &Plan, now: Timestamp) -> Result<PathBuf, RecoverError> {
        let (disk, part, kept) = (&**self.disk, self.aside(0), self.aside(now.0));
        let keep = || {
            if disk.exists(&part)? {
                disk.remove_dir_all(&part)?;
            }
            copy_log(disk, &metadata_log(self.config), disk, &part)?;
            let losses: String = plan.losses.iter().map(|loss| format!("{loss}\n")).collect();
            disk.write_atomically(&part.join("losses.txt"), losses.as_bytes())?;
            self.rename(&part, &kept)
        };
        keep().map_err(failed("keep a copy of the metadata log in", &kept))?;
        append_epoch_as_only_voter(self.disk, self.config, plan.voter, plan.epoch, &plan.records, now)
            .map_err(RecoverError::of)?;
        self.raise_high_watermarks(&plan.last_copies)?;
        Ok(kept)
    }

    /// Below `min.insync.replicas` a high watermark stands still, so a stale one would hide records until other replicas are back.
    fn raise_high_watermarks(&self, logs: &[StoredLog]) -> Result<(), RecoverError> {
        for dir in logs.iter().filter_map(|log| log.path.parent()).collect::<BTreeSet<_>>() {
            let checkpoint = OffsetCheckpoint::new(Arc::clone(self.disk), dir, REPLICATION_CHECKPOINT);
            let mut offsets = checkpoint.read().unwrap_or_default();
            let own = logs.iter().filter(|log| log.path.parent() == Some(dir));
            offsets.extend(own.map(|log| (log.partition.clone(), log.end)));
            checkpoint
                .write(offsets.iter().map(|(partition, offset)| (partition, *offset)))
                .map_err(RecoverError::of)?;
        }
        Ok(())
    }

    /// Renames the metadata log, so that the node copies the quorum's. Returns where it is now; `None` if there was none.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn set_metadata_aside(&self, now: Timestamp) -> Result<Option<PathBuf>, RecoverError> {
        // With this mark, a replica saves the records that its new leader lacks.
        for dir in directories(&**self.disk, self.config)?.formatted.keys().map(Path::new) {
            for log in logs::read_all(self.disk, dir, Uuid::ZERO).map_err(failed("read", dir))? {
                let path = log.path.join(REJOINED);
                self.disk
                    .write_atomically(&path, log.epoch.to_string().as_bytes())
                    .map_err(failed("write", &path))?;
            }
        }
        let (dir, kept) = (metadata_log(self.config), self.aside(now.0));
        match self.rename(&dir, &kept) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            renamed => renamed.map(|()| Some(kept)).map_err(failed("rename", &dir)),
        }
    }

    /// Nodes refuse a log directory with folders of other names, and never delete a stray one.
    fn aside(&self, number: i64) -> PathBuf {
        Path::new(&self.config.metadata_log_dir).join(format!("{METADATA_LOG_DIR_NAME}.{number}-stray"))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)?;
        self.disk.sync_dir(Path::new(&self.config.metadata_log_dir))
    }
}

fn metadata_log(config: &ServerConfig) -> PathBuf {
    Path::new(&config.metadata_log_dir).join(METADATA_LOG_DIR_NAME)
}

fn failed(action: &str, path: &Path) -> impl FnOnce(io::Error) -> RecoverError {
    move |error| RecoverError(format!("cannot {action} {}: {error}", path.display()))
}

/// The directories, of which that of the metadata log is formatted.
fn directories(disk: &dyn Disk, config: &ServerConfig) -> Result<LogDirectories, RecoverError> {
    let dir = &config.metadata_log_dir;
    let found = LogDirectories::read(disk, config.log_dirs.iter().chain([dir]).map(String::as_str));
    if !found.formatted.contains_key(dir) {
        let cause =
            found.failed.get(dir).map_or_else(|| "it is not formatted".to_owned(), ToString::to_string);
        return Err(RecoverError(format!(
            "{dir} has no metadata: {cause}; mount its disk, or run this on another node"
        )));
    }
    found
        .verify(ExpectedNode { cluster_id: None, node_id: Some(config.node_id) })
        .map_err(RecoverError::of)?;
    Ok(found)
}

/// Leaves out the indexes, which each start builds anew.
fn copy_log(disk: &dyn Disk, dir: &Path, to_disk: &dyn Disk, to_dir: &Path) -> io::Result<()> {
    to_disk.create_dir_all(to_dir)?;
    for entry in if disk.exists(dir)? { disk.list(dir)? } else { Vec::new() } {
        if entry.kind == EntryKind::File
            && !FileName::parse(&entry.name).is_some_and(|name| name.kind.is_index())
        {
            to_disk.replace(&to_dir.join(&entry.name), &disk.read(&dir.join(&entry.name), u64::MAX)?)?;
        }
    }
    Ok(())
}
