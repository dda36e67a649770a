//! Tells damage in the metadata log from a torn end.
//!
//! The file `synced-offset` has an offset below which all records were both committed and synced, so that no crash can tear them:
//! big-endian, and then inverted. It is never synced, since an older one only protects fewer records. Apache Kafka ignores it.
//! `last-committed` is no such evidence: a majority can commit a batch before this node has synced it.
//!
//! A corrupt batch below the offset in `synced-offset` prevents the node from starting. A corrupt batch above it is treated as a torn
//! end.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ottla_io::{Disk, DiskFile, OpenMode};
use ottla_log::error::DiskError;
use ottla_log::paths::{FileKind, FileName};
use ottla_record::{Batch, BatchPrefix, Offset, PREFIX_SIZE};

use super::MetadataLog;
use super::last_committed::overwrite;

const FILE: &str = "synced-offset";

/// A batch of the metadata log that was committed and synced, and cannot be read any more.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{} is damaged at byte {position}, so the committed offsets {offset} to {} cannot be read", path.display(), synced.0 - 1)]
pub struct Damage {
    path: PathBuf,
    position: u64,
    offset: Offset,
    synced: Offset,
}

impl Damage {
    /// Finds the first one in the log's directory. Call it before the log is opened, which cuts it there.
    pub(crate) fn find(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, DiskError> {
        let find = || {
            let Some(synced) = read_synced(disk, dir)? else { return Ok(None) };
            let names = disk.list(dir)?.into_iter().filter_map(|entry| FileName::parse(&entry.name));
            for name in names.filter(|name| *name == FileName::live(name.offset, FileKind::Log)) {
                let path = name.in_dir(dir);
                if let Some((position, offset)) =
                    first_bad_batch(&*disk.open(&path, OpenMode::Read)?, name.offset)?
                    && offset < synced
                {
                    return Ok(Some(Self { path, position, offset, synced }));
                }
            }
            Ok(None)
        };
        find().map_err(|source| DiskError { action: "read", path: dir.to_owned(), source })
    }
}

/// Its position and offset, in the segment that begins at `offset`.
fn first_bad_batch(file: &dyn DiskFile, mut offset: Offset) -> io::Result<Option<(u64, Offset)>> {
    let (len, mut position, mut prefix, mut bytes) = (file.len()?, 0, [0; PREFIX_SIZE], Vec::new());
    while position + PREFIX_SIZE as u64 <= len {
        file.read_exact_at(&mut prefix, position)?;
        let size = BatchPrefix::parse(&prefix).ok().map(|prefix| prefix.size_in_bytes);
        let Some(size) = size.filter(|size| position + *size as u64 <= len) else { break };
        bytes.resize(size, 0);
        file.read_exact_at(&mut bytes, position)?;
        match Batch::parse(&bytes) {
            Ok(batch) if batch.base_offset == offset && batch.verify().is_ok() => {
                offset = batch.next_offset()
            }
            _ => break,
        }
        position += size as u64;
    }
    Ok((position < len).then_some((position, offset)))
}

impl MetadataLog {
    /// Updates the file after a sync or a commit.
    pub(super) fn write_synced(&mut self) -> Result<(), DiskError> {
        let offset = self.flushed.min(self.committed);
        if offset > self.synced {
            overwrite(&*self.disk, self.dir.join(FILE), &mut self.synced_file, &encode(offset))?;
            self.synced = offset;
        }
        Ok(())
    }

    /// Removes the file if the log was cut below its offset, since a crash can tear the records that come there next.
    pub(super) fn limit_synced(&mut self) -> Result<(), DiskError> {
        let (end, path) = (self.log.log_end_offset(), self.dir.join(FILE));
        let failed = |source| DiskError { action: "reset", path: path.clone(), source };
        (self.flushed, self.committed) = (self.flushed.min(end), self.committed.min(end));
        if read_synced(&*self.disk, &self.dir).map_err(failed)? > Some(end) {
            (self.synced, self.synced_file) = (Offset(0), None);
            self.disk.remove_file(&path).and_then(|()| self.disk.sync_dir(&self.dir)).map_err(failed)?;
        }
        Ok(())
    }
}

fn encode(offset: Offset) -> Vec<u8> {
    [offset.0.to_be_bytes(), (!offset.0).to_be_bytes()].concat()
}

/// A torn file counts as missing.
fn read_synced(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Offset>> {
    let bytes = match disk.read(&dir.join(FILE), 1 << 20) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    Ok(bytes
        .first_chunk()
        .map(|first| Offset(i64::from_be_bytes(*first)))
        .filter(|offset| encode(*offset) == bytes))
}
