//! Temporary files for output that slow clients have not read yet.
//!
//! The files have no names and are never synced, so they end with their connection or process. Their calls block, but usually reach
//! only the page cache.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IoSlice, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The part of a file that is in memory. Shorter output gets no file.
const PIECE_BYTES: usize = 32 << 10;

/// Files count in these units, which also limits their descriptors.
const UNIT_BYTES: usize = 1 << 20;

/// All files together take at most this fraction of the free disk, which the logs need.
const FREE_DISK_SHARES: u64 = 10;

/// Where the files are, and how large they may be together.
#[derive(Debug)]
pub struct SpillSpace {
    directory: PathBuf,
    units: usize,
    free_units: Arc<Semaphore>,
}

/// The bytes of one write.
#[derive(Debug)]
pub struct Spill {
    piece: BytesMut,
    file: Option<(File, OwnedSemaphorePermit)>,
    sent: usize,
    length: usize,
}

impl SpillSpace {
    /// Allows `bytes_max` on the file system of a directory.
    pub fn new(directory: PathBuf, bytes_max: usize) -> Self {
        let units = bytes_max / UNIT_BYTES;
        Self { directory, units, free_units: Arc::new(Semaphore::new(units)) }
    }

    /// The size of the files, each rounded up to a MiB.
    pub fn used_bytes(&self) -> usize {
        (self.units - self.free_units.available_permits()) * UNIT_BYTES
    }

    /// Takes a copy of these bytes.
    ///
    /// # Errors
    ///
    /// The files have reached their limit, or the disk fails.
    pub fn store(&self, parts: &[IoSlice<'_>]) -> io::Result<Spill> {
        let length = parts.iter().map(|part| part.len()).sum();
        if length <= PIECE_BYTES {
            let mut piece = BytesMut::with_capacity(length);
            parts.iter().for_each(|part| piece.extend_from_slice(part));
            return Ok(Spill { piece, file: None, sent: 0, length });
        }

        let permit = self.reserve(length)?;
        let mut file = tempfile::tempfile_in(&self.directory)?;
        parts.iter().try_for_each(|part| file.write_all(part))?;
        Ok(Spill { piece: BytesMut::new(), file: Some((file, permit)), sent: 0, length })
    }

    fn reserve(&self, bytes: usize) -> io::Result<OwnedSemaphorePermit> {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.free_units).try_acquire_many_owned(units);
        let permit = permit.map_err(|_| io::ErrorKind::QuotaExceeded)?;

        let disk = rustix::fs::statvfs(&self.directory)?;
        if self.used_bytes() as u64 > disk.f_bavail.saturating_mul(disk.f_frsize) / FREE_DISK_SHARES {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(permit)
    }
}

impl Spill {
    pub(super) const fn remaining(&self) -> usize {
        self.length - self.sent
    }

    /// Adds these bytes to a queue. Short writes are merged, so that the queue stays short.
    pub(super) fn append_to(self, queue: &mut VecDeque<Self>) {
        match queue.back_mut() {
            Some(last) if last.file.is_none() && self.file.is_none() => {
                last.piece.extend_from_slice(&self.piece);
                last.length += self.length;
            }
            _ => queue.push_back(self),
        }
    }

    /// Removes and returns the next bytes, at most `length`.
    ///
    /// # Errors
    ///
    /// The disk fails.
    pub fn take(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let length = length.min(self.remaining());
        let mut taken = Vec::with_capacity(length);
        while taken.len() < length {
            let piece = self.piece()?;
            let count = piece.len().min(length - taken.len());
            taken.extend_from_slice(&piece[..count]);
            self.advance(count);
        }
        Ok(taken)
    }

    /// The next bytes to send.
    pub(super) fn piece(&mut self) -> io::Result<&[u8]> {
        if self.piece.is_empty()
            && let Some((file, _)) = &self.file
        {
            let mut piece = BytesMut::zeroed(self.remaining().min(PIECE_BYTES));
            file.read_exact_at(&mut piece, self.sent as u64)?;
            self.piece = piece;
        }
        Ok(&self.piece)
    }

    pub(super) fn advance(&mut self, bytes: usize) {
        self.piece.advance(bytes);
        self.sent += bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_have_no_names_and_share_a_limit() {
        let directory = tempfile::tempdir().unwrap();
        let space = SpillSpace::new(directory.path().into(), UNIT_BYTES);
        let store = |bytes| space.store(&[IoSlice::new(&vec![7; bytes])]);

        let first = store(PIECE_BYTES + 1).unwrap();
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        assert!(store(PIECE_BYTES + 1).is_err());
        assert_eq!(store(2).unwrap().piece().unwrap(), [7, 7]);

        drop(first);
        assert_eq!(space.used_bytes(), 0);
    }
}
