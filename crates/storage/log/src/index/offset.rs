//! Offset index: the position of an offset in the log file.

use std::path::Path;
use std::sync::Arc;

use ottla_io::DiskFile;
use ottla_record::Offset;

use super::entries::Entries;
use crate::error::{DiskError, IndexError};
use crate::paths::FileState;
use crate::place::Place;

const ENTRY_LEN: usize = 8;

/// A batch's last offset and its position in the log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetPosition {
    /// Last offset of the batch.
    pub offset: Offset,
    /// Byte position of the batch in the log file.
    pub position: u32,
}

/// The `.index` file of a segment.
///
/// | bytes | field |
/// | --- | --- |
/// | 4 | last offset of a batch, less the segment's base offset |
/// | 4 | position of that batch in the log file |
///
/// Both grow from entry to entry. There is an entry for about every `index.interval.bytes` of log, so a lookup returns
/// where to begin a scan, not the batch itself.
#[derive(Debug)]
pub struct OffsetIndex {
    base_offset: Offset,
    entries: Entries<ENTRY_LEN>,
}

impl OffsetIndex {
    /// The index at `place`, of at most `bytes_max` bytes. The file is opened at first use.
    pub fn new(place: Place, bytes_max: u32) -> Self {
        Self { base_offset: place.name().offset, entries: Entries::new(place, bytes_max) }
    }

    /// Creates the file, or truncates it to nothing.
    pub fn create(&mut self) -> Result<(), DiskError> {
        self.entries.create()
    }

    pub(crate) fn keep_bytes(&mut self, len: u64) -> Result<(), DiskError> {
        self.entries.keep_bytes(len)
    }

    pub(crate) fn write_out(&mut self) -> Result<u64, IndexError> {
        self.entries.write_out()
    }

    /// Number of entries.
    pub fn len(&self) -> Result<u32, IndexError> {
        self.entries.len()
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> Result<bool, IndexError> {
        Ok(self.len()? == 0)
    }

    /// Whether no further entry fits, so that the segment must be rolled.
    pub fn is_full(&self) -> Result<bool, IndexError> {
        Ok(self.len()? >= self.entries.entries_max())
    }

    /// Changes the size limit, `segment.index.bytes`.
    pub fn set_bytes_max(&mut self, bytes_max: u32) {
        self.entries.set_bytes_max(bytes_max);
    }

    /// Offset of the last entry, or the base offset if there is none.
    pub fn last_offset(&self) -> Result<Offset, IndexError> {
        Ok(self.entries.last()?.map_or(self.base_offset, |entry| self.parse(&entry).offset))
    }

    /// The entry at index `slot`, which must exist.
    pub fn entry(&self, slot: u32) -> Result<OffsetPosition, IndexError> {
        Ok(self.parse(&self.entries.entry(slot)?))
    }

    /// The last entry at or below `target`, or the segment's start if there is none.
    pub fn lookup(&self, target: Offset) -> Result<OffsetPosition, IndexError> {
        Ok(self.around(target)?.0)
    }

    /// The same with the entry after it, if there is one.
    pub(crate) fn around(
        &self,
        target: Offset,
    ) -> Result<(OffsetPosition, Option<OffsetPosition>), IndexError> {
        let distance = |offset: Offset| target.0.saturating_sub(offset.0);
        let from_start = distance(self.base_offset);
        let split = self.entries.split(from_start, |entry| distance(self.parse(entry).offset))?;
        let start = OffsetPosition { offset: self.base_offset, position: 0 };
        let below = split.below.map_or(start, |entry| self.parse(&entry));
        Ok((below, split.above.map(|entry| self.parse(&entry))))
    }

    /// The first entry at or after `position`.
    pub fn first_at_or_behind(&self, position: u64) -> Result<Option<OffsetPosition>, IndexError> {
        let before = i64::try_from(position).unwrap_or(i64::MAX) - 1;
        let split = self.entries.split(before, |entry| before - i64::from(self.parse(entry).position))?;
        Ok(split.above.map(|entry| self.parse(&entry)))
    }

    /// Position of this entry in the index file, or of the first entry with a higher offset.
    pub fn position_of(&self, entry: OffsetPosition) -> Result<u64, IndexError> {
        let slot = self.entries.partition_point(|other| self.parse(other).offset < entry.offset)?;
        Ok(u64::from(slot) * ENTRY_LEN as u64)
    }

    /// Checks that the offset of the next batch is above all entries.
    pub(crate) fn check_below(&self, next: Offset) -> Result<(), IndexError> {
        match self.entries.last()?.map(|entry| self.parse(&entry).offset) {
            Some(last) if last >= next => {
                let what = format!("last offset {last} is not below the next one, {next}");
                Err(self.entries.corrupt(self.len()? - 1, what).into())
            }
            _ => Ok(()),
        }
    }

    /// Appends an entry. If the index is full, the entry is dropped, which only makes lookups less exact.
    ///
    /// # Panics
    ///
    /// If the offset is not above the last one, or too far from the base offset.
    pub fn append(&mut self, entry: OffsetPosition) -> Result<(), IndexError> {
        if self.is_full()? {
            return Ok(());
        }
        let last = self.entries.last()?.map(|entry| self.parse(&entry).offset);
        assert!(last.is_none_or(|last| entry.offset > last), "index entry {entry:?} behind {last:?}");
        let relative = u32::try_from(entry.offset - self.base_offset)
            .ok()
            .filter(|relative| *relative <= i32::MAX as u32);
        let relative = relative.expect("the segment checks offsets against its base offset");
        let mut bytes = [0; ENTRY_LEN];
        bytes[..4].copy_from_slice(&relative.to_be_bytes());
        bytes[4..].copy_from_slice(&entry.position.to_be_bytes());
        self.entries.push(bytes)
    }

    /// Drops the entries at and above `offset`.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<(), IndexError> {
        let below = self.entries.partition_point(|entry| self.parse(entry).offset < offset)?;
        self.entries.truncate(below)
    }

