//! Reading only the headers of a log file's batches.

use ottla_record::{BatchHeader, HEADER_SIZE, LEGACY_V0_OVERHEAD};

use super::BatchPosition;
use super::log_file::LogFile;
use crate::error::SegmentError;

/// Bytes that are read at once: about the distance between two index entries.
const WINDOW_LEN: usize = 4096;

/// Walks over the batches of a log file from a position on. Allocates nothing.
///
/// It ends without an error after the last complete batch, even if an incomplete one follows; only an invalid header is
/// an error.
pub(super) struct HeaderWalk<'a> {
    log: &'a LogFile,
    position: u32,
    window: [u8; WINDOW_LEN],
    window_start: u32,
    window_len: usize,
}

/// A batch header and its position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found {
    pub(super) position: u32,
    pub(super) header: BatchHeader,
}

impl Found {
    /// Where the batch is.
    pub(super) fn place(&self) -> BatchPosition {
        let size = self.header.size_in_bytes() as u32;
        BatchPosition { base_offset: self.header.base_offset, position: self.position, size }
    }
}

impl<'a> HeaderWalk<'a> {
    pub(super) fn new(log: &'a LogFile, position: u32) -> Self {
        Self { log, position, window: [0; WINDOW_LEN], window_start: 0, window_len: 0 }
    }

    /// Position of the next batch.
    pub(super) fn position(&self) -> u32 {
        self.position
    }

    /// Returns the next batch and advances.
    pub(super) fn next(&mut self) -> Result<Option<Found>, SegmentError> {
        let found = self.peek()?;
        if let Some(found) = &found {
            self.position += found.header.size_in_bytes() as u32;
        }
        Ok(found)
    }

    /// Returns the next batch without advancing.
    pub(super) fn peek(&mut self) -> Result<Option<Found>, SegmentError> {
        let left = self.log.size().saturating_sub(self.position) as usize;
        if left < LEGACY_V0_OVERHEAD {
            return Ok(None);
        }
        let position = self.position;
        let header = match BatchHeader::parse(self.bytes(left.min(HEADER_SIZE), left)?) {
            Ok(header) => header,
            Err(cause) if cause.is_truncated() => return Ok(None),
            Err(cause) => return Err(self.log.corrupt(position, cause.to_string()).into()),
        };
        if header.size_in_bytes() > left {
            return Ok(None);
        }
        Ok(Some(Found { position, header }))
    }

    /// The next `len` bytes. The file has `left` more bytes.
    fn bytes(&mut self, len: usize, left: usize) -> Result<&[u8], SegmentError> {
        let in_window = self.position.wrapping_sub(self.window_start) as usize;
        if self.position >= self.window_start && in_window + len <= self.window_len {
            return Ok(&self.window[in_window..in_window + len]);
        }
        self.window_len = left.min(WINDOW_LEN);
        self.window_start = self.position;
        self.log.read(&mut self.window[..self.window_len], self.position)?;
        Ok(&self.window[..len])
    }
}
