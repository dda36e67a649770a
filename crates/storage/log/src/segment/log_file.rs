//! The log file of a segment.

use std::io::IoSlice;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use ottla_io::{DiskFile, OpenMode};

use crate::error::{CorruptBatchError, DiskError};
use crate::place::Place;

/// Bytes that are rewritten at once.
const REWRITTEN_BYTES: usize = 256 << 10;

/// A sequence of batches.
///
/// The file may be longer than its batches if it was preallocated, or after a failed append.
#[derive(Debug)]
pub(super) struct LogFile {
    place: Place,
    file: OnceLock<Arc<dyn DiskFile>>,
    /// Bytes of batches.
    size: u32,
    /// Bytes of the file.
    file_len: u64,
    /// Whether the file has changed since it was last synced.
    dirty: bool,
    /// The end of the last range whose writeback was started.
    writeback_end: u32,
    /// Whether bytes that are missing or unreadable are read as zeros, so that a repair reaches the rest.
    is_lenient: bool,
}

impl LogFile {
    pub(super) fn create(place: Place, preallocate: Option<u32>) -> Result<Self, DiskError> {
        let file = place.open(OpenMode::Truncate).map_err(|error| DiskError { action: "create", ..error })?;
        let file_len = preallocate.map_or(0, u64::from);
        if file_len > 0 {
            file.set_len(file_len).map_err(|source| place.failed("preallocate", source))?;
        }
        Ok(Self {
            place,
            file: OnceLock::from(file),
            size: 0,
            file_len,
            dirty: true,
            writeback_end: 0,
            is_lenient: false,
        })
    }

    /// An existing file. Positions have four bytes, so what follows the first 2 GiB is ignored.
    pub(super) fn found(place: Place, file_len: u64) -> Self {
        let size = file_len.min(i32::MAX as u64) as u32;
        Self {
            place,
            file: OnceLock::new(),
            size,
            file_len,
            dirty: false,
            writeback_end: size,
            is_lenient: false,
        }
    }

    pub(super) fn place(&self) -> &Place {
        &self.place
    }

    pub(super) fn place_mut(&mut self) -> &mut Place {
        &mut self.place
    }

    pub(super) fn size(&self) -> u32 {
        self.size
    }

    pub(super) fn file_len(&self) -> u64 {
        self.file_len
    }

