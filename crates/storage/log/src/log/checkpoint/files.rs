//! The checkpoint files of a log.

use std::io;
use std::path::Path;

use ottla_io::Disk;
use ottla_record::Offset;

use super::super::directory::sync_dir;
use super::Checkpoint;
use super::backlog::Watch;
use crate::error::DiskError;
use crate::paths::{DURABLE_RECOVERY_CHECKPOINT, RECOVERY_CHECKPOINTS};
use crate::segment::SegmentPrefix;

/// Enough for millions of producers; a longer file is no checkpoint.
const FILE_LEN_MAX: u64 = 256 << 20;

/// What a log knows of its checkpoint files.
#[derive(Debug, Default)]
pub(in super::super) struct CheckpointFiles {
    /// Whether a file exists, or a power loss could bring one back.
    pub(in super::super) may_exist: bool,
    /// Boxed, since most logs of a node have none.
    pub(super) latest: Option<Box<SegmentPrefix>>,
    /// Base offset and size of the durable checkpoint's prefix.
    pub(super) durable: Option<(Offset, u32)>,
    /// How often they were discarded. A job that began before does not count after.
    pub(super) discards: u64,
    pub(super) watch: Watch,
}

impl CheckpointFiles {
    /// The checkpoints that can be read, with their names, the newest first.
    pub(in super::super) fn read(disk: &dyn Disk, dir: &Path) -> Vec<(&'static str, Checkpoint)> {
        let read = |name| Some((name, Checkpoint::decode(&disk.read(&dir.join(name), FILE_LEN_MAX).ok()?)?));
        let mut found: Vec<_> = RECOVERY_CHECKPOINTS.into_iter().filter_map(read).collect();
        found.sort_by_key(|(_, checkpoint)| std::cmp::Reverse(checkpoint.prefix.end_offset));
        found
    }

    /// Notes that a file has the newest checkpoint.
    pub(in super::super) fn note(&mut self, name: &str, prefix: SegmentPrefix) {
        self.latest = Some(Box::new(prefix));
        if name == DURABLE_RECOVERY_CHECKPOINT {
            self.durable = Some((prefix.base_offset, prefix.size));
        }
    }

    /// Removes all checkpoints for good. A running job has its file open already, so what it writes has no name.
    pub(in super::super) fn discard(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        if self.may_exist {
            Self::remove(disk, dir, &RECOVERY_CHECKPOINTS)?;
            *self = Self { discards: self.discards + 1, ..Self::default() };
        }
        Ok(())
    }

    /// Removes these files for good.
    pub(in super::super) fn remove(disk: &dyn Disk, dir: &Path, names: &[&str]) -> Result<(), DiskError> {
        for path in names.iter().map(|name| dir.join(name)) {
            if let Err(source) = disk.remove_file(&path)
                && source.kind() != io::ErrorKind::NotFound
            {
                return Err(DiskError { action: "remove", path, source });
            }
        }
        sync_dir(disk, dir)
    }
}
