//! Errors of the metadata log.

use std::path::PathBuf;

use ottla_log::error::DiskError;
use ottla_log::log::{AppendError, IncrementError, OpenError, ReadError, StorageError};
use ottla_raft::SnapshotId;
use ottla_record::Offset;
use thiserror::Error;

use crate::framing::FramingError;
use crate::snapshot::{SnapshotReadError, file_name};
use crate::state_file::QuorumStateError;

/// The open metadata log has failed. The node must stop, since its last write may or may not be on the disk.
#[derive(Debug, Error)]
pub enum MetadataLogError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Increment(#[from] IncrementError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl MetadataLogError {
    /// Whether the volume is full. Then nothing was written, and the operation can be retried.
    pub(crate) fn is_full(&self) -> bool {
        match self {
            Self::Disk(error) => error.is_full(),
            Self::Append(AppendError::Storage(StorageError::NoRoom(_))) => true,
            _ => false,
        }
    }
}

/// The metadata log cannot be opened.
#[derive(Debug, Error)]
pub enum OpenMetadataLogError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    QuorumState(#[from] QuorumStateError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotReadError),
    #[error("the metadata log in {} contains something other than metadata", dir.display())]
    Framing {
        dir: PathBuf,
        #[source]
        source: FramingError,
    },
    #[error(
        "the metadata log in {} starts at offset {start}, and no snapshot has the records before it: the newest is {}; \
         restore the missing *.checkpoint file", dir.display(), describe(*newest)
    )]
    Gap { dir: PathBuf, start: Offset, newest: Option<SnapshotId> },
}

fn describe(snapshot: Option<SnapshotId>) -> String {
    snapshot.map_or_else(|| "none".to_owned(), file_name)
}
