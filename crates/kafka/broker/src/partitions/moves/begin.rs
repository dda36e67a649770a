//! Starts and cancels moves.

use std::sync::Arc;

use ottla_log::manager::{CreateError, CreateLog, LogKind, LogManager, ManagerError, RemoveLog};
use ottla_log::paths::{PartitionDirState, TopicPartition, partition_dir_name};
use ottla_wire::{ErrorCode, Uuid};

use super::super::directory::Directory;
use super::super::error::PartitionError;
use super::{Partition, Partitions, key_of};

/// Limit of a directory name, in bytes.
const NAME_LEN_MAX: usize = 255;

/// Limit of the replicas that do not exist here yet and have a requested directory.
const PREFERRED_MAX: usize = 10_000;

/// Why a replica cannot be moved.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// The name of the copy's directory would be too long. It must contain the whole topic name.
    #[error("the topic name is too long")]
    TopicName,
    /// The path is not in `log.dirs`.
    #[error("the path is not a log directory of this broker")]
    UnknownDirectory,
    /// A log directory has failed: the requested one, or another that may already have a copy.
    #[error("log directory {0} is offline")]
    Offline(String),
    /// The log directory gets no new replicas (KIP-1066).
    #[error("the log directory is cordoned")]
    Cordoned,
    /// This node has no working replica.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The copy cannot be created.
    #[error(transparent)]
    Create(#[from] CreateError),
}

impl MoveError {
    /// Kafka's code for it.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::TopicName => ErrorCode::InvalidTopicException,
            Self::UnknownDirectory => ErrorCode::LogDirNotFound,
            Self::Offline(_) | Self::Create(_) => ErrorCode::KafkaStorageError,
            Self::Cordoned => ErrorCode::InvalidReplicaAssignment,
            // The replica may be created soon; tools retry.
            Self::Partition(PartitionError::NotLeader) => ErrorCode::ReplicaNotAvailable,
            Self::Partition(error) => error.code(),
        }
    }
}

impl Partitions {
    /// Starts to move a replica to the log directory with this absolute path. A move to another directory is cancelled,
    /// and so is any move if the replica is already in this one. A replica that does not exist here yet will be created
    /// there.
    ///
    /// Blocks for as long as the disk takes.
    pub fn move_replica(self: &Arc<Self>, topic: &str, index: i32, path: &str) -> Result<(), MoveError> {
        let name = TopicPartition { topic: topic.to_owned(), partition: index };
        if partition_dir_name(&name, PartitionDirState::Future, 0).len() > NAME_LEN_MAX {
            return Err(MoveError::TopicName);
        }
        let has_path = |directory: &&Arc<Directory>| directory.absolute_path().as_os_str() == path;
        let target = self.directories.iter().find(has_path).ok_or(MoveError::UnknownDirectory)?;
        if !target.is_online() {
            return Err(MoveError::Offline(path.to_owned()));
        }
        if target.is_cordoned() {
            return Err(MoveError::Cordoned);
        }
        // Locked to the end, so that requests run one after another.
        let mut preferred = self.moves.preferred.lock();
        let partition = self.partition(topic, index);
        if let Ok(partition) = &partition
            && self.moves.target(partition).is_some_and(|former| !Arc::ptr_eq(&former, target))
        {
            self.cancel_move(partition);
        }
        if matches!(partition, Err(PartitionError::Offline)) {
            return Err(PartitionError::Offline.into());
        }
        let Ok(partition) = partition else {
            if preferred.len() < PREFERRED_MAX || preferred.contains_key(&name) {
                preferred.insert(name, target.id());
            }
            return Err(partition.err().unwrap_or(PartitionError::NotLeader).into());
        };
        if Arc::ptr_eq(&partition.directory(), target) || self.moves.target(&partition).is_some() {
            return Ok(());
        }
        self.begin_move(&partition, target)
    }

    fn begin_move(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        target: &Arc<Directory>,
    ) -> Result<(), MoveError> {
        // A failed directory may have a copy too, and there must not be two.
        if let Some(failed) = self.directories.iter().find(|directory| !directory.is_online()) {
            return Err(MoveError::Offline(failed.path().display().to_string()));
        }
        let create = CreateLog {
            kind: LogKind::Future,
            config: Some(Arc::clone(&partition.topic().settings().log)),
            topic_id: Some(partition.topic().id),
            unique: self.unique(partition.topic().id),
            now: self.now(),
        };
        let name = partition.name();
        let created = target.manager().as_mut().map(|to| to.create_log(&name, &create));
        created.ok_or_else(|| MoveError::Offline(target.path().display().to_string()))??;
        tracing::info!(partition = %name, to = %target.path().display(), "started to move a replica");
        self.start_move(partition, target);
        Ok(())
    }

    /// Starts or resumes a move whose copy exists.
    pub(super) fn start_move(self: &Arc<Self>, partition: &Arc<Partition>, target: &Arc<Directory>) {
        let name = partition.name();
        if let Some(from) = partition.directory().manager().as_mut() {
            from.pause_cleaning(&name);
        }
        self.moves.add(self, partition, target);
        if partition.is_retired() {
            // The topic was deleted meanwhile, by a thread that may not have seen the move.
            self.cancel_move(partition);
        }
    }

    /// Cancels the move of a replica, if there is one, and removes the copy. The controller is told if it has the
    /// replica in the new directory.
    pub(in super::super) fn cancel_move(&self, partition: &Partition) {
        let Some(target) = self.moves.remove(key_of(partition)) else { return };
        let name = partition.name();
        self.remove_copy(&target, &name, partition.topic().id);
        self.resume_in_place(partition, &target);
    }

    /// Removes a copy.
    pub(in super::super) fn remove_copy(&self, directory: &Directory, name: &TopicPartition, topic_id: Uuid) {
        let remove = RemoveLog { kind: LogKind::Future, unique: self.unique(topic_id), now: self.now() };
        let delete = |manager: &mut LogManager| manager.delete_log(name, &remove);
        match directory.manager().as_mut().map(delete) {
            None | Some(Ok(_) | Err(ManagerError::Offline(_))) => {}
            Some(Err(error)) => directory.report(&error),
        }
    }

    /// After a cancelled or failed move: resumes cleaning, and reports the old directory if the metadata have the new
    /// one.
    pub(super) fn resume_in_place(&self, partition: &Partition, target: &Directory) {
        let home = partition.directory();
        if let Some(manager) = home.manager().as_mut() {
            manager.resume_cleaning(&partition.name());
        }
        if partition.assigned_directory() == Some(target.id()) && !partition.is_retired() {
            self.moves.relocations.report(key_of(partition), home.id());
        }
    }

    /// Cancels the moves from and to a failed directory. Copies in other directories are kept for the next start.
    pub(in super::super) fn end_moves_of(&self, failed: &Arc<Directory>) {
        for topic in self.topics().iter() {
            for partition in topic.partitions() {
                let Some(target) = self.moves.target(partition) else { continue };
                if Arc::ptr_eq(&target, failed) || Arc::ptr_eq(&partition.directory(), failed) {
                    self.moves.remove(key_of(partition));
                    self.resume_in_place(partition, &target);
                }
            }
        }
    }

    /// Takes the requested directory of a new replica.
    pub(in super::super) fn take_preferred_directory(&self, name: &TopicPartition) -> Option<Uuid> {
        self.moves.preferred.lock().remove(name)
    }
}
