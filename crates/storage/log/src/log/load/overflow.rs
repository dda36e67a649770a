//! Splitting segments whose last offsets are too far from the base offset for the four bytes that indexes have for
//! them. Old releases and their cleaners wrote such segments.

use ottla_record::Offset;

use super::super::directory::sync_dir;
use super::super::error::StorageError;
use super::Loader;
use crate::error::OffsetOverflowError;
use crate::paths::FileState;
use crate::segment::Segment;

impl Loader<'_> {
    /// Fails if there is such a segment. Only segments whose successor is that far away are checked, so hardly any is
    /// read.
    pub(super) fn check_overflow(&mut self) -> Result<(), StorageError> {
        for index in 0..self.segments.len() {
            let next = self.segments.get(index + 1).map_or(self.log_end_offset, Segment::base_offset);
            if !self.segments[index].fits(Offset(next.0 - 1)) && next > self.segments[index].base_offset() {
                let end = self.end_of(index)?;
                self.segments[index].check_fits(end)?;
                self.segments[index].release()?;
            }
        }
        Ok(())
    }

    /// Splits the segment into several whose offsets fit. The files are left like those of an interrupted compaction,
    /// and the next attempt to load the log finishes the replacement.
    pub(super) fn split(&mut self, overflow: &OffsetOverflowError) -> Result<(), StorageError> {
        self.inventory.discard(&*self.disk, &self.dir)?;
        self.salvaging.listed.retain(|listed| listed.base_offset != overflow.base_offset);

        let index = self.segments.partition_point(|segment| segment.base_offset() < overflow.base_offset);
        let next_segment = self.segments.get(index + 1).map(Segment::base_offset);
        let mut parts = self.segments[index].split(next_segment)?;
        tracing::info!(%overflow, parts = parts.len(), "split a segment because of offset overflow");
        let (first, others) = parts.split_first_mut().expect("there is a first part");
        sync_dir(&*self.disk, &self.dir)?;
        // While the first part has its old suffix, loading treats all parts as incomplete.
        for part in others.iter_mut().rev() {
            part.rename(FileState::Swap)?;
        }
        sync_dir(&*self.disk, &self.dir)?;
        first.rename(FileState::Swap)?;
        Ok(sync_dir(&*self.disk, &self.dir)?)
    }
}
