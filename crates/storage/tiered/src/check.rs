//! Checks the batches of a segment before they go to the store, and after they come back.

use std::io;
use std::ops::Range;

use ottla_io::DiskFile;
use ottla_record::{Batch, LOG_OVERHEAD};

use crate::segment::RemoteSegment;

/// Bytes that are read at once. They fit the processor's cache.
const BLOCK_BYTES: usize = 256 << 10;

/// Checks the batches that begin within `positions`, whose start is that of a batch. Moves the start behind each sound one.
///
/// # Errors
///
/// Those of the file, or [`io::ErrorKind::InvalidData`] for a damaged batch.
pub(crate) fn check_batches(
    file: &dyn DiskFile,
    segment: &RemoteSegment,
    positions: &mut Range<u32>,
) -> io::Result<()> {
    let mut window = Window { file, size: segment.size as usize, bytes: Vec::new(), start: 0, len: 0 };
    while positions.start < positions.end {
        let position = positions.start as usize;
        let damaged = |what: String| {
            io::Error::new(io::ErrorKind::InvalidData, format!("the batch at byte {position} {what}"))
        };
        let too_long = || damaged("is longer than the segment".to_owned());
        let front = window.at(position, LOG_OVERHEAD)?.ok_or_else(too_long)?;
        let len = u32::from_be_bytes([front[8], front[9], front[10], front[11]]) as usize + LOG_OVERHEAD;
        let bytes = window.at(position, len)?.ok_or_else(too_long)?;
        let batch = Batch::parse(bytes).map_err(|error| damaged(format!("cannot be read: {error}")))?;
        batch.verify().map_err(|error| damaged(format!("is damaged: {error}")))?;
        // The checksum does not cover the offset.
        if !(segment.start_offset..=segment.end_offset).contains(&batch.last_offset()) {
            return Err(damaged(format!("ends at offset {}, outside the segment", batch.last_offset())));
        }
        positions.start += len as u32;
    }
    Ok(())
}

/// A part of a file in memory, which only moves forward.
struct Window<'a> {
    file: &'a dyn DiskFile,
    size: usize,
    bytes: Vec<u8>,
    /// The position of `bytes` in the file, and how many of them are read.
    start: usize,
    len: usize,
}

impl Window<'_> {
    /// `None` if the file ends before.
    fn at(&mut self, position: usize, len: usize) -> io::Result<Option<&[u8]>> {
        if position + len > self.size {
            return Ok(None);
        }
        if position + len > self.start + self.len {
            let kept = (position - self.start).min(self.len)..self.len;
            self.bytes.copy_within(kept.clone(), 0);
            (self.start, self.len) = (position, kept.len());
            while self.len < len {
                // A damaged length must not decide how much is allocated.
                let wanted = (self.len + BLOCK_BYTES).min(self.size - position);
                self.bytes.resize(wanted.max(self.bytes.len()), 0);
                match self.file.read_at(&mut self.bytes[self.len..wanted], (position + self.len) as u64)? {
                    0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                    read => self.len += read,
                }
            }
        }
        Ok(Some(&self.bytes[position - self.start..][..len]))
    }
}