    pub(super) fn file(&self) -> Result<&Arc<dyn DiskFile>, DiskError> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = self.place.open(OpenMode::Write)?;
        Ok(self.file.get_or_init(|| file))
    }

    /// The file, if it is open.
    pub(super) fn open_file(&self) -> Option<&Arc<dyn DiskFile>> {
        self.file.get()
    }

    /// A handle to the same file with its current length, for a reader that ignores later appends and renames.
    pub(super) fn share(&self) -> Result<Self, DiskError> {
        let file = OnceLock::from(Arc::clone(self.file()?));
        Ok(Self {
            place: self.place.clone(),
            file,
            size: self.size,
            file_len: self.file_len,
            dirty: false,
            writeback_end: self.writeback_end,
            is_lenient: false,
        })
    }

    /// A reader for a repair, which gets zeros in place of missing and unreadable bytes. The file may have been removed.
    pub(super) fn share_leniently(&self) -> Result<Self, DiskError> {
        let file = match self.file() {
            Err(error) if error.is_missing_data() => {
                self.place.open(OpenMode::Create).map_err(|error| DiskError { action: "create", ..error })?
            }
            file => Arc::clone(file?),
        };
        Ok(Self {
            file: OnceLock::from(file),
            is_lenient: true,
            ..Self::found(self.place.clone(), self.size.into())
        })
    }

    /// A reader that bypasses the page cache. It needs no lock on the log.
    pub(super) fn uncached(place: Place, size: u32) -> Result<Self, DiskError> {
        let file = place.disk.open_uncached(&place.path()).map_err(|source| place.failed("open", source))?;
        Ok(Self { file: OnceLock::from(file), ..Self::found(place, size.into()) })
    }

    /// Reads `bytes.len()` bytes from `position` on.
    pub(super) fn read(&self, bytes: &mut [u8], position: u32) -> Result<(), DiskError> {
        let file = self.file()?;
        match file.read_exact_at(bytes, u64::from(position)) {
            Err(_) if self.is_lenient => read_by_block(&**file, bytes, position.into()),
            read => read.map_err(|source| self.place.failed("read", source))?,
        }
        Ok(())
    }

    /// Writes `bytes`, which are `len` bytes in total, after the last batch. If the volume has no room for them, the
    /// file is not changed.
    pub(super) fn append(&mut self, mut bytes: &mut [IoSlice<'_>], len: u32) -> Result<(), DiskError> {
        self.file()?;
        self.dirty = true;
        let mut position = u64::from(self.size);
        let end = position + u64::from(len);
        self.file_len = self.file_len.max(end);
        while position < end {
            let written = match self.file()?.write_vectored_at(bytes, position) {
                Ok(0) => return Err(self.place.failed("append to", std::io::ErrorKind::WriteZero.into())),
                Ok(written) => written,
                Err(source) => {
                    let error = self.place.failed("append to", source);
                    if error.is_full() {
                        self.trim()?;
                    }
                    return Err(error);
                }
            };
            IoSlice::advance_slices(&mut bytes, written);
            position += written as u64;
        }
        self.size += len;
        Ok(())
    }

    /// Keeps the first `size` bytes. Returns how many were removed.
    pub(super) fn truncate(&mut self, size: u32) -> Result<u64, DiskError> {
        assert!(size <= self.size, "truncating {} bytes to {size}", self.size);
        let dropped = self.file_len - u64::from(size);
        self.size = size;
        self.trim()?;
        Ok(dropped)
    }

    /// Cuts off what follows the batches.
    pub(super) fn trim(&mut self) -> Result<(), DiskError> {
        if self.file_len == u64::from(self.size) {
            return Ok(());
        }
        self.dirty = true;
        let cut = self.file()?.set_len(u64::from(self.size));
        cut.map_err(|source| self.place.failed("cut", source))?;
        self.file_len = u64::from(self.size);
        Ok(())
    }

    /// Writes the batches and the file's length again, so that the next sync includes them.
    pub(super) fn write_again(&mut self) -> Result<(), DiskError> {
        let file = Arc::clone(self.file()?);
        let mut buffer = vec![0; (self.size as usize).min(REWRITTEN_BYTES)];
        let mut position = 0;
        while position < self.size {
            let len = buffer.len().min((self.size - position) as usize);
            self.read(&mut buffer[..len], position)?;
            let written = file.write_all_at(&buffer[..len], u64::from(position));
            written.map_err(|source| self.place.failed("write", source))?;
            position += len as u32;
        }
        self.dirty = true;
        file.set_len(self.file_len).map_err(|source| self.place.failed("cut", source))
    }

    /// Makes the next flush sync the file even if this process did not write it: a crashed process may have left bytes
    /// that only the kernel has.
    pub(super) fn assume_unsynced(&mut self) {
        self.dirty = true;
    }

    /// The file if it must be synced.
    pub(super) fn take_unsynced(&mut self) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        if !self.dirty {
            return Ok(None);
        }
        let file = match self.file() {
            // A removed file needs a repair, but its log directory has not failed.
            Err(error) if error.is_missing_data() => None,
            file => Some(Arc::clone(file?)),
        };
        self.dirty = false;
        Ok(file)
    }

    /// Returns the range between the last `end` and this one, unless it is empty, as after a truncation.
    pub(super) fn advance_writeback(&mut self, end: u32) -> Option<Range<u32>> {
        let start = std::mem::replace(&mut self.writeback_end, end);
        (start < end).then_some(start..end)
    }

    /// Closes the file until it is used again.
    pub(super) fn release(&mut self) {
        self.file.take();
    }

    pub(super) fn corrupt(&self, position: u32, what: String) -> CorruptBatchError {
        CorruptBatchError { path: self.place.path(), position: u64::from(position), what }
    }
}

/// Reads as many blocks as possible, and leaves zeros in place of the others.
fn read_by_block(file: &dyn DiskFile, mut bytes: &mut [u8], mut position: u64) {
    const BLOCK: u64 = 4096;
    bytes.fill(0);
    while !bytes.is_empty() {
        let (block, rest) = bytes.split_at_mut(bytes.len().min((BLOCK - position % BLOCK) as usize));
        let _ = file.read_exact_at(block, position);
        position += block.len() as u64;
        bytes = rest;
    }
}
