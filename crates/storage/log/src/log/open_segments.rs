//! Limits how many segments of a log have open files: a log may have more segments than a process may have descriptors.

use std::collections::VecDeque;

use ottla_record::Offset;

use super::Log;
use super::error::StorageError;
use crate::segment::Segment;

/// Old segments that stay open after a read, for readers at different offsets.
const READ_SEGMENTS_MAX: usize = 4;

/// The base offsets of the old segments that were read last, the latest one at the end.
#[derive(Debug, Default)]
pub(super) struct ReadSegments(VecDeque<Offset>);

impl Log {
    /// Closes the files of inactive, flushed segments until they are read again.
    pub fn release_old_segments(&mut self) -> Result<(), StorageError> {
        self.read_segments.0.clear();
        self.release_synced_from(Offset(0))
    }

    /// Closes the files of inactive, flushed segments from an offset on, except those that were read last.
    pub(super) fn release_synced_from(&mut self, offset: Offset) -> Result<(), StorageError> {
        if self.poison.is_some() {
            return Ok(());
        }
        let synced = self.segments.floor(self.recovery_point).unwrap_or(0);
        let first = self.segments.floor(offset).unwrap_or(0).min(synced);
        let segments = self.segments.as_mut_slice()[first..synced].iter_mut();
        let mut unread = segments.filter(|segment| !self.read_segments.0.contains(&segment.base_offset()));
        let released = unread.try_for_each(Segment::release);
        self.poison_on_failure(released.map_err(StorageError::from))
    }

    /// Called before the segment at `index` is read. Closes the one that was read longest ago.
    pub(super) fn note_read(&mut self, index: usize) -> Result<(), StorageError> {
        let segments = self.segments.as_slice();
        let (base_offset, read) = (segments[index].base_offset(), &mut self.read_segments.0);
        if index + 1 == segments.len() || read.back() == Some(&base_offset) {
            return Ok(());
        }
        read.retain(|other| *other != base_offset);
        read.push_back(base_offset);
        let oldest = if read.len() > READ_SEGMENTS_MAX { read.pop_front() } else { None };
        let active = segments.len() - 1;
        let Some(oldest) =
            oldest.and_then(|oldest| self.segments.floor(oldest)).filter(|oldest| *oldest < active)
        else {
            return Ok(());
        };
        let released = self.segments.as_mut_slice()[oldest].release();
        self.poison_on_failure(released.map_err(StorageError::from))
    }
}
