//! Errors of a log directory.

use std::path::PathBuf;

use crate::error::DiskError;
use crate::log::{OpenError, StorageError};
use crate::paths::TopicPartition;

/// Another process, or another manager in this one, uses the directory.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("log directory {} is in use: another process holds the lock on its file .lock; stop that process first", dir.display())]
pub struct LockedError {
    /// The log directory.
    pub dir: PathBuf,
}

/// The directory is out of use because something in it failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("log directory {} is offline: {cause}", dir.display())]
pub struct OfflineError {
    /// The log directory.
    pub dir: PathBuf,
    /// The first failure.
    pub cause: String,
}

/// Errors of operations on a log directory.
#[derive(Debug, thiserror::Error)]
pub enum ManagerError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Another process uses the directory.
    #[error(transparent)]
    Locked(#[from] LockedError),
    /// A log of the directory could not be opened.
    #[error("cannot open the log in {}: {source}", dir.display())]
    Open {
        /// Directory of the log.
        dir: PathBuf,
        /// The cause.
        source: OpenError,
    },
    /// Two directories contain the same partition.
    #[error("{} and {} both contain {partition}; remove the directory that you do not need", first.display(), second.display())]
    Duplicate {
        /// The partition.
        partition: TopicPartition,
        /// One directory.
        first: PathBuf,
        /// The other.
        second: PathBuf,
    },
    /// A log failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The directory is out of use.
    #[error(transparent)]
    Offline(#[from] OfflineError),
}

impl ManagerError {
    /// Whether the volume is full. This is temporary and no sign of a broken disk.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Disk(error) => error.is_full(),
            Self::Storage(error) => error.disk().is_some_and(DiskError::is_full),
            _ => false,
        }
    }

    /// Whether the cause is only a lack of file descriptors.
    pub fn is_out_of_files(&self) -> bool {
        match self {
            Self::Disk(error) => error.is_out_of_files(),
            Self::Storage(error) => error.is_out_of_files(),
            _ => false,
        }
    }
}

/// Errors when a log is created.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The directory is out of use.
    #[error(transparent)]
    Offline(#[from] OfflineError),
    /// The log cannot be opened, or belongs to another topic.
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl CreateError {
    /// Whether the cause is only a lack of room.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Open(error) if error.is_full())
    }
}
