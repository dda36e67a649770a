//! Errors of a partition's files, one struct for each cause.
//!
//! Every error names the file, the position, what is wrong and how to fix it.

use std::io;
use std::path::PathBuf;

use ottla_record::Offset;

/// The disk refused an operation.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}: {source}{}", path.display(), remedy(source))]
pub struct DiskError {
    /// The failed operation, as a verb: "open", "read", "append to", …
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The operating system's error; its kind distinguishes a full disk from a read-only one.
    pub source: io::Error,
}

impl DiskError {
    /// Whether the file of a segment was shortened or removed.
    pub fn is_missing_data(&self) -> bool {
        match self.source.kind() {
            io::ErrorKind::UnexpectedEof => true,
            io::ErrorKind::NotFound => {
                self.action == "open" && self.path.extension().is_some_and(|extension| extension == "log")
            }
            _ => false,
        }
    }

    /// Kind of the operating system's error.
    pub fn kind(&self) -> io::ErrorKind {
        self.source.kind()
    }

    /// Whether the volume is full. This is temporary and no sign of a broken disk.
    pub fn is_full(&self) -> bool {
        matches!(self.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }

    /// Whether the process has no file descriptors left. This is temporary and no sign of a broken disk.
    pub fn is_out_of_files(&self) -> bool {
        ottla_io::is_out_of_files(&self.source)
    }
}

fn remedy(source: &io::Error) -> &'static str {
    match source.kind() {
        _ if ottla_io::is_out_of_files(source) => {
            "; raise the limit on open files: LimitNOFILE in its systemd unit, or ulimit -n"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "; free space on this volume or move partitions to another log directory; to start, a node needs 1 MiB, and 16 KiB \
             for each partition"
        }
        io::ErrorKind::ReadOnlyFilesystem => {
            "; the volume is mounted read-only, often after a hardware fault"
        }
        io::ErrorKind::PermissionDenied => "; the process needs read and write access to the log directory",
        io::ErrorKind::NotFound => "; the file was removed while the log was in use",
        io::ErrorKind::UnexpectedEof => "; the file was truncated while the log was in use",
        _ => "",
    }
}

/// An index has an impossible entry.
#[derive(Debug, thiserror::Error)]
#[error("index {} is corrupt at position {position}: {what}; recovering its segment rebuilds it", path.display())]
pub struct CorruptIndexError {
    /// The index file.
    pub path: PathBuf,
    /// Byte position of the entry.
    pub position: u64,
    /// What is wrong, with the values found.
    pub what: String,
}

/// A batch in a log file is corrupt.
#[derive(Debug, Clone, thiserror::Error)]
#[error("log {} is corrupt at position {position}: {what}; restore the partition from a replica", path.display())]
pub struct CorruptBatchError {
    /// The log file.
    pub path: PathBuf,
    /// Byte position of the batch.
    pub position: u64,
    /// What is wrong, with the values found.
    pub what: String,
}

/// A producer snapshot is corrupt.
#[derive(Debug, thiserror::Error)]
#[error(
    "producer snapshot {} is corrupt at position {position}: {what}; the producer state is rebuilt \
     from an older snapshot and the log",
    path.display()
)]
pub struct CorruptSnapshotError {
    /// The snapshot file.
    pub path: PathBuf,
    /// Byte position of the error.
    pub position: u64,
    /// What is wrong, with the values found.
    pub what: String,
}

/// A line of a text file is malformed.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of {} is {found:?}, expected {expected}", path.display())]
pub struct MalformedLineError {
    /// The file.
    pub path: PathBuf,
    /// Line number, counted from 1.
    pub line: usize,
    /// The line, or a description of what was found instead.
    pub found: String,
    /// The expected format.
    pub expected: &'static str,
}

/// The format version of a file is too new for this release.
#[derive(Debug, thiserror::Error)]
#[error("{} has format version {found}, this release reads version {supported}; a newer release wrote it", path.display())]
pub struct UnknownVersionError {
    /// The file.
    pub path: PathBuf,
    /// Version found.
    pub found: i64,
    /// Highest version known.
    pub supported: i64,
}

/// An offset is too far from its segment's base offset for the four bytes that indexes have for it.
#[derive(Debug, thiserror::Error)]
#[error(
    "offset {offset} does not fit segment {}: its offsets are {base_offset} to {base_offset} + {}; roll first",
    path.display(),
    i32::MAX
)]
pub struct OffsetOverflowError {
    /// The segment's log file.
    pub path: PathBuf,
    /// The segment's base offset.
    pub base_offset: Offset,
    /// The offset that does not fit.
    pub offset: Offset,
}

/// Errors of an index.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The index is corrupt.
    #[error(transparent)]
    Corrupt(#[from] CorruptIndexError),
}

/// Errors of a segment.
#[derive(Debug, thiserror::Error)]
pub enum SegmentError {
    /// The disk failed. After a failed write or sync the segment must be recovered before it is used again.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// An index is corrupt or contradicts its log.
    #[error(transparent)]
    Index(CorruptIndexError),
    /// The log file has a corrupt batch.
    #[error(transparent)]
    Batch(#[from] CorruptBatchError),
    /// An offset is too far from the base offset.
    #[error(transparent)]
    OffsetOverflow(#[from] OffsetOverflowError),
}

impl From<IndexError> for SegmentError {
    fn from(error: IndexError) -> Self {
        match error {
            IndexError::Disk(error) => Self::Disk(error),
            IndexError::Corrupt(error) => Self::Index(error),
        }
    }
}

/// Errors when a producer snapshot is read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The snapshot is corrupt.
    #[error(transparent)]
    Corrupt(#[from] CorruptSnapshotError),
}

/// Errors when a checkpoint or another text file of a log directory is read.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The leader epochs of a tiered log are malformed, and its segments on the disk have only some of them.
    #[error(
        "{0}; the leader epochs of the records in tiered storage are missing from the disk. If \
         another replica is in sync, move this partition's directory out of the log directory. If \
         not, keep a copy of the partition's objects in the store, delete this file, start the node, \
         and run `ottla recover tiers`"
    )]
    TieredEpochs(MalformedLineError),
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A line is malformed.
    #[error(transparent)]
    Malformed(#[from] MalformedLineError),
    /// The file has another format version.
    #[error(transparent)]
    UnknownVersion(#[from] UnknownVersionError),
}

impl SegmentError {
    /// Whether a file of the segment is corrupt, shortened or removed, while the disk works.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Batch(_) => true,
            Self::Disk(error) => error.is_missing_data(),
            _ => false,
        }
    }
}