    /// Checks that the length is a multiple of the entry size and that the last offset is not below the base offset.
    pub fn sanity_check(&self) -> Result<(), IndexError> {
        self.entries.check_len()?;
        let Some(last) = self.len()?.checked_sub(1) else { return Ok(()) };
        let entry = self.entry(last)?;
        if entry.offset < self.base_offset {
            let what = format!("last offset {} is below the base offset {}", entry.offset, self.base_offset);
            return Err(self.entries.corrupt(last, what).into());
        }
        Ok(())
    }

    /// Writes entries from memory to the file and cuts off unused space. Called when a segment is rolled or closed.
    pub fn trim(&mut self) -> Result<(), IndexError> {
        self.entries.trim()
    }

    /// Writes entries from memory to the file. Returns the file if it must be synced.
    pub fn take_unsynced(&mut self) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        self.entries.take_unsynced()
    }

    /// Whether the file is open.
    pub fn is_open(&self) -> bool {
        self.entries.is_open()
    }

    /// Writes entries from memory to the file and closes it until it is used again.
    pub fn release(&mut self) -> Result<(), DiskError> {
        self.entries.release()
    }

    pub(crate) fn drop_file(&mut self) {
        self.entries.drop_file();
    }

    /// Closes the descriptor until it is needed again.
    pub(crate) fn close_file(&mut self) {
        self.entries.close_file();
    }

    /// Renames the file to the suffix of `state`.
    pub fn rename(&mut self, state: FileState) -> Result<bool, DiskError> {
        self.entries.place_mut().rename(state)
    }

    /// Removes the file.
    pub fn remove(&self) -> Result<bool, DiskError> {
        self.entries.place().remove()
    }

    /// Follows a rename of the partition's directory.
    pub fn set_dir(&mut self, dir: Arc<Path>) {
        self.entries.place_mut().set_dir(dir);
    }

    /// The index's file.
    pub fn place(&self) -> &Place {
        self.entries.place()
    }

    fn parse(&self, entry: &[u8; ENTRY_LEN]) -> OffsetPosition {
        let [a, b, c, d, position @ ..] = *entry;
        let relative = i32::from_be_bytes([a, b, c, d]);
        // The base offset comes from a file name of at most 19 digits, so this overflows only near the highest offset.
        let offset = Offset(self.base_offset.0.saturating_add(i64::from(relative)));
        OffsetPosition { offset, position: u32::from_be_bytes(position) }
    }
}
